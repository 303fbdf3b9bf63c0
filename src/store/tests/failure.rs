//! Tests of failing writes and syncs, and of how the store recovers.

use super::*;

/// A function that makes the next write of a store fail.
type Fail = fn(&Store);

/// The two ways in which a write can fail: writing to sled and syncing the file.
pub(super) const FAULTS: [(&str, Fail); 2] = [
    ("write", |store| log_of(store).faults().write.set(true)),
    ("sync", |store| log_of(store).faults().sync.set(true)),
];

fn is_storage(result: Result<(), StoreError>) -> bool {
    matches!(result.map_err(StoreError::into_error), Err(Error::Storage(_)))
}

#[test]
fn a_refused_write_never_comes_back_and_nothing_is_stored_until_the_store_is_mended() {
    for (name, fail) in FAULTS {
        let (dir, mut store) = store_with(Durability::Synced, &[instance("a", 1, 1.0)]);
        fail(&store);
        let refused = Error::Storage(format!("{name} failed as asked"));
        assert_eq!(store.append(&[instance("a", 2, 1.0)]).unwrap_err().into_error(), refused);
        assert!(is_storage(store.append(&[instance("a", 3, 1.0)])), "it does not try again");
        tick(&mut store, NOW_MS + 5_000);
        assert_eq!(count(&store.stats().failures), 1);

        assert_eq!(after_kill(dir.path()).0, content_of(&[instance("a", 1, 1.0)]), "{name}");

        let live = [instance("a", 1, 1.0)];
        assert_eq!(count(&store.stats().rebuilds), 0);
        store.start_generation(&mut live.iter().cloned()).unwrap();
        assert_eq!(count(&store.stats().rebuilds), 1);
        store.append(&[instance("c", 1, 1.0)]).unwrap();
        drop(store);
        let expected = content_of(&[live.to_vec(), vec![instance("c", 1, 1.0)]].concat());
        assert_eq!(reopen(dir.path()), (expected, None), "{name}");
    }
}

/// The node can't refuse some changes, such as an expired instance. They take effect while the store is broken and must
/// be stored as soon as it works again.
#[test]
fn what_took_effect_meanwhile_is_stored_first() {
    for (_, fail) in FAULTS {
        let (dir, mut store) = store_with(Durability::Synced, &[instance("a", 1, 1.0), instance("a", 2, 1.0)]);
        fail(&store);
        assert!(is_storage(store.append(&[instance("a", 3, 1.0)])));
        store.append_later(&[instance("a", 1, 1.0).removal(), instance("b", 1, 1.0)]).unwrap();
        assert_eq!(count(&store.stats().unstored_rows), 2);
        refuse_new(dir.path(), true);
        let live = [instance("a", 2, 1.0), instance("b", 1, 1.0)];
        for _ in 0..2 {
            let error = store.start_generation(&mut live.iter().cloned()).unwrap_err();
            assert_eq!(error.into_error(), Error::Storage("refused as asked".into()));
        }
        refuse_new(dir.path(), false);
        store.start_generation(&mut live.iter().cloned()).unwrap();
        assert_eq!(after_kill(dir.path()), (content_of(&live), None));
    }
}

#[test]
fn a_failed_interval_sync_loses_nothing_that_was_acknowledged() {
    let (dir, mut store) = store_with(Durability::Interval, &[instance("a", 1, 1.0)]);
    log_of(&store).faults().sync.set(true);
    assert!(is_storage(store.tick(NOW_MS + 1_000, || 0)));
    tick(&mut store, NOW_MS + 2_000);
    store.start_generation(&mut [instance("a", 1, 1.0)].into_iter()).unwrap();
    drop(store);
    assert_eq!(open(dir.path()).content, content_of(&[instance("a", 1, 1.0)]));
}

#[test]
fn pending_rows_cost_no_sync_and_survive_a_kill_after_the_next_tick() {
    for durability in [Durability::Synced, Durability::Written] {
        let (dir, mut store) = store_with(durability, &[instance("a", 1, 1.0)]);
        let syncs = store.stats().syncs.spread().count();
        let rows: Vec<Row> = (1..=1500).map(subscriber).collect();
        rows.chunks(300).for_each(|rows| store.append_later(rows).unwrap());
        store.append_later(&[subscriber(7).removal()]).unwrap();
        tick(&mut store, NOW_MS + 100);
        let stats = store.stats();
        assert_eq!((stats.syncs.spread().count(), stats.batches.spread().count()), (syncs, 2), "{durability:?}");
        let mut expected = content_of(&[rows, vec![instance("a", 1, 1.0)]].concat());
        expected.remove(&subscriber(7).key());
        assert_eq!(after_kill(dir.path()), (expected, None), "{durability:?}");
    }
}

