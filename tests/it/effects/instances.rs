//! Stories about instances, services, health checks and switches.

use std::net::TcpListener;

use serde_json::{Value, json};

use super::{Nodes, PATIENCE};
use crate::client::encode;
use crate::receiver::{CLOSE, reply, serve};
use crate::requests::Requests;
use crate::server::{Port, Server};
use crate::wait::{wait_for_part, wait_for_value};

const PYTHON: (&str, &str) = ("User-Agent", "Nacos-Python-Client:v1.0.0");
const LASTING: &str = "metadata=preserved.heart.beat.timeout=900000,preserved.ip.delete.timeout=900000";

fn at(service: &str) -> String {
    format!("serviceName={service}&ip=127.0.0.2&port=1")
}

/// Returns the cluster, the kind and the state of each instance of a service.
fn described(server: &Server, service: &str) -> String {
    let list = server.fetch(&format!("/v3/admin/ns/instance/list?serviceName={service}")).json();
    let describe = |one: &Value| {
        let kind = if one["ephemeral"] == true { "ephemeral" } else { "persistent" };
        format!("{} {kind} {}", one["clusterName"].as_str().unwrap(), if one["enabled"] == true { "on" } else { "off" })
    };
    list["data"].as_array().into_iter().flatten().map(describe).collect::<Vec<_>>().join(", ")
}

#[track_caller]
fn expect(nodes: &Nodes<'_>, service: &str, instances: &str) {
    for server in nodes.all {
        wait_for_value(PATIENCE, service, instances.to_owned(), || described(server, service));
    }
}

pub(super) fn a_removal_finds_the_kind(nodes: &Nodes<'_>) {
    for path in ["/v1/ns/instance", "/v2/ns/instance", "/v3/client/ns/instance", "/v3/admin/ns/instance"] {
        let removal = format!("{path}?{}", at("removed"));
        nodes.next().register("removed", "127.0.0.2", 1, "ephemeral=false&clusterName=east");
        nodes.next().ask_with("DELETE", &removal, &[PYTHON]).expect_ok("the removal by a library");
        nodes.next().change("DELETE", &format!("{removal}&ephemeral=true"));
        nodes.next().change("DELETE", &format!("{removal}&clusterName=west"));
        nodes.next().register("removed", "127.0.0.2", 1, &format!("clusterName=east&{LASTING}"));
        expect(nodes, "removed", "east persistent on, east ephemeral on");
        for left in ["east persistent on", "", ""] {
            nodes.next().change("DELETE", &removal);
            expect(nodes, "removed", left);
        }
    }
}

pub(super) fn a_drain_reaches_both_kinds(nodes: &Nodes<'_>) {
    nodes.next().register("twins", "127.0.0.2", 1, "ephemeral=false");
    nodes.next().register("twins", "127.0.0.2", 1, LASTING);
    expect(nodes, "twins", "DEFAULT persistent on, DEFAULT ephemeral on");
    for route in ["PUT /v1/ns/instance", "PATCH /v1/ns/instance", "PUT /v2/ns/instance", "PUT /v3/admin/ns/instance"] {
        for (fields, persistent, ephemeral) in [
            ("enabled=false", "off", "off"),
            ("enabled=true&ephemeral=true", "off", "on"),
            ("enabled=false&ephemeral=true", "off", "off"),
            ("enabled=true&ephemeral=false", "on", "off"),
            ("enabled=true", "on", "on"),
        ] {
            nodes.next().ask_line(&format!("{route}?{}&{fields}", at("twins"))).expect_ok(route);
            expect(nodes, "twins", &format!("DEFAULT persistent {persistent}, DEFAULT ephemeral {ephemeral}"));
        }
    }
}

pub(super) fn persistent_instances_keep_their_service(nodes: &Nodes<'_>) {
    nodes.next().register("kept", "127.0.0.2", 1, LASTING);
    nodes.next().register("kept", "127.0.0.2", 1, "ephemeral=false");
    nodes.next().ask("DELETE", "/v1/ns/service?serviceName=kept").expect_refusal(400, "has persistent instances");
    expect(nodes, "kept", "DEFAULT persistent on, DEFAULT ephemeral on");
    nodes.next().change("DELETE", &format!("/v1/ns/instance?{}&ephemeral=false", at("kept")));
    nodes.next().change("DELETE", "/v1/ns/service?serviceName=kept");
    expect(nodes, "kept", "");
}

