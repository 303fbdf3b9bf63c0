//! Decides when a snapshot is made, and how much of the Raft log is kept after it.
//!
//! A snapshot writes all data, so it has to wait until the log has grown by a fixed share of the previous snapshot.
//! The bytes written for snapshots then grow with the changes, and not with the data. The share can't be large, because
//! the log is kept in memory. On a small disk, the allowance of the log can ask for a snapshot earlier (`store::budget`).

use std::sync::Weak;
use std::sync::atomic::Ordering;
use std::time::Duration;

use tokio::time::Instant;

use crate::consensus::{Inner, Options};
use crate::store::budget::Bound;

/// A snapshot is at most this many times as large as the log entries that justify the next one.
const SNAPSHOT_FACTOR: u64 = 3;
/// An entry counts with this many bytes in addition to its commands, for its position and its place in memory.
const ENTRY_BYTES: usize = 200;

/// A snapshot is due when the entries after the previous one take this many percent of the log's allowance.
const DUE_PERCENT: u64 = 40;
/// While a member catches up, the leader makes no snapshot before its log takes this many percent of the allowance.
const PATIENT_PERCENT: u64 = 65;
/// The entries that stay after a snapshot have at most this part of the log's allowance.
const KEPT_PART: u64 = 16;

/// The index of a log entry, and the size of its commands in bytes.
type Size = (u64, usize);

/// Starts snapshots and deletes old log entries until the node stops. The log is checked after each `pause`.
pub(in crate::consensus) async fn limit_log(inner: Weak<Inner>, pause: Duration) {
    let (mut snapshot_at, mut checked) = (Instant::now(), None);
    loop {
        tokio::time::sleep(pause).await;
        let Some(inner) = inner.upgrade().filter(|inner| !inner.stopped.load(Ordering::Acquire)) else { return };
        let (options, metrics) = (&inner.options, inner.metrics().await);
        let is_late = snapshot_at.elapsed() >= Duration::from_millis(options.snapshot_interval_ms);
        let (budget, survey) = (inner.base.raft_log.budget(), inner.base.raft_log.budget().survey());
        let is_possible =
            budget.try_turn_for_snapshot().is_some() && survey.is_none_or(|survey| survey.can_make_snapshot());
        let is_patient = budget.has_straggler.load(Ordering::Relaxed) && metrics.current_leader == Some(metrics.id);
        let is_outdated = survey.is_some_and(|survey| survey.is_snapshot_outdated());
        let allowance = survey.map_or(u64::MAX, |survey| survey.log_allowance(Bound::Data));
        let state = Some((
            metrics.last_log_index,
            metrics.last_applied,
            metrics.snapshot,
            metrics.purged,
            [is_late, is_possible, is_patient, is_outdated],
        ));
        if std::mem::replace(&mut checked, state) == state {
            continue;
        }
        let kept = inner.base.raft_log.snapshots().latest();
        let (upto, snapshot_bytes) = kept.map_or((None, 0), |kept| (kept.meta.last_log_id, kept.body.size()));
        let mut sizes = inner.running.read().await.log.sizes();
        budget.log_bytes.store(on_disk(&sizes), Ordering::Relaxed);
        sizes.retain(|(index, _)| metrics.last_applied.is_some_and(|applied| *index <= applied.index));
        let contained = sizes.partition_point(|(index, _)| upto.is_some_and(|upto| *index <= upto.index));
        let (old, new) = sizes.split_at(contained);
        // The triggers only fail when Raft has stopped, which is reported elsewhere.
        let raft = inner.raft().await;
        if let Some(index) = last_to_delete(old, (options.snapshot_bytes as u64).min(allowance / KEPT_PART)) {
            let _ = raft.trigger().purge_log(index).await;
        }
        let is_needed = !new.is_empty() && (is_outdated || on_disk(new) >= allowance / 100 * DUE_PERCENT);
        let waits = is_patient && on_disk(&sizes) < allowance / 100 * PATIENT_PERCENT;
        if is_possible && !waits && (is_needed || is_due(options, new, snapshot_bytes, is_late)) {
            snapshot_at = Instant::now();
            let _ = raft.trigger().snapshot().await;
        }
    }
}

/// Returns about how many bytes entries take in the files of the log, where their commands are in Base64.
fn on_disk(entries: &[Size]) -> u64 {
    entries.iter().map(|(_, bytes)| (bytes + bytes / 2 + 2 * ENTRY_BYTES) as u64).sum()
}

/// Whether the entries `new`, which follow a snapshot of `snapshot_bytes`, justify another one.
fn is_due(options: &Options, new: &[Size], snapshot_bytes: u64, is_late: bool) -> bool {
    let bytes: usize = new.iter().map(|(_, bytes)| bytes + ENTRY_BYTES).sum();
    let is_wanted = is_late || bytes >= options.snapshot_bytes || new.len() as u64 >= options.snapshot_entries;
    let is_cheap = snapshot_bytes <= (bytes as u64 * SNAPSHOT_FACTOR).max(options.snapshot_bytes as u64);
    !new.is_empty() && is_wanted && is_cheap
}

/// Returns the last entry to delete among those that the snapshot contains. The newest ones stay, so that a member that
/// is a little behind needs no snapshot. openraft limits their number, and `limit` is for their bytes.
fn last_to_delete(old: &[Size], limit: u64) -> Option<u64> {
    let mut kept_bytes = 0;
    for (index, bytes) in old.iter().rev() {
        kept_bytes += *bytes as u64;
        if kept_bytes > limit {
            return Some(*index);
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    const MIB: usize = 1 << 20;

    #[test]
    fn snapshots_write_a_fixed_multiple_of_growing_data() {
        let (mut new, mut snapshot_bytes, mut written) = (Vec::new(), 0, 0);
        for index in 1..=1_000 {
            let data_bytes = index * MIB as u64;
            new.push((index, MIB));
            if is_due(&Options::new(""), &new, snapshot_bytes, false) {
                (new, snapshot_bytes, written) = (Vec::new(), data_bytes, written + data_bytes);
            }
            assert!(written <= 4 * data_bytes && new.len() as u64 <= 4 + index / 4, "entry {index}");
        }
    }

    #[test]
    fn time_and_small_entries_only_renew_a_small_snapshot() {
        let options = Options::new("");
        for (new, is_late) in [(vec![(1, 100)], true), (vec![(1, 100); 5_000], false)] {
            assert!(is_due(&options, &new, 1 << 20, is_late));
            assert!(!is_due(&options, &new, 100 << 20, is_late));
        }
        assert!(!is_due(&options, &[], 0, true));
    }

    #[test]
    fn only_the_newest_entries_of_a_snapshot_stay() {
        let old: Vec<Size> = (1..=10).map(|index| (index, MIB)).collect();
        assert_eq!(last_to_delete(&old, 4 << 20), Some(6));
        assert_eq!(last_to_delete(&old[6..], 4 << 20), None);
    }
}
