//! `nacre bench` as a process: its figures are plausible, and it leaves nothing behind.

use std::fs;
use std::process::Command;

use serde_json::Value;
use tempfile::tempdir;

use super::{nacre, refusal, stdout};
use crate::abilities::{lacks_proc, report_skipped};

fn number(value: &Value) -> f64 {
    value.as_f64().unwrap_or_else(|| panic!("{value} is no number"))
}

#[test]
fn a_quick_bench_measures_every_mode_and_cleans_up() {
    let home = tempdir().unwrap();
    let arguments =
        ["bench", "--quick", "--scale", "300", "--json", "b.json", "--html", "b.html", "--connections", "4"];
    // Environment variables of the user must not change the settings of the servers.
    let output = nacre(home.path(), &arguments, &[("NACRE_STORE_DURABILITY", "nonsense")]);
    let (text, errors) = (stdout(&output), String::from_utf8_lossy(&output.stderr));
    assert_eq!(output.status.code(), Some(0), "{text}{errors}");
    assert!(text.ends_with("GOOD\n") && text.contains("fdatasync") && text.contains("deregister, interval"), "{text}");
    let left: Vec<_> = fs::read_dir(home.path()).unwrap().map(|entry| entry.unwrap().file_name()).collect();
    assert!(left.iter().all(|name| ["b.json", "b.html", "conf"].map(Into::into).contains(name)), "{left:?}");

    let json: Value = serde_json::from_slice(&fs::read(home.path().join("b.json")).unwrap()).unwrap();
    assert!(number(&json["cores"]) >= 1.0 && number(&json["fdatasync"]["p50_ms"]) > 0.0);
    for conclusion in ["What does persistence cost", "added ms", "of off", "of bare", "ratio", "On this disk"] {
        assert!(!text.contains(&format!(" {conclusion}")) && !text.contains(&format!("\n{conclusion}")), "{text}");
    }
    let costs = json["persistence"]["rows"].as_array().unwrap();
    // Four modes, over two protocols, with one client and with four.
    assert_eq!(costs.len(), 4 * 2 * 2);
    for group in costs.chunks(4) {
        let rate = |row: &Value| number(&row["changes_per_s"]["median"]);
        assert_eq!((&group[0]["mode"], &group[3]["mode"]), (&"synced".into(), &"off".into()));
        for row in group {
            assert!((number(&row["share_of_off"]["median"]) - rate(row) / rate(&group[3])).abs() < 1e-9, "{group:#?}");
        }
    }
    assert_eq!((&costs[15]["protocol"], &costs[15]["clients"]), (&"gRPC".into(), &4.into()));
    let [paced, kills, controls] =
        ["on_schedule", "restarts", "controls"].map(|name| json["persistence"][name].as_array().unwrap());
    assert_eq!((paced.len(), kills.len(), controls.len()), (4 * 4, 4, 2 * 2));
    assert_eq!((number(&paced[15]["target_per_s"]), number(&paced[15]["changes"])), (10_000.0, 750.0));
    let bursts = json["persistence"]["bursts"].as_array().unwrap();
    let rate = |row: &Value| number(&row["changes_per_s"]["median"]);
    assert_eq!((bursts.len(), &bursts[0]["mode"], &bursts[3]["mode"]), (4, &"synced".into(), &"off".into()));
    for row in bursts {
        assert!((number(&row["share_of_off"]["median"]) - rate(row) / rate(&bursts[3])).abs() < 1e-9, "{bursts:#?}");
    }
    // Four rates and the bursts. Both journals record every change at the lowest rate.
    let journals = json["persistence"]["journal"].as_array().unwrap();
    assert!(journals.len() == 5 && journals[4]["target_per_s"].is_null(), "{journals:#?}");
    assert!(["in_memory", "on_disk"].iter().all(|place| number(&journals[0][place]["entries_per_change"]) >= 1.0));
    let [on_disk, in_memory] = ["on_disk", "in_memory"].map(|place| number(&journals[4][place]["changes_per_s"]));
    assert!((in_memory - rate(&bursts[0])).abs() < 1e-6, "{journals:#?}");
    assert!((number(&journals[4]["ratio"]["estimate"]) - on_disk / in_memory).abs() < 1e-9, "{journals:#?}");
    assert!(kills[0]["missing"] == 0 && number(&kills[0]["gap_ms"]) > 0.0, "{kills:?}");
    assert!(text.lines().nth_back(1).unwrap().starts_with("This quick run only shows"), "{text}");
    let rows = json["rates"]["rows"].as_array().unwrap();
    // Beats, lists and repeated registrations are measured in one mode, the other three tasks in all four.
    assert_eq!(rows.len(), 1 + 4 + 4 * 3);
    for row in rows {
        assert!(number(&row["rate_per_s"]) > 10.0 && number(&row["share_of_bare"]) > 0.0, "{row}");
        assert!(number(&row["p50_ms"]) > 0.0 && number(&row["p50_ms"]) <= number(&row["p99_ms"]), "{row}");
    }
    let row = |mode: &str, task: &str| rows.iter().find(|row| row["mode"] == mode && row["task"] == task).unwrap();
    assert_eq!((&rows[0]["mode"], &rows[1]["task"]), (&"bare".into(), &"beat".into()));
    let written = |mode| row(mode, "register")["written_bytes_per_change"].as_f64();
    if let (Some(off), Some(synced)) = (written("off"), written("synced")) {
        // The mode `off` writes only log lines. On a file system in memory, all values are 0.
        assert!(off < synced / 4.0 || synced == 0.0, "{rows:#?}");
    }
    assert!(number(&row("synced", "register")["rows_per_batch"]) >= 1.0, "{rows:#?}");
    let verification = &json["verification"];
    assert_eq!(verification["missing"], 0);
    assert!(number(&verification["registered"]) >= 4.0 * 20.0 * 10.0 * 0.8, "{verification}");

    let size = &json["restarts"][0];
    assert_eq!(size["instances"], 300);
    assert!(number(&size["ready_ms"][0]) >= number(&size["restore_ms"]) && number(&size["live_bytes"]) > 300.0 * 30.0);
    let service = &json["large_service"];
    assert_eq!(service["registrations"].as_array().unwrap().len(), 4);
    assert!(number(&service["lists_per_s"]) > 0.0 && number(&service["list_gb_per_s"]) > 0.0, "{service}");

    let page = fs::read_to_string(home.path().join("b.html")).unwrap();
    for text in
        ["class=\"bar\"", "register, synced", "4 clients over gRPC", "Restarts after kill -9", "fdatasync", "</html>"]
    {
        assert!(page.contains(text), "the page does not contain {text}");
    }
    assert!(!page.contains("<script") && !page.contains("http://"), "{page}");
    // The memory and the processor time are unknown without /proc.
    assert!(lacks_proc() || !page.contains("NaN"), "{page}");
}

