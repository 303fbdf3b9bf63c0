//! Gives the [`keeper`] its clock, its committer, its peers and its attempts to connect to ports.
//!
//! A transport reports that a connection has opened, been heard or closed, and passes on its requests. All that follows
//! for the instances of the connection happens here.
//!
//! A new registration for a service replaces all instances that the connection had registered for it before. On a
//! single node it is one command, so it takes effect wholly or not at all. A member registers first, and then removes
//! the replaced instances as if they were deregistered. Its lists show both in between.

use std::collections::{BTreeMap, HashSet};
use std::io::ErrorKind;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::net::TcpStream;
use tokio::sync::Semaphore;
use tokio::time::{Instant, timeout_at};

use super::keeper::{self, Contacts, Intent, Keeper, Origin, Port, Probe, Task};
use super::meant::{Choice, Search, meant};
use super::to_the_end::to_the_end;
use super::{Request, check_key};
use crate::api::{self, Admitted, App, age, checks, unrepeated};
use crate::cluster::{Holders, Inquiry, Quorum};
use crate::error::{Error, Result};
use crate::model::address::is_within;
use crate::model::command::Command;
use crate::model::fact::Stamp;
use crate::model::lifetime::{ConnectedClient, Lifetime};
use crate::model::return_time::Rhythm;
use crate::model::{InstanceKey, ServiceKey};
use crate::net::budget::Charge;
use crate::registry::check_cluster_name;

/// A registration waits at most this long for the ports of all its new instances together.
const FIRST_CONNECT_WAIT: Duration = Duration::from_millis(100);
/// A later attempt waits this long for a port.
pub(in crate::api) const CONNECT_WAIT: Duration = Duration::from_secs(1);
/// How many ports of orphans this node tries at the same time. Held instances have as many attempts of their own.
pub(in crate::api) const MAX_ATTEMPTS: usize = 64;
/// The largest number of instances in one question to the other members. The others come again or expire.
const MAX_ASKED: usize = 2_000;

/// How long a node waits for a client that may still be alive, in ms.
#[derive(Clone, Copy)]
pub(crate) struct Waits {
    /// The wait after the end of a connection. `None` if it depends on the kind of client.
    pub(crate) return_ms: Option<u32>,
    /// How long an override outlasts its expired instance.
    pub(crate) override_ms: u64,
}

/// The connection over which a request has come.
#[derive(Clone, Copy)]
pub(crate) struct Link {
    pub(crate) number: u64,
    /// The address of the client. Behind a proxy, it is not yet known when the connection opens.
    pub(crate) ip: IpAddr,
    /// Whether the client is on another machine.
    pub(crate) is_remote: bool,
    /// How long its kind of client may take to return, in ms.
    pub(crate) return_ms: u32,
}

/// What has become of a request that was not refused.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Done {
    Yes,
    /// The connection has ended meanwhile. Its client has to repeat the request over a new one.
    TooLate,
}

/// The instances of all connections to this node, and those that wait for their clients.
pub(crate) struct Connected {
    app: Arc<App>,
    /// Keep this locked while you queue one of its commands, so that they take effect in the order of its decisions.
    keeper: Mutex<Keeper>,
    /// The open connections whose registrations were refused on the order of a kit.
    refused: Mutex<HashSet<u64>>,
    waits: Waits,
    /// The permits to try the port of an orphan, and those for a held instance.
    attempts: (Semaphore, Semaphore),
}

impl Connected {
    /// Call this after the registry was restored, because the restored instances wait for their clients.
    pub(crate) fn new(app: Arc<App>, waits: Waits) -> Arc<Self> {
        let mut keeper = Keeper::new(Arc::clone(&app.registry), waits.override_ms, app.clock.now_ms());
        keeper.silences.is_patient = waits.return_ms.is_some();
        let attempts = (Semaphore::new(MAX_ATTEMPTS), Semaphore::new(MAX_ATTEMPTS));
        Arc::new(Self { app, keeper: Mutex::new(keeper), refused: Mutex::default(), waits, attempts })
    }

