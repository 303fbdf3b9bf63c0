//! Registrations of clients, and what happens to them when connections end and clients return (`spec/grpc.md` 5.1 and
//! 12).

use std::net::TcpListener;
use std::time::{Duration, Instant};

use serde_json::{Value, json};
use socket2::{Domain, Socket, Type};
use tokio::time::sleep;

use super::Node;
use super::client::{Client, addresses, batch_request, instance_request};
use crate::disk_full::{SmallDisk, Writer, write_until_refused};

/// Longer than the time for which an instance of a Java client waits for the return of its client.
const LONGEST_WAIT: Duration = Duration::from_secs(18);

fn instances(ips: &[&str]) -> Vec<Value> {
    ips.iter().map(|ip| json!({"ip": ip, "port": 80})).collect()
}

#[tokio::test]
async fn a_batch_replaces_all_earlier_instances_of_the_client() {
    let node = Node::start();
    let (mut client, mut other) = (Client::connect(node.port).await, Client::connect(node.port).await);
    let mut subscriber = Client::connect(node.port).await;
    other.register("s", "10.0.0.9").await;
    client.register("s", "10.0.0.1").await;
    subscriber.subscribe("s").await;
    let batches: [&[&str]; 4] =
        [&["10.0.0.1", "10.0.0.2"], &["10.0.0.1", "10.0.0.2", "10.0.0.3"], &["10.0.0.1", "10.0.0.4"], &["10.0.0.1"]];
    for batch in batches {
        client.register_batch("s", &instances(batch)).await;
        assert_eq!(client.list("s").await, [batch, &["10.0.0.9"]].concat());
        let (_, pushed) = subscriber.next().await;
        assert!(addresses(&pushed).contains(&"10.0.0.1".to_owned()), "it was in all batches: {pushed}");
    }
    client.register_batch("s", &[]).await;
    assert_eq!(client.list("s").await, ["10.0.0.9"], "an empty batch removes all instances of the client");

    client.register_batch("s", &instances(&["10.0.0.1", "10.0.0.2"])).await;
    client.register("s", "10.0.0.5").await;
    assert_eq!(client.list("s").await, ["10.0.0.5", "10.0.0.9"], "a single registration replaces a batch too");
    client.register_batch("s", &instances(&["10.0.0.1", "10.0.0.2"])).await;
    client.deregister("s", "10.0.0.1").await;
    assert_eq!(client.list("s").await, ["10.0.0.9"]);
}

#[tokio::test]
async fn a_refused_batch_changes_nothing() {
    let node = Node::start();
    let mut client = Client::connect(node.port).await;
    client.register_batch("s", &instances(&["10.0.0.1", "10.0.0.2"])).await;
    let (good, bad) = (json!({"ip": "10.0.0.3"}), json!({"ip": ""}));
    let mut other_type = batch_request("s", &[]);
    other_type["type"] = json!("registerInstance");
    for request in [batch_request("s", &[good.clone(), bad]), batch_request("s", &vec![good; 100_000]), other_type] {
        assert_eq!(client.fail("BatchInstanceRequest", request).await, 400);
    }
    assert_eq!(client.list("s").await, ["10.0.0.1", "10.0.0.2"]);
}

/// A firewall may drop all packets that come from the node. Attempts to connect then get no answer.
#[tokio::test]
async fn a_batch_of_instances_behind_a_firewall_is_registered_in_time() {
    let node = Node::start();
    // As soon as its queue is full, this socket doesn't answer either.
    let socket = Socket::new(Domain::IPV4, Type::STREAM, None).unwrap();
    socket.bind(&std::net::SocketAddr::from(([127, 0, 0, 1], 0)).into()).unwrap();
    socket.listen(0).unwrap();
    let address = socket.local_addr().unwrap().as_socket().unwrap();
    let mut queue = Vec::new();
    while let Ok(stream) = std::net::TcpStream::connect_timeout(&address, Duration::from_millis(300)) {
        queue.push(stream);
    }
    let instance = |number| json!({"ip": "127.0.0.1", "port": address.port(), "clusterName": format!("c{number}")});
    let mut client = Client::connect(node.port).await;
    let begin = Instant::now();
    client.register_batch("s", &(0..100).map(instance).collect::<Vec<_>>()).await;
    assert!(begin.elapsed() < Duration::from_secs(3), "clients wait 3 s, but it took {:?}", begin.elapsed());
    assert_eq!(client.list("s").await.len(), 100);
}

#[tokio::test]
async fn an_instance_waits_for_the_return_of_its_client() {
    let node = Node::start();
    let mut new = Client::connect(node.port).await;
    Client::connect(node.port).await.register("s", "10.0.0.1").await;
    sleep(Duration::from_secs(2)).await;
    assert_eq!(node.http_list("s"), ["10.0.0.1"]);
    new.deregister("s", "10.0.0.1").await;
    assert_eq!(node.http_list("s"), [""; 0], "a client may end before it has registered everything again");
    Client::connect(node.port).await.register("s", "10.0.0.1").await;
    let waited = node.wait_for_list("s", &[]).await;
    assert!(waited > Duration::from_secs(9), "it was removed after {waited:?}");
}

