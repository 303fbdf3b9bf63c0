//! Has what `nacre offline` and `nacre online` share: their flags, and their requests about one address.

mod report;

use std::time::{Duration, Instant};

use serde::de::DeserializeOwned;

use super::remote::{Remote, ServiceFlags, target};
use super::terminal;
use crate::client::Reply;
use crate::client::endpoint::Fault;
use crate::error::{Error, Result};
use crate::model::address::ip_of;
use crate::model::maintenance::Endpoint;
use crate::wire::inventory::{Found, Name};
use crate::wire::json;
use crate::wire::maintenance::{Changed, Site, Spread};
pub(super) use report::Report;

/// The time between two questions of a wait.
pub(super) const PAUSE: Duration = Duration::from_millis(250);
/// A wait says what it waits for when it has lasted this long, and then no more often.
const PROGRESS_PAUSE: Duration = Duration::from_secs(1);
const ALL_NAMESPACES: &str = "*";

#[derive(Debug, clap::Args)]
#[command(mut_arg("namespace", |flag| flag.help("Name or id of the namespace, or '*' for all [default: public]")))]
pub(super) struct AddressFlags {
    /// Address of the instances; with a port, write an IPv6 address in brackets
    #[arg(value_name = "IP[:PORT]", value_parser = address)]
    address: Endpoint,
    #[command(flatten)]
    common: ServiceFlags,
}

/// Instances may also be registered under a host name.
fn address(text: &str) -> Result<Endpoint, &'static str> {
    let (host, port) = match text.rsplit_once(':') {
        Some((host, port)) if ip_of(text).is_none() => {
            (host, Some(port.parse::<u16>().map_err(|_| "the port must be a number up to 65535")?.into()))
        }
        _ => (text, None),
    };
    let is_name = host.contains(char::is_alphabetic) && host.chars().all(|c| c.is_alphanumeric() || ".-_".contains(c));
    if ip_of(host).is_none() && !is_name {
        return Err("it must be an IP address or a host name, such as 10.0.3.9 or 10.0.3.9:8080");
    }
    Ok(Endpoint::new(host, port))
}

/// Asks a server about the instances at one address.
pub(super) struct SiteClient<'f> {
    remote: Remote,
    flags: &'f AddressFlags,
    /// The id of the namespace.
    namespace: String,
    port: String,
}

impl<'f> SiteClient<'f> {
    /// Finds the server, and logs in.
    pub(super) fn enter(flags: &'f AddressFlags) -> Result<Self> {
        let remote = Remote::find(&flags.common.server)?;
        let namespace = match flags.common.namespace.as_deref() {
            Some(ALL_NAMESPACES) => remote.enter(None).map(|_| ALL_NAMESPACES.to_owned())?,
            named => remote.enter(named)?,
        };
        let port = flags.address.port.map(|port| port.to_string()).unwrap_or_default();
        Ok(Self { remote, flags, namespace, port })
    }

    fn params(&self) -> Vec<(&str, &str)> {
        [self.flags.common.scope(&self.namespace), [("ip", &self.flags.address.host), ("port", &self.port)]].concat()
    }

    fn target(&self, path: &str, more: &[(&str, &str)]) -> String {
        target(path, &[&self.params(), more].concat())
    }

    /// Returns all that is at the address.
    pub(super) fn site(&self) -> Result<Site> {
        self.remote.get("/v1/maintenances/site", &self.params())
    }

    pub(super) fn begin(&self, reason: &str, keeps_last: bool) -> Result<Changed> {
        let target = self.target("/v1/maintenances", &[("reason", reason), ("keepLast", &keeps_last.to_string())]);
        self.read(self.remote.client.post_query(&target))
    }

    /// Ends the maintenances. With the time that the command has `waited`, only those whose instances are back end.
    pub(super) fn end(&self, waited: Option<Duration>) -> Result<Changed> {
        let waited_ms = waited.map(|time| time.as_millis().to_string()).unwrap_or_default();
        self.read(self.remote.client.delete(&self.target("/v1/maintenances", &[("backWithinMs", &waited_ms)])))
    }

