//! Tests of change sets in a cluster.

use std::time::Duration;

use super::*;
use crate::cluster::trio::Trio;
use crate::wait::wait_until;

#[test]
fn members_preload_once_and_of_two_applies_one_wins_wholly() {
    let names: Vec<String> = (0..50).map(|number| format!("G/{number}")).collect();
    let folder = |text: &str| Folder::of(&names.iter().map(|name| (&**name, text)).collect::<Vec<_>>());
    let first = folder("first");
    let mut trio = Trio::stopped("");
    for server in &mut trio.servers {
        server.set_variable("NACRE_PRELOAD", first.path());
        server.spawn();
    }
    // A client that is there from the first moment must not make the cluster count as filled.
    let target = format!("/v1/cs/configs?{}", parameters("/EARLY/a", &[("content", "1")]));
    wait_until(Duration::from_secs(60), "a publication", || trio.servers[0].try_change("POST", &target));
    trio.servers.iter_mut().for_each(|server| server.wait_ready().unwrap());
    trio.settled();
    assert!(trio.servers.iter().all(|server| text(server, "/G/49").as_deref() == Some("first")));

    for round in 0..5 {
        let texts = ["left", "right"].map(|side| format!("{side} {round}"));
        let folders = texts.each_ref().map(|text| folder(text));
        let waiting = [0, 1].map(|side| shown(&trio.servers[side], &["apply", folders[side].path()]));
        let done = waiting.map(|child| thread::spawn(|| finish(child, "y\n"))).map(|thread| thread.join().unwrap());
        let winner = usize::from(done[0].code != 0);
        let [won, lost] =
            if winner == 0 { done } else { done.into_iter().rev().collect::<Vec<_>>().try_into().ok().unwrap() };
        won.is(0, &[&format!("change set {}", round + 2)]);
        lost.is(1, &["nothing was applied", "public/G/0 (last changed by"]);
        configs(&trio.servers[2], &["diff", folders[winner].path()]).is(0, &["50 unchanged"]);
    }
    wait_for_a_listener(&trio.servers[0], &trio.servers[1]);
}

#[test]
fn a_missing_source_ends_a_member_only_if_its_cluster_is_empty() {
    let mut trio = Trio::stopped("");
    trio.servers[0].set_variable("NACRE_PRELOAD", &Folder::of(&[]).file("gone.sql"));
    trio.servers.iter_mut().for_each(Server::spawn);
    assert_eq!(trio.servers[0].wait_end(Duration::from_secs(60)).code(), Some(1));
    assert!(trio.servers[0].log().contains("gone.sql can't be read"), "{}", trio.servers[0].log());
    let target = "/v1/console/namespaces?customNamespaceId=dev&namespaceName=dev";
    wait_until(Duration::from_secs(60), "a namespace", || trio.servers[1].try_change("POST", target));
    trio.servers[0].restart();
}
