//! Compares the data of two nacre nodes, and repairs the differences (`spec/replication.md` 3).
//!
//! When a peer comes up, a node compares all of its data with those of the peer. After that, it compares the services
//! that it owns with every peer every few seconds. [`message`](crate::cluster::message) shows the steps of a
//! comparison. Neither node is right by definition: for each instance, both nodes keep the later version.
//!
//! A service goes by its *number*, the hash of its name, which also puts it into one of the *buckets*. The nodes first find
//! the buckets that differ, then the services in them, and then the instances.
//!
//! A comparison also tells the peers which clients are alive. Only the owner of a service receives the heartbeats of
//! clients, but every node has to know when a client stops. If the owner and a peer have equal data, the peer concludes
//! that the owner has received recent heartbeats for all healthy instances. The owner names the exceptions explicitly.
//! This doesn't apply to connected clients, unless a peer needs reports about them (`registry::leases`).

use std::collections::{HashMap, HashSet};
use std::sync::Arc;

use super::start::FirstComparison;
use super::{Core, Purpose};
use crate::cluster::encoding;
use crate::cluster::message::{Answer, BUCKETS, Failure, InstanceDigest, LateInstance, Request, Share, Sync};
use crate::cluster::ownership::hash;
use crate::model::clock::Now;
use crate::model::command::{Command, Facts};
use crate::model::fact::{Fact, Version};
use crate::model::{Instance, InstanceKey, ServiceKey};
use crate::registry::{Service, digest};

/// An instance is *late* if its client has sent no heartbeat for longer than usual. One message can list this number of
/// late instances, at about 25 bytes each. The limit is high, because clients that send a heartbeat only every 10 s are
/// often late. If there are even more, this node itself was probably paused.
const MAX_LATE: usize = 100_000;
/// One message compares the services in up to this number of buckets.
const MAX_OPENED: usize = 64;
/// The largest number of services whose instances are compared with one message. For each message, both nodes have to
/// search all of their services, so a message should cover many.
const MAX_SERVICES: usize = 20_000;
/// No further service is added to a message that compares this number of instances.
const MAX_DIGESTS: usize = 50_000;
/// No further service is added to a message whose instances have about this size in bytes.
const MAX_BYTES: usize = 4 << 20;
/// The approximate size limit in bytes for the instances of a single service in one message. Instances that don't fit
/// are sent after the next regular comparison of the nodes' data. The limit is half of the largest message, because
/// sizes are only estimated.
const MAX_SERVICE_BYTES: usize = encoding::MAX_BYTES / 2;
/// The approximate size in bytes of an encoded instance without its names and metadata.
const FACT_BYTES: usize = 100;
/// A starting node asks a peer again after this time, if it had no data or didn't answer.
const START_RETRY_MS: u64 = 200;

/// A running comparison of this node's data with those of a peer.
pub(super) struct Round {
    share: Share,
    /// The buckets that differ, and whose services have not been compared yet.
    buckets: Vec<u16>,
    /// The numbers of the services that still differ.
    services: Vec<u64>,
}

impl Round {
    pub(super) fn of(share: Share) -> Self {
        Self { share, buckets: Vec::new(), services: Vec::new() }
    }
}

fn bucket(number: u64) -> usize {
    (number % BUCKETS as u64) as usize
}

fn is_in(share: Share, service: &Service) -> bool {
    share.of == 1 || hash(&service.key().name) % share.of.max(1) == share.member
}

/// Returns one checksum for each bucket. If two nodes get the same one, they agree about all services in it.
fn sums(services: &[Arc<Service>]) -> Vec<u64> {
    let mut sums = vec![0_u64; BUCKETS];
    for service in services {
        let digest = service.digest();
        if digest != 0
            && let Some(sum) = sums.get_mut(bucket(service.number()))
        {
            *sum = sum.wrapping_add(digest::of_pair(service.number(), digest));
        }
    }
    sums
}

