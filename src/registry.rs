//! Keeps all services, instances and settings of this node in memory, and answers queries about them. Together they are
//! called the registry.
//!
//! A registry has namespaces, a [`Namespace`] has services, and a [`Service`] has instances. Each instance has a
//! [`Slot`] of its own, which also notes the last heartbeat. Beside them the registry keeps the settings that operators
//! have made ([`Settings`]), the clients that want to hear of changes ([`Subscriptions`]), and the instances that were
//! removed lately ([`Unlisted`]).
//!
//! The store on disk is a log of rows, and the registry is the result of applying these rows in order. So only one
//! method changes stored data: [`Registry::apply`]. It takes a row and returns the [`Change`] that health checks,
//! pushes and peers have to know about. A start reaches the same state sooner, through `loader`.
//!
//! ```text
//! commit ── Row ──> Registry::apply ── Change ──> health, push, cluster
//!                        │
//! requests ── queries ───┘
//! ```
//!
//! These rules always apply:
//! - Only the committer applies rows. Any number of threads read at the same time.
//! - The registry does no I/O, reads no clock and never awaits. Callers pass the current time as an argument.
//! - Applying a row costs the same however many instances the service has, except for a maintenance.
//! - Nobody has to walk all instances for their numbers (`census`), or for those at an address (`addresses`).
//! - Times in ms come from the [`AwakeClock`](crate::model::clock::AwakeClock), which stands still while the process is
//!   paused. The exceptions are times in Unix ms, and their comments say so.
//! - Memory use follows the number of registered instances. A namespace exists as long as it has a service, and tables
//!   shrink after mass removals.

mod addresses;
mod agreed;
mod capacity;
mod census;
mod change;
mod cluster;
mod configurations;
mod dated;
pub(crate) mod digest;
mod dotted;
mod hearing;
mod held;
pub(crate) mod isolation;
mod leases;
pub(crate) mod life;
mod listing;
mod lists;
mod loader;
mod lowered;
mod machines;
mod maintenances;
mod names;
mod namespace;
mod newcomers;
mod numbers;
mod protection;
mod refusals;
pub(crate) mod rejections;
mod rows;
mod service;
mod settings;
mod slot;
mod spellings;
mod subscriptions;
mod traces;
pub(crate) mod unchecked;
mod unlisted;

pub(crate) use addresses::{AddressCounts, Placed};
pub(crate) use capacity::fitting_capacity;
pub(crate) use census::Counts;
pub(crate) use change::Before;
pub use change::Change;
pub(crate) use cluster::{CheckTimes, ClusterEntry};
pub(crate) use configurations::{
    Changed, Configurations, Filled, Filler, Found, Known, Usage, Used, Visible, value_weight,
};
pub(crate) use dated::DatedList;
pub(crate) use digest::fingerprint;
pub(crate) use hearing::Cut;
pub use leases::PulseResult;
pub(crate) use listing::{Listed, Listing};
pub(crate) use lists::ServiceView;
pub use lists::{ListForm, ListKey};
pub(crate) use loader::{Loader, Rest};
pub(crate) use maintenances::Maintenances;
pub(crate) use names::{check_cluster_name, check_service_name, is_cluster_name, is_service_name};
pub(crate) use names::{check_storable_name, is_storable_name};
pub(crate) use namespace::Namespace;
pub(crate) use protection::Protection;
pub use rows::RowCursor;
pub(crate) use service::EXPIRY_GRACE_MS;
pub use service::Service;
pub(crate) use settings::Settings;
pub(crate) use slot::Arrival;
pub use slot::Slot;
pub(crate) use subscriptions::Subscriptions;
pub(crate) use unlisted::Unlisted;

use std::collections::{BTreeMap, HashSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};

use parking_lot::RwLock;

use crate::model::clock::Now;
use crate::model::command::Cause;
use crate::model::fact::{Age, Fact};
use crate::model::kind::RowKind;
use crate::model::{Instance, InstanceKey, Row, ServiceKey};
use addresses::Addresses;
use hearing::Hearing;
use held::Held;
use leases::Leases;
use rows::Table;
use spellings::Spellings;
use unlisted::Peers;

