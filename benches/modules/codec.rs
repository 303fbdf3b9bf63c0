//! Measures how fast rows of the store are encoded and decoded.

use std::hint::black_box;

use criterion::{Criterion, Throughput};
use nacre::internals::store;

use crate::population::rows;
use crate::sized;

pub(crate) fn bench(criterion: &mut Criterion) {
    let rows = rows(sized(1_000, 20), 1);
    let bytes = store::pack(&rows).unwrap();
    assert_eq!(store::unpack(&bytes).unwrap(), rows);
    let mut group = criterion.benchmark_group("codec");
    group.throughput(Throughput::ElementsAndBytes { elements: rows.len() as u64, bytes: bytes.len() as u64 });
    group.bench_function("encode", |bencher| bencher.iter(|| black_box(store::pack(&rows).unwrap())));
    group.bench_function("decode", |bencher| bencher.iter(|| black_box(store::unpack(&bytes).unwrap())));
    group.finish();
}
