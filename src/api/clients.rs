//! Finds the [clients](crate::model::client) of the whole cluster, with what they have registered and subscribed to.
//!
//! Connections and subscriptions are only known to the member that has them, so a [survey](super::survey) collects
//! them. Instances that were registered without a connection are in the registry of every member.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::instances::lists::last_beat_ms;
use super::survey::Survey;
use super::survey::clients::{self, Choice, connections};
use super::{App, services};
use crate::model::ServiceKey;
use crate::model::address::Host;
use crate::model::client::{Client, ClientId};
use crate::model::subscription::{SubscriberKey, Subscription};
use crate::registry::{AddressCounts, Placed, Service};
use crate::wire::clients::Counts;

/// Clients in an order that is the same on every member.
pub(crate) type Clients = BTreeMap<ClientId, Client>;

/// The clients that a request asks for.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Wanted {
    /// If a namespace is given, only its services count, and clients without one of them are left out. The rights of
    /// the caller must cover it, or all namespaces.
    pub(crate) namespace: Option<Arc<str>>,
    pub(crate) which: Which,
    /// Whether a member only says how many connections it has.
    pub(super) counts_connections: bool,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) enum Which {
    /// All clients, without their names and services.
    All,
    One(ClientId),
    /// The clients of the service with this grouped name, without their other services.
    OfService(Arc<str>),
}

impl Wanted {
    pub(crate) fn new(namespace: Option<Arc<str>>, which: Which) -> Self {
        Self { namespace, which, counts_connections: false }
    }

    /// Returns what a survey asks for, so that [`count`] can use it.
    pub(crate) fn for_counting() -> Self {
        Self { counts_connections: true, ..Self::new(None, Which::All) }
    }

    /// Returns the one service that is asked for.
    fn service(&self) -> Option<ServiceKey> {
        let Which::OfService(name) = &self.which else { return None };
        Some(ServiceKey { namespace: self.namespace.clone()?, name: name.clone() })
    }

    fn has_service(&self, service: &ServiceKey) -> bool {
        let is_other = matches!(&self.which, Which::OfService(name) if *name != service.name);
        !is_other && self.namespace.as_ref().is_none_or(|namespace| *namespace == service.namespace)
    }

    fn has_client(&self, id: &ClientId) -> bool {
        !matches!(&self.which, Which::One(wanted) if wanted != id)
    }

    /// Adds the part of `client` that is wanted to `clients`.
    fn add(&self, clients: &mut Clients, id: ClientId, mut client: Client) {
        client.instances.retain(|key| self.has_service(&key.service));
        client.subscriptions.retain(|service| self.has_service(service));
        let is_idle = client.instances.is_empty() && client.subscriptions.is_empty();
        if !self.has_client(&id) || (is_idle && self.namespace.is_some()) {
            return;
        }
        if matches!(self.which, Which::All) {
            client = Client { is_served_here: client.is_served_here, ..Client::default() };
        }
        clients.entry(id).or_default().join(client);
    }

    /// Returns the clients that only this node knows: its connections, and its subscribers over UDP.
    pub(super) fn on_this_node(&self, app: &App) -> Clients {
        let (mut clients, service) = (Clients::new(), self.service());
        let choice = match (&self.which, &service) {
            _ if self.counts_connections => None,
            (Which::One(ClientId::Address { .. }), _) => None,
            (Which::One(ClientId::Connection { address, .. }), _) => Some(Choice::From(*address)),
            (_, Some(service)) => Some(Choice::OfService(service)),
            (_, None) => Some(Choice::All),
        };
        for one in connections(app).zip(choice).iter().flat_map(|(all, choice)| all.describe(*choice)) {
            let id = ClientId::Connection { address: one.address, since_ms: one.since_ms };
            let (instances, subscriptions) = (one.instances.first, one.subscriptions.first);
            let (updated_ms, app, agent) = (one.since_ms, one.app, one.agent);
            self.add(
                &mut clients,
                id,
                Client { updated_ms, app, agent, instances, subscriptions, is_served_here: true },
            );
        }
        for (service, address, agent, app) in self.udp_subscriptions(app) {
            let id =
                ClientId::Address { ip: address.ip().to_string().into(), port: address.port().into(), ephemeral: true };
            let client = Client { app, agent, subscriptions: vec![service], is_served_here: true, ..Client::default() };
            self.add(&mut clients, id, client);
        }
        clients
    }

