//! A client that writes through one node must be able to read the change there at once, even if another node owns the
//! service.

use std::net::SocketAddr;
use std::time::Duration;

use serde_json::Value;

use super::trio::{Trio, owned_by};
use crate::client::{Answer, Client};
use crate::presumed::{beat_as_new_processes, deploy_with_tools, values};
use crate::requests::Requests;
use crate::wait::{wait_for_value, wait_until};

const ROUNDS: usize = 20;

/// Returns the status, the content type and the text of an answer.
fn parts(answer: &Answer) -> (u16, String, String) {
    (answer.status, answer.header("Content-Type").unwrap_or_default().to_owned(), answer.text())
}

/// The addresses and the health of the instances that a node lists.
fn health_of(client: &mut Client, service: &str) -> Vec<(String, bool)> {
    let hosts = client.fetch(&format!("/v1/ns/instance/list?serviceName={service}")).expect_ok(service).hosts();
    let entry = |host: &Value| (host["ip"].as_str().unwrap_or_default().to_owned(), host["healthy"] == true);
    let mut hosts: Vec<_> = hosts.iter().map(entry).collect();
    hosts.sort();
    hosts
}

/// Waits until the text at a target contains all `parts` on every node.
fn wait_for_all(limit: Duration, trio: &Trio, target: &str, parts: &[&str]) {
    wait_until(limit, target, || {
        let mut texts =
            trio.servers.iter().map(|server| format!("{}: {}", server.address(), server.fetch(target).text()));
        texts.find(|text| !parts.iter().all(|part| text.contains(part))).map_or(Ok(()), Err)
    });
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
            assert_eq!(parts(&client.ask("POST", &format!("/v1/ns/instance?{place}"))), ok, "{about}");
            assert_eq!(health_of(&mut client, &service), [("10.0.0.1".to_owned(), true)], "{about}");
            let checks = format!("serviceName={service}&clusterName=DEFAULT&checkPort=80&useInstancePort4Check=true");
            let target = format!("/v1/ns/cluster?{checks}&healthChecker=%7B%22type%22%3A%22NONE%22%7D");
            assert_eq!(client.ask("PUT", &target).status, 200, "{about}");
            let target = format!("/v1/ns/health/instance?{place}&healthy=false");
            assert_eq!(parts(&client.ask("PUT", &target)), ok, "{about}");
            // If no instance is healthy, a list shows all of them as healthy. Therefore the test requests the single
            // instance.
            let text = client.fetch(&format!("/v1/ns/instance?{place}")).text();
            assert!(text.contains("\"healthy\":false"), "{about}: {text}");
            assert_eq!(client.ask("PATCH", &format!("/v1/ns/instance?{place}&weight=0.5")).status, 200, "{about}");
            let text = client.fetch(&format!("/v1/ns/instance?{place}")).text();
            assert!(text.contains("\"weight\":0.5"), "{about}: {text}");
            assert_eq!(parts(&client.ask("DELETE", &format!("/v1/ns/instance?{place}"))), ok, "{about}");
            assert_eq!(health_of(&mut client, &service), [], "{about}");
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
        let answer = parts(&client.ask("POST", &format!("/v1/ns/instance?{place}")));
        assert_eq!((answer.0, &*answer.1), (400, "text/plain;charset=UTF-8"), "{}", answer.2);
        let target = format!("/v1/ns/instance/list?serviceName={service}");
        wait_for_all(Duration::from_secs(2), &trio, &target, &["\"checksum\""]);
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
        client.change("POST", &format!("/v1/ns/instance?{place}&ephemeral=false"));
        let checks = format!("serviceName={service}&clusterName=DEFAULT&checkPort=80&useInstancePort4Check=true");
        client.change("PUT", &format!("/v1/ns/cluster?{checks}&healthChecker=%7B%22type%22%3A%22NONE%22%7D"));
        client.change("PUT", &format!("/v1/ns/health/instance?{place}&healthy=false"));
        wait_for_all(Duration::from_secs(2), &trio, &format!("/v1/ns/instance?{place}"), &["\"healthy\":false"]);
    }
}

#[test]
fn keys_that_are_added_at_once_through_all_members_are_all_kept() {
    let trio = Trio::start("");
    let addresses = trio.addresses();
    for round in 0..ROUNDS {
        let at = format!("serviceName=keys-{round}&ip=127.9.0.1&port=80&ephemeral={}", round % 2 == 0);
        let target = format!("/v3/admin/ns/instance?{at}");
        addresses[0].change("POST", &format!("{target}&metadata=first=x"));
        wait_for_all(Duration::from_secs(20), &trio, &target, &["first"]);
        std::thread::scope(|scope| {
            for (number, address) in addresses.into_iter().enumerate() {
                let add = format!("{target}&metadata=key{number}=x");
                scope.spawn(move || assert_eq!(address.ask("PUT", &add).status, 200));
            }
        });
        wait_for_all(Duration::from_secs(20), &trio, &target, &["first", "key0", "key1", "key2"]);
    }
}

#[test]
fn a_restart_of_all_members_undoes_nothing_that_a_tool_has_registered() {
    let mut trio = Trio::start("");
    deploy_with_tools(&trio.servers[0], &trio.servers[1]);
    trio.servers.iter_mut().for_each(|server| assert!(server.term().success()));
    trio.start_again(&[0, 1, 2]);
    let expected = beat_as_new_processes(&trio.servers[2]).map(String::from).to_vec();
    for server in &trio.servers {
        wait_for_value(Duration::from_secs(10), "the values", expected.clone(), || values(server));
    }
}
