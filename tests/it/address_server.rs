//! Tests of a cluster whose nodes learn their members from an address server.

use std::net::SocketAddr;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use serde_json::json;

use crate::cluster::trio::{self, Trio, states};
use crate::receiver::{CLOSE, reply, serve};
use crate::requests::Requests;
use crate::server::Server;
use crate::wait::{wait_for_count, wait_for_value};

/// Nodes ask the address server every 5 s, so a new list must take effect within this time.
const HEARD: Duration = Duration::from_secs(20);

/// A simulated address server. It gives the same answer to every request until a test changes the answer.
struct AddressServer {
    address: SocketAddr,
    answer: Arc<Mutex<(u16, String)>>,
    asked: Arc<Mutex<Vec<String>>>,
}

impl AddressServer {
    fn start(list: &str) -> Self {
        let answer = Arc::new(Mutex::new((200_u16, list.to_owned())));
        let asked = Arc::new(Mutex::new(Vec::new()));
        let (given, heads) = (Arc::clone(&answer), Arc::clone(&asked));
        let address = serve(move |request| {
            heads.lock().expect("a lock").push(request.head.clone());
            let (status, text) = given.lock().expect("a lock").clone();
            Some(reply(status, CLOSE, &text))
        });
        Self { address, answer, asked }
    }

    fn set(&self, status: u16, text: &str) {
        *self.answer.lock().expect("a lock") = (status, text.to_owned());
    }

    fn properties(&self) -> String {
        format!(
            "nacos.core.member.lookup.type=address-server\naddress.server.domain=127.0.0.1\naddress.server.port={}\n",
            self.address.port()
        )
    }
}

fn names(server: SocketAddr) -> Vec<String> {
    states(server).unwrap_or_default().into_iter().map(|(address, _)| address).collect()
}

fn wait_for_names(server: SocketAddr, wanted: &[String]) {
    wait_for_value(HEARD, &format!("the members of {server}"), wanted, || names(server));
}

#[test]
fn three_nodes_find_each_other_through_an_address_server() {
    let source = AddressServer::start("");
    let trio = Trio::stopped(&source.properties());
    for server in &trio.servers {
        std::fs::remove_file(server.home().join("conf/cluster.conf")).expect("no other list");
    }
    let addresses = trio.addresses();
    source.set(200, &format!("# all of us\n{}", trio::conf(&addresses)));
    let mut trio = trio.started();
    let asked = source.asked.lock().expect("a lock").first().cloned().expect("it was asked");
    assert!(asked.starts_with("GET /nacos/serverlist HTTP/1.1\r\n"), "{asked}");
    // Without the address server, a node starts with the last list that it has received.
    source.set(500, "");
    assert!(trio.servers[2].term().success());
    trio.start_again(&[2]);
    trio.servers[2].wait_for_output("starts with the last known list of members");
    // The address server removes one member. After that it gives only invalid answers, which must not change anything.
    let two: Vec<String> = addresses[..2].iter().map(SocketAddr::to_string).collect();
    source.set(200, &two.join("\n"));
    wait_for_names(addresses[0], &two);
    for (status, text) in [(200, ""), (500, "127.0.0.1:1"), (200, "127.0.0.1:x")] {
        source.set(status, text);
        let before = source.asked.lock().expect("a lock").len();
        wait_for_count(HEARD, "all have asked again", before + 5, || source.asked.lock().expect("a lock").len());
        assert_eq!(names(addresses[0]), two, "after {status} {text}");
    }
    let log = trio.servers[0].whole_log();
    for fault in ["the address server names no members now", "serverlist line 1: 127.0.0.1:x must"] {
        assert_eq!(log.matches(fault).count(), 1, "{fault} in {log}");
    }
}

#[test]
fn an_operator_switches_between_the_file_and_the_address_server() {
    let source = AddressServer::start("");
    let mut server = Server::prepared(&[], &source.properties().replace("address-server", "file"));
    let own = server.address().to_string();
    let with = |other: &str| {
        let mut names = vec![own.clone(), other.to_owned()];
        names.sort();
        names
    };
    std::fs::write(server.home().join("conf/cluster.conf"), with("127.0.0.1:1").join("\n")).expect("a file of members");
    server.spawn();
    wait_for_names(server.address(), &with("127.0.0.1:1"));
    let switch = |to: &str| server.ask("POST", &format!("/v1/core/cluster/switch/lookup?type={to}")).json();
    let done = json!({"code": 200, "message": null, "data": null});
    let refusal = switch("address-server");
    let message = refusal["message"].as_str().unwrap_or_default();
    assert!(refusal["code"] == 500 && message.ends_with("serverlist names no members"), "{refusal}");
    assert_eq!(names(server.address()), with("127.0.0.1:1"));
    source.set(200, &with("127.0.0.1:2").join(","));
    assert_eq!(switch("address-server"), done);
    assert_eq!(names(server.address()), with("127.0.0.1:2"));
    // The node keeps asking the address server and ignores changes of the file.
    std::fs::write(server.home().join("conf/cluster.conf"), with("127.0.0.1:4").join("\n")).expect("a file of members");
    source.set(200, &with("127.0.0.1:3").join(","));
    wait_for_names(server.address(), &with("127.0.0.1:3"));
    assert_eq!(switch("file"), done);
    assert_eq!(names(server.address()), with("127.0.0.1:4"));
    assert_eq!(switch("file"), done);
}
