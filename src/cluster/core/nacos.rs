//! Replicates ephemeral instances to and from original Nacos 1.4 servers ("Nacos nodes") in the same cluster
//! (`spec/distro.md` 16).
//!
//! Nacos nodes exchange the complete list of instances of a service. Such a list contains neither versions nor
//! removals: each list replaces the one before, and an instance that is missing in it was removed. nacre nodes exchange
//! single instances with versions. This module translates between both forms. What a list means depends on the owner of
//! the service:
//!
//! | owner of the service | meaning of the list |
//! |---|---|
//! | the Nacos node | The list is correct. Every difference from this node's data is a change that was just made. |
//! | this node | The Nacos node wrongly believes to be the owner. Instances are added and changed, but not removed. |
//! | another nacre node | New instances are added provisionally, and removed again if the owner doesn't know them. |
//!
//! There is one exception: no list removes an instance whose client is connected to a nacre node over gRPC.
//!
//! A lost list does no harm. Nacos nodes regularly send checksums of their services. This node then asks for the lists
//! of all services whose checksum differs or is missing.
//!
//! Nacos nodes don't replicate heartbeats, but the owner of a service removes instances whose clients are silent. If
//! the owner and this node have the same checksum for a service, the clients of all its healthy instances are therefore
//! alive.
//!
//! When a Nacos node becomes the owner of a service, it removes the instances whose last heartbeat in its copy is too
//! old. This node therefore sends the lists of its own services again every [`REFRESH_MS`], and dates the last
//! heartbeats into the future. Sending lists more often would be expensive, because a Nacos node notifies all its
//! subscribers each time.

use std::collections::{BTreeSet, HashMap, HashSet};
use std::sync::Arc;

use super::round::Round;
use super::start::FirstComparison;
use super::{Core, Purpose as CallPurpose};
use crate::cluster::message::{Answer, Failure, NacosRequest, Request, Share};
use crate::cluster::ownership::Owner;
use crate::model::clock::Now;
use crate::model::command::{Command, Facts};
use crate::model::fact::{Fact, Stamp, Version};
use crate::model::overrides::Entry;
use crate::model::parts::Parts;
use crate::model::{Instance, InstanceKey, ServiceKey};
use crate::push::list::{checksum_of, host};
use crate::registry::{Service, Slot, fingerprint};
use crate::wire::datum::{Datum, Listed};
use crate::wire::distro::list_checksum;

/// The interval at which this node sends its lists of instances to the Nacos nodes again, even if nothing has changed.
/// Heartbeats are not replicated to Nacos nodes, so only these lists show them that the clients are alive.
const REFRESH_MS: u64 = 100_000;
/// A Nacos node removes instances whose last heartbeat is too old. In the lists for Nacos nodes, the last heartbeats
/// are therefore dated this far into the future. They then still look recent when the next list arrives.
const PUSHED_AHEAD_MS: u64 = 120_000;
/// A Nacos node removes instances whose last heartbeat is too old. When it asks this node for a list of instances, the
/// heartbeat times in the answer are therefore set this far into the future. After half of this time, this node sends
/// the list again with later times.
const FETCHED_AHEAD_MS: u64 = 50_000;
/// This node reports the health of its instances to Nacos nodes at this interval (`spec/members.md` 6).
const STATUS_MS: u64 = 5_000;
const FIRST_STATUS_MS: u64 = 60_000;
/// When a message to a Nacos node contains this number of instances in total, no further service is added to it. The
/// instances of one service are never split.
const MAX_FETCHED: usize = 200_000;
/// A Nacos node may send an instance that was removed on this node. The instance is only added again if its client's
/// last heartbeat is later than the removal by more than this time.
const SKEW_MS: u64 = 1_000;

/// The reason for a request to a Nacos node. It decides how the answer is handled.
pub(super) enum Purpose {
    /// This node sends the instances of these services to the Nacos node. If the request fails, this node sends them
    /// again later.
    Push(Vec<ServiceKey>),
    Ignore,
    /// This node asks the Nacos node for the instances of some services, because the data of the two nodes differ. The
    /// received instances are merged into this node's data.
    Fetch,
    /// This node has just started and asks the Nacos node for the instances of all services. The received instances are
    /// merged into this node's data.
    FetchAll,
    /// This node asks the Nacos node for the health of this service's instances, and adopts the received health.
    Statuses(ServiceKey),
}

