//! Tests of values and secrets on three members.

use std::thread;

use super::super::PATIENCE;
use super::secrets::{NEW_KEY, OLD_KEY, SOURCE, keys};
use super::{VALUES, publish, set};
use crate::cluster::trio::Trio;
use crate::every_day::run;
use crate::requests::Requests;
use crate::wait::{wait_for_part, wait_for_value};

#[test]
fn a_member_without_the_key_follows_the_log_and_sends_its_clients_away() {
    let mut trio = Trio::stopped(&keys(&[OLD_KEY]));
    trio.servers[2].configure(&keys(&[NEW_KEY]));
    trio = trio.started();
    let is_ready =
        |trio: &Trio| trio.servers.each_ref().map(|one| one.fetch("/v1/console/health/readiness").status == 200);
    run(&trio.servers[2], "values set pw one --secret").refuses(2, "a majority of members with its key");
    assert_eq!(is_ready(&trio), [true; 3], "a key that no secret needs makes nobody unfit");
    wait_for_part(PATIENCE, "is set", || run(&trio.servers[0], "values set pw one --secret").out);
    trio.servers[1].publish("a.yaml", SOURCE);
    run(&trio.servers[1], "values set pw two").is(0, &[]);
    assert_eq!(trio.servers[0].configuration("a.yaml").text(), "password: \"two\"\n");
    assert_eq!(trio.servers[2].configuration("a.yaml").status, 503);
    wait_for_value(PATIENCE, "one unfit member", [true, true, false], || is_ready(&trio));

    trio.servers[2].configure(&keys(&[OLD_KEY]));
    trio.servers[2].term_and_restart();
    trio.servers[2].wait_for_text(PATIENCE, "/v1/cs/configs?group=G&dataId=a.yaml", "password: \"two\"");
    wait_for_value(PATIENCE, "three fit members", [true; 3], || is_ready(&trio));
}

#[test]
fn changes_at_different_members_never_leave_a_text_without_its_value() {
    let trio = Trio::start("");
    let addresses = trio.addresses();
    for round in 0..25 {
        let name = format!("v{round}");
        set(addresses[0], &name, "1").expect_ok("set");
        let text = format!("a: ${{nacre.value.{name}}}");
        let (published, undone) = thread::scope(|scope| {
            let published = scope.spawn(|| publish(addresses[1], &format!("{name}.yaml"), &text, &[]));
            let removal = || addresses[2].ask("DELETE", &format!("{VALUES}?name={name}"));
            let undone = if round % 2 == 0 { removal() } else { set(addresses[2], &name, "0123") };
            (published.join().unwrap(), undone)
        });
        assert_eq!(published.status + undone.status, 600, "{} and {}", published.text(), undone.text());
        let read = addresses[0].configuration(&format!("{name}.yaml"));
        assert!(if published.status == 200 { read.text() == "a: 1" } else { read.status == 404 }, "{}", read.text());
    }
    let [first, second, third] = addresses.map(|address| address.fetch_json(VALUES));
    assert!(first == second && second == third);
}
