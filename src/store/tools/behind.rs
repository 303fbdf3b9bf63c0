//! Says why the backup of a member of a cluster may lack changes that the cluster has acknowledged.
//!
//! Only the leader can confirm that a member is current, and the tools read nothing but its folder. A member that is cut
//! off looks like any other there. So every backup of a member gets the note, with the facts by which an operator can
//! compare it with those of the other members.

use std::path::Path;

use jiff::Timestamp;
use serde_json::Value;

use super::reading::StoreContent;
use crate::model::Row;
use crate::model::settings::Setting;
use crate::store::datadir::layout::RAFT_LOG;

/// Returns the note for a backup of `content`, which was read from `dir`. A node without other members gets none.
pub(super) fn note(dir: &Path, content: &StoreContent) -> Option<String> {
    let mut note = of_member(content.rows.0.values()).filter(|_| dir.join(RAFT_LOG).exists())?;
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
    let position = rows.find_map(position).unwrap_or_default();
    let nodes = position.pointer("/membership/membership/nodes").and_then(Value::as_object);
    if nodes.is_some_and(|nodes| nodes.len() == 1) {
        return None;
    }
    let mut note = String::from("the backup is from a member of a cluster, which may be behind the others: ");
    note += &match position.pointer("/last/index").and_then(Value::as_u64) {
        Some(index) => format!("it has the Raft log up to entry {index}"),
        None => "it has not finished taking over their data".to_owned(),
    };
    Some(note)
}

/// Returns the position up to which the rows contain the Raft log. `consensus` stores it as JSON.
fn position(row: &Row) -> Option<Value> {
    let Row::Setting(_, Some(setting)) = row else { return None };
    let Setting::RaftPosition(json) = &**setting else { return None };
    serde_json::from_str(json).ok()
}
