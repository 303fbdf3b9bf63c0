//! Tests of attacks on logins and access rights. Each attack is sent to a running node as an HTTP request.

use std::sync::Arc;
use std::sync::mpsc;

use parking_lot::Mutex;

use crate::api::accounts::stored_hash;
use crate::auth::{digest, now_s};
use crate::http::world::{Client, Heard, LOCALHOST, STRANGER, World};
use crate::model::account::ADMIN_ROLE;
use crate::model::settings::{Setting, SettingKey, User};

/// The bcrypt hash of the password `pw`. It has few rounds, so hundreds of guesses take almost no time.
const QUICK_HASH: &str = "$2a$04$abcdefghijklmnopqrstuuyvPXIbu7xe6/CED2DzX8z6Si09MlzlW";

fn add_user(world: &World, name: &str, roles: &[&str]) {
    world.user(name, roles);
    let user = User { password_hash: QUICK_HASH.into(), created: 1 };
    world.put(SettingKey::User(name.into()), Setting::User(user));
}

/// Creates a node with authentication, and with the admin `nacos`, whose password is `pw`.
fn with_quick_admin() -> World {
    let world = World::alone();
    add_user(&world, "nacos", &[ADMIN_ROLE]);
    world
}

async fn log_in(client: &Client, user: &str, password: &str) -> Heard {
    client.send(&format!("POST /nacos/v1/auth/login?username={user}&password={password}")).await
}

#[tokio::test]
async fn the_filler_password_of_an_ldap_user_opens_nothing() {
    let world = World::alone();
    let client = world.serve(LOCALHOST).await;
    let tokens = &world.app.auth.policy().tokens;
    let list = "GET /nacos/v1/ns/instance/list?serviceName=s";
    for (user, password, status) in [("LDAP_ann", "nacos", 403), ("LDAP_ann", "chosen", 200), ("ann", "nacos", 200)] {
        world.user_with_password(user, password, &[ADMIN_ROLE]);
        assert_eq!(log_in(&client, user, password).await.status, status, "{user} {password}");
        assert_eq!(log_in(&client, user, &format!("{password}%00{password}")).await.status, status);
        assert_eq!(client.send(&format!("{list}&username={user}&password={password}")).await.status, status);

        let named = digest(&stored_hash(&world.app, user).unwrap());
        let of_console = tokens.issue(user, Some(named.clone()), now_s()).unwrap();
        let of_client = tokens.issue_bound(user, named, now_s() + 60).unwrap();
        let of_nacos = tokens.issue(user, None, now_s()).unwrap();
        for (token, status) in [(&of_console, status), (&of_client, status), (&of_nacos, 200)] {
            assert_eq!(client.send(&format!("{list}&accessToken={token}")).await.status, status, "{user} {password}");
        }
        for (method, query) in [("POST", "username=LDAP_bob&password"), ("PUT", "username=LDAP_ann&newPassword")] {
            let request = format!("{method} /nacos/v1/auth/users?{query}=nacos&accessToken={of_nacos}");
            client.send(&request).await.assert_has(400, "choose another");
        }
    }
}

#[tokio::test]
async fn guesses_from_many_addresses_lock_nobody_out() {
    let client = with_quick_admin().serve(LOCALHOST).await;
    assert_eq!(log_in(&client, "nacos", "pw").await.status, 200);
    for guesser in 1..=150 {
        assert_eq!(log_in(&client.at(&format!("127.0.1.{guesser}")), "nacos", "wrong").await.status, 403, "{guesser}");
    }
    for _ in 0..20 {
        assert_eq!(log_in(&client, "nacos", "pw").await.status, 200, "an address that is known");
    }
    assert_eq!(log_in(&client.at("127.0.0.2"), "nacos", "pw").await.status, 200, "an address that is new");
}

#[tokio::test]
async fn clients_with_old_passwords_do_not_lock_out_their_neighbour() {
    let client = with_quick_admin().serve(LOCALHOST).await;
    for _ in 0..20 {
        for old in ["old-1", "old-2", "old-3"] {
            assert_eq!(log_in(&client, "nacos", old).await.status, 403);
        }
    }
    assert_eq!(log_in(&client, "nacos", "pw").await.status, 200);
}