/// Everything that is registered on this node, and the settings that operators have made.
#[derive(Default)]
pub struct Registry {
    /// The namespaces that have a service, by their ids. All services and listed instances are below them.
    namespaces: RwLock<BTreeMap<Arc<str>, Arc<Namespace>>>,
    /// What operators have set for the whole cluster: switches, names of namespaces, users, roles and permissions.
    settings: Settings,
    /// The clients that want a UDP message when a service changes, as they are stored on disk.
    subscriptions: Subscriptions,
    /// The texts that clients publish and read, with their history.
    configurations: Configurations,
    maintenances: Maintenances,
    /// Ephemeral instances that were removed or that expired during the last day.
    unlisted: Unlisted,
    /// Finds an instance whose client has written its host in another form than a request does.
    spellings: Spellings,
    /// Finds the instances of all services by their address.
    addresses: Addresses,
    /// The instances that open connections to this node have registered.
    held: Held,
    /// Number of services in all namespaces.
    services: AtomicUsize,
    /// Number of instances in all services.
    instances: AtomicUsize,
    /// Number of services and clusters that have settings of their own. These settings are stored on disk.
    settings_rows: AtomicUsize,
    /// The earliest `lastRefTime` that a list may show, in Unix ms. See [`Registry::raise_ref_floor`].
    ref_floor_ms: AtomicU64,
    /// When this process began to serve clients. [`Registry::resume`] corrects it after a suspension.
    began_ms: AtomicU64,
    /// The times in which this node could not hear its clients. Silence doesn't count then.
    hearing: Hearing,
    /// What the pulses of the peers say about the instances of their connected clients.
    leases: Leases,
    /// The addresses of a single node's instances on other machines, which it notes for its next start.
    machines: machines::Machines,
    /// The removed services that have had a heard instance in this run.
    departed: dotted::Departed,
}

/// The result of looking up an instance: its service, and the instance itself. Either is `None` if it wasn't found.
///
/// The committer looks up an instance once when it plans a command, and uses the result again when it applies the
/// command. A field that is `None` is looked up again then, because an earlier command may have created the service or
/// the instance in the meantime. The default value stands for an instance that hasn't been looked up yet.
#[derive(Clone, Default)]
pub struct Lookup {
    /// The service that the instance belongs to.
    pub service: Option<Arc<Service>>,
    /// The instance, with the time of its last heartbeat.
    pub slot: Option<Arc<Slot>>,
}

impl Registry {
    /// Makes sure that no list of instances shows a `lastRefTime` before `floor_ms` (Unix ms). Clients ignore a list
    /// whose `lastRefTime` is older than that of the list they have. So the time must not go back at a restart, even if
    /// somebody set the wall clock back (`spec/clients.md` 1, row 20).
    pub(crate) fn raise_ref_floor(&self, floor_ms: u64) {
        self.ref_floor_ms.fetch_max(floor_ms, Ordering::Relaxed);
    }

    /// Returns the earliest `lastRefTime` that a list of instances may show, in Unix ms.
    pub(crate) fn ref_floor_ms(&self) -> u64 {
        self.ref_floor_ms.load(Ordering::Relaxed)
    }

    /// What operators have set for the whole cluster.
    pub(crate) fn settings(&self) -> &Settings {
        &self.settings
    }

    /// The clients that want a UDP message when a service changes, as they are stored on disk.
    pub(crate) fn subscriptions(&self) -> &Subscriptions {
        &self.subscriptions
    }

    pub(crate) fn configurations(&self) -> &Configurations {
        &self.configurations
    }

    /// Ephemeral instances that were removed or that expired during the last day.
    pub fn unlisted(&self) -> &Unlisted {
        &self.unlisted
    }

    pub(crate) fn held(&self) -> &Held {
        &self.held
    }

    /// Creates the empty registry of a member. It remembers removed instances, so that the peers learn of each removal.
    pub(crate) fn of_member() -> Self {
        let registry = Self::default();
        registry.unlisted.keep();
        registry
    }

    /// Creates the empty registry of a node that has gone on alone. It remembers what ends, because the lost members may
    /// return with their old copies.
    pub(crate) fn of_survivor() -> Self {
        let registry = Self::default();
        registry.unlisted.keep_for(Peers::Lost);
        registry
    }

