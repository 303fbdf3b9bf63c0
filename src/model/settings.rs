//! Defines the settings that apply to the whole registry and not to a single service. These are switches, namespaces,
//! users, roles and permissions.
//!
//! Each setting is stored as one row with a [`SettingKey`] and a [`Setting`]. The switches are described in
//! `spec/operator-api.md` 1.6 and 2, the namespaces in section 7 of the same file, and the accounts in `spec/auth.md` 4
//! and 6.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::account::grantee::Grantee;

/// Identifies a setting.
#[derive(Debug, Clone, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
pub enum SettingKey {
    /// All switches. They are stored together as one row.
    Switches,
    /// The namespace with this id.
    Namespace(Arc<str>),
    /// The user account with this name.
    User(Arc<str>),
    /// The fact that a user has a role.
    Role {
        /// Name of the role.
        role: Arc<str>,
        /// Name of the user.
        user: Arc<str>,
    },
    /// The fact that a role has a permission.
    Permission {
        /// Name of the role.
        role: Arc<str>,
        /// Pattern of the resources that the permission is for, such as `dev:*:*`.
        resource: Arc<str>,
        /// What the permission allows: `r` (read), `w` (write) or `rw`.
        action: Arc<str>,
    },
    /// The position in the Raft log up to which this node has applied all entries. All other settings are equal on all
    /// nodes, but each node has its own position.
    RaftPosition,
    /// The person of a directory who has the granted roles of this user.
    Grantee(Arc<str>),
}

/// The value of a setting. Each variant belongs to the [`SettingKey`] of the same name.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub enum Setting {
    /// The values of all switches, for [`SettingKey::Switches`].
    Switches(Box<Switches>),
    /// Name and description of a namespace, for [`SettingKey::Namespace`].
    Namespace(Namespace),
    /// A user account, for [`SettingKey::User`].
    User(User),
    /// The value for [`SettingKey::Role`]: a number that shows the order in which users got their roles.
    Role(u64),
    /// The value for [`SettingKey::Permission`]: a number that shows the order in which roles got their permissions.
    Permission(u64),
    /// How far this node has applied the Raft log, for [`SettingKey::RaftPosition`]. The text is JSON that only the
    /// module `consensus` reads.
    RaftPosition(Arc<str>),
    /// The value for [`SettingKey::Grantee`].
    Grantee(Grantee),
}

impl Setting {
    /// Returns whether this value has the right type for `key`.
    pub(crate) fn fits(&self, key: &SettingKey) -> bool {
        matches!(
            (key, self),
            (SettingKey::Switches, Setting::Switches(_))
                | (SettingKey::Namespace(_), Setting::Namespace(_))
                | (SettingKey::User(_), Setting::User(_))
                | (SettingKey::Role { .. }, Setting::Role(_))
                | (SettingKey::Permission { .. }, Setting::Permission(_))
                | (SettingKey::RaftPosition, Setting::RaftPosition(_))
                | (SettingKey::Grantee(_), Setting::Grantee(_))
        )
    }
}

/// Name and description of a namespace, which the console shows. Services can also use a namespace that nobody has
/// created.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Namespace {
    /// Name that the console shows. Two namespaces may have the same name.
    pub name: String,
    /// Description that the console shows, if the operator entered one.
    pub(crate) description: Option<String>,
    /// A number that shows the order in which namespaces were created.
    pub created: u64,
}

/// An account that can log in.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct User {
    /// bcrypt hash of the password (`$2a$10$...`).
    pub(crate) password_hash: String,
    /// A number that shows the order in which users were created.
    pub created: u64,
}

impl std::fmt::Debug for User {
    /// Leaves out the password hash, so that it can't get into a log.
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("User").field("created", &self.created).finish_non_exhaustive()
    }
}

