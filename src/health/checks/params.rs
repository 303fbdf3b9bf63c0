//! Holds the settings of the health checks, which operators can change through the API while the node runs
//! (`spec/health.md` 2.2 and 5).

use std::collections::HashSet;
use std::sync::Arc;

use parking_lot::RwLock;

use crate::model::settings::{self, Switches};

/// The type of a health check.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum CheckType {
    /// Opens a TCP connection to the instance.
    Tcp,
    /// Sends a GET request to the instance.
    Http,
    /// Logs in to a MySQL server and runs a command.
    Mysql,
}

/// Settings for computing the average response time of the instances in a cluster. This average is also the pause
/// between two rounds of health checks.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) struct Smoothing {
    /// Lower limit of the average response time, in ms.
    pub min_ms: u32,
    /// Upper limit of the average response time, in ms. If `max_ms` is less than `min_ms`, the average is always
    /// `min_ms`.
    pub max_ms: u32,
    /// Weight of the previous average when a new one is computed, from 0 to 1. The latest response time has the
    /// remaining weight.
    pub factor: f64,
}

impl Smoothing {
    /// Returns the new average response time. `rt_ms` is the previous average, and `sample_ms` is the response time of
    /// the latest check.
    pub(crate) fn next(&self, rt_ms: f64, sample_ms: f64) -> f64 {
        let next = self.factor * rt_ms + (1.0 - self.factor) * sample_ms;
        // Don't use `clamp` here. It panics if `min_ms` is greater than `max_ms`, and it returns NaN if `next` is NaN.
        // The settings of an operator can cause both.
        next.min(self.max_ms.into()).max(self.min_ms.into())
    }
}

/// Settings of all health checks.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct CheckParams {
    /// Whether instances are checked at all (switch `healthCheckEnabled`).
    pub enabled: bool,
    /// Services whose instances are checked even if `enabled` is false. This only applies to checks by TCP or MySQL,
    /// and not to checks by HTTP. The names contain the group (`group@@name`).
    pub whitelist: HashSet<String>,
    /// An instance becomes healthy after this number of successful checks in a row, and unhealthy after this number of
    /// failed ones (switch `checkTimes`).
    pub check_times: u32,
    /// Settings for the pause between TCP checks.
    pub tcp: Smoothing,
    /// Settings for the pause between HTTP checks.
    pub http: Smoothing,
    /// Settings for the pause between MySQL checks.
    pub mysql: Smoothing,
}

impl Default for CheckParams {
    fn default() -> Self {
        Self::from(&Switches::default())
    }
}

impl From<&Switches> for CheckParams {
    /// Takes the settings of the health checks from `switches`, which contains all settings that operators can change
    /// while the node runs. Negative numbers count as 0.
    fn from(switches: &Switches) -> Self {
        let number = |value: i32| u32::try_from(value).unwrap_or(0);
        let smoothing = |p: settings::CheckParams| Smoothing {
            min_ms: number(p.min),
            max_ms: number(p.max),
            factor: p.factor.into(),
        };
        Self {
            enabled: switches.health_check_enabled,
            whitelist: switches.health_check_white_list.iter().cloned().collect(),
            check_times: number(switches.check_times),
            tcp: smoothing(switches.tcp_health_params),
            http: smoothing(switches.http_health_params),
            mysql: smoothing(switches.mysql_health_params),
        }
    }
}

impl CheckParams {
    /// Returns the settings for the average response time of checks of this type. The average is also the pause between
    /// two rounds of checks.
    pub(crate) fn smoothing(&self, kind: CheckType) -> Smoothing {
        match kind {
            CheckType::Tcp => self.tcp,
            CheckType::Http => self.http,
            CheckType::Mysql => self.mysql,
        }
    }

    /// Returns whether a service may be checked by checks of the type `kind`. If health checks are switched off, only
    /// services in `whitelist` are still checked, and only by TCP and MySQL. Nacos does the same.
    pub(crate) fn allows(&self, kind: CheckType, service: &str) -> bool {
        self.enabled || (kind != CheckType::Http && self.whitelist.contains(service))
    }
}

/// The current settings of the health checks. Clones share the same settings, so all of them see a change.
#[derive(Debug, Clone, Default)]
pub(crate) struct SharedParams(Arc<RwLock<Arc<CheckParams>>>);

impl SharedParams {
    /// Returns the current settings.
    pub(crate) fn get(&self) -> Arc<CheckParams> {
        self.0.read().clone()
    }

    /// Replaces the settings.
    pub(crate) fn set(&self, params: CheckParams) {
        *self.0.write() = Arc::new(params);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_response_time_follows_the_samples_within_its_limits() {
        let params = CheckParams::default();
        for (kind, rt, sample, next) in [
            (CheckType::Tcp, 4_000.0, 2_000.0, 3_500.0),
            (CheckType::Tcp, 1_000.0, 0.0, 1_000.0),
            (CheckType::Tcp, 4_900.0, 9_800.0, 5_000.0),
            (CheckType::Http, 1_000.0, 2_000.0, 1_150.0),
            (CheckType::Http, 500.0, 0.0, 500.0),
            (CheckType::Http, 5_000.0, 10_000.0, 5_000.0),
            (CheckType::Mysql, 2_500.0, 2_900.0, 2_640.0),
            (CheckType::Mysql, 2_000.0, 0.0, 2_000.0),
            (CheckType::Mysql, 7_000.0, 7_000.0, 3_000.0),
        ] {
            let got = params.smoothing(kind).next(rt, sample);
            assert!((got - next).abs() < 1e-3, "{kind:?} {rt} {sample}: {got}");
        }
        let absurd = Smoothing { min_ms: 10, max_ms: 5, factor: f64::NAN };
        assert_eq!(absurd.next(1.0, 1.0), 10.0);
    }

    #[test]
    fn a_negative_number_of_checks_counts_as_zero() {
        let switches = Switches { check_times: -1, health_check_enabled: false, ..Switches::default() };
        let params = CheckParams::from(&switches);
        assert_eq!((params.check_times, params.enabled), (0, false));
    }

    #[test]
    fn the_whitelist_is_for_tcp_and_mysql_only() {
        let listed = CheckParams { enabled: false, whitelist: ["g@@s".to_owned()].into(), ..CheckParams::default() };
        assert_eq!(
            [CheckType::Tcp, CheckType::Mysql, CheckType::Http]
                .map(|kind| (listed.allows(kind, "g@@s"), listed.allows(kind, "g@@t"))),
            [(true, false), (true, false), (false, false)]
        );
        assert!(CheckParams::default().allows(CheckType::Http, "g@@t"));
    }
}
