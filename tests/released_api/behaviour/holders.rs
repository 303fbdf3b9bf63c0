//! Tests the released `Holders`, which the program doesn't use.

use nacre::grpc::holders::Holders;
use nacre::model::command::Command;
use nacre::model::{Instance, InstanceKey, ServiceKey};

fn key_at(ip: &str) -> InstanceKey {
    InstanceKey { service: service(), cluster: "DEFAULT".into(), ip: ip.into(), port: 80, ephemeral: true }
}

fn service() -> ServiceKey {
    ServiceKey::new("public", "DEFAULT_GROUP@@orders")
}

fn two() -> Holders {
    let mut holders = Holders::default();
    holders.open(1);
    holders.open(2);
    holders
}

/// Lets a connection register these instances. Returns the earlier ones that have to be removed now.
fn replace(holders: &mut Holders, connection: u64, keys: &[InstanceKey]) -> Vec<InstanceKey> {
    let number = register(holders, connection, keys).unwrap();
    remove_earlier(holders, connection, number)
}

fn register(holders: &mut Holders, connection: u64, keys: &[InstanceKey]) -> Option<u64> {
    let instances = keys.iter().map(|key| (key.clone(), Instance::default())).collect();
    holders.register(connection, &service(), instances).map(|(number, _)| number)
}

fn remove_earlier(holders: &mut Holders, connection: u64, number: u64) -> Vec<InstanceKey> {
    let removed = |command| if let Command::Deregister(key) = command { Some(key) } else { None };
    let commands = holders.remove_earlier(connection, &service(), number);
    let mut keys: Vec<_> = commands.into_iter().map(|command| removed(command).unwrap()).collect();
    keys.sort();
    keys
}

#[test]
fn a_registration_replaces_the_earlier_one_of_the_same_connection() {
    let mut holders = two();
    assert_eq!(replace(&mut holders, 1, &[key_at("a")]), []);
    assert_eq!(replace(&mut holders, 1, &[key_at("a")]), [], "an equal registration removes nothing");
    assert_eq!(replace(&mut holders, 2, &[key_at("z")]), []);
    assert_eq!(replace(&mut holders, 1, &[key_at("b"), key_at("c")]), [key_at("a")]);
    assert_eq!(replace(&mut holders, 1, &[]), [key_at("b"), key_at("c")]);
    assert_eq!((holders.of(1), holders.of(2)), (vec![], vec![key_at("z")]));
    assert_eq!(register(&mut holders, 3, &[key_at("a")]), None, "there is no such connection");
}

#[test]
fn of_two_registrations_at_the_same_time_the_later_one_counts() {
    let mut holders = two();
    replace(&mut holders, 1, &[key_at("a")]);
    let first = register(&mut holders, 1, &[key_at("b")]).unwrap();
    let second = register(&mut holders, 1, &[key_at("a")]).unwrap();
    assert_eq!(remove_earlier(&mut holders, 1, first), []);
    assert_eq!(remove_earlier(&mut holders, 1, second), [key_at("b")]);
    assert_eq!(holders.of(1), [key_at("a")]);
}

#[test]
fn the_late_end_of_an_old_connection_changes_nothing() {
    let mut holders = two();
    replace(&mut holders, 1, &[key_at("a"), key_at("b")]);
    replace(&mut holders, 2, &[key_at("a")]);
    assert_eq!(holders.close(1, 5), [key_at("b")]);
    assert_eq!((holders.orphans(), holders.of(2)), (vec![key_at("b")], vec![key_at("a")]));
    assert_eq!(holders.close(1, 5), []);
}

#[test]
fn an_old_connection_cannot_remove_what_a_new_one_has_registered() {
    let mut holders = two();
    replace(&mut holders, 1, &[key_at("a")]);
    replace(&mut holders, 2, &[key_at("a")]);
    assert_eq!(replace(&mut holders, 1, &[]), []);
    assert_eq!(holders.of(2), [key_at("a")]);
}

#[test]
fn the_end_of_an_old_connection_removes_nothing_even_if_it_registered_last() {
    let mut holders = two();
    replace(&mut holders, 2, &[key_at("a")]);
    replace(&mut holders, 1, &[key_at("a")]);
    assert_eq!(holders.close(1, 5), [], "the new connection has registered it too");
    assert_eq!(holders.close(2, 5), [key_at("a")]);
}

#[test]
fn an_instance_is_an_orphan_until_its_client_returns() {
    let mut holders = two();
    holders.add_orphan(key_at("a"), 3);
    replace(&mut holders, 1, &[key_at("a")]);
    assert!(holders.orphan_since_ms(&key_at("a")).is_none() && !holders.forget_orphan(&key_at("a")));
    holders.add_orphan(key_at("a"), 3);
    assert!(holders.orphans().is_empty(), "it has a connection");
    holders.close(1, 5);
    assert_eq!(holders.orphan_since_ms(&key_at("a")), Some(5));
    assert!(holders.forget_orphan(&key_at("a")) && holders.orphans().is_empty());
}
