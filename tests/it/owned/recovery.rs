//! The verb `recovered` only passes when clients have brought their ties back themselves.

use std::net::TcpStream;

use serde_json::{Value, json};

use super::node::{Owned, PATIENCE};
use crate::grpc::client::Client;
use crate::requests::{Requests, send_raw};
use crate::wait::wait_until;

const TIES: [&str; 3] = [
    "the instance 10.0.0.1:80 of s in the group G",
    "a subscriber of s in the group G",
    "a listener of a in the group G",
];
const INSTANCE: &str = "serviceName=G@@s&ip=10.0.0.1&port=80";

fn listening() -> Value {
    json!({"listen": true, "configListenContexts": [{"dataId": "a", "group": "G", "md5": ""}]})
}

async fn over_grpc(node: &Owned) -> Client {
    let mut client = Client::connect(node.grpc_port).await;
    client.register("s", "10.0.0.1").await;
    client.subscribe("s").await;
    client.succeed("ConfigBatchListenRequest", listening()).await;
    client
}

/// Sends the requests of an HTTP client, and waits for no answer.
fn over_http(node: &Owned) -> [TcpStream; 3] {
    let headers = "User-Agent: Nacos-Java-Client:v1.4.8\r\nLong-Pulling-Timeout: 60000\r\n";
    let requests = [
        &format!("POST /nacos/v1/ns/instance?{INSTANCE}"),
        "GET /nacos/v1/ns/instance/list?serviceName=G@@s&udpPort=9&clientIP=127.0.0.1",
        "POST /nacos/v1/cs/configs/listener?Listening-Configs=a%02G%02%01",
    ];
    requests.map(|request| send_raw(node.address, Some(PATIENCE), &format!("{request} HTTP/1.1\r\n{headers}\r\n")))
}

/// Waits until the node has all [`TIES`], and returns the line that awaits them.
fn awaiting(node: &mut Owned) -> String {
    wait_until(PATIENCE, "all ties", || {
        let answer = node.tell("ties");
        let heard = answer["ties"].as_array().unwrap().iter().filter(|tie| tie["isHeard"] == true);
        if heard.count() == TIES.len() { Ok(()) } else { Err(answer.to_string()) }
    });
    format!("recovered {}", node.tell("ties"))
}

fn await_missing(node: &mut Owned, line: &str, ties: &[&str]) {
    let expected = format!("not back: {}", ties.join(", "));
    wait_until(PATIENCE, &expected, || match node.ask(line) {
        Err(error) if error == expected => Ok(()),
        other => Err(format!("{other:?}")),
    });
}

