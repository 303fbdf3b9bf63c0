//! Finds the address under which the other members know this node (`spec/configuration.md` 4).
//!
//! The node takes the text of its entry in the member list for its address, and keeps it until its next start. It looks
//! for itself among the listed members that have its own port. These rules are tried in order, and the first one that
//! matches exactly one member decides:
//!
//! 1. The member is listed with an IP address of this machine or as `localhost`.
//! 2. The member is listed with the host name of this machine. A short name also matches a longer one: `nacre-0`
//!    matches `nacre-0.nacre.default.svc`.
//! 3. The member is listed with a name that DNS resolves to an address of this machine.
//!
//! If `nacos.server.ip` is set, it replaces the addresses and the name of the machine in these rules. When no rule
//! matches, the node uses `nacos.server.ip`, `server.address` or the address of a network interface, whichever it finds
//! first.
//!
//! Nacos adds its own IP address to its list, so a list may name one node twice. One entry is then an *alias*, which
//! the node reports to the others, and no member counts it.

use std::net::{IpAddr, Ipv4Addr, UdpSocket};
use std::time::Duration;

use tokio::net::lookup_host;
use tokio::task::JoinSet;
use tokio::time::timeout;

use super::lookup::member;
use crate::model::member::{ALIASES, Member};
use crate::os::network::host_name;
use crate::settings::{self, Config};

/// Longest time that a starting node waits until DNS has resolved the host names in the member list.
const DNS_TIMEOUT: Duration = Duration::from_secs(5);

/// The index of a network interface and one of its IP addresses.
type InterfaceAddress = (u32, IpAddr);

/// This node in its list of members.
pub(super) struct Found {
    pub(super) own: Member,
    pub(super) is_listed: bool,
    /// The other entries that lead to this node. Only those that don't depend on DNS alone are its aliases.
    pub(super) twins: Vec<String>,
}

impl Found {
    pub(super) fn has_peers(&self, config: &Config) -> bool {
        let mut addresses = config.members.iter().map(|named| member(named).address());
        addresses.any(|address| address != self.own.address() && !self.own.aliases().contains(&address))
    }
}

/// Finds out how the other members know this node. `port` is the port on which this node listens.
pub(super) async fn find(config: &Config, port: u16) -> Found {
    let listed: Vec<&str> = config.members.iter().filter(|m| m.port == port).map(|m| m.host.as_str()).collect();
    let bind = config.bind.filter(|address| !address.is_unspecified());
    // `own` follows `nacos.server.ip` and `machine` ignores it. `here` has the listed addresses of this machine.
    let [own, machine] = [config.ip.as_deref(), None].map(|ip| LocalIdentity::new(ip, bind, interfaces, host_name));
    let (here, others): (Vec<&str>, Vec<&str>) = listed.iter().partition(|host| machine.is_here(host));
    let needs_dns = own.find_in(&listed).is_none() || !here.is_empty();
    let names = others.iter().filter(|host| needs_dns && host.parse::<IpAddr>().is_err());
    let resolved = resolve(names.map(|name| (*name).to_owned())).await;
    let leads_to = |one: &LocalIdentity, host: &str| {
        resolved.iter().any(|(name, ips)| name == host && ips.iter().any(|ip| one.has_address(*ip)))
    };
    let by_dns = exactly_one(others.iter().copied().filter(|host| leads_to(&own, host)));
    let names = others.iter().copied().filter(|host| machine.has_name(host) || leads_to(&machine, host));
    let names: Vec<&str> = names.collect();
    let is_peer =
        |named: &&settings::Member| named.port != port || !here.iter().chain(&names).any(|own| *own == named.host);
    let peers: Vec<_> = config.members.iter().filter(is_peer).collect();
    let configured = own.find_in(&listed).filter(|_| config.ip.is_some());
    let may_choose = config.ip.is_none() || configured.is_some_and(|host| here.contains(&host));
    let of_twins = (may_choose && !here.is_empty()).then(|| like_peers(&peers, &names, &here, configured)).flatten();
    let chosen = of_twins.or_else(|| own.find_in(&listed)).or(by_dns);
    let host = chosen.map_or_else(|| own.default_host(), str::to_owned);
    // A node that was given another machine's address by mistake must not take that member for itself.
    let is_itself = chosen.is_none_or(|chosen| here.contains(&chosen) || names.contains(&chosen));
    let further = |hosts: &[&str]| -> Vec<String> {
        hosts.iter().filter(|one| is_itself && **one != host).map(|one| Member::new(one, port).address()).collect()
    };
    // Old DNS can lead a peer's name here, so a name is only an alias if it is also that of the machine.
    let (sure, by_dns): (Vec<&str>, Vec<&str>) =
        names.iter().partition(|host| machine.has_name(host) && leads_to(&machine, host));
    let (mut own, aliases) = (Member::new(&host, port), further(&[&here[..], &sure].concat()));
    if chosen.is_some() && !aliases.is_empty() {
        own.extend.others.push((ALIASES.to_owned(), format!("\"{}\"", aliases.join(","))));
    }
    Found { own, is_listed: chosen.is_some(), twins: [aliases, further(&by_dns)].concat() }
}

