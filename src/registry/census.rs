//! Keeps the numbers of instances, for each service and for each namespace.
//!
//! A service updates both while it is locked for a change. So a reader gets them without a look at any instance.

use std::collections::BTreeSet;
use std::iter::Sum;
use std::ops::{Add, Sub};
use std::sync::Arc;

use parking_lot::Mutex;

use super::Slot;
use crate::model::Instance;

/// The numbers of some instances. One under a maintenance counts as disabled.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Counts {
    pub(crate) instances: usize,
    pub(crate) persistent: usize,
    /// This includes disabled ones.
    pub(crate) healthy: usize,
    pub(crate) healthy_persistent: usize,
    /// This includes unhealthy ones.
    pub(crate) enabled: usize,
    /// Those that are healthy and enabled.
    pub(crate) serving: usize,
    /// Those that are serving and have a weight.
    pub(crate) usable: usize,
}

impl Counts {
    /// Counts one instance with this content.
    pub(super) fn of(slot: &Slot, content: &Instance) -> Self {
        let is_offered = !slot.is_under_maintenance();
        Self {
            instances: 1,
            persistent: usize::from(!slot.is_ephemeral()),
            healthy: usize::from(content.healthy),
            healthy_persistent: usize::from(content.healthy && !slot.is_ephemeral()),
            enabled: usize::from(content.enabled && is_offered),
            serving: usize::from(content.healthy && content.enabled && is_offered),
            usable: usize::from(content.is_usable() && is_offered),
        }
    }

    /// Counts one instance as it is now.
    pub(super) fn of_slot(slot: &Slot) -> Self {
        slot.with(|content| Self::of(slot, content))
    }

    /// Returns the number of instances that are online, but not healthy.
    pub(crate) fn unhealthy(&self) -> usize {
        self.enabled - self.serving
    }

    /// Returns the number of instances that somebody has taken offline.
    pub(crate) fn offline(&self) -> usize {
        self.instances - self.enabled
    }

    fn join(self, other: Self, join: impl Fn(usize, usize) -> usize) -> Self {
        Self {
            instances: join(self.instances, other.instances),
            persistent: join(self.persistent, other.persistent),
            healthy: join(self.healthy, other.healthy),
            healthy_persistent: join(self.healthy_persistent, other.healthy_persistent),
            enabled: join(self.enabled, other.enabled),
            serving: join(self.serving, other.serving),
            usable: join(self.usable, other.usable),
        }
    }
}

impl Add for Counts {
    type Output = Self;

    fn add(self, other: Self) -> Self {
        self.join(other, usize::add)
    }
}

impl Sub for Counts {
    type Output = Self;

    fn sub(self, other: Self) -> Self {
        self.join(other, usize::sub)
    }
}

impl Sum for Counts {
    fn sum<I: Iterator<Item = Self>>(all: I) -> Self {
        all.fold(Self::default(), Self::add)
    }
}

/// The sums over the services of one namespace.
#[derive(Default)]
pub(super) struct Census(Mutex<Totals>);

#[derive(Default)]
struct Totals {
    counts: Counts,
    /// The number of services that have an instance.
    populated: usize,
    /// The names of the services that have an [unhealthy](Counts::unhealthy) instance.
    unwell: BTreeSet<Arc<str>>,
}

impl Census {
    /// Notes that the numbers of the service `name` have changed.
    pub(super) fn note(&self, name: &Arc<str>, before: Counts, after: Counts) {
        let mut totals = self.0.lock();
        totals.counts = totals.counts + after - before;
        totals.populated = totals.populated + usize::from(after.instances > 0) - usize::from(before.instances > 0);
        match (before.unhealthy(), after.unhealthy()) {
            (0, 1..) => _ = totals.unwell.insert(name.clone()),
            (1.., 0) => _ = totals.unwell.remove(name),
            _ => {}
        }
    }

    pub(super) fn counts(&self) -> Counts {
        self.0.lock().counts
    }

    pub(super) fn populated(&self) -> usize {
        self.0.lock().populated
    }

    pub(super) fn unwell(&self) -> Vec<Arc<str>> {
        self.0.lock().unwell.iter().cloned().collect()
    }

    pub(super) fn unwell_count(&self) -> usize {
        self.0.lock().unwell.len()
    }
}