/// When the next regular messages to all Nacos nodes are due, in ms on the monotonic `AwakeClock`: checksums
/// (`verify_ms`), instances (`refresh_ms`) and their health (`status_ms`).
pub(super) struct Nacos {
    verify_ms: u64,
    refresh_ms: u64,
    status_ms: u64,
    /// The healthy members at the last call of `refresh`. All services are divided among them, so when this list
    /// changes, some services move to another member.
    healthy: Vec<Arc<str>>,
}

impl Nacos {
    pub(super) fn new(now: Now) -> Self {
        let status_ms = now.awake_ms + FIRST_STATUS_MS;
        Self { verify_ms: now.awake_ms, refresh_ms: now.awake_ms + REFRESH_MS, status_ms, healthy: Vec::new() }
    }
}

/// The state of the replication to one Nacos node. The flags `is_pushing`, `is_fetching` and `is_checking` are true
/// while a request of that kind waits for its answer.
#[derive(Default)]
pub(super) struct NacosPeer {
    /// Services whose instances this node has to send to the Nacos node. They are sent at the time `push_ms`, in ms on
    /// the monotonic `AwakeClock`.
    to_push: BTreeSet<ServiceKey>,
    push_ms: u64,
    /// If sending instances to the Nacos node has failed, the next attempt is made at this time, in ms on the monotonic
    /// `AwakeClock`.
    retry_ms: u64,
    is_pushing: bool,
    /// Services whose instances this node has to request from the Nacos node.
    to_fetch: BTreeSet<ServiceKey>,
    is_fetching: bool,
    /// Services for which this node and the Nacos node have different checksums. This node still has to ask the Nacos
    /// node for the health of each instance.
    to_check: BTreeSet<ServiceKey>,
    is_checking: bool,
}

/// How far this node trusts a list of instances that a Nacos node has sent. Only the owner of a service certainly has
/// the correct list.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Trust {
    /// The Nacos node handles all writes and heartbeats of the service, so its list is correct and complete.
    Full,
    /// The Nacos node that has sent this list of instances isn't responsible for the service, so the list may be
    /// outdated. If the list lacks an instance, this node keeps the instance.
    NoRemovals,
    /// The Nacos node has sent a list of instances, but another nacre node is responsible for the service. New
    /// instances in the list are only added provisionally. The responsible node later confirms or removes them.
    Unconfirmed,
}

impl Core {
    fn nacos_nodes(&self) -> Vec<Arc<str>> {
        let is_nacos = |to: &str| self.members.is_nacos(to);
        self.peers.iter().filter(|(to, peer)| peer.is_up && is_nacos(to)).map(|(to, _)| to.clone()).collect()
    }

    /// Plans to send the instances of a changed service to the Nacos nodes. `is_own` is true if this node has made the
    /// change itself. If a peer has made the change, only the member that is responsible for the service sends the
    /// instances.
    pub(crate) fn note_list(&mut self, service: &ServiceKey, is_own: bool, now: Now) {
        if !is_own && !self.ownership.is_owner(&service.name) {
            return;
        }
        for to in self.nacos_nodes() {
            self.queue_list(&to, service.clone(), now.awake_ms + self.settings.dispatch_ms);
        }
    }

    fn queue_list(&mut self, to: &Arc<str>, service: ServiceKey, push_ms: u64) {
        if let Some(peer) = self.peers.get_mut(to) {
            let state = &mut peer.nacos;
            state.push_ms = if state.to_push.is_empty() { push_ms } else { state.push_ms.min(push_ms) };
            state.to_push.insert(service);
        }
    }

