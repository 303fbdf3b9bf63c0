//! The scenarios of `nacre load` and `nacre drill` for configurations, against a real node.

use tempfile::TempDir;

use super::run;
use crate::program::Done;
use crate::requests::Requests;
use crate::server::{Server, free_port};

const PASSWORD: &str = "a-Long-1-Password";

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
            let report = run(&format!("{load} --scenario config-{request} {size}"), &[]).is(0, &[]).json();
            assert_eq!(report["total"]["good"], 50, "{report:#}");
            assert!(report["requests"][0]["request"] == request && report["fault_count"] == 0, "{report:#}");
            assert!(report["verification"]["acknowledged"].as_u64() > Some(0), "{report:#}");
            assert_eq!(status_of_first(&server), 404, "{report:#}");
        }
    }
    run(&format!("{} --scenario config-read {size} --text-bytes 200000 --keep", loads[1]), &[]).is(0, &[]);
    assert_eq!(status_of_first(&server), 200);
}

#[test]
fn every_listener_gets_every_text_in_a_namespace_with_logins() {
    let (_server, loads) = start(&["--auth"], &format!("nacre.auth.admin.password={PASSWORD}\n"));
    for load in loads {
        let load = format!("{load} --scenario config-listen --listeners 5 --count 3 --namespace team --group a:b");
        let report =
            run(&load, &["--username", "nacos", "--password", PASSWORD]).is(0, &["3 publications to 5"]).json();
        let found = &report["notifications"];
        assert!(found["publications"] == 3 && found["missed"] == 0, "{report:#}");
        assert!(found["read"]["max_ms"].as_f64() > Some(0.0), "{report:#}");
        run(&load, &[]).is(3, &["can't be published", "403"]);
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
        run(flags, &["--server", &nobody]).refuses(2, said);
    }
}

/// Runs a short drill with 4 configurations and 6 listeners. `serve` and `flags` are further flags for the node and for
/// the drill. The shell runs `prepare` in the home folder before each start.
fn drill(home: &TempDir, prepare: &str, serve: &str, flags: &str) -> Done {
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
        let report = drill(&home, "", "", &format!("--rounds 2 {protocol}")).is(0, &["has passed the drill"]).json();
        assert_eq!(report["rounds"].as_array().map(Vec::len), Some(2), "{report:#}");
        for round in report["rounds"].as_array().unwrap() {
            for name in ["not_found", "older", "wrong_events", "stale_reads", "listeners_away", "listeners_behind"] {
                assert_eq!(round[name], 0, "{name}: {report:#}");
            }
            assert!(round["verification"]["acknowledged"] == 4 && round["gap_ms"].is_u64(), "{report:#}");
        }
        let server = Server::start(&["--data-dir", home.path().join("data").to_str().unwrap()]);
        assert_eq!(server.fetch("/v1/cs/configs?dataId=nacre-drill-1-00000.yaml&group=DEFAULT_GROUP").status, 404);
    }
}

#[test]
fn a_node_that_stores_nothing_fails_the_drill() {
    for protocol in ["", "--grpc"] {
        let home = tempfile::tempdir().unwrap();
        let page = home.path().join("page.html");
        let done = drill(&home, "", "--durability off", &format!("{protocol} --html {}", page.display()));
        let report = done.is(1, &["reads got a wrong", "4 are missing"]).json();
        let round = &report["rounds"][0];
        assert_eq!(round["verification"]["missing"], 4, "{report:#}");
        assert!(round["not_found"].as_u64() >= Some(4) && round["wrong_events"] == 0, "{report:#}");
        let page = std::fs::read_to_string(page).unwrap();
        assert!(page.contains("<svg") && page.contains("Not good") && !page.contains("NaN"), "{page}");
    }
}

#[test]
fn a_node_that_returns_with_old_data_fails_the_drill() {
    // The second start keeps a copy of the data, and the third start goes back to this copy.
    let go_back = "if [ -d old ]; then rm -r data; mv old data; elif [ -d data ]; then cp -a data old; fi";
    let done = drill(&tempfile::tempdir().unwrap(), go_back, "", "--rounds 2").is(1, &["got an older text"]);
    let round = &done.json()["rounds"][1];
    assert_eq!(round["verification"]["older"], 4, "{round:#}");
    assert!(round["older"].as_u64() >= Some(4) && round["wrong_events"] == 6 && round["not_found"] == 0, "{round:#}");
    assert!(!done.printed().contains("Round 1:"), "{}", done.printed());
}
