//! Tests that a member which was paused, or whose peers are silent, acknowledges only what will stand.

use std::thread;
use std::time::Duration;

use super::lan::{self, Lan};
use super::raft::leader;
use super::trio::{Trio, owned_by};
use crate::requests::{Requests, read_rest, send_raw};

fn instance_of(owner: usize) -> String {
    format!("ns/instance?serviceName={}&ip=127.0.0.1&port=1", owned_by(owner, 3, "known"))
}

#[test]
fn changes_that_have_waited_through_a_pause_are_refused_and_can_be_repeated() {
    let trio = Trio::start("");
    let (paused, text) = (&trio.servers[0], "cs/configs?dataId=a&group=g&content=old".to_owned());
    paused.signal("STOP");
    thread::sleep(Duration::from_millis(200));
    let waiting = [instance_of(0), instance_of(1), text].map(|path| {
        let request = format!("POST /nacos/v1/{path} HTTP/1.1\r\nHost: h\r\nConnection: close\r\n\r\n");
        (path, send_raw(paused.address(), None, &request))
    });
    thread::sleep(Duration::from_secs(2));
    paused.signal("CONT");
    for (path, stream) in waiting {
        let answer = read_rest(stream);
        assert!(answer.starts_with("HTTP/1.1 503") && answer.contains("paused"), "{path}: {answer}");
        assert_ne!(trio.servers[1].fetch(&format!("/v1/{path}")).status, 200, "{path}");
    }
    assert_eq!(paused.ask("POST", &format!("/v1/{}", instance_of(0))).text(), "ok");
}

#[test]
fn a_member_lists_the_instance_whose_heartbeat_it_has_acknowledged() {
    let trio = Trio::start("");
    for round in 0..20 {
        let place = format!("serviceName={}&ip=127.0.0.1&port=1", owned_by(0, 3, &format!("beat-{round}")));
        trio.servers[0].change("POST", &format!("/v1/ns/instance?{place}"));
        let answer = trio.servers[1].ask("PUT", &format!("/v1/ns/instance/beat?{place}")).text();
        assert!(answer.contains("10200"), "{answer}");
        assert_eq!(trio.servers[1].fetch(&format!("/v1/ns/instance?{place}")).status, 200, "round {round}");
    }
}

#[test]
fn a_change_that_the_owner_may_have_made_is_not_refused_as_unknown() {
    let trio = Trio::start("");
    let update = || trio.servers[1].ask("PATCH", &format!("/v1/{}&weight=2", instance_of(0)));
    assert_eq!(update().status, 400);
    trio.servers[0].signal("STOP");
    thread::sleep(Duration::from_millis(50));
    let answer = update();
    assert!(answer.status == 503 && answer.text().contains("may have taken effect"), "{}", answer.text());
    assert_eq!(update().status, 400, "a silent owner gets no further request");
}

#[test]
fn a_member_that_the_leader_cannot_reach_acknowledges_no_persistent_change() {
    const TEST: &str = "cluster::knowledge::a_member_that_the_leader_cannot_reach_acknowledges_no_persistent_change";
    if lan::scene().is_none() {
        return lan::run(TEST, &["deaf"]);
    }
    let lan = Lan::start("");
    let deaf = (leader(&lan.trio, &[0, 1, 2]) + 1) % 3;
    let member = &lan.trio.servers[deaf];
    let instance = format!("/v1/{}", instance_of((deaf + 1) % 3));
    member.change("POST", &format!("{instance}&ephemeral=false"));
    member.change("PATCH", &format!("{instance}&weight=2"));
    lan.block_port(deaf);
    let answer = member.ask("PATCH", &format!("{instance}&weight=3"));
    assert!(answer.status >= 500, "{}", answer.text());
}

#[test]
fn an_update_needs_a_peer_unless_none_runs() {
    let mut trio = Trio::start("");
    let instance = instance_of(0);
    assert_eq!(trio.servers[0].ask("POST", &format!("/v1/{instance}")).text(), "ok");
    trio.kill9(&[2]);
    for (method, weight) in [("PUT", 2), ("PATCH", 3), ("POST", 4)] {
        assert_eq!(trio.servers[0].ask(method, &format!("/v1/{instance}&weight={weight}")).text(), "ok");
        let seen = trio.servers[1].fetch(&format!("/v1/{instance}")).text();
        assert!(seen.contains(&format!("\"weight\":{weight}")), "{method}: {seen}");
    }
    trio.servers[1].signal("STOP");
    thread::sleep(Duration::from_millis(200));
    let (java, mut weight) = ([("User-Agent", "Nacos-Java-Client:v1.4.8")], 4);
    // The killed member counts as long as its messages take a detour through the paused one.
    crate::wait::wait_until(Duration::from_secs(30), "one of two living members is enough for a library", || {
        weight += 1;
        trio.servers[0].ask_with("POST", &format!("/v1/{instance}&weight={weight}"), &java).require_ok().map(drop)
    });
    assert_eq!(trio.servers[0].ask("DELETE", &format!("/v1/{instance}")).status, 503);
    trio.kill9(&[1]);
    trio.servers[0].wait_for_status(Duration::from_secs(20), "DELETE", &format!("/v1/{instance}"), 200);
}

#[test]
fn a_change_that_has_waited_at_a_paused_leader_is_not_repeated_at_the_next_one() {
    let trio = Trio::start("");
    let paused = leader(&trio, &[0, 1, 2]);
    let (follower, instance) = (&trio.servers[(paused + 1) % 3], instance_of(0) + "&ephemeral=false");
    trio.servers[paused].signal("STOP");
    thread::scope(|scope| {
        thread::sleep(Duration::from_millis(50));
        let waiting = scope.spawn(|| follower.ask("POST", &format!("/v1/{instance}&weight=2")));
        thread::sleep(Duration::from_secs(3));
        assert_eq!(follower.ask("POST", &format!("/v1/{instance}&weight=3")).text(), "ok");
        trio.servers[paused].signal("CONT");
        waiting.join().unwrap();
    });
    let seen = follower.fetch(&format!("/v1/{instance}")).text();
    assert!(seen.contains("\"weight\":3"), "{seen}");
}