    /// Begins to learn of deregistrations through other members.
    pub(crate) fn listen_to_members(self: &Arc<Self>) {
        let (Some(cluster), connected) = (&self.app.cluster, Arc::downgrade(self)) else { return };
        cluster.on_leave(Box::new(move |keys| {
            if let Some(connected) = connected.upgrade() {
                let stamp = connected.app.commit.time().stamp();
                connected.keeper.lock().note_leave(keys, Some(stamp), connected.app.clock.now_ms());
            }
        }));
    }

    pub(crate) fn open(&self, connection: u64, ip: IpAddr) {
        self.keeper.lock().open(connection, ip);
    }

    pub(crate) fn set_rhythm(&self, connection: u64, rhythm: Rhythm) {
        self.keeper.lock().set_rhythm(connection, rhythm);
    }

    /// Whether silent instances wait for any message from another machine, which would rule an isolation out.
    pub(crate) fn needs_answer(&self) -> bool {
        self.app.registry.hearing().isolation.is_suspected()
    }

    /// See [`Keeper::note_overdue`].
    pub(crate) fn note_overdue(&self, heard_ms: &BTreeMap<u64, u64>, reading_since_ms: u64) {
        self.keeper.lock().note_overdue(heard_ms, reading_since_ms);
    }

    pub(crate) fn close(&self, connection: u64) {
        self.keeper.lock().close(connection, self.app.clock.now_ms());
        self.refused.lock().remove(&connection);
    }

    /// Returns the connections whose registrations were refused on the order of a kit since the last call.
    pub(crate) fn take_refused(&self) -> HashSet<u64> {
        std::mem::take(&mut self.refused.lock())
    }

    /// Returns the instances that a connection holds.
    pub(crate) fn of(&self, connection: u64) -> Vec<InstanceKey> {
        self.keeper.lock().of(connection)
    }

    /// Whether a connection holds an instance in a service that passes `test`, which runs under a lock.
    pub(crate) fn any_service(&self, connection: u64, test: impl Fn(&ServiceKey) -> bool) -> bool {
        self.keeper.lock().services_of(connection).any(test)
    }

    /// Returns the connections that hold an instance in a service that passes `test`, which runs under a lock.
    pub(crate) fn connections_where(&self, test: impl Fn(&ServiceKey) -> bool) -> Vec<u64> {
        self.keeper.lock().connections_where(test)
    }

    /// Returns the connections that hold an instance, and whether its port may be tried for each.
    pub(crate) fn holders(&self, key: &InstanceKey) -> Vec<(u64, bool)> {
        self.keeper.lock().holders(key)
    }

    /// Registers the instances of `requests`, and removes all others that the connection had registered for `service`.
    /// `memory` is kept until that is done.
    pub(crate) async fn register(
        self: &Arc<Self>,
        admitted: &Admitted,
        link: Link,
        (service, requests): (ServiceKey, impl ExactSizeIterator<Item = Request>),
        memory: Option<Charge>,
    ) -> Result<Done> {
        if let Err(refusal) = checks::kit(&self.app) {
            self.refused.lock().insert(link.number);
            return Err(refusal);
        }
        let (mut instances, deadline) = (Vec::with_capacity(requests.len()), Instant::now() + FIRST_CONNECT_WAIT);
        let (node, return_ms) = (self.app.commit.time().node(), self.waits.return_ms.unwrap_or(link.return_ms));
        let origin = Origin::new(link.ip, link.is_remote).with_interfaces(|| self.app.interfaces.addresses());
        for request in requests {
            check_cluster_name(&request.key.cluster)?;
            let mut instance = request.described()?;
            let key = meant(&self.app.registry, request.key, Choice::Own);
            let is_reachable = self.is_reachable(&origin, &key, deadline).await;
            let client = ConnectedClient { node, return_ms, is_reachable, registered: None };
            instance.lifetime = Lifetime::Connection(Box::new(client));
            instances.push((key, instance));
        }
        let instances = keeper::by_address(instances)?;
        age::check(&self.app, admitted).await?;
        let enqueue = |command| api::enqueue(&self.app, admitted, command, self.app.commit.time().stamp());
        let Some((pending, outcome)) =
            self.keeper.lock().locate(link.number, origin).register(link.number, service, instances, enqueue)?
        else {
            return Ok(Done::TooLate);
        };
        let (connected, admitted) = (Arc::clone(self), admitted.clone());
        // The command stays in the queue if the client cancels its request, so it has to be settled even then.
        let settled = to_the_end(async move {
            let outcome = outcome.await;
            let (replaced, stamp) = {
                let (mut keeper, app) = (connected.keeper.lock(), &connected.app);
                (keeper.settle(&pending, outcome.is_ok(), app.clock.now_ms()), app.commit.time().stamp())
            };
            drop(memory);
            outcome?;
            if !replaced.is_empty() {
                // Unlike a deregistration, this succeeds even if a peer that may hold an address doesn't answer. A
                // repeated request would have nothing left to replace. The address expires unless that peer holds it.
                Box::pin(connected.remove(&admitted, link, replaced, stamp)).await?;
            }
            Ok(Done::Yes)
        });
        settled.await
    }

