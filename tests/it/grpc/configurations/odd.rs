//! Odd names, odd bytes, old clients and very many keys.

use std::collections::BTreeSet;

use zip::CompressionMethod::Stored;

use super::*;
use crate::files::pack;
use crate::requests::{read_rest, send_raw};
use crate::store_tools::configurations::import;

/// Returns an archive with these names and texts in the group `G`.
fn archive(files: impl IntoIterator<Item = (String, &'static str)>) -> Vec<u8> {
    pack(Stored, files.into_iter().map(|(name, text)| (format!("G/{name}"), text)))
}

#[tokio::test]
async fn a_name_that_cannot_exist_keeps_no_listener_from_its_other_keys() {
    let node = Node::start();
    let (address, mut client) = (node.server.address(), Client::connect_lively(node.port).await);
    let keys = ["odd::*.condition-router", "a"].map(|name| json!({"dataId": name, "group": "G", "md5": ""}));
    client.succeed("ConfigBatchListenRequest", json!({"listen": true, "configListenContexts": keys})).await;
    patient(address).publish("a", "1");
    assert_eq!(notified(&mut client).await, ["", "a"]);
    assert_eq!(compare(address, "odd,name\u{2}G\u{2}\u{1}a", "").text(), "a%02G%01\n");
}

#[test]
fn what_could_not_be_read_again_is_refused() {
    let node = Node::start();
    let address = node.server.address();
    let send =
        |content_type: &str, body: &[u8]| address.post(&format!("{CONFIGS}?dataId=a&group=G"), content_type, body);
    let form = "application/x-www-form-urlencoded";
    let part = b"--X\r\nContent-Disposition: form-data; name=\"content\"\r\n\r\n\xd6\xd0\r\n--X--\r\n";
    let garbled: [(&str, &[u8]); 5] = [
        (form, b"content=%D6%D0"),
        (form, b"content=\xff\xfea\0"),
        (form, b"content=1&desc=%D6%D0"),
        ("application/x-www-form-urlencoded;charset=US-ASCII", b"content=%D6%D0"),
        ("multipart/form-data; boundary=X", part),
    ];
    for (content_type, body) in garbled {
        let refusal = send(content_type, body);
        assert!(refusal.status == 400 && refusal.text().contains("UTF-8"), "{body:?}: {}", refusal.text());
    }
    assert_eq!(patient(address).try_publish(" a", "1", &[]).unwrap().status, 400);
    assert_eq!(address.configuration("a").status, 404);
    assert_eq!(address.ask("POST", "/v1/console/namespaces?customNamespaceId=n&namespaceName=%D6%D0").status, 400);
    for (charset, body, text) in [
        ("GBK", "content=plain", "plain"),
        ("utf8", "content=%E4%B8%AD", "中"),
        ("UTF-8", "content=%EF%BF%BD", "\u{fffd}"),
    ] {
        assert_eq!(send(&format!("{form};charset={charset}"), body.as_bytes()).text(), "true");
        assert_eq!(address.configuration("a").text(), text);
    }
}

#[test]
fn a_flag_as_python_writes_it_ends_only_the_beta() {
    let node = Node::start();
    let address = node.server.address();
    patient(address).publish("a", "1");
    assert!(address.ask("DELETE", "/v1/cs/configs?group=G&dataId=a&beta=True").text().contains("beta"));
    assert_eq!(address.configuration("a").text(), "1");
}

#[test]
fn an_import_cuts_off_the_blanks_that_an_earlier_release_has_exported() {
    let node = Node::start();
    let archive =
        archive([("a ", "1"), (" a", "4"), ("b ", "2"), ("b", "3")].map(|(name, text)| (name.to_owned(), text)));
    assert_eq!(import(&node.server, &archive), 2);
    assert_eq!(["a", "b"].map(|name| node.server.configuration(name).text()), ["1", "3"]);
}

#[test]
fn the_type_has_the_header_that_old_java_clients_look_for() {
    let node = Node::start();
    patient(node.server.address()).publish("a", "1");
    let request = format!("GET /nacos{CONFIGS}?dataId=a&group=G HTTP/1.0\r\n\r\n");
    let answer = read_rest(send_raw(node.server.address(), None, &request));
    assert!(answer.contains("\r\nConfig-Type: text\r\n"), "{answer}");
}

/// The client answers all notifications that it has while the node stands still.
#[tokio::test(flavor = "multi_thread")]
async fn a_client_keeps_its_connection_when_thousands_of_keys_change() {
    const KEYS: usize = 3_000;
    let node = Node::start();
    let mut client = Client::connect_lively(node.port).await;
    let keys: Vec<_> = (0..KEYS).map(|name| json!({"dataId": name.to_string(), "group": "G", "md5": ""})).collect();
    client.succeed("ConfigBatchListenRequest", json!({"listen": true, "configListenContexts": keys})).await;
    assert_eq!(import(&node.server, &archive((0..KEYS).map(|name| (name.to_string(), "1")))), KEYS);
    let mut heard = BTreeSet::from([notified(&mut client).await[1].to_string()]);
    tokio::time::sleep(Duration::from_millis(500)).await;
    node.server.signal("STOP");
    while let Some((_, content)) = client.next_within(Duration::from_millis(500)).await {
        heard.extend(content.get("dataId").map(Value::to_string));
        // Real clients send each answer in a frame of its own.
        thread::sleep(Duration::from_micros(300));
    }
    node.server.signal("CONT");
    while heard.len() < KEYS {
        heard.insert(notified(&mut client).await[1].to_string());
    }
    assert_eq!(client.succeed("ConfigQueryRequest", key("0")).await["content"], "1");
}
