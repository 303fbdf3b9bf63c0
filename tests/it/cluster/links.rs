//! The links of one member are cut, one after the other or in one direction.

use std::time::Duration;

use super::clients::{Instance, each, lasting};
use super::lan::{self, Lan};
use super::raft::leader;
use super::watch;
use crate::requests::Requests;
use crate::wait::wait_until;

const TEST: &str = "cluster::links::a_member_is_fit_as_long_as_one_of_its_links_works";
const SOON: Duration = Duration::from_secs(40);

#[test]
fn a_member_is_fit_as_long_as_one_of_its_links_works() {
    if lan::scene().is_none() {
        return lan::run(TEST, &["links"]);
    }
    let lan = Lan::start("");
    let addresses = lan.trio.addresses();
    let expect = |node: usize, method: &str, target: &str, text: &str| {
        wait_until(SOON, target, || {
            let answer = lan.trio.servers[node].exchange(method, &format!("/v1/{target}"), &[], None);
            let said = answer.map_err(|error| error.to_string())?.text();
            if said.contains(text) { Ok(()) } else { Err(said) }
        });
    };
    lan.cut(&[(0, 1), (1, 0)]);
    let own = [lasting("link", 0..6), lasting("link", 6..12)];
    for (node, instances) in own.iter().enumerate() {
        let persistent = format!("ns/instance?serviceName=db&ip=127.0.0.{}&port=1&ephemeral=false", node + 2);
        expect(node, "POST", &persistent, "ok");
        expect(1 - node, "GET", &persistent, "instanceId");
        each(addresses[node], instances, Instance::register);
    }
    watch::wait_complete(&addresses, &watch::wanted(&own.concat()), SOON);
    (0..3).for_each(|node| expect(node, "GET", "console/health/readiness", "OK"));

    lan.cut(&[(0, 2), (2, 0)]);
    // A client library that leaves is sent to another member, also before this one has noticed the cut.
    let leave = |node: usize| {
        let target = "/v1/ns/instance?serviceName=left&ip=127.0.0.2&port=1";
        lan.trio.servers[node].ask_with("DELETE", target, &[("User-Agent", "Nacos-Java-Client:v1.4.8")]).status
    };
    assert_eq!([leave(0), leave(1)], [503, 200]);
    expect(0, "GET", "console/health/readiness", "most members don't answer");
    expect(0, "GET", "console/health/readiness?lastResort=true", "OK");
    expect(0, "GET", "ns/instance/list?serviceName=db", "127.0.0.3");
    expect(1, "GET", "console/health/readiness", "OK");
}

#[test]
fn a_leader_that_nobody_reaches_hands_over() {
    if lan::scene().is_none() {
        return lan::run("cluster::links::a_leader_that_nobody_reaches_hands_over", &["blocked"]);
    }
    let lan = Lan::start("");
    let leader = leader(&lan.trio, &[0, 1, 2]);
    lan.block_port(leader);
    let follower = lan.trio.addresses()[(leader + 1) % 3];
    follower.wait_for_status(SOON, "POST", "/v1/cs/configs?dataId=a&group=g&content=c", 200);
    lan.trio.servers[leader].wait_for_output("this node can't be reached, so it lets another member lead");
}
