//! Defines *maintenances*, which keep the instances of a service at one address from callers until somebody ends them.
//!
//! A maintenance lies on top of registrations and overrides, and changes neither. So it also covers an instance that is
//! registered later, and it outlasts the service itself. It covers one port, or all ports of a host.

use std::fmt;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::address::{canonical, with_port};
use super::configuration::Signature;
use super::lifetime::Lifetime;
use super::overrides::{Field, Value};
use super::{Instance, ServiceKey};

/// The longest reason, in characters.
pub(crate) const MAX_REASON_CHARS: usize = 200;

/// A host with one of its ports, or with all of them.
#[derive(Debug, Clone, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Endpoint {
    /// An IP address or a host name, in its [`canonical`] spelling.
    pub(crate) host: Arc<str>,
    pub(crate) port: Option<i32>,
}

impl Endpoint {
    pub(crate) fn new(host: &str, port: Option<i32>) -> Self {
        Self { host: canonical(host).into(), port }
    }

    pub(crate) fn with_port(&self, port: Option<i32>) -> Self {
        Self { host: Arc::clone(&self.host), port }
    }

    /// Whether an instance with this host, in any spelling, and this port is at the endpoint.
    pub(crate) fn covers(&self, host: &str, port: i32) -> bool {
        self.port.is_none_or(|own| own == port) && canonical(host) == *self.host
    }
}

impl fmt::Display for Endpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.port {
            Some(port) => f.write_str(&with_port(&self.host, port)),
            None => f.write_str(&self.host),
        }
    }
}

/// Identifies a maintenance.
#[derive(Debug, Clone, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
pub struct MaintenanceKey {
    pub(crate) service: ServiceKey,
    pub(crate) endpoint: Endpoint,
}

/// Says who has begun a maintenance, and why.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Maintenance {
    pub(crate) by: Signature,
    /// This is empty if the operator gave none.
    pub(crate) reason: String,
    /// The ports at which the service had instances when a whole host was taken offline. If one of them is put online,
    /// the others stay under maintenance, also those whose processes are down by then.
    pub(crate) ports: Vec<i32>,
}

/// Begins or ends the maintenances of several services at one endpoint, wholly or not at all.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct MaintenanceChange {
    pub(crate) endpoint: Endpoint,
    pub(crate) verb: Verb,
    pub(crate) targets: Vec<Target>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Verb {
    Begin { by: Signature, reason: String },
    End,
}

/// One service of a [`MaintenanceChange`]. The members may disagree on its instances, so the command brings what it
/// needs to know of them.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Target {
    pub(crate) service: ServiceKey,
    /// The ports of the service's instances on the host.
    pub(crate) ports: Vec<i32>,
    /// The guard of format level 6: usable instances at other addresses. If there are any, and all are under maintenance
    /// by now, the outcome is `Outdated`.
    pub(crate) others: Vec<Endpoint>,
}

impl Instance {
    /// Returns the instance as it is shown under a maintenance. That includes the further entries at its address.
    #[cold]
    pub(crate) fn under_maintenance(&self) -> Self {
        let mut shown = Self { enabled: false, ..self.clone() };
        if let Lifetime::Layered(layers) = &mut shown.lifetime {
            layers.further.iter_mut().for_each(|entry| entry.enabled = false);
            layers.over.marks.retain(|(field, mark)| *field != Field::Enabled || mark.value != Some(Value::Flag(true)));
        }
        shown
    }
}
