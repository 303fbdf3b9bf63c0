//! Defines and encodes the messages that the members of the Raft group send to each other.
//!
//! A request consists of the length of its header (u32, big endian), the header in JSON, and a body. The body is only
//! used for parts of a snapshot. A response is JSON.

use std::collections::BTreeSet;

use bytes::Bytes;
use openraft::error::{InstallSnapshotError, RaftError};
use openraft::raft::{
    AppendEntriesRequest, AppendEntriesResponse, InstallSnapshotRequest, InstallSnapshotResponse, VoteRequest,
    VoteResponse,
};
use serde::{Deserialize, Serialize};

use super::entry::{CommandOutcome, EncodedCommand, commands_in};
use super::group::Lineage;
use super::outcomes::EntryOutcomes;
use super::types::{Config, Id, Position};
use crate::error::{Error, Result};
use crate::model::format;

/// Name of the Raft group. It is the same as in Nacos.
pub(crate) const GROUP: &str = "naming_persistent_service";

/// A request to another member of the Raft group, with information about its sender.
#[derive(Serialize, Deserialize)]
pub(super) struct Envelope {
    /// Name of the Raft group, see [`GROUP`].
    pub(super) group: String,
    /// HTTP address of the sender.
    pub(super) from: String,
    /// Number that identifies the sender.
    pub(super) id: Id,
    /// Number of the member that has to answer, or `None` if any node may answer. The number is needed because another
    /// node may have taken over the address of that member.
    pub(super) to: Option<Id>,
    /// Identifies the Raft group that the sender belongs to.
    pub(super) lineage: Lineage,
    /// The request itself.
    #[serde(rename = "ask")]
    pub(super) request: Request,
}

#[derive(Serialize, Deserialize)]
pub(super) enum Request {
    Append(AppendEntriesRequest<Config>),
    Vote(VoteRequest<Id>),
    Snapshot(InstallSnapshotRequest<Config>),
    /// Asks the leader to append a command to the Raft log.
    Propose(EncodedCommand),
    /// Asks the leader for the index of the latest committed log entry. A node that has applied this entry has no
    /// outdated data.
    ReadIndex,
    /// Asks a node which Raft group it belongs to.
    #[serde(rename = "Standing")]
    GroupStatus,
    /// Asks a member for the outcomes of the log entry with this index.
    Outcomes(u64),
    /// Asks a node for the fingerprints of its persistent data, see `consent`.
    Fingerprints,
}

#[derive(Debug, Serialize, Deserialize)]
pub(super) enum Response {
    Append(Result<AppendEntriesResponse<Id>, RaftError<Id>>),
    Vote(Result<VoteResponse<Id>, RaftError<Id>>),
    Snapshot(Result<InstallSnapshotResponse<Id>, RaftError<Id, InstallSnapshotError>>),
    /// The command was committed, which means that a majority of the members has stored it. Contains its outcome and
    /// the index of its log entry.
    Agreed(CommandOutcome, u64),
    /// The receiver is not the leader.
    NotLeader,
    /// It is unknown whether the command will take effect. The text says why.
    Undecided(String),
    /// The leader refuses the command, because too many commands are waiting.
    Busy,
    ReadIndex(Option<u64>),
    #[serde(rename = "Standing")]
    GroupStatus(GroupStatus),
    /// The request was meant for another node, which had this address before.
    AnotherId,
    /// The receiver refuses the request, because the sender belongs to another Raft group. A sender that runs on a copy
    /// of another member's data folder gets the same answer.
    AnotherGroup,
    /// The receiver is stopping, or can't write its Raft log.
    Closed,
    /// Contains `None` if the receiver hasn't applied the entry yet, or no longer remembers it.
    Outcomes(Option<EntryOutcomes>),
    Fingerprints(BTreeSet<u64>),
}

