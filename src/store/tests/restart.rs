//! Tests of starts without damage. In every durability mode, the stored rows must be restored.

use std::sync::Mutex;

use proptest::prelude::*;

use super::*;
use crate::store::options::INTERVAL_MS;

#[test]
fn every_form_of_row_comes_back() {
    let dir = tempfile::tempdir().unwrap();
    let mut first = open(dir.path());
    assert!(first.report.created && first.report.damage.is_none() && first.report.last_alive_ms.is_none());
    let rows: Vec<Row> = every_form().into_iter().chain(every_setting()).collect();
    first.store.append(&rows).unwrap();
    close(first.store);
    let second = open(dir.path());
    assert_eq!(second.content, content_of(&rows));
    assert_eq!(second.report.damage, None);
    assert_eq!((second.report.created, second.report.sequence), (false, 1));
    assert_eq!(names_in(dir.path()), ["CURRENT", "lock", "store-000001", "store-000002", "tail"]);
}

#[test]
fn the_last_row_of_a_batch_counts_and_removals_remove() {
    let (dir, mut store) = store_with(Durability::Synced, &[]);
    let row = |weight| instance("a", 1, weight);
    store.append(&[row(1.0), row(2.0), row(2.0).removal(), row(3.0), instance("b", 1, 1.0)]).unwrap();
    store.append(&[instance("b", 1, 1.0).removal(), instance("never", 1, 1.0).removal()]).unwrap();
    store.append(&[]).unwrap();
    let batches = store.stats().batches.spread();
    assert_eq!((batches.count(), batches.sum), (2, 7));
    drop(store);
    let again = open(dir.path());
    assert_eq!(again.content, content_of(&[row(3.0)]));
    assert_eq!((again.report.damage, again.report.sequence), (None, 2));
}

#[test]
fn synced_and_written_survive_a_kill_and_interval_a_sync() {
    for (durability, syncs) in [(Durability::Synced, 3), (Durability::Written, 0), (Durability::Interval, 0)] {
        let (dir, mut store) = store_with(durability, &[]);
        let rows = instances("a", 0..3, 1.0);
        for row in &rows {
            store.append(std::slice::from_ref(row)).unwrap();
        }
        assert_eq!(store.stats().syncs.spread().count(), syncs, "{durability:?}");
        if durability == Durability::Interval {
            tick(&mut store, NOW_MS + INTERVAL_MS - 1);
            assert_eq!(store.stats().syncs.spread().count(), 0);
            tick(&mut store, NOW_MS + INTERVAL_MS);
            tick(&mut store, NOW_MS + 2 * INTERVAL_MS);
            assert_eq!(store.stats().syncs.spread().count(), 1, "nothing new, nothing to sync");
        }
        assert_eq!(after_kill(dir.path()), (content_of(&rows), None), "{durability:?}");
        close(store);
    }
}

#[test]
fn off_touches_no_disk() {
    let dir = tempfile::tempdir().unwrap();
    let data = dir.path().join("data");
    let mut opened = open_with(options(&data, Durability::Off)).unwrap();
    opened.store.append(&every_form()).unwrap();
    tick(&mut opened.store, NOW_MS);
    opened.store.rewrite(&mut every_form().into_iter()).unwrap();
    close(opened.store);
    assert!(!data.exists());
}

#[test]
fn one_process_at_a_time() {
    let dir = tempfile::tempdir().unwrap();
    let first = open(dir.path());
    let error = open_with(Options::new(dir.path())).unwrap_err();
    let pid = std::process::id();
    let expected = format!("the data folder {} is in use by another process (process {pid})", dir.path().display());
    assert_eq!(error, Error::Setup(expected));
    drop(first);
    open(dir.path());
}

#[test]
fn a_folder_that_is_a_file_is_one_clear_line() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("data");
    fs::write(&file, "").unwrap();
    let Err(Error::Setup(text)) = open_with(Options::new(&file)).map(drop) else { panic!("it opened") };
    assert!(text.starts_with(&format!("the data folder {} can't be used: ", file.display())), "{text}");
    assert_eq!(text.lines().count(), 1);
}

#[test]
fn downtime_is_counted_from_the_last_tick() {
    let (dir, mut store) = store_with(Durability::Synced, &[]);
    tick(&mut store, NOW_MS - 500_000);
    let left = image(dir.path());
    let report = open(left.path()).report;
    assert_eq!((report.last_alive_ms, report.downtime_ms), (Some(NOW_MS - 500_000), Some(500_000)));
    store.close(0, NOW_MS + 1000).unwrap();
    assert_eq!(open(dir.path()).report.downtime_ms, None, "the clock went back");
}

#[test]
fn an_oversize_row_is_refused_and_nothing_of_its_batch_is_stored() {
    let (dir, mut store) = store_with(Durability::Synced, &[]);
    let sized = |length: usize| {
        let Row::Instance(key, _) = instance("big", 1, 1.0) else { unreachable!() };
        instance_row(key, with_metadata(&[("k", &"v".repeat(length))]))
    };
    let largest = (0..=MAX_ROW_BYTES).rev().find(|length| check_size(&sized(*length)).is_ok()).unwrap();
    let error = check_size(&sized(largest + 1)).unwrap_err();
    assert_eq!(error, Error::Limit("a row of 65537 bytes is more than the 65536 that can be stored".into()));
    // `check_size` leaves out the version of an instance, which takes up to 19 bytes. `append` therefore accepts
    // slightly larger rows.
    assert!(matches!(store.append(&[instance("a", 1, 1.0), sized(largest + 17)]), Err(StoreError::TooLarge(_))));
    assert!(matches!(store.append(&[sized(10 * MAX_ROW_BYTES)]), Err(StoreError::TooLarge(_))));
    assert!(matches!(check_size(&sized(10 * MAX_ROW_BYTES)), Err(Error::Limit(_))));
    store.append(&[sized(largest)]).unwrap();
    close(store);
    assert_eq!(open(dir.path()).content, content_of(&[sized(largest)]));
}

