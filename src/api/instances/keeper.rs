//! Decides what becomes of the instances of connected clients.
//!
//! An open connection is a standing registration: it *holds* its instances. Several connections may hold the same one,
//! for example when a client returns before the node has noticed the end of its old connection. The latest registration
//! then counts, and the instance stays as long as any of them holds it.
//!
//! - This file records what each connection has registered.
//! - `origin` says where the client of a connection is, and which ports the node may try for it.
//! - `standing` puts back what is missing, and finds out whether the ports of new instances accept connections.
//! - `silence` takes instances from callers while their connections are silent.
//! - `vacancy` keeps them from callers if another application gets their ports meanwhile.
//! - `orphans` watches the instances that no connection holds, until their clients return or are gone for good.
//!
//! The keeper does no I/O and reads no clock, so that the simulation runs the same code. It returns [`Task`]s, and the
//! caller reports their results. The caller must queue a command before it calls the next method, so that commands
//! take effect in the order of the decisions.

mod origin;
mod orphans;
mod silence;
mod standing;
mod vacancy;

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

use foldhash::{HashMap, HashSet};

use crate::cluster::Inquiry;
use crate::error::{Error, Result};
use crate::model::address::{canonical, ip_of};
use crate::model::command::Command;
use crate::model::fact::Stamp;
use crate::model::overrides::Entry;
use crate::model::parts::{Parts, State};
use crate::model::return_time::Rhythm;
use crate::model::{Instance, InstanceKey, ServiceKey};
use crate::registry::{Registry, fitting_capacity};
pub(crate) use origin::Origin;
pub use orphans::search;
use orphans::{Admission, Orphan};
use silence::Silences;
use standing::Recheck;
use vacancy::Vacancy;

/// How often held instances get a heartbeat and are compared with their registrations, in ms.
const ROUND_MS: u64 = 5_000;
/// The largest number of different entries that a batch may have for one address.
const MAX_ENTRIES: usize = 256;

/// What a node knows about the other members. A node that runs alone has the default value.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Contacts {
    /// The number of each peer, and whether this node is in touch with it.
    pub peers: Vec<(u32, bool)>,
    /// Whether a loopback address means the same to all members.
    pub is_one_machine: bool,
}

impl Contacts {
    /// Returns whether this node is in touch with the peer `node`, or `None` if that is no peer.
    fn reaches(&self, node: u32) -> Option<bool> {
        self.peers.iter().find(|(peer, _)| *peer == node).map(|(_, is_up)| *is_up)
    }
}

/// Something that the caller has to do for the [`Keeper`].
#[derive(Debug)]
pub enum Task {
    /// Queue this command. If the queue is full, the task comes again.
    Run(Box<Command>),
    /// Tell the other members that the client of this instance is alive. This only comes while one of them needs it.
    Report(InstanceKey),
    /// Ask the client of this connection for a sign of life.
    Question(u64),
    /// Connect to a port, and call [`Keeper::probed`].
    Probe(Probe),
    /// Ask the other members whether they hold the instance. Then call [`Keeper::answered`].
    Ask(InstanceKey, Intent),
    /// Call [`search`], which may take long, and pass its result to [`Keeper::adopt`].
    Search,
}

/// An attempt to connect to the port of an instance.
#[derive(Debug)]
pub struct Probe {
    /// The instance that the port belongs to.
    pub key: InstanceKey,
    /// Where to connect.
    pub address: SocketAddr,
    /// The stamp of an orphan before the attempt. `None` if the port has not been open yet, or its client is silent.
    pub orphan: Option<Stamp>,
}

/// The result of a [`Probe`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Port {
    /// The port has accepted the connection.
    Open,
    /// The machine has answered that nothing listens there.
    Refused,
    /// This node could not try, or was not allowed to.
    Unknown,
    /// The machine doesn't answer.
    Silent,
}

/// What the keeper wants to do with an instance, provided that it still has the given stamp.
#[derive(Debug, Clone, Copy)]
pub enum Intent {
    /// End the instance and its override.
    Bury(Stamp),
    /// Presume the instance dead until its port is open again.
    Hide(Stamp),
    /// Replace the registration that came through another member by that of a connection to this node. Only that member
    /// is asked. If all were, two holders would each find the other, and neither would ever replace the registration.
    TakeOver(Stamp),
    /// Carry out a deregistration to which no client of this node has objected.
    Leave(Stamp),
}

