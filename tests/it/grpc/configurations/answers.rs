//! An answer counts with the size that it has as JSON, where a control character takes six bytes.

use std::io::Read;

use super::*;
use crate::requests::{FORM, send_raw};

const TOO_LARGE: &str = "an answer may have 67108864 bytes";

/// Publishes a text that takes 24 MiB as JSON.
fn publish_escaped(node: &Node, name: &str) {
    let form = format!("dataId={name}&group=G&content=a{}", "\u{1}".repeat(4 << 20));
    assert_eq!(node.server.post(CONFIGS, FORM, form.as_bytes()).text(), "true");
}

#[test]
fn a_page_that_is_too_large_as_json_is_refused() {
    let node = Node::start();
    ["a", "b", "c"].iter().for_each(|name| publish_escaped(&node, name));
    for path in ["/v1/cs/configs", "/v2/cs/config/searchDetail"] {
        let target = format!("{path}?search=blur&dataId=&group=&pageNo=1&pageSize=3");
        node.server.fetch(&target).expect_refusal(400, TOO_LARGE);
    }
    let page = node.server.fetch("/v1/cs/configs?search=blur&dataId=&group=&pageNo=3&pageSize=1");
    assert!(page.status == 200 && page.body.len() > 24 << 20);
}

#[test]
fn slow_readers_share_one_encoded_text() {
    let node = Node::start();
    publish_escaped(&node, "a");
    let begin = |target: &str| {
        let request = format!("GET /nacos{target}&dataId=a HTTP/1.1\r\nConnection: close\r\n\r\n");
        let mut stream = send_raw(node.server.address(), Some(PATIENCE), &request);
        stream.read_exact(&mut [0]).unwrap();
        stream
    };
    // With a copy for each reader, either route would exceed the budget, and the first readers would be cut off.
    let targets = ["/v2/cs/config?group=G", "/v3/client/cs/config?groupName=G"];
    let readers: Vec<_> = targets.iter().flat_map(|target| [(); 12].map(|()| begin(target))).collect();
    for mut reader in readers {
        assert!(std::io::copy(&mut reader, &mut std::io::sink()).unwrap() > 24 << 20);
    }
}

#[tokio::test]
async fn a_list_that_is_too_large_as_json_is_refused_on_every_route() {
    let node = Node::start();
    let metadata = format!("a{}a", "\u{1}".repeat(60_000));
    for port in 1..=190 {
        let form = format!(
            "serviceName=G@@s&ip=10.0.0.1&port={port}&metadata=preserved.ip.delete.timeout=900000,a={metadata}"
        );
        assert_eq!(node.server.post("/v1/ns/instance", FORM, form.as_bytes()).text(), "ok");
    }
    for path in [
        "/v1/ns/instance/list?",
        "/v1/ns/instance/list?env=a&",
        "/v1/ns/catalog/instances?",
        "/v1/ns/catalog/services?",
        "/v2/ns/instance/list?",
        "/v2/ns/catalog/instances?",
        "/v3/client/ns/instance/list?",
        "/v3/admin/ns/instance/list?",
        "/v3/admin/ns/service/list?",
    ] {
        let target = format!("{path}serviceName=G@@s&clusterName=DEFAULT&withInstances=true&pageNo=1&pageSize=999");
        node.server.fetch(&target).expect_refusal(400, TOO_LARGE);
    }
    let page = "/v2/ns/catalog/instances?serviceName=G@@s&pageNo=190&pageSize=1";
    assert_eq!(node.server.fetch(page).json()["data"]["instances"][0]["metadata"]["a"], metadata);
    let mut client = Client::connect_lively(node.port).await;
    let (_, answer) = client.request("ServiceQueryRequest", json!({"serviceName": "s", "groupName": "G"})).await;
    assert!(answer["message"].as_str().unwrap().contains(TOO_LARGE), "{answer}");
}
