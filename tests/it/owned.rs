//! A node that another program owns: `--owned` and `--forget-instances`.

mod calls;
mod delivery;
mod faults;
mod node;
mod recovery;

use std::collections::HashSet;
use std::fs;
use std::io::{BufRead, BufReader, Read};
use std::net::{SocketAddr, TcpStream};
use std::path::Path;
use std::process::{Child, Stdio};
use std::time::Duration;

use nacre::internals::measure::command;
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::abilities::lacks_loopback_network;
use crate::client::Client;
use crate::requests::Requests;
use crate::server::{Server, free_port};
use crate::wait::wait_until;

const PATIENCE: Duration = Duration::from_secs(20);
/// With this script, the test is the parent of the node.
const DIRECTLY: &str = r#"exec "$@""#;

/// A shell whose script starts an owned node as `"$@"`.
struct Shell {
    child: Child,
    home: TempDir,
}

impl Shell {
    fn run(script: &str) -> Self {
        let home = tempfile::tempdir().unwrap();
        let mut shell = command(Path::new("sh"));
        shell.args(["-c", script, "sh", env!("CARGO_BIN_EXE_nacre"), "--owned"]).current_dir(&home);
        shell.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(fs::File::create(home.path().join("log")).unwrap());
        Self { child: shell.spawn().unwrap(), home }
    }

    fn log(&self) -> String {
        fs::read_to_string(self.home.path().join("log")).unwrap()
    }

    fn report(&mut self) -> (SocketAddr, Value) {
        let mut line = String::new();
        BufReader::new(self.child.stdout.as_mut().unwrap()).read_line(&mut line).unwrap();
        let report: Value = serde_json::from_str(&line).unwrap_or_else(|_| panic!("{line:?}: {}", self.log()));
        (report["address"].as_str().unwrap().parse().unwrap(), report)
    }

    /// Waits until neither the shell nor the node has its output open, and returns the rest of it.
    fn rest(&mut self) -> String {
        let mut output = self.child.stdout.take().unwrap();
        let reader = std::thread::spawn(move || {
            let mut rest = String::new();
            output.read_to_string(&mut rest).map(|_| rest).unwrap()
        });
        wait_until(PATIENCE, "the node ends", || reader.is_finished().then_some(()).ok_or_else(|| self.log()));
        reader.join().unwrap()
    }
}