/// Estimates the size in bytes of an instance in a message.
fn size(fact: &Fact) -> usize {
    let InstanceKey { service, cluster, ip, .. } = &fact.key;
    let names = service.namespace.len() + service.name.len() + cluster.len() + ip.len();
    let pairs = fact.instance.metadata.iter().flat_map(|metadata| metadata.iter());
    FACT_BYTES + names + pairs.map(|(key, value)| key.len() + value.len()).sum::<usize>()
}

/// Returns as many instances as fit into a message of `max_bytes`. The rest is not lost: the next comparison between
/// the nodes finds the missing instances.
pub(super) fn fitting(facts: impl Iterator<Item = Fact>, max_bytes: usize) -> Vec<Fact> {
    let mut bytes = 0;
    let has_room = |fact: &Fact| {
        bytes += size(fact);
        bytes <= max_bytes
    };
    facts.take_while(has_room).collect()
}

impl Core {
    /// Starts to compare this node's data with those of every peer for which a comparison is due.
    pub(super) fn compare(&mut self, now: Now) {
        let is_round = now.awake_ms >= self.verify_ms;
        if is_round {
            self.verify_ms = now.awake_ms + self.settings.verify_ms;
        }
        // Most peers get the same checksums, so they are computed only once.
        let mut prepared: HashMap<Share, (Vec<u64>, Option<Vec<LateInstance>>)> = HashMap::new();
        let members = self.members.clone();
        let nacre: Vec<Arc<str>> = self.peers.keys().filter(|to| members.is_nacre(to)).cloned().collect();
        for to in nacre {
            let Some(peer) = self.peers.get_mut(&to) else { continue };
            let is_new = peer.first_comparison != FirstComparison::Done;
            if !peer.is_up || peer.is_comparing || !(is_round || is_new && now.awake_ms >= peer.compare_ms) {
                continue;
            }
            peer.is_comparing = true;
            let share = if is_new { Share::ALL } else { self.ownership.share() };
            let (sums, late) = prepared.entry(share).or_insert_with(|| self.sums_and_late(share, now)).clone();
            self.call(&to, Request::Sync(Sync::Compare { share, sums, late }), Purpose::Compare(Round::of(share)));
        }
    }

    /// Gives up the running comparisons with nacre nodes. The next tick compares all data with each of them.
    pub(crate) fn compare_anew(&mut self) {
        for (_, peer) in self.peers.iter_mut().filter(|(to, _)| self.members.is_nacre(to)) {
            peer.epoch += 1;
            peer.is_comparing = false;
            peer.first_comparison = FirstComparison::Pending;
            peer.compare_ms = 0;
        }
    }

    fn sums_and_late(&self, share: Share, now: Now) -> (Vec<u64>, Option<Vec<LateInstance>>) {
        let services = self.services_of_share(share);
        (sums(&services), self.late(share, &services, now))
    }

    fn services_of_share(&self, share: Share) -> Vec<Arc<Service>> {
        let mut services = self.registry.services();
        services.retain(|service| is_in(share, service));
        services
    }

    /// Returns the healthy instances in `services` that have had no heartbeat for longer than usual. Returns `None` if
    /// there are too many.
    ///
    /// Also returns `None` if `share` is [`Share::ALL`]. Then `services` includes services of other members. The
    /// heartbeats for these services go to the other members, so this node doesn't know which heartbeats are late.
    fn late(&self, share: Share, services: &[Arc<Service>], now: Now) -> Option<Vec<LateInstance>> {
        if share == Share::ALL {
            return None;
        }
        let mut late = Vec::new();
        let pulses_count = self.registry.pulses_count();
        for service in services {
            service.any(|slot| {
                let age_ms = now.age_ms(service.heard_ms(slot));
                let is_late = age_ms.is_none_or(|age_ms| age_ms > slot.lateness_ms());
                let is_confirmed =
                    |known: &Instance| known.healthy && !(pulses_count && known.connected_client().is_some());
                if is_late && slot.is_ephemeral() && slot.with(is_confirmed) {
                    late.push(LateInstance { service: service.number(), address: slot.address(), age_ms });
                }
                late.len() > MAX_LATE
            });
            if late.len() > MAX_LATE {
                return None;
            }
        }
        Some(late)
    }

