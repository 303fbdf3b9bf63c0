use std::collections::HashMap;
use std::sync::Arc;

use bytes::Bytes;

use super::*;
use crate::model::fact::{Stamp, Version};
use crate::model::fixtures::{instance_row, tombstone, with_metadata};
use crate::model::{ClusterKey, ClusterSettings, Instance, ServiceSettings};

fn key(cluster: &str, ip: &str, ephemeral: bool) -> InstanceKey {
    InstanceKey { service: ServiceKey::new("ns", "g@@s"), cluster: cluster.into(), ip: ip.into(), port: 80, ephemeral }
}

fn first() -> InstanceKey {
    key("A", "1.1.1.1", true)
}

fn put(registry: &Registry, key: InstanceKey) -> Arc<Slot> {
    match registry.apply(Row::Instance(key, Some(Arc::new(Instance::default()))), 7, true) {
        Some(Change::Put { slot, .. }) => slot,
        _ => panic!("a put row puts"),
    }
}

/// Creates a registry with the instance [`first`], and returns it with the service and the slot of this instance.
fn with_first_instance() -> (Registry, Arc<Service>, Arc<Slot>) {
    let registry = Registry::default();
    let slot = put(&registry, first());
    let service = registry.service("ns", "g@@s").unwrap();
    (registry, service, slot)
}

const PLAIN: ListKey<'static> =
    ListKey { form: ListForm::PlainNames, healthy_only: false, cache_ms: 3_000, clusters: "" };

#[test]
fn twins_of_address_cluster_and_kind_are_separate() {
    let registry = Registry::default();
    for (cluster, ephemeral) in [("A", true), ("A", false), ("B", true)] {
        put(&registry, key(cluster, "1.1.1.1", ephemeral));
    }
    assert_eq!((registry.service_count(), registry.instance_count()), (1, 3));
    let gone = Row::Instance(key("A", "1.1.1.1", false), None);
    assert!(registry.apply(gone.clone(), 8, false).is_some());
    assert!(registry.apply(gone, 8, false).is_none(), "nothing is left to remove");
    assert!(registry.find(&first()).is_some());
    assert!(registry.find(&key("A", "1.1.1.1", false)).is_none());
    assert_eq!(registry.instance_count(), 2);
}

#[test]
fn a_list_is_kept_until_the_service_changes() {
    let (registry, service, _) = with_first_instance();
    let view = service.view();
    let bytes = Bytes::from_static(b"list");
    service.keep_list(&view, &PLAIN, &bytes);
    assert_eq!(service.list(&PLAIN, 0).map(|list| list.joined()), Some(bytes.clone()));
    assert_eq!(
        service.list(&ListKey { form: ListForm::GroupedNames, ..PLAIN }, 0).map(|list| list.joined()),
        None,
        "another answer"
    );
    assert_eq!(service.list(&ListKey { clusters: "A", ..PLAIN }, 0).map(|list| list.joined()), None, "another answer");
    put(&registry, first());
    assert_eq!(service.list(&PLAIN, 0).map(|list| list.joined()), None, "a replaced instance is a change");
    service.keep_list(&view, &PLAIN, &bytes);
    assert_eq!(
        service.list(&PLAIN, 0).map(|list| list.joined()),
        None,
        "what was built from an older state is not kept"
    );
}

#[test]
fn a_service_keeps_few_lists_whatever_clients_ask_for() {
    let (_registry, service, _) = with_first_instance();
    let view = service.view();
    let names: Vec<String> = (0..100).map(|i| format!("C{i}")).collect();
    for name in &names {
        service.keep_list(&view, &ListKey { clusters: name, ..PLAIN }, &Bytes::from_static(b"x"));
    }
    let kept = names.iter().filter(|name| service.list(&ListKey { clusters: name, ..PLAIN }, 0).is_some()).count();
    assert_eq!(kept, 4);
    let long = "c".repeat(2_000);
    service.keep_list(&view, &ListKey { clusters: &long, ..PLAIN }, &Bytes::from_static(b"x"));
    assert_eq!(
        service.list(&ListKey { clusters: &long, ..PLAIN }, 0).map(|list| list.joined()),
        None,
        "its parameter alone would take memory"
    );
}

