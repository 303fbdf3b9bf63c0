//! Opens what a single node remembers of its troubles from 0.7.0 on: the silence of a gRPC client, the addresses of
//! other machines, and the cause and size of an outage. A password of `nacre user passwd` waits in the folder too.
//! `tests/upgrade/troubles.py` lets a node write these files. From 0.8.0 on, it also notes the verdicts on health of
//! `tests/upgrade/verdicts.py`.
//!
//! A long downtime outdates most of that. So the nodes get a clock that shows a time shortly after their archive's end.

use std::fs;
use std::net::{Ipv4Addr, TcpListener};
use std::path::Path;
use std::process::Command;

use serde_json::Value;

use super::{Archive, LIMIT, YEAR_MS, archives_of, replay, reread};
use crate::abilities::skip;
use crate::clock::{now_ms, wrong_by};
use crate::files::files_in;
use crate::presumed::LASTING;
use crate::program::succeed;
use crate::server::{Server, tested_program};
use crate::wait::{wait_for_condition, wait_for_part, wait_for_value};

const OF_0_7: &str = "59e1c34 5";
const OF_0_8: &str = "9293003 6";
const STOPPED: &str = "troubles-stopped";
const KILLED: &str = "troubles-killed";
const DOWNTIME_S: i64 = 10;
/// The port of the gRPC client's instance.
const SILENT_PORT: u16 = 10_104;
/// The address of the three instances of the service `remote`.
const REMOTE_IP: &str = "192.0.2.9";
const ALLOW_NETWORKS: &str = "NACRE_HEALTH_ALLOW_NETWORKS";
/// This runs a program in a network that only has loopback, and that no packet can leave.
const WITHOUT_NETWORK: [&str; 7] =
    ["unshare", "--net", "--map-root-user", "sh", "-c", "ip link set lo up && exec \"$@\"", "sh"];

fn archive_of(release: &'static str, name: &str) -> Archive {
    archives_of([release].into_iter(), name).next().expect("an archive")
}

fn stopped_and_killed() -> impl Iterator<Item = Archive> {
    [STOPPED, KILLED].into_iter().flat_map(|name| archives_of([OF_0_7, OF_0_8].into_iter(), name))
}

/// Returns a node that doesn't run yet, or `None` if this machine can't give it another clock.
fn after_short_downtime(archive: &Archive) -> Option<Server> {
    let now_s = i64::try_from(now_ms() / 1_000).unwrap();
    let clock = wrong_by(archive.expected.ended_s.expect("the time of the end") + DOWNTIME_S - now_s)?;
    let mut server = Server::stopped(&[], |home| archive.copy_data(0, home));
    server.configure(&archive.properties(YEAR_MS));
    for (name, value) in &clock {
        server.set_variable(name, value);
    }
    Some(server)
}

#[test]
fn a_silent_instance_is_only_offered_when_its_port_answers() {
    let _port = TcpListener::bind(("127.0.0.1", SILENT_PORT)).unwrap();
    // After an orderly stop of 0.7.0, two files name the silence, and each is enough.
    for (release, name, lost_file) in [
        (OF_0_7, KILLED, None),
        (OF_0_7, STOPPED, Some("unhealthy.json")),
        (OF_0_7, STOPPED, Some("presumed-dead")),
        (OF_0_8, KILLED, None),
        (OF_0_8, STOPPED, None),
    ] {
        let archive = archive_of(release, name);
        if let Some(file) = lost_file {
            fs::remove_file(archive.data(0).join(file)).unwrap();
        }
        let offered = |server: &Server| {
            let list = reread(server, &archive.expected.token, "/nacos/v1/ns/instance/list?serviceName=connected");
            list.unwrap()["hosts"].as_array().unwrap().len()
        };

        let Some(mut unable_to_probe) = after_short_downtime(&archive) else { return };
        unable_to_probe.enable_grpc();
        unable_to_probe.set_variable(ALLOW_NETWORKS, "127.0.0.2");
        unable_to_probe.restart();
        assert_eq!(offered(&unable_to_probe), 0, "{name} of {release} without {lost_file:?}");

        let Some(mut probing) = after_short_downtime(&archive) else { return };
        probing.enable_grpc();
        probing.restart();
        wait_for_value(LIMIT, "the offered instances", 1_usize, || offered(&probing));
    }
}

