//! Sends random partial updates through every API, and compares the result with a model in which only the named fields
//! change.

use fastrand::Rng;
use serde_json::{Value, json};

use super::{Nodes, PATIENCE};
use crate::cluster::trio::Trio;
use crate::grpc::client::Client;
use crate::requests::Requests;
use crate::server::Server;
use crate::wait::wait_for_value;

const INSTANCE_ROUTES: [&str; 7] = [
    "PUT /v1/ns/instance",
    "PATCH /v1/ns/instance",
    "PUT /v2/ns/instance",
    "PATCH /v2/ns/instance",
    "PUT /v3/admin/ns/instance",
    "PUT /v3/admin/ns/instance/partial",
    "PUT /v3/console/ns/instance",
];
const SERVICE_ROUTES: [&str; 4] =
    ["/v1/ns/service", "/v2/ns/service", "/v3/admin/ns/service", "/v3/console/ns/service"];
/// Each instance is alone at its port. The kinds live by heartbeats, are persistent, and are either over gRPC.
const KINDS: [(u16, bool); 4] = [(1, true), (2, false), (3, true), (4, false)];

/// Every update sends all keys, so that it is the same whether its route replaces or merges them.
fn metadata(version: u32) -> Value {
    json!({"version": version.to_string(), "preserved.heart.beat.timeout": "900000", "preserved.ip.delete.timeout": "900000"})
}

/// Returns all that the API shows of the instances of a service, in the order of their ports.
fn instances(server: &Server, service: &str) -> Vec<Value> {
    let answer = server.fetch(&format!("/v3/admin/ns/instance/list?serviceName=G@@{service}")).json();
    let mut all = answer["data"].as_array().cloned().unwrap_or_default();
    all.sort_by_key(|one| one["port"].as_u64());
    all
}

/// Registers the kinds with these ports in the cluster `east`.
async fn register(server: &Server, service: &str, ports: &[u16]) -> Client {
    let place = format!("serviceName=G@@{service}&clusterName=east");
    server.change("POST", &format!("/v1/ns/service?{place}"));
    let unchecked = "checkPort=1&useInstancePort4Check=true&healthChecker=%7B%22type%22:%22NONE%22%7D";
    server.change("PUT", &format!("/v1/ns/cluster?{place}&{unchecked}"));
    let mut client = Client::connect_lively(server.address().port()).await;
    for (port, ephemeral) in KINDS.into_iter().filter(|(port, _)| ports.contains(port)) {
        let instance = json!({
            "ip": "127.0.0.2", "port": port, "clusterName": "east", "ephemeral": ephemeral, "weight": 3.0, "metadata": metadata(0),
        });
        match port {
            3 => client.register_with(service, instance).await,
            4 => {
                let request = crate::grpc::client::instance_request("registerInstance", service, instance);
                client.succeed("PersistentInstanceRequest", request).await;
            }
            _ => {
                let metadata = crate::client::encode(&metadata(0).to_string());
                let more = format!("clusterName=east&ephemeral={ephemeral}&weight=3&metadata={metadata}");
                server.register(&format!("G@@{service}"), "127.0.0.2", port, &more);
            }
        }
    }
    client
}