    /// Sends all messages that are due at `now` to the Nacos nodes.
    pub(super) fn talk_to_nacos(&mut self, now: Now) {
        let nodes = self.nacos_nodes();
        if nodes.is_empty() {
            return;
        }
        if !self.has_started() {
            self.fetch_all(&nodes, now);
        }
        if !self.has_data() {
            return;
        }
        self.refresh(&nodes, now);
        if now.awake_ms >= self.nacos.verify_ms {
            self.nacos.verify_ms = now.awake_ms + self.settings.verify_ms;
            let sums: Vec<_> = self.own_services().iter().map(|s| (s.key().clone(), Some(checksum(s)))).collect();
            for to in nodes.iter().filter(|_| !sums.is_empty()) {
                let request = NacosRequest::Checksums { source: self.ownership.own().clone(), sums: sums.clone() };
                self.call_nacos(to, request, Purpose::Ignore);
            }
        }
        if now.awake_ms >= self.nacos.status_ms {
            self.nacos.status_ms = now.awake_ms + STATUS_MS;
            self.send_health_checksums(&nodes);
        }
        nodes.iter().for_each(|to| self.push_lists(to, now));
    }

    fn call_nacos(&mut self, to: &Arc<str>, request: NacosRequest, purpose: Purpose) {
        self.call(to, Request::Nacos(request), CallPurpose::Nacos(purpose));
    }

    /// Returns the services that this node owns and that have ephemeral instances.
    fn own_services(&self) -> Vec<Arc<Service>> {
        let mut services = self.registry.services();
        services.retain(|service| service.has_ephemeral() && self.ownership.is_owner(&service.key().name));
        services
    }

    /// Asks the Nacos nodes for the instances of all services, because this node has just started.
    fn fetch_all(&mut self, nodes: &[Arc<str>], now: Now) {
        for to in nodes {
            let Some(peer) = self.peers.get_mut(to).filter(|peer| now.awake_ms >= peer.compare_ms) else { continue };
            if !std::mem::replace(&mut peer.is_comparing, true) {
                self.call_nacos(to, NacosRequest::FetchAll, Purpose::FetchAll);
            }
        }
    }

    /// Sends lists of instances to the Nacos nodes again, with new heartbeat times. Otherwise the Nacos nodes could
    /// take living clients for dead and remove their instances.
    ///
    /// This happens at regular intervals. It also happens when a Nacos node becomes responsible for a service, because
    /// the Nacos node then begins to check the heartbeat times.
    fn refresh(&mut self, nodes: &[Arc<str>], now: Now) {
        if now.awake_ms >= self.nacos.refresh_ms {
            self.nacos.refresh_ms = now.awake_ms + REFRESH_MS;
            for service in self.own_services() {
                nodes.iter().for_each(|to| self.queue_list(to, service.key().clone(), now.awake_ms));
            }
        }
        if self.nacos.healthy == self.ownership.healthy() {
            return;
        }
        self.nacos.healthy = self.ownership.healthy().to_vec();
        let ownership = self.ownership.clone();
        for service in self.registry.services().iter().filter(|service| service.has_ephemeral()) {
            if let Owner::Peer(owner) = ownership.owner(&service.key().name)
                && nodes.contains(owner)
            {
                self.queue_list(owner, service.key().clone(), now.awake_ms);
            }
        }
    }

    fn push_lists(&mut self, to: &Arc<str>, now: Now) {
        let max = self.settings.batch_keys;
        let Some(peer) = self.peers.get_mut(to) else { return };
        let state = &mut peer.nacos;
        if state.is_pushing || state.to_push.is_empty() || now.awake_ms < state.push_ms.max(state.retry_ms) {
            return;
        }
        let services: Vec<ServiceKey> = std::iter::from_fn(|| state.to_push.pop_first()).take(max).collect();
        // The services that wait in `to_push` may all have been removed in the meantime. In this case, send nothing,
        // because Nacos nodes refuse a message without any service.
        let lists = self.lists(&services, now, PUSHED_AHEAD_MS);
        if !lists.is_empty() {
            if let Some(peer) = self.peers.get_mut(to) {
                peer.nacos.is_pushing = true;
            }
            self.call_nacos(to, NacosRequest::Push(lists), Purpose::Push(services));
        }
    }

    /// Returns the ephemeral instances of the given services in the format of Nacos. Services that don't exist are left
    /// out. The heartbeat times are set `ahead_ms` into the future, so that Nacos nodes don't soon take the clients for
    /// dead.
    fn lists(&self, services: &[ServiceKey], now: Now, ahead_ms: u64) -> Vec<Datum> {
        let mut count = 0;
        let lists = services.iter().filter_map(|key| self.registry.find_service(key)).map(|service| {
            let slots = service.view().slots;
            let listed = slots.iter().filter(|slot| slot.is_ephemeral()).map(|slot| {
                let last_beat_ms = now.wall_ms.saturating_add(ahead_ms);
                Listed { key: slot.key(service.key()), instance: slot.instance(), last_beat_ms }
            });
            Datum { service: service.key().clone(), instances: listed.collect() }
        });
        let has_room = |list: &Datum| {
            let before = count;
            count += list.instances.len();
            before < MAX_FETCHED
        };
        lists.take_while(has_room).collect()
    }