#[test]
fn ref_times_grow_with_every_state_even_when_the_clock_goes_back() {
    let (registry, service, _) = with_first_instance();
    let view = service.view();
    assert_eq!(service.ref_ms(&view, 5_000), 5_000);
    assert_eq!(service.ref_ms(&view, 9_000), 5_000, "one state has one time");
    put(&registry, key("A", "1.1.1.2", true));
    let later = service.view();
    assert_eq!(service.ref_ms(&later, 4_000), 5_001);
    assert_eq!(service.ref_ms(&later, 10_000), 5_001);
}

#[test]
fn an_answer_of_an_older_state_is_never_dated_after_the_newer_one() {
    let (registry, service, _) = with_first_instance();
    let old = service.view();
    put(&registry, key("A", "1.1.1.2", true));
    let new = service.view();
    assert_eq!(service.ref_ms(&new, 100), 100);
    assert_eq!(service.ref_ms(&old, 150), 99);
    assert_eq!(service.ref_ms(&new, 200), 100);
}

#[test]
fn the_checksum_is_made_once_for_a_state() {
    let (registry, service, _) = with_first_instance();
    let view = service.view();
    assert_eq!(&*service.checksum(&view, || "one".into()), "one");
    assert_eq!(&*service.checksum(&view, || panic!("made again")), "one");
    put(&registry, key("A", "1.1.1.2", true));
    assert_eq!(&*service.checksum(&service.view(), || "two".into()), "two");
}

#[test]
fn a_view_is_in_a_fixed_order() {
    let registry = Registry::default();
    for (cluster, ip) in [("B", "1"), ("A", "2"), ("A", "10"), ("A", "1")] {
        put(&registry, key(cluster, ip, true));
    }
    let view = registry.service("ns", "g@@s").unwrap().view();
    let order: Vec<_> = view.slots.iter().map(|slot| (slot.cluster().to_string(), slot.ip().to_owned())).collect();
    let expected = [("A", "1"), ("A", "10"), ("A", "2"), ("B", "1")];
    assert_eq!(order, expected.map(|(cluster, ip)| (cluster.to_owned(), ip.to_owned())));
}

#[test]
fn a_replacement_keeps_the_place_and_only_renews_the_beat_when_told() {
    let (registry, _, slot) = with_first_instance();
    let row = |weight| instance_row(first(), Instance { weight, ..Instance::default() });
    registry.apply(row(2.0), 50, false);
    assert_eq!((slot.instance().weight, slot.last_beat_ms()), (2.0, 7));
    registry.apply(row(3.0), 60, true);
    assert_eq!((slot.instance().weight, slot.last_beat_ms()), (3.0, 60));
}

#[test]
fn an_instance_that_was_found_before_is_replaced_in_place_unless_it_has_gone() {
    let (registry, _, original) = with_first_instance();
    let found = registry.look_up(&first());
    let row = || Row::Instance(first(), Some(Arc::default()));
    let slot_after = |found: &Lookup| match registry.apply_found(row(), found.clone(), 9, true) {
        Some(Change::Put { slot, .. }) => slot,
        _ => panic!("the instance should have been put"),
    };
    assert!(Arc::ptr_eq(&slot_after(&found), &original));
    registry.apply_found(Row::Instance(first(), None), found.clone(), 10, false);
    assert!(original.is_gone());
    let second = slot_after(&found);
    assert!(!Arc::ptr_eq(&second, &original) && !second.is_gone());
    assert!(Arc::ptr_eq(&registry.find(&first()).unwrap(), &second));
    assert_eq!(registry.instance_count(), 1);
}

#[test]
fn rows_hold_what_has_to_be_stored_and_rebuild_the_same() {
    let registry = Registry::default();
    let stored = ServiceKey::new("ns", "g@@stored");
    let cluster = ClusterKey { service: stored.clone(), name: "C".into() };
    registry.apply(Row::Service(stored, Some(Arc::new(ServiceSettings::default()))), 1, false);
    registry.apply(Row::Cluster(cluster, Some(Arc::new(ClusterSettings::default()))), 1, false);
    put(&registry, first());
    registry.ensure_service(&ServiceKey::new("other", "g@@in-memory-only"));
    let rows: Vec<Row> = registry.rows().collect();
    assert_eq!(registry.row_count(), rows.len());
    assert_eq!(rows.len(), 3, "{rows:?}");
    let again = Registry::default();
    rows.iter().for_each(|row| drop(again.apply(row.clone(), 1, true)));
    assert_eq!(again.rows().collect::<Vec<_>>(), rows);
    assert_eq!((again.service_count(), again.instance_count()), (2, 1));
}

