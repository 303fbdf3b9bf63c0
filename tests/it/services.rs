//! Settings of services, clusters and instances must survive `kill -9`.

use serde_json::{Value, json};

use crate::requests::Requests;
use crate::server::Server;

/// The instances of a cluster as the catalog shows them. The time of the last beat is removed because it is never
/// stored.
fn instances(server: &Server, service: &str, cluster: &str) -> Vec<Value> {
    let pairs = [("serviceName", service), ("clusterName", cluster), ("pageNo", "1"), ("pageSize", "100")];
    let mut body = server.call("GET", "/v1/ns/catalog/instances", &pairs).expect_ok(service).json();
    let list = body["list"].as_array_mut().expect("a list");
    for instance in list.iter_mut() {
        assert!(instance["lastBeat"].as_u64().expect("a time") > 1_600_000_000_000, "{instance}");
        instance.as_object_mut().expect("an object").remove("lastBeat");
    }
    list.clone()
}

/// Everything that the node shows about these services.
fn shown(server: &Server, services: &[&str]) -> Vec<Value> {
    let mut all = vec![server.fetch_json("/v1/ns/service/list?pageNo=1&pageSize=100")];
    all.push(server.fetch_json("/v1/ns/catalog/services?pageNo=1&pageSize=100"));
    for service in services {
        let mut body =
            server.call("GET", "/v1/ns/catalog/service", &[("serviceName", service)]).expect_ok(service).json();
        let clusters = body["clusters"].as_array_mut().expect("a list");
        // The order of clusters is not specified.
        clusters.sort_by_key(|cluster| cluster["name"].to_string());
        let names: Vec<String> = clusters.iter().filter_map(|cluster| Some(cluster["name"].as_str()?.into())).collect();
        all.push(body);
        all.extend(names.iter().map(|name| Value::Array(instances(server, service, name))));
    }
    all
}

#[test]
fn services_clusters_and_persistent_instances_survive_a_kill() {
    let mut server = Server::start(&[]);
    let label = r#"{"type":"label","expression":"CONSUMER.label.A = PROVIDER.label.A"}"#;
    let threshold = ("protectThreshold", "0.35");
    let made = [("serviceName", "made"), threshold, ("metadata", "a=b"), ("selector", label)];
    server.call_ok("POST", "/v1/ns/service", &made);
    server.call_ok("POST", "/v1/ns/service", &[("serviceName", "gone")]);
    server.call_ok("DELETE", "/v1/ns/service", &[("serviceName", "gone")]);
    let http = r#"{"type":"HTTP","path":"/alive","headers":"h:v","expectedResponseCode":204}"#;
    let mysql = r#"{"type":"MYSQL","user":"u","pwd":"secret","cmd":"select 1"}"#;
    for (name, checker, port, own) in [("c1", http, "81", "true"), ("c2", mysql, "3306", "false")] {
        let place = [("serviceName", "made"), ("clusterName", name), ("checkPort", port)];
        let more = [("useInstancePort4Check", own), ("healthChecker", checker), ("metadata", "k=v")];
        server.call_ok("PUT", "/v1/ns/cluster", &[place, more].concat());
    }
    for (ip, cluster) in [("10.0.0.1", "c2"), ("10.0.0.2", "other")] {
        let place = [("serviceName", "made"), ("ip", ip), ("port", "80"), ("clusterName", cluster)];
        let more = [("ephemeral", "false"), ("weight", "2.5"), ("metadata", "x=y"), ("app", "shop")];
        server.call_ok("POST", "/v1/ns/instance", &[&place[..], &more, &[("enabled", "false")]].concat());
    }
    // An ephemeral service is only kept in memory until it gets settings. It is then stored together with the clusters
    // of its instances.
    let ephemeral = [("serviceName", "registered"), ("ip", "10.0.0.3"), ("port", "80"), ("clusterName", "c3")];
    server.call_ok("POST", "/v1/ns/instance", &ephemeral);
    server.call_ok("PUT", "/v1/ns/service", &[("serviceName", "registered"), threshold]);
    server.call_ok("DELETE", "/v1/ns/instance", &ephemeral);

    let services = ["made", "registered"];
    let before = shown(&server, &services);
    assert_eq!(before[0], json!({"doms": ["made", "registered"], "count": 2}));
    assert!(before.iter().any(|part| part.to_string().contains("10.0.0.2")), "{before:?}");
    for round in ["first", "second"] {
        server.crash();
        assert_eq!(shown(&server, &services), before, "after the {round} restart");
    }
}

