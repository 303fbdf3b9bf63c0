//! Runs an owned node and talks to it through its pipes.

use std::io::{BufRead, BufReader, Write};
use std::net::SocketAddr;
use std::path::Path;
use std::process::{Child, Stdio};
use std::sync::mpsc::{Receiver, channel};
use std::time::Duration;

use nacre::internals::measure::command;
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::server::free_port;
use crate::wait::wait_until;

pub(super) const PATIENCE: Duration = Duration::from_secs(30);
/// The service that the client for gRPC of these tests calls `s`.
pub(super) const S: &str = r#""service":"s","group":"G""#;

pub(super) struct Owned {
    pub(super) child: Child,
    pub(super) address: SocketAddr,
    pub(super) grpc_port: u16,
    lines: Receiver<String>,
    flags: Vec<String>,
    home: TempDir,
}

fn spawn(home: &Path, flags: &[String]) -> (Child, Receiver<String>) {
    let mut program = command(Path::new(env!("CARGO_BIN_EXE_nacre")));
    program.args(["--owned", "--log-level", "error", "--home"]).arg(home).args(flags);
    program.env("NACRE_HEALTH_ALLOW_NETWORKS", "127.0.0.0/8").env("NACRE_GRPC_MEMBER_LOST_MS", "15000");
    // Only the reserved port is sure to be free.
    if let Some(port) = flags.iter().find_map(|flag| flag.strip_prefix("--port=")) {
        program.env("NACRE_GRPC_PORT", port);
    }
    let mut child = program.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
    let (output, (sender, lines)) = (BufReader::new(child.stdout.take().unwrap()), channel());
    std::thread::spawn(move || output.lines().map_while(Result::ok).try_for_each(|line| sender.send(line)));
    (child, lines)
}

impl Owned {
    /// Starts a node with two ports.
    pub(super) fn start(flags: &[&str]) -> Self {
        let mut node = Self::spawn(flags.iter().map(ToString::to_string).collect());
        node.await_report();
        node
    }

    /// Starts nodes that keep their ports in a restart. Several of them form a cluster.
    pub(super) fn several<const N: usize>() -> [Self; N] {
        let ports = [(); N].map(|()| free_port());
        let members = ports.iter().filter(|_| N > 1).map(|port| format!("--member=127.0.0.1:{port}"));
        let mut nodes = ports.map(|port| Self::spawn(members.clone().chain([format!("--port={port}")]).collect()));
        Self::await_all(&mut nodes);
        nodes
    }

    /// Kills all `nodes`, and then starts them with these further flags.
    pub(super) fn restart(nodes: &mut [Self], more: &[&str]) {
        nodes.iter_mut().for_each(Self::kill);
        for node in &mut *nodes {
            let flags: Vec<_> = node.flags.iter().cloned().chain(more.iter().map(ToString::to_string)).collect();
            (node.child, node.lines) = spawn(node.home.path(), &flags);
        }
        Self::await_all(nodes);
    }

    fn await_all(nodes: &mut [Self]) {
        nodes.iter_mut().for_each(Self::await_report);
        nodes.iter_mut().for_each(|node| node.until("settled"));
    }

    fn spawn(flags: Vec<String>) -> Self {
        let home = tempfile::tempdir().unwrap();
        let (child, lines) = spawn(home.path(), &flags);
        Self { child, address: ([0; 4], 0).into(), grpc_port: 0, lines, flags, home }
    }

    fn await_report(&mut self) {
        let report = self.next_line();
        self.address = report["address"].as_str().unwrap().parse().unwrap();
        self.grpc_port = report["grpcPort"].as_u64().unwrap().try_into().unwrap();
    }

    pub(super) fn kill(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }

    pub(super) fn home(&self) -> &Path {
        self.home.path()
    }

    fn next_line(&self) -> Value {
        serde_json::from_str(&self.lines.recv_timeout(PATIENCE).expect("a line of the node")).unwrap()
    }

    pub(super) fn write(&mut self, bytes: &[u8]) {
        self.child.stdin.as_mut().unwrap().write_all(bytes).unwrap();
    }

    pub(super) fn ask(&mut self, line: &str) -> Result<Value, String> {
        self.write(format!("{line}\n").as_bytes());
        let answer = self.next_line();
        if answer["ok"] == json!(true) { Ok(answer) } else { Err(answer["error"].as_str().unwrap().to_owned()) }
    }

    pub(super) fn tell(&mut self, line: &str) -> Value {
        self.ask(line).unwrap_or_else(|error| panic!("{line}: {error}"))
    }

    pub(super) fn until(&mut self, line: &str) {
        wait_until(PATIENCE, line, || self.ask(line).map(drop));
    }

    pub(super) fn register(&mut self, ip: &str) {
        self.tell(&format!(r#"register {{{S},"ip":"{ip}","port":80}}"#));
    }

    pub(super) fn await_count(&mut self, count: usize) {
        self.until(&format!(r#"expect {{{S},"count":{count}}}"#));
    }

    pub(super) fn count(&mut self) -> usize {
        self.tell(&format!("instances {{{S}}}"))["instances"].as_array().unwrap().len()
    }
}

impl Drop for Owned {
    fn drop(&mut self) {
        self.kill();
    }
}
