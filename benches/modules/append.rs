//! Measures how fast batches of rows are appended to a store. The batches change 100,000 existing instances.

use criterion::{BenchmarkId, Criterion, Throughput};
use nacre::Durability;
use nacre::internals::model::Row;

use crate::population::{folder, now_ms, open, rows};
use crate::sized;

const MODES: [Durability; 4] = [Durability::Synced, Durability::Written, Durability::Interval, Durability::Off];
const BATCHES: [usize; 4] = [1, 16, 64, 512];
/// After row `n`, the benchmark changes row `n + STRIDE`, and so on in a circle. The stride is a prime number, so that
/// every row gets its turn.
const STRIDE: usize = 7_919;

/// Creates batches of changed rows. The rows alternate between two versions, so that each write is a real change.
struct Changes {
    versions: [Vec<Row>; 2],
    next: usize,
}

impl Changes {
    fn batch(&mut self, size: usize) -> Vec<Row> {
        let count = self.versions[0].len();
        let row = |nth: usize| self.versions[nth / count % 2][nth * STRIDE % count].clone();
        let batch = (self.next..self.next + size).map(row).collect();
        self.next += size;
        batch
    }
}

pub(crate) fn bench(criterion: &mut Criterion) {
    let count = sized(100_000, 1_000);
    let first = rows(count, 0);
    let mut group = criterion.benchmark_group("append");
    for mode in MODES {
        let folder = folder();
        let (mut store, _) = open(folder.path(), mode);
        first.chunks(1_000).for_each(|rows| store.append(rows).unwrap());
        let mut changes = Changes { versions: [rows(count, 1), first.clone()], next: 0 };
        for size in BATCHES {
            group.throughput(Throughput::Elements(size as u64));
            group.bench_with_input(BenchmarkId::new(mode.as_str(), size), &size, |bencher, size| {
                bencher.iter_batched(
                    || changes.batch(*size),
                    |batch| {
                        store.append(&batch).unwrap();
                        // nacre also calls this function between two batches, so its time belongs to the result.
                        store.tick(now_ms(), || count as u64).unwrap();
                    },
                    criterion::BatchSize::PerIteration,
                );
            });
        }
        store.close(count as u64, now_ms()).unwrap();
        let found = open(folder.path(), mode).1;
        assert!(if mode == Durability::Off { found == 0 } else { found >= count }, "{mode:?}: {found} rows");
    }
    group.finish();
}
