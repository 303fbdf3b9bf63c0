//! `nacre drill --watch` against a real node, whose applications are simulated by the test.

use std::fs;
use std::net::SocketAddr;
use std::os::unix::process::CommandExt as _;
use std::process::{Command, Stdio};
use std::sync::mpsc::{self, RecvTimeoutError};
use std::thread;
use std::time::Duration;

use serde_json::json;

use super::tool;
use crate::abilities::lacks_proc;
use crate::client::Client;
use crate::program::{Done, nacre};
use crate::requests::Requests;
use crate::server::{Server, free_port};
use crate::wait::wait_until;

const SECRET: &str = "a-Long-1-Password";
const INSTANCE: &str = "/v1/ns/instance";
/// Nobody has created this namespace.
const ORDERS: &str = "namespaceId=shop&serviceName=EU@@orders&ip=127.0.0.1&port=1";
const STOCK: &str = "serviceName=stock&ip=127.0.0.1&port=2";
const READINESS: &str = "/nacos/v1/console/health/readiness";

/// An application that beats, and registers when the server doesn't know it. It ends when this value is dropped.
struct Application {
    _alive: mpsc::Sender<()>,
}

impl Application {
    fn start(server: SocketAddr, instance: &'static str) -> Self {
        let (alive, ended) = mpsc::channel();
        thread::spawn(move || {
            let mut client = Client::new(server);
            while ended.recv_timeout(Duration::from_millis(50)) == Err(RecvTimeoutError::Timeout) {
                let beat = client.exchange("PUT", &format!("{INSTANCE}/beat?{instance}"), &[], None);
                if beat.is_ok_and(|answer| answer.text().contains("20404")) {
                    // After a failure, the next beat leads here again.
                    let _ = client.exchange("POST", &format!("{INSTANCE}?{instance}"), &[], None);
                }
            }
        });
        Self { _alive: alive }
    }
}

/// A node that drills restart. Dropping it kills the process that a drill has left running.
struct Target(Server);

impl Target {
    /// Returns the flags of a drill that starts the node again in this durability mode.
    fn flags(&self, durability: &str, more: &str) -> Vec<String> {
        let (program, home, address) = (env!("CARGO_BIN_EXE_nacre"), self.0.home(), self.0.address());
        let start = format!(
            "cd '{}' && echo $$ >pid && DB_PASSWORD={SECRET} NACRE_GRPC_PORT=off exec '{program}' serve --home . \
             --bind 127.0.0.1 --port {} --durability {durability}",
            home.display(),
            address.port()
        );
        let flags = format!("drill --watch --server {address} --json - --poll 20ms --warm 200ms --settle 200ms {more}");
        flags.split_whitespace().chain(["--start", &start]).map(str::to_owned).collect()
    }

    /// Runs a drill, which must not show the secret.
    fn drill(&self, durability: &str, more: &str) -> Done {
        let done = tool(&self.flags(durability, more).iter().map(String::as_str).collect::<Vec<_>>());
        assert!(!done.printed().contains(SECRET), "{}", done.printed());
        done
    }

    /// Returns the id of the process that a drill has started last.
    fn pid(&self) -> Option<String> {
        Some(fs::read_to_string(self.0.home().join("pid")).ok()?.trim().to_owned())
    }

    /// Repeats a request about an instance until it succeeds.
    fn insist(&self, method: &str, query: &str) {
        wait_until(Duration::from_secs(20), query, || self.0.try_change(method, &format!("{INSTANCE}?{query}")));
    }

    fn answers(&self) -> bool {
        self.0.client().get(READINESS).is_ok()
    }
}

impl Drop for Target {
    fn drop(&mut self) {
        if let Some(pid) = self.pid().filter(|_| self.answers()) {
            Command::new("sh").args(["-c", &format!("kill -s KILL {pid}")]).status().expect("a shell");
        }
    }
}

