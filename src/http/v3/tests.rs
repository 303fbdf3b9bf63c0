use serde_json::{Value, json};

use crate::http::world::{LOCALHOST, World, success};

const API: &str = "/nacos/v3/";
const INSTANCE: &str = "client/ns/instance?serviceName=orders&ip=10.0.0.1&port=80";
const LIST: &str = "GET client/ns/instance/list?serviceName=orders";

#[tokio::test]
async fn a_program_registers_beats_lists_and_deregisters() {
    let client = World::of_one().serve(LOCALHOST).await.below(API);
    let beat = format!("POST {INSTANCE}&heartBeat=true");
    let (status, unknown) = client.ask(&beat).await;
    assert_eq!((status, &unknown["code"], &unknown["message"]), (200, &json!(21_003), &json!("instance not found")));
    assert_eq!(client.ask(LIST).await, success(json!([])), "a beat registers nothing");
    assert_eq!(client.ask(&format!("POST {INSTANCE}&heartBeat=false")).await, success("ok"));
    assert_eq!(client.ask(&beat).await, success("ok"));

    assert_eq!(client.ask(&format!("POST {INSTANCE}1&clusterName=other")).await, success("ok"));
    for (more, ports) in [("", &[80, 801][..]), ("&clusterName=other", &[801]), ("&clusterName=DEFAULT", &[80])] {
        let (_, list) = client.ask(&format!("{LIST}{more}")).await;
        let hosts = list["data"].as_array().unwrap();
        let mut listed: Vec<_> = hosts.iter().map(|host| host["port"].as_u64().unwrap()).collect();
        listed.sort_unstable();
        assert_eq!(listed, ports);
        assert_eq!(hosts[0]["serviceName"], "DEFAULT_GROUP@@orders");
    }
    assert_eq!(client.ask(&format!("DELETE {INSTANCE}")).await, success("ok"));
    assert_eq!(client.ask(&format!("{LIST}&clusterName=DEFAULT")).await, success(json!([])));
}

#[tokio::test]
async fn a_beat_makes_an_instance_healthy_again() {
    let client = World::of_one().serve(LOCALHOST).await.below(API);
    assert_eq!(client.ask(&format!("POST {INSTANCE}&healthy=false")).await, success("ok"));
    assert_eq!(client.ask(&format!("{LIST}&healthyOnly=true")).await, success(json!([])));
    assert_eq!(client.ask(&format!("POST {INSTANCE}&heartBeat=true")).await, success("ok"));
    assert_eq!(client.ask(&format!("{LIST}&healthyOnly=true")).await.1["data"][0]["healthy"], true);
}

#[tokio::test]
async fn errors_have_the_codes_of_nacos() {
    let client = World::of_one().serve(LOCALHOST).await.below(API);
    for (request, code) in [
        ("POST client/ns/instance?ip=10.0.0.1&port=80", 10_000),
        ("POST client/ns/instance?serviceName=s&ip=10.0.0.1&heartBeat=true", 10_000),
        ("POST client/ns/instance?serviceName=s&ip=10.0.0.1&port=x&heartBeat=true", 20_002),
        ("POST client/ns/instance?serviceName=s&ip=10.0.0.1&port=80&weight=-1", 21_001),
        ("DELETE client/ns/instance?serviceName=s&port=80", 10_000),
        ("GET client/ns/instance/list", 10_000),
    ] {
        let (status, answer) = client.ask(request).await;
        assert_eq!((status, &answer["code"]), (400, &json!(code)), "{request}");
    }
}

#[tokio::test]
async fn probes_learn_whether_the_node_is_ready() {
    let waiting = World::without_data(["10.0.0.2"]).serve(LOCALHOST).await.below(API);
    let ready = World::alone().serve(LOCALHOST).await.below(API);
    for client in [&waiting, &ready] {
        assert_eq!(client.ask("GET admin/core/state/liveness").await, success("ok"));
    }
    assert_eq!(ready.ask("GET admin/core/state/readiness").await, success("ok"));
    let reason = "Distro protocol is not initialized";
    let not_ready = json!({"code": 30_000, "message": "server error", "data": reason});
    assert_eq!(waiting.ask("GET admin/core/state/readiness").await, (500, not_ready));
}

#[tokio::test]
async fn clients_of_all_versions_log_in_with_the_same_parameters() {
    let client = World::with_admin().serve(LOCALHOST).await;
    for path in ["v1/auth/login", "v1/auth/users/login", "v3/auth/user/login"] {
        let form = "Content-Type: application/x-www-form-urlencoded";
        let login = async |password: &str| {
            let head = format!("POST /nacos/{path}?username=nacos\n{form}");
            client.send_body(&head, format!("password={password}").as_bytes()).await
        };
        let answer: Value = serde_json::from_slice(&login("secret").await.body).unwrap();
        let fields: Vec<&str> = answer.as_object().unwrap().keys().map(String::as_str).collect();
        assert_eq!(fields, ["accessToken", "globalAdmin", "tokenTtl", "username"], "{path}");
        let refused = login("wrong").await;
        assert_eq!((refused.status, refused.text().as_str()), (403, "unknown user!"), "{path}");

        let token = answer["accessToken"].as_str().unwrap();
        assert_eq!(client.below(API).ask(&format!("POST {INSTANCE}&accessToken={token}")).await, success("ok"));
    }
}
