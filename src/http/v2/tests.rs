use serde_json::json;

use crate::auth::access::OPEN;
use crate::http::world::ROUTES;
use crate::http::world::{LOCALHOST, World, success};
use crate::model::ServiceKey;
use crate::model::member::Extend;

const API: &str = "/nacos/v2/ns/";
const INSTANCE: &str = "serviceName=orders&groupName=shop&ip=10.0.0.1&port=80";

#[tokio::test]
async fn an_instance_is_registered_changed_shown_and_removed() {
    let client = World::of_one().serve(LOCALHOST).await.below(API);
    let register = format!("POST instance?{INSTANCE}&weight=2&metadata=zone=a");
    assert_eq!(client.ask(&register).await, success("ok"));
    let id = "10.0.0.1#80#DEFAULT#shop@@orders";
    let mut detail = json!({"serviceName": "shop@@orders", "ip": "10.0.0.1", "port": 80, "clusterName": "DEFAULT",
        "weight": 2.0, "healthy": true, "instanceId": id, "metadata": {"zone": "a"}});
    assert_eq!(client.ask(&format!("GET instance?{INSTANCE}")).await, success(detail.clone()));
    assert_eq!(client.ask(&format!("PUT instance?{INSTANCE}&weight=5")).await, success("ok"));
    detail["weight"] = json!(5.0);
    assert_eq!(client.ask(&format!("GET instance?{INSTANCE}")).await, success(detail));

    let (status, list) = client.ask("GET instance/list?serviceName=orders&groupName=shop").await;
    let data = &list["data"];
    assert_eq!((status, &list["code"], &data["hosts"][0]["weight"]), (200, &json!(0), &json!(5.0)));
    assert_eq!((&data["name"], &data["groupName"]), (&json!("shop@@orders"), &json!("shop")));
    let (_, other) = client.ask("GET instance/list?serviceName=orders&groupName=shop&clusterName=other").await;
    assert_eq!((&other["data"]["hosts"], &other["data"]["clusters"]), (&json!([]), &json!("other")));

    assert_eq!(client.ask(&format!("DELETE instance?{INSTANCE}")).await, success("ok"));
    assert_eq!(client.ask(&format!("DELETE instance?{INSTANCE}")).await, success("ok"), "it is gone already");
    let (_, list) = client.ask("GET instance/list?serviceName=orders&groupName=shop").await;
    assert_eq!(list["data"]["hosts"], json!([]));
}

#[tokio::test]
async fn a_service_is_created_changed_listed_and_removed() {
    let client = World::of_one().serve(LOCALHOST).await.below(API);
    let service = "serviceName=orders&groupName=shop";
    assert_eq!(client.ask(&format!("POST service?{service}&protectThreshold=0.5&metadata=a=1")).await, success("ok"));
    let mut detail = json!({"namespace": "public", "serviceName": "orders", "groupName": "shop", "clusterMap": {},
        "metadata": {"a": "1"}, "protectThreshold": 0.5, "selector": {"type": "none", "contextType": "NONE"}, "ephemeral": false});
    assert_eq!(client.ask(&format!("GET service?{service}")).await, success(detail.clone()));
    assert_eq!(client.ask(&format!("PUT service?{service}&metadata=b=2")).await, success("ok"));
    detail["metadata"] = json!({"b": "2"});
    assert_eq!(client.ask(&format!("GET service?{service}")).await, success(detail));

    assert_eq!(client.ask("POST service?serviceName=stock&groupName=shop").await, success("ok"));
    let names = json!({"services": ["orders", "stock"], "count": 2});
    assert_eq!(client.ask("GET service/list?groupName=shop").await, success(names));
    let second = json!({"services": ["stock"], "count": 2});
    assert_eq!(client.ask("GET service/list?groupName=shop&pageNo=2&pageSize=1").await, success(second));
    assert_eq!(client.ask("GET service/list").await, success(json!({"services": [], "count": 0})));

    assert_eq!(client.ask(&format!("POST instance?{INSTANCE}")).await, success("ok"));
    let (_, shown) = client.ask(&format!("GET service?{service}")).await;
    assert_eq!(shown["data"]["clusterMap"]["DEFAULT"]["clusterName"], "DEFAULT");
    assert_eq!(client.ask(&format!("DELETE service?{service}")).await.1["code"], 21_009, "it has an instance");
    assert_eq!(client.ask(&format!("DELETE instance?{INSTANCE}")).await, success("ok"));
    assert_eq!(client.ask(&format!("DELETE service?{service}")).await, success("ok"));
    assert_eq!(client.ask(&format!("GET service?{service}")).await.1["code"], 21_008);
}

