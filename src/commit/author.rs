//! Names the user behind a command, who is called its *author*.
//!
//! The name travels beside the command to the log and to the events of the console. It is never stored or replicated.

use std::borrow::Cow;
use std::sync::Arc;

use super::{Commit, Listener};
use crate::registry::Change;

/// The user who has asked for a command. It is `None` if the caller has no login, or if no request caused the command.
pub(crate) type Author = Option<Arc<str>>;

/// A [`Listener`] that also gets the author of each change. Both slices have the same length.
pub(crate) type Observer = Box<dyn Fn(&[Change], &[Author]) + Send>;

pub(super) fn ignoring_authors(listener: Listener) -> Observer {
    Box::new(move |changes, _| listener(changes))
}

impl Commit {
    /// Returns a handle whose commands have `user` as their author.
    pub(crate) fn by(&self, user: Option<&Arc<str>>) -> Cow<'_, Self> {
        user.map_or(Cow::Borrowed(self), |user| Cow::Owned(Self { author: Some(user.clone()), ..self.clone() }))
    }
}
