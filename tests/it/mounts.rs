//! Tests of folders whose disks are unmounted under a running node. They need root.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use crate::disk_full::SmallDisk;
use crate::requests::Requests;
use crate::server::Server;
use crate::store_tools::store;
use crate::wait::wait_until;

const LIMIT: Duration = Duration::from_secs(60);
const READINESS: &str = "/v1/console/health/readiness";

/// A folder at which a test mounts others. It is unmounted when this value is dropped.
struct MountPoint(PathBuf);

impl MountPoint {
    fn new(path: PathBuf, source: &Path) -> Self {
        fs::create_dir_all(&path).expect("a folder");
        let point = Self(path);
        point.mount(source);
        point
    }

    fn mount(&self, source: &Path) {
        assert!(Command::new("mount").arg("--bind").args([source, &self.0]).status().expect("mount").success());
    }

    fn unmount(&self) -> bool {
        Command::new("umount").arg("-l").arg(&self.0).output().is_ok_and(|output| output.status.success())
    }
}

impl Drop for MountPoint {
    fn drop(&mut self) {
        self.unmount();
    }
}

fn disk() -> Option<SmallDisk> {
    SmallDisk::for_test(200, "a test of mounts")
}

fn names(folder: &Path) -> Vec<String> {
    let entries = fs::read_dir(folder).expect("a folder").flatten();
    entries.map(|entry| entry.file_name().to_string_lossy().into_owned()).collect()
}

/// Returns the target that publishes a name as its own text.
fn publication(name: &str) -> String {
    format!("/v1/cs/configs?dataId={name}&group=G&content={name}")
}

fn copy(from: &Path, to: &Path) {
    assert!(Command::new("cp").arg("-a").arg(from.join(".")).arg(to).status().expect("cp").success());
}

#[test]
fn nothing_is_written_to_a_bare_mount_point() {
    for (point, data, is_same_device) in [("data", "data", false), ("mnt", "mnt/a/data", false), ("data", "data", true)]
    {
        let Some(disk) = disk() else { return };
        let folder = tempfile::tempdir().unwrap();
        let source = if is_same_device { folder.path() } else { disk.path() };
        let mut server = Server::prepared(&[], &format!("nacre.data-dir={data}\nnacre.journal.outage-ms=1000\n"));
        let point = MountPoint::new(server.home().join(point), source);
        server.restart();
        server.change("POST", &publication("before"));
        assert!(point.unmount());
        let refusal = server.ask("POST", &publication("meanwhile"));
        assert!(refusal.status >= 500 && refusal.text().contains("is away"), "{}", refusal.text());
        server.wait_for_text(LIMIT, READINESS, "is away");
        server.wait_for_text(LIMIT, "/v1/journal?kind=trouble&name=unfit", "is away");
        assert_eq!(names(&point.0), [""; 0]);
        point.mount(source);
        server.wait_for_text(LIMIT, READINESS, "OK");
        server.change("POST", &publication("after"));
        server.crash();
        for (name, status) in [("before", 200), ("meanwhile", 404), ("after", 200)] {
            let answer = server.fetch(&format!("/v1/cs/configs?dataId={name}&group=G"));
            assert_eq!(answer.status, status, "{name} in {data}");
        }
    }
}

/// Copies on other devices stand for the same disk under a new number, and for an earlier snapshot of it.
#[test]
fn a_disk_that_returns_as_another_device_is_used_but_a_snapshot_is_not() {
    let (Some(first), Some(snapshot), Some(second)) = (disk(), disk(), disk()) else { return };
    let mut server = Server::stopped(&[], |_| {});
    let point = MountPoint::new(server.home().join("data"), first.path());
    server.restart();
    for (name, disk) in [("one", &snapshot), ("two", &second)] {
        server.change("POST", &publication(name));
        server.signal("STOP");
        copy(first.path(), disk.path());
        server.signal("CONT");
    }
    let tail = fs::read(snapshot.path().join("tail")).unwrap();
    assert!(point.unmount());
    server.wait_for_text(LIMIT, READINESS, "is away");
    point.mount(snapshot.path());
    server.wait_for_text(LIMIT, READINESS, "another store");
    assert!(point.unmount());
    assert_eq!(fs::read(snapshot.path().join("tail")).unwrap(), tail);
    point.mount(second.path());
    server.wait_for_text(LIMIT, READINESS, "OK");
    server.change("POST", &publication("three"));
    server.crash();
    for name in ["one", "two", "three"] {
        server.wait_for_text(LIMIT, &format!("/v1/cs/configs?dataId={name}&group=G"), name);
    }
}

#[test]
fn backups_wait_for_their_disk_and_go_on_in_their_series() {
    for dir in ["mnt", "mnt/nacre"] {
        let Some(disk) = disk() else { return };
        let mut server =
            Server::prepared(&[], &format!("nacre.backup.dir={dir}\nnacre.backup.every-ms=100\nnacre.backup.keep=1\n"));
        let (point, dir) = (MountPoint::new(server.home().join("mnt"), disk.path()), server.home().join(dir));
        let wait_for_file = |ending: &str| {
            let is_there = || dir.exists() && names(&dir).iter().any(|name| name.ends_with(ending));
            wait_until(LIMIT, ending, || is_there().then_some(()).ok_or_else(|| "no such file".to_owned()))
        };
        server.restart();
        server.change("POST", &publication("before"));
        wait_for_file("-000001.jsonl");
        assert!(point.unmount());
        server.wait_for_text(LIMIT, "/v1/journal?kind=trouble&name=backup", "is away");
        server.change("POST", &publication("meanwhile"));
        server.wait_for_output("the backup has failed");
        assert_eq!(names(&point.0), [""; 0]);
        point.mount(disk.path());
        wait_for_file("-000002.jsonl");
    }
}

#[test]
fn a_disk_for_backups_that_is_missing_at_a_start_is_away_until_the_path_changes() {
    let Some(disk) = disk() else { return };
    let properties = |dir| format!("nacre.backup.dir={dir}\nnacre.backup.every-ms=100\n");
    let mut server = Server::prepared(&[], &properties("mnt/nacre"));
    let point = MountPoint::new(server.home().join("mnt"), disk.path());
    let wait_for_file = |dir: PathBuf, ending: &str| {
        let is_there = || dir.exists() && names(&dir).iter().any(|name| name.ends_with(ending));
        wait_until(LIMIT, ending, || is_there().then_some(()).ok_or_else(|| "no such file".to_owned()))
    };
    server.restart();
    server.change("POST", &publication("before"));
    wait_for_file(point.0.join("nacre"), "-000001.jsonl");
    assert!(server.term().success() && point.unmount());
    for name in ["first", "second"] {
        server.restart();
        server.change("POST", &publication(name));
        server.wait_for_text(LIMIT, "/v1/status", "is away");
        assert_eq!(names(&point.0), [""; 0]);
        server.kill9();
    }
    server.restart();
    point.mount(disk.path());
    wait_for_file(point.0.join("nacre"), "-000002.jsonl");
    assert!(server.term().success());
    store(&["restore", "--yes", "--home", server.home().to_str().unwrap()]).is(0, &[]);
    assert!(point.unmount());
    server.restart();
    server.wait_for_text(LIMIT, "/v1/status", "is away");
    assert!(server.term().success());
    server.configure(&properties("mnt/other"));
    server.restart();
    wait_for_file(point.0.join("other"), "-000001.jsonl");
}