    /// Whether this node is a member of a cluster.
    pub(crate) fn is_member(&self) -> bool {
        self.unlisted.peers() == Peers::Present
    }

    /// Whether another node may bring an older copy of an instance, so that removals and ends must be remembered.
    pub(crate) fn may_merge(&self) -> bool {
        self.unlisted.peers() != Peers::None
    }

    /// Whether this instance exists in a cluster without health checks. Only requests change its health then.
    pub(crate) fn is_unchecked(&self, key: &InstanceKey) -> bool {
        let settings = self.find_service(&key.service).and_then(|service| service.cluster(&key.cluster)?.settings);
        settings.is_some_and(|settings| settings.checker == crate::model::HealthChecker::None)
            && self.find(key).is_some()
    }

    /// Whether a connected client has registered this instance. It may have expired while its client is away.
    pub(crate) fn is_connected(&self, key: &InstanceKey) -> bool {
        self.fact(key).is_some_and(|known| !known.removed && known.connected_client().is_some())
    }

    /// Whether the service has an instance that was registered over a connection, or has had one lately.
    pub(crate) fn has_connected(&self, key: &ServiceKey) -> bool {
        let is_connected = |known: &Instance| known.connected_client().is_some() || known.is_detached();
        self.find_service(key).is_some_and(|service| service.any(|slot| slot.with(is_connected)))
            || self.unlisted.any(key, is_connected)
    }

    /// Finds an instance by its key, even if it was removed or expired lately.
    pub fn fact(&self, key: &InstanceKey) -> Option<Arc<Instance>> {
        match self.find(key) {
            Some(slot) => Some(slot.instance()),
            None => self.unlisted.get(key),
        }
    }

    /// Finds a service by the id of its namespace and by its name, which contains the group (`group@@name`).
    pub(crate) fn service(&self, namespace: &str, name: &str) -> Option<Arc<Service>> {
        self.namespaces.read().get(namespace)?.service(name)
    }

    /// Finds a service by its key.
    pub fn find_service(&self, key: &ServiceKey) -> Option<Arc<Service>> {
        self.service(&key.namespace, &key.name)
    }

    /// Finds a registered instance by its key. Removed and expired instances are not found.
    pub fn find(&self, key: &InstanceKey) -> Option<Arc<Slot>> {
        self.look_up(key).slot
    }

    /// Finds a registered instance together with its service.
    pub fn look_up(&self, key: &InstanceKey) -> Lookup {
        let service = self.find_service(&key.service);
        let slot = service.as_ref().and_then(|service| service.find(&key.cluster, &key.ip, key.port, key.ephemeral));
        Lookup { service, slot }
    }

    /// All namespaces that have a service, in order of their ids.
    pub(crate) fn namespaces(&self) -> Vec<Arc<Namespace>> {
        self.namespaces.read().values().cloned().collect()
    }

    /// Finds a namespace by its id. A namespace without services is not found.
    pub(crate) fn namespace(&self, name: &str) -> Option<Arc<Namespace>> {
        self.namespaces.read().get(name).cloned()
    }

    /// All services of all namespaces. They are sorted by namespace and then by name.
    pub fn services(&self) -> Vec<Arc<Service>> {
        self.namespaces().iter().flat_map(|namespace| namespace.services()).collect()
    }

    /// Number of services in all namespaces.
    pub fn service_count(&self) -> usize {
        self.services.load(Ordering::Relaxed)
    }

    /// Counts the services for which `keep` returns `true`, and the instances in them. `keep` gets the name of a
    /// service with its group, for example `DEFAULT_GROUP@@orders`. This method looks at every service.
    pub(crate) fn tally(&self, keep: impl Fn(&str) -> bool) -> (usize, usize) {
        let services = self.services();
        let kept = services.iter().filter(|service| keep(&service.key().name));
        kept.fold((0, 0), |(services, instances), service| (services + 1, instances + service.len()))
    }

    /// Number of registered instances in all namespaces, ephemeral and persistent ones.
    pub fn instance_count(&self) -> usize {
        self.instances.load(Ordering::Relaxed)
    }

