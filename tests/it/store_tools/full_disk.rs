//! `nacre store compact --scratch` frees a disk that has no free byte.

use super::*;
use crate::disk_full::SmallDisk;

const PATIENCE: Duration = Duration::from_secs(60);

fn publish_soon(server: &Server, name: &str, text: &str) {
    wait_until(PATIENCE, "a publication", || {
        server.try_publish(name, text, &[]).expect("an answer").require_ok().map(drop)
    });
}

/// Leaves megabytes of outdated rows in the store of `server`, moves its data to `small`, and rescues them there.
fn fill_and_rescue(server: &mut Server, small: &SmallDisk) {
    let (data, scratch) = (small.path().join("data"), path(server, ""));
    let data = data.to_str().expect("a plain path");
    publish_soon(server, "a", "before");
    for round in 0..200 {
        let metadata = format!("k={round}{}", "x".repeat(30_000));
        let fields = [("serviceName", "s"), ("ip", "127.9.0.1"), ("port", "1"), ("metadata", &metadata)];
        assert_eq!(server.try_post_form("/v1/ns/instance", &fields, &[]).unwrap().text(), "ok");
    }
    server.kill9();
    // A node that ran on the small disk would have compacted in time.
    succeed(Command::new("mv").args([&path(server, "data"), data]));
    small.hold_data_of(server);
    small.fill();
    let refused = store(&["compact", data]);
    assert!(refused.err.contains("--scratch DIR"), "{}", refused.printed());
    let refused = store(&["compact", data, "--scratch", small.path().to_str().expect("a plain path")]);
    assert!(refused.err.contains("is unchanged"), "{}", refused.printed());
    said(&["compact", data, "--scratch", &scratch]);
    server.restart();
    server.assert_undamaged();
    assert_eq!(server.configuration("a").text(), "before");
    publish_soon(server, "a", "after");
}

#[test]
fn a_single_node_gets_out() {
    let Some(small) = SmallDisk::for_test(16, "the rescue of a full disk") else { return };
    fill_and_rescue(&mut Server::start(&[]), &small);
}

#[test]
fn a_member_gets_out_and_keeps_its_raft_log() {
    let Some(small) = SmallDisk::for_test(16, "the rescue of a member's full disk") else { return };
    let mut trio = Trio::start("");
    fill_and_rescue(&mut trio.servers[0], &small);
    let groups = fs::read_dir(small.path().join("data/protocol/raft")).expect("a folder");
    assert_eq!(groups.count(), 1, "the Raft log was moved aside, or the data were replaced");
}
