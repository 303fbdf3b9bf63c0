//! Tests that old ephemeral instances are not offered after a merge, or after starts that have served nobody.

use std::fs;
use std::thread::sleep;
use std::time::Duration;

use super::{path, store, transfer};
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
