//! `nacre load` and `nacre drill` as processes, against a real node.

mod configurations;
mod grpc_load;
mod watch;

use std::thread;
use std::time::Duration;

use serde_json::Value;
use tempfile::TempDir;

use crate::program::{Done, execute, nacre};
use crate::requests::Requests;
use crate::server::{Server, free_port};
use crate::wait::wait_until;

/// Runs a tool and waits for its end.
fn tool(arguments: &[&str]) -> Done {
    // A drill that fails keeps the output of its server in the temporary folder.
    let folder = tempfile::tempdir().expect("a temporary folder");
    execute(nacre().env_remove("NACRE_PASSWORD").env("TMPDIR", folder.path()).args(arguments))
}

/// Runs a tool with `flags`, which are separated by spaces, and with further arguments. It prints its report as JSON.
fn run(flags: &str, arguments: &[&str]) -> Done {
    let flags: Vec<&str> = flags.split_whitespace().collect();
    tool(&[&flags, arguments, &["--json", "-"]].concat())
}

/// Runs `nacre load` over eight connections, without a warm-up.
fn load(url: &str, flags: &str) -> Done {
    run(&format!("load --server {url} --connections 8 --warm-up 0s {flags}"), &[])
}

/// Checks that a load has removed its instances.
#[track_caller]
fn assert_nothing_left(server: &Server) {
    let left = server.fetch("/v1/ns/instance/list?serviceName=nacre-load-1-00000");
    assert!(left.text().contains(r#""hosts":[]"#), "instances are left: {}", left.text());
}

#[test]
fn every_scenario_is_counted_and_verified() {
    let server = Server::start(&["--durability", "written"]);
    for scenario in ["register", "beat-full", "beat-light", "list", "mixed", "churn"] {
        let size = format!("--scenario {scenario} --services 20 --instances 5 --count 1000");
        let report = load(&format!("http://{}", server.address()), &size).is(0, &[]).json();
        assert_eq!((&report["total"]["good"], &report["fault_count"]), (&1_000.into(), &0.into()), "{report:#}");
        let found = &report["verification"];
        assert_eq!((&found["missing"], &found["undead"]), (&0.into(), &0.into()), "{report:#}");
        let there = found["registered"].as_u64().unwrap() + found["deregistered"].as_u64().unwrap();
        assert_eq!(there, 100, "{report:#}");
        let latency = &report["total"]["latency"];
        let ms = |name: &str| latency[name].as_f64().unwrap();
        assert!(ms("p50_ms") > 0.0 && ms("p50_ms") <= ms("p99_ms") && ms("p99_ms") <= ms("max_ms"), "{latency}");
    }
    assert_nothing_left(&server);
}

#[test]
fn an_open_loop_sends_at_its_rate() {
    let server = Server::start(&["--durability", "off"]);
    let rate = "--scenario beat-light --services 5 --instances 4 --rate 500 --duration 2s";
    let report = load(&format!("http://{}", server.address()), rate).is(0, &[]).json();
    assert_eq!(report["total"]["good"], 1_000, "{report:#}");
    let took = report["measured_s"].as_f64().unwrap();
    assert!((1.99..6.0).contains(&took), "{report:#}");
}

/// Waits until the node has at least `wanted` instances.
fn wait_for_instances(server: &Server, wanted: u64) {
    wait_until(Duration::from_secs(20), &format!("there are {wanted} instances"), || {
        let metrics = server.fetch("/v1/ns/operator/metrics").json();
        if metrics["instanceCount"].as_u64() >= Some(wanted) { Ok(()) } else { Err(metrics.to_string()) }
    });
}

/// Registers instances for 6 s while the node is killed and restarted.
fn load_over_a_kill(durability: &str) -> Done {
    let mut server = Server::start(&["--durability", durability]);
    let size = "--scenario register --services 100 --instances 40 --rate 600 --duration 6s";
    let url = server.address().to_string();
    let loading = thread::spawn(move || load(&url, size));
    wait_for_instances(&server, 600);
    server.crash();
    loading.join().expect("the load ends")
}

#[test]
fn a_load_finds_the_instances_that_a_killed_node_has_lost() {
    let report = load_over_a_kill("off").is(1, &[]).json();
    let found = &report["verification"];
    assert!(found["missing"].as_u64() > Some(200) && !found["examples"].as_array().unwrap().is_empty(), "{report:#}");

    let report = load_over_a_kill("synced").is(0, &[]).json();
    let found = &report["verification"];
    assert_eq!(found["missing"], 0, "{report:#}");
    assert!(found["registered"].as_u64() > Some(500) && report["fault_count"].as_u64() > Some(0), "{report:#}");
}

#[test]
fn tools_reject_invalid_requests_of_the_user() {
    let nobody = format!("http://127.0.0.1:{}", free_port());
    for (arguments, code, said) in [
        (&["load", "--server", "http://192.0.2.1:8848"][..], 2, "--allow-remote"),
        (&["drill", "--start", "true", "--server", "http://192.0.2.1:8848"], 2, "--allow-remote"),
        (&["load", "--server", &nobody], 3, "connection refused"),
        (&["load", "--server", &nobody, "--rate", "0"], 2, "--rate"),
        (&["load", "--server", &nobody, "--duration", "1d"], 2, "span of time"),
        (&["drill", "--server", &nobody, "--start", "echo hello; exit 3"], 3, "exit status: 3"),
        (&["drill", "--server", &nobody, "--start", "true", "--kill", "STOP"], 2, "--kill"),
        (&["drill", "--server", &nobody, "--start", "true", "--clients", "2"], 2, "--services"),
    ] {
        let line = tool(arguments).is(code, &[]).err;
        assert!(line.contains(said) && line.lines().count() == 1, "{arguments:?}: {line}");
    }
    let server = Server::start(&["--durability", "off"]);
    tool(&["drill", "--server", &server.address().to_string(), "--start", "true"]).is(2, &["listens"]);
    let probe = server.client().get("/nacos/v1/console/health/readiness");
    assert!(probe.is_ok(), "the drill stopped a server that it had not started");
}

#[test]
fn tools_log_in() {
    let password = "a-Long-1-Password";
    let server = Server::configured(&["--auth"], &format!("nacre.auth.admin.password={password}\n"));
    let url = server.address().to_string();
    let size =
        ["load", "--server", &url, "--services", "4", "--instances", "2", "--connections", "4", "--count", "200"];
    let login = |password| tool(&[&size[..], &["--username", "nacos", "--password", password]].concat());
    login(password).is(0, &[]);
    login("wrong").is(3, &[]);
    tool(&size).is(3, &["403"]);
}

#[test]
fn a_drill_keeps_its_password_and_its_log_to_itself() {
    use std::os::unix::fs::PermissionsExt as _;

    let folder = tempfile::tempdir().unwrap();
    let mut drill = nacre();
    drill.env("NACRE_PASSWORD", "geheim").env("TMPDIR", folder.path());
    let nobody = format!("http://127.0.0.1:{}", free_port());
    drill.args(["drill", "--server", &nobody, "--start", "env; exit 3"]);
    let done = execute(&mut drill);
    let logs: Vec<_> = std::fs::read_dir(folder.path()).unwrap().map(|entry| entry.unwrap().path()).collect();
    assert_eq!(logs.len(), 1, "{logs:?}");
    let log = std::fs::read_to_string(&logs[0]).unwrap();
    assert!(log.contains("TMPDIR=") && !log.contains("geheim"), "{log}");
    assert_eq!(logs[0].metadata().unwrap().permissions().mode() & 0o777, 0o600);
    done.is(3, &[logs[0].to_str().unwrap()]);
}

/// Runs a short drill with a node in this durability mode. Returns the exit code, the JSON report and the page.
fn drill(folder: &TempDir, durability: &str) -> (i32, Value, String) {
    let path = |name: &str| folder.path().join(name).display().to_string();
    let url = format!("http://127.0.0.1:{}", free_port());
    let (_, port) = url.rsplit_once(':').unwrap();
    let (binary, home) = (env!("CARGO_BIN_EXE_nacre"), path(durability));
    std::fs::create_dir(&home).unwrap();
    let start = format!(
        "NACRE_GRPC_PORT=off exec '{binary}' serve --home '{home}' --bind 127.0.0.1 --port {port} --durability {durability}"
    );
    let (json, html) = (path("report.json"), path("report.html"));
    let size = "--clients 20 --services 4 --beat-interval 2s --warm 3s --settle 2500ms --down 600ms --patience 30s";
    let size: Vec<&str> = size.split(' ').collect();
    let to = ["--json", &json, "--html", &html, "--server-log", &path("server.log"), "--label", "<b>ours</b>"];
    let done = tool(&[&["drill", "--server", &url, "--start", &start], &size[..], &to].concat());
    let read = |file: &str| std::fs::read_to_string(file).unwrap_or_else(|error| panic!("{error}: {}", done.printed()));
    let report = serde_json::from_str(&read(&json)).expect("the report is JSON");
    let gone = std::net::TcpStream::connect(("127.0.0.1", port.parse().unwrap()));
    assert!(gone.is_err(), "the server of the drill still runs");
    (done.code, report, read(&html))
}

/// Checks the figures of a drill whose node has lost all 20 instances. Every client notices that. But some may have
/// registered again before the drill has read the first lists, so these need not lack all instances.
fn assert_all_were_lost(figures: &Value) {
    let number = |name: &str| figures[name].as_f64().unwrap_or_else(|| panic!("{name}: {figures:#}"));
    assert_eq!((&figures["reregistrations"], &figures["unknown_beats"]), (&20.into(), &20.into()), "{figures:#}");
    let (first, most, sum_s) = (number("first_missing"), number("max_missing"), number("missing_instance_s"));
    assert!(0.0 < first && first <= most && most <= 20.0, "{figures:#}");
    assert!(0.0 < sum_s && sum_s <= most * number("gap_ms") / 1e3, "{figures:#}");
}

#[test]
fn a_drill_shows_the_losses_of_a_node_that_stores_nothing() {
    let (code, report, page) = drill(&tempfile::tempdir().unwrap(), "off");
    let figures = &report["rounds"][0]["figures"];
    assert_eq!((code, &report["good"]), (1, &false.into()), "{figures:#}");
    assert_all_were_lost(figures);
    assert_eq!(report["reasons"].as_array().map(Vec::len), Some(2), "{report:#}");
    assert!(report["rounds"][0]["settled"] == true && figures["gap_ms"].is_u64(), "{figures:#}");
    assert!(page.contains("<svg") && page.contains("Not good") && page.contains("&lt;b&gt;ours&lt;/b&gt;"));
    assert!(!page.contains("<b>ours</b>") && !page.contains("<script") && !page.contains("NaN"));
}

#[test]
fn a_drill_shows_no_loss_of_a_node_that_stores_everything() {
    let (code, report, page) = drill(&tempfile::tempdir().unwrap(), "synced");
    let figures = &report["rounds"][0]["figures"];
    assert_eq!((code, &report["good"]), (0, &true.into()), "{report:#}");
    for name in ["max_missing", "first_missing", "reregistrations", "unknown_beats", "empty_lists"] {
        assert_eq!(figures[name], 0, "{name}: {figures:#}");
    }
    assert_eq!(figures["missing_instance_s"], 0.0, "{figures:#}");
    assert!(figures["refused_lists"].as_u64() > Some(0), "the server was not stopped: {figures:#}");
    for name in ["gone_ms", "start_to_first_list_ms", "start_to_complete_ms", "gap_ms"] {
        assert!(figures[name].is_u64(), "{name}: {figures:#}");
    }
    let changes = report["rounds"][0]["changes"].as_array().unwrap();
    assert!(changes.len() == 4 && report["rounds"][0]["push_before_ms"].is_u64(), "{report:#}");
    assert!(page.contains("<b>Good</b>") && page.matches("<svg").count() == 3);
}

/// Runs a short drill with gRPC clients and a node in this durability mode.
fn grpc_drill(durability: &str) -> Done {
    let home = tempfile::tempdir().expect("a temporary folder");
    let (port, grpc_port) = (free_port().to_string(), free_port().to_string());
    let start = format!(
        "NACRE_GRPC_PORT={grpc_port} exec '{}' serve --home '{}' --bind 127.0.0.1 --port {port} --durability {durability}",
        env!("CARGO_BIN_EXE_nacre"),
        home.path().display()
    );
    let size = "--clients 20 --services 4 --warm 2s --settle 8s --down 600ms --patience 30s";
    run(&format!("drill --grpc --grpc-port {grpc_port} --server http://127.0.0.1:{port} {size}"), &["--start", &start])
}

#[test]
fn a_drill_with_grpc_only_counts_clients_that_the_server_has_lost() {
    let report = grpc_drill("synced").is(0, &["has passed the drill: no instance was missing"]).json();
    let figures = &report["rounds"][0]["figures"];
    assert_eq!(report["good"], true, "{report:#}");
    for name in ["max_missing", "first_missing", "reregistrations", "failed_registrations", "max_missing_in_push"] {
        assert_eq!(figures[name], 0, "{name}: {figures:#}");
    }
    let changes = report["rounds"][0]["changes"].as_array().unwrap();
    assert!(changes.len() == 4 && changes.iter().all(|change| change["pushed_ms"].is_u64()), "{report:#}");

    let report = grpc_drill("off").is(1, &[]).json();
    let figures = &report["rounds"][0]["figures"];
    assert_all_were_lost(figures);
    assert!(report["rounds"][0]["settled"] == true && figures["gap_ms"].is_u64(), "{figures:#}");
}

#[test]
fn a_load_with_grpc_measures_the_return_of_the_clients() {
    let (mut server, grpc_port) = Server::with_grpc(&["--durability", "written"], "");
    let flags = format!("load --server {} --grpc --grpc-port {grpc_port}", server.address());
    let loading = thread::spawn(move || run(&flags, &["--services", "20", "--instances", "10", "--duration", "20s"]));
    wait_for_instances(&server, 200);
    // The last clients must receive their answers before the server is killed.
    thread::sleep(Duration::from_secs(1));
    server.crash();
    let report = loading.join().expect("the load ends").is(0, &[]).json();
    assert_eq!(report["verification"]["missing"], 0, "{report:#}");
    let returns = report["returns"].as_array().unwrap();
    assert_eq!(returns.len(), 2, "{report:#}");
    for found in returns {
        assert!(found["clients"] == 200 && found["forgotten"] == 0 && found["all_registered_ms"].is_u64(), "{found}");
    }
    assert_nothing_left(&server);
}
