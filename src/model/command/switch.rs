//! Defines the commands that change switches, the settings for the whole cluster (`spec/operator-api.md` 2). The new
//! values have already been checked.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::model::settings::Switches;
use crate::model::status::ServerStatus;

/// A request to change settings for the whole cluster, which Nacos calls switches. It changes one switch, or with
/// [`Switch::All`] all of them.
#[derive(Debug, Clone, PartialEq)]
pub struct SwitchChange {
    /// The switch to change, with its new value.
    pub(crate) switch: Switch,
    /// Whether the change is only for debugging. Such a change only affects this node, and it is kept in memory and not
    /// written to disk. The next change of any switch starts from the switches on disk, so it undoes this one.
    pub(crate) debug: bool,
}

/// A switch with its new value. The variants have the names of the fields of [`Switches`].
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[allow(missing_docs, reason = "named as the members of Switches")]
pub enum Switch {
    /// Replaces all switches except `enableStandalone`, `name` and `checksum`, which can't be changed.
    All(Box<Switches>),
    DistroThreshold(f32),
    ClientBeatInterval(i64),
    /// Sets the oldest client version that gets UDP messages about changed services. Each programming language has a
    /// version of its own.
    PushVersion(PushLanguage, String),
    DefaultPushCacheMillis(i64),
    DefaultCacheMillis(i64),
    Masters(Vec<String>),
    DistroEnabled(bool),
    HealthCheckEnabled(bool),
    PushEnabled(bool),
    ServiceStatusSynchronizationPeriodMillis(i64),
    ServerStatusSynchronizationPeriodMillis(i64),
    CheckTimes(i32),
    DisableAddIp(bool),
    SendBeatOnly(bool),
    LimitedUrlMap(BTreeMap<String, i32>),
    /// Sets the status that all nodes report. With `None`, each node decides again by itself.
    OverriddenServerStatus(Option<ServerStatus>),
    DefaultInstanceEphemeral(bool),
    DistroServerExpiredMillis(i64),
    LightBeatEnabled(bool),
    AutoChangeHealthCheckEnabled(bool),
    /// Sets the switch that has this name in the JSON of all switches. The value is JSON too.
    Named(String, String),
}

impl Switches {
    /// Returns these switches after a [`Switch::Named`].
    pub(crate) fn with(&self, name: &str, json: &str) -> Result<Self, String> {
        let merged = serde_json::to_value(self).and_then(|all| {
            let mut members: serde_json::Map<_, _> = serde_json::from_value(all)?;
            members.insert(name.to_owned(), serde_json::from_str(json)?);
            serde_json::from_value(members.into())
        });
        merged.map_err(|fault| format!("the switches are unreadable: {fault}"))
    }
}

/// Programming languages of clients. For each of them, operators can set the oldest client version that gets UDP
/// messages about changed services.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[allow(missing_docs, reason = "the words say it")]
pub enum PushLanguage {
    Java,
    Python,
    Go,
    C,
}
