//! Compares a loaded registry with one to which the same rows were applied one by one.

use proptest::collection::vec;
use proptest::prelude::*;

use super::*;
use crate::model::configuration::Signature;
use crate::model::fact::Version;
use crate::model::fixtures::{connected_to, instance_row, instances_in, key, service, tombstone, with_metadata};
use crate::model::maintenance::{Endpoint, Maintenance, MaintenanceKey};
use crate::model::parts::Parts;
use crate::model::{BEAT_TIMEOUT_KEY, ClusterKey, InstanceKey};

const NOW_MS: u64 = 5_000;

/// Most rows are plain instances, so that services get more of them in a row than may wait.
fn row() -> impl Strategy<Value = Row> {
    (0..2_usize, 0..2_usize, 0..8_usize, any::<bool>(), 0..60_u8).prop_map(|(name, cluster, host, ephemeral, kind)| {
        let (name, cluster) = (["g@@a", "g@@b"][name], ["A", "B"][cluster]);
        let host = ["::1", "[::1]", "a", "b", "c", "d", "e", "f"][if kind < 20 { host } else { host.max(2) }];
        let key = InstanceKey { cluster: cluster.into(), ephemeral, ..key(name, host) };
        let cluster = ClusterKey { service: service(name), name: cluster.into() };
        let instance = match kind {
            0 => return Row::Instance(key, None),
            1 => return Row::Service(key.service, None),
            2 => return Row::Service(key.service, Some(Arc::default())),
            3 => return Row::Cluster(cluster, None),
            4 => return Row::Cluster(cluster, Some(Arc::default())),
            5 => tombstone(1),
            6 => Instance { version: Version::default().flipped(), ..connected_to(1) },
            7 => Instance { id: Some("0".into()), ..Instance::default() },
            8 => {
                let parts = Parts::of(&connected_to(1)).unwrap();
                Parts { further: vec![parts.first.clone()], ..parts }.into_instance()
            }
            9..12 => {
                let by = Signature { time_us: 1, user: None, address: [127, 0, 0, 1].into() };
                let maintenance =
                    ephemeral.then(|| Arc::new(Maintenance { by, reason: String::new(), ports: [].into() }));
                return Row::Maintenance(
                    MaintenanceKey { service: key.service, endpoint: Endpoint::new(host, None) },
                    maintenance,
                );
            }
            12..30 => connected_to(kind.into()),
            _ => with_metadata(&[(BEAT_TIMEOUT_KEY, &format!("{kind}000"))]),
        };
        instance_row(key, instance)
    })
}

/// Describes all that a registry has derived from its rows.
fn state(registry: &Registry) -> Vec<String> {
    let spellings = [true, false].map(|ephemeral| {
        let key = InstanceKey { cluster: "A".into(), ephemeral, ..key("g@@a", "0::1") };
        registry.key_for_change(key)
    });
    let counts = [registry.instance_count(), registry.service_count(), registry.row_count()];
    let mut state = vec![format!("{:?}", (instances_in(registry.rows()), counts, spellings))];
    state.extend(registry.namespaces().iter().map(|one| format!("{:?}", (one.counts(), one.populated()))));
    for service in registry.services() {
        let clusters = Vec::from_iter(service.clusters().into_iter().map(|cluster| (cluster.name, cluster.instances)));
        let slots = Vec::from_iter(service.view().slots.iter().map(|slot| (slot.digest(), slot.lateness_ms())));
        let numbers = [true, false].map(|ephemeral| service.free_number(ephemeral, 0));
        let sums = (service.digest(), service.counts(), service.is_stored());
        state.push(format!("{:?}", (service.key(), clusters, slots, numbers, sums)));
    }
    state
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    #[test]
    fn loading_equals_applying(rows in vec(row(), 0..300), group in 1..80_usize, is_member: bool) {
        let [applied, loaded] = [(); 2].map(|()| if is_member { Registry::of_member() } else { Registry::default() });
        for row in &rows {
            applied.apply(row.clone(), 0, false);
        }
        let mut loader = Loader::new(&loaded, NOW_MS);
        rows.chunks(group).for_each(|rows| loader.load(rows.iter().map(StoredRow::from)));
        let mut rest = loader.into_rest();
        rest.split_off_half().add_to(&loaded);
        rest.add_to(&loaded);
        prop_assert_eq!(state(&loaded), state(&applied));
    }
}

#[test]
fn only_copies_of_one_instance_share_what_is_derived() {
    let registry = Registry::default();
    let mut loader = Loader::new(&registry, NOW_MS);
    let rows =
        [("a", "1000", 1), ("b", "1000", 1), ("c", "2000", 2), ("d", "1000", 1)].map(|(host, timeout, origin)| {
            (key("g@@a", host), Arc::new(with_metadata(&[(BEAT_TIMEOUT_KEY, timeout)])), origin)
        });
    loader.load(
        rows.iter()
            .map(|(key, instance, origin)| StoredRow::Instance(key.into(), instance.clone(), Some(Origin(*origin)))),
    );
    loader.into_rest().add_to(&registry);
    for (key, instance, _) in rows {
        let slot = registry.find(&key).unwrap();
        assert_eq!(slot.digest(), crate::registry::digest::of_fact(&key, &instance).1);
        assert_eq!(slot.lateness_ms(), instance.beat_timeout_ms() / 5 * 2);
    }
}
