//! The verb `delivered` only agrees when clients have the latest state, and `listeners` counts who listens.

use std::net::UdpSocket;

use serde_json::{Value, json};

use super::node::{Owned, PATIENCE, S};
use crate::grpc::client::{Client, addresses};
use crate::requests::{Requests, send_raw};
use crate::wait::wait_until;

const A: &str = r#""dataId":"a","group":"G""#;
const AGENT: &str = "Nacos-Java-Client:v1.4.8";

fn is_delivered(node: &mut Owned, scope: &str) -> bool {
    node.tell(&format!("delivered {{{scope}}}"))["delivered"].as_bool().unwrap()
}

fn await_delivery(node: &mut Owned, scope: &str) {
    wait_until(PATIENCE, scope, || if is_delivered(node, scope) { Ok(()) } else { Err("not delivered".into()) });
}

async fn listen(client: &mut Client, md5: &str) {
    let contexts = json!([{"dataId": "a", "group": "G", "md5": md5}]);
    client.succeed("ConfigBatchListenRequest", json!({"listen": true, "configListenContexts": contexts})).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn each_connected_subscriber_must_acknowledge_the_latest_list() {
    let mut node = Owned::start(&[]);
    assert!(is_delivered(&mut node, S));
    let mut clients = [Client::connect(node.grpc_port).await, Client::connect(node.grpc_port).await];
    for client in &mut clients {
        client.subscribe("s").await;
    }
    // The first list is that of the subscription. The third one waits for the end of the second one's pause.
    for count in 0..3 {
        if count > 0 {
            node.register(&format!("10.0.0.{count}"));
        }
        for client in &mut clients {
            assert!(!is_delivered(&mut node, S) && !is_delivered(&mut node, ""), "{count}");
            assert_eq!(addresses(&client.next_of("NotifySubscriberRequest").await).len(), count);
        }
        await_delivery(&mut node, &format!(r#"{S},"count":{count}"#));
    }
    assert!(!is_delivered(&mut node, &format!(r#"{S},"count":3"#)));
    node.register("10.0.0.3");
    assert!(is_delivered(&mut node, r#""service":"other""#) && is_delivered(&mut node, A));
    drop(clients);
    await_delivery(&mut node, "");
}

#[test]
fn a_subscriber_over_http_may_acknowledge_or_ask() {
    let mut node = Owned::start(&[]);
    let socket = UdpSocket::bind("127.0.0.1:0").unwrap();
    socket.set_read_timeout(Some(PATIENCE)).unwrap();
    let target = format!("/v1/ns/instance/list?serviceName=G@@s&udpPort={}", socket.local_addr().unwrap().port());
    let ask = |node: &Owned| assert_eq!(node.address.ask_with("GET", &target, &[("User-Agent", AGENT)]).status, 200);
    ask(&node);
    assert!(is_delivered(&mut node, S));
    for (ip, acknowledges) in [("10.0.0.1", true), ("10.0.0.2", false)] {
        node.register(ip);
        assert!(!is_delivered(&mut node, S));
        let mut buffer = [0; 4096];
        let (length, from) = socket.recv_from(&mut buffer).unwrap();
        assert!(!is_delivered(&mut node, S));
        if acknowledges {
            let push: Value = serde_json::from_slice(&buffer[..length]).unwrap();
            let answer = json!({"type": "push-ack", "lastRefTime": push["lastRefTime"].to_string()});
            socket.send_to(answer.to_string().as_bytes(), from).unwrap();
        } else {
            ask(&node);
        }
        await_delivery(&mut node, S);
    }
}

#[test]
fn an_answer_that_slow_holds_back_is_not_delivered() {
    let mut node = Owned::start(&[]);
    for (fault, limit_ms) in [("hang", 0), ("cut", 0), ("fail", 3_000), ("heal", 3_000), ("slow 600000", 603_000)] {
        node.tell(fault);
        assert_eq!(node.tell("delivered {}"), json!({"ok": true, "delivered": true, "limitMs": limit_ms}));
    }
    let request =
        format!("GET /nacos/v1/ns/instance/list?serviceName=G@@s&udpPort=9 HTTP/1.1\r\nUser-Agent: {AGENT}\r\n\r\n");
    let _waiting = send_raw(node.address, Some(PATIENCE), &request);
    node.until(&format!(r#"expect {{{S},"subscribers":1}}"#));
    assert!(!is_delivered(&mut node, S));
    node.tell("heal");
    assert!(is_delivered(&mut node, S));
}

#[tokio::test(flavor = "multi_thread")]
async fn listeners_count_on_all_members_and_must_read_the_latest_text() {
    let [mut first, mut second, _third] = Owned::several::<3>();
    let wanted = |count: usize| format!(r#"listeners {{{A},"count":{count}}}"#);
    assert_eq!(first.ask(&wanted(1)).unwrap_err(), "a in the group G has 0 listeners, not 1");
    let mut client = Client::connect(second.grpc_port).await;
    listen(&mut client, "").await;
    first.tell(&wanted(1));
    assert_eq!(second.ask(&wanted(2)).unwrap_err(), "a in the group G has 1 listener, not 2");
    let error = second.ask(r#"listeners {"dataId":"a"}"#).unwrap_err();
    assert_eq!(error, "a has 0 listeners, not 1; there is a listener of a in the group G");
    second.tell(&format!(r#"publish {{{A},"content":"new"}}"#));
    client.next_of("ConfigChangeNotifyRequest").await;
    assert!(!is_delivered(&mut second, A) && !is_delivered(&mut second, "") && is_delivered(&mut first, A));
    client.succeed("ConfigQueryRequest", json!({"dataId": "a", "group": "G"})).await;
    await_delivery(&mut second, A);
}

#[tokio::test(flavor = "multi_thread")]
async fn only_the_java_library_shows_the_end_of_its_callback_by_listening_again() {
    for (agent, shows_end) in [("Nacos-Java-Client:v2.5.1", true), ("Nacos-Python-Client:v3.2.0", false)] {
        let mut node = Owned::start(&[]);
        let mut client = Client::connect_as(node.grpc_port, agent).await;
        let name = json!({"dataId": "a", "group": "G"});
        listen(&mut client, "").await;
        node.tell(&format!(r#"publish {{{A},"content":"new"}}"#));
        let text = client.succeed("ConfigQueryRequest", name.clone()).await;
        assert_eq!([A, ""].map(|scope| is_delivered(&mut node, scope)), [!shows_end; 2], "{agent}");
        assert!(is_delivered(&mut node, r#""dataId":"other""#));
        listen(&mut client, text["md5"].as_str().unwrap()).await;
        // An application may read the same text at any time.
        client.succeed("ConfigQueryRequest", name).await;
        assert!(is_delivered(&mut node, A), "{agent}");
    }
}

#[test]
fn a_wrong_scope_is_refused_and_an_empty_recovery_warns() {
    let mut node = Owned::start(&[]);
    for scope in [r#""group":"G""#, r#""count":1"#, r#""dataId":"a","count":1"#, r#""dataId":"a","service":"s""#] {
        assert!(node.ask(&format!("delivered {{{scope}}}")).unwrap_err().starts_with("delivered takes"), "{scope}");
    }
    let nothing = format!("recovered {}", node.tell("ties"));
    assert!(node.tell(&nothing)["warning"].as_str().unwrap().contains("proves nothing"));
    node.address.change("POST", "/v1/ns/instance?serviceName=s&ip=127.0.0.1&port=80");
    let instance = format!("recovered {}", node.tell("ties"));
    assert_eq!(node.tell(&instance), json!({"ok": true, "back": ["the instance 127.0.0.1:80 of s"]}));
}
