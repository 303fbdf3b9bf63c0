//! The scenarios of `nacre load` for instances, over gRPC.

use std::process::{Command, Stdio};

use super::configurations::start;
use super::{assert_nothing_left, run, wait_for_instances};
use crate::program::{Done, nacre, succeed};

/// 12 instances do not divide evenly among 5 connections.
const SIZE: &str = "--services 4 --instances 3 --connections 5 --warm-up 0s";

#[test]
fn scenarios_over_grpc_are_verified_in_lists_and_at_subscribers() {
    let (server, [load, _]) = start(&["--durability", "written"], "");
    for (scenario, types) in [("register", 1), ("list", 1), ("churn", 2)] {
        let flags = format!("{load} {SIZE} --scenario {scenario} --count 60 --subscribers 6");
        let report = run(&flags, &[]).is(0, &[]).json();
        assert!(report["total"]["good"] == 60 && report["protocol"] == "gRPC", "{report}");
        assert_eq!(report["requests"].as_array().unwrap().len(), types, "{report}");
        let (found, subscribers) = (&report["verification"], &report["subscribers"]);
        assert!(found["registered"].as_u64() > Some(0) && found["missing"] == 0 && found["undead"] == 0, "{report}");
        assert!(subscribers["count"] == 6 && subscribers["wrong"] == 0, "{report}");
        assert!(subscribers["pushes"].as_u64() > Some(0), "{report}");
        assert_nothing_left(&server);
    }
    for (flags, said) in [("--connections 2", "--connections must be at least --instances"), ("--keep", "--keep can't")]
    {
        run(&format!("{load} --scenario churn {flags}"), &[]).is(2, &[said]);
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
    succeed(Command::new("sh").args(["-c", &format!("kill -INT {}", load.id())]));
    let report = Done::from(load.wait_with_output().unwrap()).is(1, &[]).json();
    // The last registration of each connection may have been unanswered when the node was killed.
    assert!(report["forgotten"].as_u64() >= Some(12 - 5), "{report:#}");
}
