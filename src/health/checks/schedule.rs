//! Decides when the health of each persistent instance is checked (`spec/health.md` 2.1 to 2.3). If the results change
//! the health of an instance, this module returns a command that stores the new health.
//!
//! Each service divides its instances into clusters. All instances of a cluster are checked at the same time. The pause
//! until they are checked again is their average response time, within limits.
//!
//! This module does no I/O and doesn't read a clock. Its caller passes in the time and the results of the checks.

use std::hash::BuildHasher;
use std::sync::Arc;

use hashbrown::HashMap;

use super::params::{CheckParams, CheckType};
use super::result::{CheckResult, HealthTracker};
use crate::health::wheel::Wheel;
use crate::model::check::{FailedCheck, Reason};
use crate::model::command::Command;
use crate::model::{ClusterSettings, HealthChecker, Instance, InstanceKey};
use crate::registry::{CheckTimes, Service, Slot};

/// A service divides its instances into clusters. The health checks of a cluster begin at least this many ms after its
/// first instance was registered.
const FIRST_RUN_MS: u64 = 2_000;

/// A health check that is due now.
pub(crate) struct Job {
    /// Number of the instance in the schedule. The caller passes it to [`Schedule::finish`] together with the result.
    pub number: u64,
    /// The instance to check.
    pub slot: Arc<Slot>,
    /// The type of the check.
    pub kind: CheckType,
    /// Settings of the instance's cluster, or `None` for the default settings.
    pub settings: Option<Arc<ClusterSettings>>,
}

impl Job {
    /// Returns the port to which the check connects.
    pub(super) fn port(&self) -> i32 {
        match self.settings.as_deref() {
            Some(settings) if !settings.use_instance_port && self.kind != CheckType::Mysql => settings.check_port,
            _ => self.slot.port(),
        }
    }
}

/// Identifies a cluster by the memory address of its service and the name of the cluster. [`CheckedCluster`] keeps the
/// service in memory. So no other service can get the same address while this id is in use.
type ClusterId = (usize, Arc<str>);
type Map<K, V> = HashMap<K, V, foldhash::fast::RandomState>;

struct CheckedCluster {
    service: Arc<Service>,
    rt_ms: f64,
    /// Best, worst and average response time of the health checks, as the API shows them.
    times: Arc<CheckTimes>,
    /// The instances of this cluster, as keys of [`Schedule::instances`]. Instances that have been removed from the
    /// registry stay in this list until the next health checks of the cluster.
    instances: Vec<u64>,
}

struct CheckedInstance {
    slot: Arc<Slot>,
    cluster: ClusterId,
    tracker: HealthTracker,
    /// Type of the check that is running at the moment, if there is one.
    running: Option<CheckType>,
    /// Whether the last check of this instance was not allowed.
    was_skipped: bool,
    /// The port of the latest check.
    port: i32,
    /// The latest port that has accepted a check. New settings may name one that was never open.
    open_port: Option<i32>,
}

/// Plans the health checks of all persistent instances.
pub(crate) struct Schedule {
    wheel: Wheel<ClusterId>,
    clusters: Map<ClusterId, CheckedCluster>,
    instances: Map<u64, CheckedInstance>,
    last_number: u64,
    random_state: std::hash::RandomState,
}

fn kind_of(settings: Option<&ClusterSettings>) -> Option<CheckType> {
    match settings.map(|settings| &settings.checker) {
        None | Some(HealthChecker::Tcp) => Some(CheckType::Tcp),
        Some(HealthChecker::Http { .. }) => Some(CheckType::Http),
        Some(HealthChecker::Mysql { .. }) => Some(CheckType::Mysql),
        Some(HealthChecker::None) => None,
    }
}

impl Schedule {
    /// Creates a schedule without any instances. `now_ms` is the current time of the `AwakeClock`.
    pub(crate) fn new(now_ms: u64) -> Self {
        Self {
            wheel: Wheel::new(now_ms),
            clusters: Map::default(),
            instances: Map::default(),
            last_number: 0,
            random_state: std::hash::RandomState::new(),
        }
    }

    /// Returns a random number below `limit`, or 0 if `limit` is 0. Calls with different values of `salt` give
    /// independent numbers.
    fn random(&self, salt: u64, limit: u64) -> u64 {
        self.random_state.hash_one((self.last_number, salt)).checked_rem(limit).unwrap_or(0)
    }

    /// Whether there is nothing to check.
    pub(super) fn is_empty(&self) -> bool {
        self.clusters.is_empty()
    }

    /// Adds a new persistent instance, so that its health is checked regularly.
    pub(crate) fn watch(&mut self, service: Arc<Service>, slot: Arc<Slot>, now_ms: u64, params: &CheckParams) {
        self.last_number += 1;
        let id: ClusterId = (Arc::as_ptr(&service) as usize, slot.cluster().clone());
        if !self.clusters.contains_key(&id) {
            let rt_ms = FIRST_RUN_MS + self.random(1, self.random(2, params.tcp.max_ms.into()));
            self.wheel.insert(now_ms + rt_ms, id.clone());
            let times = service.cluster(slot.cluster()).map(|cluster| cluster.times).unwrap_or_default();
            times.note(rt_ms as i64, None);
            let cluster = CheckedCluster { service, rt_ms: rt_ms as f64, times, instances: Vec::new() };
            self.clusters.insert(id.clone(), cluster);
        }
        if let Some(cluster) = self.clusters.get_mut(&id) {
            cluster.instances.push(self.last_number);
        }
        let instance = CheckedInstance {
            port: slot.port(),
            slot,
            cluster: id,
            tracker: HealthTracker::default(),
            running: None,
            was_skipped: false,
            open_port: None,
        };
        self.instances.insert(self.last_number, instance);
    }

