//! Recognizes a host in all of its spellings.
//!
//! Clients write one IPv6 address in many ways: with or without brackets, long or short, in either case, and with a
//! zone. They may write an IPv4 address as one that is mapped to IPv6, and a host name in either case. An instance
//! keeps the spelling that its client registered, because consumers build URLs from it. Code that compares hosts or
//! connects to them uses these functions.

use core::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::borrow::Cow;
use std::fmt;

use ipnet::IpNet;
use serde::{Deserialize, Serialize};

/// The address of a machine. Only an instance can have a name in place of an IP address.
#[derive(Debug, Clone, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) enum Host {
    Ip(IpAddr),
    Name(String),
}

impl Host {
    pub(crate) fn parse(text: &str) -> Self {
        ip_of(text).map_or_else(|| Self::Name(canonical(text).into_owned()), Self::Ip)
    }

    /// As in Nacos, a client is at the address that it has `reported`, which also holds behind NAT. But a library that
    /// finds no address reports a loopback one, and then its `source` says more.
    pub(crate) fn of_client(reported: IpAddr, source: IpAddr) -> Self {
        let [reported, source] = [reported, source].map(|ip| ip.to_canonical());
        let is_local = source == Ipv4Addr::LOCALHOST || source == Ipv6Addr::LOCALHOST;
        Self::Ip(if reported.is_unspecified() || (reported.is_loopback() && !is_local) { source } else { reported })
    }
}

impl fmt::Display for Host {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Ip(ip) => ip.fmt(f),
            Self::Name(name) => name.fmt(f),
        }
    }
}

/// Returns `host` without the brackets around it.
pub(crate) fn bare(host: &str) -> &str {
    host.strip_prefix('[').and_then(|rest| rest.strip_suffix(']')).unwrap_or(host)
}

/// Returns the IP address that `host` spells, or `None` for a host name. A mapped IPv4 address is returned as IPv4. A
/// zone is dropped, because it names an interface of the client's machine.
pub(crate) fn ip_of(host: &str) -> Option<IpAddr> {
    let bare = bare(host);
    match bare.split_once('%') {
        // What follows a colon is a port and not a part of the zone.
        Some((_, zone)) if zone.contains(':') => None,
        Some((ip, _)) => ip.parse().ok().map(|ip: Ipv6Addr| ip.to_canonical()),
        None => bare.parse().ok().map(|ip: IpAddr| ip.to_canonical()),
    }
}

/// Whether `ip` is in one of the `networks`. An IPv4 address that is mapped to IPv6 counts as IPv4.
pub(crate) fn is_within(networks: &[IpNet], ip: IpAddr) -> bool {
    networks.iter().any(|network| network.contains(&ip.to_canonical()))
}

/// Whether a label of a host name may contain this byte.
pub(crate) fn is_of_label(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() || byte == b'-' || byte == b'_'
}

/// Whether `text` can stand between two dots of a name in DNS.
pub(crate) fn is_label(text: &str) -> bool {
    (1..=63).contains(&text.len()) && text.bytes().all(is_of_label)
}

/// Whether `host` is a host name, with or without a final dot. A text of only digits and dots is none.
pub(crate) fn is_host_name(host: &str) -> bool {
    let is_plain = |label: &str| is_label(label) && !label.starts_with('-') && !label.ends_with('-');
    let name = host.strip_suffix('.').unwrap_or(host);
    name.len() <= 253 && name.contains(|c: char| !c.is_ascii_digit() && c != '.') && name.split('.').all(is_plain)
}

/// Whether `host` is a link-local address with a zone. Nobody can connect to such an address without its zone.
pub(crate) fn needs_zone(host: &str) -> bool {
    host.contains('%') && matches!(ip_of(host), Some(IpAddr::V6(ip)) if ip.is_unicast_link_local())
}