pub(super) fn a_switch_is_set_or_refused(nodes: &Nodes<'_>) {
    const PATH: &str = "/v3/admin/ns/ops/switches";
    let read = || nodes.next().fetch_json(PATH)["data"].as_object().unwrap().clone();
    let set = |path, name: &str, value: &Value| {
        let text = value.as_str().map_or_else(|| value.to_string(), str::to_owned);
        nodes.next().call("PUT", path, &[("entry", name), ("value", &text)])
    };
    for (name, before) in read() {
        let new = match (&*name, &before) {
            ("enableStandalone" | "name" | "checksum", _) => {
                set(PATH, &name, &before).expect_ok(&name);
                set(PATH, &name, &json!(false)).expect_refusal(400, "can be changed");
                continue;
            }
            // These would disturb the next requests, or have a syntax of their own.
            ("overriddenServerStatus" | "masters" | "limitedUrlMap", _) => continue,
            ("distroThreshold", _) => json!(0.5),
            (_, Value::Bool(flag)) => json!(!flag),
            (_, Value::Number(number)) => json!(number.as_i64().unwrap() + 1),
            (_, Value::String(_)) => json!("9.9.9"),
            (_, Value::Array(_)) => json!(["a"]),
            ("adWeightMap", _) => json!({"a": 1}),
            _ => json!({"max": 4000, "min": 1000, "factor": 0.5}),
        };
        let others = read();
        set("/v1/ns/operator/switches", &name, &new).expect_ok(&name);
        assert_eq!(read()[&name], new, "{name}");
        set(PATH, &name, &before).expect_ok(&name);
        assert_eq!(read(), others, "{name}");
    }
    set("/v1/ns/operator/switches", "healthcheck", &json!(false)).expect_refusal(400, "no switch 'healthcheck'");
    set(PATH, "tcpHealthParams", &json!(5)).expect_refusal(400, "must be JSON such as");
}

fn set_checker(server: &Server, service: &str, checker: &Value) -> crate::client::Answer {
    let place = [("serviceName", service), ("clusterName", "DEFAULT"), ("checkPort", "1")];
    let check = [("useInstancePort4Check", "true"), ("healthChecker", &checker.to_string())];
    server.call("PUT", "/v1/ns/cluster", &[&place[..], &check].concat())
}

fn wait_for_health(server: &Server, service: &str, healthy: bool) {
    let target = format!("/v3/admin/ns/instance/list?serviceName={service}");
    wait_for_value(PATIENCE, service, json!(healthy), || server.fetch(&target).json()["data"][0]["healthy"].clone());
}

pub(super) fn a_closed_port_is_never_called_healthy(nodes: &Nodes<'_>) {
    let [once_open, never_open] = [(); 2].map(|()| Port::reserve());
    let listen = || TcpListener::bind(("127.0.0.1", once_open.number)).unwrap();
    let listener = listen();
    nodes.next().change("POST", "/v1/ns/service?serviceName=protected&protectThreshold=0.5");
    let cases = [("stopped", &once_open, 0), ("protected", &once_open, 1), ("unreached", &never_open, 1)];
    for (service, port, _) in cases {
        nodes.next().register(service, "127.0.0.1", port.number, "ephemeral=false&healthy=false");
    }
    let offered = |server: &Server, service: &str| {
        server.fetch(&format!("/v1/ns/instance/list?serviceName={service}&healthyOnly=true")).hosts().len()
    };
    for service in ["stopped", "protected"] {
        wait_for_health(nodes.next(), service, true);
    }
    drop(listener);
    for server in nodes.all {
        for (service, _, count) in cases {
            wait_for_health(server, service, false);
            wait_for_value(PATIENCE, service, count, || offered(server, service));
        }
    }
    let _listener = listen();
    nodes.all.iter().for_each(|server| wait_for_value(PATIENCE, "its return", 1, || offered(server, "stopped")));
}