    /// Returns everything that must be on disk: instances (also those that were removed lately), settings and
    /// subscriptions. Applied to an empty registry, the rows rebuild this registry. Use a [`RowCursor`] to read the
    /// rows in several portions.
    pub fn rows(&self) -> impl Iterator<Item = Row> {
        let mut cursor = RowCursor::start(self);
        std::iter::from_fn(move || cursor.next(self))
    }

    /// Returns the number of [rows](Self::rows).
    pub fn row_count(&self) -> usize {
        self.other_row_count() + self.configurations.row_count()
    }

    /// Returns the number of rows that don't belong to configurations.
    pub(crate) fn other_row_count(&self) -> usize {
        let of_services = self.settings_rows.load(Ordering::Relaxed) + self.instance_count();
        let beside_services = self.subscriptions.count() + self.unlisted.len() + self.maintenances.count();
        self.settings.keys().len() + of_services + beside_services
    }

    /// Returns the data that are equal on all members of a cluster, because Raft replicates them: settings,
    /// maintenances, persistent instances and configurations.
    pub(crate) fn agreed_rows(&self) -> Vec<Row> {
        let mut rows = Vec::new();
        for table in Table::with_rows(RowKind::is_agreed) {
            match table {
                Table::Settings => rows.extend(self.settings.agreed_rows()),
                Table::Services => rows.extend(self.services().iter().flat_map(|service| service.agreed_rows())),
                Table::Configurations => {
                    rows.extend(self.configurations.keys().into_iter().filter_map(|key| self.configurations.row(key)));
                }
                Table::Maintenances => {
                    rows.extend(self.maintenances.all().into_iter().map(|(key, one)| Row::Maintenance(key, Some(one))));
                }
                Table::Unlisted | Table::Subscriptions => {}
            }
        }
        rows
    }

    /// Returns the removals of the [agreed rows](Self::agreed_rows) whose keys `goes` selects. A service follows its
    /// instances and clusters, because it must be empty when it is removed.
    pub(crate) fn agreed_removals(&self, goes: impl Fn(&crate::model::RowKey) -> bool) -> Vec<Row> {
        self.agreed_rows().iter().rev().filter(|row| goes(&row.key())).map(Row::removal).collect()
    }

    /// Returns the service with this key. A missing service is created with default settings, which are not stored.
    pub(crate) fn ensure_service(&self, key: &ServiceKey) -> Arc<Service> {
        if let Some(service) = self.find_service(key) {
            return service;
        }
        // Keep the map locked until the service is in its namespace. Otherwise another thread could remove the
        // namespace, because it is still empty.
        let mut namespaces = self.namespaces.write();
        let namespace =
            namespaces.entry(key.namespace.clone()).or_insert_with(|| Arc::new(Namespace::new(key.namespace.clone())));
        let (service, is_new) = namespace.ensure_service(&key.name);
        self.services.fetch_add(usize::from(is_new), Ordering::Relaxed);
        service
    }

    /// Returns what this node knows about an instance and can send to its peers: the content, the version, and how long
    /// ago the client last gave a sign of life. This also works for an instance that was removed or has expired lately.
    pub fn known(&self, key: &InstanceKey, now: Now) -> Option<Fact> {
        let found = self.look_up(key);
        if let Lookup { service: Some(service), slot: Some(slot) } = &found {
            return Some(self.copy_for_peers(service, slot, now));
        }
        let instance = self.unlisted.get(key)?;
        Some(Fact { key: key.clone(), instance, age_ms: None })
    }

    /// Like [`known`](Self::known), for a listed instance.
    pub(crate) fn copy_for_peers(&self, service: &Service, slot: &Slot, now: Now) -> Fact {
        // The position is read first, so that the health is never older than it.
        let position = (!slot.is_ephemeral()).then(|| self.raft_position());
        let fact = service.known(slot, now);
        // A peer may have heard a client that this node presumes dead for a long downtime, so that stays with this node.
        let has_evidence = life::heals(slot) || (slot.is_presumed_dead() && self.is_heard(service, slot));
        let is_silent = has_evidence && !fact.instance.healthy;
        let age = match position {
            Some(position) => Age::Position(position),
            None if is_silent && fact.instance.connected_client().is_some() => Age::Presumed { delay_ms: 0 },
            None => fact.age(),
        };
        Fact { age_ms: age.encode(), ..fact }
    }

