//! Tests of the member API on a single node, and of the page at the root of the context path.

use serde_json::json;

use crate::requests::Requests;
use crate::server::Server;

#[test]
fn all_member_routes_show_the_same_record_of_this_node() {
    let server = Server::start(&["--ip", "10.1.2.3"]);
    let mut client = server.client();
    let address = format!("10.1.2.3:{}", server.address().port());
    let mut get = |path: &str| client.fetch_json(&format!("/v1/{path}"));
    let before = get("core/cluster/self")["data"].clone();
    assert_eq!((&before["ip"], &before["address"]), (&json!("10.1.2.3"), &json!(address)));
    assert_eq!(before["extendInfo"].get("lastRefreshTime"), None);
    let report = json!({"ip": "6.6.6.6", "port": 6, "address": address, "extendInfo": {"version": "9"}}).to_string();
    let answer = server.post("/v1/core/cluster/report", "application/json;charset=UTF-8", report.as_bytes());
    assert_eq!(answer.expect_ok("the report").json(), json!({"code": 200, "message": null, "data": "true"}));
    let after = get("core/cluster/self")["data"].clone();
    assert!(after["extendInfo"]["lastRefreshTime"].is_number());
    assert_eq!((&after["ip"], &after["extendInfo"]["version"]), (&before["ip"], &before["extendInfo"]["version"]));
    assert_eq!(get("core/cluster/nodes")["data"], json!([after]));
    assert_eq!(get("core/cluster/nodes?keyword=10.1.2")["data"], json!([after]));
    assert_eq!(get("ns/operator/servers"), json!({"servers": [after]}));
    assert_eq!(get("ns/ops/distro/status"), json!({"status": [after]}));
    assert_eq!(get("ns/operator/distro/status?action=other"), json!({}));
    assert_eq!(get("core/cluster/simple/nodes")["data"], json!([address]));
    assert_eq!(get("ns/operator/cluster/state")["ip"], json!(address));
}

#[test]
fn invalid_and_oversize_reports_are_refused() {
    let server = Server::start(&[]);
    let mut client = server.client();
    let mut post = |path: &str, kind: &str, body: &[u8]| client.post(&format!("/v1/core/{path}"), kind, body).status;
    for path in ["cluster/report", "cluster/server/leave"] {
        assert_eq!(post(path, "text/plain", b"{}"), 500);
        assert_eq!(post(path, "application/json", b""), 500);
        assert_eq!(post(path, "application/json", &b"[".repeat(100_000)), 500);
        assert_eq!(post(path, "application/json", &vec![b' '; (8 << 20) + 1]), 413);
    }
    assert_eq!(post("ops/raft", "application/json", b"{}"), 200);
    assert_eq!(post("ops/raft", "application/json", b"[]"), 500);
}

#[test]
fn a_standalone_node_refuses_commands_for_a_raft_group() {
    let server = Server::start(&[]);
    let mut client = server.client();
    let mut order = |body: &str| client.post("/v1/core/ops/raft", "application/json", body.as_bytes()).json();
    assert_eq!(order("{}"), json!({"code": 200, "message": null, "data": null}));
    let message = "this node stands alone and has no raft group";
    assert_eq!(order(r#"{"command":"doSnapshot"}"#), json!({"code": 500, "message": message, "data": null}));
    let other = order(r#"{"command":"doSnapshot","groupId":"other"}"#);
    assert_eq!(other, json!({"code": 500, "message": "not this raft group : other", "data": null}));
}

#[test]
fn the_root_of_the_context_path_shows_the_console() {
    let server = Server::start(&[]);
    let mut client = server.client();
    let answer = client.get("/nacos").expect("an answer");
    assert_eq!((answer.status, answer.header("Location"), answer.body.len()), (302, Some("./nacos/"), 0));
    let page = client.fetch("/");
    assert_eq!((page.status, page.header("Content-Type")), (200, Some("text/html;charset=UTF-8")));
    let policy = page.header("Content-Security-Policy").expect("a policy");
    assert!(policy.contains("default-src 'none'; script-src 'self';"), "{policy}");
    let text = page.text();
    let links = text.split("href=\"").skip(1).filter_map(|rest| rest.split('"').next());
    for link in links.filter(|link| !link.starts_with('#')) {
        // A browser resolves the `./` at the beginning.
        let path = link.trim_start_matches("./").replace("&amp;", "&");
        let status = client.fetch(&format!("/{path}")).status;
        assert_eq!(status, 200, "{link}");
    }
    assert_eq!(client.fetch("/actuator/prometheus").status, 404);
}
