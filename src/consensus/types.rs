//! Defines which types openraft uses for commands and their outcomes, and gives short names to openraft's own types.

use openraft::{BasicNode, LogId, StorageError, StorageIOError, StoredMembership};

use super::entry::{CommandList, CommandOutcome};
use super::snapshot::Stream;

openraft::declare_raft_types!(
    /// The types that openraft works with. A log entry contains a list of commands, and applying it returns one outcome
    /// for each command.
    pub(super) Config:
        D = CommandList,
        R = Vec<CommandOutcome>,
        SnapshotData = Stream,
);

/// The random number that identifies a node, see [`identity`](super::group::identity).
pub(super) type Id = u64;
pub(super) type Entry = openraft::Entry<Config>;
pub(super) type Position = LogId<Id>;
pub(super) type Membership = StoredMembership<Id, BasicNode>;
pub(super) type Group = openraft::Membership<Id, BasicNode>;
pub(super) type Metrics = openraft::RaftMetrics<Id, BasicNode>;
pub(super) type Fault = StorageError<Id>;
pub(super) type Raft = openraft::Raft<Config>;

/// Creates the error that tells openraft that a write to disk has failed.
pub(super) fn write_fault(text: impl ToString) -> Fault {
    StorageIOError::write(openraft::AnyError::error(text.to_string())).into()
}

/// Creates the error that tells openraft that reading from disk has failed.
pub(super) fn read_fault(text: impl ToString) -> Fault {
    StorageIOError::read(openraft::AnyError::error(text.to_string())).into()
}
