//! Measures changes of the registry in memory, and how fast instance lists are serialized.

use std::hint::black_box;

use criterion::{BenchmarkId, Criterion, Throughput};
use nacre::internals::model::Row;
use nacre::internals::push::dated;
use nacre::internals::registry::{ListForm, ListKey, Registry};

use crate::population::{instance, key, service};
use crate::sized;

const NOW_MS: u64 = 1_700_000_000_000;

/// Creates a registry with one service of `size` instances and 1,000 services of one instance.
fn registry(size: usize) -> Registry {
    let registry = Registry::default();
    let (put, large) = (instance(0), service(0));
    for number in 0..size {
        registry.apply(Row::Instance(key(&large, number), Some(put.clone())), 0, true);
    }
    for other in 1..=sized(1_000, 10) {
        registry.apply(Row::Instance(key(&service(other), other), Some(put.clone())), 0, true);
    }
    registry
}

/// Returns the numbers of instances in the services that are compared.
fn sizes() -> [usize; 2] {
    [10, sized(10_000, 100)]
}

pub(crate) fn apply(criterion: &mut Criterion) {
    let mut group = criterion.benchmark_group("apply");
    for size in sizes() {
        let registry = registry(size);
        let one_more = Row::Instance(key(&service(0), size), Some(instance(0)));
        group.throughput(Throughput::Elements(2));
        group.bench_function(BenchmarkId::new("register and deregister, of", size), |bencher| {
            bencher.iter(|| {
                registry.apply(one_more.clone(), 1, true).unwrap();
                registry.apply(one_more.removal(), 1, true).unwrap();
            });
        });
        assert_eq!(registry.find_service(&service(0)).unwrap().len(), size);
        let changes = [0, 1].map(|version| Row::Instance(key(&service(0), size / 2), Some(instance(version))));
        group.throughput(Throughput::Elements(1));
        group.bench_function(BenchmarkId::new("change, of", size), |bencher| {
            let mut turn = changes.iter().cycle();
            bencher.iter(|| registry.apply(turn.next().unwrap().clone(), 1, true).unwrap());
        });
    }
    group.finish();
}

pub(crate) fn list(criterion: &mut Criterion) {
    let mut group = criterion.benchmark_group("list");
    let how = ListKey { form: ListForm::GroupedNames, healthy_only: false, cache_ms: 10_000, clusters: "" };
    for size in sizes() {
        let registry = registry(size);
        let service = registry.find_service(&service(0)).unwrap();
        let list_bytes = || dated(&service, &how, NOW_MS).expect("the list fits an answer").joined();
        let bytes = list_bytes();
        assert_eq!(memchr::memmem::find_iter(&bytes, b"\"instanceId\"").count(), size);
        group.throughput(Throughput::ElementsAndBytes { elements: size as u64, bytes: bytes.len() as u64 });
        group.bench_function(BenchmarkId::new("cached", size), |bencher| {
            bencher.iter(|| black_box(list_bytes()));
        });
        assert_eq!(list_bytes(), bytes, "the list is the same as before");
        let changes = [1, 0].map(|version| Row::Instance(key(service.key(), size / 2), Some(instance(version))));
        group.bench_function(BenchmarkId::new("after a change", size), |bencher| {
            let mut turn = changes.iter().cycle();
            bencher.iter(|| {
                registry.apply(turn.next().unwrap().clone(), 1, true).unwrap();
                black_box(list_bytes())
            });
        });
        registry.apply(changes[0].clone(), 1, true).unwrap();
        assert_ne!(list_bytes(), bytes, "the list has changed");
    }
    group.finish();
}
