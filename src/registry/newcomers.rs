//! Passes the keys of the instances that applications have added to the one reader that asks for them, whichever transport
//! or peer they have come by. Usually nobody asks, and nothing is kept.

use parking_lot::Mutex;

use super::{Service, Slot};
use crate::model::InstanceKey;

/// `None` while the reader wants no keys.
#[derive(Default)]
pub(crate) struct Newcomers(Mutex<Option<Vec<InstanceKey>>>);

impl Newcomers {
    /// Notes an instance that has been added, unless no client library has registered it. An operator's registration
    /// doesn't show that a process runs at that address.
    pub(crate) fn note(&self, service: &Service, slot: &Slot) {
        if let Some(keys) = &mut *self.0.lock()
            && slot.with(|added| added.connected_client().is_some() || added.version.is_of_client())
        {
            keys.push(slot.key(service.key()));
        }
    }

    /// Returns the keys that have been noted. Further ones are only noted if the reader `wants_more`.
    pub(crate) fn take(&self, wants_more: bool) -> Vec<InstanceKey> {
        std::mem::replace(&mut *self.0.lock(), wants_more.then(Vec::new)).unwrap_or_default()
    }
}
