//! Answers on which tools and dashboards of Nacos rely.

use serde_json::json;

use super::PATIENCE;
use crate::grpc::client::Client;
use crate::metrics::{OPENED, Page};
use crate::requests::Requests;
use crate::server::Server;
use crate::wait::wait_for_value;

#[tokio::test]
async fn a_subscriber_has_the_name_of_its_connection_or_else_of_its_request() {
    let (server, port) = Server::with_grpc(&[], "");
    for (service, labels, name) in [("a", json!({}), "billing"), ("b", json!({"AppName": "shop"}), "shop")] {
        let mut client = Client::open(port).await;
        client.set_up(json!({"clientVersion": "Nacos-Go-Client:v2.3.5", "labels": labels})).await;
        client.add_header("app", "billing");
        client.subscribe(service).await;
        let page = server.fetch_json(&format!("/v3/console/ns/service/subscribers?serviceName=G@@{service}"));
        assert_eq!(page["data"]["pageItems"][0]["appName"], name);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_push_only_fails_without_its_acknowledgement() {
    let (server, port) = Server::with_grpc(&[], OPENED);
    let failed = || Page::of(&server).monitor("naming", "failedPush");
    let mut client = Client::connect(port).await;
    client.answers = false;
    client.subscribe("s").await;
    let mut pushes = Vec::new();
    for instance in 1..=3 {
        pushes.push(client.receive().await.unwrap().1);
        server.register("G@@s", "127.0.0.2", instance, "");
    }
    assert_eq!(failed(), 0.0);
    for push in pushes {
        client.send("NotifySubscriberResponse", &json!({"resultCode": 200, "requestId": push["requestId"]}));
    }
    client.receive().await.unwrap();
    wait_for_value(PATIENCE, "the acknowledgements", 1.0, || Page::of(&server).get("nacre_push_awaited"));
    drop(client);
    wait_for_value(PATIENCE, "the last push", 1.0, failed);
}

#[test]
fn the_console_api_answers_like_nacos_3() {
    let server = Server::start(&[]);
    for method in ["GET", "PUT"] {
        server.ask(method, "/v3/console/ns/service?serviceName=s").expect_refusal(404, "21008");
        server.ask(method, "/v3/admin/ns/service?serviceName=s").expect_refusal(400, "21008");
    }
    for (name, tags) in [("a", "team-pay"), ("b", "x,team-cart"), ("c", "team_ops")] {
        server.change("POST", &format!("/v3/console/cs/config?groupName=G&dataId={name}&content=1&configTags={tags}"));
    }
    for (query, count) in [("team-*", 2), ("*ops,x", 2), ("team_pay", 0), ("team-*&search=accurate", 0)] {
        let page = server.fetch_json(&format!("/v3/console/cs/config/list?configTags={query}"));
        assert_eq!(page["data"]["totalCount"], count, "{query}");
    }
    let index = server.client().get("/index.html").unwrap();
    assert_eq!(index.header("location"), Some("./nacos/"));
}
