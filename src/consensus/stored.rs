//! Reads from a data folder which members its Raft group had, and whether it has replaced another one, before the node starts.

use std::path::Path;

use openraft::EntryPayload;

use super::group::Lineage;
use super::log::{ID, LINEAGE, record};
use super::snapshot::Meta;
use super::types::{Entry, Id};
use crate::store::datadir::DataDir;
use crate::store::raft_log;
use crate::store::raft_log::snapshot::SnapshotStore;

/// Returns the address of this node in its stored group, and those of all its members. A log that can't be read has no
/// group here, because the start reports that when it opens the log.
pub(crate) fn stored_group(data: &Path) -> Option<(String, Vec<String>)> {
    let dir = data.join(super::FOLDER);
    let content = raft_log::peek(&dir).ok()?;
    let id: Id = record(&content, ID).ok()??;
    let in_log = content.entries.values().rev().find_map(|json| {
        let entry: Entry = serde_json::from_slice(json).ok()?;
        let EntryPayload::Membership(group) = entry.payload else { return None };
        // One of two members leaves the group while it is stopped.
        group.get_node(&id).is_some().then_some(group)
    });
    let group = in_log.or_else(|| {
        let (head, _) = SnapshotStore::Folder(DataDir::at(&dir)).open().ok()??;
        Some(serde_json::from_slice::<Meta>(&head).ok()?.last_membership.membership().clone())
    })?;
    Some((group.get_node(&id)?.addr.clone(), group.nodes().map(|(_, node)| node.addr.clone()).collect()))
}

/// Whether the stored group has come from [`go_on_alone`](super::go_on_alone), so that lost members may return.
pub(crate) fn is_repaired(data: &Path) -> bool {
    let lineage = raft_log::peek(&data.join(super::FOLDER)).ok().and_then(|content| record(&content, LINEAGE).ok()?);
    lineage.is_some_and(|Lineage(groups)| groups.len() > 1)
}