    /// Returns a number that is equal on members which have applied the same commands of the Raft log.
    pub(crate) fn raft_position(&self) -> u64 {
        digest::of_position(self.settings.agreed().as_deref())
    }

    /// Notes that this process began to serve at `now_ms`. From this moment on, every client has its full timeout to
    /// send a heartbeat. Heartbeats that an earlier process received don't count.
    pub fn begin(&self, now_ms: u64) {
        self.began_ms.store(now_ms, Ordering::Relaxed);
        self.hearing.begin(now_ms);
    }

    pub(crate) fn hearing(&self) -> &Hearing {
        &self.hearing
    }

    /// Since when clients have been able to reach this node without a break. Earlier, the process had not been started,
    /// was suspended or accepted no connections.
    pub(crate) fn silent_since_ms(&self) -> u64 {
        self.hearing.unbroken_since_ms()
    }

    /// The time from which the silence of a client is measured: its last sign of life plus the pauses of this process
    /// since then, and never before its start. For the client of another member, that member's last pulse counts too.
    pub fn silent_from_ms(&self, service: &Service, slot: &Slot) -> u64 {
        let renewed_ms = slot.with(|row| self.renewed_ms(row));
        self.hearing.silent_from_ms(service.heard_ms(slot).max(renewed_ms))
    }

    /// Whether the client of an instance has given a sign of life since this process began. Heartbeats count no matter
    /// whether they reached this node or another member of the cluster.
    pub(crate) fn is_heard(&self, service: &Service, slot: &Slot) -> bool {
        let heard_ms = service.heard_ms(slot);
        heard_ms > 0 && heard_ms >= self.began_ms.load(Ordering::Relaxed)
    }

    /// Counts the ephemeral instances of a service whose clients have given no sign of life since this process began.
    pub fn unheard_in(&self, service: &Service) -> usize {
        service.slots().iter().filter(|slot| slot.is_ephemeral() && !self.is_heard(service, slot)).count()
    }

    /// Corrects all times after this process was suspended, for example because a laptop was closed. The suspension
    /// lasted `lost_ms` and ended at `now_ms`.
    ///
    /// The clock for heartbeats stood still during the suspension, so earlier heartbeats look too recent. Their times
    /// are therefore moved back by `lost_ms`. This makes no instance expire, because each timeout grows by as much.
    pub fn resume(&self, lost_ms: u64, now_ms: u64) {
        self.began_ms.store(self.began_ms.load(Ordering::Relaxed).saturating_sub(lost_ms), Ordering::Relaxed);
        self.hearing.note_pause(lost_ms, now_ms);
        self.leases.set_back(lost_ms);
        self.services().iter().for_each(|service| service.set_back(lost_ms));
    }

    /// Applies a row, which adds, replaces or removes one entry of the registry. Returns the change that health checks,
    /// subscribers and other nodes have to know about, or `None` if there is none.
    ///
    /// The client of a new instance counts as alive at `now_ms`. If the instance exists already, the time of its last
    /// heartbeat only changes if `renew` is set, as it is for a registration.
    pub fn apply(&self, row: Row, now_ms: u64, renew: bool) -> Option<Change> {
        self.apply_found(row, Lookup::default(), now_ms, renew)
    }