#[test]
fn a_closed_port_on_a_single_node() {
    a_closed_port_is_never_called_healthy(&Nodes::of(&[Server::start(&[])]));
}

#[test]
fn a_health_check_follows_its_settings_or_refuses_them() {
    let server = Server::start(&[]);
    let application = serve(|request| {
        let has_headers =
            request.header("x-back") == Some("http://a:1") && request.header("user-agent") == Some("probe");
        Some(reply(if has_headers { request.path()[1..].parse().unwrap() } else { 400 }, CLOSE, ""))
    });
    let cases = [(204, 204, true), (204, 200, false), (0, 200, true), (401, 401, true)];
    for (expected, given, healthy) in cases {
        let service = format!("s{expected}-{given}");
        server.register(&service, "127.0.0.1", application.port(), &format!("ephemeral=false&healthy={}", !healthy));
        let headers = "X-Back: http://a:1|User-Agent:probe|";
        let checker =
            json!({"type": "http", "path": format!("/{given}"), "headers": headers, "expectedResponseCode": expected});
        set_checker(&server, &service, &checker).expect_ok(&service);
    }
    for (checker, reason) in [
        (json!({"path": "/200"}), "its type must be"),
        (json!({"type": "HTTP", "headers": "a:b|sesame"}), "header 2 of the health check is invalid"),
        (json!({"type": "HTTP", "headers": "Content-Length:7"}), "header 1 of the health check is invalid"),
        (json!({"type": "HTTP", "expectedResponseCode": 20}), "from 200 to 599"),
    ] {
        set_checker(&server, "s0-200", &checker).expect_refusal(400, reason);
    }
    for (expected, given, healthy) in cases {
        wait_for_health(&server, &format!("s{expected}-{given}"), healthy);
    }
}

#[test]
fn an_alert_tells_a_marked_instance_from_a_drained_one() {
    let server = Server::configured(&[], "nacre.journal.outage-ms=1000\n");
    for (service, change, reason) in [
        ("marked", "/v1/ns/health/instance?healthy=false", "it was marked as unhealthy"),
        ("drained", "/v1/ns/instance?enabled=false", "it was deregistered or drained"),
    ] {
        server.change("POST", &format!("/v1/ns/service?serviceName={service}&metadata=nacre.min-instances=1"));
        set_checker(&server, service, &json!({"type": "none"})).expect_ok(service);
        server.register(service, "127.0.0.2", 1, "ephemeral=false");
        server.change("PUT", &format!("{change}&{}", at(service)));
        let entries = || super::commands::at(&server, &format!("journal --kind outage --service {service}")).out;
        wait_for_part(PATIENCE, reason, entries);
        assert_eq!(entries().matches("it was").count(), 1, "{}", entries());
        let incidents = server.fetch_json("/v1/status")["incidents"].as_array().unwrap().clone();
        assert!(incidents.iter().any(|one| one["name"] == service && one["reason"] == reason), "{incidents:?}");
    }
    assert!(server.fetch("/journal").text().contains("it was marked as unhealthy"));
}

#[test]
fn a_heartbeat_without_a_cluster_creates_no_twin() {
    let server = Server::start(&[]);
    let beat = |service: &str, ephemeral: bool| {
        let beat = encode(&json!({"ip": "127.0.0.2", "port": 1, "ephemeral": ephemeral}).to_string());
        server.ask_with("PUT", &format!("/v1/ns/instance/beat?serviceName={service}&beat={beat}"), &[PYTHON])
    };
    for (service, clusters, ephemeral, status, after) in [
        ("a", "None", true, 200, "None ephemeral off"),
        ("b", "None", false, 200, "None persistent off"),
        ("c", "", true, 200, "DEFAULT ephemeral on"),
        ("d", "east west", true, 400, "east ephemeral off, west ephemeral off"),
    ] {
        for cluster in clusters.split_whitespace() {
            server.register(
                service,
                "127.0.0.2",
                1,
                &format!("clusterName={cluster}&ephemeral={ephemeral}&enable=False"),
            );
        }
        assert_eq!((beat(service, ephemeral).status, &*described(&server, service)), (status, after));
    }
}
