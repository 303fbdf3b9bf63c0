//! Tests that "ok" means that what was asked has happened, and nothing else. Most stories take a list of nodes and change
//! the node with each request, so they run on a single node and on a cluster.

mod answers;
mod commands;
mod configurations;
mod instances;
mod partial;

use std::time::Duration;

use crate::cluster::trio::Trio;
use crate::server::Server;

const PATIENCE: Duration = Duration::from_secs(40);

/// Hands out some nodes in turn.
struct Nodes<'a> {
    all: &'a [Server],
    turns: std::cell::Cell<usize>,
}

impl<'a> Nodes<'a> {
    fn of(all: &'a [Server]) -> Self {
        Self { all, turns: 0.into() }
    }

    fn next(&self) -> &'a Server {
        &self.all[self.turns.replace(self.turns.get() + 1) % self.all.len()]
    }
}

fn all_stories(nodes: &Nodes<'_>) {
    instances::a_removal_finds_the_kind(nodes);
    instances::a_drain_reaches_both_kinds(nodes);
    instances::persistent_instances_keep_their_service(nodes);
    instances::a_switch_is_set_or_refused(nodes);
    configurations::a_checksum_needs_its_text(nodes);
    configurations::a_deletion_obeys_its_checksum(nodes);
    configurations::a_change_of_the_text_keeps_the_details(nodes);
}

#[test]
fn on_a_single_node() {
    all_stories(&Nodes::of(&[Server::start(&[])]));
}

#[test]
fn in_a_cluster() {
    let trio = Trio::start("");
    let nodes = Nodes::of(&trio.servers);
    all_stories(&nodes);
    instances::a_closed_port_is_never_called_healthy(&nodes);
}