    /// Removes `named` and all instances that the connection has registered for its service, unless another connection
    /// to any member holds them.
    pub(crate) async fn deregister(
        self: &Arc<Self>,
        admitted: &Admitted,
        link: Link,
        named: InstanceKey,
    ) -> Result<Done> {
        check_key(&named)?;
        age::check(&self.app, admitted).await?;
        let mut named = meant(&self.app.registry, named, Choice::Own);
        // A client that has just come back holds nothing yet, and may not name the cluster of its waiting instance.
        if let Ok(found) = Search::ByAddress.meant(&self.app.registry, named.clone(), Choice::Own)
            && self.app.registry.is_connected(&found)
        {
            named = found;
        }
        let Some(keys) = self.keeper.lock().deregister(link.number, named, self.app.clock.now_ms()) else {
            return Ok(Done::TooLate);
        };
        // The stamp is taken first, so that a registration during the question wins.
        let (connected, admitted, stamp) = (Arc::clone(self), admitted.clone(), self.app.commit.time().stamp());
        // A process that is ending may not wait for the answer.
        let removed = to_the_end(async move {
            if connected.remove(&admitted, link, keys, stamp).await?.is_unsure {
                let why = "a member whose client may have the same address doesn't answer; try again";
                return Err(Error::Unavailable(why.into()));
            }
            Ok(Done::Yes)
        });
        removed.await
    }

    /// Removes the instances that the client of `link` has given up at `stamp`, except those that other members hold.
    async fn remove(
        &self,
        admitted: &Admitted,
        link: Link,
        mut keys: Vec<InstanceKey>,
        stamp: Stamp,
    ) -> Result<Holders> {
        let holders = self.held_elsewhere(&keys, Inquiry::Leave).await;
        keys.retain(|key| !holders.held.contains(key));
        let Some(service) = keys.first().map(|key| key.service.clone()) else { return Ok(holders) };
        let removal = self.keeper.lock().removal(keys.clone()).map(|all| api::enqueue(&self.app, admitted, all, stamp));
        if let Some(outcome) = removal {
            let removed = async { outcome?.await }.await;
            removed.inspect_err(|_| self.keeper.lock().note_unremoved(link.number, keys.clone()))?;
            // The replacements go along, and first, so that no peer has an empty service in between.
            let mut changed = self.keeper.lock().of_service(link.number, &service);
            changed.extend(keys);
            unrepeated::spread(&self.app, changed, Some(stamp), Quorum::Most).await?;
        }
        Ok(holders)
    }

    /// Finds out whether an instance accepts connections. If it does now and refuses them later, its process has ended.
    /// This is only checked when the instance is new. Without an answer before the `deadline`, the keeper goes on
    /// trying.
    async fn is_reachable(&self, origin: &Origin, key: &InstanceKey, deadline: Instant) -> bool {
        if let Some(known) = keeper::is_known_reachable(&self.app.registry, key) {
            return known;
        }
        let Some(address) = keeper::address(key).filter(|address| origin.may_probe(address.ip())) else {
            return false;
        };
        Instant::now() < deadline && Box::pin(try_port(&self.app, address, deadline)).await == Port::Open
    }

