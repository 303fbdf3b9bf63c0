//! Tests of attacks on logins and access rights. Each attack is sent to a running node as an HTTP request.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::mpsc;

use parking_lot::Mutex;

use crate::http::world::{Heard, World, send};
use crate::model::account::ADMIN_ROLE;
use crate::model::settings::{Setting, SettingKey, User};

/// The bcrypt hash of the password `pw`. It has few rounds, so hundreds of guesses take almost no time.
const QUICK_HASH: &str = "$2a$04$abcdefghijklmnopqrstuuyvPXIbu7xe6/CED2DzX8z6Si09MlzlW";

fn add_user(world: &World, name: &str, roles: &[&str]) {
    world.user(name, roles);
    let user = User { password_hash: QUICK_HASH.into(), created: 1 };
    world.put(SettingKey::User(name.into()), Setting::User(user));
}

async fn log_in(ip: &str, to: SocketAddr, user: &str, password: &str) -> Heard {
    send(ip, to, &format!("POST /nacos/v1/auth/login?username={user}&password={password}"), b"").await
}

#[tokio::test]
async fn guesses_from_many_addresses_lock_nobody_out() {
    let world = World::alone();
    add_user(&world, "nacos", &[ADMIN_ROLE]);
    let to = world.serve().await;
    assert_eq!(log_in("127.0.0.1", to, "nacos", "pw").await.status, 200);
    for guesser in 1..=150 {
        assert_eq!(log_in(&format!("127.0.1.{guesser}"), to, "nacos", "wrong").await.status, 403, "{guesser}");
    }
    for _ in 0..20 {
        assert_eq!(log_in("127.0.0.1", to, "nacos", "pw").await.status, 200, "an address that is known");
    }
    assert_eq!(log_in("127.0.0.2", to, "nacos", "pw").await.status, 200, "an address that is new");
}

#[tokio::test]
async fn clients_with_old_passwords_do_not_lock_out_their_neighbour() {
    let world = World::alone();
    add_user(&world, "nacos", &[ADMIN_ROLE]);
    let to = world.serve().await;
    for _ in 0..20 {
        for old in ["old-1", "old-2", "old-3"] {
            assert_eq!(log_in("127.0.0.1", to, "nacos", old).await.status, 403);
        }
    }
    assert_eq!(log_in("127.0.0.1", to, "nacos", "pw").await.status, 200);
}

#[tokio::test]
async fn a_guesser_is_slowed_down_and_its_neighbours_are_not() {
    let world = World::alone();
    add_user(&world, "nacos", &[ADMIN_ROLE]);
    add_user(&world, "other", &[]);
    let to = world.serve().await;
    assert_eq!(log_in("127.0.0.1", to, "nacos", "pw").await.status, 200);
    for address in ["127.0.0.1", "127.0.0.2"] {
        let mut statuses = Vec::new();
        for guess in 0..70 {
            statuses.push(log_in(address, to, "nacos", &format!("guess-{guess}")).await.status);
        }
        assert_eq!(statuses.iter().filter(|status| **status == 403).count(), 10, "{address}: {statuses:?}");
        assert_eq!(statuses.last(), Some(&429), "{address}");
    }
    assert_eq!(log_in("127.0.0.1", to, "nacos", "pw").await.status, 200, "used here before the guesses");
    assert_eq!(log_in("127.0.0.2", to, "nacos", "pw").await.status, 429, "one more guess");
    assert_eq!(log_in("127.0.0.2", to, "other", "pw").await.status, 200, "another user");
}

#[tokio::test]
async fn slow_requests_of_one_client_keep_nobody_from_logging_in() {
    let mut world = World::of_one();
    add_user(&world, "nacos", &[ADMIN_ROLE]);
    let (go, wait) = mpsc::channel::<()>();
    let wait = Mutex::new(wait);
    let actuator = &mut Arc::get_mut(&mut world.app).unwrap().actuator;
    actuator.prometheus = true;
    actuator.collect = Arc::new(move || {
        let _ = wait.lock().recv();
        Ok(String::new())
    });
    let to = world.serve().await;
    let slow: Vec<_> = (0..80)
        .map(|_| tokio::spawn(async move { send("127.0.0.9", to, "GET /nacos/actuator/prometheus", b"").await }))
        .collect();
    tokio::time::sleep(std::time::Duration::from_millis(500)).await;
    assert_eq!(log_in("127.0.0.1", to, "nacos", "pw").await.status, 200);
    drop(go);
    for request in slow {
        assert_eq!(request.await.unwrap().status, 200);
    }
}

#[tokio::test]
async fn nobody_sees_services_without_a_right_on_them() {
    let world = World::alone();
    add_user(&world, "nacos", &[ADMIN_ROLE]);
    add_user(&world, "reader", &["readers"]);
    world.permit("readers", "dev:*:*", "r");
    let to = world.serve().await;
    let bearer = async |user: &str| {
        let heard = log_in("127.0.0.1", to, user, "pw").await;
        let token = heard.head.lines().find_map(|line| line.strip_prefix("Authorization: ")).unwrap().to_owned();
        format!("Authorization: {token}")
    };
    let (admin, reader) = (bearer("nacos").await, bearer("reader").await);
    for (namespace, name) in [("public", "payroll"), ("dev", "sandbox")] {
        let instance = format!("namespaceId={namespace}&serviceName={name}&ip=10.0.0.1&port=80");
        let register = format!("POST /nacos/v1/ns/instance?{instance}\n{admin}");
        assert_eq!(send("127.0.0.1", to, &register, b"").await.text(), "ok");
    }
    // Old versions of the Nacos DNS agent don't name a namespace. They get the services of `public`.
    let names = format!("GET /nacos/v1/ns/api/allDomNames?namespaceId=dev\nUser-Agent: Nacos-DNS:v1.0.1\n{reader}");
    let heard = send("127.0.0.1", to, &names, b"").await;
    assert_eq!((heard.status, heard.text().as_str()), (200, r#"{"count":1,"doms":["sandbox"]}"#));

    for path in ["push/state?detail=true", "push/state?reset=true", "distro/server?serviceName=payroll"] {
        let ask = async |headers: &str| {
            send("127.0.0.1", to, &format!("GET /nacos/v1/ns/operator/{path}\n{headers}"), b"").await.status
        };
        assert_eq!((ask("").await, ask(&reader).await, ask(&admin).await), (403, 403, 200), "{path}");
    }
    let counters = "GET /nacos/v1/ns/operator/push/state?detail=false&reset=no";
    assert_eq!(send("127.0.0.1", to, counters, b"").await.status, 200, "probes may read the counters");
}

#[tokio::test]
async fn without_logins_operators_see_the_details_of_pushes() {
    let to = World::of_one().serve().await;
    let heard = send("127.0.0.1", to, "GET /nacos/v1/ns/operator/push/state?detail=true&reset=true", b"").await;
    assert_eq!(heard.status, 200);
}
