//! Decides from the results of health checks whether an instance is healthy (`spec/health.md` 2.3).

use crate::model::check::Reason;

/// Result of one health check.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) enum CheckResult {
    /// The instance works. The value is the response time in ms.
    Ok(f64),
    /// The instance didn't answer in time, or answered that it is overloaded.
    Busy,
    /// The check failed, perhaps only temporarily. Several such results in a row make the instance unhealthy.
    Fail,
    /// The check failed in a way that makes the instance unhealthy at once, for example because the connection was
    /// refused.
    FailNow,
    /// This machine couldn't run the check, because it lacked file descriptors, ports or memory. The result has no
    /// influence on the health.
    Unknown,
}

impl CheckResult {
    /// All instances in a cluster of a service are checked together. The pause until the next checks is their average
    /// response time. Returns the response time in ms that this result adds to the average. `rt_ms` is the previous
    /// average. Checks without success count as slow, which makes the pause longer.
    pub(crate) fn sample_ms(self, rt_ms: f64, max_ms: u32) -> f64 {
        match self {
            CheckResult::Ok(ms) => ms,
            CheckResult::Busy | CheckResult::Unknown => 2.0 * rt_ms,
            CheckResult::Fail | CheckResult::FailNow => max_ms.into(),
        }
    }
}

/// The result of a check, with the reason that the console shows if it is no success.
#[derive(Debug, Clone, Copy)]
pub(super) struct Finding {
    pub(super) result: CheckResult,
    pub(super) reason: Option<Reason>,
}

impl Finding {
    /// Explains `result` by `reason`, unless it is a success.
    pub(super) fn new(result: CheckResult, reason: Reason) -> Self {
        Self { result, reason: (!matches!(result, CheckResult::Ok(_))).then_some(reason) }
    }
}

/// Explains a result that follows from the connection, and not from the content of an answer.
impl From<CheckResult> for Finding {
    fn from(result: CheckResult) -> Self {
        let reason = match result {
            CheckResult::Ok(_) => None,
            CheckResult::Busy => Some(Reason::Timeout),
            CheckResult::Fail => Some(Reason::Broken),
            CheckResult::FailNow => Some(Reason::Refused),
            CheckResult::Unknown => Some(Reason::NoResources),
        };
        Self { result, reason }
    }
}

/// Counts the results of an instance's checks, to decide when its health changes.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct HealthTracker {
    successes: u32,
    failures: u32,
    /// Whether enough successful checks in a row have confirmed that the instance is healthy. A failure that makes the
    /// instance unhealthy sets this to `false`.
    confirmed: bool,
}