/// Settings for the interval between two health checks of an instance. The interval is a moving average of the response
/// times, within the limits `min` and `max`. So slow instances are checked less often.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
pub(crate) struct CheckParams {
    /// Longest interval between two health checks, in ms.
    pub max: i32,
    /// Shortest interval between two health checks, in ms.
    pub min: i32,
    /// Weight of the previous average when a new response time is added to it, from 0 to 1. With 0.75, the new response
    /// time counts for a quarter.
    pub(crate) factor: f32,
}

/// The switches, which are settings for the whole cluster. Operators can change them while the nodes run. Their names,
/// order and default values are those of the JSON that Nacos returns.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
#[allow(missing_docs, reason = "spec/operator-api.md 1.6 and 2 say what each is for")]
pub struct Switches {
    pub(crate) masters: Option<Vec<String>>,
    pub(crate) ad_weight_map: BTreeMap<String, i32>,
    pub(crate) default_push_cache_millis: i64,
    pub(crate) client_beat_interval: i64,
    pub(crate) default_cache_millis: i64,
    pub(crate) distro_threshold: f32,
    pub(crate) health_check_enabled: bool,
    pub(crate) auto_change_health_check_enabled: bool,
    pub(crate) distro_enabled: bool,
    pub(crate) enable_standalone: bool,
    pub(crate) push_enabled: bool,
    pub(crate) check_times: i32,
    pub(crate) http_health_params: CheckParams,
    pub(crate) tcp_health_params: CheckParams,
    pub(crate) mysql_health_params: CheckParams,
    pub(crate) incremental_list: Vec<String>,
    pub(crate) server_status_synchronization_period_millis: i64,
    pub(crate) service_status_synchronization_period_millis: i64,
    #[serde(rename = "disableAddIP")]
    pub(crate) disable_add_ip: bool,
    pub(crate) send_beat_only: bool,
    pub(crate) light_beat_enabled: bool,
    pub(crate) limited_url_map: BTreeMap<String, i32>,
    pub(crate) distro_server_expired_millis: i64,
    pub(crate) push_go_version: String,
    pub(crate) push_java_version: String,
    pub(crate) push_python_version: String,
    #[serde(rename = "pushCVersion")]
    pub(crate) push_c_version: String,
    #[serde(rename = "pushCSharpVersion")]
    pub(crate) push_csharp_version: String,
    pub(crate) enable_authentication: bool,
    pub(crate) overridden_server_status: Option<String>,
    pub(crate) default_instance_ephemeral: bool,
    pub(crate) health_check_white_list: Vec<String>,
    pub name: String,
    pub(crate) checksum: Option<String>,
}

impl Default for Switches {
    fn default() -> Self {
        Self {
            masters: None,
            ad_weight_map: BTreeMap::new(),
            default_push_cache_millis: 10_000,
            client_beat_interval: 5_000,
            default_cache_millis: 3_000,
            distro_threshold: 0.7,
            health_check_enabled: true,
            auto_change_health_check_enabled: true,
            distro_enabled: true,
            enable_standalone: true,
            push_enabled: true,
            check_times: 3,
            http_health_params: CheckParams { max: 5_000, min: 500, factor: 0.85 },
            tcp_health_params: CheckParams { max: 5_000, min: 1_000, factor: 0.75 },
            mysql_health_params: CheckParams { max: 3_000, min: 2_000, factor: 0.65 },
            incremental_list: Vec::new(),
            server_status_synchronization_period_millis: 2_000,
            service_status_synchronization_period_millis: 5_000,
            disable_add_ip: false,
            send_beat_only: false,
            light_beat_enabled: true,
            limited_url_map: BTreeMap::new(),
            distro_server_expired_millis: 10_000,
            push_go_version: "0.1.0".into(),
            push_java_version: "0.1.0".into(),
            push_python_version: "0.4.3".into(),
            push_c_version: "1.0.12".into(),
            push_csharp_version: "0.9.0".into(),
            enable_authentication: false,
            overridden_server_status: None,
            default_instance_ephemeral: true,
            health_check_white_list: Vec::new(),
            name: "00-00---000-NACOS_SWITCH_DOMAIN-000---00-00".into(),
            checksum: None,
        }
    }
}