#[test]
fn the_part_persistence_ends_with_its_time_and_is_bad_if_a_storing_node_forgets() {
    let home = tempdir().unwrap();
    let script = home.path().join("forgetful");
    let note = r#"echo "${PWD##*/} ${NACRE_JOURNAL_ON_DISK:-true}" >> ../../journals"#;
    fs::write(&script, format!("#!/bin/sh\n{note}\nrm -rf data\nexec '{}' \"$@\"\n", env!("CARGO_BIN_EXE_nacre")))
        .unwrap();
    fs::set_permissions(&script, std::os::unix::fs::PermissionsExt::from_mode(0o755)).unwrap();
    let flags = "bench --only persistence --modes written --seconds 50ms --rounds 6 --connections 2 --program forgetful --json -";
    let output = nacre(home.path(), &flags.split(' ').collect::<Vec<_>>(), &[]);
    let text = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.code() == Some(1) && text.ends_with("BAD\n"), "{text}");
    assert_eq!(text.lines().nth(2), Some("What does persistence cost on this machine?"), "{text}");
    assert!(text.lines().nth_back(1).unwrap().starts_with("On this disk, at "), "{text}");
    assert!(!text.split_whitespace().any(|cell| cell.starts_with("-0.")), "a negative latency: {text}");
    let json = &serde_json::from_slice::<Value>(&output.stdout).unwrap()["persistence"];
    assert_eq!(text.contains("the time ran out"), json["is_sharp"] == false, "{text}");
    assert!(number(&json["restarts"][0]["missing"]) > 0.0, "{text}");
    // Only the node after `written` and `off` has its journal on disk. At full load, that node is the control.
    let journals = fs::read_to_string(home.path().join("journals")).unwrap();
    for (step, last) in [("rate-10", true), ("bursts", true), ("full-load", false)] {
        assert!(journals.contains(&format!("{step}-0 false\n{step}-1 false\n{step}-2 {last}\n")), "{journals}");
    }
    for row in ["rows", "controls"].iter().flat_map(|name| json[name].as_array().unwrap()) {
        assert!(["low", "estimate", "high"].map(|name| number(&row["ratio"][name])).is_sorted(), "{row}");
    }
}

