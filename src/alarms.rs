//! Finds out what needs an operator, and tells them.
//!
//! ```text
//!  commit, subscribers -> incidents --+
//!  conditions of the node -> troubles +-> journal -> notifications -> webhook
//!  reads that find nothing -> misses -+
//! ```
//!
//! All of this runs in the background, and holds up no request. It sees its node through the trait [`Node`], and knows
//! nothing of users and rights. The requests about alarms are in `api::incidents` and `api::misses`.

mod falls;
pub(crate) mod incidents;
pub(crate) mod misses;
pub(crate) mod notifications;
pub(crate) mod troubles;

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::Mutex;

use crate::journal::Journal;
use crate::model::ServiceKey;
use crate::push::Push;
use crate::registry::Registry;
use crate::settings::JournalSettings;
use incidents::{Incidents, Sight};
use misses::Misses;
use notifications::{Notifications, Progress, Token};
use troubles::Finding;

/// What the tasks of this module share with the requests.
#[derive(Default)]
pub(crate) struct Alarms {
    incidents: Incidents,
    pub(crate) misses: Misses,
    pub(crate) notifications: Notifications,
    /// The details of the troubles that have begun, by their names.
    pub(crate) troubles: Mutex<BTreeMap<String, String>>,
}

/// What the alarms need of a running node.
pub(crate) trait Node: Send + Sync + 'static {
    fn alarms(&self) -> &Alarms;
    fn rules(&self) -> &JournalSettings;
    fn registry(&self) -> &Registry;
    fn push(&self) -> &Push;
    fn journal(&self) -> &Journal;
    /// Reads the clock for heartbeats.
    fn awake_ms(&self) -> u64;
    /// Returns when the node has started, in Unix ms.
    fn started_ms(&self) -> u64;
    /// Returns for how many ms the node was down before its start, or 0 if that is not known.
    fn downtime_ms(&self) -> u64;
    /// Whether the previous run has ended without an orderly stop.
    fn has_crashed(&self) -> bool;
    fn address(&self) -> String;
    fn is_member(&self) -> bool;
    /// Whether this member misses the clients of most others, so that their instances expire here although they live.
    fn is_apart(&self) -> bool;
    /// Checks the condition of each trouble.
    fn findings(&self) -> Vec<Finding>;
    /// Returns what all members that answer see of these services, this one included.
    fn ask_sights(self: &Arc<Self>, keys: Vec<ServiceKey>) -> impl Future<Output = Vec<Sight>> + Send;
    /// Returns the address of each peer that answers, and its progress with each entry.
    fn ask_progress(&self, tokens: Vec<Token>) -> impl Future<Output = Vec<(Arc<str>, Vec<Progress>)>> + Send;
}
