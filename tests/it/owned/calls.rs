//! The verbs with which the owner of a node changes and reads its data.

use std::io::Write;
use std::net::SocketAddr;
use std::process::Stdio;
use std::time::Duration;

use serde_json::json;

use super::node::{Owned, PATIENCE, S};
use crate::program::{execute, nacre};
use crate::requests::Requests;
use crate::server::free_port;
use crate::wait::wait_until;

#[test]
fn what_the_owner_gives_is_what_clients_get() {
    let mut node = Owned::start(&[]);
    node.tell(r#"publish {"dataId":"a.yaml","content":"k: \"ü\"\n"}"#);
    node.tell(r#"publish {"dataId":"a.yaml","content":"other","group":"G","namespace":"dev","type":"text"}"#);
    let text = node.address.fetch("/v1/cs/configs?dataId=a.yaml&group=DEFAULT_GROUP");
    assert_eq!((&*text.text(), text.header("Config-Type")), ("k: \"ü\"\n", Some("yaml")));
    assert_eq!(node.address.fetch("/v1/cs/configs?dataId=a.yaml&group=G&tenant=dev").text(), "other");

    // No beat follows, and an instance that needed one would be gone in a moment.
    let metadata = json!({"zone": "a", "preserved.heart.beat.timeout": "1", "preserved.ip.delete.timeout": "1"});
    let place = format!(r#"{S},"cluster":"c","ip":"10.0.0.1","port":80"#);
    node.tell(&format!(r#"register {{{place},"weight":2.5,"metadata":{metadata}}}"#));
    std::thread::sleep(Duration::from_secs(3));
    let expected = json!([{
        "ip": "10.0.0.1", "port": 80, "cluster": "c", "weight": 2.5, "healthy": true, "enabled": true, "ephemeral": true,
        "metadata": metadata,
    }]);
    assert_eq!(node.tell(&format!("instances {{{S}}}"))["instances"], expected);
    assert_eq!(node.address.fetch("/v1/ns/instance/list?serviceName=G@@s&healthyOnly=true").hosts().len(), 1);
    node.tell(&format!("deregister {{{place}}}"));
    assert_eq!(node.count(), 0);

    node.tell("flush");
    node.kill();
    execute(nacre().args(["journal", "--home"]).arg(node.home())).is(0, &["10.0.0.1:80", "nacre --owned"]);
}

#[test]
fn the_owner_needs_no_login() {
    let mut node = Owned::start(&["--auth"]);
    node.tell(r#"publish {"dataId":"a","content":"1"}"#);
    node.register("10.0.0.1");
    assert_eq!(node.count(), 1);
    assert_eq!(node.address.fetch("/v1/ns/instance/list?serviceName=G@@s").status, 403);
}

#[test]
fn an_expectation_that_fails_says_what_is_there() {
    let mut node = Owned::start(&[]);
    let lack = |node: &mut Owned, fields: &str| node.ask(&format!("expect {{{fields}}}")).unwrap_err();
    assert_eq!(
        lack(&mut node, r#""service":"s","count":1"#),
        "s has 0 usable instances, not 1: no service has an instance"
    );
    node.register("10.0.0.1");
    node.address.change("POST", "/v1/ns/instance?serviceName=G@@s&ip=10.0.0.2&port=80&enabled=false");
    node.address.change("POST", "/v1/ns/instance?serviceName=a&ip=10.0.0.2&port=80&namespaceId=dev");
    for (fields, expected) in [
        (r#""service":"s","count":1"#, "the services with instances are s in the group G, a in the namespace dev"),
        (&format!(r#"{S},"count":2"#), "has 1 usable instance, not 2: 10.0.0.1:80, 10.0.0.2:80 (disabled)"),
        (&format!(r#"{S},"count":1,"subscribers":1"#), "has 0 subscribers, not 1"),
    ] {
        let error = lack(&mut node, fields);
        assert!(error.ends_with(expected), "{error}");
    }
    assert_eq!(node.tell(&format!(r#"expect {{{S},"count":1}}"#))["instances"].as_array().unwrap().len(), 1);
}

#[test]
fn a_wrong_argument_is_refused_and_other_input_gets_no_answer() {
    let mut node = Owned::start(&[]);
    node.write(b"\n\xff\xfe\nhello\nhanging\nstopped\n");
    for (line, reason) in [
        ("slow", "needs an argument"),
        ("slow -1", "0 to 3600000 ms"),
        ("slow 3600001", "0 to 3600000 ms"),
        ("stop now", "has no argument"),
        ("publish a", "the argument is wrong"),
        (r#"publish {"dataId":"a","content":"1","grup":"G"}"#, "unknown field `grup`"),
        (r#"publish {"dataId":"a","content":"1","type":"yml"}"#, "unknown variant"),
        (r#"publish {"dataId":"a b","content":"1"}"#, "dataId"),
        (r#"register {"service":"","ip":"a","port":1}"#, "empty"),
        (r#"register {"service":"s","ip":"a","port":65536}"#, "65536"),
        (r#"register {"service":"s","ip":"a","port":1,"weight":-1}"#, "eight"),
        (&format!("publish {}", "x".repeat(64 << 20)), "64 MiB"),
    ] {
        let error = node.ask(line).unwrap_err();
        assert!(error.contains(reason), "{line:.80}: {error}");
    }
    assert_eq!(node.ask(" settled \r"), Ok(json!({"ok": true})));
    assert_eq!(node.address.fetch("/v1/console/health/readiness").status, 200);
}

#[test]
fn a_node_without_an_owner_takes_no_verbs() {
    execute(nacre().arg("--hold-registrations")).is(2, &["--owned"]);

    let (home, port) = (tempfile::tempdir().unwrap(), free_port());
    let mut program = nacre();
    program
        .args(["--bind=127.0.0.1", &format!("--port={port}"), "--home"])
        .arg(home.path())
        .env("NACRE_GRPC_PORT", "off");
    let mut child = program.stdin(Stdio::piped()).stderr(Stdio::null()).spawn().unwrap();
    child.stdin.take().unwrap().write_all(b"cut\nstop\n").unwrap();
    let address = SocketAddr::from(([127, 0, 0, 1], port));
    let is_served = || address.try_change("GET", "/v1/console/health/readiness");
    let served = std::panic::catch_unwind(|| {
        wait_until(PATIENCE, "the node is ready", is_served);
        std::thread::sleep(Duration::from_millis(500));
        is_served()
    });
    child.kill().unwrap();
    child.wait().unwrap();
    assert_eq!(served.unwrap(), Ok(()));
}

#[test]
fn an_instance_of_the_owner_outlasts_every_change() {
    let mut node = Owned::start(&[]);
    let brief = r#"{"preserved.heart.beat.timeout":"1","preserved.ip.delete.timeout":"1"}"#;
    let routes = ["/v1/ns/instance", "/v2/ns/instance", "/v3/admin/ns/instance"];
    let mut changes = vec![("PATCH", routes[0])];
    changes.extend(routes.iter().flat_map(|route| [("PUT", *route), ("POST", *route)]));
    for (number, (method, route)) in changes.iter().enumerate() {
        let ip = format!("10.0.0.{number}");
        node.register(&ip);
        let name = if *route == routes[0] { "G@@s" } else { "s" };
        let fields = [("serviceName", name), ("groupName", "G"), ("ip", &ip), ("port", "80"), ("metadata", brief)];
        assert_eq!(node.address.call(method, route, &fields).status, 200, "{method} {route}");
    }
    let control = [("serviceName", "control"), ("ip", "10.0.0.1"), ("port", "80"), ("metadata", brief)];
    assert_eq!(node.address.call("POST", routes[0], &control).status, 200);
    node.until(r#"expect {"service":"control","count":0}"#);
    node.tell(&format!(r#"expect {{{S},"count":{}}}"#, changes.len()));
}

#[test]
fn a_deregistration_takes_the_ephemeral_instance_and_then_the_persistent_one() {
    let mut node = Owned::start(&[]);
    node.address.change("POST", "/v1/ns/instance?serviceName=G@@s&ip=127.0.0.1&port=80&ephemeral=false&clusterName=c");
    node.register("127.0.0.1");
    for left in [json!(false), json!(null), json!(null)] {
        node.tell(&format!(r#"deregister {{{S},"ip":"127.0.0.1","port":80}}"#));
        assert_eq!(node.tell(&format!("instances {{{S}}}"))["instances"][0]["ephemeral"], left);
    }
}