impl Intent {
    pub(super) fn inquiry(self) -> Inquiry {
        match self {
            Self::Bury(_) | Self::Hide(_) => Inquiry::Orphan,
            Self::TakeOver(_) => Inquiry::TakeOver,
            Self::Leave(_) => Inquiry::Leave,
        }
    }
}

/// A registration whose command is in the queue. Until it is settled, the connection holds both the new instances and
/// those that they replace.
#[derive(Debug)]
pub struct Pending {
    connection: u64,
    service: ServiceKey,
    number: u64,
}

struct Connection {
    origin: Origin,
    rhythm: Rhythm,
    /// The held instances of each service, each with the number of its registration.
    services: BTreeMap<ServiceKey, Vec<(u64, InstanceKey)>>,
    /// The instances that the connection has let go of, but whose removal has failed.
    unremoved: Vec<InstanceKey>,
}

/// What one connection has registered for one address.
struct Hold {
    connection: u64,
    number: u64,
    sent: Arc<Instance>,
    /// Since when the client has owed a sign of life that another holder has given, in ms. It is passed over meanwhile.
    unanswered_ms: Option<u64>,
}

/// The times of an attempt that is repeated with growing pauses, in ms.
#[derive(Clone, Copy)]
struct Retry {
    since_ms: u64,
    /// This is `u64::MAX` while an attempt runs.
    due_ms: u64,
}

impl Retry {
    fn begin(now_ms: u64) -> Self {
        Self { since_ms: now_ms, due_ms: now_ms }
    }

    fn pause(&mut self, now_ms: u64, longest_ms: u64) {
        self.due_ms = now_ms + (now_ms.saturating_sub(self.since_ms) / 8).clamp(200, longest_ms);
    }
}

/// The registrations of all connections of a node, and the instances that wait for their clients.
pub struct Keeper {
    registry: Arc<Registry>,
    /// How long an override outlasts its expired instance, in ms.
    override_ms: u64,
    connections: HashMap<u64, Connection>,
    /// The registrations of each held instance, the latest one last.
    holds: HashMap<InstanceKey, Vec<Hold>>,
    /// The number of the latest registration.
    registrations: u64,
    /// The connection, service and number of each [`Pending`] registration. The holds can't tell this, because an empty
    /// batch adds none.
    unsettled: BTreeSet<(u64, ServiceKey, u64)>,
    rechecks: BTreeMap<InstanceKey, Recheck>,
    /// Held instances whose ports have not accepted a connection yet.
    unopened: BTreeMap<InstanceKey, Retry>,
    orphans: HashMap<InstanceKey, Orphan>,
    admission: Admission,
    pub(super) silences: Silences,
    vacancies: BTreeMap<InstanceKey, Vacancy>,
    contacts: Contacts,
    /// When a member was last out of reach, in ms.
    apart_ms: u64,
    /// When the next heartbeats are due, in ms.
    round_ms: u64,
    tasks: Vec<Task>,
}

impl Keeper {
    /// Creates the keeper of a node that has just restored `registry`.
    pub fn new(registry: Arc<Registry>, override_ms: u64, now_ms: u64) -> Self {
        let (connections, holds, unsettled, rechecks, unopened, orphans, contacts) = Default::default();
        let (registrations, apart_ms, round_ms, tasks) = (0, 0, now_ms + ROUND_MS, vec![Task::Search]);
        Self {
            registry,
            override_ms,
            connections,
            holds,
            registrations,
            unsettled,
            rechecks,
            unopened,
            orphans,
            admission: Admission::new(now_ms),
            silences: Silences::default(),
            vacancies: BTreeMap::new(),
            contacts,
            apart_ms,
            round_ms,
            tasks,
        }
    }

    /// Adds a connection that comes from `ip`.
    pub fn open(&mut self, connection: u64, ip: IpAddr) {
        let (rhythm, services, unremoved) = Default::default();
        let opened = Connection { origin: Origin::new(ip, false), rhythm, services, unremoved };
        self.connections.insert(connection, opened);
    }

    /// Records the address of the client of a connection, which a proxy may name after the connection has opened.
    pub(crate) fn locate(&mut self, connection: u64, origin: Origin) -> &mut Self {
        if let Some(open) = self.connections.get_mut(&connection) {
            open.origin = origin;
        }
        self
    }

    /// Removes a connection that has ended. Its instances begin to wait for the return of their client.
    pub fn close(&mut self, connection: u64, now_ms: u64) {
        let services = self.connections.remove(&connection).map(|ended| ended.services).unwrap_or_default();
        for (number, key) in services.into_values().flatten() {
            self.release(&key, number, now_ms);
        }
    }

