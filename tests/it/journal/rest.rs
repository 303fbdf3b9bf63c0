//! Tests that a node at rest leaves its disk alone, and what the next start still knows of that time.

use std::os::unix::fs::MetadataExt;
use std::time::{Duration, Instant};

use super::{KEEP, PATIENCE, entries, lines, now_ms};
use crate::abilities::lacks_proc;
use crate::files::{copy_folder, files_in};
use crate::requests::Requests;
use crate::server::Server;
use crate::wait::wait_for_condition;

#[test]
fn a_node_at_rest_writes_no_file_and_still_knows_when_it_was_killed() {
    if lacks_proc() {
        return;
    }
    let mut server = Server::start(&[]);
    server.register("s", "127.0.0.9", 1, KEEP);
    let data = server.home().join("data");
    entries(&server, "");
    let changes = || {
        let files = files_in(&data).into_iter().filter_map(|file| file.metadata().ok());
        files.map(|file| (file.ctime(), file.ctime_nsec())).max().unwrap()
    };
    let mut unchanged = (changes(), Instant::now());
    wait_for_condition(PATIENCE, "six seconds without a write", || {
        server.change("PUT", "/v1/ns/instance/beat?serviceName=s&ip=127.0.0.9&port=1");
        if changes() != unchanged.0 {
            unchanged = (changes(), Instant::now());
        }
        unchanged.1.elapsed() > Duration::from_secs(6)
    });
    let at_ms = now_ms() - 4_000;
    server.kill9();
    // A copy has only what is on the disk, like a folder after a reboot.
    let rebooted = Server::start_with(&[], |home| copy_folder(&data, &home.join("data")));
    server.restart();
    for (node, knows) in [(&server, true), (&rebooted, false)] {
        let report = node.assert_undamaged();
        assert_eq!(report["last_alive_ms"].as_u64().unwrap() > at_ms, knows, "{report}");
        let past = node.fetch(&format!("/v1/journal/instances?serviceName=s&at={at_ms}"));
        assert_eq!(past.status, if knows { 200 } else { 404 });
        assert_eq!(lines(&entries(node, ""), "action"), ["started", "registered", "started"]);
        assert_eq!(entries(node, "")[2]["id"], if knows { 3 } else { 1_003 });
    }
}
