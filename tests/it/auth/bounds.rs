//! Tests that the list of allowed networks stays in force, whatever else is set or sent.

use std::collections::BTreeSet;
use std::time::Duration;

use serde_json::json;

use super::Site;
use super::callers::{OTHER_MACHINE, connect};
use crate::abilities::lacks_loopback_network;
use crate::client::{Client, encode};
use crate::requests::{Pairs, Requests};
use crate::server::Server;
use crate::wait::wait_for_part;

const PATIENCE: Duration = Duration::from_secs(30);
const ADMIN: &str = "nacre.auth.admin.password=nacos\n";
const ELSEWHERE: &str = "nacre.auth.anonymous-from=192.0.2.0/24\n";
const PEOPLE: &str = "nacos.core.auth.console.enabled=true\nnacos.core.auth.admin.enabled=true\n";
/// Each answer with data has this word.
const DATA: &str = "sesame";
const READ: &str = "/v1/cs/configs?dataId=a.yaml&group=G";
/// One route of applications, one of the admin API, and one page.
const TARGETS: [&str; 3] = [READ, "/v3/admin/cs/config?dataId=a.yaml&groupName=G", "/services"];
const HEADERS: [&Pairs<'_>; 9] = [
    &[],
    &[("X-Forwarded-For", "192.0.2.7")],
    &[("X-Forwarded-For", "127.0.0.1")],
    &[("X-Forwarded-For", "198.51.100.7")],
    &[("X-Real-IP", "192.0.2.7")],
    &[("Forwarded", "for=192.0.2.7")],
    &[("User-Agent", "Nacos-Server")],
    &[("Nacre-Console", "1")],
    &[("User-Agent", "Mozilla/5.0"), ("Host", "news.example")],
];

fn other(server: &Server) -> Client {
    Client::at(OTHER_MACHINE, server.address())
}

/// Starts a node with data and logins for people. Returns it with its port for gRPC.
fn site(properties: &str) -> (Site, u16) {
    let (server, port) = Server::with_grpc(&[], &format!("{ADMIN}{PEOPLE}{properties}"));
    server.publish("a.yaml", DATA);
    server.register(DATA, "127.0.0.1", 1, "ephemeral=false");
    (Site::of(server), port)
}

/// A request that has got data: its machine, its token, its target, and the index of its headers.
type Reach = BTreeSet<(&'static str, Option<String>, &'static str, usize)>;

async fn reach(server: &Server, grpc_port: u16, token: &str) -> Reach {
    let mut reached = Reach::new();
    for token in [None, Some(token.to_owned())] {
        for (index, headers) in HEADERS.into_iter().enumerate() {
            for (machine, mut client) in [("own", server.client()), ("other", other(server))] {
                let bearer = token.iter().map(|token| format!("Bearer {token}")).collect::<String>();
                let headers = [headers, &[("Authorization", &bearer)]].concat();
                let has_data = |target: &&str| client.ask_with("GET", target, &headers).text().contains(DATA);
                reached.extend(TARGETS.into_iter().filter(has_data).map(|one| (machine, token.clone(), one, index)));
            }
            let mut client = connect(grpc_port).await;
            token.iter().for_each(|token| client.log_in(token));
            headers.iter().for_each(|(name, value)| client.add_header(name, value));
            let (_, answer) = client.request("ConfigQueryRequest", json!({"dataId": "a.yaml", "group": "G"})).await;
            if answer["content"] == DATA {
                reached.insert(("other", token.clone(), "gRPC", index));
            }
        }
    }
    reached
}

