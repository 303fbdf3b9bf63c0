//! Remembers which users have asked for the commands that this node is proposing.
//!
//! The Raft log contains no names. So a node recognizes its own commands by their bytes when it applies them. If two
//! users ask for exactly the same change at the same time, either of them may be named.

use std::sync::{Arc, Weak};

use parking_lot::Mutex;

use super::entry::EncodedCommand;
use crate::commit::Author;

/// A command and the user who waits for it.
pub(super) struct Proposal(EncodedCommand, Arc<str>);

/// The proposals of this node that have a user, the oldest first.
#[derive(Clone, Default)]
pub(super) struct Authors(Arc<Mutex<Vec<Weak<Proposal>>>>);

impl Authors {
    /// Remembers the author of `command` until the result is dropped.
    pub(super) fn remember(&self, command: &EncodedCommand, user: &Arc<str>) -> Arc<Proposal> {
        let proposal = Arc::new(Proposal(command.clone(), user.clone()));
        let mut waiting = self.0.lock();
        waiting.retain(|other| other.strong_count() > 0);
        waiting.push(Arc::downgrade(&proposal));
        proposal
    }

    /// Returns the author of a command that is being applied, and forgets it.
    pub(super) fn take(&self, command: &EncodedCommand) -> Author {
        let mut waiting = self.0.lock();
        let place = waiting.iter().position(|one| one.upgrade().is_some_and(|proposal| proposal.0 == *command))?;
        waiting.remove(place).upgrade().map(|proposal| proposal.1.clone())
    }
}
