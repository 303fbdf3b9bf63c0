//! Tests of the log alone: which batches are valid after failures and power cuts.

use super::*;
use crate::store::wal::WalReport;

/// Opens the log in `dir` and makes it writable. Also returns the batches that it contained.
fn begin(dir: &Path) -> (Wal, WalReport, BTreeMap<u64, String>) {
    let mut batches = BTreeMap::new();
    let mut take = |batch, bytes: &[u8]| {
        batches.insert(batch, String::from_utf8_lossy(bytes).into_owned());
        Ok(())
    };
    let (mut log, found) = Wal::open(dir, |folder| wal::read(folder, &mut take)).unwrap();
    log.begin_generation().unwrap();
    (log, found, batches)
}

fn texts(dir: &Path) -> Vec<String> {
    let left = image(dir);
    let (_, found, batches) = begin(left.path());
    assert_eq!(found.damage, [""; 0]);
    batches.into_values().collect()
}

fn settle(log: &mut Wal, batch: &str) {
    log.append([batch.as_bytes()]).unwrap();
    log.sync().unwrap();
}

/// Creates a log in a temporary folder, in which these `batches` are durable.
fn log_with(batches: &[&str]) -> (TempDir, Wal) {
    let dir = tempfile::tempdir().unwrap();
    let (mut log, ..) = begin(dir.path());
    batches.iter().for_each(|batch| settle(&mut log, batch));
    (dir, log)
}

/// sled reuses places in its file. After a power cut the reused place may have its new content while the end of the
/// file, to which the old content was moved, is missing.
#[test]
fn what_was_synced_survives_a_power_cut_during_a_copy() {
    for run in 0..4 {
        let (dir, mut log) = log_with(&[]);
        let count = 100 + run * 37;
        (0..count).for_each(|at| settle(&mut log, &"a".repeat(300 + at * 97 % 3_000)));
        log.sync_tail();
        let before = image(dir.path());
        let mut length = fs::metadata(dir.path().join("store-000001/db")).unwrap().len();
        let filler = vec![b'c'; 6_532];
        for turn in 0..20 {
            // Two turns of this loop write as many bytes as nacre writes at most without a sync. After a power cut the
            // file may therefore have the length from up to two turns ago.
            if turn % 2 == 0 {
                length = fs::metadata(dir.path().join("store-000001/db")).unwrap().len();
            }
            log.append((0..40).map(|_| &filler[..])).unwrap();
            log.flush().unwrap();
            let left = image(before.path());
            let file = left.path().join("store-000001/db");
            fs::copy(dir.path().join("store-000001/db"), &file).unwrap();
            fs::File::options().write(true).open(&file).unwrap().set_len(length).unwrap();
            let (_, found, batches) = begin(left.path());
            let there = (1..=count as u64).filter(|batch| batches.contains_key(batch)).count();
            assert_eq!((there, found.damage), (count, vec![]), "run {run}, turn {turn}");
        }
    }
}

#[test]
fn a_refused_batch_does_not_count_even_if_nothing_is_written_after_it() {
    for is_first in [false, true] {
        let (dir, mut log) = log_with(&["one"]);
        if is_first {
            log.begin_generation().unwrap();
        }
        log.append([&b"refused"[..]]).unwrap();
        log.faults().sync.set(true);
        assert!(log.sync().is_err());
        assert_eq!(texts(dir.path()), ["one"]);
        log.begin_generation().unwrap();
        assert_eq!(texts(dir.path()), ["one"]);
        log.abandon_generation();
        assert_eq!(texts(dir.path()), ["one"], "also when the next generation is given up");
        log.begin_generation().unwrap();
        settle(&mut log, "two");
        assert_eq!(texts(dir.path()), ["one", "two"]);
    }
}

