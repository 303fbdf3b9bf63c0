//! Defines the updates of services and clusters. They carry only the settings that a request names, so that the committer
//! can merge them with those that are stored by then.

use serde::{Deserialize, Serialize};

use crate::model::{ClusterSettings, HealthChecker, Metadata, Selector, ServiceSettings};

/// The settings of a service that a request names.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct NamedSettings {
    pub(crate) protect_threshold: Option<f32>,
    pub(crate) metadata: Option<Metadata>,
    pub(crate) selector: Option<Selector>,
}

impl NamedSettings {
    /// Returns these settings, with the `others` for those that are not named.
    pub(crate) fn over(&self, others: &ServiceSettings) -> ServiceSettings {
        ServiceSettings {
            protect_threshold: self.protect_threshold.unwrap_or(others.protect_threshold),
            metadata: self.metadata.as_ref().unwrap_or(&others.metadata).clone(),
            selector: self.selector.as_ref().unwrap_or(&others.selector).clone(),
        }
    }
}

/// The settings of a cluster that a request names. Each request names the whole check, in which a mask stands for the
/// stored secret.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct NamedClusterSettings {
    pub(crate) checker: HealthChecker,
    pub(crate) check_port: i32,
    pub(crate) use_instance_port: bool,
    pub(crate) metadata: Option<Metadata>,
}

impl NamedClusterSettings {
    /// Returns the settings that replace the `stored` ones, see [`ClusterSettings::completed`].
    pub(crate) fn over(
        &self,
        stored: &ClusterSettings,
        instances: &[(String, i32)],
    ) -> Result<ClusterSettings, String> {
        let Self { checker, check_port, use_instance_port, metadata } = self.clone();
        let metadata = metadata.unwrap_or_else(|| stored.metadata.clone());
        ClusterSettings { checker, check_port, use_instance_port, metadata }.completed(stored, instances)
    }
}
