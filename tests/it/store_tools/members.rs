//! Tests of nodes that meet a cluster with data of their own, as after a restore that has missed a member.

use super::restores::{publish_on_all, restore, text, wait_for_content};
use super::*;
use crate::every_day::{lines, run};
use crate::wait::wait_for_part;

const LIMIT: Duration = Duration::from_secs(60);
const READINESS: &str = "/v1/console/health/readiness";

fn stop(trio: &mut Trio, members: &[usize]) {
    members.iter().for_each(|member| assert!(trio.servers[*member].term().success()));
}

fn empty(trio: &mut Trio, member: usize) {
    stop(trio, &[member]);
    restore(&trio.servers[member], &["--yes", "--empty"]).is(0, &[]);
    trio.servers[member].restart_without_peers();
}

fn wait_for_reason(server: &Server, part: &str) {
    wait_for_part(LIMIT, part, || server.fetch(READINESS).text());
}

#[test]
fn each_state_of_a_half_restored_cluster_names_the_step_that_heals_it() {
    let mut trio = Trio::start("");
    publish_on_all(&trio, &[0, 1, 2], "right");
    let backup = trio.servers[0].home().join("backup.jsonl");
    transfer(&trio.servers[0], &["export"], &backup);
    publish_on_all(&trio, &[0, 1, 2], "mistake");
    stop(&mut trio, &[0]);
    restore(&trio.servers[0], &["--yes", text(&backup)]).is(0, &[]);
    trio.servers[0].restart_without_peers();
    wait_for_reason(&trio.servers[0], "`nacre store restore --empty` here");
    let [first, _, third] = trio.addresses();
    let status = || lines(&run(&trio.servers[1], "status")).join(" ");
    wait_for_part(LIMIT, ", not ready: this node has persistent data", status);
    assert!(status().contains("Backups none") && status().contains(&format!("Members {first}")), "{}", status());

    empty(&mut trio, 1);
    let step = format!("stop {third} and run `nacre store restore --empty` there");
    wait_for_reason(&trio.servers[1], &step);
    trio.servers[2].wait_for_text(LIMIT, "/v1/status", &step);

    stop(&mut trio, &[2]);
    trio.servers[..2].iter().for_each(|server| wait_for_reason(server, &format!("Start {third}, after")));
    restore(&trio.servers[2], &["--yes", "--empty"]).is(0, &[]);
    trio.start_again(&[2]);
    wait_for_content(&trio, &[0, 1, 2], "right");
}

#[test]
fn a_cluster_only_begins_if_one_member_has_all_data() {
    let mut servers = [(); 3].map(|()| Server::start(&[]));
    servers.sort_by_key(|server| server.address().to_string());
    servers[..2].iter().for_each(|server| server.publish("orders", "production"));
    (0..3).for_each(|number| servers[2].publish(&format!("trial-{number}"), "trial"));
    servers.iter_mut().for_each(|server| assert!(server.term().success()));
    let mut trio = Trio::of(servers);
    trio.servers.iter_mut().for_each(Server::restart_without_peers);
    let [first, second, third] = trio.addresses();
    let reason = format!("the persistent data of {third} differ from those of {first}, {second}");
    trio.servers.iter().for_each(|server| wait_for_reason(server, &reason));
    empty(&mut trio, 2);
    trio.settled();
    wait_for_content(&trio, &[0, 1, 2], "production");
}

#[test]
fn a_member_that_has_only_lost_its_log_joins_although_it_is_behind() {
    let mut trio = Trio::start("");
    publish_on_all(&trio, &[0, 1, 2], "one");
    let data = trio.servers[0].home().join("data");
    let knows_cluster = || !fs::read_to_string(data.join("origin.json")).unwrap().contains("\"cluster\":null");
    wait_for_value(LIMIT, "the note of the cluster", true, knows_cluster);
    stop(&mut trio, &[0]);
    publish_on_all(&trio, &[1, 2], "two");
    fs::remove_dir_all(data.join("protocol")).unwrap();
    trio.start_again(&[0]);
    wait_for_content(&trio, &[0], "two");
}
