//! Finds the [clients](crate::model::client) of the whole cluster, with what they have registered and subscribed to.
//!
//! Connections and subscriptions are only known to the member that has them, so a [survey](super::survey) collects
//! them. Instances that were registered without a connection are in the registry of every member.

use std::collections::{BTreeMap, HashSet};
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::App;
use super::instances::lists::last_beat_ms;
use super::survey::{Survey, clients::connections};
use crate::model::ServiceKey;
use crate::model::client::{Client, ClientId};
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
        let (mut clients, mut connected) = (Clients::new(), HashSet::new());
        let services = app.push.counts().into_iter().filter(|(service, _)| self.has_service(service));
        let namespaces: HashSet<_> = services.map(|(service, _)| service.namespace).collect();
        let subscribers: Vec<_> = namespaces.iter().map(|name| (name, app.push.subscribers(name, "", ""))).collect();
        for one in connections(app).iter().flat_map(|all| all.describe()) {
            let id = ClientId::Connection { address: one.address, since_ms: one.since_ms };
            connected.insert(id.address());
            let (instances, subscriptions) = (one.instances.first, one.subscriptions.first);
            let (updated_ms, app, agent) = (one.since_ms, one.app, one.agent);
            self.add(
                &mut clients,
                id,
                Client { updated_ms, app, agent, instances, subscriptions, is_served_here: true },
            );
        }
        for (namespace, subscribers) in subscribers {
            for one in subscribers.into_iter().filter(|one| !connected.contains(&(one.ip.clone(), one.port.into()))) {
                let id = ClientId::Address { ip: one.ip.into(), port: one.port.into(), ephemeral: true };
                let (app, agent, subscriptions) = (one.app, one.agent, vec![ServiceKey::new(namespace, &one.service)]);
                self.add(
                    &mut clients,
                    id,
                    Client { app, agent, subscriptions, is_served_here: true, ..Client::default() },
                );
            }
        }
        clients
    }

    /// Returns the clients in the result of a survey about `self`, together with those in the registry. This may look
    /// at every instance, so it is slow work.
    pub(crate) fn find(&self, app: &App, survey: &mut Survey) -> Clients {
        let mut clients = std::mem::take(&mut survey.wanted_clients);
        let owners = app.members.ownership();
        for service in app.registry.services().iter().filter(|service| self.has_service(service.key())) {
            let is_served_here = app.cluster.is_none() || owners.is_owner(&service.key().name);
            for slot in service.slots().iter().filter(|slot| slot.with(|known| known.connected_client().is_none())) {
                let key = slot.key(service.key());
                let id = ClientId::Address { ip: key.ip.clone(), port: key.port, ephemeral: key.ephemeral };
                if self.has_client(&id) {
                    let (updated_ms, instances) = (last_beat_ms(app, service, slot), vec![key]);
                    self.add(&mut clients, id, Client { updated_ms, instances, is_served_here, ..Client::default() });
                }
            }
        }
        for client in clients.values_mut() {
            client.instances.sort_unstable();
            client.subscriptions.sort_unstable();
            client.subscriptions.dedup();
        }
        clients
    }
}

/// Counts the services and instances, and `clients` by their kinds.
pub(crate) fn count(app: &App, clients: &Clients) -> Counts {
    let connections = clients.keys().filter(|id| id.is_connection()).count();
    let persistent = clients.keys().filter(|id| !id.is_ephemeral()).count();
    Counts {
        service_count: app.registry.service_count(),
        instance_count: app.registry.instance_count(),
        subscribe_count: app.push.subscription_count() + app.push.streams().count(),
        client_count: clients.len(),
        connection_based_client_count: connections,
        ephemeral_ip_port_client_count: clients.len() - connections - persistent,
        persistent_ip_port_client_count: persistent,
        responsible_client_count: clients.values().filter(|client| client.is_served_here).count(),
    }
}
