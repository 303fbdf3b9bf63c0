//! The scenarios of `nacre load` and `nacre drill` for configurations, against a real node.

use serde_json::Value;
use tempfile::TempDir;

use super::tool;
use crate::program::printed;
use crate::requests::Requests;
use crate::server::{Server, free_port};

const PASSWORD: &str = "a-Long-1-Password";

/// Runs a tool with `flags`, which are separated by spaces, and with further arguments. Returns its exit code, its JSON
/// report and everything that it has printed.
pub(super) fn run(flags: &str, arguments: &[&str]) -> (Option<i32>, Value, String) {
    let flags: Vec<&str> = flags.split_whitespace().collect();
    let output = tool(&[&flags, arguments, &["--json", "-"]].concat());
    (output.status.code(), serde_json::from_slice(&output.stdout).unwrap_or_default(), printed(&output))
}

/// Starts a node. Returns it with the flags for `nacre load` over HTTP and over gRPC.
pub(super) fn start(flags: &[&str], properties: &str) -> (Server, [String; 2]) {
    let (server, grpc_port) = Server::with_grpc(flags, properties);
    let http = format!("load --server {} --timeout 60s --verify-wait 60s", server.address());
    (server, [format!("{http} --grpc --grpc-port {grpc_port}"), http])
}

/// Returns the status of a read of the first configuration of `nacre load`.
fn status_of_first(server: &Server) -> u16 {
    server.fetch("/v1/cs/configs?dataId=nacre-load-1-00000.yaml&group=DEFAULT_GROUP").status
}

#[test]
fn reads_and_publications_are_counted_verified_and_removed() {
    let (server, loads) = start(&["--durability", "written"], "");
    let size = "--configurations 10 --connections 4 --count 50 --warm-up 0s";
    for load in &loads {
        for request in ["read", "publish"] {
            let (code, report, text) = run(&format!("{load} --scenario config-{request} {size}"), &[]);
            assert_eq!((code, &report["total"]["good"]), (Some(0), &50.into()), "{text}");
            assert!(report["requests"][0]["request"] == request && report["fault_count"] == 0, "{text}");
            assert!(report["verification"]["acknowledged"].as_u64() > Some(0), "{text}");
            assert_eq!(status_of_first(&server), 404, "{text}");
        }
    }
    let (code, _, text) = run(&format!("{} --scenario config-read {size} --text-bytes 200000 --keep", loads[1]), &[]);
    assert_eq!((code, status_of_first(&server)), (Some(0), 200), "{text}");
}

#[test]
fn every_listener_gets_every_text_in_a_namespace_with_logins() {
    let (_server, loads) = start(&["--auth"], &format!("nacre.auth.admin.password={PASSWORD}\n"));
    for load in loads {
        let load = format!("{load} --scenario config-listen --listeners 5 --count 3 --namespace team --group a:b");
        let (code, report, text) = run(&load, &["--username", "nacos", "--password", PASSWORD]);
        let found = &report["notifications"];
        assert_eq!((code, &found["publications"], &found["missed"]), (Some(0), &3.into(), &0.into()), "{text}");
        assert!(found["read"]["max_ms"].as_f64() > Some(0.0) && text.contains("3 publications to 5"), "{text}");
        let (code, _, text) = run(&load, &[]);
        assert!(code == Some(3) && text.contains("can't be published") && text.contains("403"), "{text}");
    }
}

#[test]
fn flags_without_an_effect_are_refused() {
    let nobody = format!("127.0.0.1:{}", free_port());
    for (flags, said) in [
        ("load --configurations 5", "--configurations can't be used with the scenario mixed"),
        ("load --scenario config-read --services 5", "--services can't be used with the scenario config-read"),
        ("load --scenario config-publish --listeners 5", "--listeners can't be used"),
        ("load --scenario config-listen --rate 5", "--rate can't be used"),
        ("load --scenario config-read --text-bytes 10", "--text-bytes"),
        ("load --scenario config-read --rate 0", "--rate must be"),
        ("load --grpc --scenario mixed", "--scenario can't be used with --grpc"),
        ("load --grpc --warm-up 1s", "--warm-up can't be used with --grpc"),
        ("drill --start true --configurations 5 --max-missing 1", "--max-missing"),
        ("drill --start true --configurations 0", "--configurations"),
    ] {
        let (code, _, text) = run(flags, &["--server", &nobody]);
        assert!(code == Some(2) && text.contains(said) && text.lines().count() == 1, "{flags}: {text}");
    }
}

