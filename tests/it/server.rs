//! Runs the real binary as a child process. Each node has its own home folder, which is kept over restarts.
//!
//! All Rust tests and benchmarks start their nodes here, and wait for a cluster with [`settled`].

#[path = "server/layout.rs"]
mod layout;

use std::fs::{self, File};
use std::net::{Ipv4Addr, SocketAddr, TcpListener, UdpSocket};
use std::os::unix::process::ExitStatusExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus};
use std::thread;
use std::time::{Duration, Instant};

use nacre::internals::measure::command;
use serde_json::Value;
use tempfile::TempDir;

use crate::client::Client;
use crate::wait::{require, wait_until};

const START_TIMEOUT: Duration = Duration::from_secs(20);
const STOP_TIMEOUT: Duration = Duration::from_secs(20);
/// A cluster must be settled within this time after its last member is ready.
const SETTLE_TIMEOUT: Duration = Duration::from_secs(30);
/// A failed test shows this many bytes from the end of the node's output.
const SHOWN: usize = 8_000;
/// This variable can name another program to test. tests/systems names a script that runs the program for Windows.
const OTHER_PROGRAM: &str = "TEST_PROGRAM";

/// Returns the program under test. By default, it is the one that was built with the tests.
pub(crate) fn tested_program() -> PathBuf {
    std::env::var_os(OTHER_PROGRAM).map_or_else(|| PathBuf::from(env!("CARGO_BIN_EXE_nacre")), PathBuf::from)
}

/// A node that runs or was stopped. Dropping this value kills the process. If the test has failed, it also prints the
/// output of the node.
pub(crate) struct Server {
    child: Option<Child>,
    folder: TempDir,
    port: Port,
    flags: Vec<String>,
    environment: Vec<(String, String)>,
    host: Ipv4Addr,
    /// A program that starts the node, with its arguments. The command line of the node is appended.
    through: Vec<String>,
    program: PathBuf,
}

impl Server {
    /// Starts a node with an empty home folder and waits until it is ready.
    pub(crate) fn start(flags: &[&str]) -> Self {
        Self::start_with(flags, |_| {})
    }

    /// Starts a node with these properties and waits until it is ready.
    pub(crate) fn configured(flags: &[&str], properties: &str) -> Self {
        let mut server = Self::prepared(flags, properties);
        server.restart();
        server
    }

    /// Creates a node with these properties without starting it.
    pub(crate) fn prepared(flags: &[&str], properties: &str) -> Self {
        let server = Self::stopped(flags, |_| {});
        server.configure(properties);
        server
    }

    /// Like [`configured`](Self::configured), but the node also serves gRPC. The second value is its port for that.
    pub(crate) fn with_grpc(flags: &[&str], properties: &str) -> (Self, u16) {
        let mut server = Self::prepared(flags, properties);
        let port = server.enable_grpc();
        server.restart();
        (server, port)
    }

    /// Starts a node whose home folder was prepared by `fill`, and waits until it is ready.
    pub(crate) fn start_with(flags: &[&str], fill: impl FnOnce(&Path)) -> Self {
        let mut server = Self::stopped(flags, fill);
        server.restart();
        server
    }

    /// Creates a node without starting it. The function `fill` prepares its home folder.
    pub(crate) fn stopped(flags: &[&str], fill: impl FnOnce(&Path)) -> Self {
        Self::stopped_in(&std::env::temp_dir(), flags, fill)
    }

    /// Like [`stopped`](Self::stopped), but the files of the node are in a new folder below `place`.
    pub(crate) fn stopped_in(place: &Path, flags: &[&str], fill: impl FnOnce(&Path)) -> Self {
        let folder = tempfile::tempdir_in(place).expect("a temporary folder");
        let flags = flags.iter().map(|flag| (*flag).to_owned()).collect();
        let (environment, through) = (Vec::new(), Vec::new());
        let host = Ipv4Addr::LOCALHOST;
        let program = tested_program();
        let server = Self { child: None, folder, port: Port::reserve(), flags, environment, host, through, program };
        fs::create_dir(server.home()).expect("a home folder");
        fill(&server.home());
        server
    }

    /// Sets an environment variable for the next start.
    pub(crate) fn set_variable(&mut self, name: &str, value: &str) {
        self.environment.push((name.to_owned(), value.to_owned()));
    }

    /// From the next start on, the node serves gRPC at the returned port.
    pub(crate) fn enable_grpc(&mut self) -> u16 {
        let port = free_port();
        self.set_variable("NACRE_GRPC_PORT", &port.to_string());
        port
    }

