//! Sends every request of HTTP and gRPC as a stranger, and looks for data in the answers.

use std::time::Duration;

use nacre::internals::http::ROUTES;
use serde_json::{Value, json};

use super::callers::{OTHER_MACHINE, connect};
use super::{PROPERTIES, Site};
use crate::abilities::lacks_loopback_network;
use crate::client::{Client, encode};
use crate::grpc::client::{batch_request, instance_request};
use crate::metrics::OPENED;
use crate::requests::Requests;
use crate::server::Server;
use crate::wait::wait_for_part;

/// Every hidden text has this word, and no request does.
const SECRET: &str = "sesame";
/// The namespace `vault` has this many instances and configurations.
const COUNT: u16 = 137;
/// The routes that a node answers for every machine.
const PROBES: [&str; 4] = ["/liveness", "/readiness", "/actuator/health", "/settled"];
/// The parameters name one service or configuration, all of a namespace, or all of all namespaces.
const QUERIES: [&str; 6] = [
    "namespaceId=vault&tenant=vault&serviceName=s&dom=s&dataId=d&group=G&groupName=G&ip=127.0.0.1&port=1&clusterName=DEFAULT",
    "namespaceId=vault&tenant=vault&namespace=vault&in=vault&customNamespaceId=vault&show=all&dataId=&group=&search=blur",
    "namespaceId=dev&tenant=dev&serviceName=s&dataId=d&group=G&groupName=G&ip=127.0.0.1&q=127.0.0.1&compare=vault",
    "namespaceId=dev&tenant=*&dataId=&group=&search=blur&q=s&nid=1&id=1&ids=1,2,3&attention=all",
    "namespaceId=dev&ip=127.0.0.1&all=true&export=true",
    "ip=127.0.0.1",
];

/// Fills the namespace `vault`, which has a label, and one that only clients use.
fn hide(server: &Server, login: &str) {
    let mut client = server.client();
    let mut post = |target: &str| drop(client.change("POST", &format!("{target}&{login}")));
    post(&format!("/v1/console/namespaces?customNamespaceId=vault&namespaceName={SECRET}&namespaceDesc={SECRET}"));
    post(&format!("/v1/console/namespaces?customNamespaceId={SECRET}-labelled&namespaceName=label"));
    post(&format!("/v1/cs/configs?tenant=vault&group=G&dataId=d&content={SECRET}&desc={SECRET}"));
    post(&format!("/v1/ns/instance?namespaceId=vault&serviceName=G@@s&ip=127.0.0.1&port=1&metadata=a={SECRET}"));
    for number in 2..=COUNT {
        let namespace = if number == COUNT { SECRET } else { "vault" };
        post(&format!("/v1/cs/configs?tenant={namespace}&group=G&dataId={SECRET}{number}&content=a"));
        post(&format!("/v1/ns/instance?namespaceId={namespace}&serviceName=G@@{SECRET}&ip=127.0.0.1&port={number}"));
    }
}

fn grpc_requests() -> Vec<(&'static str, Value)> {
    let instance = json!({"ip": "127.0.0.1", "port": 1});
    let key = json!({"tenant": "vault", "group": "G", "dataId": "d", "content": "new", "md5": ""});
    let watch = |pattern| json!({"groupKeyPattern": pattern, "watchType": "WATCH", "initializing": true});
    let mut all = vec![
        ("InstanceRequest", instance_request("deregisterInstance", "s", instance.clone())),
        ("BatchInstanceRequest", batch_request("s", std::slice::from_ref(&instance))),
        ("PersistentInstanceRequest", instance_request("registerInstance", "s", instance)),
        ("ServiceQueryRequest", json!({"serviceName": "s", "groupName": "G"})),
        ("SubscribeServiceRequest", json!({"serviceName": "s", "groupName": "G", "subscribe": true})),
        ("ServiceListRequest", json!({"groupName": "G", "pageNo": 1, "pageSize": 10})),
        ("ConfigBatchListenRequest", json!({"listen": true, "configListenContexts": [key]})),
        ("NamingFuzzyWatchRequest", watch("vault>>*>>*")),
        ("ConfigFuzzyWatchRequest", watch("vault>>*>>*")),
    ];
    all.extend(["ConfigQueryRequest", "ConfigPublishRequest", "ConfigRemoveRequest"].map(|kind| (kind, key.clone())));
    all.iter_mut().for_each(|(_, content)| content["namespace"] = "vault".into());
    all
}