    /// Returns the health checks that are due at `now_ms`. Services for which another node is responsible are left out.
    pub(crate) fn tick(&mut self, now_ms: u64, params: &CheckParams, is_owner: &dyn Fn(&str) -> bool) -> Vec<Job> {
        let mut jobs = Vec::new();
        for (_, id) in self.wheel.tick(now_ms) {
            let Some(cluster) = self.clusters.get_mut(&id) else { continue };
            let instances = &mut self.instances;
            cluster.instances.retain(|number| {
                let stays = instances.get(number).is_some_and(|instance| !instance.slot.is_gone());
                if !stays && let Some(gone) = instances.remove(number) {
                    cluster.times.set_latest(&gone.slot, None);
                }
                stays
            });
            if cluster.instances.is_empty() {
                self.clusters.remove(&id);
                continue;
            }
            let settings = cluster.service.cluster(&id.1).and_then(|entry| entry.settings);
            if let Some(kind) = kind_of(settings.as_deref())
                && params.allows(kind, &cluster.service.key().name)
                && is_owner(&cluster.service.key().name)
            {
                start_checks(cluster, instances, kind, settings.as_ref(), params, &mut jobs);
            }
            self.wheel.insert(now_ms + cluster.rt_ms as u64, id);
        }
        jobs
    }

    /// Handles the result of a health check. `number` comes from the [`Job`] of the check. Returns a command if the new
    /// health of the instance has to be stored.
    pub(crate) fn finish(&mut self, number: u64, result: CheckResult, params: &CheckParams) -> Option<Command> {
        let instance = self.instances.get_mut(&number)?;
        let kind = instance.running.take()?;
        instance.was_skipped = false;
        let cluster = self.clusters.get_mut(&instance.cluster)?;
        let smoothing = params.smoothing(kind);
        let sample_ms = result.sample_ms(cluster.rt_ms, smoothing.max_ms);
        cluster.rt_ms = smoothing.next(cluster.rt_ms, sample_ms);
        cluster.times.note(cluster.rt_ms as i64, Some(sample_ms as i64));
        if instance.slot.is_gone() {
            return None;
        }
        let healthy = instance.tracker.record(result, instance.slot.with(|known| known.healthy), params.check_times)?;
        Some(Command::CheckedHealth { key: instance.slot.key(cluster.service.key()), healthy })
    }

    /// Notes what the check with this number has found out about its port. `reason` says why it has failed, if it has.
    /// Returns a command if the port has closed, or is open again.
    pub(super) fn note_port(&mut self, number: u64, reason: Option<Reason>) -> Option<Command> {
        let instance = self.instances.get_mut(&number)?;
        let is_closed = match reason {
            None | Some(Reason::HttpStatus(_) | Reason::MysqlError(_) | Reason::MysqlReadOnly) => {
                instance.open_port = Some(instance.port);
                false
            }
            Some(Reason::Refused) if instance.open_port == Some(instance.port) => true,
            Some(_) => return None,
        };
        if instance.slot.has_closed_port() == is_closed {
            return None;
        }
        let service = &self.clusters.get(&instance.cluster)?.service;
        Some(Command::CheckedPort(instance.slot.key(service.key()), is_closed))
    }

    /// Keeps why the check with this number has failed, or when it has passed.
    pub(super) fn explain(&self, number: u64, check: Result<u64, FailedCheck>) {
        if let Some(instance) = self.instances.get(&number)
            && let Some(cluster) = self.clusters.get(&instance.cluster)
        {
            cluster.times.set_latest(&instance.slot, Some(check));
            if check.is_ok() {
                instance.slot.note_passed_check();
            }
        }
    }

    /// Ends a check that was not allowed, and leaves the health as it is. Returns the key of the instance, unless its
    /// previous check was skipped too.
    pub(super) fn skip(&mut self, number: u64) -> Option<InstanceKey> {
        let instance = self.instances.get_mut(&number)?;
        instance.running = None;
        let was_skipped = std::mem::replace(&mut instance.was_skipped, true);
        let service = &self.clusters.get(&instance.cluster)?.service;
        (!was_skipped).then(|| instance.slot.key(service.key()))
    }
}

/// Starts a health check of every instance in a cluster of a service. If the previous check of an instance is still
/// running, the instance is skipped, and the pause before the next checks becomes longer.
fn start_checks(
    cluster: &mut CheckedCluster,
    instances: &mut Map<u64, CheckedInstance>,
    kind: CheckType,
    settings: Option<&Arc<ClusterSettings>>,
    params: &CheckParams,
    jobs: &mut Vec<Job>,
) {
    for number in &cluster.instances {
        let Some(instance) = instances.get_mut(number) else { continue };
        if instance.slot.with(Instance::is_marked) {
            continue;
        }
        if instance.running.is_some() {
            cluster.rt_ms = params.smoothing(kind).next(cluster.rt_ms, 2.0 * cluster.rt_ms);
            continue;
        }
        instance.running = Some(kind);
        let job = Job { number: *number, slot: instance.slot.clone(), kind, settings: settings.cloned() };
        instance.port = job.port();
        jobs.push(job);
    }
}

#[cfg(test)]
mod tests;
