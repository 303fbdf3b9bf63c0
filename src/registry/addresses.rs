//! Finds the instances of all services by their address.
//!
//! The first question builds the index, one service after the other, so neither a start nor the committer waits for it.
//! From then on, each service updates the index while it is locked for a change. An instance at an IPv4 address takes
//! about 30 bytes here.
//!
//! Instances that no connection holds are called *loose*. They are kept apart, because they are clients of their own.

mod tree;

use std::collections::{BTreeMap, HashMap};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Once};

use parking_lot::{RwLock, RwLockReadGuard};

use super::{Registry, Service, Slot};
use crate::model::address::Host;
use crate::model::pattern::Part;
use crate::model::{Instance, is_app_name};
use tree::Tree;

/// An instance with its service.
pub(crate) type Placed = (Arc<Service>, Arc<Slot>);

/// The index, which stays empty until somebody asks.
pub(super) struct Addresses {
    is_wanted: AtomicBool,
    built: Once,
    index: RwLock<Index>,
}

impl Default for Addresses {
    fn default() -> Self {
        Self { is_wanted: AtomicBool::new(false), built: Once::new(), index: RwLock::default() }
    }
}

/// All instances by their addresses. Changes wait while somebody holds this, so a reader must not lock a service then.
#[derive(Default)]
pub(crate) struct Index {
    spaces: BTreeMap<Arc<str>, Space>,
    clients: AddressCounts,
}

/// The numbers of the addresses that have loose instances. Each spelling of a host counts by itself.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct AddressCounts {
    pub(crate) ephemeral: usize,
    pub(crate) persistent: usize,
}

/// The instances of one namespace.
#[derive(Default)]
struct Space {
    connected: Tree,
    loose: Tree,
    /// The number of hosts in `loose`.
    hosts: usize,
    /// For each application that loose instances name, their number in each service.
    apps: HashMap<Box<str>, HashMap<Arc<str>, usize>>,
}

/// What the index needs to know of the content of an instance.
#[derive(PartialEq, Eq)]
enum Role<'i> {
    Connected,
    Loose { app: Option<&'i str> },
}

impl<'i> Role<'i> {
    fn of(content: &'i Instance) -> Self {
        match content.connected_client() {
            Some(_) => Self::Connected,
            None => Self::Loose { app: content.app.as_deref().filter(|name| is_app_name(name)) },
        }
    }
}

impl Addresses {
    #[inline]
    pub(super) fn is_wanted(&self) -> bool {
        self.is_wanted.load(Ordering::SeqCst)
    }

    /// Notes that the content of an instance has changed. `None` stands for an instance that is not registered.
    pub(super) fn note(&self, service: &Arc<Service>, slot: &Arc<Slot>, contents: [Option<&Instance>; 2]) {
        let [before, after] = contents.map(|content| content.map(Role::of));
        if before == after {
            return;
        }
        let host = Host::parse(slot.ip());
        let mut index = self.index.write();
        if let Some(role) = before {
            index.remove(&host, service, slot, &role);
        }
        if let Some(role) = after {
            index.insert(&host, service, slot, &role);
        }
    }
}

impl Index {
    fn insert(&mut self, host: &Host, service: &Arc<Service>, slot: &Arc<Slot>, role: &Role<'_>) {
        if *role != Role::Connected && !self.has_twin(host, slot) {
            *self.clients.of_kind(slot) += 1;
        }
        let space = self.spaces.entry(service.key().namespace.clone()).or_default();
        let Role::Loose { app } = role else { return space.connected.insert(host, service, slot) };
        space.hosts += usize::from(!space.loose.has(host));
        space.loose.insert(host, service, slot);
        if let Some(app) = app {
            *space.apps.entry((*app).into()).or_default().entry(service.key().name.clone()).or_default() += 1;
        }
    }

    fn remove(&mut self, host: &Host, service: &Service, slot: &Arc<Slot>, role: &Role<'_>) {
        let Some(space) = self.spaces.get_mut(&service.key().namespace) else { return };
        match role {
            Role::Connected => space.connected.remove(host, slot),
            Role::Loose { app } => {
                space.loose.remove(host, slot);
                space.hosts -= usize::from(!space.loose.has(host));
                app.inspect(|app| space.leave_app(app, &service.key().name));
            }
        }
        if space.loose.is_empty() && space.connected.is_empty() {
            self.spaces.remove(&service.key().namespace);
        }
        if *role != Role::Connected && !self.has_twin(host, slot) {
            *self.clients.of_kind(slot) -= 1;
        }
    }

