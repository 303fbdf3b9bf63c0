//! Measures the disk space of a store after many changes of the same instances.
//!
//! Instances change in batches of 512, in the durability mode `written`. Successive changes belong to services far
//! apart, because the rows of neighbouring services are similar and would compress too well.

use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use nacre::Durability;
use nacre::internals::measure::disk_bytes;
use nacre::internals::model::Row;
use nacre::internals::registry::{Registry, RowCursor};
use nacre::internals::store::{Options, Store};

use crate::population::{folder, instance, now_ms, open_with, rows};

const BATCH: usize = 512;
/// After row `n`, the benchmark changes row `n + STRIDE`, and so on in a circle. The stride is a prime number, so that
/// every row gets its turn.
const STRIDE: usize = 7_919;
/// The benchmark passes if the store takes at most this many times the size of its live rows. A row is live until it is
/// replaced or removed.
const GOAL: f64 = 8.0;
/// The store checks at least this often whether it has grown too large and needs a compaction.
const SIZE_CHECK_INTERVAL: Duration = Duration::from_millis(1_200);
/// Longest time to wait for the end of a compaction, which rewrites the store without outdated rows.
const PATIENCE: Duration = Duration::from_secs(60);

/// How much work the benchmark does.
pub(crate) struct Size {
    pub(crate) updates: usize,
    pub(crate) instances: usize,
    /// The store compacts itself (rewrites its files without outdated rows) only when it is larger than this.
    pub(crate) compact_min_bytes: u64,
    /// The benchmark fails when the store has compacted itself fewer times than this.
    pub(crate) min_compactions: u64,
}

/// Runs the benchmark and prints its results. Returns whether the store stayed small and has compacted itself often
/// enough.
pub(crate) fn measure(size: &Size) -> bool {
    let folder = folder();
    let options = Options {
        durability: Durability::Written,
        compact_min_bytes: size.compact_min_bytes,
        ..Options::new(folder.path())
    };
    let (mut store, _) = open_with(options);
    let registry = Registry::default();
    let known = rows(size.instances, 0);
    let write = |store: &mut Store, rows: Vec<Row>| {
        store.append(&rows).unwrap();
        rows.into_iter().for_each(|row| drop(registry.apply(row, 1, false)));
    };
    known.chunks(BATCH).for_each(|rows| write(&mut store, rows.to_vec()));
    let (began, mut largest, mut last_progress) = (Instant::now(), 0, Instant::now());
    let (mut done, mut compaction) = (0, None);
    while done < size.updates {
        let count = BATCH.min(size.updates - done);
        let batch: Vec<Row> = (done..done + count)
            .map(|nth| match &known[nth * STRIDE % known.len()] {
                Row::Instance(key, _) => Row::Instance(key.clone(), Some(instance(1 + nth / known.len()))),
                other => other.clone(),
            })
            .collect();
        write(&mut store, batch);
        maintain(&mut store, &registry, &mut compaction);
        done += count;
        if last_progress.elapsed() > Duration::from_secs(1) {
            last_progress = Instant::now();
            largest = largest.max(disk_bytes(folder.path()));
            eprint!("\rdisk: {done} of {} updates, {} MB  ", size.updates, largest / 1_000_000);
        }
    }
    let took = began.elapsed();
    let stats = store.stats();
    let (row_bytes, rows) = (stats.row_bytes.load(Ordering::Relaxed), registry.row_count() as u64);
    let live = row_bytes * rows;
    // If the store is too large, its compaction begins at the next check of the size and may take a while.
    let (next_check, end) = (Instant::now() + SIZE_CHECK_INTERVAL, Instant::now() + PATIENCE);
    let is_large = || {
        let file_bytes = stats.file_bytes.load(Ordering::Relaxed);
        file_bytes > size.compact_min_bytes && file_bytes as f64 > GOAL * live as f64
    };
    while Instant::now() < next_check || (is_large() && Instant::now() < end) {
        maintain(&mut store, &registry, &mut compaction);
        std::thread::sleep(Duration::from_millis(5));
    }
    let compactions = stats.compactions.load(Ordering::Relaxed);
    store.close(rows, now_ms()).unwrap();
    let on_disk = disk_bytes(folder.path());
    let ratio = on_disk as f64 / live as f64;
    // A store below `compact_min_bytes` is never compacted, so the few rows of a test may take more space.
    let good = (ratio <= GOAL || on_disk <= 2 * size.compact_min_bytes) && compactions >= size.min_compactions;
    println!(
        "\ndisk: {} updates of {} instances in {:.1} s: {:.1} MB on disk (at most {:.1} meanwhile), {:.1} MB of live rows, a factor of \
         {ratio:.2} (the goal of {GOAL} is {}), {compactions} compactions",
        size.updates,
        size.instances,
        took.as_secs_f64(),
        on_disk as f64 / 1e6,
        largest as f64 / 1e6,
        live as f64 / 1e6,
        if good { "reached" } else { "missed" },
    );
    good
}

/// Does the maintenance work that the store needs between two batches. In nacre, the thread that writes to the store
/// does this.
fn maintain(store: &mut Store, registry: &Registry, compaction: &mut Option<RowCursor>) {
    let rows = || registry.row_count() as u64;
    store.tick(now_ms(), rows).unwrap();
    if compaction.is_none() && store.is_compaction_due(rows) {
        *compaction = Some(RowCursor::start(registry));
    }
    if let Some(place) = compaction
        && store.compact(&mut place.rows(registry)).unwrap()
    {
        *compaction = None;
    }
}