/// Chooses the entry of this node that its `peers` most likely list: a name if they have names, and otherwise the
/// `configured` address or the one from which it sends to them.
fn like_peers<'l>(
    peers: &[&settings::Member],
    names: &[&'l str],
    addresses: &[&'l str],
    configured: Option<&'l str>,
) -> Option<&'l str> {
    let source = || {
        let (ip, port) = peers.iter().find_map(|peer| Some((peer.host.parse::<IpAddr>().ok()?, peer.port)))?;
        // This only asks the table of routes, and sends nothing.
        let socket = UdpSocket::bind(if ip.is_ipv4() { "0.0.0.0:0" } else { "[::]:0" }).ok()?;
        let own = socket.connect((ip, port)).and_then(|()| socket.local_addr()).ok()?.ip();
        addresses.iter().copied().find(|host| host.parse() == Ok(own))
    };
    let name = names.first().filter(|_| peers.iter().any(|peer| peer.host.parse::<IpAddr>().is_err()));
    name.copied().or(configured).or_else(source).or(addresses.iter().copied().min_by_key(|host| is_loopback(host)))
}

fn is_loopback(host: &str) -> bool {
    host.parse::<IpAddr>().map_or_else(|_| host.eq_ignore_ascii_case("localhost"), |ip| ip.is_loopback())
}

/// The addresses and the name of this machine, which are compared with the list of members.
struct LocalIdentity {
    /// The value of `nacos.server.ip`, without square brackets. An IP address is written in its shortest form, for
    /// example `2001:db8::7`.
    configured: Option<String>,
    /// The value of `server.address`. It is `None` if the node listens on all addresses.
    bind: Option<IpAddr>,
    /// The IP addresses at which this node can be reached. The list is empty when `nacos.server.ip` is a name.
    locals: Vec<InterfaceAddress>,
    /// The host name of this machine; `None` when `nacos.server.ip` is an IP address.
    name: Option<String>,
}

impl LocalIdentity {
    fn new(
        configured: Option<&str>,
        bind: Option<IpAddr>,
        interfaces: impl FnOnce() -> Vec<InterfaceAddress>,
        machine_name: impl FnOnce() -> Option<String>,
    ) -> Self {
        let Some(host) = configured.map(|host| host.trim_matches(['[', ']'])) else {
            let locals = bind.map_or_else(interfaces, |bind| vec![(0, bind)]);
            return Self { configured: None, bind, locals, name: machine_name() };
        };
        match host.parse::<IpAddr>() {
            Ok(ip) => Self { configured: Some(ip.to_string()), bind, locals: vec![(0, ip)], name: None },
            Err(_) => Self { configured: Some(host.into()), bind, locals: Vec::new(), name: Some(host.into()) },
        }
    }

    fn has_address(&self, ip: IpAddr) -> bool {
        // All addresses that begin with 127 belong to this machine, although the network interface reports only
        // 127.0.0.1. But if the node listens on a single address, it can't be reached at the other ones.
        let is_any_loopback = self.bind.is_none() && self.configured.is_none() && ip.is_loopback();
        self.locals.iter().any(|(_, local)| *local == ip || (is_any_loopback && local.is_loopback()))
    }