    /// Does what is due, and must be called several times a second. `heard_ms` returns the time of the latest message on
    /// a connection, and `question` asks its client for a sign of life.
    pub(crate) fn tick(self: &Arc<Self>, now_ms: u64, heard_ms: &dyn Fn(u64) -> u64, question: impl Fn(u64)) {
        let cluster = self.app.cluster.as_ref();
        let contacts = cluster.map(|all| Contacts { peers: all.contacts(), is_one_machine: all.is_on_one_machine() });
        let contacts = contacts.unwrap_or_default();
        let (mut asked, mut must_search) = (Vec::new(), false);
        let mut keeper = self.keeper.lock();
        for task in keeper.tick(now_ms, &contacts, heard_ms) {
            match task {
                Task::Run(command) => self.post(*command),
                Task::Report(key) => cluster.iter().for_each(|all| all.report(key.clone())),
                Task::Question(connection) => question(connection),
                Task::Probe(probe) => drop(tokio::spawn(Arc::clone(self).probe(probe))),
                Task::Ask(key, intent) => asked.push((key, intent)),
                Task::Search => must_search = true,
            }
        }
        drop(keeper);
        if !asked.is_empty() {
            asked.truncate(MAX_ASKED);
            tokio::spawn(Arc::clone(self).ask(asked));
        }
        if must_search {
            let connected = Arc::clone(self);
            tokio::task::spawn_blocking(move || {
                let orphans = keeper::search(&connected.app.registry, &contacts);
                connected.keeper.lock().adopt(orphans, now_ms);
            });
        }
    }

    fn post(&self, command: Command) {
        if let Command::Bury(key, _) = &command
            && self.app.registry.find(key).is_some()
        {
            let (service, ip, port) = (&*key.service.name, &*key.ip, key.port);
            tracing::info!(service, ip, port, "an instance was removed, because its process has ended");
        }
        if self.app.commit.post(command).is_err() {
            tracing::debug!("the commit queue is full; the instance of a connected client is looked at again later");
        }
    }

    async fn probe(self: Arc<Self>, probe: Probe) {
        let attempts = if probe.orphan.is_some() { &self.attempts.0 } else { &self.attempts.1 };
        let _attempt = attempts.acquire().await;
        let port = try_port(&self.app, probe.address, Instant::now() + CONNECT_WAIT).await;
        if port == Port::Refused && probe.orphan.is_some() {
            let interfaces = self.app.interfaces.addresses();
            self.keeper.lock().set_interfaces(interfaces);
        }
        self.keeper.lock().probed(probe, port, self.app.clock.now_ms());
    }

    async fn ask(self: Arc<Self>, asked: Vec<(InstanceKey, Intent)>) {
        for inquiry in [Inquiry::Orphan, Inquiry::TakeOver, Inquiry::Leave] {
            let of_kind: Vec<_> = asked.iter().filter(|(_, intent)| intent.inquiry() == inquiry).collect();
            let keys: Vec<_> = of_kind.iter().map(|(key, _)| key.clone()).collect();
            let held = self.held_elsewhere(&keys, inquiry).await.held;
            let mut keeper = self.keeper.lock();
            for (key, intent) in of_kind {
                if let Some(command) = keeper.answered(key.clone(), *intent, held.contains(key)) {
                    self.post(command);
                }
            }
        }
    }

    /// Finds out which of `keys` a connection to another member holds.
    async fn held_elsewhere(&self, keys: &[InstanceKey], inquiry: Inquiry) -> Holders {
        match &self.app.cluster {
            Some(cluster) if !keys.is_empty() => Box::pin(cluster.held_elsewhere(keys, inquiry)).await,
            Some(_) | None => Holders::default(),
        }
    }
}

/// Connects to a port, if the operator allows its address.
pub(in crate::api) async fn try_port(app: &App, address: SocketAddr, deadline: Instant) -> Port {
    let allowed = &app.allowed_networks;
    if !allowed.is_empty() && !is_within(allowed, address.ip()) {
        return Port::Unknown;
    }
    let Ok(tried) = timeout_at(deadline, TcpStream::connect(address)).await else { return Port::Silent };
    match tried.map_err(|error| error.kind()) {
        Ok(_) => Port::Open,
        Err(ErrorKind::ConnectionRefused) => Port::Refused,
        Err(ErrorKind::HostUnreachable | ErrorKind::NetworkUnreachable) => Port::Silent,
        Err(_) => Port::Unknown,
    }
}