#[test]
fn without_its_settings_a_service_stays_as_long_as_it_has_instances() {
    let registry = Registry::default();
    let settings = ServiceSettings { protect_threshold: 0.5, ..ServiceSettings::default() };
    registry.apply(Row::Service(first().service, Some(Arc::new(settings))), 1, false);
    let slot = put(&registry, first());
    let remove = || registry.apply(Row::Service(first().service, None), 1, false);
    assert!(matches!(remove(), Some(Change::Settings { .. })));
    let service = registry.find_service(&first().service).unwrap();
    assert_eq!((service.is_stored(), service.settings().protect_threshold, registry.row_count()), (false, 0.0, 1));
    registry.apply(Row::Instance(first(), None), 1, false);
    assert!(slot.is_gone() && matches!(remove(), Some(Change::ServiceRemoved { .. })));
    assert_eq!((registry.service_count(), registry.instance_count(), registry.row_count()), (0, 0, 0));
}

#[test]
fn members_remember_and_store_what_is_taken_out_of_lists() {
    let registry = Registry::of_member();
    let slot = put(&registry, first());
    assert!(matches!(registry.apply(instance_row(first(), tombstone(5)), 9, false), Some(Change::Removed { .. })));
    assert!(slot.is_gone() && registry.find(&first()).is_none() && registry.fact(&first()).unwrap().removed);
    assert_eq!(registry.rows().collect::<Vec<_>>(), [instance_row(first(), tombstone(5))]);
    assert_eq!((registry.row_count(), registry.instance_count()), (1, 0));
    put(&registry, first());
    assert_eq!((registry.row_count(), registry.instance_count(), registry.unlisted().len()), (1, 1, 0));
    let expired = Instance { version: tombstone(5).version.flipped(), ..Instance::default() };
    registry.apply(instance_row(first(), expired), 9, false);
    assert_eq!((registry.instance_count(), registry.unlisted().len()), (0, 1));
    assert!(registry.apply(Row::Instance(first(), None), 9, false).is_none() && registry.fact(&first()).is_none());
}

/// Computes the digest of a service from its instances, without using the sum that the service keeps.
fn digest_of(service: &Service) -> u64 {
    let digests = service.slots().into_iter().map(|slot| digest::of_fact(&slot.key(service.key()), &slot.instance()).1);
    digests.fold(0, u64::wrapping_add)
}

#[test]
fn the_digest_of_a_service_follows_every_change_and_forgets_the_way() {
    let registry = Registry::default();
    let other = Registry::default();
    let keys = ["1", "2", "3"].map(|ip| key("A", ip, ip != "3"));
    let instance = |weight, healthy, time_us| {
        let version = Version::new(Stamp { time_us, node: 1 });
        Some(Arc::new(Instance { weight, healthy, version, ..Instance::default() }))
    };
    let mut seen = std::collections::HashSet::from([0]);
    for (at, instance, is_seen) in [
        (0, instance(1.0, true, 1), true),
        (1, instance(1.0, true, 1), true),
        (0, instance(2.0, true, 1), true),
        (0, instance(2.0, true, 2), true),
        (0, instance(2.0, false, 2), true),
        (2, instance(1.0, true, 0), true),
        // The digest of a persistent instance only depends on its address and health. So a new weight doesn't change
        // it.
        (2, instance(3.0, true, 0), false),
        (2, instance(3.0, false, 0), true),
        (1, None, true),
    ] {
        registry.apply(Row::Instance(keys[at].clone(), instance), 1, false);
        let service = registry.service("ns", "g@@s").unwrap();
        assert_eq!(service.digest(), digest_of(&service));
        assert_eq!(seen.insert(service.digest()), is_seen, "instance {at}");
    }
    for at in [2, 0] {
        let known = registry.find(&keys[at]).unwrap().instance();
        other.apply(Row::Instance(keys[at].clone(), Some(known)), 7, true);
    }
    let digest = |registry: &Registry| registry.service("ns", "g@@s").unwrap().digest();
    assert_eq!(digest(&other), digest(&registry));
    keys.iter().for_each(|key| drop(registry.apply(Row::Instance(key.clone(), None), 1, false)));
    assert_eq!(digest(&registry), 0);
}