    /// Ends the maintenance of one instance.
    pub(super) fn end_for(&self, Found { service, instance }: &Found) -> Result<Changed> {
        let params = [
            ("namespaceId", &*service.namespace_id),
            ("serviceName", &service.grouped()),
            ("ip", &instance.ip),
            ("port", &instance.port.to_string()),
        ];
        self.read(self.remote.client.delete(&target("/v1/maintenances", &params)))
    }

    pub(super) fn spread(&self, services: &[Name]) -> Result<Spread> {
        self.read(self.remote.client.post_json(&self.target("/v1/maintenances/audience", &[]), json::to_vec(services)))
    }

    /// Passes a refusal on in the server's own words, so that the caller can tell which one it is.
    fn read<T: DeserializeOwned>(&self, reply: Result<Reply, Fault>) -> Result<T> {
        match reply {
            Ok(reply) if reply.is_bad_request() => Err(Error::Input(reply.reason())),
            Ok(reply) if reply.is_denied() => {
                // The token may have ended during a wait, whose next request then has a new one.
                self.remote.client.log_in()?;
                self.remote.read(Ok(reply))
            }
            reply => self.remote.read(reply),
        }
    }

    /// Says that the namespace has nothing at the address.
    pub(super) fn nothing(&self) -> String {
        let place =
            if self.namespace == ALL_NAMESPACES { "any namespace".to_owned() } else { self.flags.common.place() };
        format!("there is no instance at {} in {place}", self.flags.address)
    }

    /// Prints that, together with what exists instead.
    pub(super) fn remark_nothing(&self, site: &Site) {
        let advice = self.remote.near(&self.params()).map(|found| {
            let (flag, value) = if found.namespace_id == self.namespace || self.namespace == ALL_NAMESPACES {
                ("--group", &found.group_name)
            } else {
                ("--namespace", &found.namespace_id)
            };
            format!(", but {found} has one; use {flag} {}", terminal::argument(value))
        });
        let is_advised = advice.is_some() && site.other_namespaces.len() < 2;
        terminal::remark(&(self.nothing() + &advice.unwrap_or_default()));
        if !is_advised {
            self.remark_other_namespaces(site);
        }
    }

    /// Whether the user has named no namespace, and may mean those that have the address too.
    pub(super) fn has_other_namespaces(&self, site: &Site) -> bool {
        self.flags.common.namespace.is_none() && !site.other_namespaces.is_empty()
    }

    /// Names such namespaces, and returns `true` if there are none.
    pub(super) fn remark_other_namespaces(&self, site: &Site) -> bool {
        if self.has_other_namespaces(site) {
            let others = site.other_namespaces.join(", ");
            terminal::remark(&format!(
                "other namespaces have this address and were not changed: {others}; give --namespace, or '*' for all"
            ));
        }
        !self.has_other_namespaces(site)
    }
}

/// Shows what a wait is waiting for, whenever that changes.
pub(super) struct Progress {
    shown: String,
    shown_at: Instant,
}

impl Default for Progress {
    fn default() -> Self {
        Self { shown: String::new(), shown_at: Instant::now() }
    }
}

impl Progress {
    pub(super) fn show(&mut self, behind: &[String]) {
        let Some((first, rest)) = behind.split_first() else { return };
        let more = if rest.is_empty() { String::new() } else { format!("; and {} more", rest.len()) };
        let line = format!("waiting: {first}{more}");
        if line != self.shown && self.shown_at.elapsed() >= PROGRESS_PAUSE {
            terminal::remark(&line);
            *self = Self { shown: line, shown_at: Instant::now() };
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_address_is_a_host_with_or_without_a_port() {
        for (text, host, port) in [
            ("10.0.0.1", "10.0.0.1", None),
            ("10.0.0.1:80", "10.0.0.1", Some(80)),
            ("fd00::1:80", "fd00::1:80", None),
            ("[fd00::1]:80", "[fd00::1]", Some(80)),
            ("db-1.example:3306", "db-1.example", Some(3306)),
        ] {
            assert_eq!(address(text), Ok(Endpoint::new(host, port)));
        }
        for wrong in ["", ":80", "10.0.0.1:", "10.0.0.1:65536", "10.0.0", "10.0.0.*", "10.0.0.0/8", "http://a:80"] {
            assert!(address(wrong).is_err(), "{wrong}");
        }
    }
}
