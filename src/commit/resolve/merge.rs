//! Merges instances that another node has sent with those in the registry (`spec/replication.md` 4).
//!
//! Each copy of an instance has a version, and the copy with the greater version wins. So the order of the messages
//! doesn't matter, and a repeated message does no harm.
//!
//! The overrides of the two copies are joined, because they have stamps of their own. If the member of a connected
//! client presumes it dead, all members do.
//!
//! There are two exceptions, in which the instance stays:
//!
//! - The other node reports that it has expired, but this node has received a recent heartbeat. This node then gives the
//!   instance a new version and sends it to all members of the cluster.
//! - The other node reports that its client has left, but a connection to this node holds it. The keeper of that
//!   connection gives it a new version when the client has shown that it is alive. The same goes for an end
//!   that would only take the override.

use std::cmp::Ordering;
use std::collections::{HashMap, HashSet};
use std::sync::Arc;

use super::{Resolved, Source, Step, connected};
use crate::commit::stamp::known;
use crate::model::clock::LATEST_US;
use crate::model::command::{Facts, Outcome, Presumption};
use crate::model::fact::{Age, Fact, SAME_BEAT_MS, Version};
use crate::model::parts::State;
use crate::model::{DEFAULT_BEAT_TIMEOUT_MS, Instance, InstanceKey, Row, ServiceKey};
use crate::registry::{Lookup, Registry, Slot, fingerprint, is_cluster_name, is_storable_name};
use crate::store::check_size;

/// Compares instances that another node has sent with those in the registry. Returns the steps that store the newer
/// ones. Instances with invalid names and instances that are too large for the store are ignored.
pub(super) fn merge(registry: &Registry, facts: &Facts, now_ms: u64) -> Resolved {
    let is_new = |key: &&ServiceKey| is_storable_name(&key.name) && registry.find_service(key).is_none();
    let services = facts.services.iter().filter(is_new).cloned().map(Step::CreateService);
    let mut merger = Merger { registry, now_ms, steps: services.collect(), better_known: Vec::new() };
    let mut seen = HashSet::with_capacity(facts.instances.len());
    for fact in &facts.instances {
        // If a message contains an instance twice, ignore the second copy. It would be compared with the registry,
        // which doesn't contain the first copy yet.
        if seen.insert(&fact.key) {
            merger.fact(fact);
            merger.follow_presumption(fact);
        }
    }
    Resolved { steps: merger.steps, outcome: Ok(Outcome::Merged(merger.better_known)) }
}

/// Sets the health of persistent instances. `reported` comes from the node that owns the service. It contains the IP
/// address, the port and the health of each instance.
pub(super) fn health(registry: &Registry, service: &ServiceKey, reported: &[(Box<str>, i32, bool)]) -> Resolved {
    let Some(service) = registry.find_service(service) else { return Resolved::nothing() };
    let reported: HashMap<(&str, i32), bool> =
        reported.iter().map(|(ip, port, healthy)| ((&**ip, *port), *healthy)).collect();
    let mut steps = Vec::new();
    for slot in service.view().slots {
        if let Some(healthy) = reported.get(&(slot.ip(), slot.port())).copied()
            && !registry.is_unchecked(&slot.key(service.key()))
        {
            let found = Lookup { service: Some(service.clone()), slot: Some(slot) };
            steps.extend(Step::health(found, healthy));
        }
    }
    Resolved::unchecked(steps)
}

/// Deletes the records of removed and expired instances, which a node in a cluster keeps for a while. `known` contains
/// the version that each instance had when the command was created. If an instance has another version by now, it has
/// changed in the meantime, and its record stays.
pub(super) fn forget(registry: &Registry, known: &[(InstanceKey, Version)]) -> Resolved {
    let is_unchanged = |(key, version): &&(InstanceKey, Version)| {
        // Without its record, a held instance that an operator has removed would be put back.
        registry.fact(key).is_some_and(|instance| instance.version == *version) && !registry.held().contains(key)
    };
    let forget = |(key, _): &(InstanceKey, Version)| Step::Row {
        row: Row::Instance(key.clone(), None),
        found: Lookup::default(),
        source: Source::Peer { heard_ms: 0 },
    };
    Resolved::unchecked(known.iter().filter(is_unchanged).map(forget))
}

struct Merger<'a> {
    registry: &'a Registry,
    now_ms: u64,
    steps: Vec<Step>,
    /// Instances about which this node knows more than the sender: their clients are alive, or they have an override.
    better_known: Vec<InstanceKey>,
}

