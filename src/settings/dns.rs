//! Reads the settings of the DNS server. Those that begin with `nacos.` have the same meaning in Nacos.

use std::net::IpAddr;

use ipnet::IpNet;

use super::keys::{key, live, settings};
use super::value;
use crate::model::DEFAULT_NAMESPACE;
use crate::model::address::{is_host_name, is_label};

pub(crate) const ENABLED_KEY: &str = "nacos.naming.dns.enabled";
pub(crate) const PORT_KEY: &str = "nacos.naming.dns.port";
pub(crate) const NAMESPACES_KEY: &str = "nacre.dns.namespaces";
pub(crate) const NETWORKS_KEY: &str = "nacre.dns.allow-networks";

/// With this many characters, the longest question and an SOA record still fit into the 512 bytes that every client takes.
const MAX_SUFFIX_CHARS: usize = 80;

settings! {
    /// Whether the node answers queries by DNS, about which names, and to whom.
    pub(crate) struct DnsSettings {
        pub(crate) is_enabled: bool = key(ENABLED_KEY, "false"), value::boolean;
        /// The address for UDP and TCP, if it is not that of the other ports.
        pub(crate) bind: Option<IpAddr> = key("nacos.naming.dns.bind-address", ""), value::bind;
        /// The port for UDP and TCP; 0 lets the system choose.
        pub(crate) port: u16 = key(PORT_KEY, "5353"), value::whole(0, 65_535);
        /// The domain below which the services are, in lower case and without a dot at either end.
        pub(crate) suffix: String = key("nacos.naming.dns.domain-suffix", "nacos"), suffix;
        pub(crate) default_group: String = key("nacos.naming.dns.default-group", "DEFAULT_GROUP"), group;
        /// The id of the namespace whose names need none, if it is set.
        pub(crate) namespace: Option<String> = key("nacos.naming.dns.namespace", ""), value::optional(namespace);
        pub(crate) ttl_s: u32 = key("nacos.naming.dns.ttl", "5"), value::whole(0, 86_400);
        /// The ids of the served namespaces. If this is empty, authentication decides.
        pub(crate) namespaces: Vec<String> = live(NAMESPACES_KEY, ""), namespaces;
        /// The networks that may ask. If this is empty, authentication decides.
        pub(crate) networks: Vec<IpNet> = live(NETWORKS_KEY, ""), value::networks;
        /// How many datagrams per second the node answers to one other machine; 0 for any number.
        pub(crate) max_rate: u32 = key("nacre.dns.max-rate", "10000"), value::whole(0, 100_000_000);
    }
}

fn suffix(text: &str) -> Result<String, String> {
    let name = text.trim_matches('.');
    if is_host_name(name) && name.len() <= MAX_SUFFIX_CHARS {
        Ok(name.to_ascii_lowercase())
    } else {
        Err(format!("a domain such as nacos or services.example, with at most {MAX_SUFFIX_CHARS} characters"))
    }
}

fn group(text: &str) -> Result<String, String> {
    let is_group = !text.is_empty() && !text.contains(|c: char| c.is_whitespace() || "\"'*/@".contains(c));
    if is_group { Ok(text.to_owned()) } else { Err("the name of a group, such as DEFAULT_GROUP".to_owned()) }
}

impl DnsSettings {
    /// Returns the id of the namespace of a name that has none.
    pub(crate) fn default_namespace(&self) -> &str {
        self.namespace.as_deref().unwrap_or(DEFAULT_NAMESPACE)
    }

    /// Returns the ids of the served namespaces, on a node whose clients need a login or don't.
    pub(crate) fn served(&self, has_logins: bool) -> impl Iterator<Item = &str> {
        let has_default = self.namespaces.is_empty() && (self.namespace.is_some() || !has_logins);
        self.namespaces.iter().map(String::as_str).chain(has_default.then(|| self.default_namespace()))
    }
}

fn namespace(text: &str) -> Result<String, String> {
    let allowed = || "the id of a namespace, of at most 63 letters, digits, - and _".to_owned();
    is_label(text).then(|| text.to_owned()).ok_or_else(allowed)
}

fn namespaces(text: &str) -> Result<Vec<String>, String> {
    let mut ids: Vec<String> = value::parts(text).map(str::to_owned).collect();
    ids.sort_unstable();
    ids.dedup();
    if ids.iter().all(|id| is_label(id)) {
        Ok(ids)
    } else {
        Err("ids of namespaces with commas between, each of at most 63 letters, digits, - and _".to_owned())
    }
}
