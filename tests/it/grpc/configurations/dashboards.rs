//! The metrics about configurations that the dashboards for Nacos read.

use super::*;
use crate::metrics::{OPENED, Page};
use crate::wait::wait_for_value;

#[tokio::test(flavor = "multi_thread")]
async fn both_transports_are_counted() {
    let node = Node::start_with(OPENED);
    let address = node.server.address();
    let monitor = |name: &str| Page::of(&node.server).monitor("config", name);
    let listeners =
        || ["v1", "v2"].map(|it| Page::of(&node.server).get(&format!("nacos_config_subscriber{{version=\"{it}\"}}")));

    let mut client = Client::connect_lively(node.port).await;
    address.publish("small", "1");
    address.publish("large", &"x".repeat(90_000));
    client.succeed("ConfigPublishRequest", json!({"dataId": "small", "group": "G", "content": "2"})).await;
    assert_ne!(address.try_publish("small", "3", &[("casMd5", &md5("1"))]).unwrap().status, 200);
    assert_eq!(["publish", "configCount"].map(monitor), [3.0, 2.0]);

    assert_eq!(["small", "large", "missing"].map(|name| address.configuration(name).status), [200, 200, 404]);
    client.succeed("ConfigQueryRequest", key("small")).await;
    assert_eq!(monitor("getConfig"), 4.0);

    // This client doesn't answer notifications.
    let mut deaf = Client::connect(node.port).await;
    for name in ["a", "b"] {
        deaf.succeed("ConfigBatchListenRequest", listening("", name, "")).await;
    }
    let poll = thread::spawn(move || post_listener(address, "a\u{2}G\u{2}\u{1}", &[("Long-Pulling-Timeout", "60000")]));
    wait_for_value(PATIENCE, "both listeners", [1.0, 1.0], listeners);
    assert_eq!(["longPolling", "notifyClientTask"].map(monitor), [1.0, 0.0]);

    address.publish("a", "1");
    poll.join().unwrap().expect_ok("the long poll");
    wait_for_value(PATIENCE, "one notification", [0.0, 1.0], || ["longPolling", "notifyClientTask"].map(monitor));
    drop(deaf);
    wait_for_value(PATIENCE, "no listeners", [0.0, 0.0], listeners);
    assert_eq!(monitor("notifyClientTask"), 0.0);
}
