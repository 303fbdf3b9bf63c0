//! Tests of folders whose disks are unmounted under a running node. They need root.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use crate::client::Answer;
use crate::disk_full::SmallDisk;
use crate::population::skip;
use crate::server::Server;
use crate::wait::wait_until;

const LIMIT: Duration = Duration::from_secs(60);
const READINESS: &str = "/nacos/v1/console/health/readiness";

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
    SmallDisk::of_mib(200).inspect_err(|why| skip("a test of mounts", why)).ok()
}

fn names(folder: &Path) -> Vec<String> {
    let entries = fs::read_dir(folder).expect("a folder").flatten();
    entries.map(|entry| entry.file_name().to_string_lossy().into_owned()).collect()
}

fn publish(server: &Server, name: &str) -> Answer {
    let target = format!("/nacos/v1/cs/configs?dataId={name}&group=G&content={name}");
    server.client().send("POST", &target, &[], None).expect("an answer")
}

fn wait_for_answer(server: &Server, target: &str, part: &str) {
    wait_until(LIMIT, part, || {
        let text = server.client().get(target).expect("an answer").text();
        text.contains(part).then_some(()).ok_or(text)
    });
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
        let mut server = Server::stopped(&[], |_| {});
        server.configure(&format!("nacre.data-dir={data}\nnacre.journal.outage-ms=1000\n"));
        let point = MountPoint::new(server.home().join(point), source);
        server.restart();
        assert_eq!(publish(&server, "before").status, 200);
        assert!(point.unmount());
        let refusal = publish(&server, "meanwhile");
        assert!(refusal.status >= 500 && refusal.text().contains("is away"), "{}", refusal.text());
        wait_for_answer(&server, READINESS, "is away");
        wait_for_answer(&server, "/nacos/v1/journal?kind=trouble&name=unfit", "is away");
        assert_eq!(names(&point.0), [""; 0]);
        point.mount(source);
        wait_for_answer(&server, READINESS, "OK");
        assert_eq!(publish(&server, "after").status, 200);
        server.kill9();
        server.restart();
        for (name, status) in [("before", 200), ("meanwhile", 404), ("after", 200)] {
            let answer = server.client().get(&format!("/nacos/v1/cs/configs?dataId={name}&group=G")).unwrap();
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
        assert_eq!(publish(&server, name).status, 200);
        server.signal("STOP");
        copy(first.path(), disk.path());
        server.signal("CONT");
    }
    let tail = fs::read(snapshot.path().join("tail")).unwrap();
    assert!(point.unmount());
    wait_for_answer(&server, READINESS, "is away");
    point.mount(snapshot.path());
    wait_for_answer(&server, READINESS, "another store");
    assert!(point.unmount());
    assert_eq!(fs::read(snapshot.path().join("tail")).unwrap(), tail);
    point.mount(second.path());
    wait_for_answer(&server, READINESS, "OK");
    assert_eq!(publish(&server, "three").status, 200);
    server.kill9();
    server.restart();
    for name in ["one", "two", "three"] {
        wait_for_answer(&server, &format!("/nacos/v1/cs/configs?dataId={name}&group=G"), name);
    }
}

#[test]
fn backups_wait_for_their_disk_and_go_on_in_their_series() {
    for dir in ["mnt", "mnt/nacre"] {
        let Some(disk) = disk() else { return };
        let mut server = Server::stopped(&[], |_| {});
        server.configure(&format!("nacre.backup.dir={dir}\nnacre.backup.every-ms=100\nnacre.backup.keep=1\n"));
        let (point, dir) = (MountPoint::new(server.home().join("mnt"), disk.path()), server.home().join(dir));
        let wait_for_file = |ending: &str| {
            let is_there = || dir.exists() && names(&dir).iter().any(|name| name.ends_with(ending));
            wait_until(LIMIT, ending, || is_there().then_some(()).ok_or_else(|| "no such file".to_owned()))
        };
        server.restart();
        assert_eq!(publish(&server, "before").status, 200);
        wait_for_file("-000001.jsonl");
        assert!(point.unmount());
        wait_for_answer(&server, "/nacos/v1/journal?kind=trouble&name=backup", "is away");
        assert_eq!(publish(&server, "meanwhile").status, 200);
        server.wait_for_output("the backup has failed");
        assert_eq!(names(&point.0), [""; 0]);
        point.mount(disk.path());
        wait_for_file("-000002.jsonl");
    }
}
