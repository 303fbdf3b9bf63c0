//! Describes services by the numbers of their instances, for the lists of the console.

use std::sync::{Arc, Weak};

use parking_lot::Mutex;

use crate::api::App;
use crate::registry::{Counts, Service};

/// A service with the numbers of its instances at one moment.
pub(crate) struct ServiceSummary {
    pub(crate) service: Arc<Service>,
    pub(crate) counts: Counts,
    pub(crate) trouble: Option<Trouble>,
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

impl ServiceSummary {
    pub(crate) fn of(service: Arc<Service>) -> Self {
        let counts = service.counts();
        Self { trouble: trouble(&service, counts), counts, service }
    }
}

fn trouble(service: &Service, counts: Counts) -> Option<Trouble> {
    if counts.unhealthy() == 0 {
        return None;
    }
    if counts.serving == 0 {
        return Some(Trouble::Dead);
    }
    // The counts rule most services out, without a look at their instances.
    let settings = service.settings();
    let is_few = settings.is_protected(counts.healthy, counts.instances)
        || settings.is_protected(counts.serving, counts.enabled);
    Some(if is_few && service.any_protection().is_some() { Trouble::Protected } else { Trouble::Unhealthy })
}

/// The services that may still have restored instances whose clients were not heard. It is `None` until somebody asks.
#[derive(Default)]
pub(crate) struct Unheard(Mutex<Option<Vec<Weak<Service>>>>);

impl Unheard {
    /// Counts the ephemeral instances whose clients have given no sign of life since the start. A service that has none
    /// is not looked at again.
    pub(crate) fn count(&self, app: &App) -> usize {
        let mut services = self.0.lock();
        let services = services.get_or_insert_with(|| app.registry.services().iter().map(Arc::downgrade).collect());
        let mut sum = 0;
        services.retain(|service| {
            let count = service.upgrade().map_or(0, |service| app.registry.unheard_in(&service));
            sum += count;
            count > 0
        });
        services.shrink_to_fit();
        sum
    }
}