#[tokio::test]
async fn a_guesser_is_slowed_down_and_its_neighbours_are_not() {
    let world = with_quick_admin();
    add_user(&world, "other", &[]);
    let client = world.serve(LOCALHOST).await;
    assert_eq!(log_in(&client, "nacos", "pw").await.status, 200);
    for address in ["127.0.0.1", "127.0.0.2"] {
        let mut statuses = Vec::new();
        for guess in 0..70 {
            statuses.push(log_in(&client.at(address), "nacos", &format!("guess-{guess}")).await.status);
        }
        assert_eq!(statuses.iter().filter(|status| **status == 403).count(), 10, "{address}: {statuses:?}");
        assert_eq!(statuses.last(), Some(&429), "{address}");
    }
    assert_eq!(log_in(&client, "nacos", "pw").await.status, 200, "used here before the guesses");
    assert_eq!(log_in(&client.at("127.0.0.2"), "nacos", "pw").await.status, 429, "one more guess");
    assert_eq!(log_in(&client.at("127.0.0.2"), "other", "pw").await.status, 200, "another user");
}

#[tokio::test]
async fn slow_requests_of_one_client_keep_nobody_from_logging_in() {
    let mut world = World::of_one();
    add_user(&world, "nacos", &[ADMIN_ROLE]);
    let (go, wait) = mpsc::channel::<()>();
    let wait = Mutex::new(wait);
    let actuator = &mut Arc::get_mut(&mut world.app).unwrap().actuator;
    actuator.prometheus = true;
    actuator.collect = Arc::new(move |_| {
        let _ = wait.lock().recv();
        Ok(String::new())
    });
    let client = world.serve(LOCALHOST).await;
    let slow: Vec<_> = std::iter::repeat_n(client.at(STRANGER), 80)
        .map(|scraper| tokio::spawn(async move { scraper.send("GET /nacos/actuator/prometheus").await }))
        .collect();
    tokio::time::sleep(std::time::Duration::from_millis(500)).await;
    assert_eq!(log_in(&client, "nacos", "pw").await.status, 200);
    drop(go);
    for request in slow {
        assert_eq!(request.await.unwrap().status, 200);
    }
}

#[tokio::test]
async fn nobody_sees_services_without_a_right_on_them() {
    let world = with_quick_admin();
    add_user(&world, "reader", &["readers"]);
    world.permit("readers", "dev:*:*", "r");
    let client = world.serve(LOCALHOST).await;
    let bearer = async |user: &str| {
        let heard = log_in(&client, user, "pw").await;
        format!("Authorization: {}", heard.header("Authorization").unwrap())
    };
    let (admin, reader) = (bearer("nacos").await, bearer("reader").await);
    for (namespace, name) in [("public", "payroll"), ("dev", "sandbox")] {
        let instance = format!("namespaceId={namespace}&serviceName={name}&ip=10.0.0.1&port=80");
        let register = format!("POST /nacos/v1/ns/instance?{instance}\n{admin}");
        assert_eq!(client.send(&register).await.text(), "ok");
    }
    // Old versions of the Nacos DNS agent don't name a namespace. They get the services of `public`.
    let names = format!("GET /nacos/v1/ns/api/allDomNames?namespaceId=dev\nUser-Agent: Nacos-DNS:v1.0.1\n{reader}");
    let heard = client.send(&names).await;
    assert_eq!((heard.status, heard.text().as_str()), (200, r#"{"count":1,"doms":["sandbox"]}"#));

    for path in ["push/state?detail=true", "push/state?reset=true", "distro/server?serviceName=payroll"] {
        let request = format!("GET /nacos/v1/ns/operator/{path}");
        let ask = async |headers: &str| client.with(headers).send(&request).await.status;
        assert_eq!((ask("").await, ask(&reader).await, ask(&admin).await), (403, 403, 200), "{path}");
    }
    let counters = "GET /nacos/v1/ns/operator/push/state?detail=false&reset=no";
    assert_eq!(client.send(counters).await.status, 200, "probes may read the counters");
}

#[tokio::test]
async fn without_logins_operators_see_the_details_of_pushes() {
    let client = World::of_one().serve(LOCALHOST).await;
    let heard = client.send("GET /nacos/v1/ns/operator/push/state?detail=true&reset=true").await;
    assert_eq!(heard.status, 200);
}