/// Returns the faults in the answers to a stranger. Without a `token`, each request but a probe must be refused.
async fn ask_everything(server: &Server, mut http: Client, grpc_port: u16, token: Option<&str>) -> Vec<String> {
    let mut faults = Vec::new();
    let headers = Vec::from_iter(token.map(|token| ("Authorization".to_owned(), format!("Bearer {token}"))));
    for route in ROUTES.iter() {
        let (method, path) = (route.method.as_str(), &*route.path);
        let context = if path == "/v3/console/server/state" { "" } else { "/nacos" };
        for query in QUERIES {
            let target = format!("{context}{path}?{query}&pageNo=1&pageSize=500");
            let answer = http.send(method, &target, &headers, None).expect("an answer");
            let text = answer.text();
            let is_refused = answer.status == 403 && text.contains("nacre.auth.anonymous-from");
            let is_probe = PROBES.iter().any(|end| path.ends_with(end));
            // Libraries ask for the totals of the API, but no page has a reason to show them.
            let is_page = answer.header("Content-Type").is_some_and(|kind| kind.starts_with("text/html"));
            let shows_count = [COUNT - 1, COUNT].iter().any(|count| {
                let is_shown = |(before, after)| text.contains(&format!("{before}{count}{after}"));
                is_shown(("\"configCount\":", ""))
                    || is_page && [(">", "<"), (" ", " instances")].into_iter().any(is_shown)
            });
            if text.contains(SECRET) || shows_count || is_refused != (token.is_none() && !is_probe) {
                faults.push(format!("{method} {target}: {} {text:.600}", answer.status));
            }
        }
    }
    let mut grpc = connect(grpc_port).await;
    token.iter().for_each(|token| grpc.log_in(token));
    for (kind, content) in grpc_requests() {
        let (_, answer) = grpc.request(kind, content).await;
        // A watch may be accepted, because the rights are checked for each name.
        let is_refused = answer["errorCode"] == 403 || token.is_some() && kind.contains("Watch");
        let names_ways = token.is_some() || answer.to_string().contains("nacre.auth.anonymous-from");
        if !is_refused || !names_ways {
            faults.push(format!("{kind}: {answer}"));
        }
    }
    while let Some((kind, push)) = grpc.next_within(Duration::from_millis(700)).await {
        faults.extend(Some(format!("{kind}: {push}")).filter(|text| text.contains(SECRET)));
    }
    let kept = server.fetch("/v1/cs/configs?tenant=vault&group=G&dataId=d&username=nacos&password=nacos").text();
    faults.extend(Some(kept).filter(|text| text != SECRET));
    faults
}

#[tokio::test]
async fn neither_another_machine_nor_a_user_of_another_namespace_gets_any_data() {
    if lacks_loopback_network() {
        return;
    }
    for properties in ["", PROPERTIES] {
        let (mut server, port) = Server::with_grpc(&[], &format!("{OPENED}{properties}"));
        hide(&server, &format!("accessToken={}", server.log_in("nacos", "nacos")));
        // The journal and the console count what a start has restored.
        server.term_and_restart();
        let site = Site::of(server);
        let token = (!properties.is_empty()).then(|| site.user("developer", "pw", &[("dev:*:*", "rw")]));
        let http = Client::at(OTHER_MACHINE, site.server.address());
        let faults = ask_everything(&site.server, http, port, token.as_deref()).await;
        assert!(faults.is_empty(), "{}", faults.join("\n"));
    }
}

#[test]
fn a_user_knows_the_namespaces_in_which_it_has_any_right() {
    let site = Site::start();
    for id in ["dev", "test", "prod"] {
        site.manage("POST", &format!("/v1/console/namespaces?customNamespaceId={id}&namespaceName=name-of-{id}"));
        site.manage("POST", &format!("/v1/ns/instance?namespaceId={id}&serviceName=s&ip=127.0.0.1&port=1"));
    }
    let token = site.user("developer", "pw", &[("dev:*:*", "r"), ("test:G:config/a", "w")]);
    for target in ["/v1/console/namespaces", "/v2/console/namespace/list", "/namespaces", "/v1/journal?kind=namespace"]
    {
        let text = site.by(&token, "GET", target).text();
        assert_eq!(
            ["dev", "test", "prod"].map(|id| text.contains(&format!("name-of-{id}"))),
            [true, true, false],
            "{target}"
        );
    }
    for (path, status) in [("/dev", 200), ("/dev/service/s", 200), ("/prod", 403), ("/prod?namespaceId=dev", 400)] {
        assert_eq!(site.by(&token, "GET", &format!("/prometheus/namespaceId{path}")).status, status, "{path}");
    }
    let slip = site.by(&site.admin, "POST", "/v1/auth/permissions?role=developer&resource=prod:*:configs/*&action=r");
    slip.expect_refusal(400, "write prod:*:config/*");
}

#[test]
fn an_alert_that_names_configurations_needs_a_right_in_every_namespace() {
    let site = Site::start();
    let token = site.user("developer", "pw", &[("dev:*:*", "r")]);
    let list = encode("hidden-name\u{2}G\u{2}md5\u{2}prod\u{1}");
    site.manage("POST", &format!("/v1/cs/configs/listener?Listening-Configs={list}"));
    for target in ["/v1/status", "/v1/journal?kind=trouble"] {
        wait_for_part(Duration::from_secs(30), "prod/G/hidden-name", || site.manage("GET", target).text());
        assert!(!site.by(&token, "GET", target).expect_ok(target).text().contains("hidden-name"), "{target}");
    }
}
