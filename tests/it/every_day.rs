//! Tests of `nacre status`, `services`, `offline`, `online` and `configs get` against real nodes.

use std::net::SocketAddr;
use std::time::Duration;

use serde_json::{Value, json};

use crate::auth::Site;
use crate::client::encode;
use crate::cluster::trio::Trio;
use crate::grpc::client::Client;
use crate::program::{Done, execute, nacre};
use crate::receiver::{CLOSE, reply, serve};
use crate::requests::Requests;
use crate::server::{Server, free_port};
use crate::wait::{wait_for_part, wait_for_value};

pub(crate) const PATIENCE: Duration = Duration::from_secs(60);
/// An ephemeral instance with these metadata outlives a test.
pub(crate) const LASTING: &str = "metadata=preserved.heart.beat.timeout=900000,preserved.ip.delete.timeout=900000";

pub(crate) fn at(address: SocketAddr, line: &str) -> Done {
    let done = execute(nacre().args(line.split(' ')).args(["--server", &address.to_string()]));
    let is_free_form = line.contains("--json") || line.starts_with("configs");
    assert!(is_free_form || done.out.lines().all(|line| line.chars().count() <= 100), "{}", done.out);
    done
}

pub(crate) fn run(server: &Server, line: &str) -> Done {
    at(server.address(), line)
}

/// Returns the lines of the output with single spaces between their words.
pub(crate) fn lines(done: &Done) -> Vec<String> {
    done.out.lines().map(|line| line.split_whitespace().collect::<Vec<_>>().join(" ")).collect()
}

#[test]
fn status_tells_of_a_restart_an_incident_and_a_node_alert() {
    let mut server = Server::configured(&[], "nacre.journal.outage-ms=1000\n");
    server.register("orders", "127.0.0.2", 80, LASTING);
    server.register("orders", "127.0.0.3", 80, &format!("{LASTING}&enabled=false"));
    server.register("mail", "127.0.0.2", 81, &format!("{LASTING}&namespaceId=dev"));
    server.publish("a", "1");
    server.crash();
    server.change("PUT", "/v1/ns/service?serviceName=orders&protectThreshold=0&metadata=nacre.min-instances=1");
    server.change("PUT", "/v1/ns/instance/beat?serviceName=orders&ip=127.0.0.2&port=80");
    run(&server, "offline 127.0.0.2 -n public").is(0, &["orders"]);
    wait_for_part(PATIENCE, "public/DEFAULT_GROUP/orders is down since", || run(&server, "status").out);
    assert_eq!(server.ask_with("GET", "/v1/ns/operator/metrics", &[("X-Forwarded-For", "10.0.0.7")]).status, 403);
    wait_for_part(PATIENCE, "no setting lets other machines call", || run(&server, "status").out);
    let done =
        run(&server, "status").is(0, &[env!("CARGO_PKG_VERSION"), "after a crash or kill; restored 3 instances"]);
    for line in ["State ready", "Members standalone", "Services 2", "Instances 1 usable of 3", "Configurations 1"] {
        assert!(lines(&done).contains(&line.to_owned()), "{line} in {}", done.out);
    }
    let of_dev = run(&server, "status --namespace dev --json").json();
    assert_eq!(of_dev["counts"], json!({"services": 1, "instances": 1, "usableInstances": 1, "configurations": 0}));
    assert_eq!((&of_dev["incidents"], &of_dev["nodeAlerts"][0]["name"]), (&json!([]), &json!("refused")));
}

#[test]
fn a_server_that_is_absent_or_too_old_gets_one_line() {
    let absent = SocketAddr::from(([127, 0, 0, 1], free_port()));
    let old = serve(|_| Some(reply(404, CLOSE, "")));
    for line in ["status", "services", "services a", "offline 10.0.0.1", "online 10.0.0.1", "configs get a"] {
        at(absent, line).refuses(if line == "status" { 1 } else { 2 }, "can't be reached");
        at(old, line).refuses(2, "nacre 0.8 or later");
    }
}

