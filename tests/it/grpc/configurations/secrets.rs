//! No log shows a text, or a pattern that somebody has looked for in texts.

use super::*;
use crate::logs::{ACCESS, log_files};

/// Each request ends with the parameter that takes the secret.
const REQUESTS: [(&str, &str); 9] = [
    ("POST", "/v1/cs/configs?group=G&content"),
    ("POST", "/v2/cs/config?group=G&content"),
    ("POST", "/v3/admin/cs/config?groupName=G&content"),
    ("GET", "/v1/cs/configs?search=blur&group=&pageNo=1&pageSize=9&config_detail"),
    ("GET", "/v1/cs/configs?export=true&ids=&config_detail"),
    ("GET", "/v2/cs/config/searchDetail?search=blur&group=&pageNo=1&pageSize=9&config_detail"),
    ("GET", "/v3/admin/cs/config/list?configDetail"),
    ("GET", "/v3/console/cs/config/searchDetail?configDetail"),
    ("GET", "/configurations?content"),
];

#[tokio::test]
async fn texts_and_patterns_stay_out_of_all_logs() {
    let mut node = Node::start_with(&format!("{ACCESS}nacre.log.level=trace\n"));
    let address = node.server.address();
    for (method, target) in REQUESTS {
        // With the illegal namespace, the request also gets a line among the refused ones.
        for rest in ["", "&tenant=%21&namespaceId=%21"] {
            address.ask(method, &format!("{target}=*Sesame*&Sesame&key=Sesame&dataId=a{rest}"));
        }
    }
    let mut client = Client::connect_lively(node.port).await;
    for (name, code) in [("b", 0), ("!", 400)] {
        let publication = json!({"dataId": name, "group": "G", "content": "Sesame"});
        assert_eq!(client.request("ConfigPublishRequest", publication).await.1["errorCode"], code);
    }
    assert_eq!(client.succeed("ConfigQueryRequest", key("a")).await["content"], "*Sesame*");
    // The stop writes the last lines. It runs on another thread, so that the client can close its connection.
    drop(client);
    let node =
        tokio::task::spawn_blocking(move || node.server.term().success().then_some(node)).await.unwrap().unwrap();
    let logs = log_files(&node.server).into_values().collect::<String>() + &node.server.whole_log();
    assert_eq!(logs.lines().filter(|line| line.contains("Sesame")).collect::<Vec<_>>(), [""; 0]);
    assert!(logs.contains("list?configDetail=***&***&dataId=a HTTP") && logs.contains(" answered 400: "), "{logs}");
}