#[test]
fn the_part_lightness_puts_each_figure_beside_its_baseline() {
    if lacks_proc() {
        return;
    }
    let home = tempdir().unwrap();
    let mut arguments: Vec<_> =
        "bench --quick --only lightness --clients 10 --services 2 --json -".split(' ').collect();
    arguments.extend(["--seconds", "50ms", "--baseline", env!("CARGO_BIN_EXE_nacre")]);
    let output = nacre(home.path(), &arguments, &[]);
    let text = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success() && text.contains("memory per client, KiB: 10 clients"), "{text}");
    let json: Value = serde_json::from_slice(&output.stdout).unwrap();
    let [at_rest, requests] = ["at_rest", "requests"].map(|name| json["lightness"][name].as_array().unwrap());
    assert_eq!((at_rest.len(), requests.len()), (3 * 2, 4 * 2));
    for pair in at_rest.chunks(2).chain(requests.chunks(2)) {
        assert_eq!((&pair[0]["program"], &pair[1]["program"]), (&"nacre".into(), &"baseline".into()));
    }
    for row in at_rest {
        assert!(number(&row["memory_mib"]) > 1.0 && number(&row["cpu_percent"]) >= 0.0, "{row}");
        assert_eq!(row["memory_kib_per_client"].is_null(), row["clients"] == 0, "{row}");
    }
    for row in requests {
        let (own, bare) = (number(&row["cpu_us"][0]), number(&row["bare_cpu_us"][0]));
        assert!((number(&row["bare_over_program"]["median"]) - bare / own).abs() < 1e-9, "{row}");
        let is_list = row["task"] == "list" || row["task"] == "grpc-query";
        assert_eq!(number(&row["answer_bytes"]) > 1_000.0, is_list, "{row}");
    }
    // Each program has had the instances of the clients and those of two services.
    assert_eq!(json["verification"]["registered"], 2 * (10 + 2 * 10));
}

#[test]
fn the_part_instructions_counts_each_request_beside_its_baselines() {
    if Command::new("valgrind").arg("--version").output().is_err() {
        return report_skipped("valgrind is missing");
    }
    let home = tempdir().unwrap();
    let flags = "bench --quick --only instructions --services 2 --connections 2 --profiles kept --json - --baseline";
    let arguments: Vec<_> = flags.split(' ').chain([env!("CARGO_BIN_EXE_nacre")]).collect();
    let output = nacre(home.path(), &arguments, &[]);
    let text = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success() && text.contains("change, gRPC"), "{text}");
    let json: Value = serde_json::from_slice(&output.stdout).unwrap();
    let rows = json["instructions"].as_array().unwrap();
    assert_eq!(rows.len(), 10);
    for row in rows {
        let is_naming = row["request"] != "read" && row["request"] != "publication";
        assert_eq!(row["bare"].is_number(), is_naming, "{row}");
        let least = row["bare"].as_f64().unwrap_or(1_000.0);
        assert!(number(&row["nacre"]) > least && number(&row["baseline"]) > least, "{row}");
    }
    assert_eq!(fs::read_dir(home.path().join("kept")).unwrap().count(), 2 * 10 + 6);
}

#[test]
fn the_part_operations_times_every_interface_on_two_nodes() {
    let home = tempdir().unwrap();
    let output = nacre(home.path(), &["bench", "--quick", "--only", "operations", "--json", "-"], &[]);
    let text = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success() && text.contains("GET /v1/ns/instance/list"), "{text}");
    let json: Value = serde_json::from_slice(&output.stdout).unwrap();
    let rows = json["operations"]["rows"].as_array().unwrap();
    for start in ["GET /v3/admin/", "GET /clients", "grpc ", "dns ", "nacre status", "nacre store "] {
        let row = rows.iter().find(|row| row["operation"].as_str().unwrap().starts_with(start)).unwrap();
        assert!(number(&row["small"]["bytes"]) > 0.0 && number(&row["large"]["bytes"]) > 0.0, "{row}");
        assert!(row["large"]["ms"].as_f64().is_some_and(|ms| ms > 0.0) || lacks_proc(), "{row}");
    }
    assert_eq!(fs::read_dir(home.path()).unwrap().filter(|one| one.as_ref().unwrap().file_name() != "conf").count(), 0);
}

#[test]
fn wrong_flags_of_bench_print_one_line_and_exit_with_2() {
    let home = tempdir().unwrap();
    let run = |arguments: &[&str]| nacre(home.path(), &[&["bench"], arguments].concat(), &[]);
    assert!(refusal(&run(&["--modes", "fast"]), 2).contains("fast"));
    assert!(refusal(&run(&["--scale", "10x"]), 2).contains("write 10000, 10k or 1m"));
    assert!(refusal(&run(&["--seconds", "0"]), 2).contains("--seconds must be"));
    assert!(refusal(&run(&["--clients", "5"]), 2).contains("need --only lightness"));
    assert!(refusal(&run(&["--only", "lightness", "--clients", "1m"]), 2).contains("up to 25k"));
    assert!(refusal(&run(&["--only", "lightness", "--profiles", "p"]), 2).contains("need --only instructions"));
    let without_valgrind = nacre(home.path(), &["bench", "--only", "instructions"], &[("PATH", "")]);
    assert!(refusal(&without_valgrind, 3).contains("needs valgrind"));
    let nowhere = run(&["--quick", "--dir", "nowhere"]);
    assert!(refusal(&nowhere, 3).contains("no folder for the data"));
    let other = run(&["--quick", "--program", "nacre-that-is-not-there"]);
    assert!(refusal(&other, 3).contains("does not start"));
    assert_eq!(fs::read_dir(home.path()).unwrap().count(), 0, "something is left behind");
}