impl Drop for Shell {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

fn is_ready(address: SocketAddr) -> bool {
    Client::new(address).get("/nacos/v1/console/health/readiness").is_ok_and(|answer| answer.status == 200)
}

#[test]
fn twenty_start_at_once_and_are_ready_when_they_say_so() {
    let mut shells: Vec<_> = (0..20).map(|_| Shell::run(DIRECTLY)).collect();
    let mut ports = HashSet::new();
    // A connection to an address that the machine doesn't have can hang for over a minute.
    let has_other_address = !lacks_loopback_network();
    for shell in &mut shells {
        let (address, mut report) = shell.report();
        assert!(report.as_object_mut().unwrap().remove("verbs").unwrap().as_array().unwrap().contains(&json!("hang")));
        let (port, grpc_port) = (address.port(), address.port() + 1000);
        let expected = json!({
            "address": format!("127.0.0.1:{port}"), "url": format!("http://127.0.0.1:{port}/nacos"), "port": port,
            "grpcPort": grpc_port, "metricsPort": null, "pid": shell.child.id(), "version": env!("CARGO_PKG_VERSION"),
        });
        assert_eq!(report, expected);
        assert!(is_ready(address) && TcpStream::connect((address.ip(), grpc_port)).is_ok());
        if has_other_address {
            assert!(TcpStream::connect(("127.0.0.2", port)).is_err(), "it listens on one address");
        }
        assert!(ports.insert(port) && ports.insert(grpc_port));
    }
}

#[test]
fn settings_win_over_the_choice_of_the_node() {
    if lacks_loopback_network() {
        return;
    }
    let port = free_port();
    let settings = format!("export SERVER_PORT={port} SERVER_ADDRESS=127.0.0.2 NACRE_GRPC_PORT=off");
    let (_, report) = Shell::run(&format!("{settings} SERVER_SERVLET_CONTEXT_PATH=/n; {DIRECTLY}")).report();
    assert_eq!((&report["url"], &report["grpcPort"]), (&json!(format!("http://127.0.0.2:{port}/n")), &Value::Null));
}

#[test]
fn it_ends_when_its_parent_is_killed_whatever_its_input_is() {
    for script in [r#""$@"; exit"#, r#""$@" </dev/null; exit"#] {
        let mut shell = Shell::run(script);
        assert!(is_ready(shell.report().0));
        shell.child.kill().unwrap();
        assert_eq!(shell.rest(), "");
        assert!(!shell.log().contains("standard input has ended"), "{}", shell.log());
    }
}

#[test]
fn it_outlives_the_starting_thread_and_ends_with_its_input() {
    let mut shell = std::thread::spawn(|| Shell::run(DIRECTLY)).join().unwrap();
    assert!(is_ready(shell.report().0));
    drop(shell.child.stdin.take());
    assert_eq!(shell.rest(), "");
    assert_eq!(shell.child.wait().unwrap().code(), Some(0));
}

#[test]
fn a_failed_start_reports_no_ports_and_ends_with_its_reason() {
    let cases = [
        ("--preload missing", "--preload: "),
        ("--forget-instances --member 127.0.0.1:1 --member 127.0.0.1:2", "only for a single node"),
    ];
    for (flags, reason) in cases {
        let mut shell = Shell::run(&format!("{DIRECTLY} {flags}"));
        assert_eq!(shell.rest(), "");
        assert_eq!(shell.child.wait().unwrap().code(), Some(1));
        assert!(shell.log().lines().last().unwrap().contains(reason), "{}", shell.log());
    }
}

#[test]
fn forgotten_instances_stay_away_and_all_else_stays() {
    let ask = |server: &Server, method, target: &str| {
        let answer = server.change(method, &format!("/v1/{target}"));
        serde_json::from_slice::<Value>(&answer.body).unwrap_or_default()
    };
    let mut server = Server::start(&[]);
    for target in [
        "ns/instance?serviceName=passing&ip=127.0.0.1&port=1",
        "ns/service?serviceName=made&protectThreshold=0.5",
        "ns/instance?serviceName=made&ip=127.0.0.1&port=2",
        "ns/instance?serviceName=lasting&ip=127.0.0.1&port=3&ephemeral=false",
        "cs/configs?dataId=a&group=G&content=42",
    ] {
        ask(&server, "POST", target);
    }
    ask(&server, "GET", "ns/instance/list?serviceName=made&udpPort=9&clientIP=127.0.0.1");
    server.term();
    server.restart_with("--forget-instances");
    for _ in 0..2 {
        assert_eq!(ask(&server, "GET", "ns/service/list?pageNo=1&pageSize=9")["count"], 2);
        for (service, count) in [("made", 0), ("lasting", 1)] {
            for route in ["ns/instance/list", "journal/instances"] {
                let list = ask(&server, "GET", &format!("{route}?serviceName={service}"));
                assert_eq!(list["hosts"].as_array().unwrap().len(), count, "{route} of {service}");
            }
        }
        assert_eq!(ask(&server, "GET", "cs/configs?dataId=a&group=G"), 42);
        assert_eq!(ask(&server, "GET", "ns/service/subscribers?serviceName=made")["count"], 0);
        assert_eq!(ask(&server, "PUT", "ns/instance/beat?serviceName=made&ip=127.0.0.1&port=2")["code"], 20404);
        assert_eq!(server.restore_report()["damage"], Value::Null);
        server.crash();
    }
}

#[test]
fn input_that_is_no_command_is_logged_without_its_argument() {
    for (script, expected) in
        [(r#"(echo 'restart secret'; cat) | "$@""#, "restart"), (r#"exec "$@" </dev/null"#, "takes no commands")]
    {
        let mut shell = Shell::run(script);
        shell.report();
        wait_until(PATIENCE, expected, || shell.log().contains(expected).then_some(()).ok_or_else(|| shell.log()));
        assert!(!shell.log().contains("secret"));
    }
}