    /// Whether `host` is an address of this node, without asking DNS.
    fn is_here(&self, host: &str) -> bool {
        match host.parse::<IpAddr>() {
            Ok(ip) => self.has_address(ip),
            Err(_) => is_loopback(host) && self.has_address(Ipv4Addr::LOCALHOST.into()),
        }
    }

    fn has_name(&self, host: &str) -> bool {
        self.name.as_deref().is_some_and(|name| is_same_name(name, host))
    }

    /// Finds this node in the list of members by its IP addresses or its host name, without asking DNS.
    fn find_in<'l>(&self, listed: &[&'l str]) -> Option<&'l str> {
        let listed = || listed.iter().copied();
        exactly_one(listed().filter(|host| self.is_here(host)))
            .or_else(|| exactly_one(listed().filter(|host| self.has_name(host))))
    }

    /// Returns the address that this node uses when it isn't in the list of members.
    fn default_host(&self) -> String {
        if let Some(host) = &self.configured {
            return host.clone();
        }
        if let Some(address) = self.bind {
            return address.to_string();
        }
        let found = first_ipv4(&self.locals);
        if found.is_none() {
            tracing::warn!("no network interface has an IPv4 address; set nacos.server.ip to the address of this node");
        }
        found.unwrap_or(Ipv4Addr::LOCALHOST).to_string()
    }
}

/// Returns the only element of `all`. Returns `None` if there are no elements or several.
fn exactly_one<T>(mut all: impl Iterator<Item = T>) -> Option<T> {
    let first = all.next();
    if all.next().is_none() { first } else { None }
}

/// Whether two host names are equal, or one of them is the short form of the other. For example, `nacre-0` is the short
/// form of `nacre-0.nacre.svc`. IP addresses never match.
fn is_same_name(own: &str, listed: &str) -> bool {
    let [own, listed] = [own, listed].map(|name| name.trim_end_matches('.').to_ascii_lowercase());
    let (short, long) = if own.len() < listed.len() { (&own, &listed) } else { (&listed, &own) };
    let rest = long.strip_prefix(short.as_str());
    listed.parse::<IpAddr>().is_err() && rest.is_some_and(|rest| rest.is_empty() || rest.starts_with('.'))
}

/// Returns the IPv4 address of the network interface with the lowest index. Loopback addresses are ignored.
fn first_ipv4(locals: &[InterfaceAddress]) -> Option<Ipv4Addr> {
    let usable = locals.iter().filter_map(|(index, address)| match address {
        IpAddr::V4(address) if !address.is_loopback() => Some((*index, *address)),
        _ => None,
    });
    // If the interface has several addresses, `min_by_key` returns the first one.
    usable.min_by_key(|(index, _)| *index).map(|(_, address)| address)
}

fn interfaces() -> Vec<InterfaceAddress> {
    let interfaces = if_addrs::get_if_addrs().unwrap_or_else(|error| {
        tracing::warn!(%error, "the network interfaces can't be listed");
        Vec::new()
    });
    interfaces.iter().map(|interface| (interface.index.unwrap_or(u32::MAX), interface.ip())).collect()
}

/// Asks DNS for the addresses of all `names` in parallel. A name that isn't resolved in time gets no addresses.
async fn resolve(names: impl Iterator<Item = String>) -> Vec<(String, Vec<IpAddr>)> {
    let mut asking: JoinSet<_> = names
        .map(|name| async move {
            let found = timeout(DNS_TIMEOUT, lookup_host((name.as_str(), 0))).await;
            let ips =
                found.ok().and_then(Result::ok).map(|found| found.map(|place| place.ip().to_canonical()).collect());
            (name, ips.unwrap_or_default())
        })
        .collect();
    let mut found = Vec::new();
    while let Some(answer) = asking.join_next().await {
        found.extend(answer.ok());
    }
    found
}

#[cfg(test)]
mod tests {
    use super::*;

    fn own(configured: Option<&str>, bind: Option<&str>, name: &str) -> LocalIdentity {
        let locals = [(3, "10.0.0.3"), (1, "127.0.0.1"), (1, "::1"), (2, "192.168.1.2"), (2, "2001:db8::2")];
        let locals = || locals.map(|(index, text)| (index, text.parse().unwrap())).to_vec();
        LocalIdentity::new(configured, bind.map(|text| text.parse().unwrap()), locals, || Some(name.to_owned()))
    }

