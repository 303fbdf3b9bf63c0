//! Gives a node a machine of its own, whose disk can fill up, whose clock can step, and whose power can fail.
//!
//! The machine is a mount namespace with its own `/dev/shm`, and with ext4 on an image in memory. A process holds the
//! namespace until its input ends, so no mount outlives the test. All this needs root on Linux.

use std::fs;
use std::io::Read;
use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use tempfile::TempDir;

use crate::abilities::skip;
use crate::clock;
use crate::server::Server;

const MAKE_DISK: &str = "mkdir memory disk && mount -n -t tmpfs memory memory &&
    mkfs.ext4 -q -b 4096 -m 0 -N 2048 -J size=4 -E lazy_itable_init=0,lazy_journal_init=0 memory/image 2G";
/// With `commit=600`, ext4 only commits its journal when somebody syncs.
const MOUNT_DISK: &str = "mount -n -o loop,commit=600 memory/image disk";
/// Does what Linux may do at any time: writes back some pages of some files, and perhaps commits the journal of ext4.
const WRITE_BACK: &str = r#"
import ctypes, os, random, sys
random.seed(sys.argv[1])
for path in sorted(f"{folder}/{name}" for folder, _, names in os.walk("disk/data") for name in names):
    share = random.choice([0, 0.5, 1])
    file = os.open(path, os.O_RDONLY)
    for at in range(0, os.path.getsize(path), 4096):
        if random.random() < share:
            assert ctypes.pythonapi.sync_file_range(file, ctypes.c_int64(at), ctypes.c_int64(4096), 7) == 0
if random.random() < 0.5:
    os.utime("disk")
    os.fsync(os.open("disk", os.O_RDONLY))
"#;
/// The ioctl `EXT4_IOC_SHUTDOWN` with the flag `NOLOGFLUSH` drops all that has not reached the device.
const SHUT_DOWN: &str = r#"
import fcntl, os, struct
fcntl.ioctl(os.open("disk", os.O_RDONLY), 0x8004587D, struct.pack("I", 2))
"#;

pub(crate) struct Machine {
    holder: Child,
    folder: TempDir,
}

impl Machine {
    /// Sets up a machine. If that is not possible here, the test is reported as skipped.
    pub(crate) fn for_test() -> Option<Self> {
        Self::new().inspect_err(|why| skip("a test with a machine of its own", why)).ok()
    }

    pub(crate) fn new() -> Result<Self, String> {
        let mut unshare = Command::new("unshare");
        unshare.args(["--mount", "sh", "-c", "echo && exec cat"]).stdin(Stdio::piped()).stdout(Stdio::piped());
        let holder = unshare.spawn().map_err(|error| format!("unshare: {error}"))?;
        let mut machine = Self { holder, folder: tempfile::tempdir().expect("a temporary folder") };
        let greeting = machine.holder.stdout.as_mut().expect("a pipe").read_exact(&mut [0]);
        greeting.map_err(|_| "a mount namespace needs root")?;
        machine.try_run(&format!("{MAKE_DISK} && {MOUNT_DISK}"))?;
        machine.renew_shm();
        machine.set_clock(0);
        Ok(machine)
    }

    /// From its next start on, the node runs on this machine. Its group has the number of its port, for firewalls.
    #[allow(dead_code, reason = "tests/robustness chooses the address")]
    pub(crate) fn host(&self, server: &mut Server) {
        self.host_at(server, Ipv4Addr::LOCALHOST);
    }

    pub(crate) fn host_at(&self, server: &mut Server, address: Ipv4Addr) {
        let group = format!("--setgid={}", server.address().port());
        let mut words = vec!["nsenter".to_owned(), self.entrance(), group, "env".to_owned()];
        words.extend(clock::set_by(&self.path("clock")).iter().map(|(name, value)| format!("{name}={value}")));
        server.move_to(address, &words.iter().map(String::as_str).collect::<Vec<_>>());
        server.add_flag(&format!("--data-dir={}", self.path("disk/data").display()));
    }

