//! Divides the capacity of a disk among the live data, their copy, and what is outdated. This is only arithmetic.
//!
//! The folder consists of equal *shares*, and the live data must fit into one:
//!
//! ```text
//!  | live rows | outdated rows | the next copy | snapshot | Raft log |
//!  |<----------- a single node: 3 ----------->|
//!  |<------------------------- a member: 5 ------------------------->|
//! ```

use serde::{Deserialize, Serialize};

/// A folder takes at most its shares of the live data, plus this many bytes. On a small disk, it is a quarter.
const BASE_BYTES: u64 = 100 << 20;
/// The shares of the store, and those that a member has in addition.
const SHARES: (u64, u64) = (3, 2);
/// No allowance is smaller than this, and a copy leaves this many bytes free.
pub(super) const LEAST_BYTES: u64 = 2 << 20;
/// The journal grows to at most this part of the capacity.
const JOURNAL_PART: u64 = 4;

/// How much of an allowance may be used, in percent.
pub(crate) mod strain {
    /// A compaction begins.
    pub(crate) const COMPACT: u64 = 50;
    /// Publications wait.
    pub(crate) const WAIT: u64 = 75;
    /// All entries of the Raft log wait.
    pub(crate) const STOP: u64 = 95;
}

/// The size of the live rows in bytes.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Live {
    /// Current texts and variants, as the quota counts them.
    pub(crate) texts: u64,
    pub(crate) history: u64,
    /// Instances, services, subscriptions and settings.
    pub(crate) others: u64,
}

impl Live {
    pub(crate) fn all(self) -> u64 {
        self.texts + self.history + self.others
    }
}

/// How many bytes of live data a disk can carry. Members tell each other.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct DiskLimits {
    /// Configurations grow up to this size of all live data.
    pub(crate) planned: u64,
    /// Above this size, a compaction might not fit any more.
    pub(crate) most: u64,
    #[serde(default)]
    pub(crate) fullness: Fullness,
}

/// Says whether the next compaction fits into the free space, from the best to the worst.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) enum Fullness {
    #[default]
    Fits,
    /// It doesn't, so nothing may grow.
    Tight,
    /// The rest of the space is saved for removals and for the instances that exist.
    Full,
}

/// What limits the size of the folder.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Bound {
    /// Only the capacity of the disk.
    Disk,
    /// Also the size of the live data, so that a large disk isn't filled needlessly.
    Data,
}

/// One measurement of a data folder. All sizes are in bytes.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Survey {
    pub(crate) live: Live,
    /// The files of the store.
    pub(in crate::store) store: u64,
    /// The part of `store` that belongs to an unfinished compaction.
    pub(in crate::store) copy: u64,
    /// Whether the operator has allowed a longer log than the default settings do.
    pub(in crate::store) is_lavish: bool,
    /// What the store, the Raft log and the snapshots take of the disk.
    pub(crate) used: u64,
    /// The damaged files that earlier starts have kept.
    pub(crate) kept: u64,
    /// The files of the journal.
    pub(crate) journal: u64,
    /// The part of `used` that belongs to replaced snapshots that are still being sent to other members.
    pub(super) unnamed: u64,
    pub(super) free: u64,
    pub(super) is_member: bool,
    pub(super) snapshot: u64,
}

/// Returns the size of the file that a compaction makes of rows. A test measures it.
pub(in crate::store) fn on_disk(row_bytes: u64) -> u64 {
    row_bytes + row_bytes / 7
}

impl Survey {
    /// Returns the node's own files plus the free space.
    pub(crate) fn capacity(&self) -> u64 {
        self.used + self.kept + self.journal + self.free
    }

    /// Returns the capacity that carries this many bytes of live data.
    pub(crate) fn capacity_for(&self, live: u64) -> u64 {
        let shares = live * self.shares();
        shares + BASE_BYTES.min(shares / 3)
    }

    fn shares(&self) -> u64 {
        if self.is_member { SHARES.0 + SHARES.1 } else { SHARES.0 }
    }

    fn share(&self, bound: Bound) -> u64 {
        let of_disk = (self.used - self.unnamed + self.free) / self.shares();
        if bound == Bound::Disk || self.is_lavish {
            return of_disk;
        }
        of_disk.min(self.live.all() + BASE_BYTES / self.shares())
    }

    /// Returns the capacity without the journal and the kept files, which never make way for other data.
    pub(crate) fn capacity_of_store(&self) -> u64 {
        self.used + self.free
    }

    pub(super) fn limits(&self) -> DiskLimits {
        let capacity = self.capacity_of_store();
        let planned = (capacity - BASE_BYTES.min(capacity / 4)) / self.shares();
        let fullness = match (Self { free: self.free + self.unnamed, ..*self }).can_compact() {
            true => Fullness::Fits,
            false if self.is_nearly_full() => Fullness::Full,
            false => Fullness::Tight,
        };
        DiskLimits { planned, most: planned + planned / 8, fullness }
    }

    pub(super) fn left_for_journal(&self, live: u64) -> u64 {
        let capacity = self.capacity_of_store() + self.journal;
        capacity.saturating_sub(self.capacity_for(live)).min(capacity / JOURNAL_PART)
    }