    /// Returns the instances that a connection holds.
    pub(crate) fn of(&self, connection: u64) -> Vec<InstanceKey> {
        let held = self.connections.get(&connection).into_iter().flat_map(|open| open.services.values().flatten());
        held.map(|(_, key)| key.clone()).collect()
    }

    /// Returns the services in which a connection holds instances.
    pub(super) fn services_of(&self, connection: u64) -> impl Iterator<Item = &ServiceKey> {
        let services = self.connections.get(&connection).into_iter().flat_map(|open| &open.services);
        services.filter(|(_, held)| !held.is_empty()).map(|(service, _)| service)
    }

    /// Returns the connections that hold an instance of a service which passes `test`.
    pub(super) fn connections_where(&self, test: impl Fn(&ServiceKey) -> bool) -> Vec<u64> {
        let holds = self.holds.iter().filter(|(key, _)| test(&key.service)).flat_map(|(_, holds)| holds);
        holds.map(|hold| hold.connection).collect()
    }

    /// Returns the instances that a connection holds in one service.
    pub(super) fn of_service(&self, connection: u64, service: &ServiceKey) -> Vec<InstanceKey> {
        let held = self.connections.get(&connection).and_then(|open| open.services.get(service));
        held.into_iter().flatten().map(|(_, key)| key.clone()).collect()
    }

    /// Returns the connections that hold an instance, and whether its port may be tried for each.
    pub(super) fn holders(&self, key: &InstanceKey) -> Vec<(u64, bool)> {
        let may_probe = |open: &Connection| address(key).is_some_and(|address| open.origin.may_probe(address.ip()));
        let holds = self.holds.get(key).into_iter().flatten();
        holds.map(|hold| (hold.connection, self.connections.get(&hold.connection).is_some_and(may_probe))).collect()
    }

    /// Whether an open connection holds the instance.
    pub fn holds(&self, key: &InstanceKey) -> bool {
        self.holds.contains_key(key)
    }

    /// Begins to replace all instances that a connection has registered for a service by `instances`, which come from
    /// [`by_address`]. `enqueue` gets the command. If it succeeds, call [`settle`](Self::settle) with
    /// its outcome. Returns `None` if the connection has ended.
    pub fn register<T>(
        &mut self,
        connection: u64,
        service: ServiceKey,
        instances: Vec<(InstanceKey, Instance)>,
        enqueue: impl FnOnce(Command) -> Result<T>,
    ) -> Result<Option<(Pending, T)>> {
        let Some(open) = self.connections.get_mut(&connection) else { return Ok(None) };
        let named: HashSet<_> = instances.iter().map(|(key, _)| key).collect();
        let is_shared = |key| self.holds.get(key).into_iter().flatten().any(|hold| hold.connection != connection);
        let earlier = open.services.get(&service).into_iter().flatten().map(|(_, key)| key);
        // A member has to ask its peers before it removes anything, because their clients may share an address.
        let earlier = earlier.filter(|_| !self.registry.is_member());
        let remove = earlier.filter(|key| !named.contains(key) && !is_shared(*key)).cloned().collect();
        let queued = enqueue(Command::Exchange { register: instances.clone(), remove })?;
        self.registrations += 1;
        let (number, held) = (self.registrations, open.services.entry(service.clone()).or_default());
        held.reserve_exact(instances.len());
        for (key, sent) in instances {
            self.orphans.remove(&key);
            self.rechecks.remove(&key);
            self.registry.held().add(key.clone(), &sent);
            held.push((number, key.clone()));
            let hold = Hold { connection, number, sent: Arc::new(sent), unanswered_ms: None };
            self.holds.entry(key).or_insert_with(|| Vec::with_capacity(1)).push(hold);
        }
        self.unsettled.insert((connection, service.clone(), number));
        Ok(Some((Pending { connection, service, number }, queued)))
    }

