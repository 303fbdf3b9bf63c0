//! Parses lists of cluster members. Such a list can come from the file `conf/cluster.conf`, the property
//! `nacos.member.list` or the flag `--member`.

use std::fmt;
use std::net::{IpAddr, Ipv6Addr};
use std::path::Path;

use hyper::http::uri::Authority;

use super::{properties, value};
use crate::error::{Error, Result};
use crate::model::address::with_port;

/// The port of a member whose address has no port.
const DEFAULT_PORT: u16 = 8848;
/// Largest number of members in a cluster. A longer list is an error, because every member talks to all others.
const MAX_MEMBERS: usize = 1_000;

/// A member of the cluster.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Member {
    /// IP address or host name. An IPv6 address has no brackets.
    pub host: String,
    /// HTTP port.
    pub port: u16,
}

impl Member {
    /// Parses the address of a member: `host`, `host:port` or `[ipv6]:port`. Older versions of Nacos append
    /// `?raft_port=...`, which is ignored.
    fn parse(text: &str) -> Result<Self, String> {
        let address = text.split('?').next().unwrap_or_default().trim();
        // `Authority` refuses an IPv6 address without brackets. The whole text is then the host.
        let authority = address.parse::<Authority>();
        let host = authority.as_ref().map_or(address, Authority::host);
        let port = match address.strip_prefix(host) {
            Some("") => Some(DEFAULT_PORT),
            rest => rest.and_then(|rest| value::whole(1, u16::MAX.into())(rest.strip_prefix(':')?).ok()),
        };
        let host = value::host(host).ok().map(|host| host.parse::<Ipv6Addr>().map_or(host, |ip| ip.to_string()));
        let member = host.zip(port).map(|(host, port)| Self { host, port });
        member.ok_or_else(|| "host:port, such as 192.168.16.101:8848 or [2001:db8::1]:8848".to_owned())
    }

    /// Returns whether this member is the node that runs this code. `ip`, `bind` and `port` come from the configuration
    /// of the node: its address or name, the address that it listens on, and its HTTP port. There is no DNS lookup, so
    /// other names of the node aren't recognized.
    pub(super) fn is_own(&self, ip: Option<&str>, bind: Option<IpAddr>, port: u16) -> bool {
        let is_host = |other: &str| self.host.eq_ignore_ascii_case(other.trim_matches(['[', ']']));
        let address = self.host.parse::<IpAddr>().ok();
        let is_loopback = address.map_or_else(|| is_host("localhost"), |ip| ip.is_loopback());
        self.port == port && (is_loopback || ip.is_some_and(is_host) || (address.is_some() && address == bind))
    }
}

impl fmt::Display for Member {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&with_port(&self.host, self.port.into()))
    }
}

/// Parses a list of members with commas between them. A member that is named twice is returned once.
pub(super) fn list(text: &str) -> Result<Vec<Member>, String> {
    let mut members = Vec::new();
    value::parts(text).try_for_each(|part| add(&mut members, Member::parse(part)?))?;
    Ok(members)
}

fn add(members: &mut Vec<Member>, member: Member) -> Result<(), String> {
    let host = member.host.trim_end_matches('.');
    if !members.iter().any(|one| one.port == member.port && one.host.trim_end_matches('.').eq_ignore_ascii_case(host)) {
        members.push(member);
    }
    if members.len() > MAX_MEMBERS { Err(format!("at most {MAX_MEMBERS} members")) } else { Ok(()) }
}

/// Reads a file in the format of `cluster.conf`. Returns `None` when the file doesn't exist.
pub(crate) fn read_file(path: &Path) -> Result<Option<Vec<Member>>> {
    let Some(bytes) = properties::read_file(path)? else { return Ok(None) };
    parse(&bytes).map(Some).map_err(|fault| Error::Setup(format!("{} {fault}", path.display())))
}

/// Parses the text of a `cluster.conf`. Each line can name several members with commas between them. A comment begins
/// with `#`.
///
/// If one member is invalid, the whole text is invalid, because a node must not work with half of the list. The error
/// says on which line the invalid member is.
pub(crate) fn parse(text: &[u8]) -> Result<Vec<Member>, String> {
    // The comments in `cluster.conf` may have any encoding, so invalid UTF-8 must not be an error.
    let text = String::from_utf8_lossy(text).replace("\r\n", "\n");
    let mut members = Vec::new();
    for (index, line) in text.trim_start_matches('\u{feff}').split(['\n', '\r']).enumerate() {
        for part in value::parts(line.split('#').next().unwrap_or_default()) {
            let fault = |fault: String| format!("line {}: {fault}", index + 1);
            let refuse = |allowed: String| fault(format!("{} {}", value::shown(part), value::must_be(part, &allowed)));
            let member = Member::parse(part).map_err(refuse)?;
            add(&mut members, member).map_err(|allowed| fault(format!("there may be {allowed}")))?;
        }
    }
    Ok(members)
}