#[test]
fn a_namespace_goes_with_its_last_service() {
    let registry = Registry::default();
    let first = ServiceKey::new("ns", "g@@first");
    let last = ServiceKey::new("ns", "g@@last");
    registry.ensure_service(&first);
    registry.ensure_service(&last);
    registry.apply(Row::Service(first, None), 1, false);
    assert_eq!(registry.namespaces().len(), 1);
    registry.apply(Row::Service(last.clone(), None), 1, false);
    assert!(registry.namespaces().is_empty() && registry.namespace("ns").is_none());
    registry.ensure_service(&last);
    assert!(registry.find_service(&last).is_some(), "it comes back with its next service");
}

#[test]
fn names_have_their_characters() {
    assert!(
        is_service_name("G@@a.b:c_d-1") && !is_service_name("") && !is_service_name("a b") && !is_service_name("é")
    );
    assert!(is_cluster_name("Az-09") && !is_cluster_name("a_b") && !is_cluster_name("") && !is_cluster_name("a.b"));
}

#[test]
fn after_a_pause_what_was_heard_is_older_and_timeouts_are_longer() {
    let (registry, service, slot) = with_first_instance();
    slot.touch(100_000);
    service.note_equal(120_000, &HashMap::new());
    registry.resume(30_000, 121_000);
    assert_eq!((slot.last_beat_ms(), registry.silent_from_ms(&service, &slot)), (70_000, 120_000 - 6_000));
    assert_eq!(service.heard_ms(&slot), 90_000 - 6_000);
    registry.resume(1_000_000, 122_000);
    assert_eq!(slot.last_beat_ms(), 1, "0 would be never");
    slot.touch(0);
    registry.resume(5, 123_000);
    assert_eq!((slot.last_beat_ms(), service.heard_ms(&slot)), (0, 0));
}

#[test]
fn the_word_of_the_owner_counts_for_what_was_there_and_healthy_and_not_late() {
    let (registry, service, early) = with_first_instance();
    service.note_equal(120_000, &HashMap::new());
    let new = put(&registry, key("A", "1.1.1.2", true));
    early.touch(0);
    new.touch(0);
    // The owner of the service has confirmed at 120 s that it heard every client within the last 6 s. So 114 s is the
    // earliest possible time.
    assert_eq!((service.heard_ms(&early), service.heard_ms(&new)), (114_000, 0));
    service.note_equal(125_000, &HashMap::new());
    assert_eq!(service.heard_ms(&new), 119_000);
    for (told_ms, heard_ms) in [(None, 119_000), (Some(118_000), 119_000), (Some(120_000), 120_000)] {
        service.note_equal(130_000, &HashMap::from([(new.address(), told_ms)]));
        assert_eq!((service.heard_ms(&early), service.heard_ms(&new)), (124_000, heard_ms), "it is late");
    }
    service.note_equal(135_000, &HashMap::new());
    assert_eq!(service.heard_ms(&new), 129_000, "it is not late any more");
    let sick = Arc::new(Instance { healthy: false, ..Instance::default() });
    registry.apply(Row::Instance(first(), Some(sick)), 1, false);
    service.note_equal(140_000, &HashMap::new());
    assert_eq!(service.heard_ms(&early), 129_000, "both agree that it is dead, and know since when");
}

#[test]
fn any_timeout_that_a_client_asks_for_can_be_counted_with() {
    let registry = Registry::default();
    let instance = with_metadata(&[("preserved.heart.beat.timeout", &u64::MAX.to_string())]);
    registry.apply(Row::Instance(first(), Some(Arc::new(instance))), 1, false);
    let service = registry.find_service(&first().service).unwrap();
    let slot = registry.find(&first()).unwrap();
    service.note_equal(120_000, &HashMap::new());
    slot.touch(0);
    assert_eq!(service.heard_ms(&slot), 0);
}
