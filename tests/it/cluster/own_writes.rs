//! A client that writes through one node must be able to read the change there at once, even if another node owns the
//! service.

use std::net::SocketAddr;
use std::time::Duration;

use serde_json::Value;

use super::trio::{Trio, owned_by};
use crate::client::Client;
use crate::wait::wait_until;

const ROUNDS: usize = 20;

fn ask(client: &mut Client, method: &str, target: &str) -> (u16, String, String) {
    let answer = client.send(method, target, &[], None).expect("an answer");
    let label = answer.header("Content-Type").unwrap_or_default().to_owned();
    (answer.status, label, answer.text())
}

/// The addresses and the health of the instances that a node lists.
fn listed(client: &mut Client, service: &str) -> Vec<(String, bool)> {
    let (status, _, text) = ask(client, "GET", &format!("/nacos/v1/ns/instance/list?serviceName={service}"));
    assert_eq!(status, 200, "{text}");
    let list: Value = serde_json::from_str(&text).expect("JSON");
    let hosts = list["hosts"].as_array().expect("a list").iter();
    let mut hosts: Vec<_> =
        hosts.map(|host| (host["ip"].as_str().unwrap_or_default().to_owned(), host["healthy"] == true)).collect();
    hosts.sort();
    hosts
}

/// Lets one client write to and read from `server`. Its services belong to the node with the number `owner`.
fn write_and_read(server: SocketAddr, owner: usize, own: bool) {
    let mut client = Client::new(server);
    for round in 0..ROUNDS {
        for persistent in [false, true] {
            let service = owned_by(owner, 3, &format!("own-{}-{round}-{persistent}", server.port()));
            let place = format!("serviceName={service}&ip=10.0.0.1&port=80&ephemeral={}", !persistent);
            let ok = (200, "text/plain;charset=UTF-8".to_owned(), "ok".to_owned());
            let about = format!("round {round}, persistent: {persistent}, own: {own}");
            assert_eq!(ask(&mut client, "POST", &format!("/nacos/v1/ns/instance?{place}")), ok, "{about}");
            assert_eq!(listed(&mut client, &service), [("10.0.0.1".to_owned(), true)], "{about}");
            let checks = format!("serviceName={service}&clusterName=DEFAULT&checkPort=80&useInstancePort4Check=true");
            let target = format!("/nacos/v1/ns/cluster?{checks}&healthChecker=%7B%22type%22%3A%22NONE%22%7D");
            assert_eq!(ask(&mut client, "PUT", &target).0, 200, "{about}");
            let target = format!("/nacos/v1/ns/health/instance?{place}&healthy=false");
            assert_eq!(ask(&mut client, "PUT", &target), ok, "{about}");
            // If no instance is healthy, a list shows all of them as healthy. Therefore the test requests the single
            // instance.
            let (_, _, text) = ask(&mut client, "GET", &format!("/nacos/v1/ns/instance?{place}"));
            assert!(text.contains("\"healthy\":false"), "{about}: {text}");
            let target = format!("/nacos/v1/ns/instance?{place}&weight=0.5");
            assert_eq!(ask(&mut client, "PATCH", &target).0, 200, "{about}");
            let (_, _, text) = ask(&mut client, "GET", &format!("/nacos/v1/ns/instance?{place}"));
            assert!(text.contains("\"weight\":0.5"), "{about}: {text}");
            assert_eq!(ask(&mut client, "DELETE", &format!("/nacos/v1/ns/instance?{place}")), ok, "{about}");
            assert_eq!(listed(&mut client, &service), [], "{about}");
        }
    }
}

#[test]
fn a_client_reads_its_own_writes_on_the_same_node() {
    let trio = Trio::start("");
    std::thread::scope(|scope| {
        for (number, server) in trio.addresses().into_iter().enumerate() {
            for owner in 0..3 {
                scope.spawn(move || write_and_read(server, owner, owner == number));
            }
        }
    });
}

#[test]
fn an_empty_service_exists_on_all_nodes() {
    let trio = Trio::start("");
    for owner in 0..3 {
        let service = owned_by(owner, 3, "empty");
        let mut client = Client::new(trio.addresses()[0]);
        let place = format!("serviceName={service}&ip=10.0.0.1&port=80&clusterName=under_score");
        let answer = ask(&mut client, "POST", &format!("/nacos/v1/ns/instance?{place}"));
        assert_eq!((answer.0, &*answer.1), (400, "text/plain;charset=UTF-8"), "{}", answer.2);
        wait_until(Duration::from_secs(2), "the service is on all", || {
            for server in trio.addresses() {
                let target = format!("/nacos/v1/ns/instance/list?serviceName={service}");
                let (_, _, text) = ask(&mut Client::new(server), "GET", &target);
                if !text.contains("\"checksum\"") {
                    return Err(format!("{server}: {text}"));
                }
            }
            Ok(())
        });
    }
}

#[test]
fn the_health_of_a_persistent_instance_is_replicated_at_once() {
    let trio = Trio::start("");
    // The nodes also compare their data every 5 s. Several rounds show that the change doesn't only arrive that way.
    for round in 0..6 {
        let service = owned_by(round % 3, 3, &format!("health-{round}"));
        let mut client = Client::new(trio.addresses()[0]);
        let place = format!("serviceName={service}&ip=10.0.0.1&port=80");
        assert_eq!(ask(&mut client, "POST", &format!("/nacos/v1/ns/instance?{place}&ephemeral=false")).0, 200);
        let checks = format!("serviceName={service}&clusterName=DEFAULT&checkPort=80&useInstancePort4Check=true");
        let target = format!("/nacos/v1/ns/cluster?{checks}&healthChecker=%7B%22type%22%3A%22NONE%22%7D");
        assert_eq!(ask(&mut client, "PUT", &target).0, 200);
        assert_eq!(ask(&mut client, "PUT", &format!("/nacos/v1/ns/health/instance?{place}&healthy=false")).0, 200);
        wait_until(Duration::from_secs(2), "all know that it is unhealthy", || {
            for server in trio.addresses() {
                let (_, _, text) = ask(&mut Client::new(server), "GET", &format!("/nacos/v1/ns/instance?{place}"));
                if !text.contains("\"healthy\":false") {
                    return Err(format!("{server}: {text}"));
                }
            }
            Ok(())
        });
    }
}

#[test]
fn keys_that_are_added_at_once_through_all_members_are_all_kept() {
    let trio = Trio::start("");
    let addresses = trio.addresses();
    for round in 0..ROUNDS {
        let at = format!("serviceName=keys-{round}&ip=127.9.0.1&port=80&ephemeral={}", round % 2 == 0);
        let target = format!("/nacos/v3/admin/ns/instance?{at}");
        assert_eq!(ask(&mut Client::new(addresses[0]), "POST", &format!("{target}&metadata=first=x")).0, 200);
        let seen = |address| Client::new(address).get(&target).expect("an answer").text();
        let all_show = |keys: &[&str]| {
            wait_until(Duration::from_secs(20), "the keys", || {
                let mut texts = addresses.into_iter().map(seen);
                texts.find(|text| !keys.iter().all(|key| text.contains(key))).map_or(Ok(()), Err)
            })
        };
        all_show(&["first"]);
        std::thread::scope(|scope| {
            for (number, address) in addresses.into_iter().enumerate() {
                let add = format!("{target}&metadata=key{number}=x");
                scope.spawn(move || assert_eq!(ask(&mut Client::new(address), "PUT", &add).0, 200));
            }
        });
        all_show(&["first", "key0", "key1", "key2"]);
    }
}
