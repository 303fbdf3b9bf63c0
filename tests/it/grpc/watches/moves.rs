//! Watchers that bring their names along to a restarted node or to another member.

use super::super::cluster::Cluster;
use super::*;
use crate::files::destroy_rows;

#[tokio::test(flavor = "multi_thread")]
async fn after_a_crash_a_watcher_hears_only_what_it_has_missed() {
    let mut node = Node::start();
    let address = node.server.address();
    let mut provider = Client::connect_lively(node.port).await;
    provider.register("connected", "127.0.0.2").await;
    Kind::Configurations.create(address, "connected");
    for kind in KINDS {
        ["gone", "kept", "new"].iter().for_each(|name| kind.create(address, name));
        kind.remove(address, "gone");
    }
    node.server.crash();
    for kind in KINDS {
        let mut watcher = Watcher::connect(node.port, kind).await;
        assert_eq!(watcher.resume(ALL, &["connected", "gone", "kept"]).await, 0);
        assert_eq!(watcher.two_events().await, ["+new", "-gone"]);
        kind.remove(address, "kept");
        assert_eq!(watcher.event().await, "-kept");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_service_that_the_store_lacks_has_time_to_return() {
    let mut node = Node::start();
    let address = node.server.address();
    Kind::Services.create(address, "stored");
    node.server.crash();
    let mut watcher = Watcher::connect(node.port, Kind::Services).await;
    assert_eq!(watcher.resume(ALL, &["later-than-the-backup", "stored"]).await, 0);
    ["later-than-the-backup", "z"].iter().for_each(|name| Kind::Services.create(address, name));
    assert_eq!(watcher.event().await, "+z");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_damaged_node_reports_no_removal_until_an_operator_allows_it() {
    let mut node = Node::start();
    let address = node.server.address();
    KINDS.iter().for_each(|kind| kind.create(address, "lost"));
    node.server.kill9();
    destroy_rows(&node.server.home());
    node.server.restart();
    node.server.crash();
    let mut watchers = Vec::new();
    for kind in KINDS {
        let mut watcher = Watcher::connect(node.port, kind).await;
        assert_eq!(watcher.resume(ALL, &["lost"]).await, 0);
        kind.create(address, "new");
        assert_eq!(watcher.event().await, "+new");
        kind.remove(address, "new");
        assert_eq!(watcher.event().await, "-new");
        watchers.push(watcher);
    }
    address.ask("DELETE", "/v1/cs/doubt");
    for watcher in &mut watchers {
        // The node has no deletion of the configuration, so it says nothing about that one.
        if matches!(watcher.kind, Kind::Services) {
            assert_eq!(watcher.event().await, "-lost");
        }
        watcher.kind.create(address, "later");
        assert_eq!(watcher.event().await, "+later");
    }
}

impl Watcher {
    /// Asks again, as clients do, until the member is current.
    async fn resume_at_last(&mut self, names: &[&str]) {
        let deadline = std::time::Instant::now() + std::time::Duration::from_secs(60);
        while self.resume(ALL, names).await != 0 {
            assert!(std::time::Instant::now() < deadline, "the member refuses the watch");
            tokio::time::sleep(std::time::Duration::from_millis(100)).await;
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_member_that_has_missed_changes_causes_no_wrong_event() {
    let mut cluster = Cluster::start();
    let [first, _, late] = cluster.trio.addresses();
    let persistent = Kind::Services.target("agreed") + "&ephemeral=false";
    Kind::Configurations.create(late, "old");
    cluster.trio.kill9(&[2]);
    Kind::Configurations.remove(first, "old");
    Kind::Configurations.create(first, "agreed");
    first.change("POST", &persistent);
    cluster.trio.kill9(&[0, 1]);
    cluster.trio.servers[2].restart();

    let mut of_texts = Watcher::connect(cluster.port(2), Kind::Configurations).await;
    assert_eq!(of_texts.resume(ALL, &["agreed"]).await, 500);
    let mut of_services = Watcher::connect(cluster.port(2), Kind::Services).await;
    of_services.resume_at_last(&["agreed", "never"]).await;
    let mut provider = Client::connect_lively(cluster.port(2)).await;
    provider.register("new", "127.0.0.2").await;
    assert_eq!(of_services.event().await, "+new", "ephemeral instances need no majority");

    cluster.trio.start_again(&[0, 1]);
    of_texts.resume_at_last(&["agreed"]).await;
    Kind::Configurations.create(first, "z");
    assert_eq!(of_texts.event().await, "+z");
    assert_eq!(of_services.event().await, "-never");
    Kind::Services.create(first, "z");
    assert_eq!(of_services.event().await, "+z");
}
