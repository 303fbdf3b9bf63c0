//! Compares a journal with a backlog to one in memory, which commits everything at once.

use std::time::Duration;

use super::*;
use crate::journal::look::{Look, LookJson, Place};
use crate::journal::{Database, Filter, Visible};
use crate::model::fixtures::service;
use crate::model::journal::{Action, Kind, Subject, Suspect, Why};
use crate::model::{Instance, ServiceKey};
use crate::store::datadir::layout::JOURNAL;

/// Returns steps that only depend on their `number`. Their times are not always in order.
fn steps(database: &mut Database, number: u64) -> Vec<Step> {
    let mut rng = fastrand::Rng::with_seed(number);
    let (key, at_ms) = (service(["g@@a", "g@@b"][rng.usize(..2)]), 10 * number + rng.u64(..30));
    let place = Place { cluster: "c".into(), ip: "127.0.0.1".into(), port: rng.i32(0..4), ephemeral: true };
    let look = rng.bool().then(|| LookJson::of(&Instance { weight: rng.f64(), ..Instance::default() }));
    let value = rng.bool().then(|| format!("two\nlines {number}"));
    database.marks.until_ms = 10 * number + 30;
    vec![
        Step::Instance(InstanceChange::new(&key, at_ms, place, look)),
        Step::Memo { topic: "test".into(), key: rng.u8(..3).to_string(), value },
        database.next_entry(Entry::new(at_ms, Subject::of_service(Kind::Instance, &key), Action::Updated), true),
    ]
}

/// Makes a transaction of the [`steps`] with this `number`.
fn change(database: &mut Database, number: u64) {
    let work = |database: &mut Database| {
        let mut steps = steps(database, number);
        database.take_steps(&mut steps)
    };
    database.transaction(work).unwrap();
}

/// Returns all that `nacre journal` can ask for, in small pages.
fn view(database: &Database) -> String {
    let (visible, mut entries): (Visible, _) = (Box::new(|_| true), Vec::new());
    for (after, exact_name) in [(None, None), (None, Some("a".to_owned())), (Some(0), Some("b".to_owned()))] {
        let mut filter = Filter { after, exact_name, size: 4, ..Filter::default() };
        loop {
            let page = database.page(&filter, &visible).unwrap();
            entries.extend(page.entries);
            if page.next.is_none() && filter.after.is_none_or(|after| after == page.last) {
                break;
            }
            filter = Filter { before: page.next, after: after.map(|_| page.last), ..filter };
        }
    }
    let times = (0..database.until_ms() + 20).step_by(7);
    let lists: Vec<_> = times.map(|ms| database.past(&service("g@@a"), ms).unwrap()).collect();
    format!("{entries:?} {lists:?}")
}

#[test]
fn every_reader_sees_the_same_whenever_the_journal_commits_or_is_killed() {
    let (folder, mut rng) = (tempfile::tempdir().unwrap(), fastrand::Rng::with_seed(1));
    let [mut model, mut database] = [None, Some(folder.path())].map(|dir| Database::open(dir).unwrap());
    for number in 0..60 {
        change(&mut model, number);
        change(&mut database, number);
        if !database.append_backlog() || rng.u8(..12) == 0 {
            database.commit(Duration::ZERO).unwrap();
        }
        match rng.u8(..12) {
            0 => database = Database::open(Some(folder.path())).unwrap(),
            1 => database.release(),
            2 => assert!(database.transaction(|failing| failing.run("no statement", [])).is_err()),
            _ => {}
        }
        let [packed, expected] = [&mut database, &mut model].map(|each| {
            let baggage = each.pack(0);
            (baggage.entries, std::collections::BTreeSet::from_iter(baggage.memos.unwrap()))
        });
        assert_eq!(packed, expected);
        database.begin().unwrap();
        let expected = view(&model);
        assert_eq!(view(&database), expected);
        assert_eq!(view(&Database::open_to_read(folder.path()).unwrap()), expected);
    }
}

#[test]
fn only_the_whole_lines_that_follow_the_database_count() {
    let folder = tempfile::tempdir().unwrap();
    let (dir, mut database) = (folder.path(), Database::open(Some(folder.path())).unwrap());
    for number in 0..3 {
        change(&mut database, number);
        assert!(database.append_backlog());
    }
    let whole = fs::read(dir.join(JOURNAL_BACKLOG)).unwrap();
    for at in (0..whole.len()).step_by(13).filter(|at| whole[*at] != b'\n') {
        let lines = whole[..at].iter().filter(|byte| **byte == b'\n').count();
        for damaged in [whole[..at].to_vec(), [&whole[..at], &[whole[at] ^ 1], &whole[at + 1..]].concat()] {
            fs::write(dir.join(JOURNAL_BACKLOG), damaged).unwrap();
            assert_eq!(Backlog::read(dir, Marks::default()).entries().count(), lines, "at {at}");
        }
    }
    database.commit(Duration::ZERO).unwrap();
    fs::write(dir.join(JOURNAL_BACKLOG), whole).unwrap();
    assert!(Backlog::read(dir, database.marks).steps.is_empty());
}

#[test]
fn a_change_without_a_step_needs_a_commit() {
    let folder = tempfile::tempdir().unwrap();
    let mut database = Database::open(Some(folder.path())).unwrap();
    database.transaction(|database| database.rewind(0)).unwrap();
    change(&mut database, 1);
    assert!(!database.append_backlog());
}

