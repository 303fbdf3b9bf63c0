//! Tests that all routes which name an instance find it alike: by its address, unless they name a cluster. Only a read, a batch
//! and an explicit `DEFAULT` depend on the version of Nacos.

use std::time::Duration;

use serde_json::{Value, json};

use crate::cluster::trio::Trio;
use crate::grpc::client::Client;
use crate::requests::Requests;
use crate::server::Server;
use crate::wait::wait_for_condition;
use Action::{Beat, Drain, FullBeat, Label, Read, Remove, RemovePersistent, Reset, SetHealth, Unlabel, Weigh};

const LIKE_2: &str = "nacre.v1.like=2\n";

/// What a request does to its instance.
#[derive(Debug, Clone, Copy, PartialEq)]
enum Action {
    Read,
    Remove,
    RemovePersistent,
    Weigh,
    Label,
    Unlabel,
    SetHealth,
    Beat,
    FullBeat,
    /// A registration with `enabled=false` takes the instance of a connected client out of service.
    Drain,
    Reset,
}

const INSTANCE: &str = "/v1/ns/instance /v2/ns/instance /v3/admin/ns/instance";
const BATCH: &str =
    "/v1/ns/instance/metadata/batch /v2/ns/instance/metadata/batch /v3/admin/ns/instance/metadata/batch";
const BEAT: &str = "/v1/ns/instance/beat /v2/ns/instance/beat";
const ROUTES: [(&str, &str, Action); 18] = [
    ("GET", INSTANCE, Read),
    ("DELETE", INSTANCE, Remove),
    ("DELETE", "/v3/client/ns/instance", Remove),
    ("DELETE", "/v3/console/ns/instance", RemovePersistent),
    ("PUT", INSTANCE, Weigh),
    ("PUT", "/v3/admin/ns/instance/partial /v3/console/ns/instance", Weigh),
    ("PATCH", "/v1/ns/instance /v2/ns/instance", Weigh),
    ("PUT", BATCH, Label),
    ("DELETE", BATCH, Unlabel),
    ("PUT", "/v1/ns/health /v2/ns/health", SetHealth),
    ("PUT", "/v1/ns/health/instance /v2/ns/health/instance /v3/admin/ns/health/instance", SetHealth),
    ("PUT", BEAT, Beat),
    ("PUT", BEAT, FullBeat),
    ("GET", "/v1/ns/api/clientBeat", FullBeat),
    ("POST", "/v3/client/ns/instance", Beat),
    ("POST", INSTANCE, Drain),
    ("POST", "/v3/client/ns/instance", Drain),
    ("DELETE", "/v1/ns/instance/override", Reset),
];

#[derive(Debug, Clone, Copy, PartialEq)]
enum Kind {
    Beating,
    Persistent,
    Connected,
}

/// One route, tried on one kind of instance.
#[derive(Debug, Clone, Copy)]
struct Trial {
    method: &'static str,
    path: &'static str,
    action: Action,
    kind: Kind,
}

fn trials() -> Vec<Trial> {
    let mut all = Vec::new();
    for (method, paths, action) in ROUTES {
        let kinds: &[Kind] = match action {
            Read | Remove | Weigh | Label | Unlabel => &[Kind::Beating, Kind::Persistent, Kind::Connected],
            SetHealth | RemovePersistent => &[Kind::Persistent],
            Beat | FullBeat => &[Kind::Beating],
            Drain | Reset => &[Kind::Connected],
        };
        for path in paths.split(' ') {
            all.extend(kinds.iter().map(|&kind| Trial { method, path, action, kind }));
        }
    }
    all
}

impl Trial {
    /// Whether the route only looks in `DEFAULT` by default. Its answer shows that it has found nothing.
    fn needs_cluster(self) -> bool {
        self.path.starts_with("/v1") && [Read, Label, Unlabel].contains(&self.action)
    }

    /// Returns the name with its group. The gRPC client uses `G`, and the oldest route knows no groups.
    fn service(self, name: &str) -> String {
        if self.path.ends_with("clientBeat") { name.to_owned() } else { format!("G@@{name}") }
    }

