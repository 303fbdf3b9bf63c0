use crate::auth::access::{PEER, PEER_OR_ADMIN};
use crate::auth::{Options, now_s};
use crate::http::routes::Route;
use crate::http::world::ROUTES;
use crate::http::world::{Client, Heard, LOCALHOST, MEMBER, STRANGER, World, options};
use crate::model::account::ADMIN_ROLE;

const PUSH: &str = "PUT /nacos/v1/ns/distro/datum";

async fn ask(client: &Client, method: &str, path: &str, headers: &str) -> Heard {
    client.send_body(&format!("{method} /nacos{path}\nContent-Type: application/json\n{headers}"), b"[]").await
}

#[tokio::test]
async fn a_stranger_gets_at_nothing_that_is_for_members() {
    let stranger = World::of(options(false), [MEMBER]).serve(STRANGER).await;
    let mut of_peers = 0;
    for Route { method, path, access, .. } in ROUTES.iter() {
        let method = method.as_str();
        let heard = ask(&stranger, method, path, "User-Agent: Nacos-Server:1.4.8").await;
        let guarded = [PEER, PEER_OR_ADMIN].contains(access);
        of_peers += usize::from(guarded);
        let refused = heard.status == 403 && heard.text().contains("only servers of this cluster may do this");
        assert_eq!(refused, guarded, "{method} {path}: {} {}", heard.status, heard.text());
        if guarded {
            let heard = ask(&stranger.at(MEMBER), method, path, "").await;
            assert_ne!(heard.status, 403, "{method} {path}: {}", heard.text());
        }
    }
    assert!(of_peers > 20);
}

#[tokio::test]
async fn a_server_that_stands_alone_asks_nobody() {
    let stranger = World::of_one().serve(STRANGER).await;
    for Route { method, path, .. } in ROUTES.iter().filter(|route| route.access.is_of_peers()) {
        let heard = ask(&stranger, method.as_str(), path, "").await;
        assert_ne!(heard.status, 403, "{method} {path}: {}", heard.text());
    }
}

#[tokio::test]
async fn an_admin_may_what_admins_may_with_authentication_on() {
    let identity = Some(("x-cluster".to_owned(), "sesame".to_owned()));
    let world = World::of(Options { identity, ..options(true) }, [MEMBER]);
    world.user("nacos", &[ADMIN_ROLE]);
    world.user("other", &[]);
    let member = world.serve(MEMBER).await;
    let bearer = |user: &str| {
        let token = world.app.auth.policy().tokens.issue(user, None, now_s()).unwrap();
        format!("Authorization: Bearer {token}")
    };
    for Route { method, path, access, .. } in ROUTES.iter().filter(|route| route.access.is_of_peers()) {
        let status = async |ip: &str, headers: &str| ask(&member.at(ip), method.as_str(), path, headers).await.status;
        assert_ne!(status(MEMBER, "x-cluster: sesame").await, 403, "{method} {path}");
        assert_eq!(status(MEMBER, "").await, 403, "{method} {path}");
        assert_eq!(status(STRANGER, "").await, 403, "{method} {path}");
        assert_eq!(status(STRANGER, &bearer("other")).await, 403, "{method} {path}");
        let admitted = status(STRANGER, &bearer("nacos")).await != 403;
        assert_eq!(admitted, *access == PEER_OR_ADMIN, "{method} {path}");
    }
    let list = ask(&member, "GET", "/v1/ns/instance/list?serviceName=s", "").await;
    assert_eq!(list.status, 403, "where a connection comes from is no login");
}

#[tokio::test]
async fn without_the_check_logins_still_keep_strangers_out() {
    let identity = || Some(("x-cluster".to_owned(), "sesame".to_owned()));
    for (enabled, identity, status) in
        [(false, None, 200), (false, identity(), 200), (true, None, 403), (true, identity(), 403)]
    {
        let told = format!("authentication {enabled}, identity {}", identity.is_some());
        let world = World::of(Options { identity, check_peers: false, ..options(enabled) }, [MEMBER]);
        let heard = world.serve(STRANGER).await.send_body(PUSH, b"{}").await;
        assert_eq!(heard.status, status, "{told}: {}", heard.text());
        assert_eq!(world.serve(MEMBER).await.send_body(PUSH, b"{}").await.status, 200, "{told}");
    }
}

#[tokio::test]
async fn who_leaves_is_a_stranger() {
    let world = World::of(options(false), [MEMBER, "127.0.0.3"]);
    let member = world.serve(MEMBER).await;
    let push = async |ip: &str| member.at(ip).send_body(PUSH, b"{}").await.status;
    assert_eq!(push("127.0.0.3").await, 200);
    let leave = "POST /nacos/v1/core/cluster/server/leave\nContent-Type: application/json";
    let heard = member.send_body(leave, br#"["127.0.0.3:8848","10.0.0.1:8848","8.8.8.8:1"]"#).await;
    assert_eq!(heard.text(), r#"{"code":200,"message":null,"data":"ok"}"#);
    assert_eq!(push("127.0.0.3").await, 403);
    let left: Vec<String> = world.app.members.all().iter().map(|member| member.address()).collect();
    assert_eq!(left, ["10.0.0.1:8848", "127.0.0.2:8848"]);
}

#[tokio::test]
async fn a_member_that_is_listed_by_name_is_known_with_its_first_request() {
    let client = World::of(options(false), ["localhost", "10.0.0.3"]).serve(LOCALHOST).await;
    let push = async |ip: &str, headers: &str| ask(&client.at(ip), "PUT", "/v1/ns/distro/datum", headers).await.status;
    let claim = "Request-Source: localhost:8848";
    assert_eq!(push(LOCALHOST, "").await, 403, "nobody has looked the name up");
    assert_eq!(push(LOCALHOST, "Request-Source: 10.0.0.3:8848").await, 403, "another member lives there");
    assert_eq!(push(STRANGER, claim).await, 403, "a claim is no proof");
    assert_ne!(push(LOCALHOST, claim).await, 403);
}
