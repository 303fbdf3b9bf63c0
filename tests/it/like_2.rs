//! The routes below `/v1` with `nacre.v1.like=2`. What the recorded cases leave open follows the source of Nacos 2.5.1.

use std::path::Path;
use std::time::Duration;

use serde_json::{Value, json};

use crate::client::encode;
use crate::cluster::trio::Trio;
use crate::conformance::replay_all;
use crate::newer_naming::column;
use crate::program::{nacre, succeed};
use crate::requests::Requests;
use crate::server::Server;

const LIKE_2: &str = "nacre.v1.like=2\n";
const INSTANCE: &str = "serviceName=G@@a&ip=127.0.0.2&port=80";

/// Starts a node that has one ephemeral instance of the service `G@@a`.
fn node() -> Server {
    let server = Server::configured(&["--durability", "off"], LIKE_2);
    server.change("POST", &format!("/v1/ns/instance?{INSTANCE}&metadata=zone=a"));
    server
}

fn replay_recorded(server: &Server) {
    replay_all(&Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/conformance-v1-of-2"), "scripts", server, &[]);
}

#[test]
fn the_recorded_cases_hold() {
    replay_recorded(&Server::configured(&[], LIKE_2));
}

#[test]
fn every_member_answers_alike_and_none_denies_what_it_cannot_know() {
    let mut trio = Trio::start(LIKE_2);
    trio.servers.iter().for_each(replay_recorded);
    for server in &trio.servers {
        // Two of the members forward these requests.
        let target = format!("/v1/ns/instance?{INSTANCE}");
        assert_eq!(server.ask("PATCH", &target).status, 404);
        assert_eq!(server.ask_with("PATCH", &target, &[("Nacre-Console", "1")]).status, 400);
    }
    trio.kill9(&[1, 2]);
    for target in ["service?serviceName=x", "catalog/service?serviceName=x", "instance?serviceName=x&ip=::1&port=1"] {
        trio.servers[0].wait_for_status(Duration::from_secs(30), "GET", &format!("/v1/ns/{target}"), 503);
    }
}

#[test]
fn errors_have_the_statuses_and_texts_of_nacos_2() {
    let server = node();
    let table = "\
        POST ns/instance?serviceName=a&port=1 | 400 Param 'ip' is required.
        POST ns/instance?serviceName=a&ip=::1&port=x | 400 For input string: \"x\"
        POST ns/instance?serviceName=a&ip=::1&port=1&metadata=x | 400 metadata format incorrect:x
        POST ns/instance?serviceName=a&ip=::1&port=1&weight=-1 | \
            400 instance format invalid: The weights range from 0.0 to 10000.0
        GET ns/instance?serviceName=G@@a&ip=::1&port=1&clusterName=c | 404 no matched ip found!
        PATCH ns/instance?serviceName=G@@a&ip=::1&port=1 | 404 no matched ip found!
        PATCH ns/instance?serviceName=G@@x&ip=::1&port=1 | 404 no ips found for cluster DEFAULT in service G@@x
        PUT ns/instance?serviceName=G@@a&ip=::1&port=1 | 400 instance not found
        PUT ns/instance?serviceName=G@@x&ip=::1&port=1 | 400 service not found, namespace: public, service: \
            Service{namespace='public', group='G', name='x', ephemeral=true, revision=0}
        PUT ns/health/instance?serviceName=G@@x&ip=::1&port=1&healthy=true | \
            400 health check is still working, service: G@@x, cluster: DEFAULT
        GET ns/service | 400 Parameter 'serviceName' is missing
        POST ns/service?serviceName=G@@a | 400 specified service G@@a already exists!
        PUT ns/service?serviceName=G@@x&protectThreshold=0 | 400 service G@@x not found!
        DELETE ns/service?serviceName=G@@x | 400 service G@@x not found!
        PUT ns/cluster?serviceName=G@@x&clusterName=c&checkPort=1 | 400 service not found:G@@x
        GET ns/catalog/service?serviceName=G@@x | 404 service G@@x is not found!
        GET ns/catalog/instances?serviceName=G@@a&clusterName=c&pageNo=1&pageSize=1 | 404 cluster c is not found!
        GET console/namespaces?show=all&namespaceId=x | 500 caused: namespaceId [ x ] not exist;
        GET cs/configs?dataId=&group=G | 400 caused: invalid dataId : ;
        GET cs/configs?dataId=a*&group=G | \
            400 Param 'dataId' is illegal, illegal characters should not appear in the param.
        POST cs/configs?dataId=a&group=G&content= | 400 caused: invalid content;
        GET cs/configs?group=G | \
            500 caused: Required request parameter &#39;dataId&#39; for method parameter type String is not present;";
    for (request, expected) in table.lines().map(|line| line.trim().split_once(" | ").unwrap()) {
        let answer = server.ask_line(&request.replacen(' ', " /v1/", 1));
        assert_eq!(format!("{} {}", answer.status, answer.text().trim_end()), expected, "{request}");
    }
}

#[test]
fn services_are_listed_as_in_nacos_2() {
    let server = node();
    let checker = encode(r#"{"type":"NONE"}"#);
    for cluster in ["DEFAULT", "unused"] {
        let settings = format!("checkPort=81&useInstancePort4Check=false&healthChecker={checker}");
        server.change("PUT", &format!("/v1/ns/cluster?serviceName=G@@a&clusterName={cluster}&{settings}"));
    }
    server.change("POST", "/v1/ns/service?serviceName=G@@b/c");
    let names = json!({"META-INF/services": {"public": ["G@@a", "G@@b/c"]}, "count": 2});
    assert_eq!(server.fetch_json("/v1/ns/service/names"), names);
    assert_eq!(column(&server.fetch_json("/v1/ns/service?serviceName=G@@a")["clusters"], "name"), json!(["DEFAULT"]));

    let cluster = json!({"serviceName": "G@@a", "name": "DEFAULT", "healthChecker": {"type": "NONE"}, "defaultPort": 80,
        "defaultCheckPort": 81, "useIPPort4Check": false, "metadata": {}});
    let service = json!({"name": "a", "groupName": "G", "protectThreshold": 0.0, "metadata": {},
        "selector": {"type": "none", "contextType": "NONE"}});
    let shown = server.fetch_json("/v1/ns/catalog/service?serviceName=G@@a");
    assert_eq!(shown, json!({"service": service, "clusters": [cluster]}));

    for (query, count, clusters) in [
        ("pageNo=1&pageSize=1", 2, json!([1])),
        ("pageNo=2&pageSize=1", 2, json!([0])),
        ("pageNo=2&pageSize=2", 2, json!([])),
        ("pageNo=2&pageSize=3", 2, json!([1, 0])),
        ("pageNo=1&pageSize=3&hasIpCount=true", 1, json!([1])),
    ] {
        let page = server.fetch_json(&format!("/v1/ns/catalog/services?{query}"));
        assert_eq!(
            (&page["count"], column(&page["serviceList"], "clusterCount")),
            (&json!(count), clusters),
            "{query}"
        );
    }
    let host = json!({"ip": "127.0.0.2", "port": 80, "valid": true, "enabled": true, "weight": 1.0,
        "metadata": {"zone": "a"}});
    let cluster = json!({"clusterName": null, "healthChecker": null, "metadata": null, "hosts": [host]});
    let full = json!([{"namespace": null, "serviceName": "a", "groupName": "G", "clusterMap": {"DEFAULT": cluster},
        "metadata": {}, "protectThreshold": 0.0, "selector": null, "ephemeral": null}]);
    assert_eq!(server.fetch_json("/v1/ns/catalog/services?withInstances=true&pageNo=1&pageSize=1"), full);
}

#[test]
fn a_batch_without_a_choice_changes_all_instances() {
    let server = node();
    server.change("PUT", "/v1/ns/instance/metadata/batch?serviceName=G@@a&metadata=rack=1");
    server.change("DELETE", "/v1/ns/instance/metadata/batch?serviceName=G@@a&metadata=zone=a");
    assert_eq!(server.fetch_json(&format!("/v1/ns/instance?{INSTANCE}"))["metadata"], json!({"rack": "1"}));
}

#[test]
fn libraries_and_the_console_get_what_they_need() {
    let server = node();
    let with = |header: (&str, &str), method, target: &str| {
        server.ask_with(method, &format!("/v1/ns/{target}"), &[header]).text()
    };
    let java = |method, target: &str| {
        serde_json::from_str::<Value>(&with(("User-Agent", "Nacos-Java-Client:v1.4.2"), method, target)).unwrap()
    };
    assert_eq!(java("PUT", &format!("instance/beat?{INSTANCE}"))["code"], 10_200);
    let unknown = json!({"clientBeatInterval": 5000, "code": 20_404, "lightBeatEnabled": true});
    assert_eq!(java("PUT", "instance/beat?serviceName=G@@a&ip=::1&port=1"), unknown);
    let socket = std::net::UdpSocket::bind("127.0.0.1:0").unwrap();
    let port = socket.local_addr().unwrap().port();
    assert_eq!(java("GET", &format!("instance/list?serviceName=G@@a&udpPort={port}"))["dom"], "G@@a");
    let subscriber = &server.fetch_json("/v1/ns/service/subscribers?serviceName=G@@a")["subscribers"][0];
    assert_eq!((&subscriber["port"], &subscriber["cluster"]), (&json!(port), &json!("")));

    let console = ("Nacre-Console", "1");
    assert_eq!(with(console, "PATCH", &format!("instance?{INSTANCE}&metadata=rack=1")), "ok");
    assert_eq!(server.fetch_json(&format!("/v1/ns/instance?{INSTANCE}"))["metadata"], json!({"rack": "1"}));
    assert_eq!(with(console, "DELETE", "service?serviceName=G@@a"), "ok");
}

#[test]
fn the_node_describes_itself_as_nacos_2() {
    let server = node();
    let state = server.fetch_json("/v1/console/server/state");
    let fields = ["version", "startup_mode", "auth_enabled", "function_mode"].map(|name| &state[name]);
    assert_eq!(json!(fields), json!(["2.5.1", "standalone", "false", null]));
    assert_eq!(server.fetch_json("/v1/ns/operator/metrics"), json!({"status": "UP"}));
    let all = server.fetch_json("/v1/ns/operator/metrics?onlyStatus=false");
    for name in ["serviceCount", "instanceCount", "responsibleInstanceCount", "ephemeralIpPortClientCount"] {
        assert_eq!(all[name], 1, "{name}");
    }
    assert_eq!(all.as_object().unwrap().len(), 13, "{all}");
}

#[test]
fn configurations_have_the_forms_of_nacos_2() {
    let server = node();
    server.change("POST", "/v1/cs/configs?dataId=a&group=G&type=json&content=1");
    let text = server.fetch("/v1/cs/configs?dataId=a&group=G");
    assert_eq!(text.header("Content-Type"), Some("text/plain;charset=UTF-8"));
    let entry = &server.fetch_json("/v1/cs/history?search=accurate&dataId=a&group=G")["pageItems"][0];
    assert_eq!(entry["publishType"], "formal");
    let whole = server.fetch_json(&format!("/v1/cs/history?dataId=a&group=G&nid={}", entry["id"].as_str().unwrap()));
    assert_eq!((&whole["content"], &whole["encryptedDataKey"]), (&json!("1"), &json!("")));
    assert_eq!(server.fetch_json("/v1/cs/configs?beta=true&dataId=a&group=G")["message"], "query beta ok");
    assert_eq!(Server::start(&[]).fetch("/v1/cs/history/configs?tenant=").status, 404);
}

#[test]
fn the_check_recommends_the_property_for_the_file_of_a_later_nacos() {
    for (properties, is_advised) in [
        ("db.num=1\nnacos.naming.empty-service.auto-clean=true\n", false),
        ("nacos.config.push.maxRetryTime=50\n", true),
        ("nacos.core.auth.plugin.nacos.token.expire.seconds=18000\n", true),
        ("nacos.config.push.maxRetryTime=50\nnacre.v1.like=1.4\n", false),
        ("nacos.config.push.maxRetryTime=50\nnacre.v1.like=2\n", false),
    ] {
        let server = Server::prepared(&[], properties);
        let printed = succeed(nacre().env_clear().args(["--check-config", "--home"]).arg(server.home()));
        assert_eq!(printed.contains("Set nacre.v1.like=2"), is_advised, "{properties}");
    }
}

#[test]
fn a_removal_without_a_cluster_finds_what_another_member_has_just_registered() {
    let trio = Trio::start("");
    for (number, ephemeral) in (0..12).zip([false, true].into_iter().cycle()) {
        let instance = format!("/v2/ns/instance?serviceName=s{number}&ip=127.0.0.2&port=1&ephemeral={ephemeral}");
        let [first, second] = [number, number + 1].map(|at| &trio.servers[at % 3]);
        first.change("POST", &format!("{instance}&clusterName=east"));
        second.change("DELETE", &instance);
        let list = second.fetch_json(&format!("/v1/ns/instance/list?serviceName=s{number}"));
        assert_eq!(list["hosts"], json!([]), "{instance}");
    }
}