async fn update_instances(nodes: &Nodes<'_>, seed: u64, count: u32) {
    let mut random = Rng::with_seed(seed);
    // Some rules of `PUT /v1` depend on whether a service has gRPC clients.
    for (service, ports) in [("plain", &[1, 2][..]), ("mixed", &[1, 2, 3, 4])] {
        let _client = register(nodes.next(), service, ports).await;
        for server in nodes.all {
            wait_for_value(PATIENCE, "the instances", ports.len(), || instances(server, service).len());
        }
        let mut model = instances(nodes.next(), service);
        for step in 1..=count {
            let expected = &mut model[random.usize(..ports.len())];
            let mut pairs = vec![("serviceName", format!("G@@{service}")), ("ip", "127.0.0.2".into())];
            pairs.push(("port", expected["port"].to_string()));
            let optional = [
                ("clusterName", expected["clusterName"].clone()),
                ("ephemeral", expected["ephemeral"].clone()),
                ("weight", json!(f64::from(random.u8(..4)))),
                ("enabled", json!(random.bool())),
                ("metadata", metadata(step)),
            ];
            for (name, value) in optional.into_iter().filter(|_| random.bool()) {
                pairs.push((name, value.as_str().map_or_else(|| value.to_string(), str::to_owned)));
                expected[name] = value;
            }
            let (method, path) = random.choice(INSTANCE_ROUTES).unwrap().split_once(' ').unwrap();
            let (server, case) = (nodes.next(), format!("seed {seed}, step {step}: {method} {path} {pairs:?}"));
            server.try_call(method, path, &pairs).unwrap().expect_ok(&case);
            for server in nodes.all {
                wait_for_value(PATIENCE, &case, model.clone(), || instances(server, service));
            }
        }
    }
}

fn update_services(nodes: &Nodes<'_>, seed: u64, count: u32) {
    let mut random = Rng::with_seed(seed);
    nodes.next().change("POST", "/v1/ns/service?serviceName=settings&protectThreshold=0.25&metadata=version=0");
    let read = |server: &Server| server.fetch_json("/v1/ns/service?serviceName=settings");
    let mut model = read(nodes.next());
    for step in 1..=count {
        let path = random.choice(SERVICE_ROUTES).unwrap();
        let by_label =
            json!({"type": "label", "expression": format!("CONSUMER.label.a{step} = PROVIDER.label.a{step}")});
        let optional = [
            ("protectThreshold", json!(f64::from(random.u8(..4)) / 4.0)),
            ("metadata", random.choice([json!({}), metadata(step)]).unwrap()),
            ("selector", random.choice([json!({"type": "none"}), by_label]).unwrap()),
        ];
        let mut pairs = vec![("serviceName", "settings".to_owned())];
        let is_required = |name: &str| name == "protectThreshold" && path.starts_with("/v1");
        let named: Vec<_> = optional.into_iter().filter(|(name, _)| is_required(name) || random.bool()).collect();
        pairs.extend(named.iter().map(|(name, value)| (*name, value.to_string())));
        let case = format!("seed {seed}, step {step}: {path} {pairs:?}");
        nodes.next().try_call("PUT", path, &pairs).unwrap().expect_ok(&case);
        let found = read(nodes.next());
        for (name, value) in named {
            model[name] = value;
        }
        // The API shows a selector with further members.
        if model["selector"]["expression"] == found["selector"]["expression"] {
            model["selector"] = found["selector"].clone();
        }
        assert_eq!(found, model, "{case}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_update_changes_only_what_it_names() {
    for (seed, properties) in [(1, ""), (2, "nacre.v1.like=2\n")] {
        let all = [Server::with_grpc(&["--durability", "off"], properties).0];
        update_instances(&Nodes::of(&all), seed, 150).await;
        update_services(&Nodes::of(&all), seed, 100);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn in_a_cluster_too() {
    let mut trio = Trio::stopped("");
    trio.servers.iter_mut().for_each(|server| _ = server.enable_grpc());
    let trio = trio.started();
    update_instances(&Nodes::of(&trio.servers), 3, 60).await;
    update_services(&Nodes::of(&trio.servers), 3, 60);
}

#[test]
fn concurrent_updates_of_a_service_keep_each_other() {
    let server = Server::start(&[]);
    server.change("POST", "/v1/ns/service?serviceName=s");
    let address = server.address();
    for round in 1..=20 {
        std::thread::scope(|scope| {
            for field in [format!("protectThreshold={round}"), format!("metadata=round={round}")] {
                scope.spawn(move || address.change("PUT", &format!("/v2/ns/service?serviceName=s&{field}")));
            }
        });
        let found = server.fetch_json("/v1/ns/service?serviceName=s");
        assert_eq!(
            json!([found["protectThreshold"], found["metadata"]["round"]]),
            json!([f64::from(round), round.to_string()])
        );
    }
}
