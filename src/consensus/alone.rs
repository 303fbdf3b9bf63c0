//! Lets one node continue alone after the majority of its Raft group is lost for good. This is like
//! `--force-new-cluster` in etcd.
//!
//! The operator runs a command on the stopped node, which changes the node's Raft log in two ways. The log gets the
//! identity of a new group that succeeds the old one. It also gets one more entry, which makes this node the only
//! voter. When the node starts, it therefore becomes the leader, and all entries in its log count as committed. When
//! the old members come back, they notice the new group and join it if it lists them.
//!
//! A [dismissed](super::dismissal) node has outdated data. Its new group succeeds none, so that it replaces nobody's.

use std::collections::BTreeMap;
use std::path::Path;

use openraft::{BasicNode, CommittedLeaderId, EntryPayload, Vote};

use super::FOLDER;
use super::group::Lineage;
use super::log::{DISMISSED_BY, ID, LINEAGE, State, VOTE, check_format, json, record};
use super::types::{Entry, Fault, Id, Position};
use crate::error::{Error, Result};
use crate::model::Durability;
use crate::os::clock::wall_now_ms;
use crate::store::raft_log::{RaftLog, RaftLogUpdate};
use crate::store::upgrade;

/// Makes a stopped node the only voter of a new Raft group, which succeeds the node's old group. `data` is the data
/// folder of the node. Returns a message for the operator.
///
/// # Errors
/// [`Error::Setup`] if the node is running, has never been in a group, or its log can't be written.
pub(crate) fn go_on_alone(data: &Path) -> Result<String> {
    let dir = data.join(FOLDER);
    let none = || {
        Error::Setup(format!("there is no Raft log in {}, so this node has never been in a cluster", data.display()))
    };
    if !dir.is_dir() {
        return Err(none());
    }
    check_format(data)?;
    upgrade::run(data, &|_| {})?;
    let mut raft_log = RaftLog::open(&dir, Durability::Synced, wall_now_ms())?;
    let others = if is_dismissed(&raft_log)? {
        "its cluster had gone on without it, so it begins a new one, which only nodes with empty data folders join"
    } else {
        "other members join it when they come back, if it lists them; persistent data that only they have are lost"
    };
    let last = succeed(&mut raft_log)?.ok_or_else(none)?;
    Ok(format!(
        "this node goes on alone with all data up to entry {} of term {}; start it now\n{others}\n",
        last.index, last.leader_id.term
    ))
}

fn is_dismissed(raft_log: &RaftLog) -> Result<bool> {
    Ok(record::<Lineage>(raft_log.content(), DISMISSED_BY)?.is_some())
}

/// Changes the Raft log so that it belongs to a new group whose only voter is this node. Returns the position of the
/// last entry before this change, or `None` if the log is empty.
pub(super) fn succeed(raft_log: &mut RaftLog) -> Result<Option<Position>> {
    let state = State::read(raft_log.content())?;
    let (Some(id), Some(last)) = (record::<Id>(raft_log.content(), ID)?, state.last()) else { return Ok(None) };
    let term = state.vote.map_or(0, |vote| vote.leader_id.term).max(last.leader_id.term) + 1;
    let log_id = Position::new(CommittedLeaderId::new(term, id), last.index + 1);
    // The address of this node stays blank here. The node fills it in when it starts.
    let voters = openraft::Membership::new(vec![[id].into()], BTreeMap::from([(id, BasicNode::default())]));
    let entry = Entry { log_id, payload: EntryPayload::Membership(voters) };
    let failed = |fault: Fault| Error::Setup(format!("can't change the Raft log: {fault}"));
    let predecessor = if is_dismissed(raft_log)? { Lineage::default() } else { state.lineage };
    let records = vec![
        (LINEAGE, json(&predecessor.successor()?).map_err(failed)?),
        (DISMISSED_BY, json(&None::<Lineage>).map_err(failed)?),
        (VOTE, json(&Vote::new(term, id)).map_err(failed)?),
    ];
    let put = vec![(log_id.index, json(&entry).map_err(failed)?)];
    let written = raft_log.write(RaftLogUpdate { put, records, ..RaftLogUpdate::default() });
    written.map_err(|reason| Error::Setup(format!("can't write the Raft log: {reason}")))?;
    Ok(Some(last))
}
