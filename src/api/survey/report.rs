//! Answers the question of a survey for this node alone. Questions and reports travel between members as JSON.

use std::net::IpAddr;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::clients::{self, Connection};
use super::machines::{self, Machines};
use crate::alarms::incidents::{self, Sight};
use crate::alarms::notifications::{Progress, Token};
use crate::api::App;
use crate::api::balance::Load;
use crate::api::clients::Wanted;
use crate::api::configurations::listen::{self, Listening};
use crate::api::maintenances::{returns, spread};
use crate::model::check::FailedCheck;
use crate::model::client::{Client, ClientId};
use crate::model::configuration::Key;
use crate::model::maintenance::Endpoint;
use crate::model::{InstanceKey, ServiceKey};
use crate::wire::push::Subscriber;

/// What a survey wants to know.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum Question {
    /// The subscribers of one service.
    Subscribers(ServiceKey),
    /// The subscribers of all services whose group and name contain those of this key.
    SubscribersLike(ServiceKey),
    /// The number of subscribers of each service.
    SubscriberCounts { namespace: String },
    /// The clients that have registered an instance, and why its check fails.
    Instance(InstanceKey),
    /// The clients that listen to a configuration.
    Listeners(Key),
    /// The configurations that the clients at an address listen to.
    ListenersAt(IpAddr),
    /// Connections and subscribers as the clients that the newer HTTP APIs show.
    WantedClients(Wanted),
    /// What the member sees of services that have no usable instance here.
    Outages(Vec<ServiceKey>),
    /// How far the member has come with the notifications of some entries.
    Deliveries(Vec<Token>),
    /// The clients that listen to any of these configurations.
    ListenersOfAll(Vec<Key>),
    /// How many connections the member has.
    Load,
    /// What the clients of each machine use.
    Machines(Machines),
    /// Whether the subscribers of these services know that the address is offline.
    Withdrawal(Vec<ServiceKey>, Endpoint),
    /// Whether these instances have given a sign of life within this many ms.
    Returns(Vec<InstanceKey>, u64),
}

/// The answer of one member. The fields that the question is not about are empty.
#[derive(Default, Serialize, Deserialize)]
pub(crate) struct Report {
    pub(super) subscribers: Vec<Subscriber>,
    pub(super) subscriber_counts: Vec<(Arc<str>, usize)>,
    pub(super) clients: Vec<Connection>,
    /// The number of connections, if they are [only counted](Wanted::counts_connections).
    #[serde(default)]
    pub(super) client_count: usize,
    pub(super) failed_check: Option<FailedCheck>,
    #[serde(default)]
    pub(super) listeners: Vec<Listening>,
    #[serde(default)]
    pub(super) wanted_clients: Vec<(ClientId, Client)>,
    #[serde(default)]
    pub(super) sights: Vec<Sight>,
    #[serde(default)]
    pub(super) deliveries: Vec<Progress>,
    #[serde(default)]
    pub(super) load: Option<Load>,
    #[serde(default)]
    pub(super) machines: machines::Answer,
    #[serde(default)]
    pub(super) awaited_listeners: Vec<(Key, Option<IpAddr>)>,
    #[serde(default)]
    pub(super) withdrawals: Vec<spread::Progress>,
    #[serde(default)]
    pub(super) returns: Vec<returns::Sighting>,
}

impl Question {
    /// Makes the report of this node. This may look at every client or subscription, so it is slow work.
    pub(crate) fn answer(&self, app: &App) -> Report {
        let like = |key: &ServiceKey| app.push.subscribers(&key.namespace, key.group(), key.plain_name());
        let mut report = Report::default();
        match self {
            Self::Subscribers(key) => report.subscribers = app.push.subscribers_of(key),
            Self::SubscribersLike(key) => report.subscribers = like(key),
            Self::SubscriberCounts { namespace } => {
                let counts = app.push.counts().into_iter().filter(|(key, _)| *key.namespace == **namespace);
                report.subscriber_counts = counts.map(|(key, count)| (key.name, count)).collect();
            }
            Self::WantedClients(wanted) => {
                report.wanted_clients = wanted.on_this_node(app).into_iter().collect();
                report.client_count = if wanted.counts_connections { clients::count(app) } else { 0 };
            }
            Self::Machines(wanted) => report.machines = wanted.on_this_node(app),
            Self::Load => report.load = Some(Load::of(app)),
            Self::Outages(keys) => report.sights = incidents::sights(app, keys),
            Self::Deliveries(tokens) => report.deliveries = app.alarms.notifications.progress(tokens),
            Self::Listeners(key) => report.listeners = listen::describe(app, key),
            Self::ListenersOfAll(keys) => {
                for key in keys {
                    let mut present = listen::describe(app, key);
                    report.awaited_listeners.extend(listen::awaited(app, key, &present));
                    report.listeners.append(&mut present);
                }
            }
            Self::Withdrawal(services, endpoint) => {
                report.withdrawals = services.iter().map(|key| spread::Progress::of(app, key, endpoint)).collect();
            }
            Self::Returns(keys, waited_ms) => report.returns = returns::sightings(app, keys, *waited_ms),
            Self::ListenersAt(address) => report.listeners = listen::describe_at(app, *address),
            Self::Instance(key) if key.ephemeral => report.clients = clients::holding(app, key),
            Self::Instance(key) => report.failed_check = failed_check(app, key),
        }
        report
    }
}

fn failed_check(app: &App, key: &InstanceKey) -> Option<FailedCheck> {
    // A former owner of the service still has the result of its last check, which is outdated.
    if app.cluster.as_ref().is_some_and(|cluster| !cluster.is_owner(&key.service.name)) {
        return None;
    }
    let slot = app.registry.find(key)?;
    app.registry.find_service(&key.service)?.cluster(slot.cluster())?.times.failure(&slot)
}
