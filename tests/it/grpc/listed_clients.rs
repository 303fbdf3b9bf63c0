//! Every member shows the clients of the whole cluster below `/v2/ns` and `/v3/admin/ns`, and changes their instances.

use std::time::Duration;

use serde_json::{Value, json};

use super::cluster::Cluster;
use crate::client::encode;
use crate::newer_naming::{column, data};
use crate::requests::Requests;
use crate::wait::wait_until;

#[tokio::test(flavor = "multi_thread")]
async fn a_member_shows_and_changes_the_clients_of_other_members() {
    let mut cluster = Cluster::start();
    let mut client = cluster.connect(0).await;
    client.register("orders", "127.0.0.2").await;
    client.subscribe("stock").await;
    let id = client.succeed("ServerCheckRequest", json!({})).await["connectionId"].as_str().unwrap().to_owned();
    let udp = std::net::UdpSocket::bind("127.0.0.1:0").unwrap();
    let udp_port = udp.local_addr().unwrap().port();
    let query = format!("/v1/ns/instance/list?serviceName=G@@stock&clientIP=127.0.0.1&udpPort={udp_port}");
    cluster.trio.servers[1].ask_with("GET", &query, &[("User-Agent", "Nacos-Java-Client:v1.4.8")]).expect_ok(&query);

    let ask = |request: &str| data(&cluster.trio.servers[2].ask_line(request));
    let wait_for = |request: &str, pointer: &str, wanted: Value| {
        wait_until(Duration::from_secs(20), request, || {
            let text = cluster.trio.servers[2].ask_line(request).text();
            let answer: Value = serde_json::from_str(&text).unwrap_or_default();
            if answer["data"].pointer(pointer) == Some(&wanted) { Ok(()) } else { Err(text) }
        })
    };
    let ids = json!([format!("127.0.0.1:{udp_port}#true"), id]);
    wait_for("GET /v2/ns/client/list", "", ids.clone());
    let detail = ask(&format!("GET /v3/admin/ns/client?clientId={id}"));
    assert_eq!((&detail["clientType"], &detail["appName"]), (&json!("connection"), &json!("shop")));
    let publisher = json!({"clientId": id, "ip": "127.0.0.2", "port": 80, "clusterName": "DEFAULT"});
    let published = json!([{"namespaceId": "public", "groupName": "G", "serviceName": "orders",
        "publisherInfo": publisher, "subscriberInfo": null}]);
    assert_eq!(ask(&format!("GET /v3/admin/ns/client/publish/list?clientId={id}")), published);
    let publishers = "GET /v3/admin/ns/client/service/publisher/list?groupName=G&serviceName=orders&port=null";
    assert_eq!(ask(publishers), json!([publisher]));
    for id in ids.as_array().unwrap() {
        let subscribed = ask(&format!("GET /v2/ns/client/subscribe/list?clientId={}", encode(id.as_str().unwrap())));
        assert_eq!(column(&subscribed, "serviceName"), json!(["stock"]));
    }
    let stock = "groupName=G&serviceName=stock";
    assert_eq!(column(&ask(&format!("GET /v3/admin/ns/client/service/subscriber/list?{stock}")), "clientId"), ids);
    assert_eq!(ask(&format!("GET /v3/admin/ns/service/subscribers?{stock}"))["totalCount"], 2);
    assert_eq!(ask(&format!("GET /v3/admin/ns/service/subscribers?{stock}&aggregation=false"))["totalCount"], 0);
    let metrics = ask("GET /v3/admin/ns/ops/metrics?onlyStatus=false");
    let counts = ["clientCount", "connectionBasedClientCount", "responsibleClientCount"].map(|name| &metrics[name]);
    assert_eq!(counts, [2, 1, 0]);

    let orders = "groupName=G&serviceName=orders&ip=127.0.0.2&port=80";
    wait_for(&format!("GET /v3/admin/ns/instance?{orders}"), "/enabled", json!(true));
    assert_eq!(ask(&format!("PUT /v3/admin/ns/instance?{orders}&enabled=false&ephemeral=true&metadata=%7B%7D")), "ok");
    assert_eq!(ask(&format!("GET /v3/admin/ns/instance?{orders}"))["enabled"], false);
    // Two of these services have another owner, to which the requests are forwarded.
    for service in &cluster.services {
        let instance = format!("serviceName={service}&ip=127.0.0.3&port=80");
        assert_eq!(ask(&format!("POST /v3/admin/ns/instance?{instance}")), "ok");
        let updated = ask(&format!("PUT /v3/admin/ns/instance/metadata/batch?serviceName={service}&metadata=a=1"));
        assert_eq!(updated, json!({"updated": ["127.0.0.3:80:unknown:DEFAULT:ephemeral"]}));
        wait_for(&format!("GET /v3/admin/ns/instance?{instance}"), "/metadata", json!({"a": "1"}));
    }

    cluster.trio.kill9(&[0]);
    let partial = cluster.trio.servers[2].fetch("/v2/ns/client/list");
    assert_eq!(partial.header("nacre-missing-members"), Some(&*cluster.trio.addresses()[0].to_string()));
}
