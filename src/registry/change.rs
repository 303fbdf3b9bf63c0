//! Describes the changes of the registry that have taken effect. Each of them is passed on to health checks,
//! subscribers and other nodes.

use std::sync::Arc;

use super::service::Service;
use super::slot::Slot;
use crate::model::command::Cause;
use crate::model::configuration::Key;
use crate::model::transition::Transition;
use crate::model::{Instance, InstanceKey};

/// One change of the registry that has taken effect.
#[derive(Clone)]
pub enum Change {
    /// An instance was added, or it was registered again, with new or unchanged content.
    Put {
        /// The service that the instance belongs to.
        service: Arc<Service>,
        /// The instance, with the time of its last heartbeat.
        slot: Arc<Slot>,
        /// What was registered at the address of the instance before this change.
        before: Before,
        /// Why the instance changed.
        cause: Cause,
    },
    /// An instance was removed.
    Removed {
        /// The service that the instance belonged to.
        service: Arc<Service>,
        /// The removed instance.
        slot: Arc<Slot>,
        /// Why the instance was removed.
        cause: Cause,
    },
    /// A request has created a service without any instance.
    ServiceCreated {
        /// The new service.
        service: Arc<Service>,
    },
    /// A request named a service but changed nothing, for example because it removed an unknown instance. Subscribers
    /// of the service are notified nevertheless, as in Nacos.
    Unchanged {
        /// The service that the request named.
        service: Arc<Service>,
    },
    /// The settings of a service or of one of its clusters changed.
    Settings {
        /// The service that has the changed settings.
        service: Arc<Service>,
        /// Whether this change has created the service.
        new: bool,
    },
    /// A service was removed together with its clusters and instances.
    ServiceRemoved {
        /// The removed service.
        service: Arc<Service>,
        /// Why the service was removed.
        cause: Cause,
    },
    /// This node has changed its record of an instance that is not listed. Only the other members have to know.
    Unlisted(InstanceKey),
    /// Clients may now read another text under this key, or none.
    Configuration(Key),
    /// Applications get other filled texts under these keys, whose sources have not changed.
    Filled(Vec<Key>),
    /// An instance has begun or ceased to be presumed dead, and nothing else about it has changed. Only subscribers have
    /// to know.
    Presumption {
        /// The service that the instance belongs to.
        service: Arc<Service>,
    },
    /// Instances have come under a maintenance or left it, and nothing else about them has changed.
    Maintenance {
        /// The service that the instances belong to.
        service: Arc<Service>,
        /// The instances.
        slots: Vec<Arc<Slot>>,
    },
}

/// What was registered at the address of an instance before the instance was added or replaced.
#[derive(Debug, Clone)]
pub enum Before {
    /// Nothing was registered at this address.
    Missing,
    /// The instance was already registered with the same content. Subscribers of the service are notified nevertheless,
    /// as in Nacos.
    Same,
    /// The instance was already registered, but with this other content.
    Other(Arc<Instance>),
}

impl Change {
    /// Returns the instance that this change has added, altered or removed. A repeated registration alters nothing.
    /// Both states are as they are shown.
    pub(crate) fn transition(&self) -> Option<(&Arc<Service>, &Arc<Slot>, Transition)> {
        let (service, slot, before) = match self {
            Change::Put { service, slot, before: Before::Missing, .. } => (service, slot, None),
            Change::Put { service, slot, before: Before::Other(before), .. } => (service, slot, Some(before.clone())),
            Change::Removed { service, slot, .. } => (service, slot, Some(slot.instance())),
            _ => return None,
        };
        let after = matches!(self, Change::Put { .. }).then(|| slot.shown());
        Some((service, slot, Transition { before: before.map(|before| slot.show(before)), after }))
    }

    /// Returns the keys under which clients may now read another text.
    pub(crate) fn configurations(&self) -> &[Key] {
        match self {
            Change::Configuration(key) => std::slice::from_ref(key),
            Change::Filled(keys) => keys,
            _ => &[],
        }
    }

    /// Returns the service from which this change has taken an instance offline, if it has.
    pub(crate) fn withdrawal(&self) -> Option<&Service> {
        match self {
            Change::Maintenance { service, slots } if slots.iter().any(|slot| slot.is_under_maintenance()) => {
                Some(service)
            }
            Change::Put { service, slot, before: Before::Other(before), .. }
                if before.enabled && slot.with(|now| !now.enabled) =>
            {
                Some(service)
            }
            _ => None,
        }
    }

    /// Sets the cause of a change. The registry doesn't know why it is changed, so it creates each change with a
    /// preliminary cause. The caller knows the reason and sets it with this method.
    pub(crate) fn because_of(mut self, why: Cause) -> Self {
        if let Change::Put { cause, .. } | Change::Removed { cause, .. } | Change::ServiceRemoved { cause, .. } =
            &mut self
        {
            *cause = why;
        }
        self
    }
}
