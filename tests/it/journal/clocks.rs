//! Tests the history and the journal of nodes whose clocks are wrong.

use super::{KEEP, entries, now_ms, wait_for_lines};
use crate::clock::wrong_by;
use crate::cluster::trio::Trio;
use crate::requests::Requests;
use crate::server::Server;

const DAY_S: i64 = 86_400;

/// Publishes a text. Returns by how many days its date is ahead, and the length of its history.
fn publish_and_date(server: &Server) -> (i64, u64) {
    server.change("POST", &format!("/v1/cs/configs?dataId=a&group=g&content={}", now_ms()));
    let date_ms = server.fetch("/v1/cs/configs?dataId=a&group=g&show=all").json()["modifyTime"].as_u64().unwrap();
    let history = server.fetch("/v1/cs/history?search=accurate&dataId=a&group=g").json();
    (days_ahead(date_ms), history["totalCount"].as_u64().unwrap())
}

fn days_ahead(date_ms: u64) -> i64 {
    ((date_ms as f64 - now_ms() as f64) / 1e3 / DAY_S as f64).round() as i64
}

#[test]
fn starts_with_wrong_clocks_erase_nothing_and_leave_no_false_date_behind() {
    let Some(wrong) = wrong_by(DAY_S) else { return };
    let mut server = Server::start(&[]);
    server.register("s", "10.0.0.1", 1, KEEP);
    let listed_ms = now_ms();
    assert_eq!(publish_and_date(&server), (0, 1));
    wrong.iter().for_each(|(name, value)| server.set_variable(name, value));
    for (days, count) in [40, 0, -40, 0].into_iter().zip(2..) {
        server.term();
        server.set_variable("FAKETIME", &format!("{days:+}d"));
        server.restart();
        assert_eq!(publish_and_date(&server), (days, count));
        assert_eq!(entries(&server, "kind=configuration").len() as u64, count);
    }
    let past = server.fetch(&format!("/v1/journal/instances?serviceName=s&at={listed_ms}")).text();
    assert!(past.contains("10.0.0.1"), "{past}");
}

#[test]
fn a_member_with_a_wrong_clock_has_a_trouble_and_the_dates_of_the_majority() {
    let Some(ahead) = wrong_by(40 * DAY_S) else { return };
    let mut trio = Trio::stopped("nacre.journal.outage-ms=1000");
    ahead.iter().for_each(|(name, value)| trio.servers[2].set_variable(name, value));
    let trio = trio.started();
    wait_for_lines(&trio.servers[2], "kind=trouble&name=clock", "action", &["began"]);
    assert_eq!(trio.servers.each_ref().map(publish_and_date), [(0, 1), (0, 2), (0, 3)]);
    assert!(entries(&trio.servers[0], "kind=trouble&name=clock").is_empty());
    let all = entries(&trio.servers[2], "");
    assert!(all.iter().all(|entry| days_ahead(entry["timeMs"].as_u64().unwrap()) == 0), "{all:#?}");
}