    /// Returns how many of the `free` bytes a backup on this disk may take, if the others have `taken` so many. Backups
    /// get at most half of the disk, and leave space for a compaction and for the live data to double.
    pub(crate) fn left_for_backups(&self, free: u64, taken: u64) -> u64 {
        let (live, half) = (self.live.all(), free.saturating_add(self.used + taken) / 2);
        let needed = self.capacity_for(2 * live).saturating_sub(self.used).max(2 * on_disk(live)) + 2 * LEAST_BYTES;
        free.saturating_sub(needed).min(half.saturating_sub(taken))
    }

    /// Returns how much of the unfinished compaction is done.
    fn copied(&self) -> u64 {
        self.copy.min(on_disk(self.live.all()))
    }

    /// Whether the rest of a compaction fits.
    pub(crate) fn can_compact(&self) -> bool {
        on_disk(self.live.all()) - self.copied() + LEAST_BYTES <= self.free
    }

    pub(crate) fn can_make_snapshot(&self) -> bool {
        self.live.all() + LEAST_BYTES <= self.free
    }

    /// Whether the little space that is left has to be saved for registrations.
    pub(crate) fn is_nearly_full(&self) -> bool {
        self.free < (self.capacity() / 10).clamp(LEAST_BYTES, BASE_BYTES)
    }

    /// Whether there is no space to save any more. Some file systems report a few blocks that no file gets.
    pub(crate) fn is_exhausted(&self) -> bool {
        self.free < LEAST_BYTES / 16
    }

    /// Returns how many bytes of outdated rows the store may have.
    pub(crate) fn store_allowance(&self, bound: Bound) -> u64 {
        let live = self.live.all();
        (SHARES.0 * self.share(bound)).saturating_sub(2 * on_disk(live)).max(live / 8 + LEAST_BYTES)
    }

    /// Returns the size of the store's files at which a compaction begins at the latest.
    pub(crate) fn compacted_at(&self) -> u64 {
        on_disk(self.live.all()) + self.store_allowance(Bound::Data) * strain::COMPACT / 100
    }

    pub(in crate::store) fn store_strain(&self, bound: Bound) -> u64 {
        self.store.saturating_sub(self.copied() + on_disk(self.live.all())) * 100 / self.store_allowance(bound)
    }

    /// Returns how many bytes the Raft log may take.
    pub(crate) fn log_allowance(&self, bound: Bound) -> u64 {
        let live = self.live.all();
        (SHARES.1 * self.share(bound)).saturating_sub(self.snapshot.max(live)).max(live / 2 + LEAST_BYTES)
    }

    pub(super) fn log_strain(&self, bound: Bound, log_bytes: u64) -> u64 {
        log_bytes * 100 / self.log_allowance(bound)
    }

    /// Whether the snapshot takes more than Raft's shares, because most of its rows have been removed since.
    pub(crate) fn is_snapshot_outdated(&self) -> bool {
        self.snapshot > SHARES.1 * self.share(Bound::Data).max(self.live.all() + LEAST_BYTES)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MIB: u64 = 1 << 20;

    fn survey(capacity: u64, is_member: bool, history: u64, store: u64) -> Survey {
        let live = Live { texts: MIB, history, others: 0 };
        Survey { live, store, used: store, free: capacity - store, is_member, ..Survey::default() }
    }

    #[test]
    fn the_allowances_and_a_copy_fit_into_the_disk_and_into_the_formula() {
        for (capacity, is_member) in
            [32, 64, 1024, 100_000].into_iter().flat_map(|mib| [(mib * MIB, false), (mib * MIB, true)])
        {
            let empty = survey(capacity, is_member, 0, 0);
            let limits = empty.limits();
            assert!(empty.capacity_for(limits.planned).abs_diff(capacity) < 10, "{empty:?}");
            for live in [MIB, limits.planned / 2, limits.planned, limits.most] {
                let survey = survey(capacity, is_member, live - MIB, 0);
                let raft = if is_member { live + survey.log_allowance(Bound::Data) } else { 0 };
                let peak = 2 * on_disk(live) + survey.store_allowance(Bound::Data) + raft;
                assert!(peak <= capacity && peak <= survey.shares() * live + BASE_BYTES, "{peak} of {survey:?}");
            }
        }
    }

    #[test]
    fn a_compaction_has_to_fit_beside_the_history_the_journal_and_the_kept_files() {
        for (store, expected) in [(500, Fullness::Fits), (800, Fullness::Tight), (1000, Fullness::Full)] {
            let bare = survey(1024 * MIB, false, 250 * MIB, store * MIB);
            let crowded = Survey { journal: 256 * MIB, kept: 500 * MIB, ..bare };
            assert_eq!((crowded.limits(), bare.limits().fullness), (bare.limits(), expected));
            assert_eq!(crowded.can_compact(), expected == Fullness::Fits);
        }
    }

    #[test]
    fn an_interrupted_compaction_only_needs_room_for_its_rest() {
        let full = survey(1024 * MIB, false, 300 * MIB, 800 * MIB);
        let interrupted = Survey { copy: 300 * MIB, ..full };
        assert!(!full.can_compact() && interrupted.can_compact());
        assert!(interrupted.store_strain(Bound::Disk) < strain::WAIT && full.store_strain(Bound::Disk) > 100);
    }
}
