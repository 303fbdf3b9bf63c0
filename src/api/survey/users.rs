//! Describes the clients of all protocols by what they use: instances, subscriptions and configurations.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use serde::{Deserialize, Serialize};

use super::clients::connections;
use crate::api::App;
use crate::api::configurations::listen;
use crate::model::address::Host;
use crate::model::configuration::Key;
use crate::model::pattern::Part;
use crate::model::{InstanceKey, ServiceKey};

/// Something that a client uses.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) enum Used {
    Instance(InstanceKey),
    Service(ServiceKey),
    Configuration(Key),
}

/// The names of something that a client uses. An instance has those of its service.
#[derive(Clone, Copy)]
pub(crate) enum Use<'a> {
    Service(&'a ServiceKey),
    Configuration(&'a Key),
}

impl Used {
    pub(crate) fn as_use(&self) -> Use<'_> {
        match self {
            Self::Instance(key) => Use::Service(&key.service),
            Self::Service(key) => Use::Service(key),
            Self::Configuration(key) => Use::Configuration(key),
        }
    }
}

impl<'a> Use<'a> {
    pub(super) fn namespace(self) -> &'a str {
        match self {
            Self::Service(key) => &key.namespace,
            Self::Configuration(key) => key.namespace(),
        }
    }

    /// Returns the name and the group.
    pub(crate) fn names(self) -> (&'a str, &'a str) {
        match self {
            Self::Service(key) => (key.plain_name(), key.group()),
            Self::Configuration(key) => (key.data_id(), key.group()),
        }
    }

    /// Whether the name or the group has `part`.
    pub(crate) fn has_name(self, part: &Part) -> bool {
        let whole = match self {
            Self::Service(key) => &key.name,
            Self::Configuration(key) => key.as_str(),
        };
        // Most names fail the first test, which saves splitting them.
        part.is_in(whole) && <[&str; 2]>::from(self.names()).into_iter().any(|name| part.is_in(name))
    }
}

/// A gRPC connection, or those clients of Nacos 1.x on one machine that have the same names.
#[derive(Clone, Serialize, Deserialize)]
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

/// A test of what a client uses.
pub(crate) type Test<'a> = &'a dyn Fn(Use<'_>) -> bool;

/// What a [`User`] would say, without a copy of anything.
pub(crate) struct Glance<'a> {
    pub(crate) host: &'a Host,
    /// Where the connection comes from.
    pub(crate) source: Option<SocketAddr>,
    pub(crate) app: &'a str,
    pub(crate) agent: &'a str,
    /// Says whether the client uses something that passes a test, which runs under locks and must be quick.
    pub(crate) uses_any: &'a dyn Fn(Test<'_>) -> bool,
}

impl User {
    pub(super) fn glance<T>(&self, look: impl FnOnce(&Glance<'_>) -> T) -> T {
        let Self { host, app, agent, connection, uses } = self;
        let uses_any = &|test: Test<'_>| uses.iter().any(|(used, _)| test(used.as_use()));
        look(&Glance { host, source: connection.map(|(source, _)| source), app, agent, uses_any })
    }
}

/// Calls `visit` for each connection, each subscription over UDP and each long poll of this node.
pub(super) fn glance(app: &App, mut visit: impl FnMut(&Glance<'_>)) {
    connections(app).iter().for_each(|all| all.glance(&mut visit));
    app.push.visit_udp_subscribers(|service, key, subscription, _| {
        let host = &Host::of_client(key.listed.ip(), subscription.source);
        let uses_any = &|test: Test<'_>| test(Use::Service(service));
        visit(&Glance { host, source: None, app: &subscription.app, agent: &key.agent, uses_any });
    });
    for poll in app.push.listeners().all(|identity| identity.is_poll) {
        let (identity, uses_any) = (poll.identity(), &|test: Test<'_>| poll.any(|key| test(Use::Configuration(key))));
        let host = &Host::Ip(identity.reader.address);
        visit(&Glance { host, source: None, app: &identity.app, agent: &identity.agent, uses_any });
    }
}

/// Returns the subscribers over UDP and the long polls on the hosts that are wanted.
pub(super) fn without_connection(app: &App, is_wanted: impl Fn(&Host) -> bool) -> impl Iterator<Item = User> {
    let mut all = BTreeMap::<_, Vec<_>>::new();
    app.push.visit_udp_subscribers(|service, key, subscription, is_current| {
        let host = Host::of_client(key.listed.ip(), subscription.source);
        if is_wanted(&host) {
            let names = (host, subscription.app.to_string(), key.agent.to_string());
            all.entry(names).or_default().push((Used::Service(service.clone()), is_current));
        }
    });
    for poll in app.push.listeners().all(|identity| identity.is_poll && is_wanted(&Host::Ip(identity.reader.address))) {
        let identity = poll.identity();
        for (key, md5) in poll.cached() {
            let names = (Host::Ip(identity.reader.address), identity.app.to_string(), identity.agent.to_string());
            let is_current = listen::is_current(app, identity, &key, &md5);
            all.entry(names).or_default().push((Used::Configuration(key), is_current));
        }
    }
    all.into_iter().map(|((host, app, agent), uses)| User { host, app, agent, connection: None, uses })
}