impl HealthTracker {
    /// Records the result of a health check. `healthy` is the current health of the instance.
    ///
    /// Returns the health that has to be stored and sent to subscribers, or `None` if there is nothing to do. As in
    /// Nacos, a new instance that is already healthy is also reported once, after enough successful checks. If the
    /// caller can't store the new health, the next check returns it again.
    pub(crate) fn record(&mut self, result: CheckResult, healthy: bool, check_times: u32) -> Option<bool> {
        match result {
            CheckResult::Unknown => None,
            CheckResult::Ok(_) => {
                self.failures = 0;
                if healthy && self.confirmed {
                    return None;
                }
                self.successes = self.successes.saturating_add(1);
                self.confirmed |= self.successes >= check_times;
                (self.successes >= check_times).then_some(true)
            }
            CheckResult::Busy | CheckResult::Fail | CheckResult::FailNow => {
                self.successes = 0;
                if !healthy && !self.confirmed {
                    return None;
                }
                if result != CheckResult::FailNow {
                    self.failures = self.failures.saturating_add(1);
                    if self.failures < check_times {
                        return None;
                    }
                }
                self.confirmed = false;
                Some(false)
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const OK: CheckResult = CheckResult::Ok(1.0);

    /// Passes the results of several health checks to a new [`HealthTracker`], and returns what it reports after each.
    /// Every reported change of health takes effect before the next result.
    fn reported(mut healthy: bool, results: &[CheckResult]) -> Vec<Option<bool>> {
        let mut tracker = HealthTracker::default();
        let note = |result: &CheckResult| {
            let reported = tracker.record(*result, healthy, 3);
            healthy = reported.unwrap_or(healthy);
            reported
        };
        results.iter().map(note).collect()
    }

    #[test]
    fn three_successes_are_reported_once() {
        for healthy in [true, false] {
            assert_eq!(reported(healthy, &[OK; 5]), [None, None, Some(true), None, None], "{healthy}");
        }
    }

    #[test]
    fn three_failures_in_a_row_are_needed_but_one_refusal_is_enough() {
        for fail in [CheckResult::Fail, CheckResult::Busy] {
            assert_eq!(reported(true, &[fail; 5]), [None, None, Some(false), None, None]);
            assert_eq!(
                reported(true, &[fail, fail, OK, fail, fail, fail]),
                [None, None, None, None, None, Some(false)]
            );
            assert_eq!(reported(false, &[fail; 4]), [None; 4]);
        }
        assert_eq!(reported(true, &[CheckResult::FailNow; 3]), [Some(false), None, None]);
        assert_eq!(reported(false, &[CheckResult::FailNow; 2]), [None, None]);
    }

    #[test]
    fn any_failure_resets_the_successes() {
        for fail in [CheckResult::Fail, CheckResult::Busy, CheckResult::FailNow] {
            assert_eq!(reported(false, &[OK, OK, fail, OK, OK, OK]), [None, None, None, None, None, Some(true)]);
        }
    }

    #[test]
    fn counters_stay_as_they_are_when_health_turns() {
        // The last three checks were successful. When a client then makes the instance unhealthy, one more successful
        // check is enough to report it as healthy.
        let mut tracker = HealthTracker::default();
        let _ = [(); 3].map(|()| tracker.record(OK, true, 3));
        assert_eq!(tracker.record(OK, false, 3), Some(true));
        // The last three checks have failed. When a client then makes the instance healthy, one more failed check is
        // enough to report it as unhealthy.
        let mut tracker = HealthTracker::default();
        let _ = [(); 3].map(|()| tracker.record(CheckResult::Fail, true, 3));
        assert_eq!(tracker.record(CheckResult::Fail, true, 3), Some(false));
    }

    #[test]
    fn unknown_results_do_not_change_the_health() {
        let unknown = CheckResult::Unknown;
        assert_eq!(reported(true, &[unknown; 4]), [None; 4]);
        assert_eq!(reported(true, &[OK, OK, unknown, OK]), [None, None, None, Some(true)]);
        let fail = CheckResult::Fail;
        assert_eq!(reported(true, &[fail, fail, unknown, fail]), [None, None, None, Some(false)]);
    }

    #[test]
    fn a_lost_report_is_repeated() {
        let mut tracker = HealthTracker::default();
        let reported = |tracker: &mut HealthTracker| [OK; 4].map(|result| tracker.record(result, false, 3));
        assert_eq!(reported(&mut tracker), [None, None, Some(true), Some(true)]);
        let mut tracker = HealthTracker::default();
        let reported = [CheckResult::FailNow; 2].map(|result| tracker.record(result, true, 3));
        assert_eq!(reported, [Some(false), Some(false)]);
    }

    #[test]
    fn response_times_that_results_count_for() {
        let sample = |result: CheckResult| result.sample_ms(1_500.0, 5_000);
        assert_eq!(sample(CheckResult::Ok(12.5)), 12.5);
        assert_eq!([CheckResult::Busy, CheckResult::Unknown].map(sample), [3_000.0; 2]);
        assert_eq!([CheckResult::Fail, CheckResult::FailNow].map(sample), [5_000.0; 2]);
    }
}