    /// From the next start on, the node is this program instead of the one that was built with the tests.
    pub(crate) fn set_program(&mut self, path: &str) {
        self.program = fs::canonicalize(path).expect("an existing program");
    }

    /// Adds a command line flag for the next start.
    pub(crate) fn add_flag(&mut self, flag: &str) {
        self.flags.push(flag.to_owned());
    }

    /// From the next start on, the node listens at `host` and is started by the program `through`. That program must
    /// replace itself by the node, as `nsenter` does.
    pub(crate) fn move_to(&mut self, host: Ipv4Addr, through: &[&str]) {
        self.host = host;
        self.through = through.iter().map(|word| (*word).to_owned()).collect();
    }

    /// From the next start on, the node listens at another port.
    pub(crate) fn take_new_port(&mut self) {
        self.port = Port::reserve();
    }

    /// Replaces the configuration file for the next start.
    pub(crate) fn configure(&self, properties: &str) {
        let conf = self.home().join("conf");
        fs::create_dir_all(&conf).expect("a folder for the configuration");
        fs::write(conf.join("application.properties"), properties).expect("a configuration file");
    }

    /// Replaces the configuration file and sends SIGHUP. It doesn't wait until the node has read the file.
    pub(crate) fn reconfigure(&self, properties: &str) {
        self.configure(properties);
        self.signal("HUP");
    }

    /// Starts the process again with the same home folder and port, without waiting for anything.
    pub(crate) fn spawn(&mut self) {
        assert!(self.child.is_none(), "the server runs already");
        let log = File::options().create(true).append(true).open(self.log_path()).expect("a file for the output");
        let mut words = self.through.iter().map(Path::new).chain([&*self.program]);
        let mut command = command(words.next().expect("a program"));
        command.args(words);
        command
            .args(["--port", &self.port.number.to_string(), "--bind", &self.host.to_string(), "--home"])
            .arg(self.home());
        // Few tests need the port for gRPC, and another process could use it.
        command.env("NACRE_GRPC_PORT", "off");
        // Tests register instances at made-up addresses, and no packet may leave this machine.
        command.env("NACRE_HEALTH_ALLOW_NETWORKS", "127.0.0.0/8,::1");
        command.envs(self.environment.iter().map(|(name, value)| (name, value)));
        command.args(&self.flags).current_dir(self.folder.path());
        command.stdout(log.try_clone().expect("a second handle")).stderr(log);
        self.child = Some(command.spawn().expect("the binary starts"));
    }

    /// Starts the process again and waits until the node is ready.
    pub(crate) fn restart(&mut self) {
        self.spawn();
        self.wait_ready().unwrap_or_else(|reason| panic!("{reason}"));
    }

    /// Kills the process with SIGKILL, starts it again and waits until the node is ready.
    pub(crate) fn crash(&mut self) {
        self.kill9();
        self.restart();
    }

    /// Stops the process with SIGTERM, starts it again and waits until the node is ready.
    pub(crate) fn term_and_restart(&mut self) {
        self.term();
        self.restart();
    }

    /// Like [`restart`](Self::restart), with a flag for this start alone.
    pub(crate) fn restart_with(&mut self, flag: &str) {
        self.add_flag(flag);
        self.restart();
        self.flags.pop();
    }

    /// Starts the process again and waits until it answers. If the peers of this node don't exist, it may still refuse
    /// requests from clients.
    pub(crate) fn restart_without_peers(&mut self) {
        self.spawn();
        self.wait_for("liveness", START_TIMEOUT).unwrap_or_else(|reason| panic!("{reason}"));
    }

    /// Waits until the node serves clients. The error gives the reason why it doesn't.
    pub(crate) fn wait_ready(&mut self) -> Result<(), String> {
        self.wait_for("readiness", START_TIMEOUT)
    }

    /// Like [`wait_ready`](Self::wait_ready), for a node with so much data that it may take this long.
    #[allow(dead_code, reason = "only benchmarks have so much data")]
    pub(crate) fn wait_ready_within(&mut self, limit: Duration) -> Result<(), String> {
        self.wait_for("readiness", limit)
    }

    fn wait_for(&mut self, probe: &str, limit: Duration) -> Result<(), String> {
        let deadline = Instant::now() + limit;
        let mut last = String::new();
        while Instant::now() < deadline {
            if let Some(status) = self.ended() {
                return Err(format!("the server ended before it was ready: {status}\n{}", self.log()));
            }
            match self.client().get(&format!("/nacos/v1/console/health/{probe}")) {
                Ok(answer) if answer.status == 200 => return Ok(()),
                Ok(answer) => last = format!("{} {}", answer.status, answer.text()),
                Err(error) => last = error.to_string(),
            }
            thread::sleep(Duration::from_millis(10));
        }
        Err(format!("the server was not ready after {limit:?}: {last}\n{}", self.log()))
    }