/// Runs a short drill with 4 configurations and 6 listeners. `serve` and `flags` are further flags for the node and for
/// the drill. The shell runs `prepare` in the home folder before each start.
fn drill(home: &TempDir, prepare: &str, serve: &str, flags: &str) -> (Option<i32>, Value, String) {
    let (port, grpc_port, binary) = (free_port(), free_port(), env!("CARGO_BIN_EXE_nacre"));
    let start = format!(
        "cd '{}'; {prepare}\nNACRE_GRPC_PORT={grpc_port} exec '{binary}' --home . --bind 127.0.0.1 --port {port} {serve}",
        home.path().display()
    );
    let flags = flags.replace("--grpc", &format!("--grpc --grpc-port {grpc_port}"));
    let size = "--configurations 4 --clients 6 --warm 200ms --settle 100ms --poll 50ms --patience 60s";
    run(&format!("drill --server 127.0.0.1:{port} {size} {flags}"), &["--start", &start])
}

#[test]
fn a_node_that_stores_its_texts_passes_the_drill() {
    for protocol in ["", "--grpc"] {
        let home = tempfile::tempdir().unwrap();
        let (code, report, text) = drill(&home, "", "", &format!("--rounds 2 {protocol}"));
        assert_eq!((code, report["rounds"].as_array().map(Vec::len)), (Some(0), Some(2)), "{text}");
        for round in report["rounds"].as_array().unwrap() {
            for name in ["not_found", "older", "wrong_events", "stale_reads", "listeners_away", "listeners_behind"] {
                assert_eq!(round[name], 0, "{name}: {text}");
            }
            assert!(round["verification"]["acknowledged"] == 4 && round["gap_ms"].is_u64(), "{text}");
        }
        let server = Server::start(&["--data-dir", home.path().join("data").to_str().unwrap()]);
        let left = server.client().get("/nacos/v1/cs/configs?dataId=nacre-drill-1-00000.yaml&group=DEFAULT_GROUP");
        assert_eq!(left.unwrap().status, 404);
    }
}

#[test]
fn a_node_that_stores_nothing_fails_the_drill() {
    for protocol in ["", "--grpc"] {
        let home = tempfile::tempdir().unwrap();
        let page = home.path().join("page.html");
        let (code, report, text) =
            drill(&home, "", "--durability off", &format!("{protocol} --html {}", page.display()));
        let round = &report["rounds"][0];
        assert_eq!((code, &round["verification"]["missing"]), (Some(1), &4.into()), "{text}");
        assert!(round["not_found"].as_u64() >= Some(4) && round["wrong_events"] == 6, "{text}");
        assert!(text.contains("6 events of listeners were wrong") && text.contains("4 are missing"), "{text}");
        let page = std::fs::read_to_string(page).unwrap();
        assert!(page.contains("<svg") && page.contains("Not good") && !page.contains("NaN"), "{page}");
    }
}

#[test]
fn a_node_that_returns_with_old_data_fails_the_drill() {
    // The second start keeps a copy of the data, and the third start goes back to this copy.
    let go_back = "if [ -d old ]; then rm -r data; mv old data; elif [ -d data ]; then cp -a data old; fi";
    let (code, report, text) = drill(&tempfile::tempdir().unwrap(), go_back, "", "--rounds 2");
    let round = &report["rounds"][1];
    assert_eq!((code, &round["verification"]["older"]), (Some(1), &4.into()), "{text}");
    assert!(round["older"].as_u64() >= Some(4) && round["wrong_events"] == 6 && round["not_found"] == 0, "{text}");
    assert!(!text.contains("Round 1:") && text.contains("got an older text"), "{text}");
}