#[test]
fn a_line_is_read_as_it_was_written_whatever_its_texts_are() {
    let texts = ["", "plain", "a \"quoted\" one", "back\\slash", "two\nlines\u{0}\u{1f}\u{7f}", "订单 → 🙂"];
    let mut rng = fastrand::Rng::with_seed(4);
    for number in 0..200_u64 {
        let [a, b, c, d, e, f] = [(); 6].map(|()| texts[rng.usize(..texts.len())]);
        let [g, h, i, j] = [(); 4].map(|()| texts.get(rng.usize(..2 * texts.len())).map(|text| text.to_string()));
        let subject =
            Subject { kind: *rng.choice(Kind::ALL).unwrap(), namespace: a.into(), group: b.into(), name: c.into() };
        let mut entry = Entry::new(number << 50, subject.clone(), *rng.choice(Action::ALL).unwrap());
        entry = Entry { id: rng.i64(..), instance: g, detail: d.into(), user: h, address: i.clone(), ..entry };
        entry =
            Entry { cause: Why::ALL.get(rng.usize(..20)).copied(), reference: rng.bool().then_some(number), ..entry };
        entry.hints.suspects = vec![Suspect { before_ms: number, change: entry.clone() }; rng.usize(..3)];
        entry.hints.near = rng.bool().then(|| subject.into());
        let instance = Instance {
            weight: [0.0, 1.0, 1e-7, rng.f64()][rng.usize(..4)],
            healthy: rng.bool(),
            enabled: rng.bool(),
            metadata: rng.bool().then(|| [(a, b), (c, d), (e, f)].into_iter().take(rng.usize(..4)).collect()),
            id: j.map(Into::into),
            ..Instance::default()
        };
        assert_eq!(LookJson::of(&instance), Look::of(&instance).into());
        let place = Place { cluster: e.into(), ip: f.into(), port: rng.i32(..), ephemeral: rng.bool() };
        let change =
            InstanceChange::new(&ServiceKey::new(a, b), number, place, rng.bool().then(|| LookJson::of(&instance)));
        let memo = Step::Memo { topic: c.into(), key: d.into(), value: i };
        let steps = [Step::Entry(entry, rng.bool()), Step::Instance(change), memo];
        let marks = Marks { transactions: number, ..Marks::default() };
        let line = line::decode(line::encode(e, &marks, &steps).strip_suffix(b"\n").unwrap()).unwrap();
        assert_eq!((&*line.after, line.marks, &*line.steps), (e, marks, &steps[..]));
    }
}

#[test]
fn steps_that_are_taken_together_give_the_same_past_as_single_ones() {
    let folder = tempfile::tempdir().unwrap();
    let [mut model, mut database] = [None, Some(folder.path())].map(|dir| Database::open(dir).unwrap());
    let mut rng = fastrand::Rng::with_seed(5);
    let mut numbers = 0..;
    for size in [1, 3, 4, 5, 15, 16, 17, 41, 400, 2, 90] {
        let numbers: Vec<u64> = numbers.by_ref().take(size).collect();
        numbers.iter().for_each(|number| change(&mut model, *number));
        let together = |database: &mut Database| {
            let mut all = numbers.iter().flat_map(|number| steps(database, *number)).collect();
            database.take_steps(&mut all)
        };
        database.transaction(together).unwrap();
        match rng.u8(..3) {
            0 => database.commit(Duration::ZERO).unwrap(),
            1 => database.release(),
            _ => {}
        }
    }
    database.commit(Duration::ZERO).unwrap();
    assert_eq!(view(&Database::open_to_read(folder.path()).unwrap()), view(&model));
    let behind = "SELECT id FROM services WHERE last_ms != (SELECT max(at_ms) FROM states WHERE service = id)";
    assert_eq!(database.all(behind, [], |row| row.get::<_, i64>(0)), Ok(Vec::new()));
}

#[test]
fn a_change_after_another_program_has_emptied_the_tables_is_whole() {
    let folder = tempfile::tempdir().unwrap();
    let mut database = Database::open(Some(folder.path())).unwrap();
    for _ in 0..2 {
        let other = rusqlite::Connection::open(folder.path().join(JOURNAL)).unwrap();
        other
            .execute_batch("DELETE FROM entries; DELETE FROM subjects; DELETE FROM states; DELETE FROM services")
            .unwrap();
        change(&mut database, 1);
        database.commit(Duration::ZERO).unwrap();
        let joined = "SELECT count(*) FROM journal, states JOIN services ON services.id = service";
        assert_eq!(other.query_row(joined, [], |row| row.get(0)), Ok(1));
    }
}

#[test]
fn each_transaction_keeps_the_rollback_log_and_lets_another_program_commit() {
    let folder = tempfile::tempdir().unwrap();
    let mut database = Database::open(Some(folder.path())).unwrap();
    let other = rusqlite::Connection::open(folder.path().join(JOURNAL)).unwrap();
    for is_committed in [true, false, true] {
        change(&mut database, 1);
        if is_committed {
            database.commit(Duration::ZERO).unwrap();
        } else {
            database.release();
        }
        assert!(folder.path().join("journal.db-journal").exists());
        other.execute_batch("CREATE INDEX mine ON entries (action); DROP INDEX mine").unwrap();
    }
}