    /// Handles the answer of a peer to one step of the comparison between the data of both nodes.
    pub(super) fn compared(&mut self, to: &Arc<str>, mut round: Round, result: Result<Answer, Failure>, now: Now) {
        match result {
            Ok(Answer::Differ(buckets)) => round.buckets = buckets,
            Ok(Answer::Services(services)) => round.services = services,
            Ok(Answer::Repaired { done, facts, wanted }) => {
                round.services.drain(..done.max(1).min(round.services.len()));
                let instances = self.wanted_facts(&wanted, now);
                if !instances.is_empty() {
                    let change = Sync::Change(Facts { services: Vec::new(), instances });
                    self.call(to, Request::Sync(change), Purpose::Report);
                }
                if let Some(id) = self.merge(to, facts) {
                    return self.continue_round_after(id, to, round);
                }
            }
            other => {
                let is_empty = other == Ok(Answer::Empty);
                let state = if is_empty { FirstComparison::Empty } else { FirstComparison::Unreachable };
                return self.end_round(to, state, now);
            }
        }
        self.continue_round(to, round, now);
    }

    /// Interrupts a round until the command with this id has merged the instances that the peer has sent.
    pub(super) fn continue_round_after(&mut self, id: u64, to: &Arc<str>, round: Round) {
        let epoch = self.peers.get(to).map_or(0, |peer| peer.epoch);
        self.rounds.insert(id, (to.clone(), epoch, round));
    }

    /// Sends the next request of a round, or ends it if no differences are left.
    pub(super) fn continue_round(&mut self, to: &Arc<str>, mut round: Round, now: Now) {
        if !round.services.is_empty() {
            let request = Sync::Repair(self.digests_of(&round.services, now));
            return self.call(to, Request::Sync(request), Purpose::Compare(round));
        }
        if round.buckets.is_empty() {
            return self.end_round(to, FirstComparison::Done, now);
        }
        let rest = round.buckets.split_off(round.buckets.len().min(MAX_OPENED));
        let buckets = std::mem::replace(&mut round.buckets, rest);
        let services = self.services_in(round.share, &buckets);
        let late = self.late(round.share, &services, now);
        let services = services.iter().map(|service| (service.number(), service.digest())).collect();
        let request = Sync::Open { share: round.share, buckets, services, late };
        self.call(to, Request::Sync(request), Purpose::Compare(round));
    }

    /// Ends a round. `state` says whether it is complete or why it has failed.
    pub(super) fn end_round(&mut self, to: &Arc<str>, state: FirstComparison, now: Now) {
        let pause_ms = if self.has_started() { self.settings.verify_ms } else { START_RETRY_MS };
        let Some(peer) = self.peers.get_mut(to) else { return };
        peer.is_comparing = false;
        peer.compare_ms = now.awake_ms + pause_ms;
        peer.note_first_comparison(state);
        if state == FirstComparison::Done {
            self.start.note_compared(to, self.registry.instance_count() > 0);
        }
    }

    /// Returns the services of `share` that have instances and are in one of these buckets.
    fn services_in(&self, share: Share, buckets: &[u16]) -> Vec<Arc<Service>> {
        let buckets: HashSet<usize> = buckets.iter().map(|bucket| usize::from(*bucket)).collect();
        let mut services = self.services_of_share(share);
        services.retain(|service| service.digest() != 0 && buckets.contains(&bucket(service.number())));
        services
    }

    /// Answers the request [`Sync::Compare`] with the buckets that differ.
    pub(super) fn answer_sums(&self, share: Share, sums: &[u64], late: Option<&[LateInstance]>, now: Now) -> Answer {
        let mut services = self.services_of_share(share);
        let mine = self::sums(&services);
        let theirs = sums.iter().copied().chain(std::iter::repeat(0));
        let differ: Vec<u16> = (0..)
            .zip(mine.iter().zip(theirs))
            .filter(|(_, (mine, theirs))| **mine != *theirs)
            .map(|(at, _)| at)
            .collect();
        if let Some(late) = late {
            let differing: HashSet<usize> = differ.iter().map(|bucket| usize::from(*bucket)).collect();
            services.retain(|service| !differing.contains(&bucket(service.number())));
            note_beats(&services, late, now);
        }
        Answer::Differ(differ)
    }