    /// Records the outcome of a registration. Returns the replaced instances that no connection of this node holds.
    pub fn settle(&mut self, pending: &Pending, has_succeeded: bool, now_ms: u64) -> Vec<InstanceKey> {
        let Pending { connection, ref service, number } = *pending;
        let ticket = (connection, service.clone(), number);
        if !has_succeeded {
            self.unsettled.remove(&ticket);
            self.release_where(connection, service, |of| of == number, now_ms);
            return Vec::new();
        }
        if !self.connections.contains_key(&connection) {
            // The instances were not in the registry yet when their connection ended.
            self.tasks.push(Task::Search);
        }
        let mut replaced = self.release_where(connection, service, |of| of < number, now_ms);
        // This follows the release, which would otherwise review the instances that have just been registered.
        self.unsettled.remove(&ticket);
        let held = self.connections.get(&connection).and_then(|open| open.services.get(service)).cloned();
        held.into_iter().flatten().for_each(|(_, key)| self.confirm(key, number, now_ms));
        replaced.retain(|key| {
            let is_repeated = self.holds.get(key).into_iter().flatten().any(|hold| hold.connection == connection);
            !is_repeated && self.registry.fact(key).and_then(|known| known.state()).is_some_and(|at| at != State::Ended)
        });
        let (shared, free): (Vec<_>, Vec<_>) = replaced.into_iter().partition(|key| self.holds(key));
        if self.registry.is_member() {
            self.note_leave(&shared, None, now_ms);
        }
        free
    }

    /// Lets go of all instances that the connection holds in the service of `named`, as Nacos does. `named` itself
    /// counts even if the client has not registered it again since it came back.
    ///
    /// Returns the instances that no connection of this node holds, or `None` if the connection has ended. The caller
    /// takes a stamp, asks the other members, and passes what none of them holds to [`removal`](Self::removal).
    pub fn deregister(&mut self, connection: u64, named: InstanceKey, now_ms: u64) -> Option<Vec<InstanceKey>> {
        let unremoved = &mut self.connections.get_mut(&connection)?.unremoved;
        let mut keys: Vec<_> = unremoved.extract_if(.., |key| key.service == named.service).collect();
        keys.retain(|key| self.orphans.contains_key(key));
        keys.extend(self.release_where(connection, &named.service, |_| true, now_ms));
        if !keys.contains(&named) {
            keys.push(named);
        }
        let (held, free): (Vec<_>, Vec<_>) = keys.into_iter().partition(|key| self.holds(key));
        self.note_leave(&held, None, now_ms);
        Some(free)
    }

    /// Notes that the removal of `keys` has failed. A deregistration names only one address, so a repeated one has to
    /// find the others here.
    pub(super) fn note_unremoved(&mut self, connection: u64, keys: Vec<InstanceKey>) {
        if let Some(open) = self.connections.get_mut(&connection) {
            open.unremoved.extend(keys);
            open.unremoved.retain(|key| self.orphans.contains_key(key));
        }
    }

    /// Returns the command that removes deregistered instances, except those that a connection holds by now.
    pub fn removal(&self, mut remove: Vec<InstanceKey>) -> Option<Command> {
        remove.retain(|key| !self.holds(key));
        (!remove.is_empty()).then(|| Command::Exchange { register: Vec::new(), remove })
    }

    /// Returns all tasks that are due. `heard_ms` returns the time of the latest message on a connection.
    pub fn tick(&mut self, now_ms: u64, contacts: &Contacts, heard_ms: &dyn Fn(u64) -> u64) -> Vec<Task> {
        let is_round = now_ms >= self.round_ms;
        if *contacts != self.contacts || (is_round && !contacts.peers.is_empty()) {
            self.contacts = contacts.clone();
            self.tasks.push(Task::Search);
        }
        if contacts.peers.iter().any(|(_, is_up)| !is_up) {
            self.apart_ms = now_ms;
        }
        if is_round {
            self.round_ms = now_ms + ROUND_MS;
            self.beat(now_ms, heard_ms);
            self.forget_old(now_ms);
            self.admission.tidy(now_ms);
            self.holds.shrink_to(fitting_capacity(self.holds.len(), self.holds.capacity()));
            self.orphans.shrink_to(fitting_capacity(self.orphans.len(), self.orphans.capacity()));
        }
        self.resolve_rechecks(now_ms, heard_ms);
        self.probe_unopened(now_ms);
        self.watch_silences(now_ms, heard_ms);
        self.watch_vacancies(now_ms);
        self.watch_orphans(now_ms);
        std::mem::take(&mut self.tasks)
    }

    /// Records the result of a [`Task::Probe`].
    pub fn probed(&mut self, probe: Probe, port: Port, now_ms: u64) {
        match probe.orphan {
            Some(seen) => self.orphan_probed(probe, seen, port, now_ms),
            None => {
                self.silences.probed(probe.address, port);
                self.unopened_probed(probe.key, port, now_ms);
            }
        }
    }