    /// Makes the node's wall clock wrong by `offset_s`. A running node sees that within two seconds.
    pub(crate) fn set_clock(&self, offset_s: i64) {
        fs::write(self.path("clock.new"), format!("{offset_s:+}s")).expect("a file for the clock");
        fs::rename(self.path("clock.new"), self.path("clock")).expect("a file for the clock");
    }

    /// Gives the machine an empty `/dev/shm`, as a new container has.
    pub(crate) fn renew_shm(&self) {
        self.run("mount -n -t tmpfs shm /dev/shm");
    }

    pub(crate) fn fill_disk(&self, left_kib: u64) {
        self.run(&format!(
            "head -c {left_kib}K /dev/zero > disk/spare && ! fallocate -l 2G disk/ballast &&
             ! cat /dev/zero > disk/ballast-rest && rm disk/spare && sync disk/ballast* disk"
        ));
    }

    pub(crate) fn free_disk(&self) {
        self.run("rm disk/ballast* && sync disk");
    }

    #[allow(dead_code, reason = "only tests/robustness has members on machines")]
    pub(crate) fn lose_folder(&self) {
        self.run("rm -r disk/data && sync disk");
    }

    #[allow(dead_code, reason = "only tests/robustness has members on machines")]
    pub(crate) fn go_on_alone(&self, program: &Path) {
        self.run(&format!("'{}' store go-on-alone disk/data", program.display()));
    }

    /// Lets only this machine know some more host names. `lines` have the form of `/etc/hosts`.
    #[allow(dead_code, reason = "only tests/robustness has members on machines")]
    pub(crate) fn add_hosts(&self, lines: &str) {
        fs::write(self.path("hosts"), lines).expect("a table of host names");
        self.run("cat /etc/hosts >> hosts && mount -n --bind hosts /etc/hosts");
    }

    /// Returns a path by which other processes reach the data folder. An open file there prevents a power cut.
    #[allow(dead_code, reason = "only tests/robustness has an operator")]
    pub(crate) fn data(&self) -> PathBuf {
        format!("/proc/{}/root{}", self.holder.id(), self.path("disk/data").display()).into()
    }

    /// Lets the token key look empty while `work` runs, as after a wrong mount.
    #[allow(dead_code, reason = "only tests/robustness has an operator")]
    pub(crate) fn without_token_key(&self, work: impl FnOnce()) {
        self.run("mount -n --bind /dev/null disk/data/token.key");
        work();
        self.run("umount -n disk/data/token.key");
    }

    /// Lets a random part of what the node has not synced reach the disk. The node must have been killed.
    #[allow(dead_code, reason = "only tests/robustness leaves this to chance")]
    pub(crate) fn write_back_some(&self, seed: u64) {
        self.run(&format!("python3 -S -c '{WRITE_BACK}' {seed}"));
    }

    /// Cuts the power and boots again. The node must have been killed.
    pub(crate) fn cut_power(&self) {
        self.run(&format!("python3 -S -c '{SHUT_DOWN}' && umount -n disk && {MOUNT_DISK}"));
        self.renew_shm();
    }

    /// Runs a shell script that must succeed. The data folder is `disk/data` there.
    fn run(&self, script: &str) {
        self.try_run(script).unwrap_or_else(|why| panic!("{why}"));
    }

    fn try_run(&self, script: &str) -> Result<(), String> {
        let mut command = Command::new("nsenter");
        command.args([&self.entrance(), "sh", "-c", &format!("cd \"$0\" || exit; {script}")]).arg(self.folder.path());
        let output = command.output().map_err(|error| format!("nsenter: {error}"))?;
        if !output.status.success() {
            return Err(format!("{script}: {}", String::from_utf8_lossy(&output.stderr)));
        }
        Ok(())
    }

    fn entrance(&self) -> String {
        format!("--mount=/proc/{}/ns/mnt", self.holder.id())
    }

    fn path(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }
}

impl Drop for Machine {
    fn drop(&mut self) {
        // Waiting closes the holder's input first.
        let _ = self.holder.wait();
    }
}