    /// Kills the process with SIGKILL, if it runs.
    pub(crate) fn kill9(&mut self) {
        if let Some(mut child) = self.child.take() {
            // The process may have ended already.
            let _ = child.kill();
            child.wait().expect("the child ends");
        }
    }

    /// Stops the process with SIGTERM and returns its exit status.
    pub(crate) fn term(&mut self) -> ExitStatus {
        // Wine ends a program at once on SIGTERM, and hands it SIGINT as Ctrl-C.
        self.signal(if std::env::var_os(OTHER_PROGRAM).is_some() { "INT" } else { "TERM" });
        let status = self.wait_end(STOP_TIMEOUT);
        // Wine 8 itself sometimes gets SIGSEGV at the very end, see `wait_stopped` in tests/systems/wine.py.
        let has_wine_crashed = is_under_wine() && status.signal() == Some(11);
        if has_wine_crashed && self.log().trim_end().ends_with("nacre::cli::serve: stopped") {
            return ExitStatus::default();
        }
        status
    }

    /// Waits until the process ends and returns its exit status.
    pub(crate) fn wait_end(&mut self, limit: Duration) -> ExitStatus {
        let mut child = self.child.take().expect("a running server");
        let deadline = Instant::now() + limit;
        while Instant::now() < deadline {
            if let Some(status) = child.try_wait().expect("a child to ask") {
                return status;
            }
            thread::sleep(Duration::from_millis(5));
        }
        self.child = Some(child);
        panic!("the server still ran after {limit:?}");
    }

    pub(crate) fn address(&self) -> SocketAddr {
        SocketAddr::from((self.host, self.port.number))
    }

    /// Creates a client for this node. It connects when it sends its first request.
    pub(crate) fn client(&self) -> Client {
        Client::new(self.address())
    }

    /// The process ID of the node.
    pub(crate) fn pid(&self) -> u32 {
        self.child.as_ref().expect("a running server").id()
    }

    /// The exit status, if the process has ended.
    pub(crate) fn ended(&mut self) -> Option<ExitStatus> {
        self.child.as_mut().and_then(|child| child.try_wait().expect("a child to ask"))
    }

    /// Sends a signal to the process. The name has no `SIG` at the beginning. `STOP` has taken effect on return.
    pub(crate) fn signal(&self, name: &str) {
        let sent = Command::new("kill")
            .args([&format!("-{name}"), &self.pid().to_string()])
            .status()
            .expect("the command kill");
        assert!(sent.success(), "kill -{name} failed: {sent}");
        // The signal only wakes one thread, and the others go on serving until that one gets a processor.
        if name == "STOP" {
            wait_until(STOP_TIMEOUT, "the node is suspended", || {
                let shown = Command::new("ps").args(["-o", "state=", "-p", &self.pid().to_string()]).output();
                let state = String::from_utf8_lossy(&shown.expect("the command ps").stdout).to_uppercase();
                require(state.trim().starts_with('T'), &state)
            });
        }
    }

    /// A value in KiB from /proc/PID/status, such as `VmRSS`.
    pub(crate) fn memory_kib(&self, name: &str) -> u64 {
        let status = fs::read_to_string(format!("/proc/{}/status", self.pid())).expect("a running server");
        let line = status.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(':')).expect("a known name");
        line.trim().trim_end_matches(" kB").parse().expect("a number of KiB")
    }

    /// The node's own report about its last start.
    pub(crate) fn restore_report(&self) -> Value {
        let answer = self.client().get("/nacos/v1/ns/operator/restore").expect("an answer");
        assert_eq!(answer.status, 200, "{}", answer.text());
        serde_json::from_slice(&answer.body).expect("the report is JSON")
    }

    /// Checks that the last start has found no damage, and returns the report about it.
    #[track_caller]
    pub(crate) fn assert_undamaged(&self) -> Value {
        let report = self.restore_report();
        assert!(report["damage"].is_null(), "{report}");
        report
    }

    /// The home folder of the node.
    pub(crate) fn home(&self) -> PathBuf {
        self.folder.path().join("home")
    }

    /// Returns what is in the data folder although the manual doesn't list it. A test fails if it leaves any.
    pub(crate) fn unlisted_files(&self) -> Vec<String> {
        layout::unlisted(&self.home().join("data"))
    }

    fn log_path(&self) -> PathBuf {
        self.folder.path().join("output.txt")
    }

    /// The whole output of the process, including that of earlier runs.
    pub(crate) fn whole_log(&self) -> String {
        String::from_utf8_lossy(&fs::read(self.log_path()).unwrap_or_default()).into_owned()
    }

    /// Waits until the output contains a text. A thread of its own writes the log, so a line may come after the answer
    /// that it belongs to.
    pub(crate) fn wait_for_output(&self, text: &str) {
        wait_until(START_TIMEOUT, text, || if self.whole_log().contains(text) { Ok(()) } else { Err(self.log()) });
    }

    /// The end of [`whole_log`](Self::whole_log).
    pub(crate) fn log(&self) -> String {
        tail(&self.log_path())
    }
}