impl Merger<'_> {
    fn fact(&mut self, fact: &Fact) {
        let key = &fact.key;
        let found = self.registry.look_up(key);
        if !key.ephemeral {
            // Raft replicates persistent instances, but not the results of health checks. So only adopt the health from
            // the received copy. Without checks, operators set it through Raft, and a sender at another position of the
            // log may not know of that. At the same position, only the last check can have left a difference.
            if !self.registry.is_unchecked(key) || fact.age() == Age::Position(self.registry.raft_position()) {
                self.steps.extend(Step::port(&found, !fact.instance.enabled));
                self.steps.extend(Step::health(found, fact.instance.healthy));
            }
            return;
        }
        let row = Row::Instance(key.clone(), Some(fact.instance.clone()));
        let is_possible = is_storable_name(&key.service.name) && is_cluster_name(&key.cluster);
        if !is_possible || check_size(&row).is_err() || fact.instance.version.stamp.time_us > LATEST_US {
            tracing::debug!(
                service = &*key.service.name,
                ip = &*key.ip,
                "a peer sent an instance with an invalid name or size; it is ignored"
            );
            return;
        }
        let reported_ms = match fact.age() {
            // A heartbeat time of 0 means that there was no heartbeat. So use at least 1 here.
            Age::Heard(age_ms) => self.now_ms.saturating_sub(age_ms).max(1),
            Age::Unheard | Age::Position(_) | Age::Presumed { .. } | Age::Verdict { .. } => 0,
        };
        let mine = known(self.registry, key, &found);
        let heard_ms = reported_ms.max(heard_ms(&found));
        let is_newer = mine.as_ref().is_none_or(|mine| self.is_newer(&fact.instance, mine));
        if mine.as_ref().is_some_and(|mine| self.defends_override(fact, mine)) {
            return;
        }
        let accepted = is_newer.then(|| self.accept(fact, mine.as_deref(), heard_ms)).flatten();
        let instance = if let Some(version) = accepted {
            let mut theirs = fact.instance.clone();
            if version != theirs.version {
                let is_alive = self.is_recent(heard_ms, theirs.beat_timeout_ms()) || heard_ms == 0 || self.holds(fact);
                let healthy = is_alive && theirs.may_be_healthy();
                theirs = Arc::new(Instance { version, healthy, ..(*theirs).clone() });
            }
            mine.and_then(|mine| self.join(fact, &theirs, &mine)).unwrap_or(theirs)
        } else if let Some(joined) = mine.as_ref().and_then(|mine| self.join(fact, mine, &fact.instance)) {
            joined
        } else {
            let is_same = mine.is_some_and(|mine| {
                fact.instance.version == mine.version && fact.instance.may_be_healthy() == mine.may_be_healthy()
            });
            return self.handle_known(found, reported_ms, is_same.then_some(fact.instance.healthy));
        };
        let revival = self.revival(&found, &instance, healing_ms(&found, reported_ms, reported_ms));
        let instance = self.with_own_health(instance, &found, healing_ms(&found, reported_ms, heard_ms));
        let row = Row::Instance(key.clone(), Some(instance));
        self.steps.push(Step::Row { row, found, source: Source::Peer { heard_ms } });
        self.steps.extend(revival);
    }

    /// Presumes a client dead if its own member does, unless this node knows better.
    fn follow_presumption(&mut self, fact: &Fact) {
        let Age::Verdict { delay_ms } = fact.age() else { return };
        let found = self.registry.look_up(&fact.key);
        let is_overtaken = heard_ms(&found) > self.now_ms.saturating_sub(delay_ms.into());
        if !fact.instance.is_listed() || fact.instance.healthy || self.holds(fact) || is_overtaken {
            return;
        }
        let offered = found.slot.as_ref().and_then(|slot| slot.for_clients());
        if offered.is_some_and(|mine| mine.version <= fact.instance.version) {
            self.steps.extend(Step::presume(found, Presumption::Silence));
        }
    }

    /// No report of good health will come for an instance that its client or an operator has declared unhealthy. So a
    /// sign of life alone ends its presumption.
    fn revival(&self, found: &Lookup, instance: &Instance, heard_ms: u64) -> Option<Step> {
        let is_back = instance.is_listed() && self.is_recent(heard_ms, instance.beat_timeout_ms());
        Step::revive(found).filter(|_| is_back && !instance.may_be_healthy())
    }

    /// An operator's update says nothing about a connected client. So a copy that only brings an override neither ends
    /// a presumption of this node, nor passes one of its sender on.
    fn with_own_health(&self, mut copy: Arc<Instance>, found: &Lookup, heard_ms: u64) -> Arc<Instance> {
        let is_same = |mine: &Instance| mine.version == copy.version && mine.connected_client().is_some();
        if let Some(slot) = found.slot.as_ref().filter(|slot| copy.is_listed() && slot.with(is_same)) {
            let is_silent = slot.is_presumed_dead() || slot.with(|mine| !mine.healthy && mine.may_be_healthy());
            let is_back = copy.healthy && self.is_recent(heard_ms, copy.beat_timeout_ms());
            Arc::make_mut(&mut copy).healthy = copy.may_be_healthy() && (!is_silent || is_back);
        }
        copy
    }

    /// Whether the copy `theirs` replaces `mine`. It doesn't if it only lacks marks, whatever the hashes say. Otherwise
    /// this node would store and send its own copy again for each answer of a member that is behind.
    fn is_newer(&self, theirs: &Instance, mine: &Instance) -> bool {
        let is_mine = |joined: Instance| fingerprint(&joined) == fingerprint(mine);
        let lacks_marks = || connected::join(theirs, mine).is_some_and(is_mine);
        compare(theirs, mine) == Ordering::Greater && !(theirs.version == mine.version && lacks_marks())
    }

    /// Joins the overrides of two copies, one of which is that of `fact`. Returns `None` if `winner` stays as it is.
    fn join(&mut self, fact: &Fact, winner: &Instance, loser: &Instance) -> Option<Arc<Instance>> {
        let joined = Arc::new(connected::join(winner, loser)?);
        if check_size(&Row::Instance(fact.key.clone(), Some(joined.clone()))).is_err() {
            let service = &*fact.key.service.name;
            tracing::warn!(
                service,
                ip = &*fact.key.ip,
                "the overrides of two members are too large together; only one is kept"
            );
            return None;
        }
        if joined != fact.instance {
            self.better_known.push(fact.key.clone());
        }
        Some(joined)
    }

    /// Whether the client of an instance is connected to this node.
    fn holds(&self, fact: &Fact) -> bool {
        fact.instance.connected_client().is_some() && self.registry.held().contains(&fact.key)
    }

    /// Whether this node keeps its copy, because `fact` ends an instance that a connection to this node holds.
    fn refuses(&self, fact: &Fact, mine: &Instance, heard_ms: u64) -> bool {
        let held = self.registry.held();
        let theirs = &fact.instance;
        let is_end = match theirs.state() {
            Some(State::Ended) => true,
            // A holder usually takes an expiry back at once. After a deregistration or a pause it waits for a sign of
            // life, because its connection may be a half-open one of a client that has left.
            Some(State::Registered) => {
                let awaits_client = || held.is_left(&fact.key) || self.registry.hearing().is_stale(heard_ms);
                mine.is_listed() && theirs.version.is_expired() && awaits_client()
            }
            Some(State::Hidden) | None => false,
        };
        // An end must not replace an operator's removal either, because the keeper puts an ended instance back.
        let stands = mine.state().is_some_and(|state| state == State::Hidden || mine.is_listed());
        is_end && stands && held.refuse_end(&fact.key, theirs.version.stamp)
    }

    /// Whether this node ignores `fact`, because it tells of an end that would take an operator's values from `mine`,
    /// although a connection to this node has held the instance throughout. A later registration has followed that
    /// end, or [`refuses`](Self::refuses) would apply.
    fn defends_override(&self, fact: &Fact, mine: &Instance) -> bool {
        let Some(layers) = mine.layers().filter(|_| mine.is_listed()) else { return false };
        let theirs = &fact.instance;
        let end = match theirs.state() {
            Some(State::Ended) if theirs.version.stamp < mine.version.stamp => theirs.version.stamp,
            Some(State::Ended | State::Registered) => theirs.layers().map(|its| its.over.since).unwrap_or_default(),
            Some(State::Hidden) | None => return false,
        };
        let held = self.registry.held();
        layers.over.has_values_before(end)
            && held.since(&fact.key).is_some_and(|since| since < end)
            && held.refuse_end(&fact.key, theirs.version.stamp.max(mine.version.stamp))
    }

    /// Another node has sent a copy of an instance that is newer than the copy of this node. Returns the version with
    /// which the new copy is stored, or `None` if this node keeps its own copy. If the instance has expired on the
    /// other node, this node first checks whether the client may still be alive.
    fn accept(&mut self, fact: &Fact, mine: Option<&Instance>, heard_ms: u64) -> Option<Version> {
        let theirs = fact.instance.version;
        if mine.is_some_and(|mine| self.refuses(fact, mine, heard_ms)) {
            return None;
        }
        if fact.instance.removed || !theirs.is_expired() {
            return Some(theirs);
        }
        let timeout_ms = fact.instance.delete_timeout_ms();
        if self.is_recent(heard_ms, timeout_ms) || self.holds(fact) {
            self.better_known.push(fact.key.clone());
            return Some(theirs.flipped());
        }
        // The other node has waited for the whole timeout. So two missing heartbeats here are enough to believe it.
        let beats_ms = fact.instance.beat_timeout_ms().max(DEFAULT_BEAT_TIMEOUT_MS) / 4 * 3;
        let wait_ms = if fact.instance.connected_client().is_some() { timeout_ms } else { timeout_ms.min(beats_ms) };
        let is_young = self.is_recent(self.registry.silent_since_ms(), wait_ms);
        let is_renewed = self.is_recent(self.registry.renewed_ms(&fact.instance), wait_ms);
        if (is_young || is_renewed) && !fact.is_verdict() && mine.is_some_and(Instance::is_listed) {
            // This node hasn't been running long enough to know whether the client still sends heartbeats, or the
            // client's member has just vouched for it. So store the received copy, but not as expired. An odd `mark`
            // means that an instance has expired, so subtract 1.
            let version = Version { mark: theirs.mark - 1, ..theirs };
            return mine.is_some_and(|mine| version > mine.version).then_some(version);
        }
        Some(theirs)
    }

    /// Handles a received copy of an instance that is not newer than this node's own copy. The received copy may still
    /// report a later heartbeat, which is recorded here.
    ///
    /// `health` is the health in the received copy, or `None` if that copy is older than this node's. This node adopts
    /// "healthy" only if it knows of a recent heartbeat, and "unhealthy" only if it knows of none.
    fn handle_known(&mut self, found: Lookup, reported_ms: u64, health: Option<bool>) {
        let Some(slot) = found.slot.clone() else { return };
        let heard_ms = reported_ms.max(heard_ms(&found));
        let timeout_ms = slot.with(Instance::beat_timeout_ms);
        let healing_ms = healing_ms(&found, reported_ms, heard_ms);
        self.steps.extend(self.revival(&found, &slot.instance(), healing_ms));
        let vouched_ms = self.registry.last_word_ms(&slot.instance()).max(self.registry.silent_since_ms());
        if reported_ms >= slot.last_beat_ms() + SAME_BEAT_MS {
            self.steps.push(Step::RecordBeat(slot, reported_ms));
        }
        let agrees = match health {
            Some(true) => self.is_recent(healing_ms, timeout_ms),
            Some(false) => !self.is_recent(heard_ms.max(vouched_ms), timeout_ms),
            None => false,
        };
        if agrees {
            self.steps.extend(Step::health(found, health == Some(true)));
        }
    }

    /// Returns whether the heartbeat at the time `ms` came at most `timeout_ms` ago. A time of 0 means that there was
    /// no heartbeat.
    fn is_recent(&self, ms: u64, timeout_ms: u64) -> bool {
        ms > 0 && self.now_ms.saturating_sub(ms) <= timeout_ms
    }
}