    fn chosen(configured: Option<&str>, bind: Option<&str>, listed: &[&str]) -> String {
        let own = own(configured, bind, "nacre-0");
        own.find_in(listed).map_or_else(|| own.default_host(), str::to_owned)
    }

    #[test]
    fn what_is_configured_comes_first() {
        assert_eq!(chosen(Some("a.example"), Some("10.0.0.3"), &["10.0.0.3"]), "a.example");
        assert_eq!(chosen(Some("a.example"), None, &["A.example"]), "A.example", "as the others know it");
        assert_eq!(chosen(Some("nacre-1"), None, &["nacre-0.nacre", "nacre-1.nacre"]), "nacre-1.nacre");
        assert_eq!(chosen(Some("[2001:DB8:0::7]"), None, &["10.0.0.3", "2001:db8::7"]), "2001:db8::7");
        assert_eq!(chosen(None, Some("10.0.0.9"), &[]), "10.0.0.9");
        assert_eq!(chosen(None, Some("::1"), &["10.0.0.3"]), "::1", "nobody reaches the one in the list");
        assert_eq!(chosen(None, None, &[]), "192.168.1.2");
        assert_eq!(LocalIdentity::new(None, None, Vec::new, || None).default_host(), "127.0.0.1");
    }

    #[test]
    fn the_one_listed_member_that_is_here_is_this_node() {
        assert_eq!(chosen(None, None, &["10.0.0.3"]), "10.0.0.3", "the second interface");
        assert_eq!(chosen(None, None, &["10.0.0.4", "127.0.0.1"]), "127.0.0.1");
        assert_eq!(chosen(None, None, &["127.0.0.7"]), "127.0.0.7");
        assert_eq!(chosen(None, None, &["2001:db8::2", "a.example"]), "2001:db8::2");
        assert_eq!(chosen(None, None, &["localhost"]), "localhost");
        assert_eq!(chosen(None, Some("127.0.0.1"), &["localhost"]), "localhost");
        assert_eq!(chosen(None, Some("127.0.0.1"), &["127.0.0.2", "127.0.0.3"]), "127.0.0.1");
        assert_eq!(chosen(None, Some("10.0.0.3"), &["localhost"]), "10.0.0.3");
        // The node can't find itself in these two lists. In the first one, both addresses belong to this machine, and
        // in the second one, none does. So the node uses the address of a network interface.
        assert_eq!(chosen(None, None, &["10.0.0.3", "127.0.0.1"]), "192.168.1.2");
        assert_eq!(chosen(None, None, &["10.0.0.4"]), "192.168.1.2");
    }

    #[test]
    fn the_name_of_the_machine_is_found_in_the_list() {
        let pods = ["nacre-0.nacre.default.svc", "nacre-1.nacre.default.svc", "nacre-10.nacre.default.svc"];
        for (name, listed) in [
            ("nacre-0", Some(pods[0])),
            ("NACRE-1", Some(pods[1])),
            ("nacre-1.nacre.default.svc.cluster.local", Some(pods[1])),
            ("nacre-1.nacre.", Some(pods[1])),
            ("nacre", None),
            ("nacre-2", None),
        ] {
            assert_eq!(own(None, None, name).find_in(&pods), listed, "{name}");
        }
        assert_eq!(own(None, None, "10").find_in(&["10.0.0.4"]), None, "an address is no name");
        assert_eq!(own(Some("10.0.0.9"), None, "nacre-0").find_in(&pods), None, "the configured address counts");
    }

    #[tokio::test]
    async fn a_name_that_leads_here_is_this_node() {
        // The resolver refuses a name with two dots in a row without asking a name server.
        let found = resolve(["localhost", "nowhere..invalid"].into_iter().map(str::to_owned)).await;
        let here =
            exactly_one(found.iter().filter(|(_, ips)| ips.iter().any(|ip| own(None, None, "x").has_address(*ip))));
        assert_eq!(here.map(|(name, _)| name.as_str()), Some("localhost"));
    }
}
