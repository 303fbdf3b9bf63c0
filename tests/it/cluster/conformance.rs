//! Replays the recorded conversations of tests/conformance/ with each node of a cluster. Every node must answer like a
//! standalone one.

use super::trio::Trio;
use crate::conformance::{all_cases, faults};
use crate::metrics::OPENED;

/// Number of cases that run at the same time on one node. They spend most of their time waiting.
const THREADS: usize = 16;

/// Cases that only a standalone node can pass, with the reason.
const ALONE: &[(&str, &str)] = &[
    ("console/server-state", "it says that it stands alone"),
    ("core/nodes", "it has one member"),
    ("core/simple-nodes", "it has one member"),
    ("core/leave-unknown-member", "it has one member before and after"),
    ("operator/servers", "it has one member"),
];

#[test]
fn every_node_of_a_cluster_answers_like_a_standalone_node() {
    let trio = Trio::start(OPENED);
    let (together, alone): (Vec<_>, Vec<_>) = all_cases().into_iter().partition(|(_, case)| !case.alone);
    let mut wrong: Vec<String> = std::thread::scope(|scope| {
        let run = |server| faults(&together, server, ALONE, THREADS);
        let runs = trio.addresses().map(|server| scope.spawn(move || run(server)));
        let runs = runs.into_iter().zip(trio.addresses());
        runs.flat_map(|(run, server)| {
            let wrong = run.join().expect("it does not panic");
            wrong.into_iter().map(move |fault| format!("{server}: {fault}"))
        })
        .collect()
    });
    // These cases change settings that all nodes share, so they run on one node after the other.
    for server in trio.addresses() {
        wrong.extend(faults(&alone, server, ALONE, 1).into_iter().map(|fault| format!("{server}: {fault}")));
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}