/// Returns the time of the client's last heartbeat, or 0 if none is known.
fn heard_ms(found: &Lookup) -> u64 {
    found.service.as_ref().zip(found.slot.as_ref()).map_or(0, |(service, slot)| service.heard_ms(slot))
}

/// Returns `heard_ms` if a peer's copy may heal the instance, and otherwise 0. A connected client is presumed dead in
/// spite of the signs of life that this node knows, so only the report of a later one counts.
fn healing_ms(found: &Lookup, reported_ms: u64, heard_ms: u64) -> u64 {
    let is_outdated = |slot: &Slot| {
        let is_presumed = slot.is_presumed_dead() && slot.with(|mine| mine.connected_client().is_some());
        is_presumed && reported_ms < slot.last_beat_ms() + SAME_BEAT_MS
    };
    if found.slot.as_deref().is_some_and(is_outdated) { 0 } else { heard_ms }
}

/// Compares two copies of an instance by their versions.
///
/// Two copies can have the same version but different properties. This happens if two nodes have applied the same
/// request to different states of the instance. Then the hashes of the properties decide, so that all nodes choose the
/// same copy.
fn compare(theirs: &Instance, mine: &Instance) -> Ordering {
    let hashes = |copy| (connected::bare_fingerprint(copy), fingerprint(copy));
    theirs.version.cmp(&mine.version).then_with(|| hashes(theirs).cmp(&hashes(mine)))
}