    /// Answers the request [`Sync::Open`] with the services that differ.
    pub(super) fn answer_services(
        &self,
        share: Share,
        buckets: &[u16],
        services: &[(u64, u64)],
        late: Option<&[LateInstance]>,
        now: Now,
    ) -> Answer {
        let mut theirs: HashMap<u64, u64> = services.iter().copied().collect();
        let is_equal = |service: &Arc<Service>| theirs.remove(&service.number()) == Some(service.digest());
        let (equal, differ): (Vec<_>, Vec<_>) = self.services_in(share, buckets).into_iter().partition(is_equal);
        if let Some(late) = late {
            note_beats(&equal, late, now);
        }
        Answer::Services(differ.iter().map(|service| service.number()).chain(theirs.into_keys()).collect())
    }

    /// Finds services by their numbers, also those of which this node only remembers removed or expired instances.
    fn find_services(&self, numbers: impl IntoIterator<Item = u64>) -> HashMap<u64, ServiceKey> {
        let numbers: HashSet<u64> = numbers.into_iter().collect();
        let mut services = self.registry.services();
        services.retain(|service| numbers.contains(&service.number()));
        let services = services.iter().map(|service| (service.number(), service.key().clone()));
        let remembered = self.registry.unlisted().services().into_iter().map(|key| (digest::of_service(&key), key));
        services.chain(remembered.filter(|(number, _)| numbers.contains(number))).collect()
    }

    /// Returns all instances of a service, including the removed and expired ones that this node remembers.
    fn facts_of(&self, key: &ServiceKey, now: Now) -> Vec<Fact> {
        let service = self.registry.find_service(key);
        let listed = service.iter().flat_map(|service| {
            service.slots().into_iter().map(move |slot| self.registry.copy_for_peers(service, &slot, now))
        });
        let unlisted = self.registry.unlisted().of(key).into_iter();
        listed.chain(unlisted.map(|(key, instance)| Fact { key, instance, age_ms: None })).collect()
    }

    /// Returns the digests of all instances in these services. Those that don't fit into one message are left out.
    fn digests_of(&self, numbers: &[u64], now: Now) -> Vec<(u64, Vec<InstanceDigest>)> {
        let keys = self.find_services(numbers.iter().take(MAX_SERVICES).copied());
        let mut count = 0;
        let mut services = Vec::new();
        for number in numbers.iter().take(MAX_SERVICES) {
            let facts = keys.get(number).map(|key| self.facts_of(key, now)).unwrap_or_default();
            count += facts.len();
            services.push((*number, facts.iter().map(digest_of).collect()));
            if count >= MAX_DIGESTS {
                break;
            }
        }
        services
    }

