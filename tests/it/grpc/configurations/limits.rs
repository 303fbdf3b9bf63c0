//! What exceeds a limit is refused and changes nothing.

use std::io::Write;
use std::net::TcpStream;

use super::*;
use crate::requests::read_rest;
use crate::wait::wait_for_value;

const MAX_TEXT_BYTES: usize = 8 << 20;

#[tokio::test]
async fn a_text_may_have_eight_mebibytes() {
    let node = Node::start();
    let address = node.server.address();
    // In a form, most of these bytes take three.
    let text = "{:}a".repeat(MAX_TEXT_BYTES / 4);
    patient(address).publish("a", &text);
    patient(address).try_publish("a", &format!("{text}b"), &[]).unwrap().expect_refusal(400, "a text may have 8388608");
    assert!(address.configuration("a").text() == text);
    // The requests above block this thread, so an earlier client could give no sign of life meanwhile.
    let mut client = Client::connect_lively(node.port).await;
    assert!(client.succeed("ConfigQueryRequest", key("a")).await["content"] == text);
}

#[test]
fn the_line_of_a_publication_may_have_512_kibibytes() {
    let node = Node::start();
    let mut client = node.server.client();
    // After a large body, the server reads a whole line at once.
    client.exchange("POST", CONFIGS, &[], Some(&vec![b'a'; 2 << 20])).unwrap();
    let mut in_query =
        |text: &str| client.exchange("POST", &format!("{CONFIGS}?dataId=a&group=G&content={text}"), &[], None);
    for (seed, bytes) in (0..).zip([70_000, 10, 9_000, 511 << 10, 70_000, 10]) {
        let text = seeded_noise(seed, bytes);
        assert_eq!(in_query(&text).unwrap().text(), "true");
        assert!(node.server.configuration("a").text() == text);
    }
    assert!(matches!(in_query(&seeded_noise(6, 513 << 10)).unwrap().status, 414 | 431));

    let mut slow = TcpStream::connect(node.server.address()).unwrap();
    slow.set_nodelay(true).unwrap();
    let rest = format!("?dataId=a&group=G&content={} HTTP/1.1\r\nConnection: close\r\n\r\n", seeded_noise(7, 70_000));
    for part in ["PO", "ST /nacos/v1/c", "s/configs", &rest] {
        slow.write_all(part.as_bytes()).unwrap();
        thread::sleep(Duration::from_millis(20));
    }
    let answer = read_rest(slow);
    assert!(answer.ends_with("true") && node.server.configuration("a").text() == seeded_noise(7, 70_000), "{answer}");
}

#[test]
fn the_oldest_history_goes_for_the_quota_and_current_texts_never_do() {
    let mut node = Node::start_with("nacre.configurations.quota-bytes=1MB\n");
    let address = node.server.address();
    for version in 0..8 {
        patient(address).publish("a", &seeded_noise(version, 200_000));
    }
    let kept = history(address, "a")["totalCount"].as_u64().unwrap();
    assert!((1..=5).contains(&kept), "{kept}");
    let newest = history(address, "a")["pageItems"][0]["id"].as_str().unwrap().to_owned();
    let entry = address.fetch(&format!("/v1/cs/history?dataId=a&group=G&nid={newest}")).json();
    assert_eq!(entry["md5"], md5(&seeded_noise(6, 200_000)));

    let large = seeded_noise(9, 900_000);
    patient(address).try_publish("b", &large, &[]).unwrap().expect_refusal(400, "quota");
    assert_eq!(patient(address).try_publish("a", &large, &[("casMd5", "other")]).unwrap().status, 500);
    assert_eq!(history(address, "a")["totalCount"], kept);
    patient(address).publish("b", &seeded_noise(10, 800_000));
    patient(address).publish("b", &seeded_noise(11, 790_000));
    node.server.crash();
    assert!(address.configuration("a").text() == seeded_noise(7, 200_000));
    assert!(address.configuration("b").text() == seeded_noise(11, 790_000));
}

#[test]
fn old_history_goes_with_its_texts() {
    let mut node = Node::start();
    let address = node.server.address();
    ["1", "2", "3"].iter().for_each(|text| patient(address).publish("a", text));
    node.server.configure("nacos.config.retention.days=0\nmanagement.endpoints.web.exposure.include=*\n");
    node.server.crash();
    wait_for_value(PATIENCE, "an empty history", 0, || history(address, "a")["totalCount"].take());
    assert_eq!(address.configuration("a").text(), "3");
    assert!(address.fetch("/actuator/prometheus").text().contains("\nnacre_store_rows 2\n"));
}

#[tokio::test]
async fn a_listener_with_too_many_keys_is_refused() {
    let node = Node::start();
    let list: String = (0..=10_000).map(|number| format!("{number}\u{2}G\u{2}\u{1}")).collect();
    post_listener(node.server.address(), &list, &[]).expect_refusal(400, "10000");
    let mut client = Client::connect_lively(node.port).await;
    for (numbers, code) in [(0..6_000, 0), (6_000..12_000, 400), (6_000..10_000, 0)] {
        let keys: Vec<Value> = numbers.map(|number| key(&number.to_string())).collect();
        let (_, answer) =
            client.request("ConfigBatchListenRequest", json!({"listen": true, "configListenContexts": keys})).await;
        assert_eq!(answer["errorCode"], code);
    }
}
