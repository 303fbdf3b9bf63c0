//! Finds out what each machine uses in a namespace: its instances, its subscriptions and its configurations.
//!
//! One process may have several connections, and nothing says which belong together. So the clients of all protocols are
//! only grouped by their [`Host`]. Each member reports its own clients. Instances without a connection are in every
//! registry, so the member that asks adds them.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::clients::{Visible, connections};
use crate::api::App;
use crate::api::configurations::listen;
use crate::auth::access::{Access, Action, Names};
use crate::model::address::{canonical, ip_of};
use crate::model::configuration::Key;
use crate::model::{InstanceKey, ServiceKey};
use crate::registry::Slot;

/// The address of a machine. Only an instance can have a name in place of an IP address.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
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

/// Something that a client uses.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) enum Used {
    Instance(InstanceKey),
    Service(ServiceKey),
    Configuration(Key),
}

impl Used {
    fn namespace(&self) -> &str {
        match self {
            Self::Instance(key) => &key.service.namespace,
            Self::Service(key) => &key.namespace,
            Self::Configuration(key) => key.namespace(),
        }
    }
}

/// A gRPC connection, or those clients of Nacos 1.x on one machine that have the same names.
#[derive(Serialize, Deserialize)]
pub(crate) struct User {
    pub(crate) host: Host,
    pub(crate) app: String,
    /// Name and version of the client's library.
    pub(crate) agent: String,
    /// Where the connection comes from, and when it was opened in Unix ms.
    pub(crate) connection: Option<(SocketAddr, u64)>,
    /// Each with whether the client has the latest list or content. An instance always counts as current.
    pub(crate) uses: Vec<(Used, bool)>,
}

/// The machines that a survey asks for.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Machines {
    pub(crate) visible: Visible,
    /// The user whose rights decide about configurations. Without authentication, there is none.
    pub(crate) reader: Option<Arc<str>>,
    pub(crate) only: Option<Host>,
    /// The clients of this many machines are described. The others are only named.
    pub(crate) limit: usize,
}

/// The clients of each machine. Those beyond the limit have none.
pub(super) type Answer = Vec<(Host, Vec<User>)>;

impl Machines {
    /// Returns the clients that only this node knows.
    pub(super) fn on_this_node(&self, app: &App) -> Answer {
        let mut users: Vec<User> = connections(app).map(|all| all.users()).unwrap_or_default();
        users.extend(without_connection(app));
        let (mut shown, mut idle, mut elsewhere) = (Vec::new(), Vec::new(), BTreeSet::new());
        for mut user in users.into_iter().filter(|user| self.wants_client(user)) {
            if user.uses.is_empty() {
                idle.push(user);
                continue;
            }
            user.uses.retain(|(used, _)| self.shows(app, used));
            if user.uses.is_empty() { _ = elsewhere.insert(user.host) } else { shown.push(user) }
        }
        // An idle connection belongs to no namespace, so it would put a machine of another one on this page.
        shown.extend(idle.into_iter().filter(|user| self.visible.has_idle && !elsewhere.contains(&user.host)));
        let mut by_host = BTreeMap::<Host, Vec<User>>::new();
        for user in shown {
            by_host.entry(user.host.clone()).or_default().push(user);
        }
        by_host.values_mut().skip(self.limit).for_each(Vec::clear);
        by_host.into_iter().collect()
    }

    /// Returns the instances that have no connection, because they send heartbeats or are persistent.
    pub(super) fn in_registry(&self, app: &App) -> Answer {
        let namespace = app.registry.namespace(&self.visible.namespace);
        let services = namespace.map(|namespace| namespace.page("", 0..usize::MAX)).unwrap_or_default();
        let mut by_host = BTreeMap::<Host, Vec<_>>::new();
        for service in &services {
            for slot in service.slots().into_iter().filter(|slot| slot.with(|known| known.connected_client().is_none()))
            {
                let host = Host::parse(slot.ip());
                if self.wants(&host) {
                    by_host.entry(host).or_default().push((service.key(), slot));
                }
            }
        }
        // There may be a million instances, so only those within the limit are described.
        by_host.values_mut().skip(self.limit).for_each(Vec::clear);
        let describe = |host: &Host, (service, slot): &(&ServiceKey, Arc<Slot>)| User {
            host: host.clone(),
            app: slot.with(|known| known.app.as_deref().unwrap_or_default().to_owned()),
            agent: String::new(),
            connection: None,
            uses: vec![(Used::Instance(slot.key(service)), true)],
        };
        by_host.iter().map(|(host, all)| (host.clone(), all.iter().map(|one| describe(host, one)).collect())).collect()
    }

    fn wants(&self, host: &Host) -> bool {
        self.only.as_ref().is_none_or(|only| only == host)
    }

    /// A client is also found by the address that its connection comes from, because the pages show that too.
    fn wants_client(&self, user: &User) -> bool {
        self.wants(&user.host) || user.connection.is_some_and(|(source, _)| self.wants(&Host::Ip(source.ip())))
    }

    /// The user may read all services of the namespace, but configurations have rights of their own.
    fn shows(&self, app: &App, used: &Used) -> bool {
        let may_read = |user: &str, key| {
            let names = |_| Names::of_configuration(key);
            Access::Configuration(Action::Read).check(app.registry.settings(), user, names).is_ok()
        };
        *used.namespace() == *self.visible.namespace
            && match (used, &self.reader) {
                (Used::Configuration(key), Some(user)) => may_read(user, key),
                _ => true,
            }
    }
}

/// Returns the subscribers over UDP, and the long polls.
fn without_connection(app: &App) -> impl Iterator<Item = User> {
    let mut all = BTreeMap::<_, Vec<_>>::new();
    app.push.visit_udp_subscribers(|service, key, subscription, is_current| {
        let host = Host::of_client(key.listed.ip(), subscription.source);
        let names = (host, subscription.app.to_string(), key.agent.to_string());
        all.entry(names).or_default().push((Used::Service(service.clone()), is_current));
    });
    let polls = app.push.listeners().describe(None, |key, identity, md5| {
        let names = || (Host::Ip(identity.reader.address), identity.app.to_string(), identity.agent.to_string());
        let used = || (Used::Configuration(key.clone()), listen::is_current(app, identity, key, md5));
        identity.is_poll.then(|| (names(), used()))
    });
    for (names, used) in polls {
        all.entry(names).or_default().push(used);
    }
    all.into_iter().map(|((host, app, agent), uses)| User { host, app, agent, connection: None, uses })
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
}
