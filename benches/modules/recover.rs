//! Measures how long it takes to open a store, which reads, checks and decodes every row.

use std::time::{Duration, Instant};

use criterion::{BenchmarkId, Criterion, Throughput};
use nacre::Durability;

use crate::population::{folder, now_ms, open, rows};
use crate::{measuring, sized};

pub(crate) fn bench(criterion: &mut Criterion) {
    let mut group = criterion.benchmark_group("recover");
    group.sample_size(10);
    for count in [sized(10_000, 100), sized(100_000, 1_000)] {
        let folder = folder();
        let (mut store, _) = open(folder.path(), Durability::Written);
        rows(count, 0).chunks(1_000).for_each(|rows| store.append(rows).unwrap());
        store.close(count as u64, now_ms()).unwrap();
        group.throughput(Throughput::Elements(count as u64));
        group.measurement_time(Duration::from_secs(if measuring() { 8 } else { 1 }));
        group.bench_with_input(BenchmarkId::from_parameter(count), &count, |bencher, count| {
            bencher.iter_custom(|times| {
                let mut all = Duration::ZERO;
                for _ in 0..times {
                    let began = Instant::now();
                    let (store, found) = open(folder.path(), Durability::Written);
                    all += began.elapsed();
                    assert_eq!(found, *count);
                    store.close(found as u64, now_ms()).unwrap();
                }
                all
            });
        });
    }
    group.finish();
}
