//! The scenarios of `nacre load` for instances, over gRPC.

use std::process::{Command, Stdio};

use serde_json::Value;

use super::configurations::{run, start};
use super::wait_for_instances;
use crate::program::nacre;
use crate::requests::Requests;

/// 12 instances do not divide evenly among 5 connections.
const SIZE: &str = "--services 4 --instances 3 --connections 5 --warm-up 0s";

#[test]
fn scenarios_over_grpc_are_verified_in_lists_and_at_subscribers() {
    let (server, [load, _]) = start(&["--durability", "written"], "");
    for (scenario, types) in [("register", 1), ("list", 1), ("churn", 2)] {
        let (code, report, text) = run(&format!("{load} {SIZE} --scenario {scenario} --count 60 --subscribers 6"), &[]);
        assert_eq!(
            (code, &report["total"]["good"], &report["protocol"]),
            (Some(0), &60.into(), &"gRPC".into()),
            "{text}"
        );
        assert_eq!(report["requests"].as_array().unwrap().len(), types, "{text}");
        let (found, subscribers) = (&report["verification"], &report["subscribers"]);
        assert!(found["registered"].as_u64() > Some(0) && found["missing"] == 0 && found["undead"] == 0, "{text}");
        assert!(subscribers["count"] == 6 && subscribers["wrong"] == 0, "{text}");
        assert!(subscribers["pushes"].as_u64() > Some(0), "{text}");
        let left = server.fetch("/v1/ns/instance/list?serviceName=nacre-load-1-00000");
        assert!(left.text().contains(r#""hosts":[]"#), "instances are left: {}", left.text());
    }
    for (flags, said) in [("--connections 2", "--connections must be at least --instances"), ("--keep", "--keep can't")]
    {
        let (code, _, text) = run(&format!("{load} --scenario churn {flags}"), &[]);
        assert!(code == Some(2) && text.contains(said), "{text}");
    }
}

#[test]
fn a_load_over_grpc_notices_what_a_restart_has_lost() {
    let (mut server, [load, _]) = start(&["--durability", "off"], "");
    let flags = format!("{load} {SIZE} --scenario register --rate 100 --duration 60s --json -");
    let mut command = nacre();
    command.env_remove("NACRE_PASSWORD").args(flags.split(' ')).stdout(Stdio::piped()).stderr(Stdio::null());
    let load = command.spawn().unwrap();
    wait_for_instances(&server, 12);
    server.crash();
    wait_for_instances(&server, 12);
    assert!(Command::new("sh").args(["-c", &format!("kill -INT {}", load.id())]).status().unwrap().success());
    let output = load.wait_with_output().unwrap();
    let report: Value = serde_json::from_slice(&output.stdout).unwrap();
    // The last registration of each connection may have been unanswered when the node was killed.
    assert!(output.status.code() == Some(1) && report["forgotten"].as_u64() >= Some(12 - 5), "{report:#}");
}
