//! Tests of a store in whose folder another one appears.

use super::*;
use crate::store::datadir::layout::{RAFT_LOG, TOKEN_KEY};
use crate::store::datadir::replace_file;
use crate::store::raft_log::{self, RaftLog, RaftLogUpdate, Snapshot};

/// Brings the files of the first folder into the second one.
type Arrive = fn(&Path, &Path);

const ARRIVALS: [(&str, Arrive); 4] = [
    ("mounted or moved", |other, data| {
        fs::rename(data, data.with_extension("covered")).unwrap();
        copy_dir(other, data);
    }),
    ("copied after a removal", |other, data| {
        fs::remove_dir_all(data).unwrap();
        copy_dir(other, data);
    }),
    ("copied into the emptied folder", |other, data| {
        bytes_in(data).into_keys().for_each(|path| fs::remove_file(path).unwrap());
        copy_dir(other, data);
    }),
    ("copied onto the open files", copy_dir),
];

fn vote(number: u8) -> RaftLogUpdate {
    RaftLogUpdate { records: vec![("vote", [number].into())], ..RaftLogUpdate::default() }
}

fn snapshot(number: u8) -> Snapshot {
    Snapshot { head: vec![number], body: vec![number; 100] }
}

/// Opens the files of a member that has `rows`.
fn member(dir: &Path, rows: &[Row]) -> (Store, RaftLog) {
    let mut store = open(dir).store;
    let mut raft_log = RaftLog::open(&dir.join(RAFT_LOG), Durability::Synced, NOW_MS).unwrap();
    for (row, number) in rows.iter().zip(0..) {
        store.append([row]).unwrap();
        raft_log.write(vote(number)).unwrap();
        raft_log.save_snapshot(snapshot(number)).unwrap();
    }
    replace_file(&dir.join(TOKEN_KEY), |file| std::io::Write::write_all(file, rows.len().to_string().as_bytes()))
        .unwrap();
    (store, raft_log)
}

#[test]
fn nothing_changes_a_file_of_another_store() {
    if crate::os::skips_without_movable_folders() {
        return;
    }
    let theirs = instances("theirs", 0..3, 1.0);
    let (ours, other) = ([instance("ours", 1, 1.0)], tempfile::tempdir().unwrap());
    drop(member(other.path(), &theirs));
    for (name, arrive) in ARRIVALS {
        let dir = tempfile::tempdir().unwrap();
        let data = dir.path().join("data");
        let (mut store, mut raft_log) = member(&data, &ours);
        let draft = raft_log.snapshots().draft(b"begun earlier").unwrap();
        arrive(other.path(), &data);
        let before = bytes_in(&data);
        let refusals = [
            raft_log.write(vote(9)).unwrap_err().to_string(),
            raft_log.rewrite().unwrap_err().to_string(),
            draft.finish().unwrap_err().to_string(),
            raft_log.save_snapshot(snapshot(9)).unwrap_err().to_string(),
            raft_log.snapshots().remove().unwrap_err().to_string(),
            raft_log::move_aside(&data.join(RAFT_LOG), "damaged", NOW_MS).unwrap_err().to_string(),
            replace_file(&data.join(TOKEN_KEY), |_| Ok(())).unwrap_err().to_string(),
            store.append(&ours).unwrap_err().to_string(),
            store.start_generation(&mut ours.iter().cloned()).unwrap_err().to_string(),
        ];
        refusals.iter().for_each(|reason| assert!(reason.contains("another store"), "{name}: {reason}"));
        tick(&mut store, NOW_MS + 5_000);
        assert!(store.close(1, NOW_MS + 6_000).is_err(), "{name}");
        drop(raft_log);
        assert!(bytes_in(&data) == before, "{name}");
        assert_eq!(reopen(&data), (content_of(&theirs), None), "{name}");
    }
}

#[test]
fn own_generations_make_way_for_a_copy_once_it_is_whole() {
    if crate::os::skips_without_movable_folders() {
        return;
    }
    let (dir, other, ours) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap(), [instance("ours", 1, 1.0)]);
    let (data, theirs) = (dir.path().join("data"), instances("theirs", 0..9, 1.0));
    drop(member(other.path(), &theirs));
    let (mut store, _) = member(&data, &ours);
    fs::remove_dir_all(&data).unwrap();
    store.start_generation(&mut ours.iter().cloned()).unwrap();
    for name in ["CURRENT", "tail"] {
        fs::copy(other.path().join(name), data.join(name)).unwrap();
    }
    assert!(store.start_generation(&mut ours.iter().cloned()).is_err() && data.join("store-000002").exists());
    copy_dir(other.path(), &data);
    assert!(store.start_generation(&mut ours.iter().cloned()).is_err());
    drop(store);
    assert!(names_in(&data).iter().any(|name| name.ends_with("Z-store-000002")), "the own rows are kept");
    assert_eq!(reopen(&data), (content_of(&theirs), None));
}

#[test]
fn an_idle_store_notices_the_other_one_and_recovers_when_it_goes() {
    if crate::os::skips_without_movable_folders() {
        return;
    }
    let (dir, ours) = (tempfile::tempdir().unwrap(), [instance("ours", 1, 1.0)]);
    let (data, covered) = (dir.path().join("data"), dir.path().join("covered"));
    let (mut store, mut raft_log) = member(&data, &ours);
    fs::rename(&data, &covered).unwrap();
    fs::create_dir(&data).unwrap();
    fs::write(data.join(TOKEN_KEY), "the first file of a slow copy").unwrap();
    assert!(store.tick(NOW_MS + 5_000, || 1).is_err() && store.is_displaced());
    assert!(store.start_generation(&mut ours.iter().cloned()).is_err() && raft_log.rewrite().is_err());
    assert_eq!(names_in(&data), ["token.key"]);
    fs::remove_dir_all(&data).unwrap();
    fs::rename(&covered, &data).unwrap();
    store.start_generation(&mut ours.iter().cloned()).unwrap();
    raft_log.rewrite().unwrap();
    drop((store, raft_log));
    assert_eq!(open(&data).content, content_of(&ours));
}

#[test]
fn lost_and_unrelated_files_are_no_other_store() {
    if crate::os::skips_without_movable_folders() {
        return;
    }
    let changes: [fn(&Path) -> std::io::Result<()>; 6] = [
        |data| fs::remove_file(data.join("lock")),
        |data| fs::remove_file(data.join("tail")),
        |data| fs::write(data.join("tail"), [7; 600]),
        |data| fs::write(data.join("notes.txt"), "of an operator"),
        |data| fs::remove_dir_all(data),
        |data| fs::remove_dir_all(data).and_then(|()| fs::create_dir_all(data.join("lost+found"))),
    ];
    for (case, change) in changes.into_iter().enumerate() {
        let (dir, ours) = (tempfile::tempdir().unwrap(), [instance("ours", 1, 1.0)]);
        let data = dir.path().join("data");
        let (mut store, mut raft_log) = member(&data, &ours);
        change(&data).unwrap();
        // The Raft log may be the first to try, and its files must not look like those of another store then.
        let _ = raft_log.rewrite();
        store.start_generation(&mut ours.iter().cloned()).unwrap();
        raft_log.rewrite().unwrap();
        assert_eq!(raft_log.snapshot(), Some(snapshot(0)), "case {case}");
        assert_eq!(fs::read_to_string(data.join(TOKEN_KEY)).unwrap(), "1", "case {case}");
        drop((store, raft_log));
        assert_eq!(reopen(&data), (content_of(&ours), None), "case {case}");
    }
}
