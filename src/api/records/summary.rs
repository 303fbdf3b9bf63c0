//! Counts the instances of all services, for the lists of the console.
//!
//! To count instances, a node looks at every one of them. This takes some milliseconds for 100,000 instances. All open
//! pages therefore share one result, which is kept for twenty times as long as the counting took. Counting then never
//! takes more than 5 % of one processor, however many pages are open, and in a small registry the numbers are always
//! fresh.

use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use crate::api::App;
use crate::model::{ServiceKey, ServiceSettings};
use crate::registry::{Counts, Service};

/// Counting all instances takes some time. The console reuses the result for 20 times as long. For example, if counting
/// took 3 ms, the result is reused for 60 ms.
const KEPT_TIMES: u32 = 20;

/// The numbers of instances of all services, as they were last counted. All open pages of the console
/// share these numbers.
#[derive(Default)]
pub(crate) struct Summaries(Mutex<Option<(Arc<Summary>, Instant, Duration)>>);

/// The numbers of instances in the whole registry at one moment.
pub(crate) struct Summary {
    /// All services, ordered by namespace and name.
    pub(crate) services: Arc<[ServiceSummary]>,
    /// The number of ephemeral instances whose clients have not sent a heartbeat since the node started.
    pub(crate) unheard: usize,
}

/// A service with the numbers of its instances.
#[derive(Clone)]
pub(crate) struct ServiceSummary {
    pub(crate) service: Arc<Service>,
    pub(crate) counts: Counts,
    settings: Arc<ServiceSettings>,
}

/// Why a service needs attention. The most serious reason comes first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Trouble {
    /// The service has instances, but none of them is healthy.
    Dead,
    /// Some instances are not healthy.
    Unhealthy,
    /// The share of healthy instances is not above the protection threshold, so clients get the unhealthy ones too.
    Protected,
}

impl Summaries {
    /// Returns the last result, or counts the instances again if that result is too old.
    pub(crate) fn latest(&self, app: &App) -> Arc<Summary> {
        let mut last = self.0.lock();
        if let Some((summary, at, took)) = &*last
            && at.elapsed() < *took * KEPT_TIMES
        {
            return summary.clone();
        }
        let begin = Instant::now();
        let summary = Arc::new(Summary { services: summarize_services(app), unheard: app.registry.unheard_count() });
        *last = Some((summary.clone(), Instant::now(), begin.elapsed()));
        summary
    }
}

fn summarize_services(app: &App) -> Arc<[ServiceSummary]> {
    app.registry.services().into_iter().map(ServiceSummary::of).collect()
}

impl ServiceSummary {
    fn of(service: Arc<Service>) -> Self {
        Self { counts: service.counts(), settings: service.settings(), service }
    }

    /// Stands in for a service that the registry has removed because it was empty.
    pub(crate) fn of_absent(key: &ServiceKey) -> Self {
        Self::of(Arc::new(Service::new(key.clone())))
    }

    pub(crate) fn is_in(&self, namespace: &str) -> bool {
        *self.service.key().namespace == *namespace
    }

    /// Returns the number of instances that are online, but not healthy.
    pub(crate) fn unhealthy(&self) -> usize {
        self.counts.enabled - self.counts.serving
    }

    /// Returns the number of instances that somebody has taken offline.
    pub(crate) fn offline(&self) -> usize {
        self.counts.instances - self.counts.enabled
    }

    pub(crate) fn trouble(&self) -> Option<Trouble> {
        if self.unhealthy() == 0 {
            return None;
        }
        if self.counts.serving == 0 {
            return Some(Trouble::Dead);
        }
        // The counts rule most services out, without a look at their instances.
        let Counts { healthy, instances, serving, enabled, .. } = self.counts;
        let is_few = self.settings.is_protected(healthy, instances) || self.settings.is_protected(serving, enabled);
        let is_protected = is_few && self.service.any_protection().is_some();
        Some(if is_protected { Trouble::Protected } else { Trouble::Unhealthy })
    }
}
