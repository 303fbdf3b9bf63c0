//! Tests of a node for which no setting says who may call, and of what another machine may aim a health check at.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::time::{Duration, Instant};

use serde_json::json;

use super::{PROPERTIES, Site};
use crate::abilities::lacks_loopback_network;
use crate::client::Client;
use crate::grpc::client::Client as GrpcClient;
use crate::push::{JAVA, Subscriber};
use crate::requests::{Pairs, Requests, instance_target};
use crate::server::Server;
use crate::wait::{require, wait_for_value, wait_until};

/// Istio delivers other machines from this address, so a node doesn't take it for its own.
pub(super) const OTHER_MACHINE: IpAddr = IpAddr::V4(Ipv4Addr::new(127, 0, 0, 6));
const PATIENCE: Duration = Duration::from_secs(30);
const LIST: &str = "/v1/ns/instance/list?serviceName=s";
const EVERYBODY: &str = "nacos.core.auth.enabled=false\n";

/// Connects to a port for gRPC from the other machine.
pub(super) async fn connect(port: u16) -> GrpcClient {
    connect_as(port, "Nacos-Java-Client:v2.5.1").await
}

async fn connect_as(port: u16, version: &str) -> GrpcClient {
    let stream = Client::at(OTHER_MACHINE, SocketAddr::from(([127, 0, 0, 1], port))).connect().unwrap();
    stream.set_nonblocking(true).unwrap();
    let mut client = GrpcClient::over(tokio::net::TcpStream::from_std(stream).unwrap(), port).await;
    client.introduce(version).await;
    client
}

fn other(server: &Server) -> Client {
    Client::at(OTHER_MACHINE, server.address())
}

#[test]
fn each_decision_lets_its_callers_in() {
    if lacks_loopback_network() {
        return;
    }
    let marked: &Pairs<'_> = &[("X-Forwarded-For", "192.0.2.7")];
    // The callers are the other machine, a proxy on this one, and a browser under a foreign name.
    for (properties, expected) in [
        ("", [403, 403, 403]),
        ("nacos.core.auth.console.enabled=false", [403, 403, 403]),
        ("nacos.core.auth.admin.enabled=true", [403, 403, 403]),
        ("nacos.core.auth.admin.enabled=true\nnacos.core.auth.console.enabled=true", [200, 200, 200]),
        (EVERYBODY, [200, 200, 200]),
        ("nacre.auth.anonymous-from=127.0.0.0/8,192.0.2.0/24", [200, 403, 403]),
        ("nacre.auth.anonymous-from=192.0.2.0/24\nnacre.trusted-proxies=127.0.0.1", [403, 200, 403]),
        ("nacre.auth.anonymous-from=0.0.0.0/0\nnacre.http.allowed-hosts=*.example", [200, 200, 200]),
    ] {
        let server = Server::configured(&[], properties);
        let browser = server.ask_with("GET", LIST, &[("Host", "news.example"), ("User-Agent", "Mozilla/5.0")]);
        let answers = [other(&server).fetch(LIST), server.ask_with("GET", LIST, marked), browser];
        assert_eq!(answers.map(|answer| answer.status), expected, "{properties}");
        server.change("GET", LIST);
    }
}

