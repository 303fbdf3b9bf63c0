//! A node that may only open few files.

use std::net::{Ipv4Addr, SocketAddr, TcpListener};
use std::process::Command;
use std::time::Duration;

use serde_json::json;
use tokio::net::{TcpSocket, TcpStream};
use tokio::time::sleep;

use super::client::Client;
use super::{Node, query};
use crate::abilities::{lacks_loopback_network, lacks_prlimit};
use crate::program::succeed;

#[tokio::test]
async fn leaked_connections_on_either_port_shut_nobody_out() {
    if lacks_prlimit() || lacks_loopback_network() {
        return;
    }
    let mut node = Node::stopped("nacre.http.head-timeout-ms=60000\n");
    node.server.move_to(Ipv4Addr::LOCALHOST, &["prlimit", "--nofile=256"]);
    node.server.restart();
    node.server.wait_for_output("keeps at most 128 connections open");
    let (mut early, mut leaked) = (Client::connect_lively(node.port).await, Vec::new());
    for port in [node.server.address().port(), node.port] {
        for _ in 0..260 {
            let socket = TcpSocket::new_v4().unwrap();
            socket.bind(SocketAddr::from(([127, 0, 0, 9], 0))).unwrap();
            leaked.push(socket.connect((Ipv4Addr::LOCALHOST, port).into()).await.unwrap());
        }
        node.http("POST", "instance?serviceName=G@@s&ip=10.0.0.1&port=80");
        assert_eq!(Client::connect(node.port).await.list("s").await, ["10.0.0.1"]);
        assert_eq!(early.list("s").await, ["10.0.0.1"]);
    }
    assert!(!node.server.whole_log().contains("Too many open files"), "{}", node.server.log());
}

#[tokio::test]
async fn a_node_without_any_free_file_blames_no_instance() {
    if lacks_prlimit() {
        return;
    }
    let node = Node::start();
    let database = TcpListener::bind("127.0.0.1:0").unwrap();
    let port = database.local_addr().unwrap().port();
    let mut consumer = Client::connect_lively(node.port).await;
    node.http("POST", &format!("instance?serviceName=G@@s&ip=localhost&port={port}&ephemeral=false"));
    node.http("POST", "instance?serviceName=G@@s&ip=10.0.0.1&port=80");
    let limit = |files| succeed(Command::new("prlimit").args(["--pid", &node.server.pid().to_string(), files]));
    limit("--nofile=3:");
    let _beat = TcpStream::connect(node.server.address()).await.unwrap();
    // That is longer than the timeout for beats, and than three checks.
    sleep(Duration::from_secs(22)).await;
    let hosts = consumer.succeed("ServiceQueryRequest", query("s")).await["serviceInfo"]["hosts"].take();
    assert_eq!([&hosts[0]["healthy"], &hosts[1]["healthy"]], [&json!(true); 2], "{hosts}");
    limit("--nofile=1024:");
    assert_eq!(node.http("PUT", "instance/beat?serviceName=G@@s&ip=10.0.0.1&port=80")["code"], 10200);
}