    /// Returns the cluster of each instance of a service, with all that a request can change.
    fn states(self, server: &Server, name: &str) -> Vec<(String, Value)> {
        let service = self.service(name);
        let page = server.fetch_json(&format!("/v2/ns/catalog/instances?serviceName={service}&pageNo=1&pageSize=9"));
        let state = |one: &Value| json!([one["port"], one["weight"], one["healthy"], one["enabled"], one["metadata"]]);
        let all = page["data"]["instances"].as_array().unwrap().iter();
        all.map(|one| (one["clusterName"].as_str().unwrap().to_owned(), state(one))).collect()
    }

    /// Registers an address in each of the `clusters`, and another address beside them.
    async fn prepare(self, server: &Server, name: &str, clusters: &str) -> Option<Client> {
        let service = self.service(name);
        let places = || clusters.split(' ').map(|cluster| (cluster, 1)).chain([("beside", 2)]);
        let mut client = None;
        if self.kind == Kind::Connected {
            let instance = |(cluster, port)| json!({"ip": "127.0.0.2", "port": port, "clusterName": cluster});
            let client = client.insert(Client::connect(server.address().port()).await);
            client.register_batch(name, &places().map(instance).collect::<Vec<_>>()).await;
        } else {
            server.change("POST", &format!("/v1/ns/service?serviceName={service}"));
        }
        for (cluster, port) in places() {
            let of_cluster = format!("serviceName={service}&clusterName={cluster}");
            if self.kind == Kind::Persistent {
                let unchecked = "checkPort=1&useInstancePort4Check=true&healthChecker=%7B%22type%22:%22NONE%22%7D";
                server.change("PUT", &format!("/v1/ns/cluster?{of_cluster}&{unchecked}"));
            }
            // A heartbeat shows by healing its instance.
            let (method, fields) = match self.kind {
                Kind::Beating => ("POST", "healthy=false"),
                Kind::Persistent => ("POST", "healthy=false&ephemeral=false"),
                Kind::Connected => ("PATCH", ""),
            };
            let instance = format!("{of_cluster}&ip=127.0.0.2&port={port}&metadata=zone=in-{cluster}&{fields}");
            server.change(method, &format!("/v1/ns/instance?{instance}"));
        }
        client
    }

    /// Sends the request, and returns its status and text. An empty `cluster` is left out.
    fn send(self, server: &Server, name: &str, cluster: &str) -> (u16, String) {
        let service = self.service(name);
        let ephemeral = self.kind != Kind::Persistent;
        let kind = ephemeral.to_string();
        let mut pairs = vec![("serviceName", &*service), ("ip", "127.0.0.2"), ("port", "1"), ("ephemeral", &kind)];
        let mut instance = json!({"ip": "127.0.0.2", "port": 1, "ephemeral": ephemeral});
        if !cluster.is_empty() {
            pairs.push(("clusterName", cluster));
            instance["clusterName"] = cluster.into();
        }
        let beat = instance.to_string();
        let list = format!("[{instance}]");
        match self.action {
            Read | Remove | RemovePersistent | Reset => {}
            Weigh => pairs.push(("weight", "7")),
            Label | Unlabel => pairs.extend([("instances", &*list), ("metadata", "zone=other")]),
            SetHealth => pairs.push(("healthy", "true")),
            Beat => pairs.push(("heartBeat", "true")),
            FullBeat => pairs.extend([("beat", &*beat), ("dom", &service)]),
            Drain => pairs.push(("enabled", "false")),
        }
        let answer = server.call(self.method, self.path, &pairs);
        (answer.status, answer.text())
    }

    /// Returns the clusters of the instances in `before` that the request has changed, or has put into its `answer`.
    fn reached(self, before: &[(String, Value)], after: &[(String, Value)], answer: &str) -> String {
        let is_read = |cluster: &str| self.action == Read && answer.contains(&format!("in-{cluster}"));
        let reached = before.iter().filter(|one| !after.contains(one) || is_read(&one.0));
        reached.map(|(cluster, _)| &**cluster).collect::<Vec<_>>().join(" ")
    }
}