#[test]
fn services_are_listed_with_their_instances_and_a_near_name_gets_advice() {
    let server = Server::start(&[]);
    server.change("POST", "/v1/console/namespaces?customNamespaceId=7f&namespaceName=prod");
    server.register("SHOP@@orders", "127.0.0.2", 80, "metadata=zone=a");
    server.register("SHOP@@orders", "127.0.0.3", 80, "weight=0&metadata=title=%1B]0;a");
    server.register("mail", "127.0.0.2", 25, "namespaceId=7f");
    let heads = "SERVICE GROUP USABLE INSTANCES";
    assert_eq!(lines(&run(&server, "services")), [heads, "orders SHOP 1 2"]);
    assert_eq!(lines(&run(&server, "services -n prod")), [heads, "mail DEFAULT_GROUP 1 1"]);
    run(&server, "services --group OTHER").is(0, &["no services in the group OTHER of the namespace public"]);
    let one = run(&server, "services orders --group SHOP").is(0, &["1 of 2 instances usable, 0 subscribers"]);
    assert_eq!(lines(&one)[3], "127.0.0.2:80 healthy 1 DEFAULT ephemeral zone=a");
    assert!(lines(&one)[4].ends_with("title=\\u{1b}]0;a"), "{}", one.out);
    assert_eq!(run(&server, "services SHOP@@orders --json").json()["instances"][0]["metadata"], json!({"zone": "a"}));
    run(&server, "services SHOP@@orders --group B").refuses(2, "another group");
    run(&server, "services Orders").refuses(1, "but public/SHOP/orders exists; use orders --group SHOP");
    run(&server, "services mail").refuses(1, "use --namespace 7f");
    run(&server, "services nothing").refuses(1, "public/DEFAULT_GROUP/nothing not found\n");
}

#[tokio::test(flavor = "multi_thread")]
async fn offline_changes_only_enabled_for_each_kind_of_instance_at_the_address() {
    let (server, port) = Server::with_grpc(&[], "");
    let mut client = Client::connect_lively(port).await;
    client.register("connected", "127.0.0.2").await;
    client.subscribe("twins").await;
    server.register("G@@twins", "127.0.0.2", 81, &format!("{LASTING}&weight=3&clusterName=east"));
    server.register("G@@twins", "127.0.0.2", 81, "ephemeral=false&metadata=a=b&clusterName=east&healthy=false");
    server.register("G@@twins", "127.0.0.20", 81, LASTING);
    server.register("G@@twins", "127.0.0.2", 81, &format!("{LASTING}&namespaceId=dev"));
    client.register(&"服".repeat(70), "127.0.0.2").await;
    let instances = |more: &str| {
        let of = |name| run(&server, &format!("services G@@{name} --json{more}")).json()["instances"].take();
        let mut all: Vec<Value> = serde_json::from_value(of("twins")).unwrap();
        all.sort_by_key(Value::to_string);
        all
    };
    let (before, in_dev) = (instances(""), instances(" -n dev"));

    let done = run(&server, "offline 127.0.0.2:81 --until-restart -n public");
    assert_eq!(lines(&done)[1..], ["twins G 127.0.0.2:81 offline"; 2], "{}", done.printed());
    let done = run(&server, "offline 127.0.0.2 --until-restart -n public")
        .is(0, &["connected", "服…", "Already offline: 2 instances."]);
    assert!(!done.out.contains("twins"), "{}", done.out);
    assert_eq!(client.list("twins").await, ["127.0.0.20"]);
    assert!(client.list("connected").await.is_empty());
    assert_eq!(instances(" -n dev"), in_dev);

    let result = run(&server, "online ::ffff:127.0.0.2 -n public --json").is(0, &[]).json();
    assert_eq!((result["changed"].as_array().unwrap().len(), &result["failed"]), (4, &json!([])));
    assert_eq!(instances(""), before);
    run(&server, "services G@@twins").is(0, &["1 subscriber", "shop"]);
    run(&server, "online 127.0.0.2 -n public").is(0, &["Already online: 4 instances."]);
    run(&server, "online 127.0.0.2:99").refuses(1, "no instance at 127.0.0.2:99 in the namespace public");
    run(&server, "online 127.0.0.2:http").refuses(2, "the port must be a number");
}

#[test]
fn get_prints_the_stored_bytes_and_no_gray_release() {
    let server = Server::start(&[]);
    let content = "\u{feff}a: 服\r\n\x1b[2Jb: no line end";
    server.publish("shop.yaml", content);
    server.try_publish("shop.yaml", "gray", &[("betaIps", "127.0.0.1")]).unwrap().expect_ok("a beta text");
    assert_eq!(run(&server, "configs get shop.yaml --group G").is(0, &[]).out, content);
    assert_eq!(run(&server, "configs get shop.yaml --group G --json").json()["content"], content);
    run(&server, "configs get shop.yml").refuses(1, "but public/G/shop.yaml exists; use shop.yaml --group G");
    run(&server, "configs get shop.yaml --group G --no-texts").refuses(2, "--no-texts");
    run(&server, "configs get a,b").refuses(2, "dataId");
}

