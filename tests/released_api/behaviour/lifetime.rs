//! Tests the released methods that merge the changes of clients and operators, which the program doesn't use.

use nacre::model::Instance;
use nacre::model::lifetime::{ConnectedClient, Lifetime};

fn sent(weight: f64, metadata: &[(&str, &str)]) -> Instance {
    let client = ConnectedClient { node: 1, return_ms: 15_000, is_reachable: true, registered: None };
    let metadata = Some(metadata.iter().copied().collect());
    Instance { weight, metadata, lifetime: Lifetime::Connection(Box::new(client)), ..Instance::default() }
}

fn pairs(instance: &Instance) -> Vec<(&str, &str)> {
    instance.metadata.as_ref().unwrap().iter().collect()
}

#[test]
fn the_change_of_an_operator_survives_the_return_of_the_client() {
    let first = sent(1.0, &[("a", "1"), ("b", "1"), ("c", "1")]);
    let by_operator = [("a", "2"), ("c", "1"), ("d", "2")].into_iter().collect();
    let changed = Instance { enabled: false, metadata: Some(by_operator), ..first.clone() };
    let changed = first.changed_by_operator(changed);
    assert_eq!(changed.registered_again(first.clone()), changed, "an equal registration changes nothing");

    let through_other = changed.registered_through(2).unwrap();
    assert_eq!((&through_other, changed.registered_through(1)), (&first, None));
    assert_eq!(changed.registered_again(through_other), changed);

    let again = changed.registered_again(sent(5.0, &[("a", "3"), ("b", "3"), ("c", "3"), ("e", "3")]));
    assert_eq!((again.weight, again.enabled), (5.0, false));
    assert_eq!(pairs(&again), [("a", "2"), ("c", "3"), ("d", "2"), ("e", "3")]);
}

#[test]
fn a_change_that_was_taken_back_is_forgotten() {
    let first = sent(1.0, &[]);
    let changed = first.changed_by_operator(Instance { weight: 0.0, ..first.clone() });
    assert!(changed.connected_client().unwrap().registered.is_some());
    assert_eq!(changed.changed_by_operator(Instance { weight: 1.0, ..changed.clone() }), first);
    assert_eq!(changed.registered_again(sent(0.0, &[])), sent(0.0, &[]), "both want the same now");
}

#[test]
fn without_a_connection_new_values_replace_the_old_ones() {
    let (plain, other) = (Instance::default(), Instance { weight: 3.0, ..Instance::default() });
    assert_eq!(plain.changed_by_operator(other.clone()), other);
    assert_eq!(plain.registered_again(sent(2.0, &[])), sent(2.0, &[]));
}
