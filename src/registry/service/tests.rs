use super::*;
use crate::model::fixtures::key_at;

#[test]
fn a_service_gives_memory_back_after_a_mass_removal() {
    let key = |port: i32| InstanceKey { cluster: format!("C{}", port % 500).into(), port, ..key_at("10.0.0.1") };
    let service = Arc::new(Service::new(key(0).service));
    let registry = crate::registry::Registry::default();
    for port in 0..10_000 {
        service.put(&key(port), None, Arc::default(), 0, true, &registry);
    }
    for port in 1..10_000 {
        service.remove(&key(port), None, &registry.addresses);
    }
    assert!(service.state.read().slots.capacity() < 100);
    assert!(service.find("C0", "10.0.0.1", 0, true).is_some());
    service.remove_idle_clusters(&service.idle_clusters());
    assert_eq!(service.clusters().len(), 1);
    assert!(service.state.read().clusters.capacity() < 10);
}