#[tokio::test]
async fn the_health_of_an_instance_can_be_set_if_nobody_checks_it() {
    let client = World::of_one().serve(LOCALHOST).await.below(API);
    let instance = format!("{INSTANCE}&ephemeral=false");
    assert_eq!(client.ask(&format!("POST instance?{instance}")).await, success("ok"));
    for path in ["health", "health/instance"] {
        let (status, answer) = client.ask(&format!("PUT {path}?{instance}&healthy=false")).await;
        assert_eq!((status, &answer["code"]), (400, &json!(30_000)), "the node checks the port: {answer}");
    }
    let cluster = "serviceName=shop@@orders&clusterName=DEFAULT&checkPort=80&useInstancePort4Check=true";
    let no_checks = format!("PUT cluster?{cluster}&healthChecker=%7B%22type%22%3A%22NONE%22%7D");
    assert_eq!(client.below("/nacos/v1/ns/").send(&no_checks).await.status, 200);
    assert_eq!(client.ask(&format!("PUT health/instance?{instance}&healthy=false")).await, success("ok"));
    assert_eq!(client.ask(&format!("GET instance?{instance}")).await.1["data"]["healthy"], false);
}

#[tokio::test]
async fn every_error_has_the_status_and_the_code_of_nacos() {
    let client = World::of_one().serve(LOCALHOST).await.below(API);
    assert_eq!(client.ask(&format!("POST instance?{INSTANCE}")).await, success("ok"));
    assert_eq!(client.ask("POST service?serviceName=known").await, success("ok"));
    let unknown = "serviceName=unknown&ip=10.0.0.1&port=80";
    for (request, status, code, message) in [
        ("POST instance?ip=10.0.0.1&port=80", 400, 10_000, "parameter missing"),
        ("POST instance?serviceName=s&port=80", 400, 10_000, "parameter missing"),
        ("POST instance?serviceName=s&ip=10.0.0.1", 400, 10_000, "parameter missing"),
        ("POST instance?serviceName=%20&ip=10.0.0.1&port=80", 400, 10_000, "parameter missing"),
        ("POST instance?serviceName=s&ip=10.0.0.1&port=x", 400, 20_002, "parameter validate error"),
        ("POST instance?serviceName=s%20s&ip=10.0.0.1&port=80", 400, 20_002, "parameter validate error"),
        ("POST instance?serviceName=s&ip=10.0.0.1&port=80&clusterName=a_b", 400, 20_002, "parameter validate error"),
        ("POST instance?serviceName=s&ip=10.0.0.1&port=80&weight=10001", 400, 21_001, "weight error"),
        ("POST instance?serviceName=s&ip=10.0.0.1&port=80&metadata=a", 400, 21_002, "instance metadata error"),
        ("DELETE instance?serviceName=s&ip=10.0.0.1", 400, 10_000, "parameter missing"),
        ("PUT instance?serviceName=s&ip=10.0.0.1", 400, 10_000, "parameter missing"),
        ("PUT instance?serviceName=s&ip=10.0.0.1&port=x", 400, 20_002, "parameter validate error"),
        (&format!("PUT instance?{unknown}"), 400, 21_004, "instance error"),
        (&format!("PUT instance?{INSTANCE}&weight=-1"), 400, 21_001, "weight error"),
        ("GET instance?serviceName=s&port=80", 400, 10_000, "parameter missing"),
        ("GET instance?serviceName=s&ip=10.0.0.1&port=x", 400, 20_002, "parameter validate error"),
        (&format!("GET instance?{unknown}"), 404, 20_004, "resource not found"),
        (&format!("GET instance?{INSTANCE}&clusterName=other"), 404, 20_004, "resource not found"),
        ("GET instance/list", 400, 10_000, "parameter missing"),
        ("PUT health/instance?serviceName=s&ip=10.0.0.1&port=80", 400, 10_000, "parameter missing"),
        (&format!("PUT health/instance?{unknown}&healthy=true"), 400, 30_000, "server error"),
        ("POST service", 400, 10_000, "parameter missing"),
        ("POST service?serviceName=known", 400, 21_007, "service already exist"),
        ("POST service?serviceName=a%20b", 400, 20_002, "parameter validate error"),
        ("POST service?serviceName=new&protectThreshold=x", 400, 20_002, "parameter validate error"),
        ("PUT service", 400, 10_000, "parameter missing"),
        ("PUT service?serviceName=unknown", 400, 21_008, "service not exist"),
        ("PUT service?serviceName=known&metadata=a", 400, 20_002, "parameter validate error"),
        ("DELETE service", 400, 10_000, "parameter missing"),
        ("DELETE service?serviceName=unknown", 400, 21_008, "service not exist"),
        ("GET service", 400, 10_000, "parameter missing"),
        ("GET service?serviceName=unknown", 400, 21_008, "service not exist"),
        ("GET service/list?pageNo=x", 400, 20_002, "parameter validate error"),
    ] {
        let (heard, answer) = client.ask(request).await;
        assert_eq!((heard, &answer["code"], &answer["message"]), (status, &json!(code), &json!(message)), "{request}");
        assert!(answer["data"].as_str().is_some_and(|text| !text.is_empty()), "{request}: {answer}");
    }
    let (_, unknown) = client.ask("GET instance/list?serviceName=unknown").await;
    assert_eq!((&unknown["code"], &unknown["data"]["hosts"]), (&json!(0), &json!([])), "this is no error");
}

