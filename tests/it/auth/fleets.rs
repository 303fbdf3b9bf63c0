//! Tests of many clients that log in at the same moment, as after a restart.

use std::collections::BTreeMap;
use std::net::{Ipv4Addr, SocketAddr};

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpSocket;
use tokio::task::JoinSet;

use super::Site;
use crate::abilities::lacks_loopback_network;
use crate::requests::Requests;

/// This is several times what the queue of logins holds.
const CLIENTS: u16 = 300;

fn address(number: u16) -> Ipv4Addr {
    let [high, low] = number.to_be_bytes();
    Ipv4Addr::new(127, 7, high, low)
}

/// Sends the request from the addresses of all clients at once, and counts the answers by their status.
async fn all_at_once(node: SocketAddr, request: &str) -> BTreeMap<String, u16> {
    let mut connections = Vec::new();
    for number in 1..=CLIENTS {
        let socket = TcpSocket::new_v4().unwrap();
        socket.bind((address(number), 0).into()).unwrap();
        connections.push(socket.connect(node).await.unwrap());
    }
    let mut calls = JoinSet::new();
    for mut connection in connections {
        let head = format!("{request} HTTP/1.1\r\nHost: {node}\r\nContent-Length: 0\r\nConnection: close\r\n\r\n");
        calls.spawn(async move {
            let mut answer = String::new();
            connection.write_all(head.as_bytes()).await.unwrap();
            connection.read_to_string(&mut answer).await.unwrap();
            answer.split(' ').nth(1).unwrap().to_owned()
        });
    }
    let mut counts = BTreeMap::new();
    calls.join_all().await.into_iter().for_each(|status| *counts.entry(status).or_default() += 1);
    counts
}

#[tokio::test]
async fn equal_logins_share_one_check_and_leave_one_line_each() {
    if lacks_loopback_network() {
        return;
    }
    let mut site = Site::start();
    site.user("shop", "river-lamp-seven", &[("*", "rw")]);
    for (request, status) in [
        ("POST /nacos/v1/auth/login?username=shop&password=outdated", "403"),
        ("GET /nacos/v1/ns/instance/list?serviceName=s&username=shop&password=river-lamp-seven", "200"),
        ("POST /nacos/v1/auth/login?username=shop&password=river-lamp-seven", "200"),
    ] {
        site.server.crash();
        for _ in 0..2 {
            assert_eq!(all_at_once(site.server.address(), request).await, [(status.to_owned(), CLIENTS)].into());
        }
    }
    site.log_in("nacos", "nacos");
    assert!(site.server.term().success());
    let log = site.server.whole_log();
    let last_run = log.rsplit("this is nacre").next().unwrap();
    let count = |parts: [&str; 2]| last_run.lines().filter(|line| parts.iter().all(|part| line.contains(part))).count();
    assert_eq!(count(["a user has logged in", "address=127.7."]), usize::from(CLIENTS), "{last_run}");
    assert_eq!(count(["an admin has logged in", "address=127.0.0.1"]), 1, "{last_run}");
}
