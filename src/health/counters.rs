//! Counts the health checks for the metrics. This module also adds up how long the process has been paused.

use std::sync::atomic::{AtomicU64, Ordering};

use super::checks::params::CheckType;
use crate::telemetry::daily::DailyCounter;

/// Counters of the health checks. Any thread can read them at any time.
#[derive(Debug, Default)]
pub(crate) struct HealthCounters {
    paused_ms: AtomicU64,
    checks: [DailyCounter; 3],
    skipped_checks: AtomicU64,
}

impl HealthCounters {
    /// Returns for how many ms in total the process has been paused since its start, for example by SIGSTOP.
    pub(crate) fn paused_ms(&self) -> u64 {
        self.paused_ms.load(Ordering::Relaxed)
    }

    /// Returns the number of finished checks of this type since the start, successful or not.
    pub(crate) fn checks(&self, kind: CheckType) -> u64 {
        self.of(kind).total()
    }

    /// Returns the number of finished checks of this type since midnight, local time.
    pub(crate) fn checks_today(&self, kind: CheckType) -> u64 {
        self.of(kind).today()
    }

    /// Returns the number of checks that were left out because the address of the instance is not allowed.
    pub(crate) fn skipped_checks(&self) -> u64 {
        self.skipped_checks.load(Ordering::Relaxed)
    }

    pub(super) fn count_skipped_check(&self) {
        self.skipped_checks.fetch_add(1, Ordering::Relaxed);
    }

    pub(super) fn add_pause(&self, lost_ms: u64) {
        self.paused_ms.fetch_add(lost_ms, Ordering::Relaxed);
    }

    pub(super) fn count_check(&self, kind: CheckType) {
        let checked = self.of(kind);
        // Call `today` after every check, because it only notices a new day when it is called. Otherwise the
        // last checks of a day would count for the next day.
        checked.add(1);
        checked.today();
    }

    fn of(&self, kind: CheckType) -> &DailyCounter {
        let [tcp, http, mysql] = &self.checks;
        match kind {
            CheckType::Tcp => tcp,
            CheckType::Http => http,
            CheckType::Mysql => mysql,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn check_types_are_counted_separately() {
        let counters = HealthCounters::default();
        counters.count_check(CheckType::Tcp);
        counters.count_check(CheckType::Tcp);
        counters.count_check(CheckType::Mysql);
        counters.add_pause(700);
        assert_eq!([CheckType::Tcp, CheckType::Http, CheckType::Mysql].map(|kind| counters.checks(kind)), [2, 0, 1]);
        assert_eq!(counters.checks_today(CheckType::Mysql), 1);
        assert_eq!(counters.paused_ms(), 700);
    }
}
