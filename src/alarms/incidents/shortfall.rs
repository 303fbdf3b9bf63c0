//! Counts the crashed instances of one service that have not been replaced, however long ago they ended.

use serde::{Deserialize, Serialize};

use super::stays::Deploy;
use crate::model::journal::Crash;

/// The crashes since a service last had its size.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(super) struct Shortfall {
    pub(super) first: Crash,
    pub(super) size: usize,
    crashes: usize,
    /// How many of the `crashes` were [carried over](Self::carry_over).
    #[serde(default)]
    carried: usize,
    /// Since when half of the instances have been missing, in Unix ms.
    pub(super) halved_ms: Option<u64>,
    /// This is `None` until the stays of the service have been examined.
    #[serde(skip)]
    pub(super) deploy: Option<Deploy>,
}

impl Shortfall {
    pub(super) fn new(first: Crash) -> Self {
        Self { first, size: 0, crashes: 0, carried: 0, halved_ms: None, deploy: None }
    }

    pub(super) fn add(&mut self, crash: &Crash) {
        self.size = self.size.max(crash.size);
        self.crashes += 1;
        self.deploy = None;
    }

    pub(super) fn missing(&self, usable: usize) -> usize {
        // Beyond the limit, crashes are not counted, so all missing instances are taken for crashed ones.
        let crashed = if self.crashes >= self.carried + Crash::MAX_AT_ONCE { self.size } else { self.crashes };
        crashed.min(self.size.saturating_sub(usable))
    }

    pub(super) fn update(&mut self, usable: usize, now_ms: u64) {
        self.halved_ms = (2 * self.missing(usable) >= self.size).then(|| self.halved_ms.unwrap_or(now_ms));
    }

    /// Keeps only the crashes that are still missing, once the service has come to rest. If it was scaled down, they
    /// shrink in proportion. So a scale-down neither begins an incident nor hides the next one behind the old size.
    pub(super) fn carry_over(&mut self, usable: usize) {
        let missing = self.missing(usable);
        self.carried = missing * usable / (self.size - missing).max(1);
        self.crashes = self.carried;
        self.size = usable + self.carried;
    }

    /// Adds the earlier crashes that another member has carried over, if this one was away then.
    pub(super) fn catch_up(&mut self, other: &Self) {
        if other.carried > self.carried && other.size > self.size {
            self.crashes += other.carried - self.carried;
            self.carried = other.carried;
            self.size = other.size;
            self.first = other.first.clone();
        }
    }

    /// Forgets the crashes since the service was last at rest.
    pub(super) fn forget_recent(&mut self) {
        self.crashes = self.carried;
    }
}