#[tokio::test]
async fn a_beat_gets_the_same_answer_as_in_the_1_x_api() {
    let client = World::of_one().serve(LOCALHOST).await.below(API);
    assert_eq!(client.ask(&format!("POST instance?{INSTANCE}")).await, success("ok"));
    let beat = "PUT instance/beat?serviceName=shop@@orders&ip=10.0.0.1&port=80";
    assert_eq!(client.ask(beat).await.1["code"], 10_200);
    let (status, refused) = client.ask("PUT instance/beat?ip=10.0.0.1&port=80").await;
    assert_eq!((status, &refused["code"]), (400, &json!(20_002)));
}

#[tokio::test]
async fn nobody_gets_in_without_a_login_while_authentication_is_on() {
    let client = World::alone().serve(LOCALHOST).await;
    let mut asked = 0;
    for route in ROUTES.iter().filter(|route| route.is_wrapped && route.access != OPEN) {
        let head = format!("{} /nacos{}?{INSTANCE}", route.method, route.path);
        let heard = client.send(&head).await;
        assert!(heard.status == 403 && heard.text().contains("unknown user!"), "{head}: {}", heard.text());
        asked += 1;
    }
    assert!(asked >= 60, "{asked}");
}

#[tokio::test]
async fn a_node_without_data_refuses_clients() {
    let client = World::without_data(["10.0.0.2"]).serve(LOCALHOST).await;
    for path in ["v1/ns/instance/list", "v2/ns/instance/list", "v3/client/ns/instance/list"] {
        let heard = client.send(&format!("GET /nacos/{path}?serviceName=s")).await;
        assert!(heard.status == 503 && heard.text().contains("not initialized"), "{path}: {}", heard.text());
    }
}

#[tokio::test]
async fn a_wide_name_is_refused_while_a_member_is_a_nacos_node() {
    let world = World::of_three();
    world.app.registry.unlisted().keep();
    let report = |address, extend| world.app.members.note_report(address, extend, 0);
    let create = async || {
        let admitted = world.with_call("", |call| call.admitted().unwrap().clone());
        let key = ServiceKey::new("public", "G@@a/b");
        crate::api::services::create(&world.app, &admitted, key, Default::default()).await
    };
    let current = Extend { nacre: Some(1), ..world.app.members.own().extend };
    report("10.0.0.2:8848", current.clone());
    report("10.0.0.3:8848", Extend { version: Some("1.4.8".into()), ..Extend::default() });
    assert!(create().await.unwrap_err().message().starts_with("dom name"));
    report("10.0.0.3:8848", current);
    create().await.unwrap();
}
