//! Remembers the hashes of things that are gone, within a bound.

use foldhash::HashSet;

/// At least this many hashes are remembered, and at most twice as many.
const REMEMBERED: usize = 50_000;

#[derive(Default)]
pub(super) struct Traces {
    recent: HashSet<u64>,
    older: HashSet<u64>,
}

impl Traces {
    pub(super) fn note(&mut self, hash: u64) {
        if self.recent.len() >= REMEMBERED {
            self.older = std::mem::take(&mut self.recent);
        }
        self.recent.insert(hash);
    }

    pub(super) fn has(&self, hash: u64) -> bool {
        self.recent.contains(&hash) || self.older.contains(&hash)
    }
}
