//! Tests how a cluster treats a member below the lowest format level. The test sends the requests of that member.

use std::time::Duration;

use serde_json::json;

use super::trio::{Trio, states};
use crate::requests::Requests;

const STEP: &str = "upgrade the cluster to 0.8.0 first";

#[test]
fn an_outdated_member_is_refused_with_the_step_to_take_and_joins_after_its_upgrade() {
    let mut trio = Trio::start("");
    trio.settled();
    trio.kill9(&[2]);
    let [first, _, old] = trio.addresses();
    let source = old.to_string();
    let described = json!({"nacre": "1", "nacreFormatLevel": 5, "version": "1.4.8"});
    let report = json!({"ip": old.ip(), "port": old.port(), "address": source, "extendInfo": described}).to_string();

    first.post("/v1/core/cluster/report", "application/json", report.as_bytes()).expect_refusal(403, STEP);
    // After a 404, the member carries out its client's request itself.
    for (path, status) in [("/v1/core/raft", 403), ("/v1/core/cluster/sync", 403), ("/v1/ns/instance", 404)] {
        first.ask_with("POST", path, &[("Request-Source", &source)]).expect_refusal(status, STEP);
    }
    assert!(states(first).unwrap().contains(&(source, "DOWN".to_owned())));
    assert!(trio.servers[0].log().contains(STEP));
    crate::wait::wait_for_ok(Duration::from_secs(30), "a change without the member", || {
        first.try_publish("kept", "text", &[]).map_err(|error| error.to_string())?.require_ok()
    });

    trio.start_again(&[2]);
    assert_eq!(old.configuration("kept").text(), "text");
}