#[test]
fn a_masked_password_keeps_the_current_one() {
    let server = Server::start(&[]);
    server.call_ok("POST", "/v1/ns/service", &[("serviceName", "s")]);
    let put = |cluster: &str, checker: Value, port: &str| {
        let place = [("serviceName", "s"), ("clusterName", cluster), ("checkPort", port)];
        let checker = checker.to_string();
        let more = [("useInstancePort4Check", "true"), ("healthChecker", checker.as_str())];
        server.call("PUT", "/v1/ns/cluster", &[place.as_slice(), &more].concat())
    };
    let sum = || server.call("PUT", "/v1/ns/service/checksum", &[("serviceName", "s")]).json()["checksum"].clone();
    let checker = |pwd: &str| json!({"type": "MYSQL", "user": "u", "pwd": pwd, "cmd": "select 1"});
    assert_eq!(put("c", checker("******"), "80").status, 400, "there is no password that could be kept");
    assert_eq!(put("c", checker("secret"), "80").text(), "ok");
    // The checksum depends on the real password.
    let (original, shown) = (sum(), server.fetch_json("/v1/ns/service?serviceName=s"));
    let checker_shown = shown["clusters"][0]["healthChecker"].clone();
    assert_eq!(checker_shown["pwd"], "******");
    assert_eq!(put("c", checker_shown, "80").text(), "ok");
    assert_eq!(sum(), original);
    assert_eq!(put("c", checker("other"), "80").text(), "ok");
    assert_ne!(sum(), original);
}

#[test]
fn changes_by_operators_survive_restarts_and_beats_but_not_a_new_registration() {
    let mut server = Server::start(&[]);
    let place = [("serviceName", "s"), ("ip", "10.0.0.1"), ("port", "80")];
    server.call_ok("POST", "/v1/ns/instance", &[&place[..], &[("metadata", "v=1")]].concat());
    server.call_ok("POST", "/v1/ns/instance", &[("serviceName", "s"), ("ip", "10.0.0.2"), ("port", "80")]);
    // The first request is what the console sends, and the second one is what newer tools send.
    let by_put = [("enabled", "false"), ("weight", "7.5"), ("metadata", "v=2"), ("ephemeral", "true")];
    server.call_ok("PUT", "/v1/ns/instance", &[&place[..], &by_put].concat());
    server.call_ok("PATCH", "/v1/ns/instance", &[&place[..], &[("weight", "8.5")]].concat());
    let target = r#"[{"ip":"10.0.0.1","port":80,"ephemeral":true,"clusterName":"DEFAULT"}]"#;
    let batch = [("serviceName", "s"), ("instances", target), ("metadata", r#"{"by":"operator"}"#)];
    assert_eq!(server.call("PUT", "/v1/ns/instance/metadata/batch", &batch).status, 200);

    let holds = |server: &Server| {
        let all = instances(server, "s", "DEFAULT");
        assert_eq!(all.len(), 2, "{all:?}");
        let seen = [&all[0]["enabled"], &all[0]["weight"], &all[0]["metadata"]];
        assert_eq!(seen, [&json!(false), &json!(8.5), &json!({"v": "2", "by": "operator"})]);
        let list = server.fetch_json("/v1/ns/instance/list?serviceName=s");
        let ips: Vec<&Value> = list["hosts"].as_array().expect("hosts").iter().map(|host| &host["ip"]).collect();
        assert_eq!(ips, ["10.0.0.2"], "an instance that is offline is not listed");
    };
    holds(&server);
    server.crash();
    holds(&server);

    let beat = json!({"serviceName": "DEFAULT_GROUP@@s", "ip": "10.0.0.1", "port": 80, "weight": 1.0,
        "metadata": {"v": "1"}, "cluster": "DEFAULT"});
    let beat = beat.to_string();
    for more in [vec![], vec![("beat", beat.as_str())]] {
        let answer = server.call("PUT", "/v1/ns/instance/beat", &[&place[..], &more].concat());
        assert!(answer.text().contains(r#""code":10200"#), "{}", answer.text());
        holds(&server);
    }

    server.call_ok("POST", "/v1/ns/instance", &[&place[..], &[("metadata", "v=3")]].concat());
    let first = instances(&server, "s", "DEFAULT").swap_remove(0);
    let seen = [&first["enabled"], &first["weight"], &first["metadata"]];
    assert_eq!(
        seen,
        [&json!(true), &json!(1.0), &json!({"v": "3"})],
        "a registration replaces them, as in Nacos 1.4.8"
    );
}
