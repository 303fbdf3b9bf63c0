//! Compares a journal with a backlog to one in memory, which commits everything at once.

use std::time::Duration;

use super::*;
use crate::journal::{Database, Filter, Memo, Visible};
use crate::model::Instance;
use crate::model::fixtures::service;
use crate::model::journal::{Action, Kind, Subject};

/// Makes a transaction that only depends on its `number`. Its times are not always in order.
fn change(database: &mut Database, number: u64) {
    let mut rng = fastrand::Rng::with_seed(number);
    let (key, at_ms) = (service(["g@@a", "g@@b"][rng.usize(..2)]), 10 * number + rng.u64(..30));
    let place = Place { cluster: "c".into(), ip: "127.0.0.1".into(), port: rng.i32(0..4), ephemeral: true };
    let look = rng.bool().then(|| Look::of(&Instance { weight: rng.f64(), ..Instance::default() }));
    let (namespace, service) = (key.namespace.to_string(), key.name.to_string());
    let work = |database: &mut Database| {
        database.marks.until_ms = 10 * number + 30;
        database.take_step(Step::Instance { namespace, service, at_ms, place, look }, 0)?;
        let value = rng.bool().then(|| format!("two\nlines {number}"));
        database.keep_memo(&Memo { topic: "test", key: rng.u8(..3).to_string(), value })?;
        database.add(&Entry::new(at_ms, Subject::of_service(Kind::Instance, &key), Action::Updated), true)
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
