//! The naming routes below `/v2/ns` and `/v3/admin/ns`. The parameters are those of the maintainer client of Nacos 3.

use serde_json::{Value, json};

use crate::auth::{PROPERTIES, Site};
use crate::client::{Answer, encode};
use crate::requests::Requests;
use crate::server::Server;

const ORDERS: &str = "namespaceId=dev&groupName=shop&serviceName=orders";

/// Returns the data of a successful answer.
pub(crate) fn data(answer: &Answer) -> Value {
    let body: Value = serde_json::from_slice(&answer.body).unwrap_or_default();
    assert_eq!((answer.status, &body["code"]), (200, &json!(0)), "{}", answer.text());
    body["data"].clone()
}

/// Returns one field of each item in a list.
pub(crate) fn column(list: &Value, field: &str) -> Value {
    list.as_array().unwrap().iter().map(|item| item[field].clone()).collect()
}

/// A node without logins.
struct Admin(Server);

impl Admin {
    fn start() -> Self {
        Self(Server::start(&["--durability", "off"]))
    }

    fn answer(&self, request: &str) -> Answer {
        self.0.ask_line(&request.replacen(' ', " /v3/admin/ns/", 1))
    }

    fn data(&self, request: &str) -> Value {
        data(&self.answer(request))
    }

    fn confirm(&self, request: &str) {
        assert_eq!(self.data(request), "ok", "{request}");
    }
}

