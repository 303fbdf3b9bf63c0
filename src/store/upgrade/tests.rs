//! Interrupts and disturbs the conversion of a member's folder that the program of format 1 has written.

use std::cell::Cell;
use std::process::Command;

use super::*;
use crate::store::datadir::layout::RAFT_LOG;
use crate::store::raft_log::{self, Content};
use crate::store::tests::job;
use crate::store::tools;

thread_local! {
    /// How many more files the conversion may move before it is interrupted.
    static MOVES_LEFT: Cell<usize> = const { Cell::new(usize::MAX) };
}

pub(super) fn count_move() -> io::Result<()> {
    MOVES_LEFT.set(MOVES_LEFT.get().checked_sub(1).ok_or_else(|| io::Error::other("interrupted as asked"))?);
    Ok(())
}

fn skips_without_tar() -> bool {
    crate::os::skips_without("tar", Command::new("tar").arg("--version").output().is_err())
}

fn old_member() -> tempfile::TempDir {
    let dir = tempfile::tempdir().unwrap();
    let archive = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/upgrade/data/e449886/cluster.tar.gz");
    let arguments = ["-xzf", archive, "--strip-components=2", "./node0"];
    assert!(Command::new("tar").args(arguments).current_dir(&dir).status().unwrap().success());
    dir
}

/// Returns the rows in `dir` as the lines of an export.
fn rows(dir: &Path) -> Vec<String> {
    let file = tempfile::NamedTempFile::new().unwrap();
    tools::export(&job(dir), Some(file.path()), true).unwrap();
    fs::read_to_string(&file).unwrap().lines().filter(|line| line.starts_with("{\"kind")).map(str::to_owned).collect()
}

fn raft_log(dir: &Path) -> Content {
    raft_log::peek(&dir.join(RAFT_LOG)).unwrap()
}

#[test]
fn an_interruption_at_any_step_loses_nothing() {
    if skips_without_tar() {
        return;
    }
    let whole = old_member();
    let expected = rows(whole.path());
    run(whole.path(), &|_| {}).unwrap();
    assert!(expected.len() > 10 && !raft_log(whole.path()).entries.is_empty());
    for moves in 0.. {
        let folder = old_member();
        let dir = folder.path();
        MOVES_LEFT.set(moves);
        let first = run(dir, &|_| {});
        MOVES_LEFT.set(usize::MAX);
        assert_eq!(run(dir, &|_| {}), Ok(Vec::new()), "after {moves} moves");
        assert!(rows(dir) == expected && rows(&dir.join("format-1")) == expected, "after {moves} moves");
        assert!(raft_log(dir) == raft_log(whole.path()), "after {moves} moves");
        assert!(!format1::is_in(dir) && !dir.join(UPGRADE).exists());
        if first.is_ok() {
            assert!(moves > 5);
            break;
        }
    }
}

#[test]
fn a_store_without_its_sidecar_is_converted_and_reported() {
    if skips_without_tar() {
        return;
    }
    let dir = old_member();
    let mut expected = rows(dir.path());
    expected.retain(|row| !row.contains("\"kind\":\"agreed\""));
    fs::remove_file(dir.path().join(SIDECAR)).unwrap();
    assert!(run(dir.path(), &|_| {}).unwrap().concat().contains("the sidecar"));
    assert!(rows(dir.path()) == expected);
}

#[test]
fn a_folder_in_use_is_not_converted() {
    if skips_without_tar() {
        return;
    }
    let dir = old_member();
    let _lock = Lock::take(dir.path()).unwrap();
    assert!(run(dir.path(), &|_| {}).unwrap_err().message().contains("in use"));
    assert!(format1::is_in(dir.path()) && !dir.path().join(UPGRADE).exists());
}

#[test]
fn a_store_that_the_old_program_began_during_the_upgrade_is_not_taken_for_the_data() {
    if skips_without_tar() {
        return;
    }
    for moves in 2..8 {
        let dir = old_member();
        MOVES_LEFT.set(moves);
        run(dir.path(), &|_| {}).unwrap_err();
        MOVES_LEFT.set(usize::MAX);
        fs::write(dir.path().join(SIDECAR), "").unwrap();
        assert!(run(dir.path(), &|_| {}).unwrap_err().message().contains("in the middle of an upgrade"), "{moves}");
        assert!(dir.path().join(READY).exists());
    }
}