    /// Sends the Nacos nodes a checksum of each service that this node is responsible for. If a checksum doesn't match
    /// a Nacos node's own data, the Nacos node asks this node for the health of each instance.
    fn send_health_checksums(&mut self, nodes: &[Arc<str>]) {
        for namespace in self.registry.namespaces() {
            let services = namespace.services();
            let own = services.iter().filter(|s| !s.is_empty() && self.ownership.is_owner(&s.key().name));
            let sums: Vec<_> = own.map(|service| (service.key().name.clone(), checksum_of(service))).collect();
            for to in nodes {
                let source = self.ownership.own().clone();
                let request = NacosRequest::Status { source, namespace: namespace.name().clone(), sums: sums.clone() };
                self.call_nacos(to, request, Purpose::Ignore);
            }
        }
    }

    /// Handles the request of a Nacos node. Nacos nodes don't always send their address, so `from` may be missing.
    pub(super) fn handle_nacos(&mut self, from: Option<&str>, request: NacosRequest, now: Now) -> Answer {
        match request {
            NacosRequest::Push(lists) => {
                self.merge_lists(from, lists, now);
                Answer::Done
            }
            NacosRequest::Checksums { source, sums } => {
                self.compare_lists(&source, &sums, now);
                Answer::Done
            }
            NacosRequest::Fetch(services) => self.answer_fetch(from, &services, now),
            NacosRequest::FetchAll if !self.has_data() => Answer::Empty,
            NacosRequest::FetchAll => {
                let services = self.registry.services();
                let services = services.iter().filter(|service| service.has_ephemeral());
                let keys: Vec<ServiceKey> = services.map(|service| service.key().clone()).collect();
                self.answer_fetch(from, &keys, now)
            }
            NacosRequest::Status { source, namespace, sums } => {
                self.compare_health(&source, &namespace, &sums);
                Answer::Done
            }
            NacosRequest::Statuses(_) => Answer::Unknown,
        }
    }

    /// Returns the instances of these services to the Nacos node at `from`. The times of their last heartbeats are set
    /// `FETCHED_AHEAD_MS` into the future, so that the Nacos node doesn't take the clients for dead. After half of this
    /// time, this node sends the instances again.
    fn answer_fetch(&mut self, from: Option<&str>, services: &[ServiceKey], now: Now) -> Answer {
        let lists = self.lists(services, now, FETCHED_AHEAD_MS);
        if let Some(from) = from.map(Arc::<str>::from) {
            let push_ms = now.awake_ms + FETCHED_AHEAD_MS / 2;
            lists.iter().for_each(|list| self.queue_list(&from, list.service.clone(), push_ms));
        }
        Answer::Lists(lists)
    }

    /// Handles the answer of the Nacos node at `from`.
    pub(super) fn nacos_answered(
        &mut self,
        from: &Arc<str>,
        purpose: Purpose,
        result: Result<Answer, Failure>,
        now: Now,
    ) {
        let retry_ms = now.awake_ms + self.settings.retry_ms;
        let Some(state) = self.peers.get_mut(from).map(|peer| &mut peer.nacos) else { return };
        match (purpose, result) {
            (Purpose::Ignore, _) => {}
            (Purpose::Push(services), result) => {
                state.is_pushing = false;
                if result != Ok(Answer::Done) {
                    state.retry_ms = retry_ms;
                    state.to_push.extend(services);
                }
            }
            (Purpose::Fetch, result) => {
                state.is_fetching = false;
                match result {
                    Ok(Answer::Lists(lists)) => {
                        self.merge_lists(Some(from), lists, now);
                        self.fetch(from);
                    }
                    // The request has failed. When the Nacos node sends its checksums again, this node asks again for
                    // the services that differ.
                    _ => state.to_fetch.clear(),
                }
            }
            (Purpose::FetchAll, result) => {
                let Ok(Answer::Lists(lists)) = result else {
                    return self.end_round(from, FirstComparison::Unreachable, now);
                };
                match self.merge_lists(Some(from), lists, now) {
                    Some(id) => self.continue_round_after(id, from, Round::of(Share::ALL)),
                    None => self.end_round(from, FirstComparison::Done, now),
                }
            }
            (Purpose::Statuses(service), result) => {
                state.is_checking = false;
                if let Ok(Answer::Health(health)) = result
                    && !self.ownership.is_owner(&service.name)
                {
                    self.run(Command::PeerHealth(service, health));
                }
                self.fetch_health(from);
            }
        }
    }