#[test]
fn a_disk_that_loses_written_rows_is_noticed_without_further_writes() {
    let (dir, mut store) = store_with(Durability::Written, &[]);
    let rows = [instance("a", 1, 1.0)];
    log_of(&store).faults().sync.set(true);
    store.append(&rows).unwrap();
    assert!(is_storage(store.tick(NOW_MS + CHECK_INTERVAL_MS, || 1)));
    assert!(log_of(&store).needs_copy());
    store.start_generation(&mut rows.clone().into_iter()).unwrap();
    drop(store);
    assert_eq!(open(dir.path()).content, content_of(&rows));
}

/// Reopens a store with the log and the tail of two different moments. A power cut may leave such a combination,
/// because the two files are written independently.
fn after_power_cut(store: &Path, tail: &Path) -> (Content, Option<String>) {
    let left = image(store);
    fs::copy(tail.join("tail"), left.path().join("tail")).unwrap();
    reopen(left.path())
}

#[test]
fn a_power_cut_may_take_pending_rows_but_nothing_else_unseen() {
    let (dir, mut store) = store_with(Durability::Synced, &[instance("a", 1, 1.0)]);
    let synced = image(dir.path());
    store.append_later(&[subscriber(1)]).unwrap();
    tick(&mut store, NOW_MS + 5_000);
    let handed_over = image(dir.path());

    let only_they = (content_of(&[instance("a", 1, 1.0)]), None);
    assert_eq!(after_power_cut(synced.path(), handed_over.path()), only_they, "only they are lost");
    let (content, damage) = after_power_cut(handed_over.path(), synced.path());
    assert_eq!((content.len(), damage), (2, None), "an older tail");

    store.append(&[instance("a", 2, 1.0)]).unwrap();
    for (lost, damage) in [(&synced, "batches 2 to 3: missing"), (&handed_over, "batch 3: missing")] {
        assert_eq!(after_power_cut(lost.path(), dir.path()).1.as_deref(), Some(damage));
    }
}

/// When somebody removes the folder or mounts another disk over it, the operating system reports no error. The store
/// must notice this by itself.
#[test]
fn a_folder_that_vanishes_is_a_failed_store_until_everything_is_written_anew() {
    if crate::os::skips_without_movable_folders() {
        return;
    }
    let dir = tempfile::tempdir().unwrap();
    let data = dir.path().join("data");
    let live = instances("a", 0..300, 1.0);
    for is_idle in [false, true] {
        let mut store = open(&data).store;
        store.append(&live).unwrap();
        fs::remove_dir_all(&data).unwrap();
        if is_idle {
            assert!(is_storage(store.tick(NOW_MS + 5_000, || 300)));
        } else {
            assert!(is_storage(store.append(&[instance("b", 1, 1.0)])));
        }
        store.start_generation(&mut live.iter().cloned()).unwrap();
        store.append(&[instance("c", 1, 1.0)]).unwrap();
        drop(store);
        assert_eq!(reopen(&data), (content_of(&[&live[..], &[instance("c", 1, 1.0)]].concat()), None));
        fs::remove_dir_all(&data).unwrap();
    }
}

/// A node whose disk was full for hours was still running, so these hours must not count as downtime.
#[test]
fn a_broken_store_still_notes_that_the_node_is_alive() {
    let (dir, mut store) = store_with(Durability::Synced, &[instance("a", 1, 1.0)]);
    tick(&mut store, NOW_MS - 9_000_000);
    log_of(&store).faults().write.set(true);
    assert!(is_storage(store.append(&[instance("a", 2, 1.0)])));
    tick(&mut store, NOW_MS - 5_000);
    let left = image(dir.path());
    let report = open(left.path()).report;
    assert_eq!((report.downtime_ms, report.complete_ms), (Some(5_000), Some(NOW_MS - 9_000_000)));
}