#[test]
fn a_watching_drill_finds_lost_instances_lost_changes_and_failed_calls() {
    let (target, other) = (Target(Server::start(&[])), Server::start(&["--durability", "off"]));
    let _applications = [ORDERS, STOCK].map(|instance| Application::start(target.0.address(), instance));
    let metadata = format!("%7B%22zone%22:%22%3Cb%3E%22,%22apiKey%22:%22{SECRET}%22%7D");
    // An update creates a missing instance, and the registration of the application would then replace it.
    target.insist("GET", ORDERS);
    target.insist("PUT", &format!("{ORDERS}&weight=3&enabled=false&metadata={metadata}"));
    target.insist("GET", STOCK);
    // No application would register this instance again.
    let long_life = "preserved.heart.beat.timeout=600000,preserved.ip.delete.timeout=600000";
    target.insist("POST", &format!("serviceName=stock&ip=127.0.0.1&port=3&metadata={long_life}"));

    let steady = format!("--probe http://{}{READINESS}?token={SECRET}", other.address());
    let done = target.drill("synced", &format!("--pid {} --rounds 2 {steady}", target.0.pid()));
    let done = done.is(0, &["3 instances in 2 services", "/nacos (nacre)"]);
    assert_eq!(done.json()["start"], "echo");
    let printed = done.printed();
    assert!(done.json()["server_product"] == "nacre" && !printed.contains("(1.4.8)"), "{printed}");
    let round = &done.json()["rounds"][1];
    assert!(round["max_missing"] == 0 && round["no_answer_ms"].as_u64() > Some(0), "{printed}");
    assert!(round["probes"][0]["calls"].as_u64() > Some(0) && round["probes"][0]["failed"] == 0, "{printed}");
    assert!(target.answers(), "a server that ran before the drill must be left running");

    let page = target.0.home().join("report.html");
    let flags = format!(
        "--pid {} --patience 3s --down 200ms --html {} {steady} --probe http://{}{READINESS}",
        target.pid().unwrap(),
        page.display(),
        target.0.address()
    );
    let done = target.drill("off", &flags).is(1, &[]);
    let printed = done.printed();
    let round = &done.json()["rounds"][0];
    let (stock, orders) = (&round["services"][0], &round["services"][1]);
    assert_eq!(stock["never_back"], json!(["127.0.0.1:3"]), "{printed}");
    assert!(stock["short_ms"].as_u64() > Some(0) && stock["lost_changes"] == json!([]), "{printed}");
    let lost = orders["lost_changes"].as_array().unwrap().iter();
    let lost: Vec<_> = lost.map(|change| json!([change["field"], change["before"], change["after"]])).collect();
    let expected = json!([
        ["enabled", "false", "true"],
        ["metadata apiKey", "***", null],
        ["metadata zone", "<b>", null],
        ["weight", "3.0", "1.0"]
    ]);
    assert_eq!((json!(lost), &orders["never_back"]), (expected, &json!([])), "{printed}");
    assert!(round["probes"][0]["failed"] == 0 && round["probes"][1]["failed"].as_u64() > Some(0), "{printed}");
    let page = fs::read_to_string(page).unwrap();
    for text in ["never came back: 1 of stock", "change: 1 of EU@@orders in namespace shop", "readiness failed: "] {
        assert!(printed.contains(text) && page.contains(text), "{text}: {printed}");
    }
    assert!(page.contains("<td>&lt;b&gt;</td>") && !page.contains(SECRET) && !page.contains("NaN"), "{page}");
}

#[test]
fn a_watching_drill_waits_for_applications_and_stops_the_server_that_it_has_started() {
    let target = Target(Server::stopped(&[], |_| {}));
    let _applications = [ORDERS, STOCK].map(|instance| Application::start(target.0.address(), instance));
    let report = target.drill("written", "--namespace shop --group EU").is(0, &[]).json();
    let services = report["rounds"][0]["services"].as_array().unwrap_or_else(|| panic!("{report:#}"));
    assert_eq!((services.len(), &services[0]["service"]), (1, &json!("orders")), "{report:#}");
    assert!(!target.answers());
}

