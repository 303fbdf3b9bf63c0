//! Tests that many writers at once all succeed, and that all their changes are there.

use std::net::SocketAddr;
use std::sync::Barrier;
use std::thread;

use serde_json::json;

use crate::cluster::trio::Trio;
use crate::requests::Requests;

const WRITERS: usize = 16;

/// Calls `write` with each number below `count` at once, and gives the writers the members in turn.
fn together(trio: &Trio, count: usize, write: impl Fn(usize, SocketAddr) + Sync) {
    let start = Barrier::new(count);
    thread::scope(|scope| {
        for (number, member) in (0..count).zip(trio.addresses().into_iter().cycle()) {
            let (start, write) = (&start, &write);
            scope.spawn(move || {
                start.wait();
                write(number, member);
            });
        }
    });
}

fn of_one_service(trio: &Trio) {
    trio.servers[0].change("POST", "/v1/ns/service?serviceName=orders");
    let selector = r#"{"type":"label","expression":"CONSUMER.label.zone = PROVIDER.label.zone"}"#;
    let fields = [("protectThreshold", "0.5"), ("metadata", "owner=billing"), ("selector", selector)];
    together(trio, WRITERS + fields.len(), |number, member| {
        let service = ("serviceName", "orders");
        if let Some(field) = fields.get(number) {
            member.call("PUT", "/v2/ns/service", &[service, *field]).expect_ok(field.0);
            return;
        }
        let check = [("checkPort", "9"), ("useInstancePort4Check", "true"), ("healthChecker", r#"{"type":"NONE"}"#)];
        let own = [service, ("clusterName", &format!("c{number}")), ("metadata", &format!("rack=c{number}"))];
        member.call_ok("PUT", "/v1/ns/cluster", &[own, check].concat());
    });
    for member in &trio.servers {
        let service = member.fetch_json("/v1/ns/service?serviceName=orders");
        let settings = [&service["protectThreshold"], &service["metadata"]["owner"], &service["selector"]["type"]];
        assert_eq!(settings, [&json!(0.5), &json!("billing"), &json!("label")]);
        let clusters = service["clusters"].as_array().unwrap();
        assert_eq!(clusters.iter().filter(|one| one["metadata"]["rack"] == one["name"]).count(), WRITERS);
    }
}

fn set(member: SocketAddr, name: &str, text: &str) {
    let setting = json!({ "name": name, "text": text }).to_string();
    member.post("/v1/cs/values", "application/json", setting.as_bytes()).expect_ok(name);
}

/// Each writer has a configuration of its own, and one more configuration uses all values.
fn of_values(trio: &Trio) {
    let reference = |number| format!("${{nacre.value.v{number}}}");
    together(trio, WRITERS, |number, member| {
        for round in 0..3 {
            set(member, &format!("v{number}"), "first");
            set(member, "common", &format!("{number}.{round}"));
            member.publish(&format!("own{number}"), &format!("{round} {}", reference(number)));
        }
    });
    trio.servers[0].publish("all", &(0..WRITERS).map(reference).collect::<String>());
    together(trio, WRITERS, |number, member| set(member, &format!("v{number}"), &format!("{number},")));
    let all: String = (0..WRITERS).map(|number| format!("{number},")).collect();
    assert_eq!(trio.servers[1].configuration("all").text(), all);
    assert_eq!(trio.servers[2].configuration("own7").text(), "2 7,");
}

#[test]
fn many_writers_through_three_members_all_succeed() {
    let trio = Trio::start("");
    of_one_service(&trio);
    of_values(&trio);
}