/// A batch that the operating system has received must survive a later sync that fails. This matters in the durability
/// mode `interval`, in which batches are flushed long before they are synced.
#[test]
fn a_failed_sync_takes_nothing_that_was_handed_over_before() {
    let (dir, mut log) = log_with(&[]);
    log.append([&b"one"[..]]).unwrap();
    log.flush().unwrap();
    log.faults().sync.set(true);
    log.append([&b"refused"[..]]).unwrap();
    assert_eq!(log.sync(), Err("sync failed as asked".into()));
    assert!(log.needs_copy(), "it may not be on disk");
    log.begin_generation().unwrap();
    assert_eq!(texts(dir.path()), ["one"]);
}

/// A power cut loses batches that were never synced. The log then gives their numbers to new batches, and the next
/// start must restore these.
#[test]
fn after_a_failed_sync_and_a_power_cut_everything_new_counts() {
    for is_mending in [false, true] {
        let (dir, mut log) = log_with(&["one"]);
        let synced = image(dir.path());
        for _ in 0..5 {
            log.append([&b"unsynced"[..]]).unwrap();
            log.flush().unwrap();
        }
        log.faults().sync.set(true);
        assert!(log.sync().is_err());
        if is_mending {
            log.begin_generation().unwrap();
            log.append([b"copy 1", b"copy 2"].map(|batch| &batch[..])).unwrap();
            log.flush().unwrap();
        }
        let left = image(dir.path());
        fs::copy(synced.path().join("store-000001/db"), left.path().join("store-000001/db")).unwrap();
        let (mut log, found, _) = begin(left.path());
        assert_eq!((found.last, found.damage), (1, vec![]));
        (0..9).for_each(|at| settle(&mut log, &format!("new {at}")));
        drop(log);
        let expected: Vec<String> = std::iter::once("one".into()).chain((0..9).map(|at| format!("new {at}"))).collect();
        assert_eq!(texts(left.path()), expected, "is_mending {is_mending}");
    }
}

#[test]
fn later_batches_behind_a_damaged_one_are_kept_even_if_the_tail_does_not_know_them() {
    let (dir, mut log) = log_with(&["one"]);
    log.begin_generation().unwrap();
    let tail = fs::read(dir.path().join("tail")).unwrap();
    (0..5).for_each(|at| settle(&mut log, &format!("later {at}")));
    let left = image(dir.path());
    fs::write(left.path().join("tail"), tail).unwrap();
    edit(&left.path().join("store-000002/db"), |bytes| {
        let places: Vec<usize> = memchr::memmem::find_iter(bytes, "later 0").collect();
        places.into_iter().for_each(|at| bytes[at] = b'X');
    });
    let (_, _, batches) = begin(left.path());
    assert_eq!(batches.into_values().collect::<Vec<_>>(), ["one"]);
    let names = names_in(left.path());
    assert!(names.iter().any(|name| name.starts_with("damaged-")), "{names:?}");
}

/// The log is stored in several folders. A newer one may contain the removal of a row that an older one contains. If
/// only the newer folder were deleted, this row would come back.
#[test]
fn when_an_older_file_can_not_be_removed_the_later_ones_stay_too() {
    if crate::os::skips_without_movable_folders() {
        return;
    }
    let (dir, mut log) = log_with(&[]);
    for batch in ["put", "remove", "copy"] {
        settle(&mut log, batch);
        log.begin_generation().unwrap();
    }
    let first = dir.path().join("store-000001");
    fs::remove_dir_all(&first).unwrap();
    fs::write(&first, "no folder").unwrap();
    log.drop_older(3, NOW_MS).unwrap();
    let names = names_in(dir.path());
    assert!(names.contains(&"store-000002".to_owned()), "{names:?}");
}

#[test]
fn a_first_start_that_was_killed_before_it_wrote_anything_is_no_damage() {
    let dir = tempfile::tempdir().unwrap();
    fs::write(dir.path().join("tail"), "").unwrap();
    let (_, found, _) = begin(dir.path());
    assert!(found.created && found.damage.is_empty(), "{found:?}");
}