/// Returns the text that all spellings of `host` have in common.
pub(crate) fn canonical(host: &str) -> Cow<'_, str> {
    // The first test is the cheaper one, and is enough for an IPv4 address.
    if host.bytes().all(|byte| byte < b':') || !host.bytes().any(|byte| matches!(byte, b':' | b'[' | b'A'..=b'Z')) {
        return host.into();
    }
    ip_of(host).map_or_else(|| host.to_ascii_lowercase(), |ip| ip.to_string()).into()
}

/// Returns the IP address in what a user has typed, which is `ip` or `ip:port`.
pub(crate) fn ip_in(typed: &str) -> Option<IpAddr> {
    ip_of(typed).or_else(|| ip_of(typed.rsplit_once(':')?.0))
}

/// Whether `typed`, which is `ip` or `ip:port` in any spelling, stands for `host` and `port`. Without a `port`, any will do.
pub(crate) fn names(typed: &str, host: &str, port: impl Into<Option<i32>>) -> bool {
    let port = port.into();
    let is_port = |text: &str| text.parse().is_ok_and(|typed: i32| port.is_none_or(|port| port == typed));
    is_same(typed, host)
        || typed.rsplit_once(':').is_some_and(|(its_host, its_port)| is_port(its_port) && is_same(its_host, host))
}

/// Whether two texts are spellings of the same host.
pub(crate) fn is_same(one: &str, other: &str) -> bool {
    one == other || canonical(one) == canonical(other)
}

/// Returns `host:port` as a URL has it, with brackets around an IPv6 address.
pub(crate) fn with_port(host: &str, port: i32) -> String {
    let host = bare(host);
    let (open, close) = if host.contains(':') { ("[", "]:") } else { ("", ":") };
    let mut text = String::with_capacity(host.len() + "[]:65535".len());
    text.extend([open, host, close, &port.to_string()]);
    text
}

/// Whether a connection to `ip` stays on this machine's loopback or on its link.
pub(crate) fn is_inner(ip: IpAddr) -> bool {
    // A connection to the unspecified address goes to loopback.
    match ip.to_canonical() {
        IpAddr::V4(ip) => ip.is_loopback() || ip.is_unspecified() || ip.is_link_local(),
        IpAddr::V6(ip) => ip.is_loopback() || ip.is_unspecified() || ip.is_unicast_link_local(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_client_is_at_its_reported_address_unless_that_says_nothing() {
        for (reported, source, expected) in [
            ("10.0.0.9", "127.0.0.1", "10.0.0.9"),
            ("10.0.0.9", "::ffff:192.0.2.1", "10.0.0.9"),
            ("127.0.1.1", "::ffff:10.0.0.9", "10.0.0.9"),
            ("0.0.0.0", "127.0.0.1", "127.0.0.1"),
            ("127.0.0.5", "127.0.0.1", "127.0.0.5"),
        ] {
            assert_eq!(Host::of_client(reported.parse().unwrap(), source.parse().unwrap()), Host::parse(expected));
        }
    }

    #[test]
    fn addresses_are_printed_as_usual() {
        assert_eq!([with_port("a", -1), with_port("[::1]", 80), with_port("::1", 8)], ["a:-1", "[::1]:80", "[::1]:8"]);
    }

    #[test]
    fn spellings_of_one_host_have_one_canonical_form() {
        for (expected, spellings) in [
            ("fd00::a", &["[fd00::a]", "FD00:0:0:0:0:0:0:000A", "fd00::a%eth0", "[fd00::A%2]"][..]),
            ("10.0.0.1", &["::ffff:10.0.0.1", "[::FFFF:a00:1]", "[10.0.0.1]"]),
            ("db.example", &["DB.Example"]),
        ] {
            for spelling in spellings.iter().chain([&expected]) {
                assert_eq!((&*canonical(spelling), ip_of(spelling)), (expected, expected.parse().ok()));
            }
        }
        for other in ["", "[", "[::1", "10.0.0.1%1", "10.0.0.1:80", "::1%1:80", "é"] {
            assert_eq!((&*canonical(other), ip_of(other)), (other, None));
        }
        assert_eq!(["[fe80::1%2]", "fe80::1", "fd00::1%2"].map(needs_zone), [true, false, false]);
    }
}