    /// Returns the subscriptions over UDP that may be wanted, each with its client's address, library and application.
    fn udp_subscriptions(&self, app: &App) -> Vec<(ServiceKey, SocketAddr, String, String)> {
        let only = match &self.which {
            Which::One(ClientId::Address { ip, port, .. }) => Some((ip.parse().ok(), *port)),
            Which::One(ClientId::Connection { .. }) => return Vec::new(),
            Which::All | Which::OfService(_) => None,
        };
        let mut found = Vec::new();
        let mut note = |service: &ServiceKey, key: &SubscriberKey, subscription: &Subscription| {
            if only.is_none_or(|only| only == (Some(key.listed.ip()), key.listed.port().into())) {
                found.push((service.clone(), key.listed, key.agent.to_string(), subscription.app.to_string()));
            }
        };
        match self.service() {
            Some(service) => app.push.visit_udp_subscribers_of(&service, |key, one| note(&service, key, one)),
            None => app.push.visit_udp_subscribers(|service, key, one, _| note(service, key, one)),
        }
        // Of several libraries at one address, every answer names the same one.
        found.sort_unstable();
        found
    }

    /// Returns the instances without a connection that may be wanted.
    fn instances(&self, app: &App) -> Vec<Placed> {
        let services = match (&self.which, self.service()) {
            (Which::One(ClientId::Connection { .. }), _) => Vec::new(),
            (Which::One(ClientId::Address { ip, port, ephemeral }), _) => {
                let (host, index) = (Host::parse(ip), app.registry.addresses());
                let there = index.of_client(&host, ip, *port, *ephemeral);
                return there.map(|(service, slot)| (service.clone(), slot.clone())).collect();
            }
            (_, Some(key)) => Vec::from_iter(app.registry.find_service(&key)),
            (_, None) => {
                services::namespaces(app, self.namespace.as_deref()).iter().flat_map(|one| one.services()).collect()
            }
        };
        let all = services.iter().flat_map(|service| service.slots().into_iter().map(|slot| (service.clone(), slot)));
        all.filter(|(_, slot)| slot.with(|known| known.connected_client().is_none())).collect()
    }

    /// Returns the clients in the result of a survey about `self`, together with those in the registry. This is slow work.
    pub(crate) fn find(&self, app: &App, survey: &mut Survey) -> Clients {
        let mut clients = std::mem::take(&mut survey.wanted_clients);
        for (service, slot) in self.instances(app).iter().filter(|(service, _)| self.has_service(service.key())) {
            let key = slot.key(service.key());
            let id = ClientId::Address { ip: key.ip.clone(), port: key.port, ephemeral: key.ephemeral };
            let (updated_ms, instances) = (last_beat_ms(app, service, slot), vec![key]);
            self.add(&mut clients, id, Client { updated_ms, instances, ..Client::default() });
        }
        for client in clients.values_mut() {
            client.instances.sort_unstable();
            client.subscriptions.sort_unstable();
            client.subscriptions.dedup();
        }
        clients
    }
}

/// Counts the services, the instances, and the clients by their kinds, after a survey [for that](Wanted::for_counting).
/// This is slow work.
pub(crate) fn count(app: &App, survey: &Survey) -> Counts {
    let (owners, own_connections) = (app.members.ownership(), clients::count(app));
    let is_owned = |service: &Service| app.cluster.is_none() || owners.is_owner(&service.key().name);
    let AddressCounts { mut ephemeral, persistent } = app.registry.addresses().client_counts();
    let mut responsible = if app.cluster.is_none() { ephemeral + persistent } else { count_addresses(app, is_owned) };
    let connections = survey.client_count;
    for (id, client) in &survey.wanted_clients {
        let ClientId::Address { ip, port, .. } = id else { continue };
        // Changes wait for the index, so it is only held for one client at a time.
        let (host, index) = (Host::parse(ip), app.registry.addresses());
        let instances = || index.of_client(&host, ip, *port, true);
        ephemeral += usize::from(instances().next().is_none());
        responsible += usize::from(client.is_served_here && !instances().any(|(service, _)| is_owned(service)));
    }
    Counts {
        service_count: app.registry.service_count(),
        instance_count: app.registry.instance_count(),
        subscribe_count: app.push.subscription_count() + app.push.streams().count(),
        client_count: connections + ephemeral + persistent,
        connection_based_client_count: connections,
        ephemeral_ip_port_client_count: ephemeral,
        persistent_ip_port_client_count: persistent,
        responsible_client_count: responsible + own_connections,
    }
}

/// Counts the addresses of the instances without a connection in the services that pass `test`.
fn count_addresses(app: &App, test: impl Fn(&Service) -> bool) -> usize {
    let mut slots: Vec<_> =
        app.registry.services().iter().filter(|one| test(one)).flat_map(|one| one.slots()).collect();
    slots.retain(|slot| slot.with(|known| known.connected_client().is_none()));
    slots.iter().map(|slot| (slot.ip(), slot.port(), slot.is_ephemeral())).collect::<foldhash::HashSet<_>>().len()
}
