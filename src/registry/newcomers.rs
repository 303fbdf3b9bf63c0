//! Passes the keys of newly added ephemeral instances to the one reader that asks for them, whichever transport or peer
//! they have come by. Usually nobody asks, and nothing is kept.

use parking_lot::Mutex;

use crate::model::InstanceKey;

/// `None` while the reader wants no keys.
#[derive(Default)]
pub(crate) struct Newcomers(Mutex<Option<Vec<InstanceKey>>>);

impl Newcomers {
    /// Only reads `added` if the keys are wanted.
    pub(crate) fn note(&self, added: impl Iterator<Item = InstanceKey>) {
        if let Some(keys) = &mut *self.0.lock() {
            keys.extend(added.filter(|key| key.ephemeral));
        }
    }

    /// Returns the keys that have been noted. Further ones are only noted if the reader `wants_more`.
    pub(crate) fn take(&self, wants_more: bool) -> Vec<InstanceKey> {
        std::mem::replace(&mut *self.0.lock(), wants_more.then(Vec::new)).unwrap_or_default()
    }
}