#[tokio::test(flavor = "multi_thread")]
async fn no_added_protection_and_no_header_lets_a_further_caller_in() {
    if lacks_loopback_network() {
        return;
    }
    let (site, port) = site("");
    let token = site.user("nobody", "staple-tape-window", &[]);
    let mut server = site.server;
    let mut random = fastrand::Rng::with_seed(208);
    for networks in ["192.0.2.0/24", "127.0.0.6", "::/0", "0.0.0.0/0", "192.0.2.0/24,::/0"] {
        let list = format!("nacre.auth.anonymous-from={networks}");
        let mut steps = vec![
            "nacos.core.auth.console.enabled=true",
            "nacos.core.auth.admin.enabled=true",
            "nacre.http.allowed-hosts=nacre.example",
        ];
        // A list protects a node that serves everybody, and opens one that no setting has decided about.
        let (first, second) = ("nacos.core.auth.enabled=false", &*list);
        let is_open = random.bool();
        steps.push(if is_open { second } else { first });
        random.shuffle(&mut steps);
        steps.push("nacos.core.auth.enabled=true");
        let proxies = random.choice(["", "127.0.0.1", "127.0.0.6"]).unwrap();
        // Only an explicit `false` ends the logins of the previous round.
        server.configure(first);
        server.term_and_restart();
        let mut settings = format!("{ADMIN}nacre.trusted-proxies={proxies}\n");
        let mut before: Option<Reach> = None;
        for step in [if is_open { first } else { second }].into_iter().chain(steps) {
            settings += &format!("{step}\n");
            server.configure(&settings);
            server.term_and_restart();
            let now = reach(&server, port, &token).await;
            let gained: Vec<_> = before.iter().flat_map(|before| now.difference(before)).collect();
            assert!(gained.is_empty(), "{gained:?} with\n{settings}");
            for (machine, token, target, headers) in now.iter().filter(|_| proxies != "127.0.0.6") {
                let is_by_header = *machine == "other" && !now.contains(&(machine, token.clone(), target, 0));
                assert!(!is_by_header, "{target} by {:?} with\n{settings}", HEADERS[*headers]);
            }
            assert!(before.is_some() || now.contains(&("own", None, READ, 0)), "{settings}");
            before = Some(now);
        }
        assert_eq!(before, Some(Reach::new()), "{settings}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_machine_outside_of_the_list_can_log_in_and_needs_a_permission() {
    if lacks_loopback_network() {
        return;
    }
    let (site, port) = site(ELSEWHERE);
    site.user("shop", "staple-tape-window", &[(":G:*", "r")]);
    let mut far = other(&site.server);
    far.fetch(READ).expect_refusal(403, "nacre.auth.anonymous-from only lets 192.0.2.0/24 call without a login");
    wait_for_part(PATIENCE, "nacre refuses 127.0.0.6", || site.manage("GET", "/v1/status").text());
    assert_eq!([far.ask_for_token("unknown", "pw").status, site.ask_for_token("unknown", "pw").status], [403, 200]);
    let token = far.log_in("shop", "staple-tape-window");
    assert_eq!(far.fetch(&format!("{READ}&accessToken={token}")).text(), DATA);
    assert_eq!(far.ask("DELETE", &format!("{READ}&accessToken={token}")).status, 403);

    let mut client = connect(port).await;
    assert_eq!(client.fail("ServiceQueryRequest", json!({"serviceName": "s", "groupName": "G"})).await, 403);
    client.log_in(&token);
    client.subscribe("s").await;
    site.register("G@@s", "127.0.0.1", 1, "");
    assert_eq!(client.next_list_not_of_size(0).await.len(), 1);
    site.manage("DELETE", "/v1/auth/roles?role=shop&username=shop");
    site.register("G@@s", "127.0.0.2", 1, "");
    while let Some((kind, content)) = client.next_within(Duration::from_millis(700)).await {
        assert!(!content.to_string().contains("127.0.0.2"), "{kind} {content}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_reloaded_list_ends_the_pushes_to_a_machine_without_a_login() {
    if lacks_loopback_network() {
        return;
    }
    let (site, port) = site("");
    let mut client = connect(port).await;
    client.subscribe("s").await;
    site.server.reconfigure(&format!("{ADMIN}{PEOPLE}{ELSEWHERE}"));
    wait_for_part(PATIENCE, "nacre refuses", || other(&site.server).fetch(READ).text());
    site.register("G@@s", "127.0.0.1", 1, "");
    while let Some((kind, content)) = client.receive().await {
        assert!(!content.to_string().contains("127.0.0.1"), "{kind} {content}");
    }
}

#[test]
fn a_member_that_checks_no_peers_lets_no_other_machine_in_as_one() {
    if lacks_loopback_network() {
        return;
    }
    let members = "nacos.member.list=127.0.0.1:1,127.0.0.1:2\nnacre.cluster.check-peers=false\n";
    let mut server = Server::prepared(&[], &format!("{members}{ELSEWHERE}"));
    server.restart_without_peers();
    for target in [READ, "/v1/ns/distro/datums"] {
        let answer = other(&server).ask_with("GET", target, &[("User-Agent", "Nacos-Server")]);
        answer.expect_refusal(403, "nacre refuses 127.0.0.6");
    }
}

#[test]
fn a_long_poll_tells_a_machine_nothing_after_a_reload_has_shut_it_out() {
    if lacks_loopback_network() {
        return;
    }
    let server = Server::configured(&[], "nacos.core.auth.enabled=false");
    let mut far = other(&server);
    let target = format!("/v1/cs/configs/listener?Listening-Configs={}", encode("a.yaml\u{2}G\u{2}\u{1}"));
    let poll = std::thread::spawn(move || far.ask_with("POST", &target, &[("Long-Pulling-Timeout", "30000")]));
    wait_for_part(PATIENCE, "127.0.0.6", || server.fetch("/v1/cs/configs/listener?dataId=a.yaml&group=G").text());
    server.reconfigure(ELSEWHERE);
    wait_for_part(PATIENCE, "nacre refuses", || other(&server).fetch(READ).text());
    server.publish("a.yaml", DATA);
    poll.join().unwrap().expect_refusal(403, "nacre refuses 127.0.0.6");
}
