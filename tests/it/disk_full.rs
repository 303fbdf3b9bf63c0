//! Tests of a full disk. The node refuses writes and gives the reason, everything else keeps working, and writes work
//! again when there is free space.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::thread;
use std::time::{Duration, Instant};

use tempfile::TempDir;

use crate::abilities::skip;
use crate::client::{Answer, Client};
use crate::metrics::{OPENED, Page};
use crate::population::{Place, Shape, beat_slot, is_beat_ok, list_target, listed, place, register_slot, shape};
use crate::requests::Requests;
use crate::server::Server;
use crate::wait::wait_for_value;

const SERVICES: u64 = 4;
/// Number of instances that are registered before the disk is full.
const BEFORE: u64 = 400;
/// The disk must be full after this many writes. Sled reserves some space in its file, which has to be used up first.
const MOST_WRITES: u64 = 50_000;
const BACK_WITHIN: Duration = Duration::from_secs(5);

/// A small file system in memory. It is unmounted when this value is dropped.
pub(crate) struct SmallDisk(TempDir);

impl SmallDisk {
    /// Mounts a disk for a test. If this machine can't do that, the test is reported as skipped.
    pub(crate) fn for_test(mib: usize, test: &str) -> Option<Self> {
        Self::of_mib(mib).inspect_err(|why| skip(test, why)).ok()
    }

    pub(crate) fn of_mib(mib: usize) -> Result<Self, String> {
        let folder = tempfile::tempdir().map_err(|error| error.to_string())?;
        let mut command = Command::new("mount");
        command.args(["-t", "tmpfs", "-o", &format!("size={mib}m"), "nacre-test"]).arg(folder.path());
        let output = command.output().map_err(|error| format!("mount: {error}"))?;
        if !output.status.success() {
            return Err(String::from_utf8_lossy(&output.stderr).trim().to_owned());
        }
        Ok(Self(folder))
    }

    pub(crate) fn path(&self) -> &Path {
        self.0.path()
    }

    /// From its next start on, the node has its data folder on this disk.
    pub(crate) fn hold_data_of(&self, server: &mut Server) {
        server.add_flag(&format!("--data-dir={}/data", self.path().display()));
    }

    fn ballast(&self) -> PathBuf {
        self.path().join("ballast")
    }

    /// Fills the file system completely.
    pub(crate) fn fill(&self) {
        let mut file = File::options().create(true).append(true).open(self.ballast()).expect("a ballast file");
        for size in [1 << 16, 1 << 12, 1] {
            let block = vec![0; size];
            while file.write_all(&block).is_ok() {}
        }
    }

    /// Fills the file system until only `bytes` are free.
    pub(crate) fn leave(&self, bytes: u64) {
        self.fill();
        let file = File::options().write(true).open(self.ballast()).expect("a ballast file");
        file.set_len(file.metadata().expect("a size").len() - bytes).expect("a shorter file");
    }

    pub(crate) fn empty(&self) {
        fs::remove_file(self.ballast()).expect("the ballast is removed");
    }
}

impl Drop for SmallDisk {
    fn drop(&mut self) {
        // A lazy unmount works even when a process still uses the file system.
        let path = self.path().to_owned();
        let unmount =
            |flags: &[&str]| Command::new("umount").args(flags).arg(&path).status().is_ok_and(|s| s.success());
        if !unmount(&[]) && !unmount(&["-l"]) {
            eprintln!("{} is still mounted", path.display());
        }
    }
}

/// Registers instances one after the other and remembers which of them were acknowledged.
#[derive(Default)]
pub(crate) struct Writer {
    written: u64,
    wanted: Vec<BTreeMap<Place, Shape>>,
}

impl Writer {
    /// Registers the next instance. If the node acknowledges it, it is added to `wanted`.
    fn write(&mut self, client: &mut Client) -> Answer {
        let (number, slot) = (self.written % SERVICES, self.written / SERVICES);
        self.written += 1;
        let answer = register_slot(client, number, slot, 0).expect("an answer");
        if answer.status == 200 {
            let index = usize::try_from(number).expect("a small number");
            self.wanted.resize(self.wanted.len().max(index + 1), BTreeMap::new());
            self.wanted[index].insert(place(number, slot), shape(number, slot, 0));
        }
        answer
    }

    /// Registers [`BEFORE`] instances, which the node must acknowledge.
    fn write_many(&mut self, client: &mut Client) {
        for _ in 0..BEFORE {
            assert_eq!(self.write(client).text(), "ok");
        }
    }

    /// Checks that the node lists exactly the acknowledged instances.
    fn check(&self, server: &Server, when: &str) {
        let mut client = server.client();
        for (number, wanted) in (0..).zip(&self.wanted) {
            let listed = listed(&client.get(&list_target(number)).expect("an answer"));
            let lost = wanted.keys().filter(|place| !listed.contains_key(*place)).count();
            let more = listed.keys().filter(|place| !wanted.contains_key(*place)).count();
            assert_eq!((lost, more), (0, 0), "{when}: service {number} has lost instances, or has unacknowledged ones");
            assert!(listed == *wanted, "{when}: instances of service {number} differ");
        }
    }
}

