//! Remembers checked passwords in a bounded amount of memory.

use std::sync::OnceLock;
use std::sync::atomic::{AtomicU64, Ordering};

/// The number of digests that a [`DigestSet`] can hold. Each digest stands for one checked password and takes 8 bytes,
/// so a set takes 256 KiB.
const SET_SLOTS: usize = 1 << 15;

/// Remembers checked passwords as digests, in a table of fixed size. Each digest has one possible slot, and overwrites
/// an older digest in the same slot. So the table can't grow, however many passwords clients send. A password whose
/// digest was overwritten is checked again.
///
/// The table is only created for the first digest, because most nodes have no logins.
#[derive(Default)]
pub(super) struct DigestSet(OnceLock<Box<[AtomicU64]>>);

impl DigestSet {
    fn slot(&self, digest: u64) -> Option<&AtomicU64> {
        self.0.get()?.get(digest as usize % SET_SLOTS)
    }

    pub(super) fn contains(&self, digest: u64) -> bool {
        // An empty slot holds 0.
        digest != 0 && self.slot(digest).is_some_and(|slot| slot.load(Ordering::Relaxed) == digest)
    }

    pub(super) fn remove(&self, digest: u64) {
        if let Some(slot) = self.slot(digest) {
            let _ = slot.compare_exchange(digest, 0, Ordering::Relaxed, Ordering::Relaxed);
        }
    }

    pub(super) fn insert(&self, digest: u64) {
        self.0.get_or_init(|| (0..SET_SLOTS).map(|_| AtomicU64::new(0)).collect());
        if let Some(slot) = self.slot(digest) {
            slot.store(digest, Ordering::Relaxed);
        }
    }
}
