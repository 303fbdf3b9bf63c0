//! Decides how much of the history is erased. Only a setting or a later publication accounts for that.
//!
//! | reason | what goes |
//! |---|---|
//! | the retention | the entries with which this node has run for that long |
//! | the quota's setting is exceeded | history until a tenth of the quota is free |
//! | the disks carry less than there is | about as much as each new publication adds |
//!
//! The previous texts of values are history too. For lack of room, they only go when no entry is left.

use std::sync::Arc;

use tokio::sync::Mutex;

use crate::error::{Error, Result};
use crate::model::configuration::value::ValueKey;
use crate::model::configuration::{ConfigurationChange, Key};
use crate::os::task::spawn_blocking;
use crate::registry::{Registry, value_weight};
use crate::settings::ConfigurationSettings;

/// The largest number of entries that one command removes.
const MAX_TRIMMED: usize = 1_000;
/// When the setting is exceeded, history goes until the quota divided by this number is free.
const SHARE_TO_FREE: usize = 10;
/// A publication displaces this part more than its size. That makes up for those that a kill has kept from displacing.
const SURCHARGE_PART: usize = 8;
/// Choosing visits the whole history, so at least this part of it is displaced at once.
const LEAST_PART: usize = 1_000;

/// Why history is erased.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::api) enum Reason {
    Age,
    Quota,
    Disk,
}

impl Reason {
    /// Names the setting, as the end of "erased by".
    pub(super) fn setting(self, settings: &ConfigurationSettings) -> String {
        let quota = format!("nacre.configurations.quota-bytes={}", settings.quota_bytes);
        match self {
            Self::Age => format!("nacos.config.retention.days={}", settings.history_days),
            Self::Quota => quota,
            Self::Disk => format!("new publications, because the disk has no room for {quota}"),
        }
    }
}

/// What the rules need of a real or a simulated node.
pub(in crate::api) trait Node {
    fn registry(&self) -> &Arc<Registry>;
    fn settings(&self) -> &ConfigurationSettings;
    /// Returns the quota in force.
    fn quota_bytes(&self) -> usize;
    async fn is_current(&self) -> bool;
    async fn erase(&self, change: ConfigurationChange, entries: usize, reason: Reason) -> Result<()>;
}

/// Keeps the configurations within their quota.
#[derive(Default)]
pub(in crate::api) struct Pruner {
    /// How many bytes more have been displaced than this node's publications have added, because entries go as a whole.
    /// It is locked while history is removed, so that many publishers don't make room at once.
    credit: Mutex<usize>,
}

impl Pruner {
    /// Makes room after a publication of `added` bytes.
    pub(super) async fn make_room(&self, node: &impl Node, added: usize) -> Result<()> {
        let (table, setting) = (node.registry().configurations(), node.settings().quota_bytes);
        let quota = if added > 0 { node.quota_bytes() } else { setting };
        let excess = |limit: usize| table.usage().bytes.saturating_sub(limit);
        if excess(quota) == 0 || table.usage().history_bytes == 0 {
            return Ok(());
        }
        // Another publisher may make room meanwhile. A member that is behind may count history that is gone already.
        let mut credit = self.credit.lock().await;
        if !node.is_current().await {
            return Ok(());
        }
        if excess(setting) > 0 {
            return free(node, excess(setting - setting / SHARE_TO_FREE), Reason::Quota).await.map(drop);
        }
        let (due, over) = (added + added / SURCHARGE_PART, excess(quota));
        let least = table.usage().history_bytes / LEAST_PART;
        if over == 0 {
            return Ok(());
        }
        if over <= due {
            // What is freed beyond that is room within the quota, so it gives no credit.
            *credit = 0;
            return free(node, over.max(least), Reason::Disk).await.map(drop);
        }
        if due > *credit {
            *credit += free(node, (due - *credit).max(least), Reason::Disk).await?;
        }
        *credit = credit.saturating_sub(due);
        Ok(())
    }
}

/// Frees at least `bytes` where there is most history, and returns how many it has freed. It gives up if this node
/// doesn't see the entries go, which happens while its disk hangs.
async fn free(node: &impl Node, bytes: usize, reason: Reason) -> Result<usize> {
    let mut freed = 0;
    while freed < bytes {
        let registry = node.registry().clone();
        let choose = move || {
            let table = registry.configurations();
            let chosen = table.to_trim(bytes - freed);
            (table.freed_by(&chosen), chosen)
        };
        let chosen = spawn_blocking(choose).await;
        let (size, chosen) = chosen.map_err(|_| Error::Unavailable("the node is stopping".into()))?;
        erase(node, &chosen, reason).await?;
        freed += size;
        let Some((key, number)) = chosen.last() else {
            return Ok(freed + free_previous(node, bytes - freed, reason).await?);
        };
        if node.registry().configurations().revision(key, *number).is_some() {
            break;
        }
    }
    Ok(freed)
}

/// Frees at least `bytes` of the previous texts of values, the largest first, and returns how many it has freed.
async fn free_previous(node: &impl Node, bytes: usize, reason: Reason) -> Result<usize> {
    let mut all = node.registry().configurations().all_previous();
    all.sort_by_key(|(_, value)| value.size());
    let mut chosen = Vec::new();
    let mut freed = 0;
    while freed < bytes
        && let Some((key, value)) = all.pop()
    {
        freed += value_weight(&key, &value);
        chosen.push((key, value.version));
    }
    erase_previous(node, &chosen, reason).await.map(|()| freed)
}

/// Erases the previous texts with these versions.
pub(super) async fn erase_previous(node: &impl Node, texts: &[(ValueKey, u64)], reason: Reason) -> Result<()> {
    for texts in texts.chunks(MAX_TRIMMED) {
        node.erase(ConfigurationChange::DropPrevious(texts.to_vec()), texts.len(), reason).await?;
    }
    Ok(())
}

/// Erases these entries of the history.
pub(super) async fn erase(node: &impl Node, entries: &[(Key, u64)], reason: Reason) -> Result<()> {
    for entries in entries.chunks(MAX_TRIMMED) {
        node.erase(ConfigurationChange::Trim(entries.to_vec()), entries.len(), reason).await?;
    }
    Ok(())
}
