//! Tests of member lists that are wrong, or that name the same machines in another way.

use std::time::Duration;

use super::trio::{Trio, group_of, states};
use crate::requests::Requests;
use crate::server::{Server, name_members, settled, write_members};
use crate::store_tools::store;
use crate::wait::{wait_for_ok, wait_for_part, wait_for_value};

const LIMIT: Duration = Duration::from_secs(30);
const READINESS: &str = "/v1/console/health/readiness";

fn names(trio: &Trio) -> [String; 3] {
    trio.addresses().map(|address| format!("localhost:{}", address.port()))
}

/// Waits until every member shows these members, and the cluster has settled.
fn wait_for_members(trio: &Trio, members: &[String]) {
    let mut wanted: Vec<_> = members.iter().map(|member| (member.clone(), "UP".to_owned())).collect();
    wanted.sort();
    for address in trio.addresses() {
        wait_for_value(LIMIT, "the members", Some(wanted.clone()), || states(address));
    }
    trio.settled();
}

#[test]
fn members_take_their_new_names_at_their_next_start() {
    let mut trio = Trio::start("");
    let mut members = trio.addresses().map(|address| address.to_string());
    let names = names(&trio);
    for number in 0..3 {
        // The first member restarts while the others' lists still have addresses.
        let updates = |server: &Server| server.whole_log().matches("[serverlist] updated").count();
        let before = updates(&trio.servers[number]);
        write_members(&trio.servers[number], names.iter().cloned());
        wait_for_value(LIMIT, "the new list is read", before + 1, || updates(&trio.servers[number]));
        wait_for_members(&trio, &members);
        trio.servers[number].term_and_restart();
        members[number].clone_from(&names[number]);
        wait_for_members(&trio, &members);
        trio.servers[number].publish("a", &names[number]);
    }
    for log in trio.servers.iter().map(Server::whole_log) {
        let complaints = ["delete its folder", "names none", "is not among", "has gone on without"];
        assert!(!complaints.iter().any(|complaint| log.contains(complaint)), "{log}");
    }
}

#[test]
fn a_member_that_starts_with_only_another_name_of_itself_stays_in_its_group() {
    let mut trio = Trio::start("");
    let [name, ..] = names(&trio);
    write_members(&trio.servers[0], [name].into_iter());
    trio.servers[0].term_and_restart();
    trio.servers[0].publish("a", "b");
    trio.servers[1].wait_for_text(LIMIT, "/v1/core/cluster/settled", "OK");
    assert_eq!(trio.servers[1].configuration("a").text(), "b");
}

#[test]
fn an_outvoted_member_raises_an_alert_and_goes_on_serving() {
    let trio = Trio::start("nacre.journal.outage-ms=1000");
    let wrong = &trio.servers[0];
    name_members(wrong, &[wrong.address()]);
    let alerts = |server: &Server| server.fetch("/v1/journal?kind=trouble&name=list").text();
    wait_for_part(LIMIT * 2, "the member list of this node is outvoted", || alerts(wrong));
    assert_eq!(wrong.fetch(READINESS).text(), "OK");
    wrong.publish("a", "b");
    for other in &trio.servers[1..] {
        assert_eq!(other.fetch("/v1/core/cluster/settled").text(), "OK");
    }
    name_members(wrong, &trio.addresses());
    wait_for_part(LIMIT, "no longer outvoted", || alerts(wrong));
}

#[test]
fn one_of_two_members_is_removed_by_a_request() {
    let mut trio = Trio::stopped("");
    let [stays, goes, _] = trio.addresses();
    trio.servers.iter().for_each(|server| name_members(server, &[stays, goes]));
    trio.restart(&[0, 1]);
    settled(&[stays, goes]);
    let answer = stays.post("/v1/core/cluster/server/leave", "application/json", format!(r#"["{goes}"]"#).as_bytes());
    assert_eq!(answer.json()["data"], "ok");
    wait_for_value(LIMIT, "the group", Some((Some(stays), vec![stays])), || group_of(stays));
}

/// Returns a running node that is the only voter of its group.
fn rest_of_a_cluster() -> Server {
    let mut trio = Trio::start("");
    let alone = [trio.addresses()[0]];
    trio.servers.iter().for_each(|server| name_members(server, &alone));
    for server in &mut trio.servers[1..] {
        assert!(server.term().success());
    }
    settled(&alone);
    let [rest, ..] = trio.servers;
    rest
}

#[test]
fn a_node_that_starts_among_another_cluster_is_not_ready_and_says_how_to_join() {
    let mut added = rest_of_a_cluster();
    added.publish("a", "test");
    let trio = Trio::start("");
    trio.servers[0].publish("a", "production");
    let all = [&trio.addresses()[..], &[added.address()]].concat();
    trio.servers.iter().chain([&added]).for_each(|server| name_members(server, &all));
    assert!(added.term().success());
    added.restart_without_peers();
    wait_for_part(LIMIT, "nacre store restore --empty", || added.fetch(READINESS).text());
    added.fetch(&format!("{READINESS}?lastResort=true")).expect_refusal(500, "another cluster");

    assert!(added.term().success());
    store(&["restore", "--empty", "--yes", "--home", added.home().to_str().unwrap()]).is(0, &[]);
    added.restart();
    settled(&all);
    assert_eq!(added.configuration("a").text(), "production");
}

#[test]
fn neither_an_edit_nor_new_nodes_without_a_list_make_the_only_voter_unready() {
    let mut only = rest_of_a_cluster();
    let stays_ready = |server: &Server| {
        server.wait_for_output("the node at this address is not of this cluster");
        // A node that is out of touch gets 5 s.
        for _ in 0..70 {
            assert_eq!(server.fetch(READINESS).text(), "OK");
            std::thread::sleep(Duration::from_millis(100));
        }
    };
    let trio = Trio::start("");
    name_members(&only, &[&trio.addresses()[..], &[only.address()]].concat());
    stays_ready(&only);

    let new = [(); 2].map(|()| Server::start(&[]));
    assert!(only.term().success());
    name_members(&only, &[only.address(), new[0].address(), new[1].address()]);
    only.restart();
    stays_ready(&only);
}

#[test]
fn a_change_that_waits_for_a_majority_says_so() {
    let trio = Trio::start("");
    let leader = wait_for_ok(LIMIT, "a leader", || {
        group_of(trio.addresses()[0]).and_then(|(leader, _)| leader).ok_or_else(String::new)
    });
    let (leading, following): (Vec<_>, Vec<_>) = trio.servers.iter().partition(|one| one.address() == leader);
    following.iter().for_each(|server| server.signal("STOP"));
    assert_eq!(leading[0].try_publish("a", "b", &[]).unwrap().status, 500);
    following.iter().for_each(|server| server.signal("CONT"));
    leading[0].wait_for_output("a change is slow");
    assert!(leading[0].whole_log().contains(r#"reason="no majority"#), "{}", leading[0].log());
}
