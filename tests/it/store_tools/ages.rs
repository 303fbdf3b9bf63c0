//! Tests that old ephemeral instances are not offered after a merge, or after starts that have served nobody.

use std::fs;
use std::thread::sleep;
use std::time::Duration;

use serde_json::json;

use super::{path, store, transfer};
use crate::grpc::client::Client;
use crate::presumed::{LASTING, offered, register_three};
use crate::requests::Requests;
use crate::server::Server;

const LIMIT: Duration = Duration::from_millis(1_500);

fn with_limit(limit: Duration) -> String {
    format!("nacre.restore.max-downtime-ms={}", limit.as_millis())
}

#[test]
fn a_merge_skips_the_ephemeral_instances_of_an_old_backup() {
    for (limit, is_old) in [(LIMIT, true), (LIMIT * 1_000, false)] {
        let mut server = Server::start(&[]);
        register_three(&server);
        server.publish("lost", "text");
        transfer(&server, &["export"], path(&server, "backup.jsonl"));
        server.change("DELETE", "/v1/ns/instance?serviceName=s&ip=127.0.0.9&port=1");
        server.change("DELETE", "/v1/cs/configs?dataId=lost&group=G");
        sleep(LIMIT);
        server.term();
        server.configure(&with_limit(limit));
        let said = transfer(&server, &["import", "--merge"], path(&server, "backup.jsonl"));
        assert_eq!(said.contains("skipped 3 ephemeral instances"), is_old, "{said}");
        server.configure("");
        server.restart();
        assert_eq!(offered(&server), if is_old { &[2, 3][..] } else { &[1, 2, 3] });
        assert_eq!(server.configuration("lost").text(), "text");
    }
}

#[test]
fn only_a_start_that_serves_ends_a_downtime() {
    let mut server = Server::start(&[]);
    server.register("s", "127.0.0.9", 1, LASTING);
    server.term();
    let alive = |server: &Server| store(&["inspect", "--json", &path(server, "data")]).json()["lastAlive"].take();
    let stopped = alive(&server);
    fs::write(path(&server, "data/token.key"), "no key").unwrap();
    server.configure("nacos.core.auth.enabled=true");
    server.spawn();
    assert!(server.wait_ready().unwrap_err().contains("token key"));
    server.kill9();
    assert_eq!(alive(&server), stopped);
    store(&["verify", &path(&server, "data")]).is(1, &["token.key"]);

    server.configure("nacos.core.auth.enabled=false");
    server.restart();
    server.term();
    assert_ne!(alive(&server), stopped, "no client has to come");
}

#[tokio::test(flavor = "multi_thread")]
async fn just_after_a_restore_a_java_subscriber_keeps_its_list_until_an_instance_is_back() {
    let (mut server, port) = Server::with_grpc(&[], &with_limit(Duration::ZERO));
    server.register("G@@s", "127.0.0.9", 1, LASTING);
    let backup = path(&server, "backup.jsonl");
    transfer(&server, &["export"], &backup);
    server.term_and_restart();
    assert_eq!(Client::connect(port).await.subscribe("s").await, [""; 0], "a mere restart");
    server.term();
    super::restores::restore(&server, &["--yes", &backup]).is(0, &[]);
    server.restart();
    let mut java = Client::connect(port).await;
    let request = json!({"namespace": "public", "groupName": "G", "serviceName": "s", "subscribe": true});
    let (kind, answer) = java.request("SubscribeServiceRequest", request).await;
    assert_eq!((&*kind, &answer["resultCode"]), ("SubscribeServiceResponse", &json!(500)));
    assert_eq!(java.subscribe("other").await, [""; 0]);
    assert_eq!(Client::connect_as(port, "Nacos-Java-Client:v2.4.3").await.subscribe("s").await, [""; 0]);
    server.register("G@@s", "127.0.0.9", 1, LASTING);
    assert_eq!(java.subscribe("s").await.len(), 1);
}
