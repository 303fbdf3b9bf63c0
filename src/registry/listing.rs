//! Lists all instances as they are at one moment, so that other threads can go through them while the registry changes.

use std::sync::Arc;

use super::{Registry, Service, Slot};
use crate::model::Instance;

/// The slot of an instance, and the content with which it was shown.
pub(crate) type Listed = (Arc<Slot>, Arc<Instance>);

/// All services and instances. It shares its values with the registry.
pub(crate) struct Listing {
    /// Each service, with the position in `instances` at which its own end.
    services: Vec<(Arc<Service>, usize)>,
    /// These are in one large block, whose memory returns to the system afterwards.
    instances: Vec<Listed>,
}

impl Registry {
    pub(crate) fn listing(&self) -> Listing {
        let mut instances = Vec::with_capacity(self.instance_count());
        let mut services = Vec::with_capacity(self.service_count());
        for service in self.services() {
            instances.extend(service.slots().into_iter().map(|slot| (slot.clone(), slot.shown())));
            services.push((service, instances.len()));
        }
        Listing { services, instances }
    }
}

impl Listing {
    pub(crate) fn iter(&self) -> impl Iterator<Item = (&Arc<Service>, &[Listed])> {
        let mut start = 0;
        self.services.iter().map(move |(service, end)| {
            (service, self.instances.get(std::mem::replace(&mut start, *end)..*end).unwrap_or_default())
        })
    }
}