/// Information that a node gives other nodes about itself and its Raft group.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(super) struct GroupStatus {
    pub(super) id: Id,
    /// The address that the node has chosen at its start.
    pub(super) address: String,
    /// Identifies the Raft group that the node belongs to.
    pub(super) lineage: Lineage,
    /// Position of the last entry in the node's Raft log. `None` means that the node has no data of a group yet.
    pub(super) last: Option<Position>,
    /// Numbers of the members that vote in the Raft group, as far as the node knows.
    pub(super) voters: BTreeSet<Id>,
    /// Number of persistent instances, settings and other data that Raft replicates. If the cluster has no Raft group
    /// yet, the first one starts with the data of the node that has the greatest number. A node that is in a group
    /// sends 0.
    pub(super) rows: u64,
    /// How many of these rows the node must not give up. They count first. Release 0.8.0 doesn't say.
    pub(super) own_rows: Option<u64>,
    /// Sorted addresses of all nacre nodes that the sender of this status has in its list of cluster members, and its own.
    pub(super) members: Vec<String>,
    /// Whether its list doesn't really name it.
    pub(super) omits_itself: bool,
    /// Whether its list is empty at present, so that `members` are from an earlier one or from its log.
    pub(super) has_empty_list: bool,
    /// The addresses of all nacre nodes that it takes for members, also unlisted ones.
    pub(super) peers: Vec<String>,
    /// Whether it still waits for its first copy of the ephemeral instances.
    pub(super) lacks_instances: bool,
    /// Whether the sender of this status is about to stop, see [`step_aside`](super::Consensus::step_aside).
    #[serde(rename = "leaves")]
    pub(super) is_leaving: bool,
    /// Whether the node is a working leader or hears one. It then supports no election.
    pub(super) is_led: bool,
    /// Whether the node's disk is full or hangs.
    pub(super) cannot_store: bool,
    /// Whether the node has not caught up since its start, so that its disk may be an older copy.
    pub(super) may_be_outdated: bool,
}

impl GroupStatus {
    pub(super) fn has_own_rows(&self) -> bool {
        self.own_rows > Some(0)
    }

    /// Returns the addresses that the node's list asks for, unless that is empty.
    pub(super) fn ballot(&self) -> Option<BTreeSet<String>> {
        let is_named = |member: &&String| !self.omits_itself || self.address != **member;
        let named: BTreeSet<String> = self.members.iter().filter(is_named).cloned().collect();
        if self.has_empty_list || named.is_empty() { None } else { Some(named) }
    }

    /// Whether the node takes the one at `address` for a member.
    pub(super) fn talks_to(&self, address: &str) -> bool {
        self.members.iter().chain(&self.peers).any(|member| member == address)
    }
}

impl Response {
    pub(super) fn encode(&self) -> Result<Bytes> {
        serde_json::to_vec(self).map(Bytes::from).map_err(|fault| unencodable(&fault))
    }
}

fn unencodable(fault: &serde_json::Error) -> Error {
    Error::Refused(format!("can't encode a Raft message: {fault}"))
}

impl Envelope {
    /// Encodes the request as bytes for a message. Fails if the request can't be represented in JSON.
    pub(super) fn encode(mut self) -> Result<Bytes> {
        let tail = match &mut self.request {
            Request::Snapshot(chunk) => std::mem::take(&mut chunk.data),
            _ => Vec::new(),
        };
        let head = serde_json::to_vec(&self).map_err(|fault| unencodable(&fault))?;
        let mut bytes = Vec::with_capacity(4 + head.len() + tail.len());
        bytes.extend((head.len() as u32).to_be_bytes());
        bytes.extend(head);
        bytes.extend(tail);
        Ok(bytes.into())
    }

    /// Decodes a request.
    ///
    /// # Errors
    /// [`Error::Input`] if the bytes are not a request to this Raft group, or bring data of a later format level.
    pub(super) fn decode(bytes: &[u8]) -> Result<Self> {
        let wrong = || Error::Input("this is not a Raft message".into());
        let (length, rest) = bytes.split_first_chunk::<4>().ok_or_else(wrong)?;
        let (head, tail) = rest.split_at_checked(u32::from_be_bytes(*length) as usize).ok_or_else(wrong)?;
        let mut envelope: Self = serde_json::from_slice(head).map_err(|_| wrong())?;
        if envelope.group != GROUP {
            return Err(Error::Input(format!("this node has no Raft group {}", envelope.group)));
        }
        match &mut envelope.request {
            Request::Snapshot(chunk) => chunk.data = tail.to_vec(),
            _ if !tail.is_empty() => return Err(wrong()),
            _ => {}
        }
        if !envelope.request.is_readable() {
            let known = format::KNOWN;
            return Err(Error::Input(format!(
                "this node knows the format levels up to {known} and can't read these data"
            )));
        }
        Ok(envelope)
    }
}

impl Request {
    /// Whether this node can read the data that a leader asks it to store. Other data would stop its next start.
    fn is_readable(&self) -> bool {
        match self {
            Self::Append(request) => commands_in(&request.entries).all(|command| command.command().is_ok()),
            Self::Snapshot(chunk) => chunk.offset > 0 || chunk.data.first().is_none_or(|level| *level <= format::KNOWN),
            Self::Vote(_)
            | Self::Propose(_)
            | Self::ReadIndex
            | Self::GroupStatus
            | Self::Outcomes(_)
            | Self::Fingerprints => true,
        }
    }
}