fn tail(file: &Path) -> String {
    let bytes = fs::read(file).unwrap_or_default();
    String::from_utf8_lossy(&bytes[bytes.len().saturating_sub(SHOWN)..]).into_owned()
}

impl Drop for Server {
    fn drop(&mut self) {
        self.kill9();
        if thread::panicking() {
            eprintln!("--- output of the server on port {} ---\n{}---", self.port.number, self.log());
        } else {
            let unlisted = self.unlisted_files();
            assert!(
                unlisted.is_empty(),
                "src/guide/internals/design.md doesn't list these files in the data folder: {unlisted:?}"
            );
        }
    }
}

/// Whether `tests/systems` has started these tests, with the program for Windows.
pub(crate) fn is_under_wine() -> bool {
    std::env::var_os("UNDER_WINE").is_some()
}

/// Waits until these nodes are all members of their cluster, and each says that it is settled: it has a leader, all
/// members vote, have applied the log and have reported their format levels, and requests are forwarded to their owners.
/// Returns how long that took.
pub(crate) fn settled(members: &[SocketAddr]) -> Duration {
    wait_until(SETTLE_TIMEOUT, "a settled cluster", || {
        for member in members {
            let get = |path: &str| Client::new(*member).get(path).map_err(|error| format!("{member}: {error}"));
            let up = get("/nacos/v1/core/cluster/simple/nodes")?.text();
            if serde_json::from_str::<Value>(&up).unwrap_or_default()["data"].as_array().map(Vec::len)
                != Some(members.len())
            {
                return Err(format!("{member} knows other members: {up}"));
            }
            let mut answer = get("/nacos/v1/core/cluster/settled")?;
            // A program of 0.2.0 or earlier, which a test can be given for a comparison, only says whether it is ready.
            if answer.status == 404 {
                answer = get("/nacos/v1/console/health/readiness")?;
            }
            if answer.status != 200 {
                return Err(format!("{member}: {}", answer.text()));
            }
        }
        Ok(())
    })
}

/// Writes conf/cluster.conf. A node that runs never sees a part of the file.
pub(crate) fn name_members(server: &Server, addresses: &[SocketAddr]) {
    write_members(server, addresses.iter().map(SocketAddr::to_string));
}

/// Like [`name_members`], for entries that may be host names.
pub(crate) fn write_members(server: &Server, entries: impl Iterator<Item = String>) {
    let (new, conf) = (server.folder.path().join("members"), server.home().join("conf"));
    fs::create_dir_all(&conf).expect("a folder for the configuration");
    fs::write(&new, entries.map(|entry| entry + "\n").collect::<String>()).expect("a file");
    fs::rename(new, conf.join("cluster.conf")).expect("a file of members");
}

/// A TCP port that no other test takes while this value lives, even if nothing listens there for a while.
pub(crate) struct Port {
    pub(crate) number: u16,
    /// The UDP port of the same number, by which tests in other processes see the reservation too.
    _mark: UdpSocket,
}

impl Port {
    /// Finds a free port. It lies below the range from which the system takes the ports of clients. Otherwise a
    /// connection of a test could occupy the port of a killed node before that node starts again.
    pub(crate) fn reserve() -> Self {
        for _ in 0..1_000 {
            let address = SocketAddr::from((Ipv4Addr::LOCALHOST, fastrand::u16(10_240..32_000)));
            if let Ok(mark) = UdpSocket::bind(address)
                && TcpListener::bind(address).is_ok()
            {
                return Self { number: address.port(), _mark: mark };
            }
        }
        panic!("no free port");
    }
}

/// Reserves a port until the process ends.
pub(crate) fn free_port() -> u16 {
    std::mem::ManuallyDrop::new(Port::reserve()).number
}
