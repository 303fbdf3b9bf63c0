//! Tests of compactions, which rewrite the log without outdated rows. Rows may change while a compaction runs.

use super::*;
use crate::store::budget::{Live, on_disk};
use crate::store::wal::compaction::MAX_GENERATIONS;

/// Runs a whole compaction, which rewrites the log without outdated rows. `content` are the rows that the node holds in
/// memory, and `change` is called after each step.
pub(super) fn compact(store: &mut Store, content: &mut Content, mut change: impl FnMut(&mut Store, &mut Content)) {
    let mut keys = content.keys().cloned().collect::<Vec<_>>().into_iter();
    loop {
        let mut rows = keys.by_ref().filter_map(|key| content.get(&key).cloned());
        if store.compact(&mut rows).unwrap() {
            break;
        }
        change(store, content);
    }
}

/// Waits until the store has verified the copy and removed the older files.
pub(super) fn conclude(store: &mut Store, now_ms: u64) {
    let before = count(&store.stats().compactions);
    while count(&store.stats().compactions) == before {
        tick(store, now_ms);
        std::thread::sleep(std::time::Duration::from_millis(5));
    }
}

fn filled(durability: Durability) -> (TempDir, Store, Content) {
    let rows = instances("a", 0..10_000, 1.0);
    let (dir, store) = store_with(durability, &rows);
    (dir, store, content_of(&rows))
}

#[test]
fn a_compaction_can_be_killed_at_any_moment_while_rows_change() {
    for durability in [Durability::Synced, Durability::Written] {
        let (dir, mut store, mut content) = filled(durability);
        let mut step = 0;
        compact(&mut store, &mut content, |store, content| {
            step += 1;
            // Change rows that have been copied already and rows that haven't, remove some of both, and add a new one.
            let batch = [
                instance("a", 1, f64::from(step)),
                instance("a", 9_999, f64::from(step)),
                instance("a", 10 + step, 0.0).removal(),
                instance("a", 9_000 + step, 0.0).removal(),
                instance("0", step, 1.0),
            ];
            write(store, content, &batch);
            assert!(after_kill(dir.path()) == (content.clone(), None), "{durability:?}, step {step}");
        });
        assert!(step > 2);
        conclude(&mut store, NOW_MS);
        assert_eq!(names_in(dir.path()), ["CURRENT", "lock", "store-000021", "tail"]);
        write(&mut store, &mut content, &[instance("after", 1, 1.0)]);
        drop(store);
        assert!(reopen(dir.path()) == (content, None));
    }
}

/// The disk only has room for one copy, however often the node is killed.
#[test]
fn an_interrupted_compaction_is_continued() {
    let large = |port, weight| instance(&"a".repeat(1_000), port, weight);
    let rows: Vec<Row> = (0..8_000).map(|port| large(port, 1.0)).collect();
    let (mut dir, mut store) = store_with(Durability::Synced, &rows);
    let (mut content, whole) = (content_of(&rows), log_of(&store).size().0);
    for round in 1..=3 {
        let some = content.clone();
        let mut some = some.values().take(2_000 * round as usize).cloned().peekable();
        while some.peek().is_some() {
            // The endless rest keeps the compaction from finishing.
            assert!(!store.compact(&mut some.by_ref().chain(std::iter::repeat(large(0, 1.0)))).unwrap());
        }
        let changes = [large(round, 2.0), large(7_000 + round, 2.0), large(10 + round, 0.0).removal()];
        write(&mut store, &mut content, &changes);
        dir = image(dir.path());
        store = open(dir.path()).store;
        assert!(store.is_compaction_due(|| content.len() as u64));
    }
    compact(&mut store, &mut content, |_, _| ());
    assert!(log_of(&store).size().0 < whole * 5 / 2, "{:?} of {whole}", log_of(&store).size());
    conclude(&mut store, NOW_MS);
    assert!(!dir.path().join("store-000001").exists() && !dir.path().join("compacting").exists());
    drop(store);
    assert!(reopen(dir.path()) == (content, None));
}

/// The room on the disk is planned with this size.
#[test]
fn a_copy_is_little_larger_than_its_rows() {
    for name_bytes in [1, 6_400, 48_000] {
        let (_dir, mut store) = store_with(Durability::Synced, &[]);
        let row = |port| instance(&"a".repeat(name_bytes), port, 1.0);
        let row_bytes = codec::size(&row(300));
        let count = (12 << 20) / row_bytes;
        store.rewrite(&mut (300..).take(count).map(row)).unwrap();
        let (file_bytes, bytes) = (log_of(&store).size().0, (count * row_bytes) as u64);
        assert!((bytes..on_disk(bytes)).contains(&file_bytes), "{file_bytes} for {bytes} in rows of {row_bytes}");
    }
}

