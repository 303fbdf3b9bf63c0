//! Says why the backup of a member of a cluster may lack changes that the cluster has acknowledged.
//!
//! Only the leader can confirm that a member is current, and the tools read nothing but its folder. A member that is cut
//! off looks like any other there. So every backup of a member gets the note, with the facts by which an operator can
//! compare it with those of the other members.

use std::collections::BTreeSet;
use std::path::Path;

use jiff::Timestamp;
use serde_json::Value;

use super::reading::{StoreContent, has_raft_log};
use crate::model::Row;
use crate::model::settings::Setting;

/// Returns the note for a backup of `content`, which was read from `dir`. A node without other members gets none.
pub(super) fn note(dir: &Path, content: &StoreContent) -> Option<String> {
    let mut note = of_member(content.rows.0.values()).filter(|_| has_raft_log(dir))?;
    let checkpoint = content.found.checkpoint.unwrap_or_default();
    let complete = i64::try_from(checkpoint.complete_ms).ok().filter(|ms| *ms > 0);
    if let Some(time) = complete.and_then(|ms| Timestamp::from_millisecond(ms).ok()) {
        if checkpoint.complete_ms < checkpoint.alive_ms {
            note += &format!(", and could store nothing since {time}");
        } else if !content.is_in_use {
            note += &format!(", and has not run since {time}");
        }
    }
    Some(note)
}

/// Returns the part of the note that follows from the `rows` of a member.
pub(super) fn of_member<'a>(mut rows: impl Iterator<Item = &'a Row>) -> Option<String> {
    let position = rows.find_map(raft_position);
    if position.as_ref().is_some_and(|position| position.members.len() == 1) {
        return None;
    }
    let mut note = String::from("the backup is from a member of a cluster, which may be behind the others: ");
    note += &match position {
        Some(RaftPosition { index, .. }) => format!("it has the Raft log up to entry {index}"),
        None => "it has not finished taking over their data".to_owned(),
    };
    Some(note)
}

/// The last entry of the Raft log that some rows contain, and the members at that moment.
#[derive(Debug, Clone)]
pub(crate) struct RaftPosition {
    term: u64,
    pub(crate) index: u64,
    /// Their random numbers, each of which lasts as long as its member's Raft log.
    pub(super) members: BTreeSet<String>,
}

impl RaftPosition {
    /// Orders the entries of one cluster. The term comes first, because after `go-on-alone` the members that were lost
    /// may have entries that the cluster has given up.
    pub(crate) fn entry(&self) -> (u64, u64) {
        (self.term, self.index)
    }

    pub(crate) fn shares_a_member_with(&self, other: &Self) -> bool {
        !self.members.is_disjoint(&other.members)
    }
}

/// Returns the position up to which the rows contain the Raft log. `consensus` stores it as JSON.
pub(super) fn raft_position(row: &Row) -> Option<RaftPosition> {
    let Row::Setting(_, Some(setting)) = row else { return None };
    let Setting::RaftPosition(json) = &**setting else { return None };
    let position: Value = serde_json::from_str(json).ok()?;
    let nodes = position.pointer("/membership/membership/nodes").and_then(Value::as_object);
    Some(RaftPosition {
        term: position.pointer("/last/leader_id/term").and_then(Value::as_u64).unwrap_or_default(),
        index: position.pointer("/last/index")?.as_u64()?,
        members: nodes.into_iter().flat_map(|nodes| nodes.keys().cloned()).collect(),
    })
}