#[test]
fn services_and_clusters_are_managed() {
    let node = Admin::start();
    let selector = encode(r#"{"type":"none","type":"none","contextType":"none"}"#);
    node.confirm(&format!(
        "POST service?{ORDERS}&metadata=a=1&ephemeral=false&protectThreshold=0.5&selector={selector}"
    ));
    let checker = encode(r#"{"type":"NONE","type":"NONE"}"#);
    let cluster = format!("clusterName=c1&checkPort=81&useInstancePort4Check=false&healthChecker={checker}");
    node.confirm(&format!("PUT cluster?{ORDERS}&{cluster}&metadata=null"));
    let c1 = json!({"clusterName": "c1", "healthChecker": {"type": "NONE"}, "healthyCheckPort": 81,
        "useInstancePortForCheck": false, "metadata": {}, "hosts": null});
    let detail = json!({"namespaceId": "dev", "groupName": "shop", "serviceName": "orders", "clusterMap": {"c1": c1},
        "metadata": {"a": "1"}, "protectThreshold": 0.5, "selector": {"type": "none", "contextType": "NONE"},
        "ephemeral": false});
    assert_eq!(node.data(&format!("GET service?{ORDERS}")), detail);

    let rule = "CONSUMER.label.a=PROVIDER.label.a";
    let selector = encode(&format!(r#"{{"type":"LabelSelector","type":"label","expression":"{rule}"}}"#));
    let update = format!("PUT /v1/ns/service?{ORDERS}&protectThreshold=0&selector={selector}");
    assert_eq!(node.0.ask_line(&update).text(), "ok");
    let label = json!({"type": "label", "expression": rule, "labels": ["a"], "contextType": "CMDB"});
    assert_eq!(node.data(&format!("GET service?{ORDERS}"))["selector"], label);

    node.confirm("POST instance?namespaceId=dev&serviceName=stock&ip=127.0.0.2&port=80&enabled=false");
    node.confirm("PUT service?namespaceId=dev&serviceName=stock&protectThreshold=1");
    let list = |query: &str| node.data(&format!("GET service/list?namespaceId=dev&{query}"));
    let stock = json!({"name": "stock", "groupName": "DEFAULT_GROUP", "clusterCount": 1, "ipCount": 1,
        "healthyInstanceCount": 1, "triggerFlag": "true"});
    assert_eq!(
        list("pageSize=1"),
        json!({"totalCount": 2, "pageNumber": 1, "pagesAvailable": 2, "pageItems": [stock]})
    );
    for (query, names) in [
        ("groupNameParam=&serviceNameParam=", json!(["stock", "orders"])),
        ("pageNo=2&pageSize=1", json!(["orders"])),
        ("pageNo=2147483647&pageSize=2147483647", json!([])),
        ("groupNameParam=ho&serviceNameParam=rde", json!(["orders"])),
        ("ignoreEmptyService=true", json!(["stock"])),
    ] {
        assert_eq!(column(&list(query)["pageItems"], "name"), names, "{query}");
    }
    let full = &list("withInstances=true")["pageItems"];
    assert_eq!(column(&full[0]["clusterMap"]["DEFAULT"]["hosts"], "enabled"), json!([false]));
    assert_eq!((column(full, "ephemeral"), &full[1]["clusterMap"]["c1"]["hosts"]), (json!([true, false]), &json!([])));
    node.confirm(&format!("DELETE service?{ORDERS}"));
    assert_eq!(list("")["totalCount"], 1);
}

#[test]
fn instances_are_managed() {
    let node = Admin::start();
    let (first, second) = (format!("{ORDERS}&ip=127.0.0.2&port=80"), format!("{ORDERS}&ip=127.0.0.3&port=80"));
    node.confirm(&format!("POST instance?{first}&metadata=own=x&healthy=false"));
    node.confirm(&format!("POST instance?{second}&clusterName=c1"));
    node.confirm(&format!("PUT instance/partial?{first}&weight=3.0&healthy=true&enabled=true&metadata=%7B%7D"));
    node.confirm(&format!("PUT instance?{first}&enabled=false&metadata=zone=a"));
    let shown = node.data(&format!("GET instance?{first}"));
    let changed = ["weight", "enabled", "healthy", "metadata"].map(|field| &shown[field]);
    assert_eq!(json!(changed), json!([3.0, false, false, {"own": "x", "zone": "a"}]));

    let ips = |query: &str| column(&node.data(&format!("GET instance/list?{ORDERS}&{query}")), "ip");
    assert_eq!(ips(""), json!(["127.0.0.2", "127.0.0.3"]));
    assert_eq!(ips("clusterName=c1,other"), json!(["127.0.0.3"]));
    assert_eq!(ips("healthyOnly=true"), json!(["127.0.0.3"]));
    let catalog = format!("GET /v2/ns/catalog/instances?{ORDERS}&pageNo=1&pageSize=9&enabledOnly=false");
    assert_eq!(data(&node.0.ask_line(&catalog)), json!({"instances": [shown], "count": 1}));

    node.confirm(&format!("POST instance?{ORDERS}&ip=127.0.0.4&port=80&ephemeral=false"));
    let batch = |query: &str| node.data(&format!("PUT instance/metadata/batch?{ORDERS}&metadata=b=2&{query}"));
    let listed = |entry: Value| format!("instances={}", encode(&json!([entry]).to_string()));
    let only = listed(json!({"ip": "127.0.0.2", "port": "80", "clusterName": null}));
    let updated = json!({"updated": ["127.0.0.2:80:unknown:DEFAULT:ephemeral"]});
    assert_eq!(batch(&format!("consistencyType=ephemeral&{only}")), updated);
    let persistent = json!({"updated": ["127.0.0.4:80:unknown:DEFAULT:persist"]});
    assert_eq!(batch(&listed(json!({"ip": "127.0.0.4", "port": 80}))), persistent);
    assert_eq!(batch("consistencyType=persist"), persistent);
    assert_eq!(batch("")["updated"].as_array().unwrap().len(), 3);
    assert_eq!(node.data(&format!("DELETE instance/metadata/batch?{ORDERS}&metadata=own=1&{only}")), updated);
    assert_eq!(node.data(&format!("GET instance?{first}"))["metadata"], json!({"b": "2", "zone": "a"}));
    node.confirm(&format!("DELETE instance?{second}&clusterName=c1"));
    assert_eq!(ips("clusterName=c1"), json!([]));

    for (request, status, code) in [
        (&*format!("PUT instance/metadata/batch?{ORDERS}&metadata=c=3&instances=oops"), 400, 20_002),
        (&format!("PUT instance/metadata/batch?{ORDERS}&metadata=c=3&instances=%5B%7B%7D%5D"), 400, 20_002),
        (&format!("PUT instance/metadata/batch?{ORDERS}&metadata=c=3&consistencyType=all"), 400, 20_002),
        (&format!("PUT instance/partial?{second}"), 400, 21_004),
        (&format!("PUT cluster?{ORDERS}&clusterName=c1"), 400, 10_000),
        (&format!("GET instance?{second}"), 404, 20_004),
        ("GET instance/list?serviceName=unknown", 404, 20_004),
        ("GET service/list?pageNo=0", 400, 20_002),
        ("GET service/list?withInstances=maybe", 400, 20_002),
        ("GET client", 400, 10_000),
        ("GET client?clientId=127.0.0.9:80%23true", 404, 20_004),
        ("PUT ops/switches?entry=unknown&value=1", 400, 20_002),
    ] {
        let answer = node.answer(request);
        let body = answer.json();
        assert_eq!((answer.status, &body["code"]), (status, &json!(code)), "{request}");
    }
    node.confirm("PUT ops/switches?entry=defaultCacheMillis&value=4000");
    assert_eq!(node.data("GET ops/switches")["defaultCacheMillis"], 4_000);
    node.confirm("PUT ops/switches?entry=overriddenServerStatus&value=READ_ONLY");
    assert_eq!(node.data("GET ops/metrics"), json!({"status": "READ_ONLY"}));
    assert_eq!(node.answer(&format!("DELETE instance?{first}")).status, 503);
}

#[test]
fn a_user_sees_no_client_or_service_of_another_namespace() {
    let site = Site::start_with(PROPERTIES, &["--durability", "off"]);
    for instance in ["dev&serviceName=mine&port=1", "prod&serviceName=secret&port=1", "prod&serviceName=secret&port=2"]
    {
        data(&site.by(&site.admin, "POST", &format!("/v3/admin/ns/instance?ip=127.0.0.2&namespaceId={instance}")));
    }
    let user = site.user("dev", "pw", &[("dev:*:*", "r")]);
    for api in ["/v2/ns", "/v3/admin/ns"] {
        let get = |token: &str, target: &str| site.by(token, "GET", &format!("{api}/client{target}"));
        let published = "/publish/list?clientId=127.0.0.2:1%23true";
        assert_eq!(column(&data(&get(&site.admin, published)), "serviceName"), json!(["mine", "secret"]));
        assert_eq!(column(&data(&get(&user, &format!("{published}&namespaceId=dev"))), "serviceName"), json!(["mine"]));
        assert_eq!(data(&get(&user, "/list?namespaceId=dev")), json!(["127.0.0.2:1#true"]));
        assert_eq!(get(&user, "?clientId=127.0.0.2:2%23true&namespaceId=dev").status, 404);
        let of_service = "/service/publisher/list?serviceName=secret&namespaceId";
        assert_eq!(data(&get(&user, &format!("{of_service}=dev"))), json!([]));
        for target in
            [published, "/list", "/list?namespaceId=", "/list?namespaceId=prod", &format!("{of_service}=prod")]
        {
            assert_eq!(get(&user, target).status, 403, "{api} {target}");
        }
    }
}

#[test]
fn what_a_request_sets_is_what_the_next_read_shows() {
    let (node, instance) = (Admin::start(), format!("instance?{ORDERS}&ip=127.0.0.2&port=80"));
    node.confirm(&format!("POST {instance}&enabled=1&healthy=1&ephemeral=1"));
    assert_eq!(node.answer(&format!("PUT {instance}&enabled=ture")).status, 400);
    let shown = node.data(&format!("GET {instance}"));
    assert_eq!(["enabled", "healthy", "ephemeral"].map(|name| &shown[name]), [true; 3]);
    node.confirm("PUT ops/switches?entry=pushVersion&value=java:1.2.3");
    assert_eq!(node.data("GET ops/switches")["pushVersionOfJava"], "1.2.3");

    let ask = |request: &str| node.0.ask_line(&(request.replacen(' ', " /v3/admin/cs/", 1) + "&groupName=G&dataId=a"));
    data(&ask("POST config?content=1&desc=about"));
    let id = data(&ask("GET history/list?pageNo=1&pageSize=1"))["pageItems"][0]["id"].clone();
    let entry = data(&ask(&format!("GET history?nid={}", id.as_str().unwrap())));
    assert!(entry["extInfo"].as_str().unwrap().contains(r#""c_desc":"about""#), "{entry}");
    for tag in ["blue", "tag_blue"] {
        data(&ask("POST config?content=2&tag=blue"));
        data(&ask(&format!("DELETE config?tag={tag}")));
        assert_eq!(ask("GET config/gray?grayName=tag_blue").status, 404);
    }
}

#[test]
fn refusals_have_the_envelope() {
    let (open, closed) = (Admin::start().0, Server::configured(&[], PROPERTIES));
    for (server, request, code) in [
        (&open, "GET /v3/admin/cs/config?groupName=G&dataId=a!", 20_002),
        (&open, "GET /v3/admin/ns/nothing", 20_004),
        (&closed, "GET /v3/admin/ns/service/list", 10_001),
    ] {
        let answer = server.ask_line(request);
        let body = answer.json();
        assert!(answer.status >= 400 && body["code"] == code && body["data"].is_string(), "{request}: {body}");
    }
}