/// Writes until the node refuses a write. Returns this answer.
pub(crate) fn write_until_refused(writer: &mut Writer, client: &mut Client) -> Answer {
    for _ in 0..MOST_WRITES {
        let answer = writer.write(client);
        if answer.status != 200 {
            return answer;
        }
    }
    panic!("{MOST_WRITES} writes succeeded on a full disk");
}

fn write_until_accepted(writer: &mut Writer, client: &mut Client) {
    wait_for_value(BACK_WITHIN, "a write after space was freed", 200, || writer.write(client).status);
}

#[test]
fn a_full_disk_refuses_writes_until_there_is_space() {
    let Some(small) = SmallDisk::for_test(16, "the test of the full disk") else { return };
    let data = small.path().join("data");
    let mut server = Server::configured(&["--data-dir", data.to_str().expect("a plain path")], OPENED);
    let mut client = server.client();
    let mut writer = Writer::default();
    writer.write_many(&mut client);
    for turn in 1..=2 {
        small.fill();
        let refused = write_until_refused(&mut writer, &mut client);
        assert_eq!(refused.status, 500, "{}", refused.text());
        let text = refused.text().to_lowercase();
        assert!(text.contains("store") && text.contains("space"), "the reason is missing: {text}");
        client.fetch("/v1/console/health/readiness").expect_refusal(500, "the store takes no writes");
        assert!(text.contains("--scratch"), "the way out is missing: {text}");
        // Everything else keeps working, even after the store has tried several times to repair itself.
        let until = Instant::now() + Duration::from_millis(1_500);
        while Instant::now() < until {
            writer.check(&server, "on a full disk");
            let answer = beat_slot(&mut client, 0, 0).expect("an answer");
            assert!(is_beat_ok(&answer), "{}", answer.text());
            assert_eq!(writer.write(&mut client).status, 500, "turn {turn}: a write while the disk is full");
            thread::sleep(Duration::from_millis(50));
        }
        let page = Page::of(&server);
        assert_eq!(page.get("nacre_store_healthy"), 0.0);
        assert!(page.get("nacos_exception_total{module=\"naming\",name=\"disk\"}") >= f64::from(turn));
        assert!(page.get("nacre_commit_commands_total{kind=\"register\",result=\"unstored\"}") > 0.0);
        small.empty();
        write_until_accepted(&mut writer, &mut client);
        assert_eq!(Page::of(&server).get("nacre_store_healthy"), 1.0);
        assert_eq!(client.fetch("/v1/console/health/readiness").status, 200);
        writer.check(&server, "with space again");
    }
    writer.write_many(&mut client);
    server.crash();
    server.assert_undamaged();
    writer.check(&server, "after a kill");
    killed_while_full(&small, &mut server, &mut writer);
}

/// Kills the node while the disk is full. It is started again first without and then with free space.
fn killed_while_full(small: &SmallDisk, server: &mut Server, writer: &mut Writer) {
    let mut client = server.client();
    small.fill();
    write_until_refused(writer, &mut client);
    server.kill9();
    server.spawn();
    let deadline = Instant::now() + Duration::from_secs(20);
    // On a full disk, the node may either refuse to start and give the reason, or serve the data that it has.
    loop {
        assert!(Instant::now() < deadline, "the node neither answered nor ended: {}", server.log());
        if let Some(status) = server.ended() {
            let log = server.log();
            let last = log.lines().last().unwrap_or_default();
            assert!(
                status.code() == Some(1) && last.starts_with("nacre: ") && last.contains("space"),
                "{status}: {log}"
            );
            break;
        }
        if server.client().get(&list_target(0)).is_ok() {
            writer.check(server, "restarted on a full disk");
            break;
        }
        thread::sleep(Duration::from_millis(20));
    }
    server.kill9();
    small.empty();
    server.restart();
    server.assert_undamaged();
    writer.check(server, "restarted with space again");
    write_until_accepted(writer, &mut server.client());
}

/// The node ran all the time while its disk was full. After a restart, this time must not count as downtime, so all
/// instances stay healthy.
#[test]
fn time_with_a_full_disk_does_not_count_as_downtime() {
    let Some(small) = SmallDisk::for_test(16, "the test of a disk that is full for long") else { return };
    let data = small.path().join("data");
    let flags = ["--data-dir", data.to_str().expect("a plain path")];
    let mut server = Server::configured(&flags, "nacre.restore.max-downtime-ms=3000\n");
    let mut client = server.client();
    let mut writer = Writer::default();
    writer.write_many(&mut client);
    small.fill();
    write_until_refused(&mut writer, &mut client);
    thread::sleep(Duration::from_secs(5));
    server.kill9();
    small.empty();
    server.restart();
    let report = server.restore_report();
    assert!(report["downtime_ms"].as_u64().is_some_and(|ms| ms < 3_000), "{report}");
    writer.check(&server, "after a long time with a full disk");
}