#[test]
fn a_user_sees_and_changes_only_what_their_rights_allow() {
    let site = Site::start();
    for (service, namespace) in [("A@@cart", ""), ("B@@orders", ""), ("A@@secret", "hidden")] {
        let place = format!("serviceName={}&namespaceId={namespace}&ip=127.0.0.2&port=80", encode(service));
        site.manage("POST", &format!("/v1/ns/instance?{place}&{LASTING}"));
    }
    site.manage("POST", "/v1/cs/configs?dataId=secret&group=A&tenant=hidden&content=1");
    site.user("ann", "ann-password", &[(":*:*", "r"), (":B:*", "w")]);
    site.user("bob", "bob-password", &[(":A:*", "rw")]);
    let by =
        |user: &str, line: &str| run(&site.server, &format!("{line} --username {user} --password {user}-password"));

    for line in ["status", "services", "offline 127.0.0.2", "configs get a"] {
        run(&site.server, line).refuses(2, "asks for a login; use --username");
        by("eve", line).refuses(2, "eve can't log in");
    }
    let counts = by("bob", "status --json").json()["counts"].take();
    assert_eq!((&counts["services"], &counts["configurations"]), (&json!(1), &json!(0)));
    by("bob", "services").refuses(2, "permission r for :*:naming/*");
    assert_eq!(by("bob", "services A@@cart --json").is(0, &["whole namespace"]).json()["subscribers"], Value::Null);
    by("bob", "services B@@orders").refuses(2, "bob lacks a right");
    by("ann", "configs get secret --group A -n hidden").refuses(2, "permission r for hidden:A:config/secret");
    by("ann", "services A@@secret").refuses(1, "not found\n");
    by("ann", "configs get secret --group A").refuses(1, "not found\n");

    let done = by("ann", "offline 127.0.0.2").is(1, &["permission w for :A:naming/cart", "left of public/B/orders"]);
    assert_eq!((&*lines(&done)[1], done.err.lines().count()), ("orders B 127.0.0.2:80 offline", 2));
    by("bob", "offline 127.0.0.2 --group A").is(0, &["cart"]);
}

#[test]
fn any_member_of_a_cluster_serves_the_commands_and_says_what_it_lacks() {
    let mut trio = Trio::stopped("");
    trio.servers[0].spawn();
    wait_for_part(PATIENCE, "not ready: ", || run(&trio.servers[0], "status").is(1, &[]).out);
    trio.servers[1..].iter_mut().for_each(Server::spawn);
    trio.servers.iter_mut().for_each(|server| server.wait_ready().unwrap());
    trio.settled();
    for number in 0..9 {
        let kind = if number == 0 { "ephemeral=false" } else { LASTING };
        trio.servers[0].register(&format!("s{number}"), "127.0.0.2", 80, kind);
    }
    let listed = |server: &Server| run(server, "services").out.lines().count();
    wait_for_value(PATIENCE, "the services", 10, || listed(&trio.servers[1]));
    assert_eq!(run(&trio.servers[1], "offline 127.0.0.2").is(0, &[]).out.lines().count(), 10);
    wait_for_part(PATIENCE, "0 usable of 9", || run(&trio.servers[2], "status").out);
    assert_eq!(run(&trio.servers[2], "online 127.0.0.2").is(0, &[]).out.lines().count(), 10);
    let status = run(&trio.servers[0], "status").is(0, &[", leader", ", this node"]);
    assert_eq!(status.out.matches(" UP").count(), 3, "{}", status.out);

    trio.kill9(&[1, 2]);
    wait_for_value(PATIENCE, "lost members", 2, || run(&trio.servers[0], "status").out.matches(" DOWN").count());
    run(&trio.servers[0], "offline 127.0.0.2")
        .is(1, &["s8", "enabled=false is set instead", "can't set 127.0.0.2:80 of public/DEFAULT_GROUP/s0 offline"]);
    run(&trio.servers[0], "services s1").is(0, &["127.0.0.2:80", "are not known"]);
}