    /// Applies a row like [`apply`](Self::apply), but without looking up the instance again. `found` is the result of
    /// an earlier look-up.
    pub(crate) fn apply_found(&self, row: Row, found: Lookup, now_ms: u64, renew: bool) -> Option<Change> {
        if let Row::Instance(key, instance) = &row
            && self.is_member()
        {
            self.held.note_row(key, instance.as_deref());
        }
        match row {
            Row::Instance(key, Some(instance)) if !instance.is_listed() => {
                // The record comes first, so that no reader takes the instance for unknown in between.
                self.unlisted.put(key.clone(), instance, now_ms);
                self.note_spelling(&key, false);
                self.take_out(&key, found)
            }
            Row::Instance(key, Some(instance)) => {
                self.unlisted.remove(&key);
                self.note_spelling(&key, true);
                let service = found.service.unwrap_or_else(|| self.ensure_service(&key.service));
                let (slot, before) = service.put(&key, found.slot, instance, now_ms, renew, self);
                if matches!(before, Before::Missing) {
                    self.instances.fetch_add(1, Ordering::Relaxed);
                }
                Some(Change::Put { service, slot, before, cause: Cause::Request })
            }
            Row::Instance(key, None) => {
                self.unlisted.remove(&key);
                self.note_spelling(&key, false);
                self.take_out(&key, found)
            }
            Row::Service(key, Some(settings)) => {
                let known = self.service_count();
                let service = self.ensure_service(&key);
                self.configure(&service, |service| service.set_settings(settings));
                Some(Change::Settings { service, new: self.service_count() > known })
            }
            Row::Service(key, None) => {
                let service = self.find_service(&key)?;
                if service.is_empty() {
                    return self
                        .remove_service(&key)
                        .map(|service| Change::ServiceRemoved { service, cause: Cause::Request });
                }
                self.configure(&service, Service::reset_settings);
                Some(Change::Settings { service, new: false })
            }
            Row::Cluster(key, settings) => {
                let service = match &settings {
                    Some(_) => self.ensure_service(&key.service),
                    None => self.find_service(&key.service)?,
                };
                self.configure(&service, |service| service.set_cluster(&key.name, settings));
                Some(Change::Settings { service, new: false })
            }
            Row::Setting(key, setting) => {
                let ends_rights = self.settings.would_end_rights(&key, setting.as_deref());
                self.settings.apply(key, setting);
                if ends_rights {
                    self.subscriptions.note_voiding();
                }
                None
            }
            Row::Configuration(key, record) => self.configurations.apply(key, record),
            Row::Maintenance(key, maintenance) => self.apply_maintenance(key, maintenance),
            Row::Subscription(key, subscription) => {
                self.subscriptions.apply(key, subscription);
                None
            }
        }
    }

    /// Removes an instance from its service, so that clients no longer see it.
    fn take_out(&self, key: &InstanceKey, found: Lookup) -> Option<Change> {
        let service = found.service.or_else(|| self.find_service(&key.service))?;
        let slot = service.remove(key, found.slot, &self.addresses)?;
        self.instances.fetch_sub(1, Ordering::Relaxed);
        self.held.note_removal(key);
        self.note_origin(&slot, false);
        Some(Change::Removed { service, slot, cause: Cause::Request })
    }

    /// Runs `change` on the settings of a service, and keeps the number of their rows up to date.
    fn configure(&self, service: &Service, change: impl FnOnce(&Service)) {
        let before = service.settings_row_count();
        change(service);
        self.settings_rows.fetch_add(service.settings_row_count(), Ordering::Relaxed);
        self.settings_rows.fetch_sub(before, Ordering::Relaxed);
    }

    /// Removes the clusters in `names` from a service. A cluster stays if it has an instance or settings by now. The
    /// removed clusters existed only in memory, so nothing has to be changed on disk.
    pub(crate) fn remove_idle_clusters(&self, key: &ServiceKey, names: &HashSet<Arc<str>>) {
        if let Some(service) = self.find_service(key) {
            service.remove_idle_clusters(names);
        }
    }

    /// Removes all services and clusters that have neither instances nor settings. Reading the log on disk leaves many
    /// of them behind: the entry of a new instance also creates its service and its cluster, but the entry that removes
    /// the instance doesn't remove them.
    pub(crate) fn remove_idle(&self) {
        for service in self.services() {
            let idle = service.idle_clusters();
            if !idle.is_empty() {
                service.remove_idle_clusters(&idle);
            }
            if service.is_unused() {
                self.remove_service(service.key());
            }
        }
    }

    /// Removes a service from its namespace, and the namespace from the registry if that was its last service.
    fn remove_service(&self, key: &ServiceKey) -> Option<Arc<Service>> {
        let mut namespaces = self.namespaces.write();
        let (service, is_last) = namespaces.get(&key.namespace)?.remove_service(&key.name)?;
        if is_last {
            namespaces.remove(&key.namespace);
        }
        self.departed.note(&service);
        drop(namespaces);
        self.settings_rows.fetch_sub(service.settings_row_count(), Ordering::Relaxed);
        self.services.fetch_sub(1, Ordering::Relaxed);
        Some(service)
    }
}

#[cfg(test)]
mod tests;
