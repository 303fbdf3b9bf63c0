//! Measures how long it takes to fill one service with instances that ask for `snowflake` ids. The baseline is the same
//! work with `simple` ids, which need no look at other instances.

use criterion::{BenchmarkId, Criterion, Throughput};
use nacre::internals::commit::direct::carry_out;
use nacre::internals::model::{Command, ID_GENERATOR_KEY, Instance, Stamp};
use nacre::internals::registry::Registry;

use crate::population::{key, service};
use crate::sized;

pub(crate) fn bench(criterion: &mut Criterion) {
    let mut group = criterion.benchmark_group("ids");
    for generator in ["simple", "snowflake"] {
        let metadata = Some([(ID_GENERATOR_KEY, generator)].into_iter().collect());
        let instance = Instance { metadata, ..Instance::default() };
        for size in [sized(1_000, 10), sized(10_000, 100)] {
            group.throughput(Throughput::Elements(size as u64));
            group.bench_function(BenchmarkId::new(generator, size), |bencher| bencher.iter(|| fill(&instance, size)));
        }
    }
    group.finish();
}

fn fill(instance: &Instance, size: usize) {
    let (registry, service) = (Registry::default(), service(0));
    for number in 0..size {
        let command = Command::Register(key(&service, number), instance.clone());
        carry_out(&registry, command, Stamp { time_us: 1, node: 1 }, 1).outcome.unwrap();
    }
    let last = registry.find(&key(&service, size - 1)).unwrap().instance();
    assert_eq!(last.id, instance.wants_number_id().then(|| (size - 1).to_string().into()));
}
