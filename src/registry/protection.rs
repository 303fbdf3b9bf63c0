//! Applies the protect threshold of a service. Instances that are presumed dead don't count, because clients don't get
//! them at all.

use super::Service;
use crate::model::ServiceSettings;

/// Whether so few instances are healthy that clients get the others too. `health` has one value for each instance.
pub(crate) fn is_protected(settings: &ServiceSettings, health: impl Iterator<Item = bool>) -> bool {
    let (healthy, all) = health.fold((0, 0), |(healthy, all), is| (healthy + usize::from(is), all + 1));
    all > 0 && settings.is_protected(healthy, all)
}

impl Service {
    /// Whether the threshold is reached among the instances of all clusters.
    pub(crate) fn is_protected(&self) -> bool {
        is_protected(&self.settings(), self.slots().iter().filter_map(|slot| Some(slot.for_clients()?.healthy)))
    }
}