#[test]
fn the_table_has_every_route_that_names_an_instance() {
    let trials = trials();
    for route in nacre::internals::http::ROUTES.iter() {
        let is_about_one = ["/ns/instance", "/ns/health", "Beat"].iter().any(|part| route.path.contains(part))
            && !["/list", "/statuses", "/server", "/checkers"].iter().any(|end| route.path.ends_with(end));
        let is_tried = trials.iter().any(|trial| route.path == trial.path && route.method == trial.method);
        assert_eq!(is_tried, is_about_one, "{} {}", route.method, route.path);
    }
}

#[tokio::test]
async fn every_route_finds_its_instance_by_the_same_rule() {
    // Each case has the clusters with the address, the named one, and those that Nacos 1.4's and the later rule find.
    let cases = [
        ("east", "east", "east", "east"),
        ("east", "", "", "east"),
        ("east", "DEFAULT", "", "east"),
        ("east", "west", "", ""),
        ("DEFAULT east", "", "DEFAULT", "DEFAULT"),
        ("east west", "", "", ""),
    ];
    for properties in ["", LIKE_2] {
        let (server, _) = Server::with_grpc(&["--durability", "off"], properties);
        let all = trials().into_iter().flat_map(|trial| cases.map(|case| (trial, case)));
        for (number, (trial, (clusters, named, in_cluster, by_address))) in all.enumerate() {
            let name = format!("s{number}");
            let _client = trial.prepare(&server, &name, clusters).await;
            let before = trial.states(&server, &name);
            let (status, answer) = trial.send(&server, &name, named);
            let after = trial.states(&server, &name);

            let case = format!("{properties}{trial:?} with {named:?} among {clusters}: {status} {answer}");
            let is_by_address =
                properties == LIKE_2 || !trial.path.starts_with("/v1") || (named.is_empty() && !trial.needs_cluster());
            let expected = if is_by_address { by_address } else { in_cluster };
            assert_eq!(trial.reached(&before, &after, &answer), expected, "{case}");
            if !expected.is_empty() {
                assert!(status == 200 && after.len() <= before.len(), "{case}");
            } else if is_by_address
                && named.is_empty()
                && trial.action != Drain
                && !(trial.action == Beat && trial.method == "POST")
            {
                assert!(status == 400 && answer.contains("name one"), "{case}");
            }
        }
    }
}

#[tokio::test]
async fn a_heartbeat_does_not_adopt_an_instance_that_needs_none() {
    let (server, _) = Server::with_grpc(&["--durability", "off"], "");
    let beat = Trial { method: "PUT", path: "/v2/ns/instance/beat", action: FullBeat, kind: Kind::Beating };
    for (name, kind) in [("a", Kind::Persistent), ("b", Kind::Connected)] {
        let _client = Trial { kind, ..beat }.prepare(&server, name, "east").await;
        beat.send(&server, name, "");
        assert!(beat.states(&server, name).iter().any(|(cluster, _)| cluster == "DEFAULT"), "{kind:?}");
    }
}

#[tokio::test]
async fn any_member_finds_an_instance_by_its_address() {
    let trio = Trio::start("");
    let patience = Duration::from_secs(20);
    for (number, trial) in
        trials().into_iter().filter(|trial| trial.kind != Kind::Connected && !trial.needs_cluster()).enumerate()
    {
        let name = format!("s{number}");
        let [first, second] = [number, number + 1].map(|at| &trio.servers[at % 3]);
        trial.prepare(first, &name, "east").await;
        wait_for_condition(patience, "both instances", || trial.states(second, &name).len() == 2);
        let before = trial.states(second, &name);
        let (status, answer) = trial.send(second, &name, "");
        assert_eq!(status, 200, "{trial:?}: {answer}");
        let is_reached = || trial.reached(&before, &trial.states(second, &name), &answer) == "east";
        wait_for_condition(patience, &format!("{trial:?}"), is_reached);
    }
}