    /// Returns the command for a [`Task::Ask`] once it is known whether another member holds the instance.
    pub fn answered(&mut self, key: InstanceKey, intent: Intent, is_held_elsewhere: bool) -> Option<Command> {
        if is_held_elsewhere {
            self.restart_wait(&key);
            return None;
        }
        match intent {
            Intent::Leave(seen) => {
                let is_silent = !self.holds(&key) || self.rechecks.contains_key(&key);
                is_silent.then_some(Command::Bury(key, seen))
            }
            Intent::Bury(seen) => (!self.holds(&key)).then_some(Command::Bury(key, seen)),
            Intent::Hide(seen) => self.hide(key, seen),
            Intent::TakeOver(seen) => self.put_back(&key, Some(seen)),
        }
    }

    /// Ends those registrations of a connection whose numbers `is_meant` chooses. Returns their instances.
    fn release_where(
        &mut self,
        connection: u64,
        service: &ServiceKey,
        is_meant: impl Fn(u64) -> bool,
        now_ms: u64,
    ) -> Vec<InstanceKey> {
        let Some(open) = self.connections.get_mut(&connection) else { return Vec::new() };
        let Some(held) = open.services.get_mut(service) else { return Vec::new() };
        let ended: Vec<_> = held.extract_if(.., |(number, _)| is_meant(*number)).collect();
        if held.is_empty() {
            open.services.remove(service);
        }
        ended.iter().for_each(|(number, key)| self.release(key, *number, now_ms));
        ended.into_iter().map(|(_, key)| key).collect()
    }

    fn release(&mut self, key: &InstanceKey, number: u64, now_ms: u64) {
        let Some(holds) = self.holds.get_mut(key) else { return };
        let was_open = holds.iter().any(|hold| standing::is_reachable(&hold.sent));
        holds.retain(|hold| hold.number != number);
        if !holds.is_empty() {
            return self.review(key, now_ms);
        }
        self.holds.remove(key);
        self.unopened.remove(key);
        self.end_silence(key, now_ms);
        address(key).into_iter().for_each(|address| self.admission.note_signal(address, now_ms));
        // The wait for the client begins now, and not with the last heartbeat. That looks like a sign of life, so
        // it is left out if the peers have given the instance up, and the client has not objected.
        if let Some(slot) = self.registry.find(key).filter(|_| self.registry.is_connected(key))
            && self.registry.held().refused_end(key, slot.with(|known| known.version.stamp)).is_none()
        {
            slot.touch(now_ms);
        }
        self.registry.held().remove(key);
        let open_at = self.registry.fact(key).filter(|_| was_open).map(|known| known.version.stamp);
        self.orphans.insert(key.clone(), Orphan::new(open_at, now_ms));
    }
}

/// Makes one instance of all entries of a batch that have the same address. Each entry must have a connected client.
pub fn by_address(entries: Vec<(InstanceKey, Instance)>) -> Result<Vec<(InstanceKey, Instance)>> {
    let (mut places, mut all) = (HashMap::default(), Vec::<(InstanceKey, Parts)>::with_capacity(entries.len()));
    for (key, instance) in entries {
        let client = instance.connected_client().ok_or_else(|| Error::Input("an entry has no client".into()))?;
        let address = InstanceKey { ip: canonical(&key.ip).into(), ..key.clone() };
        let (entry, place) = (Entry::of(&instance), *places.entry(address).or_insert(all.len()));
        match all.get_mut(place) {
            None => all.push((key, Parts::new(entry, client.clone()))),
            Some((_, parts)) if parts.first == entry || parts.further.contains(&entry) => {}
            Some((_, parts)) if parts.further.len() + 1 < MAX_ENTRIES => parts.further.push(entry),
            Some(_) => return Err(Error::Input(format!("a batch may have {MAX_ENTRIES} entries for one address"))),
        }
    }
    Ok(all.into_iter().map(|(key, parts)| (key, parts.into_instance())).collect())
}

/// Returns whether the port of a connected client's instance has been open, or `None` if the instance is new.
pub fn is_known_reachable(registry: &Registry, key: &InstanceKey) -> Option<bool> {
    registry.find(key)?.with(|known| known.connected_client().map(|client| client.is_reachable))
}

/// Returns the address of an instance, or `None` if it has a host name or no valid port.
pub(in crate::api) fn address(key: &InstanceKey) -> Option<SocketAddr> {
    let port = u16::try_from(key.port).ok().filter(|port| *port > 0)?;
    Some(SocketAddr::new(ip_of(&key.ip)?, port))
}