#[test]
fn what_can_be_stored_can_be_removed_and_a_removal_can_become_a_tombstone() {
    let Row::Instance(key, _) = instance("big", 1, 1.0) else { unreachable!() };
    let version = Version { stamp: Stamp { time_us: u64::MAX, node: u32::MAX }, mark: u32::MAX };
    for length in MAX_ROW_BYTES - 100..=MAX_ROW_BYTES {
        let key = InstanceKey { ip: "i".repeat(length).as_str().into(), ..key.clone() };
        let row = |instance| Row::Instance(key.clone(), instance);
        let smallest = Instance { metadata: None, version, ..Instance::default() };
        let removal = check_size(&row(None));
        assert_eq!(check_size(&row(Some(Arc::new(smallest)))), removal);
        let tombstone = row(Some(Arc::new(Instance::tombstone(version))));
        assert_eq!(codec::push(&mut Vec::new(), &tombstone), removal);
    }
}

#[test]
fn progress_is_told_and_rows_of_many_services_come_back() {
    let rows: Vec<Row> = (0..10_000).map(|n| instance(&format!("s{:04}", n / 10), n, f64::from(n))).collect();
    let (dir, store) = store_with(Durability::Written, &rows);
    store.close(10_000, NOW_MS).unwrap();
    let seen = Mutex::new(Vec::new());
    let mut content = Content::new();
    let mut take = |rows: Vec<Row>| apply(&mut content, &rows);
    let progress = |at: Progress| seen.lock().unwrap().push(at);
    let (store, report) = Store::open(Options::new(dir.path()), NOW_MS, &mut take, &progress).unwrap();
    assert_eq!(content, content_of(&rows));
    assert!(report.bytes > 900_000 && store.stats().row_bytes.load(Relaxed) == 0, "{report:?}");
    assert_eq!(seen.into_inner().unwrap().last(), Some(&Progress { rows: 10_000, expected_rows: Some(10_000) }));
}

#[derive(Debug, Clone)]
enum Step {
    Append(Vec<Row>),
    Reopen,
    Kill,
    Rebuild,
}

fn steps() -> impl Strategy<Value = Vec<Step>> {
    let row = ("[ab\0\u{1}]{0,2}", -1..3_i32, 0..5_u8, any::<bool>()).prop_map(|(service, port, weight, put)| {
        let row = if weight == 4 {
            Row::Service(ServiceKey::new("n", &service), Some(Arc::new(ServiceSettings::default())))
        } else {
            instance(&service, port, f64::from(weight))
        };
        if put { row } else { row.removal() }
    });
    let step = prop_oneof![
        6 => prop::collection::vec(row, 1..6).prop_map(Step::Append),
        1 => Just(Step::Reopen),
        1 => Just(Step::Kill),
        1 => Just(Step::Rebuild),
    ];
    prop::collection::vec(step, 1..16)
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 12, failure_persistence: None, ..ProptestConfig::default() })]
    #[test]
    fn the_store_is_a_map_that_survives_restarts(steps in steps()) {
        let (mut dir, mut store) = store_with(Durability::Synced, &[]);
        let mut model = Content::new();
        for step in steps {
            match step {
                Step::Append(rows) => write(&mut store, &mut model, &rows),
                Step::Rebuild => store.rewrite(&mut model.values().cloned()).unwrap(),
                Step::Reopen | Step::Kill => {
                    if matches!(step, Step::Reopen) {
                        close(store);
                    } else {
                        let left = image(dir.path());
                        drop(store);
                        dir = left;
                    }
                    let again = open(dir.path());
                    prop_assert_eq!(&again.content, &model);
                    prop_assert_eq!(again.report.damage, None);
                    store = again.store;
                }
            }
        }
    }
}

#[test]
fn zeros_ahead_of_the_records_are_no_damage_and_lose_nothing() {
    if crate::os::skips_without("a preallocation", !crate::os::files::APPENDS_ATOMICALLY) {
        return;
    }
    let (dir, mut store) = store_with(Durability::Synced, &[]);
    let mut rows = Vec::new();
    let ends_in_zeros = || fs::read(dir.path().join("store-000001/db")).unwrap().ends_with(&[0; 16 << 10]);
    for preallocations in 1..=3 {
        for wanted in [false, true] {
            while ends_in_zeros() != wanted {
                let batch: Vec<Row> = (0..100).map(|port| instance(&format!("s{}", rows.len()), port, 1.0)).collect();
                store.append(&batch).unwrap();
                rows.extend(batch);
                assert!(rows.len() < 50_000, "there is no preallocation number {preallocations}");
            }
        }
    }
    assert!(after_kill(dir.path()) == (content_of(&rows), None));
}