#[test]
fn a_page_under_a_foreign_name_is_refused_however_it_hides_and_a_library_is_not() {
    let server = Server::start(&[]);
    let of_node_js = [("Accept-Language", "*"), ("Sec-Fetch-Mode", "cors")];
    for (host, headers, status) in [
        ("news.example", &[("User-Agent", JAVA), ("Accept-Language", "")][..], 403),
        ("news.example", &[("Accept-Language", "*")], 403),
        ("news.example", &[("Referer", "http://news.example/")], 403),
        ("localhost.news.example", &[("Accept-Language", "en")], 403),
        ("news.example", &[("User-Agent", JAVA)], 200),
        ("news.example", &of_node_js, 200),
        ("nacre.localhost:8848", &[("Accept-Language", "en")], 200),
        ("nacre:8848", &[("User-Agent", "Mozilla/5.0 (Linux; en-US) PowerShell/7.4.0")], 200),
        ("host.docker.internal", &[("Accept-Language", "en")], 200),
        ("nacre.shop.svc.cluster.local.", &[("Accept-Language", "en")], 200),
        ("ai.", &[("Accept-Language", "en")], 403),
        ("nacre.internal.example", &[("Accept-Language", "en")], 403),
        ("[fd00::1]:8848", &[("Accept-Language", "en")], 200),
    ] {
        let answer = server.ask_with("GET", LIST, &[&[("Host", host)], headers].concat());
        assert_eq!(answer.status, status, "{host} {headers:?}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_operator_sees_a_refusal_and_a_reload_heals_it() {
    if lacks_loopback_network() {
        return;
    }
    let (server, port) = Server::with_grpc(&[], "nacre.journal.outage-ms=1000");
    let mut refused = connect(port).await;
    let query = json!({"serviceName": "s", "groupName": "G"});
    assert_eq!(refused.fail("ServiceQueryRequest", query.clone()).await, 403);
    let (kind, _) = connect_as(port, "Nacos-Go-Client:v2.3.5").await.request("ServiceQueryRequest", query).await;
    assert_eq!(kind, "ErrorResponse", "this library returns no error for any other type");
    let mut http = other(&server);
    (0..100).for_each(|_| http.fetch(LIST).expect_refusal(403, "nacos.core.auth.enabled=false"));
    server.wait_for_text(PATIENCE, "/v1/status", "nacre refuses 127.0.0.6");
    assert_eq!(server.log().lines().filter(|line| line.contains("admit") && line.contains("127.0.0.6")).count(), 1);

    server.reconfigure(EVERYBODY);
    assert!(!refused.stream_end().await, "only a new connection makes every library repeat its requests");
    let mut served = connect(port).await;
    served.subscribe("s").await;
    wait_for_value(PATIENCE, "the alerts", json!([]), || server.fetch_json("/v1/status")["nodeAlerts"].clone());

    server.reconfigure("");
    wait_for_value(PATIENCE, "the status", 403, || http.fetch(LIST).status);
    server.register("G@@s", "127.0.0.1", 1, "");
    while let Some((kind, content)) = served.receive().await {
        assert!(!content.to_string().contains("127.0.0.1"), "{kind} {content}");
    }
}

#[test]
fn the_restored_instance_of_a_refused_machine_stays_for_a_while_and_gets_no_push() {
    if lacks_loopback_network() {
        return;
    }
    let short =
        "metadata=preserved.heart.beat.timeout=4000,preserved.ip.delete.timeout=4000,preserved.heart.beat.interval=500";
    for (limit_ms, is_decided) in [(300_000, true), (9_000, false)] {
        let limit = format!("nacre.restore.max-downtime-ms={limit_ms}\n");
        let mut server = Server::configured(&[], EVERYBODY);
        let subscriber = Subscriber::at("127.0.0.6", JAVA);
        other(&server).ask_with("GET", &format!("{LIST}&udpPort={}", subscriber.port()), &[("User-Agent", JAVA)]);
        ["127.0.0.6", "127.0.0.7"].iter().for_each(|ip| other(&server).register("s", ip, 1, short));
        server.term();
        while subscriber.next(Duration::from_millis(1)).is_some() {}
        server.configure(&limit);
        server.restart();
        other(&server)
            .ask("PUT", "/v1/ns/instance/beat?serviceName=s&ip=127.0.0.6&port=1")
            .expect_refusal(403, "--auth");
        wait_for_value(PATIENCE, "the list", Ok(vec!["127.0.0.6".to_owned()]), || server.listed("s"));
        assert!(subscriber.next(Duration::from_secs(1)).is_none());
        assert_eq!(server.listed("s").unwrap().len(), 1);
        let began = Instant::now();
        if is_decided {
            server.reconfigure(&format!("{limit}{EVERYBODY}"));
        }
        wait_until(PATIENCE, "the expiry", || require(server.listed("s")?.is_empty(), "an instance"));
        assert!(!is_decided || began.elapsed() >= Duration::from_millis(3_900), "the whole timeout");
    }
}

#[test]
fn only_an_administrator_aims_a_check_from_another_machine_at_loopback() {
    if lacks_loopback_network() {
        return;
    }
    let mut server = Server::prepared(&[], PROPERTIES);
    server.set_variable("NACRE_HEALTH_ALLOW_NETWORKS", "");
    server.restart();
    let site = Site::of(server);
    let user = site.user("writer", "pw", &[(":*:*", "rw")]);
    let (mut far, mut near) = (other(&site.server), site.server.client());
    let register = |client: &mut Client, token: &str, ip, port| {
        client.ask("POST", &instance_target("s", ip, port, &format!("ephemeral=false&accessToken={token}"))).status
    };
    let check = |client: &mut Client, checker: &str| {
        let cluster = [("serviceName", "s"), ("clusterName", "DEFAULT"), ("checkPort", "1"), ("accessToken", &user)];
        let check = [("useInstancePort4Check", "true"), ("healthChecker", checker)];
        client.call("PUT", "/v1/ns/cluster", &[&cluster[..], &check].concat()).status
    };
    assert_eq!(["127.0.0.1", "localhost"].map(|ip| register(&mut far, &user, ip, 1)), [400, 400]);
    assert_eq!(
        [register(&mut far, &site.admin, "127.0.0.1", 1), register(&mut near, &user, "127.0.0.1", 2)],
        [200, 200]
    );
    assert_eq!(register(&mut far, &user, "127.0.0.1", 1), 200, "the instance is stored already");
    assert_eq!(
        [r#"{"type":"HTTP"}"#, r#"{"type":"TCP"}"#, r#"{"type":"NONE"}"#].map(|one| check(&mut far, one)),
        [400, 200, 200]
    );
    assert_eq!(register(&mut far, &user, "127.0.0.1", 3), 200, "nothing is checked");
    assert_eq!([check(&mut far, r#"{"type":"TCP"}"#), check(&mut near, r#"{"type":"TCP"}"#)], [400, 200]);
}
