//! The limits of watches.

use super::*;

const TOO_MANY_PATTERNS: i64 = 50310;
const TOO_MANY_NAMES: i64 = 50311;

#[tokio::test(flavor = "multi_thread")]
async fn a_connection_has_a_thousand_patterns() {
    let node = Node::start();
    let mut watcher = Watcher::connect(node.port, Kind::Services).await;
    for number in 0..1_000 {
        assert_eq!(watcher.resume(&format!("public>>G>>*-{number}"), &[]).await, 0);
    }
    assert_eq!(watcher.begin(ALL).await, TOO_MANY_PATTERNS);
    assert_eq!(watcher.resume("public>>G>>*-7", &[]).await, 0, "a repeated pattern needs no room");
    Kind::Services.create(node.server.address(), "s-777");
    assert_eq!(watcher.event().await, "+s-777");
    watcher.cancel("public>>G>>*-7").await;
    assert_eq!(watcher.watch(ALL).await, ["s-777"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_full_watch_takes_further_names_when_others_go() {
    let (node, kind) = (Node::start_with("nacre.store.durability=off\n"), Kind::Configurations);
    kind.create(node.server.address(), "z");
    let names: Vec<String> = (0..5_000).map(|number| format!("{number:04}")).collect();
    for name in &names {
        kind.create(node.server.address(), name);
        kind.remove(node.server.address(), name);
    }
    let mut watcher = Watcher::connect(node.port, kind).await;
    assert_eq!(watcher.resume(ALL, &names.iter().map(String::as_str).collect::<Vec<_>>()).await, TOO_MANY_NAMES);
    let mut events = std::collections::BTreeSet::new();
    while events.len() <= names.len() {
        events.insert(watcher.event().await);
    }
    assert!(events.contains("+z") && names.iter().all(|name| events.contains(&format!("-{name}"))));
    assert_eq!(watcher.resume(ALL, &["z"]).await, 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_address_has_a_share_of_the_memory_which_a_closed_connection_gives_back() {
    let node = Node::start();
    let names: Vec<String> = (0..2_000).map(|number| format!("{number:02000}")).collect();
    let names: Vec<&str> = names.iter().map(String::as_str).collect();
    let mut greedy = Watcher::connect(node.port, Kind::Services).await;
    greedy.client.answers = false;
    let mut stars = String::new();
    // Each of these watches takes about 4 MiB.
    let refusal = loop {
        stars.push('*');
        assert!(stars.len() < 20, "64 MiB are used up by now");
        match greedy.resume(&format!("public>>G>>{stars}"), &names).await {
            0 => {}
            code => break code,
        }
    };
    assert_eq!(refusal, TOO_MANY_NAMES);
    let mut next = Watcher::connect(node.port, Kind::Services).await;
    assert_eq!(next.begin(ALL).await, TOO_MANY_PATTERNS);
    drop(greedy);
    let deadline = std::time::Instant::now() + std::time::Duration::from_secs(30);
    while next.resume(ALL, &names).await != 0 {
        assert!(std::time::Instant::now() < deadline, "the memory is still taken");
    }
}