#[test]
fn the_verdicts_on_health_stay() {
    let archive = archive_of(OF_0_8, "verdicts");
    let Some(mut server) = after_short_downtime(&archive) else { return };
    server.restart();
    let token = &archive.expected.token;
    let healthy = |service: &str| -> Vec<u64> {
        let list = reread(&server, token, &format!("/nacos/v1/ns/instance/list?serviceName={service}")).unwrap();
        let hosts = list["hosts"].as_array().unwrap().iter().filter(|host| host["healthy"] == true);
        let mut ports: Vec<u64> = hosts.map(|host| host["port"].as_u64().unwrap()).collect();
        ports.sort_unstable();
        ports
    };
    assert_eq!(healthy("judged"), [1]);
    assert!(healthy("database").is_empty());
    // An operator can take back the verdict of an operator, but not that of a silence.
    for port in [2, 3] {
        let target = format!("/nacos/v1/ns/instance?serviceName=judged&ip=127.0.0.1&port={port}&healthy=true");
        replay(&server, token, "PATCH", &target).unwrap();
    }
    assert_eq!(healthy("judged"), [1, 3]);
}

/// Runs a command in the network of a node that was started through [`WITHOUT_NETWORK`], and returns its result.
fn ask_from_within(server: &Server, archive: &Archive, words: &[&str]) -> Value {
    let mut command = Command::new("nsenter");
    command.args(["--target", &server.pid().to_string(), "--user", "--net", "--preserve-credentials"]);
    command.arg(tested_program()).args(words).args(["--json", "--server", &server.address().to_string()]);
    command.args(["--username", "nacos", "--password", &archive.expected.logins["nacos"]]);
    serde_json::from_str(&succeed(&mut command)).expect("JSON")
}

#[test]
fn a_start_without_a_network_keeps_the_instances_of_another_machine() {
    let trial = Command::new(WITHOUT_NETWORK[0]).args(&WITHOUT_NETWORK[1..]).args(["nsenter", "--version"]).output();
    if !trial.is_ok_and(|output| output.status.success()) {
        return skip("a start without a network", "no network of its own can be made");
    }
    let mut nodes = Vec::new();
    for archive in stopped_and_killed() {
        let Some(mut server) = after_short_downtime(&archive) else { return };
        server.move_to(Ipv4Addr::LOCALHOST, &WITHOUT_NETWORK);
        server.set_variable(ALLOW_NETWORKS, REMOTE_IP);
        server.spawn();
        nodes.push((server, archive));
    }
    for (server, archive) in &nodes {
        // The node finds this out when the timeouts of the instances have ended.
        wait_for_part(LIMIT, "lost its network", || server.whole_log());
        wait_for_part(LIMIT, "isolated", || ask_from_within(server, archive, &["status"])["nodeAlerts"].to_string());
        let service = ask_from_within(server, archive, &["services", "remote"]);
        let usable = service["instances"].as_array().unwrap().iter().filter(|instance| instance["usable"] == true);
        assert_eq!(usable.count(), 3, "{service}");
    }
}

#[test]
fn an_open_outage_keeps_its_rejection_and_the_number_that_it_began_with() {
    for archive in stopped_and_killed() {
        let Some(mut server) = after_short_downtime(&archive) else { return };
        server.restart();
        let token = &archive.expected.token;
        let read = |target: &str| replay(&server, token, "GET", target).unwrap_or_else(|error| error);
        wait_for_part(LIMIT, "rejected for lack of a valid login", || read("/nacos/v1/status"));
        let registration = format!("/nacos/v1/ns/instance?serviceName=rejected&ip=127.0.0.1&port=1&{LASTING}");
        replay(&server, token, "POST", &registration).unwrap();
        let outages = "/nacos/v1/journal?kind=outage&serviceName=rejected";
        wait_for_part(LIMIT, "closed with 1 of 4 instances", || read(outages));
    }
}

#[test]
fn a_waiting_password_that_is_the_same_ends_no_token() {
    let has_waiting_password = |data: &Path| {
        files_in(data).iter().any(|file| file.file_name().unwrap().to_string_lossy().starts_with("new-password"))
    };
    for archive in archives_of([OF_0_7, OF_0_8].into_iter(), STOPPED) {
        assert!(has_waiting_password(&archive.data(0)));
        // The copy of the file has the present date, so it is not too old.
        let server = archive.start(YEAR_MS, |home| archive.copy_data(0, home));
        server.wait_for_output("the password that nacre user passwd has set is now valid");
        wait_for_condition(LIMIT, "the file is removed", || !has_waiting_password(&server.home().join("data")));
        reread(&server, &archive.expected.token, "/nacos/v1/status").unwrap();
        archive.check_logins(&server);
    }
}
