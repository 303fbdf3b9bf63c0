//! Applies the protect threshold of a service. Instances that are presumed dead don't count, because Nacos would not
//! have them at all.

use std::sync::Arc;

use super::{Service, Slot};
use crate::model::ServiceSettings;

/// Whether so few of these instances are healthy that clients get the others too. Each comes with its health.
pub(crate) fn is_protected<'s>(settings: &ServiceSettings, all: impl Iterator<Item = (&'s Arc<Slot>, bool)>) -> bool {
    let counted = all.filter(|(slot, is_healthy)| *is_healthy || !slot.is_presumed_dead());
    let (healthy, all) = counted.fold((0, 0), |(healthy, all), (_, is)| (healthy + usize::from(is), all + 1));
    all > 0 && settings.is_protected(healthy, all)
}

impl Service {
    /// Whether the threshold is reached among the instances of all clusters.
    pub(crate) fn is_protected(&self) -> bool {
        is_protected(&self.settings(), self.slots().iter().map(|slot| (slot, slot.with(|known| known.healthy))))
    }
}
