//! Tests that a start may skip outdated rows, which later rows replace, without any visible difference.

use fastrand::Rng;

use super::damage::harm;
use super::*;

/// Replays the whole log in order and returns the resulting rows and the damage.
fn replayed(dir: &Path) -> (Content, Vec<String>) {
    let mut content = Content::new();
    let found = wal::read(&datadir::DataDir::at(dir), &mut |_, bytes| {
        let mut rows = Vec::new();
        codec::read(bytes, &mut rows)?;
        apply(&mut content, &rows);
        Ok(())
    });
    (content, found.unwrap().damage)
}

/// Opens the store in `dir`. Returns the restored rows, the number of rows that were decoded for them, and the damage.
fn restored(dir: &Path) -> (Content, usize, Option<String>) {
    let (mut content, mut count) = (Content::new(), 0);
    let mut take = |rows: Vec<Row>| {
        count += rows.len();
        apply(&mut content, &rows);
    };
    let (_, report) = Store::open(Options::new(dir), NOW_MS, &mut take, &|_| {}).unwrap();
    (content, count, report.damage)
}

/// Changes the same few rows many times, in batches of different sizes.
fn churn(store: &mut Store, random: &mut Rng) {
    for _ in 0..300 {
        let row = |random: &mut Rng| {
            let row = instance(&format!("s{}", random.u8(..5)), random.i32(0..8), random.f64());
            if random.bool() { row } else { row.removal() }
        };
        let rows: Vec<Row> = (0..random.usize(1..20)).map(|_| row(random)).collect();
        store.append(&rows).unwrap();
    }
    tick(store, NOW_MS);
}

#[test]
fn a_start_gives_what_a_replay_in_order_gives_also_after_damage() {
    let mut random = Rng::with_seed(7);
    for _ in 0..6 {
        let (dir, mut store) = store_with(Durability::Written, &[]);
        churn(&mut store, &mut random);
        let (content, count, damage) = restored(image(dir.path()).path());
        assert_eq!((&content, damage), (&replayed(dir.path()).0, None));
        assert!(count < 600, "{count} rows were applied for {} that live", content.len());
        for _ in 0..10 {
            let left = image(dir.path());
            let what = harm(&left.path().join("store-000001/db"), &mut random);
            let (expected, faults) = replayed(left.path());
            let (content, _, damage) = restored(left.path());
            assert_eq!((content, damage.unwrap_or_default()), (expected, faults.join("; ")), "{what}");
        }
    }
}

/// A batch can have a correct checksum and still contain a row that can't be decoded. The previous row with the same
/// key must then be restored.
#[test]
fn a_row_that_cannot_be_decoded_replaces_nothing() {
    let (dir, mut store) = store_with(Durability::Written, &[]);
    let (older, newer) = (instance("a", 1, 1.0), instance("a", 1, 2.0));
    (0..10).for_each(|_| store.append([&older]).unwrap());
    let mut bytes = Vec::new();
    codec::push(&mut bytes, &newer).unwrap();
    let key = codec::split(&bytes).next().unwrap().unwrap().key.len();
    bytes[8 + key] = 7;
    let log = &mut store.disk.as_mut().unwrap().log;
    log.append([bytes.as_slice()]).unwrap();
    log.flush_in_place().unwrap();
    tick(&mut store, NOW_MS);
    let (content, _, damage) = restored(image(dir.path()).path());
    assert_eq!(content, content_of(&[older]));
    assert!(damage.unwrap().starts_with("batch 11: a row can't be decoded"));
}