#[tokio::test(flavor = "multi_thread")]
async fn after_each_fault_a_killed_client_is_missed_until_it_returns() {
    for is_grpc in [true, false] {
        let mut nodes = Owned::several::<1>();
        let connect = async |node: &Owned| {
            if is_grpc { Box::new(over_grpc(node).await) as Box<dyn Send> } else { Box::new(over_http(node)) }
        };
        nodes[0].register("10.0.0.2");
        nodes[0].address.change("POST", "/v1/ns/instance?serviceName=p&ip=127.0.0.1&port=80&ephemeral=false");
        let mut client = connect(&nodes[0]).await;
        for fault in ["restart", "hang", "slow 100", "cut", "fail"] {
            let line = awaiting(&mut nodes[0]);
            if fault == "restart" {
                Owned::restart(&mut nodes, &[]);
                drop(client);
            } else {
                nodes[0].tell(fault);
                // Requests that wait through a hang say nothing about the time after it.
                drop((client, (fault == "hang" && !is_grpc).then(|| over_http(&nodes[0]))));
                nodes[0].tell("heal");
            }
            await_missing(&mut nodes[0], &line, &TIES);
            client = connect(&nodes[0]).await;
            nodes[0].until(&line);
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_surviving_connection_counts_when_it_is_heard_and_has_the_latest_text() {
    let mut node = Owned::start(&[]);
    let mut client = over_grpc(&node).await;
    client.next_of("NotifySubscriberRequest").await;
    let line = awaiting(&mut node);
    node.tell("hang");
    node.tell(r#"publish {"dataId":"a","group":"G","content":"new"}"#);
    assert!(node.ask(&line).unwrap_err().ends_with("until `heal`"));
    node.tell("heal");
    await_missing(&mut node, &line, &TIES);
    client.next_of("ClientDetectionRequest").await;
    await_missing(&mut node, &line, &["a listener of a in the group G (it has an old text)"]);
    client.succeed("ConfigQueryRequest", json!({"dataId": "a", "group": "G"})).await;
    assert_eq!(node.tell(&line)["back"], json!([TIES[2], TIES[1], TIES[0]]));
}

#[tokio::test(flavor = "multi_thread")]
async fn each_tie_has_to_come_back_by_itself() {
    let mut nodes = Owned::several::<1>();
    let _requests = over_http(&nodes[0]);
    let line = awaiting(&mut nodes[0]);
    Owned::restart(&mut nodes, &[]);
    let [node] = &mut nodes;
    node.address.change("PUT", &format!("/v1/ns/instance?{INSTANCE}&weight=2"));
    await_missing(node, &line, &TIES);
    node.address.change("PUT", &format!("/v1/ns/instance/beat?{INSTANCE}"));
    await_missing(node, &line, &TIES[1..]);
    let mut client = Client::connect(node.grpc_port).await;
    client.subscribe("s").await;
    await_missing(node, &line, &TIES[2..]);
    for (role, name, expected) in [("provider", "s", false), ("subscriber", "s", true), ("listener", "a", false)] {
        let answer = node.tell(&format!(r#"connected {{"role":"{role}","name":"{name}","group":"G"}}"#));
        assert_eq!(answer["connected"], expected, "{role}");
    }
    client.succeed("ConfigBatchListenRequest", listening()).await;
    node.tell(&line);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_provider_that_has_crashed_just_before_the_fault_is_missed() {
    let mut nodes = Owned::several::<1>();
    let client = over_grpc(&nodes[0]).await;
    let line = awaiting(&mut nodes[0]);
    drop(client);
    await_missing(&mut nodes[0], &line, &TIES);
    let line = format!("recovered {}", nodes[0].tell("ties"));
    Owned::restart(&mut nodes, &[]);
    await_missing(&mut nodes[0], &line, &TIES[..1]);
}

/// Registers the instance of [`TIES`] with one `field` of its own, and returns the connection that keeps it.
async fn register_with(node: &Owned, is_grpc: bool, (field, value): (&str, Value)) -> Option<Client> {
    if !is_grpc {
        node.address.change("POST", &format!("/v1/ns/instance?{INSTANCE}&{field}={value}"));
        return None;
    }
    let mut client = Client::connect(node.grpc_port).await;
    client.register_with("s", json!({"ip": "10.0.0.1", "port": 80, field: value})).await;
    Some(client)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_usable_instance_has_to_be_usable_again() {
    let sound = || ("weight", json!(2));
    let defects = [
        (("enabled", json!(false)), "it is disabled"),
        (("healthy", json!(false)), "it is unhealthy"),
        (("weight", json!(0)), "it has weight 0"),
    ];
    for is_grpc in [true, false] {
        let mut nodes = Owned::several::<1>();
        let mut _client = register_with(&nodes[0], is_grpc, sound()).await;
        for (defect, lack) in defects.clone() {
            let line = format!("recovered {}", nodes[0].tell("ties"));
            // A registration over HTTP doesn't change the health of a known instance.
            Owned::restart(&mut nodes, if is_grpc { &[] } else { &["--forget-instances"] });
            _client = register_with(&nodes[0], is_grpc, defect).await;
            assert_eq!(nodes[0].ask(&line).unwrap_err(), format!("not back: {} ({lack})", TIES[0]));
            // What was unusable before a fault may come back like that.
            let later = format!("recovered {}", nodes[0].tell("ties"));
            nodes[0].tell(&later);
            _client = register_with(&nodes[0], is_grpc, sound()).await;
            if !is_grpc {
                nodes[0].address.change("PUT", &format!("/v1/ns/instance/beat?{INSTANCE}"));
            }
            nodes[0].until(&line);
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_test_may_take_the_instance_offline_on_any_member() {
    for is_grpc in [true, false] {
        let mut nodes = Owned::several::<3>();
        let all_ties = |nodes: &mut [Owned; 3]| -> Vec<Value> {
            nodes.iter_mut().flat_map(|node| node.tell("ties")["ties"].as_array().unwrap().clone()).collect()
        };
        let await_usable = |nodes: &mut [Owned; 3], count: usize| {
            let line = format!(r#"expect {{"service":"s","group":"G","count":{count}}}"#);
            nodes.iter_mut().for_each(|node| node.until(&line));
        };
        let _first = register_with(&nodes[0], is_grpc, ("weight", json!(2))).await;
        await_usable(&mut nodes, 1);
        let before = all_ties(&mut nodes);
        nodes[1].address.change("PATCH", &format!("/v1/ns/instance?{INSTANCE}&enabled=false"));
        await_usable(&mut nodes, 0);
        let line = format!("recovered {}", json!({"ties": before, "elsewhere": all_ties(&mut nodes)}));
        nodes.iter_mut().for_each(|node| drop(node.tell(&line)));

        let _second = register_with(&nodes[2], is_grpc, ("weight", json!(0))).await;
        wait_until(PATIENCE, "the lack on all members", || {
            let line = format!("recovered {}", json!({"ties": before, "elsewhere": all_ties(&mut nodes)}));
            let answers = nodes.each_mut().map(|node| node.ask(&line));
            let is_named = |answer: &Result<_, String>| answer.as_ref().is_err_and(|error| error.contains("weight 0"));
            if answers.iter().all(is_named) { Ok(()) } else { Err(format!("{answers:?}")) }
        });
    }
}