    /// Merges the instances that a Nacos node has sent. Returns the id of the command, or `None` if there is nothing to
    /// merge.
    fn merge_lists(&mut self, from: Option<&str>, lists: Vec<Datum>, now: Now) -> Option<u64> {
        let mut instances = Vec::new();
        for list in lists {
            let trust = match self.ownership.owner(&list.service.name) {
                Owner::Here => Trust::NoRemovals,
                Owner::Peer(owner) if self.members.is_nacre(owner) => Trust::Unconfirmed,
                // The list doesn't come from the member that is responsible for the service. It may be outdated, so no
                // instances are removed because of it.
                Owner::Peer(owner) if from.is_some_and(|from| *from != **owner) => Trust::NoRemovals,
                Owner::Peer(_) => Trust::Full,
            };
            instances.extend(self.translate(list, trust, now));
        }
        (!instances.is_empty()).then(|| self.run(Command::Merge(Facts { services: Vec::new(), instances })))
    }

    /// Translates the instances of one service from the format of Nacos to the versioned form that nacre nodes use.
    fn translate(&self, list: Datum, trust: Trust, now: Now) -> Vec<Fact> {
        let new = Version::new(Stamp { time_us: now.cluster_us, node: 0 });
        let named: HashSet<InstanceKey> = list.instances.iter().map(|listed| listed.key.clone()).collect();
        let mut facts = Vec::new();
        for Listed { key, instance, last_beat_ms } in list.instances {
            let mine = self.registry.fact(&key);
            // A Nacos node doesn't know that a connection keeps the instance registered. So treat its list like a
            // change by an operator, which doesn't affect the connection.
            let instance = match mine.as_deref().filter(|mine| !mine.removed).and_then(Parts::of) {
                Some(mut parts) => {
                    parts.follow(&Entry::of(&instance), new.stamp);
                    Arc::new(parts.into_instance())
                }
                None => instance,
            };
            let mut age_ms = now.wall_ms.saturating_sub(last_beat_ms);
            // How many ms ago the instance was last changed. The time of the change comes from the cluster clock, which
            // can be ahead of the wall clock. So compare it with the current time of the cluster clock.
            let since_change_ms =
                |mine: &Instance| (now.cluster_us / 1_000).saturating_sub(mine.version.stamp.wall_ms());
            let version = match mine.as_deref() {
                None if trust == Trust::Unconfirmed => Version::default(),
                None => new,
                Some(mine) if mine.is_listed() && fingerprint(mine) == fingerprint(&instance) => mine.version,
                Some(_) if trust == Trust::Unconfirmed => continue,
                Some(mine) if mine.is_listed() => new,
                Some(mine) if age_ms + SKEW_MS < since_change_ms(mine) => new,
                Some(_) => continue,
            };
            if trust == Trust::Full {
                // The Nacos node receives the heartbeats of this client and still lists the instance, so the client is
                // alive. If its last heartbeat looks too old, the clocks of the two nodes differ. So use an age at
                // which the instance still counts as healthy.
                age_ms = age_ms.min(instance.beat_timeout_ms());
            }
            let instance = Arc::new(Instance { version, ..(*instance).clone() });
            facts.push(Fact { key, instance, age_ms: Some(age_ms) });
        }
        if trust == Trust::Full
            && let Some(service) = self.registry.find_service(&list.service)
        {
            // If a connection keeps an instance registered, only the nacre node at the other end of that connection
            // removes it. The instance may be newer than this list, and a connected client doesn't register its
            // instance again.
            let can_go =
                |slot: &Arc<Slot>| slot.is_ephemeral() && slot.with(|known| known.connected_client().is_none());
            let slots = service.slots().into_iter().filter(can_go);
            let gone = slots.map(|slot| slot.key(&list.service)).filter(|key| !named.contains(key));
            let removed = Arc::new(Instance::tombstone(new));
            facts.extend(gone.map(|key| Fact { key, instance: removed.clone(), age_ms: None }));
        }
        facts
    }

