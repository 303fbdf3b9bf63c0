//! Names who has asked for a command, which is called its *author*.
//!
//! The author travels beside the command to the log and to the journal. The store never has it.

use super::Commit;
use crate::model::configuration::Signature;

/// Who has asked for a command, from where and when. It is `None` if no request caused the command.
pub(crate) type Author = Option<Signature>;

impl Commit {
    /// Returns a handle whose commands have this author.
    pub(crate) fn by(&self, author: Author) -> Self {
        Self { author, ..self.clone() }
    }
}
