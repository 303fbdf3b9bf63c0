use std::collections::BTreeSet;

use fastrand::Rng;

use super::*;
use crate::model::configuration::Signature;
use crate::model::fixtures::{connected_to, key};
use crate::model::maintenance::{Endpoint, Maintenance, MaintenanceKey};
use crate::model::{InstanceKey, Row, ServiceKey};
use crate::registry::Counts;

const HOSTS: [&str; 7] =
    ["10.0.0.9", "10.0.0.10", "::ffff:10.0.0.9", "[fd00::a]", "FD00::A", "db.example", "DB.example"];
const NAMESPACES: [&str; 2] = ["public", "dev"];

fn random_row(rng: &mut Rng) -> Row {
    let service = ServiceKey::new(NAMESPACES[rng.usize(..2)], ["G@@a", "G@@b", "H@@a"][rng.usize(..3)]);
    let (host, port) = (HOSTS[rng.usize(..HOSTS.len())], rng.i32(-1..2));
    if rng.u8(..8) == 0 {
        let by = Signature { time_us: 1, user: None, address: [127, 0, 0, 1].into() };
        let maintenance = rng.bool().then(|| Arc::new(Maintenance { by, reason: String::new(), ports: [].into() }));
        return Row::Maintenance(MaintenanceKey { service, endpoint: Endpoint::new(host, None) }, maintenance);
    }
    let key = InstanceKey { service, port, ephemeral: rng.bool(), ..key("G@@a", host) };
    let content = Instance {
        healthy: rng.bool(),
        enabled: rng.bool(),
        weight: rng.u8(..2).into(),
        app: [None, Some("unknown"), Some("shop"), Some("Bank")][rng.usize(..4)].map(Box::from),
        ..if rng.u8(..3) == 0 { connected_to(1) } else { Instance::default() }
    };
    Row::Instance(key, rng.bool().then(|| Arc::new(content)))
}

fn everything(registry: &Registry) -> Vec<Placed> {
    registry.services().iter().flat_map(|one| one.slots().into_iter().map(|slot| (one.clone(), slot))).collect()
}

fn check_counts(registry: &Registry) {
    for namespace in registry.namespaces() {
        let services = namespace.services();
        for service in &services {
            let shown: Vec<_> = service.slots().iter().map(|slot| slot.shown()).collect();
            let count = |test: fn(&Instance) -> bool| shown.iter().filter(|one| test(one)).count();
            let Counts { instances, healthy, enabled, usable, .. } = service.counts();
            assert_eq!([instances, healthy], [shown.len(), count(|one| one.healthy)]);
            assert_eq!([enabled, usable], [count(|one| one.enabled), count(Instance::is_usable)]);
        }
        assert_eq!(namespace.counts(), services.iter().map(|service| service.counts()).sum());
        assert_eq!(namespace.populated(), services.iter().filter(|service| !service.is_empty()).count());
        let unwell = services.iter().filter(|service| service.counts().unhealthy() > 0);
        assert!(namespace.unwell().iter().map(|one| one.key()).eq(unwell.map(|one| one.key())));
    }
}

fn check_index(registry: &Registry) {
    let keys = |all: &[Placed]| all.iter().map(|(service, slot)| slot.key(service.key())).collect::<BTreeSet<_>>();
    for (host, port) in HOSTS.into_iter().zip([None, Some(0), Some(-1)].into_iter().cycle()) {
        let mut expected = everything(registry);
        expected.retain(|(_, slot)| Endpoint::new(host, port).covers(slot.ip(), slot.port()));
        let found = registry.at(host, port);
        assert_eq!((keys(&found), found.len()), (keys(&expected), expected.len()));
    }
    let mut loose = everything(registry);
    loose.retain(|(_, slot)| slot.with(|known| known.connected_client().is_none()));
    let clients: BTreeSet<_> = loose.iter().map(|(_, slot)| (slot.ip(), slot.port(), slot.is_ephemeral())).collect();
    let (ephemeral, index) = (clients.iter().filter(|client| client.2).count(), registry.addresses());
    assert_eq!(index.client_counts(), AddressCounts { ephemeral, persistent: clients.len() - ephemeral });
    for namespace in NAMESPACES {
        let own = || loose.iter().filter(|(service, _)| *service.key().namespace == *namespace);
        let hosts: BTreeSet<_> = own().map(|(_, slot)| Host::parse(slot.ip())).collect();
        assert_eq!(index.host_count(namespace), hosts.len());
        for part in ["", "0.1", "D", "10*9"].map(Part::new) {
            assert!(
                index.hosts(namespace, &part).eq(hosts.iter().filter(|host| part.is_in(&host.to_string())).cloned())
            );
        }
        let of_banks = own().filter(|(_, slot)| slot.with(|known| known.app.as_deref() == Some("Bank")));
        let found = BTreeSet::from_iter(index.services_of_apps(namespace, &Part::new("an")));
        assert_eq!(found, of_banks.map(|(service, _)| service.key().name.clone()).collect());
    }
}

#[test]
fn the_counts_and_the_index_agree_with_the_instances_after_any_rows() {
    for seed in 0..12 {
        let (registry, mut rng) = (Registry::default(), Rng::with_seed(seed));
        for step in 0..250 {
            registry.apply(random_row(&mut rng), 1, true);
            check_counts(&registry);
            if step >= 10 * seed {
                check_index(&registry);
            }
            assert_eq!(registry.has_addresses(), step >= 10 * seed);
        }
        for (service, slot) in everything(&registry) {
            registry.apply(Row::Instance(slot.key(service.key()), None), 1, true);
        }
        assert!(registry.addresses().spaces.is_empty());
    }
}

#[test]
fn changes_while_the_index_is_built_are_in_it() {
    for seed in 0..20 {
        let (registry, mut rng) = (Registry::default(), Rng::with_seed(seed));
        let mut change = |rows| (0..rows).for_each(|_| drop(registry.apply(random_row(&mut rng), 1, true)));
        change(15 * seed);
        registry.addresses.is_wanted.store(true, Ordering::SeqCst);
        for service in registry.services().iter().step_by(2) {
            service.join_index(&registry.addresses);
            change(2);
        }
        check_index(&registry);
    }
}
