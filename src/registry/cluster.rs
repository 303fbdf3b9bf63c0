//! Describes a cluster of a service, which is a named group of the service's instances. For example, there may be one
//! cluster for each data center.
//!
//! A cluster may have settings for active health checks (requests that this node sends to the instances). Nacos shows
//! in its API how long these checks take, so they are measured for each cluster.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};

use parking_lot::Mutex;

use super::Slot;
use crate::model::ClusterSettings;
use crate::model::check::FailedCheck;

/// A copy of what a service knows about one of its clusters. A cluster is a named group of the service's instances.
#[derive(Clone)]
pub struct ClusterEntry {
    /// The name of the cluster, for example `DEFAULT`.
    pub name: Arc<str>,
    /// The settings that an operator gave to the cluster. `None` stands for the default settings, which are not stored.
    pub settings: Option<Arc<ClusterSettings>>,
    /// How long the health checks of the cluster's instances take. All copies of this `ClusterEntry` share the measured
    /// times, so each copy always has the latest ones.
    pub times: Arc<CheckTimes>,
    /// Number of ephemeral and persistent instances in the cluster. With this number, empty clusters can be found
    /// without looking at every instance.
    pub(super) instances: usize,
}

impl ClusterEntry {
    /// Whether this cluster (a group of instances within a service) has no instances and no settings. Such a cluster
    /// can be removed without losing anything.
    pub(super) fn is_idle(&self) -> bool {
        self.instances == 0 && self.settings.is_none()
    }
}

/// How long the active health checks of one cluster take (`spec/service-api.md` 4.4). The module `health` updates these
/// times. They are not stored, so each process measures them anew.
#[derive(Debug)]
pub struct CheckTimes {
    best_ms: AtomicI64,
    worst_ms: AtomicI64,
    /// Moving average of the duration of a health check in ms. The value is -1 while the cluster is not checked.
    smoothed_ms: AtomicI64,
    /// The latest check of each instance, by [`Slot::address`]. A passed one has its time in ms on the `AwakeClock`.
    latest: Mutex<BTreeMap<u64, Result<u64, FailedCheck>>>,
}

impl Default for CheckTimes {
    fn default() -> Self {
        Self {
            best_ms: AtomicI64::new(i64::MAX),
            worst_ms: AtomicI64::new(0),
            smoothed_ms: AtomicI64::new(-1),
            latest: Mutex::default(),
        }
    }
}

impl CheckTimes {
    /// Updates the times after a health check. `smoothed_ms` is the new moving average. `sample_ms` is the duration of
    /// the check that has just ended.
    pub(crate) fn note(&self, smoothed_ms: i64, sample_ms: Option<i64>) {
        self.smoothed_ms.store(smoothed_ms, Ordering::Relaxed);
        if let Some(sample_ms) = sample_ms {
            self.best_ms.fetch_min(sample_ms, Ordering::Relaxed);
            self.worst_ms.fetch_max(sample_ms, Ordering::Relaxed);
        }
    }

    /// Keeps the latest check of an instance. `None` forgets it.
    pub(crate) fn set_latest(&self, slot: &Slot, check: Option<Result<u64, FailedCheck>>) {
        match check {
            Some(check) => self.latest.lock().insert(slot.address(), check),
            None => self.latest.lock().remove(&slot.address()),
        };
    }

    pub(crate) fn failure(&self, slot: &Slot) -> Option<FailedCheck> {
        self.latest.lock().get(&slot.address())?.err()
    }

    /// Returns the time of the latest check of an instance, if that has passed.
    pub(crate) fn passed_ms(&self, slot: &Slot) -> Option<u64> {
        self.latest.lock().get(&slot.address())?.ok()
    }

    /// The durations of the shortest and the longest check in ms. Before the first check they are `i64::MAX` and 0, as
    /// in Nacos.
    pub(crate) fn range_ms(&self) -> (i64, i64) {
        (self.best_ms.load(Ordering::Relaxed), self.worst_ms.load(Ordering::Relaxed))
    }

    /// The moving average of the duration of checks in ms, or `None` while the cluster is not checked.
    pub(crate) fn smoothed_ms(&self) -> Option<i64> {
        Some(self.smoothed_ms.load(Ordering::Relaxed)).filter(|ms| *ms >= 0)
    }
}