#[test]
fn a_watching_drill_restarts_nothing_if_it_cannot_judge_the_restart() {
    let mut target = Target(Server::start(&["--durability", "off"]));
    let pid = format!("--pid {}", target.0.pid());
    let refuses = |flags: &str, code: i32, said: &str| target.drill("off", flags).refuses(code, said);
    refuses(&pid, 3, "nothing to watch, because no instance is registered in any namespace");
    target.insist("POST", STOCK);
    let (url, nobody) = (format!("http://{}", target.0.address()), format!("http://127.0.0.1:{}", free_port()));
    for (flags, code, said) in [
        ("--group EU".to_owned(), 3, "nothing to watch, because no instance is registered in group EU"),
        (format!("--probe {url}/absent"), 3, "/absent fails already: status 404"),
        (format!("--probe {nobody}"), 3, "fails already: connection refused"),
        (format!("--probe http://me:{SECRET}@127.0.0.1/"), 2, "without a login"),
        ("--probe 127.0.0.1:80".to_owned(), 2, "must be http"),
        ("--probe http://127.0.0.1:99999/".to_owned(), 2, "must be http"),
        ("--clients 5".to_owned(), 2, "--clients"),
    ] {
        refuses(&format!("{pid} {flags}"), code, said);
    }
    refuses("", 2, "listens");
    refuses(&format!("--running --patience 1s --stop TOKEN={SECRET};false"), 3, "can't be stopped by `false`");
    assert!(target.0.ended().is_none() && target.pid().is_none());
}

#[test]
fn a_registry_that_never_rests_is_restarted_all_the_same() {
    let target = Target(Server::start(&["--durability", "written"]));
    target.insist("POST", STOCK);
    let (address, (_alive, ended)) = (target.0.address(), mpsc::channel::<()>());
    thread::spawn(move || {
        let (mut client, mut number) = (Client::new(address), 0_u64);
        while ended.recv_timeout(Duration::from_millis(2)) == Err(RecvTimeoutError::Timeout) {
            number += 1;
            let _ = client.exchange("POST", &format!("{INSTANCE}?{STOCK}&metadata=number={number}"), &[], None);
        }
    });
    let flags = format!("--pid {} --patience 2s --probe http://{address}{READINESS}", target.0.pid());
    let report = target.drill("written", &flags).json();
    assert_eq!(report["rounds"][0]["services"][0]["service"], "stock", "{report:#}");
}

#[test]
fn a_server_that_a_failing_command_has_stopped_is_started_again() {
    let target = Target(Server::start(&["--durability", "written"]));
    target.insist("POST", STOCK);
    let flags = format!("--pid {0} --stop kill${{IFS}}-9${{IFS}}{0};false", target.0.pid());
    target.drill("written", &flags).is(3, &["was started again"]);
    target.insist("GET", STOCK);
}

#[test]
fn an_interrupted_drill_starts_the_server_of_the_user_again() {
    let mut target = Target(Server::start(&["--durability", "written"]));
    target.insist("POST", STOCK);
    let mut drill = nacre();
    drill.args(target.flags("written", &format!("--pid {} --down 10m", target.0.pid())));
    let drill = drill.env("TMPDIR", target.0.home()).stderr(Stdio::piped()).spawn().unwrap();
    target.0.wait_end(Duration::from_secs(20));
    Command::new("sh").args(["-c", &format!("kill -s TERM {}", drill.id())]).status().unwrap();
    Done::from(drill.wait_with_output().unwrap()).is(3, &["interrupted"]);
    target.insist("GET", STOCK);
}

#[test]
fn the_server_of_the_user_comes_back_however_the_drill_ends() {
    // The drill's guard looks into /proc to learn when the old server has ended.
    if lacks_proc() {
        return;
    }
    // The last stop command ends the drill itself, while the server still runs.
    let slow_stop = "--running --stop kill${IFS}-9${IFS}$PPID;sleep${IFS}1;kill${IFS}PID";
    for (signals, stop) in [("HUP", "--pid PID"), ("KILL", "--pid PID"), ("INT TERM", "--pid PID"), ("", slow_stop)] {
        let mut target = Target(Server::start(&["--durability", "written"]));
        target.insist("POST", STOCK);
        let stop =
            stop.replace(" PID", &format!(" {}", target.0.pid())).replace("}PID", &format!("}}{}", target.0.pid()));
        let mut drill = nacre();
        drill.args(target.flags("written", &format!("{stop} --down 10m"))).env("TMPDIR", target.0.home());
        let mut drill = drill.process_group(0).stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap();
        target.0.wait_end(Duration::from_secs(20));
        // The last signal ends a drill that has inherited the order to ignore one of the others.
        for signal in signals.split_whitespace().chain(["KILL"]) {
            let kill = format!("kill -s {signal} -- -{}", drill.id());
            Command::new("sh").args(["-c", &kill]).stderr(Stdio::null()).status().unwrap();
        }
        drill.wait().unwrap();
        target.insist("GET", STOCK);
    }
}
