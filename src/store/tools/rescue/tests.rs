//! Interrupts and disturbs the rescue of a member's folder.

use parking_lot::Mutex;
use tempfile::TempDir;

use super::*;
use crate::model::Row;
use crate::model::fixtures::role_row;
use crate::store::datadir::DataDir;
use crate::store::datadir::layout::RAFT_LOG;
use crate::store::datadir::tail::Checkpoint;
use crate::store::raft_log::{Content, RaftLogUpdate, Snapshot};
use crate::store::tests::{image, job};
use crate::store::tools::{compact, compact_with_scratch};

fn open(dir: &Path) -> Result<Store> {
    Store::open(Options::new(dir), 0, &mut drop, &|_| {}).map(|(store, _)| store)
}

/// Returns a folder with `scratch` and `data`. Both logs in `data` have two generations and outdated content.
fn member() -> TempDir {
    let home = tempfile::tempdir().unwrap();
    let data = home.path().join("data");
    fs::create_dir(home.path().join("scratch")).unwrap();
    for round in 0..2 {
        let mut store = open(&data).unwrap();
        store.start_generation(&mut std::iter::empty()).unwrap();
        let rows: Vec<_> = (0..50_u64).map(|user| role_row(&user.to_string(), round)).collect();
        store.append(&rows).unwrap();
        store.note_ahead(7);
        store.tick(5_000, || 50).unwrap();
        // The node goes on running, but can store nothing.
        store.disk.as_mut().unwrap().log.fail();
        store.tick(9_000, || 50).unwrap();
    }
    let mut raft_log = RaftLog::open(&data.join(RAFT_LOG), Durability::Synced, 0).unwrap();
    let put = (0..9).map(|index| (index, vec![1; 1_000].into())).collect();
    raft_log.write(RaftLogUpdate { put, records: vec![("vote", [7].into())], remove: None }).unwrap();
    raft_log.write(RaftLogUpdate { remove: Some((0, 5)), ..RaftLogUpdate::default() }).unwrap();
    raft_log.save_snapshot(Snapshot { head: vec![1], body: vec![2; 100] }).unwrap();
    drop(raft_log);
    logs(&data).for_each(|log| wait_until_closed(&DataDir::at(&data.join(log))).unwrap());
    home
}

/// Returns everything that a rescue must keep.
fn content(data: &Path) -> (Vec<Row>, [u64; 3], Content, Vec<u8>) {
    let (store, raft_log) = (reading::read(&job(data)).unwrap(), data.join(RAFT_LOG));
    assert!(store.found.damage.is_empty(), "{:?}", store.found.damage);
    assert!(wal::read(&DataDir::at(&raft_log), &mut |_, _| Ok(())).unwrap().damage.is_empty());
    let Checkpoint { alive_ms, complete_ms, ahead_ms, .. } = store.found.checkpoint.unwrap();
    let (rows, snapshot) = (store.rows.0.into_values().collect(), fs::read(raft_log.join("snapshot")).unwrap());
    (rows, [alive_ms, complete_ms, ahead_ms], raft_log::peek(&raft_log).unwrap(), snapshot)
}

/// Rescues the data in `home`, and returns what a kill would have left at each step.
fn images_of_a_rescue(home: &Path) -> Vec<TempDir> {
    let images = Mutex::new(Vec::new());
    let progress = |step: &str, done, _| {
        if step != "writing rows" || done == 25 {
            images.lock().push(image(home));
        }
    };
    run(&Job { dir: home.join("data"), progress: &progress }, &home.join("scratch")).unwrap();
    images.into_inner()
}

#[test]
fn after_a_kill_at_any_step_no_node_starts_on_a_part_and_the_same_command_finishes() {
    let home = member();
    let expected = content(&home.path().join("data"));
    assert_eq!((expected.0.len(), expected.1, expected.2.entries.len()), (50, [9_000, 5_000, 7], 4));
    let mut marked = 0;
    for (step, image) in images_of_a_rescue(home.path()).into_iter().chain([home]).enumerate() {
        let [data, scratch] = ["data", "scratch"].map(|name| image.path().join(name));
        if interrupted(&data).is_some() {
            marked += 1;
            for refusal in [open(&data).unwrap_err(), compact(&job(&data)).unwrap_err()] {
                assert!(refusal.message().contains("Run `nacre store compact "), "step {step}: {refusal}");
            }
            // This is all that a release without rescues does. None of those runs on Windows.
            let read = wal::read(&DataDir::at(&data), &mut |_, _| Ok(()));
            assert!(cfg!(windows) || matches!(read, Err(Error::Setup(_))), "step {step}");
        } else {
            assert!(content(&data) == expected, "step {step}");
        }
        compact_with_scratch(&job(&data), &scratch).unwrap();
        assert!(content(&data) == expected, "step {step}");
        assert_eq!(fs::read_dir(scratch).unwrap().count(), 0, "step {step}");
    }
    assert!(marked > 8, "{marked}");
}

#[test]
fn nothing_is_removed_for_a_copy_that_is_foreign_or_damaged() {
    let first_marked = |home: TempDir| {
        let images = images_of_a_rescue(home.path());
        images.into_iter().find(|image| interrupted(&image.path().join("data")).is_some()).unwrap()
    };
    let [own, other] = [member(), member()].map(first_marked);
    let data = own.path().join("data");
    let (name, bytes) = (format!("{COPY}{}", interrupted(&data).unwrap()), bytes_of(&data.join("store-000001")));
    let refusal = compact_with_scratch(&job(&data), &other.path().join("scratch")).unwrap_err();
    assert!(refusal.message().ends_with(&name), "{refusal}");
    compact_with_scratch(&job(&other.path().join("data")), &other.path().join("scratch")).unwrap();

    fs::write(own.path().join("scratch").join(name).join("data/store-000001/db"), "").unwrap();
    let refusal = compact_with_scratch(&job(&data), &own.path().join("scratch")).unwrap_err();
    assert!(refusal.message().contains("not whole"), "{refusal}");
    assert!(bytes > 0 && bytes_of(&data.join("store-000001")) == bytes);
}

#[test]
#[cfg(unix)]
fn the_new_files_have_the_owner_and_the_mode_of_the_old_ones() {
    use std::os::unix::fs::{MetadataExt, chown};

    let home = member();
    let data = home.path().join("data");
    rights::set_mode(&data.join("tail"), 0o640).unwrap();
    // Only root can give a file away. The folder stays with root, like a mounted volume.
    let _ = chown(data.join("lock"), Some(4711), Some(4712));
    let file_owner = |path: &Path| fs::metadata(path).map(|found| (found.uid(), found.gid())).unwrap();
    let (of_folder, of_node) = (file_owner(&data), file_owner(&data.join("lock")));
    run(&job(&data), &home.path().join("scratch")).unwrap();
    for (name, mode) in [("tail", 0o640), ("store-000001", 0o750), ("store-000001/db", 0o640)] {
        let path = data.join(name);
        assert_eq!((fs::metadata(&path).unwrap().mode() & 0o777, file_owner(&path)), (mode, of_node), "{name}");
    }
    assert_eq!(file_owner(&data), of_folder);
}