/// When a compaction is complete, the store switches to the new file and then removes the old one. The process may be
/// killed in between. If the new file turns out to be damaged, the old one must still be used.
#[test]
fn a_broken_copy_costs_nothing_while_the_old_files_are_there() {
    let (dir, mut store, mut content) = filled(Durability::Synced);
    compact(&mut store, &mut content, |_, _| ());
    let before = image(dir.path());
    conclude(&mut store, NOW_MS);
    drop(store);
    copy_dir(&before.path().join("store-000001"), &dir.path().join("store-000001"));
    cut_in_half(&dir.path().join("store-000021/db"));
    let opened = open(dir.path());
    assert!(opened.content == content);
    assert!(opened.report.damage.is_some_and(|damage| damage.starts_with("batch")));
    assert!(opened.report.moved_aside.is_some_and(|aside| aside.join("db").exists()));
}

#[test]
fn a_copy_that_cannot_be_read_back_is_given_up() {
    let (dir, mut store, mut content) = filled(Durability::Written);
    compact(&mut store, &mut content, |_, _| ());
    let copy = log_of(&store).written_generation();
    assert_eq!(copy.verify(), Ok(()));
    cut_in_half(&dir.path().join("store-000021/db"));
    assert!(copy.verify().is_err());
}

/// Repeated changes to the same rows must not let the log grow without limit.
#[test]
fn a_log_of_changes_stays_small() {
    let (dir, mut store) =
        tuned_store(|options| Options { compact_min_bytes: 1 << 20, durability: Durability::Written, ..options });
    let (mut content, mut now_ms) = (Content::new(), NOW_MS);
    for round in 0..200 {
        write(&mut store, &mut content, &instances("a", 0..200, f64::from(round)));
        now_ms += 10_000;
        tick(&mut store, now_ms);
        if store.is_compaction_due(|| 200) {
            compact(&mut store, &mut content, |_, _| ());
            conclude(&mut store, now_ms);
        }
        assert!(log_of(&store).size().0 < 3 << 20);
    }
    assert!(count(&store.stats().compactions) > 2);
    drop(store);
    assert!(open(dir.path()).content == content);
}

/// Every start begins a new file, so many restarts must trigger a compaction.
#[test]
fn files_of_many_starts_are_made_one() {
    let dir = tempfile::tempdir().unwrap();
    let mut content = Content::new();
    for port in 0..20 {
        let mut opened = open(dir.path());
        assert_eq!(opened.content, content);
        write(&mut opened.store, &mut content, &[instance("a", port, 1.0)]);
        tick(&mut opened.store, NOW_MS);
        if opened.store.is_compaction_due(|| 20) {
            compact(&mut opened.store, &mut content, |_, _| ());
            conclude(&mut opened.store, NOW_MS);
        }
    }
    assert!(log_of(&open(dir.path()).store).size().1 <= MAX_GENERATIONS + 1);
}

#[test]
fn a_clock_that_is_set_back_does_not_put_off_a_compaction() {
    let (_dir, mut store) = tuned_store(|options| Options { compact_min_bytes: 1, compact_factor: 1, ..options });
    store.append(&[instance("a", 1, 1.0)]).unwrap();
    tick(&mut store, NOW_MS + 86_400_000);
    assert!(store.is_compaction_due(|| 1));
    assert!(!store.is_compaction_due(|| 1), "not again at once");
    tick(&mut store, NOW_MS);
    assert!(store.is_compaction_due(|| 1));
}

/// A store that has just been compacted must be compacted again as soon as it is necessary. If it always paused first,
/// the files of a busy node would keep growing for a minute, and its next start would take longer.
#[test]
fn a_compaction_that_helped_is_followed_by_another_as_soon_as_it_is_needed() {
    let (_dir, mut store) = tuned_store(|options| Options { compact_min_bytes: 1 << 20, ..options });
    let live = [instance("a", 1, 1.0)];
    for round in 0..3 {
        let many = instances("a", 0..20_000, 1.0);
        many.chunks(500).for_each(|batch| store.append(batch).unwrap());
        tick(&mut store, NOW_MS + round * 2_000);
        assert!(store.is_compaction_due(|| 1), "round {round}");
        compact(&mut store, &mut content_of(&live), |_, _| {});
        conclude(&mut store, NOW_MS + round * 2_000);
    }
}

#[test]
fn rows_that_change_often_do_not_hide_the_size_of_the_others() {
    let small = |port| instance("a", port, 1.0);
    let large = |port| instance(&"a".repeat(10_000), port, 1.0);
    let cases: [(Vec<Row>, Vec<Row>, bool); 2] = [
        ((0..300).map(large).collect(), vec![small(0); 5_000], false),
        ((0..5_000).map(small).collect(), vec![large(0); 300], true),
    ];
    for (mut valid, changes, is_due) in cases {
        let (_dir, mut store) =
            tuned_store(|options| Options { compact_min_bytes: 1 << 20, compact_factor: 6, ..options });
        store.append(valid.iter().chain(&changes)).unwrap();
        valid.push(changes[0].clone());
        tick(&mut store, NOW_MS);
        let all = |rows: Vec<Row>| move |each: &mut dyn FnMut(Row)| rows.into_iter().for_each(each);
        while !store.estimate_live(Live::default(), valid.len() as u64, all(valid.clone())) {
            std::thread::yield_now();
        }
        assert_eq!(store.is_compaction_due(|| valid.len() as u64), is_due, "{:?}", log_of(&store).size());
    }
}