    /// Compares this node's data with checksums from the Nacos node at `source`. There should be one checksum for each
    /// service that the Nacos node is responsible for. If a checksum differs or is missing, this node requests the
    /// instances of the service. If the checksum is equal, the clients of all healthy instances count as alive.
    fn compare_lists(&mut self, source: &str, sums: &[(ServiceKey, Option<Arc<str>>)], now: Now) {
        let Some((source, _)) = self.peers.get_key_value(source) else { return };
        let source = source.clone();
        let ownership = self.ownership.clone();
        let is_owned = |key: &ServiceKey| ownership.is_owned_by(&key.name, &source);
        let sums: HashMap<&ServiceKey, Option<&str>> = sums.iter().map(|(key, sum)| (key, sum.as_deref())).collect();
        let mut wanted: Vec<ServiceKey> = Vec::new();
        for (key, sum) in sums.iter().filter(|(key, _)| is_owned(key)) {
            match self.registry.find_service(key) {
                Some(service) if *sum == Some(&*checksum(&service)) => {
                    service.note_equal(now.awake_ms, &HashMap::new());
                }
                _ => wanted.push((*key).clone()),
            }
        }
        for service in self.registry.services() {
            let key = service.key();
            if service.has_ephemeral() && is_owned(key) && !sums.contains_key(key) {
                wanted.push(key.clone());
            }
        }
        if let Some(peer) = self.peers.get_mut(&source) {
            peer.nacos.to_fetch.extend(wanted);
        }
        self.fetch(&source);
    }

    fn fetch(&mut self, from: &Arc<str>) {
        let max = self.settings.batch_keys;
        let Some(state) = self.peers.get_mut(from).map(|peer| &mut peer.nacos) else { return };
        if state.is_fetching || state.to_fetch.is_empty() {
            return;
        }
        state.is_fetching = true;
        let services = std::iter::from_fn(|| state.to_fetch.pop_first()).take(max).collect();
        self.call_nacos(from, NacosRequest::Fetch(services), Purpose::Fetch);
    }

    /// Compares this node's data with the checksums of services that the Nacos node at `source` has sent. If a checksum
    /// differs, this node asks for the health of each instance in the service.
    fn compare_health(&mut self, source: &str, namespace: &Arc<str>, sums: &[(Arc<str>, Arc<str>)]) {
        let Some((source, _)) = self.peers.get_key_value(source) else { return };
        let source = source.clone();
        let mut differing = Vec::new();
        for (name, sum) in sums {
            let Some(service) = self.registry.service(namespace, name) else { continue };
            let is_owned = self.ownership.is_owned_by(name, &source);
            if is_owned && checksum_of(&service) != *sum {
                differing.push(service.key().clone());
            }
        }
        if let Some(peer) = self.peers.get_mut(&source) {
            peer.nacos.to_check.extend(differing);
        }
        self.fetch_health(&source);
    }

    fn fetch_health(&mut self, source: &Arc<str>) {
        let Some(state) = self.peers.get_mut(source).map(|peer| &mut peer.nacos) else { return };
        if state.is_checking {
            return;
        }
        if let Some(service) = state.to_check.pop_first() {
            state.is_checking = true;
            self.call_nacos(source, NacosRequest::Statuses(service.clone()), Purpose::Statuses(service));
        }
    }
}

/// Returns the checksum over the ephemeral instances of a service, as Nacos computes it (`spec/distro.md` 7). The
/// checksum is cached until the service changes.
pub(super) fn checksum(service: &Service) -> Arc<str> {
    service.list_checksum(|view| {
        // Nacos members get the instances without maintenances.
        let ephemeral = view.slots.iter().filter(|slot| slot.is_ephemeral());
        let listed: Vec<_> = ephemeral.map(|slot| (slot.clone(), slot.instance())).collect();
        let hosts: Vec<_> = listed.iter().map(host).collect();
        list_checksum(&hosts).into()
    })
}