    /// Whether the index has a loose instance of the same client as `slot`.
    fn has_twin(&self, host: &Host, slot: &Slot) -> bool {
        self.of_client(host, slot.ip(), slot.port(), slot.is_ephemeral()).next().is_some()
    }

    /// Returns the loose instances of one kind at a port of `host`, which have the spelling `ip`.
    pub(crate) fn of_client<'i>(
        &'i self,
        host: &'i Host,
        ip: &'i str,
        port: i32,
        ephemeral: bool,
    ) -> impl Iterator<Item = (&'i Arc<Service>, &'i Arc<Slot>)> {
        let there = self.spaces.values().flat_map(move |space| space.loose.at(host, Some(port)));
        there.filter(move |(_, slot)| slot.is_ephemeral() == ephemeral && slot.ip() == ip)
    }

    pub(crate) fn client_counts(&self) -> AddressCounts {
        self.clients
    }

    /// Returns the loose instances of a namespace at `host`.
    pub(crate) fn loose_at(&self, namespace: &str, host: &Host) -> Vec<Placed> {
        let there = self.spaces.get(namespace).into_iter().flat_map(|space| space.loose.at(host, None));
        there.map(|(service, slot)| (service.clone(), slot.clone())).collect()
    }

    pub(crate) fn has_host(&self, namespace: &str, host: &Host) -> bool {
        self.spaces.get(namespace).is_some_and(|space| space.loose.has(host))
    }

    /// Returns the number of hosts at which a namespace has loose instances.
    pub(crate) fn host_count(&self, namespace: &str) -> usize {
        self.spaces.get(namespace).map_or(0, |space| space.hosts)
    }

    /// Returns the hosts at which a namespace has loose instances, and whose text has `part`. They are in order.
    pub(crate) fn hosts<'i>(&'i self, namespace: &str, part: &'i Part) -> impl Iterator<Item = Host> + use<'i> {
        self.spaces.get(namespace).into_iter().flat_map(|space| space.loose.hosts(part))
    }

    /// Returns the names of the services in which a loose instance names an application that has `part`.
    pub(crate) fn services_of_apps(&self, namespace: &str, part: &Part) -> Vec<Arc<str>> {
        let apps = self.spaces.get(namespace).into_iter().flat_map(|space| &space.apps);
        apps.filter(|(app, _)| part.is_in(app)).flat_map(|(_, services)| services.keys().cloned()).collect()
    }
}

impl AddressCounts {
    fn of_kind(&mut self, slot: &Slot) -> &mut usize {
        if slot.is_ephemeral() { &mut self.ephemeral } else { &mut self.persistent }
    }
}

impl Space {
    fn leave_app(&mut self, app: &str, service: &str) {
        let Some(services) = self.apps.get_mut(app) else { return };
        match services.get_mut(service) {
            Some(count @ 2..) => *count -= 1,
            _ => _ = services.remove(service),
        }
        if services.is_empty() {
            self.apps.remove(app);
        }
    }
}

impl Registry {
    /// Returns the index. The first call looks at every instance, so this is slow work.
    pub(crate) fn addresses(&self) -> RwLockReadGuard<'_, Index> {
        let Addresses { is_wanted, built, index } = &self.addresses;
        built.call_once(|| {
            // A service that is created from now on joins with its first instance.
            is_wanted.store(true, Ordering::SeqCst);
            self.services().iter().for_each(|service| service.join_index(&self.addresses));
            for space in index.write().spaces.values_mut() {
                space.connected.compact();
                space.loose.compact();
            }
        });
        index.read()
    }

    /// Whether [`addresses`](Self::addresses) answers at once.
    pub(crate) fn has_addresses(&self) -> bool {
        self.addresses.built.is_completed()
    }

    /// Returns the instances at a host in any of its spellings, on one port or on all. They are in the order of their
    /// services. This is slow work, like [`addresses`](Self::addresses).
    pub(crate) fn at(&self, host: &str, port: Option<i32>) -> Vec<Placed> {
        let host = Host::parse(host);
        let index = self.addresses();
        let trees = index.spaces.values().flat_map(|space| [&space.connected, &space.loose]);
        let there = trees.flat_map(|tree| tree.at(&host, port));
        let mut found: Vec<Placed> = there.map(|(service, slot)| (service.clone(), slot.clone())).collect();
        drop(index);
        fn order((service, slot): &Placed) -> impl Ord {
            (service.key(), slot.ip(), slot.port(), slot.cluster(), slot.is_ephemeral())
        }
        found.sort_unstable_by(|a, b| order(a).cmp(&order(b)));
        found
    }
}

#[cfg(test)]
mod tests;