    /// Answers the request [`Sync::Repair`]. Compares the digests (hashes) of instances from the member at `from` with
    /// this node's data. The answer contains the instances that the member lacks or has in another version. It also
    /// names the instances that this node wants from the member.
    pub(super) fn answer_digests(&mut self, from: &str, services: &[(u64, Vec<InstanceDigest>)], now: Now) -> Answer {
        let keys = self.find_services(services.iter().map(|(number, _)| *number));
        let mut done = 0;
        let mut bytes = 0;
        let mut instances = Vec::new();
        let mut wanted = Vec::new();
        let mut unconfirmed = Vec::new();
        for (number, digests) in services {
            let mut theirs: HashMap<u64, &InstanceDigest> =
                digests.iter().map(|digest| (digest.address, digest)).collect();
            let mut wanted_here = Vec::new();
            for fact in keys.get(number).map(|key| self.facts_of(key, now)).unwrap_or_default() {
                let mine = digest_of(&fact);
                match theirs.remove(&mine.address) {
                    Some(theirs) if theirs.digest == mine.digest => self.note_beat(&fact.key, theirs, now),
                    // Both nodes agree that the instance doesn't exist: the member doesn't know it, and on this node it
                    // was removed or has expired.
                    None if !mine.listed => {}
                    None if is_unconfirmed(&fact) => unconfirmed.push((fact.key, fact.instance.version)),
                    theirs => {
                        wanted_here.extend(theirs.map(|theirs| theirs.address));
                        bytes += size(&fact);
                        if bytes <= MAX_BYTES + MAX_SERVICE_BYTES {
                            instances.push(fact);
                        }
                    }
                }
            }
            wanted_here.extend(theirs.into_values().filter(|theirs| theirs.listed).map(|theirs| theirs.address));
            if !wanted_here.is_empty() {
                wanted.push((*number, wanted_here));
            }
            done += 1;
            if bytes > MAX_BYTES {
                break;
            }
        }
        // This node has these instances only from a Nacos node, and the member at `from` doesn't know them. If that
        // member is responsible for their service, the instances don't exist. This node then forgets them.
        let ownership = self.ownership.clone();
        unconfirmed.retain(|(key, _)| ownership.is_owned_by(&key.service.name, from));
        if !unconfirmed.is_empty() {
            self.run(Command::Forget(unconfirmed));
        }
        Answer::Repaired { done, facts: Facts { services: Vec::new(), instances }, wanted }
    }

    /// Updates the time of a client's last heartbeat, if a peer knows of a later heartbeat than this node. The caller
    /// has checked that both nodes have the same version of the instance.
    fn note_beat(&self, key: &InstanceKey, theirs: &InstanceDigest, now: Now) {
        if let Some(age_ms) = theirs.age_ms
            && let Some(slot) = self.registry.find(key)
        {
            slot.hear(now.awake_before(age_ms));
        }
    }

    /// Returns the instances that a peer has asked for in [`Answer::Repaired`].
    fn wanted_facts(&self, wanted: &[(u64, Vec<u64>)], now: Now) -> Vec<Fact> {
        let keys = self.find_services(wanted.iter().map(|(number, _)| *number));
        let mut facts = Vec::new();
        for (number, addresses) in wanted {
            let addresses: HashSet<u64> = addresses.iter().copied().collect();
            let known = keys.get(number).map(|key| self.facts_of(key, now)).unwrap_or_default();
            let is_wanted = |fact: &Fact| !is_unconfirmed(fact) && addresses.contains(&digest_of(fact).address);
            facts.extend(known.into_iter().filter(is_wanted));
        }
        fitting(facts.into_iter(), MAX_BYTES)
    }
}

/// Records that the clients of all healthy instances in `services` are alive, except those of the `late` instances. The
/// node that receives the heartbeats of these clients has confirmed this.
fn note_beats(services: &[Arc<Service>], late: &[LateInstance], now: Now) {
    let mut of_service: HashMap<u64, HashMap<u64, Option<u64>>> = HashMap::new();
    for late in late {
        let heard_ms = late.age_ms.map(|age_ms| now.awake_before(age_ms));
        of_service.entry(late.service).or_default().insert(late.address, heard_ms);
    }
    let none = HashMap::new();
    for service in services {
        service.note_equal(now.awake_ms, of_service.get(&service.number()).unwrap_or(&none));
    }
}

/// Returns true if it is uncertain whether the instance exists. Such an instance came from a Nacos node that doesn't
/// own the service, so it has no version yet. Only the owner knows whether it exists.
fn is_unconfirmed(fact: &Fact) -> bool {
    fact.key.ephemeral && fact.instance.version == Version::default()
}

fn digest_of(fact: &Fact) -> InstanceDigest {
    let (address, digest) = digest::of_fact(&fact.key, &fact.instance);
    InstanceDigest { address, digest, listed: fact.instance.is_listed(), age_ms: fact.age_ms }
}