/// Clients connect again before the node notices that their old connections have ended.
#[tokio::test]
async fn the_late_end_of_an_old_connection_does_no_harm() {
    let node = Node::start();
    let (mut old, mut new) = (Client::connect(node.port).await, Client::connect(node.port).await);
    old.register("s", "10.0.0.1").await;
    old.register_batch("t", &instances(&["10.0.0.1", "10.0.0.2"])).await;
    new.register("s", "10.0.0.1").await;
    new.register_batch("t", &instances(&["10.0.0.1", "10.0.0.2"])).await;
    old.deregister("s", "10.0.0.1").await;
    drop(old);
    let begin = Instant::now();
    while begin.elapsed() < LONGEST_WAIT {
        new.succeed("HealthCheckRequest", json!({})).await;
        assert_eq!((node.http_list("s").len(), node.http_list("t").len()), (1, 2), "after {:?}", begin.elapsed());
        sleep(Duration::from_millis(200)).await;
    }
}

/// The node removes the instances of a lost connection while their client registers them again, one by one. Every
/// instance must be there after its registration was acknowledged.
#[tokio::test]
async fn a_client_may_return_at_the_moment_when_its_instance_is_removed() {
    const SERVICES: u32 = 200;
    let node = Node::start();
    let mut old = Client::connect(node.port).await;
    for number in 0..SERVICES {
        old.register(&format!("s{number}"), "10.0.0.1").await;
    }
    drop(old);
    let lost = Instant::now();
    let mut new = Client::connect(node.port).await;
    let (first, last) = (Duration::from_secs(8), LONGEST_WAIT);
    for number in 0..SERVICES {
        let moment = first + (last - first) * number / SERVICES;
        sleep(moment.saturating_sub(lost.elapsed())).await;
        new.register(&format!("s{number}"), "10.0.0.1").await;
    }
    for _ in 0..10 {
        for number in 0..SERVICES {
            assert_eq!(new.list(&format!("s{number}")).await, ["10.0.0.1"], "service {number}");
        }
        sleep(Duration::from_millis(300)).await;
    }
}

#[tokio::test]
async fn an_instance_whose_process_has_ended_is_removed_at_once() {
    let node = Node::start();
    let listener = TcpListener::bind(("127.0.0.1", crate::server::free_port())).unwrap();
    let address = listener.local_addr().unwrap();
    let instance = json!({"ip": "127.0.0.1", "port": address.port()});
    let mut provider = Client::connect(node.port).await;
    provider.register_with("s", instance.clone()).await;
    drop(provider);
    sleep(Duration::from_secs(1)).await;
    assert_eq!(node.http_list("s").len(), 1, "its process lives, so the client will return");
    let mut provider = Client::connect(node.port).await;
    provider.register_with("s", instance).await;
    drop(listener);
    drop(provider);
    let waited = node.wait_for_list("s", &[]).await;
    assert!(waited < Duration::from_secs(3), "it was removed after {waited:?}");
}

#[tokio::test]
async fn persistent_instances_belong_to_no_connection() {
    let node = Node::start();
    let mut client = Client::connect(node.port).await;
    let request = |action| instance_request(action, "p", json!({"ip": "10.0.0.1", "port": 80, "ephemeral": false}));
    client.succeed("PersistentInstanceRequest", request("registerInstance")).await;
    let detail = node.http("GET", "instance/list?serviceName=G@@p");
    assert_eq!(detail["hosts"][0]["ephemeral"], false);
    let mut other = Client::connect(node.port).await;
    other.succeed("PersistentInstanceRequest", request("deregisterInstance")).await;
    assert_eq!(other.list("p").await, [""; 0]);
}

#[tokio::test]
async fn a_deregistration_needs_no_cluster() {
    let node = Node::start();
    for (kind, ephemeral) in [("PersistentInstanceRequest", false), ("InstanceRequest", true)] {
        let request = |action, cluster| {
            let instance = json!({"ip": "127.0.0.2", "port": 80, "ephemeral": ephemeral, "clusterName": cluster});
            instance_request(action, "p", instance)
        };
        let mut client = Client::connect(node.port).await;
        client.succeed(kind, request("registerInstance", "east")).await;
        drop(client);
        let mut returned = Client::connect(node.port).await;
        assert_eq!(returned.list("p").await.len(), 1);
        // The node may not have seen the end of the first connection yet.
        for _ in 0..100 {
            returned.succeed(kind, request("deregisterInstance", "DEFAULT")).await;
            if returned.list("p").await.is_empty() {
                break;
            }
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
        assert_eq!(returned.list("p").await, [""; 0], "{kind}");
    }
}

#[tokio::test]
async fn a_removal_that_has_failed_can_be_repeated() {
    let Some(small) = SmallDisk::for_test(16, "the test of a removal on a full disk") else { return };
    let data = small.path().join("data");
    let mut node = Node::stopped("");
    node.server.set_variable("NACRE_DATA_DIR", data.to_str().unwrap());
    node.server.restart();
    let mut client = Client::connect(node.port).await;
    client.register("s", "10.0.0.1").await;
    small.fill();
    let mut http = node.server.client();
    let writing = tokio::task::spawn_blocking(move || write_until_refused(&mut Writer::default(), &mut http));
    while !writing.is_finished() {
        client.succeed("HealthCheckRequest", json!({})).await;
        sleep(Duration::from_millis(100)).await;
    }
    let request = instance_request("deregisterInstance", "s", json!({"ip": "10.0.0.1", "port": 80}));
    assert_eq!(client.fail("InstanceRequest", request.clone()).await, 500);
    assert_eq!(client.list("s").await, ["10.0.0.1"]);
    small.empty();
    while client.request("InstanceRequest", request.clone()).await.0 == "ErrorResponse" {
        sleep(Duration::from_millis(100)).await;
    }
    assert_eq!(client.list("s").await, [""; 0]);
}
