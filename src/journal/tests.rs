//! Tests the journal's database against plain models, with time as a parameter.

use std::sync::Arc;

use super::lists::List;
use super::look::Place;
use super::*;
use crate::model::fixtures::{namespace_row, service, user_row, with_metadata};
use crate::model::journal::{Action, Kind, Subject, Why};
use crate::model::{ClusterKey, ClusterSettings, HealthChecker, Instance, Row};

fn database() -> Database {
    let mut database = Database::open(None).unwrap();
    database.marks.until_ms = u64::MAX >> 2;
    database
}

fn place(port: i32) -> Place {
    Place { cluster: "DEFAULT".into(), ip: "10.0.0.1".into(), port, ephemeral: true }
}

fn look(weight: u32) -> Look {
    Look::of(&Instance { weight: weight.into(), ..Instance::default() })
}

fn sweep(database: &mut Database, mut step: Option<trim::Sweep>) {
    while let Some(next) = step {
        step = database.sweep(next).unwrap().0;
    }
}

fn count(database: &Database, table: &str) -> i64 {
    database.first(&format!("SELECT count(*) FROM {table}"), [], |row| row.get(0)).unwrap().unwrap()
}

fn all(database: &Database) -> Vec<String> {
    let page = database.page(
        &Filter { after: Some(0), size: MAX_PAGE, ..Filter::default() },
        &(Box::new(|_: &Subject| true) as Visible),
    );
    page.unwrap().entries.iter().map(Entry::to_string).collect()
}

#[test]
fn every_kept_moment_has_its_list_and_old_rows_go() {
    let (mut database, mut rng) = (database(), fastrand::Rng::with_seed(1));
    let keys = ["g@@a", "g@@b"].map(service);
    let (mut lists, mut history) = ([List::new(), List::new()], Vec::new());
    for at_ms in 1..=6_000 {
        let (service, place, look) =
            (rng.usize(..2), place(rng.i32(..20).rem_euclid(20)), rng.bool().then(|| look(rng.u32(1..4))));
        database.change_list(&keys[service], at_ms, [(&place, look.as_ref())]).unwrap();
        match look {
            Some(look) => lists[service].insert(place, look),
            None => lists[service].remove(&place),
        };
        history.push(lists.clone());
    }
    let step = database.give_up(trim::Choice::All, 0, 5_000);
    sweep(&mut database, Some(step));
    assert!(count(&database, "states") < 1_700, "{} rows", count(&database, "states"));
    assert_eq!(database.past(&keys[0], 4_999).unwrap(), Past::Forgotten { kept_from_ms: 5_000 });
    for (at_ms, service) in (5_000..=6_000).flat_map(|at_ms| [(at_ms, 0), (at_ms, 1)]) {
        let id = database.find_service(&keys[service]).unwrap().unwrap().id;
        let (list, rows) = database.replay(id, at_ms).unwrap();
        assert!(list == history[at_ms as usize - 1][service] && rows <= 3 * 20 + 64, "{rows} rows at {at_ms}");
    }
    database.set_list(&keys[0], 7_000, &List::new()).unwrap();
    let step = database.give_up(trim::Choice::All, 0, 8_000);
    sweep(&mut database, Some(step));
    assert_eq!(database.services().unwrap(), keys[1..], "only a service with instances outlasts the retention");
}

#[test]
fn a_gap_hides_the_list_and_a_repeated_date_has_its_latest_one() {
    let (mut database, key, other) = (database(), service("g@@a"), service("g@@b"));
    database.change_list(&key, 10, [(&place(1), Some(&look(1)))]).unwrap();
    assert!(
        database.begin_gap(Some(&key), 20, Why::Flood).unwrap()
            && !database.begin_gap(Some(&key), 25, Why::Flood).unwrap()
    );
    database.end_gap(Some(&key), 30).unwrap();
    database.change_list(&key, 90, [(&place(2), Some(&look(1)))]).unwrap();
    database.marks.until_ms = 99;
    database.rewind(50).unwrap();
    database.skip_to(60, Why::Clock).unwrap();
    database.change_list(&key, 70, [(&place(2), None)]).unwrap();
    database.marks.until_ms = 100;
    let size = |key, at_ms| match database.past(key, at_ms).unwrap() {
        Past::Known { hosts, .. } => Ok(hosts.len()),
        Past::Unknown { gap } => Err(gap.cause),
        Past::Forgotten { .. } => panic!("{at_ms}"),
    };
    let expected = [Ok(0), Ok(1), Err(Why::Flood), Ok(1), Err(Why::Clock), Ok(1), Err(Why::Downtime)];
    assert_eq!([9, 19, 29, 30, 55, 95, 101].map(|at_ms| size(&key, at_ms)), expected);
    assert_eq!(size(&other, 25), Ok(0));
}

#[test]
fn pages_have_what_a_search_of_all_entries_finds() {
    let (mut database, mut rng, mut entries) = (database(), fastrand::Rng::with_seed(2), Vec::new());
    for id in 1..=8_000 {
        // Some subjects are rare, and some entries are late, as on a member that was away.
        let name = if rng.u8(..100) == 0 { format!("Rare{}", rng.u8(..4)) } else { format!("usual{}", rng.u8(..20)) };
        let kind = if rng.bool() { Kind::Instance } else { Kind::Configuration };
        let subject = Subject { namespace: ["dev", "prod"][rng.usize(..2)].into(), ..Subject::named(kind, &name) };
        let (time_ms, user) = (id as u64 / 3 + rng.u64(..2) * 50, (rng.u8(..150) == 0).then(|| "ann".to_owned()));
        entries.push(Entry { id, user, ..Entry::new(time_ms, subject, Action::Updated) });
        database.add(entries.last().unwrap(), false).unwrap();
    }
    entries.sort_by_key(|entry| std::cmp::Reverse((entry.time_ms, entry.id)));
    let visible: Visible = Box::new(|subject| subject.name != "Rare3");
    for _ in 0..40 {
        let mut maybe = |text: &str| rng.bool().then(|| text.to_owned());
        let (name, user, namespace) = (maybe("rARe"), maybe("ann"), maybe("dev"));
        let (from_ms, to_ms, kinds) =
            (Some(rng.u64(..300)), Some(rng.u64(1_500..3_000)), vec![Kind::Instance; rng.usize(..2)]);
        let size = if name.is_some() || user.is_some() { 7 } else { 900 };
        let mut filter = Filter { name, user, namespace, kinds, from_ms, to_ms, size, ..Filter::default() };
        let passes = |entry: &&Entry| {
            let Subject { kind, namespace, name, .. } = &entry.subject;
            (filter.name.is_none() || name.starts_with("Rare"))
                && (filter.user.is_none() || entry.user.is_some())
                && (filter.namespace.is_none() || namespace == "dev")
                && (filter.kinds.is_empty() || *kind == Kind::Instance)
                && (from_ms..=to_ms).contains(&Some(entry.time_ms))
                && name != "Rare3"
        };
        let (expected, mut found): (Vec<_>, _) = (entries.iter().filter(passes).cloned().collect(), Vec::new());
        loop {
            let page = database.page(&filter, &visible).unwrap();
            found.extend(page.entries);
            filter.before = page.next;
            if page.next.is_none() {
                break;
            }
        }
        assert!(found == expected, "{} for {} with {filter:?}", found.len(), expected.len());
    }
}

#[test]
fn an_address_has_the_entries_that_name_it_while_the_journal_grows_and_shrinks() {
    let (mut database, mut rng, mut entries) = (database(), fastrand::Rng::with_seed(3), Vec::new());
    let visible: Visible = Box::new(|_| true);
    for round in 0..4 {
        database.marks.last_id += 1_000;
        for _ in 0..600 {
            let rare = ["10.0.0.2:80", "10.0.0.2:81", "10.0.0.22:80", "[fd00::1]:80", "Db.Example:80"];
            let instance = rng.bool().then(|| rare.get(rng.usize(..40)).unwrap_or(&"10.0.0.1:80").to_string());
            let (id, subject) = (database.marks.last_id + 1, Subject::named(Kind::Instance, "a"));
            entries.push(Entry { id, instance, ..Entry::new(rng.u64(..500), subject, Action::Updated) });
            database.add(entries.last().unwrap(), false).unwrap();
        }
        if round == 2 {
            let step = database.give_up(trim::Choice::All, 1_300, 0);
            sweep(&mut database, Some(step));
            entries.retain(|entry| entry.id > 1_300);
        }
        entries.sort_by_key(|entry| std::cmp::Reverse((entry.time_ms, entry.id)));
        for (typed, start) in [
            ("10.0.0.1", "10.0.0.1:"),
            ("10.0.0.2", "10.0.0.2:"),
            ("::ffff:10.0.0.2", "10.0.0.2:"),
            ("10.0.0.2:81", "10.0.0.2:81"),
            ("FD00:0::1", "[fd00"),
            ("[fd00::1]:80", "[fd00"),
            ("db.example", "Db"),
            ("10.0.0.3", "none"),
        ] {
            let (mut filter, mut found) =
                (Filter { address: Some(typed.into()), size: 90, ..Filter::default() }, vec![]);
            while found.is_empty() || filter.before.is_some() {
                let page = database.page(&filter, &visible).unwrap();
                filter.before = page.next;
                found.push(page.entries);
            }
            let is_there = |entry: &&Entry| entry.instance.as_ref().is_some_and(|text| text.starts_with(start));
            assert!(found.concat().iter().eq(entries.iter().filter(is_there)), "{typed} in round {round}");
        }
    }
}

#[test]
fn lists_give_way_before_what_operators_did_even_if_their_changes_are_few() {
    let (mut database, key) = (database(), service("g@@a"));
    let large = |time_ms: u64| Look::of(&with_metadata(&[("a", &time_ms.to_string().repeat(500))]));
    for time_ms in 0..3_000 {
        let is_routine = time_ms % 3 == 0;
        database.add(&Entry::new(time_ms, Subject::named(Kind::Service, ""), Action::Updated), is_routine).unwrap();
        database.change_list(&key, time_ms, is_routine.then_some((&place(1), Some(&large(time_ms))))).unwrap();
    }
    let mut shrink_to = |bytes| {
        while database.size().unwrap().0 > bytes {
            let step = database.give_way(database.size().unwrap().0 / 8).unwrap();
            assert!(step.is_some());
            sweep(&mut database, step);
        }
        count(&database, "entries WHERE NOT is_routine")
    };
    assert_eq!(shrink_to(1_000_000), 2_000);
    assert!(shrink_to(400_000) < 2_000);
}

#[test]
fn a_leap_of_the_clock_is_a_gap() {
    let (mut database, key) = (database(), service("g@@a"));
    database.marks.until_ms = 100;
    database.skip_to(5_000, Why::Clock).unwrap();
    database.marks.until_ms = 6_000;
    let is_known = |at_ms| matches!(database.past(&key, at_ms).unwrap(), Past::Known { .. });
    assert_eq!([99, 100, 4_999, 5_000].map(is_known), [true, false, false, true]);
}

#[test]
fn a_stand_in_that_knew_nothing_adds_its_entries_and_leaves_the_memos() {
    let [mut file, mut memory] = ["file", "memory"].map(|name| {
        let mut database = database();
        database.add(&Entry::new(1, Subject::named(Kind::Account, name), Action::Created), false).unwrap();
        database.keep("notify", "cursor", Some(name)).unwrap();
        database
    });
    memory.add(&Entry::new(2, Subject::named(Kind::Account, "more"), Action::Created), false).unwrap();
    file.unpack(&database::Baggage { new_after: Some(0), ..memory.pack(0) }).unwrap();
    assert_eq!(all(&file), ["account file created", "account memory created", "account more created"]);
    assert_eq!(file.memo("notify", "cursor").unwrap().unwrap(), "file");
}

#[test]
fn missed_changes_are_filled_in_without_their_secrets() {
    let checker = HealthChecker::Mysql { user: None, pwd: Some("secret-3".into()), cmd: None };
    let key = ClusterKey { service: service("g@@s"), name: "c".into() };
    let cluster = Row::Cluster(key, Some(Arc::new(ClusterSettings { checker, ..ClusterSettings::default() })));
    let mut database = database();
    database.fill_in(&[user_row("ann", "secret-1", 1), namespace_row("old", "N")], 1, true).unwrap();
    let later = [user_row("ann", "secret-2", 1), namespace_row("new", "N"), cluster];
    for _ in 0..2 {
        database.fill_in(&later, 2, false).unwrap();
    }
    let expected = [
        "account ann updated: found in the store afterwards, password",
        "namespace new created: found in the store afterwards, name: N",
        "service public/g/s updated: found in the store afterwards, cluster c, checker: TCP → MYSQL, password",
        "namespace old removed: found in the store afterwards",
    ];
    assert_eq!(all(&database), expected);
    assert!(!format!("{:?}", database.memos("summary")).contains("secret"));
}

#[test]
fn a_run_with_a_clock_that_is_behind_erases_no_list() {
    let (mut database, key) = (database(), service("g@@a"));
    let add = |database: &mut Database, port, at_ms| {
        database.change_list(&key, at_ms, [(&place(port), Some(&look(1)))]).unwrap();
        database.marks.until_ms = at_ms + 10;
    };
    add(&mut database, 1, 1_000);
    add(&mut database, 2, 2_000);
    database.rewind(100).unwrap();
    add(&mut database, 3, 110);
    database.skip_to(3_000, Why::Downtime).unwrap();
    add(&mut database, 4, 3_005);
    let size = |at_ms| match database.past(&key, at_ms).unwrap() {
        Past::Known { hosts, .. } => Some(hosts.len()),
        Past::Unknown { .. } | Past::Forgotten { .. } => None,
    };
    assert_eq!([115, 1_500, 2_005, 2_500, 3_000, 3_005].map(size), [Some(3), Some(1), Some(2), None, Some(3), Some(4)]);
    let first_dates = |from_ms, to_ms| -> Vec<u64> {
        database.timeline(&key, from_ms, to_ms).unwrap().instances.values().map(|changes| changes[0].0).collect()
    };
    assert_eq!(first_dates(500, 2_005), [1_000, 2_000]);
    assert_eq!(first_dates(50, 3_010), [100, 100, 110, 3_005]);
}

#[test]
fn entries_go_by_run_time_whatever_their_dates_are() {
    let (mut database, mut rng) = (database(), fastrand::Rng::with_seed(3));
    for step in 1..=300 {
        let entry = Entry::new(rng.u64(..1 << 50), Subject::named(Kind::Account, "a"), Action::Updated);
        database.add(&entry, rng.bool()).unwrap();
        let expired = database.expire(1_000).unwrap();
        sweep(&mut database, expired);
        assert_eq!(count(&database, "entries"), step.min(100));
        assert_eq!(count(&database, &format!("entries WHERE id <= {}", step - 100)), 0);
        database.marks.run_ms += 10;
    }
}

#[test]
fn the_kind_that_has_most_gives_way_by_about_the_wanted_size() {
    let mut database = database();
    for time_ms in 0..10_000 {
        let kind = if time_ms < 100 { Kind::Account } else { Kind::Configuration };
        database.add(&Entry::new(time_ms, Subject::named(kind, "a"), Action::Updated), false).unwrap();
    }
    let step = database.give_way(database.size().unwrap().0 / 50).unwrap();
    sweep(&mut database, step);
    assert_eq!(count(&database, "journal WHERE kind = 'account'"), 100);
    assert!((9_790..9_810).contains(&count(&database, "entries")));
}

#[test]
fn one_sweep_frees_about_the_wanted_size_however_large_the_present_lists_are() {
    let large = Look::of(&with_metadata(&[("a", &"x".repeat(300))]));
    for instances in [1, 500, 5_000] {
        let mut database = database();
        let key = service("g@@a");
        let places: Vec<_> = (0..instances).map(place).collect();
        database.change_list(&service("g@@steady"), 0, places.iter().map(|place| (place, Some(&large)))).unwrap();
        database.give_up(trim::Choice::Routine, 0, 1);
        for time_ms in 2..1_500 {
            database
                .add(&Entry::new(time_ms, Subject::of_service(Kind::Instance, &key), Action::Updated), true)
                .unwrap();
            database.change_list(&key, time_ms, [(&place(1), Some(&large))]).unwrap();
        }
        let before = database.size().unwrap().0;
        let step = database.give_way(200_000).unwrap();
        sweep(&mut database, step);
        let freed = before - database.size().unwrap().0;
        assert!((100_000..250_000).contains(&freed), "{freed} bytes beside {instances} instances");
        let entries = count(&database, "entries");
        let step = database.give_way(before).unwrap();
        sweep(&mut database, step);
        assert_eq!(count(&database, "entries"), (entries - 1) / 2);
    }
}

#[test]
fn entries_keep_their_ids_whichever_were_skipped_or_erased() {
    let mut database = database();
    let mut rng = fastrand::Rng::with_seed(6);
    for _ in 0..60 {
        let after_id = database.marks.last_id;
        if rng.u8(..4) == 0 {
            database.run("DELETE FROM entries WHERE id > ?", [after_id - rng.i64(1..60)]).unwrap();
        }
        let mut steps = Vec::new();
        for time_ms in 0..rng.u64(1..40) {
            database.marks.last_id += i64::from(rng.u8(..60) == 0);
            steps.push(
                database.next_entry(Entry::new(time_ms, Subject::named(Kind::Service, "a"), Action::Updated), true),
            );
        }
        database.take_steps(&mut steps.clone()).unwrap();
        let read = database.entries_after(after_id, 100).unwrap().into_iter();
        assert_eq!(read.map(|(entry, is_routine)| backlog::Step::Entry(entry, is_routine)).collect::<Vec<_>>(), steps);
    }
}

#[test]
fn repeated_sweeps_change_no_kept_list_and_leave_only_its_instances() {
    let mut database = database();
    let mut rng = fastrand::Rng::with_seed(7);
    let keys = ["g@@one", "g@@two", "g@@many"].map(service);
    let mut from_ms = 0;
    for round in 1..=80 {
        for (key, instances) in keys.iter().zip([1, 2, 12]) {
            for change in 0..[0, 0, 3, 90][rng.usize(..4)] {
                let look = rng.bool().then(|| look(rng.u32(1..4)));
                database
                    .change_list(key, 20 * round + change / 5, [(&place(rng.i32(0..instances)), look.as_ref())])
                    .unwrap();
            }
        }
        from_ms = rng.u64(from_ms..20 * round + 20);
        let kept = |database: &Database| -> Vec<_> {
            (from_ms..20 * round + 20).map(|ms| keys.each_ref().map(|key| database.past(key, ms).unwrap())).collect()
        };
        let expected = kept(&database);
        let step = database.give_up(trim::Choice::Routine, 0, from_ms);
        sweep(&mut database, Some(step));
        assert_eq!(kept(&database), expected, "in round {round}");
        let listed =
            |past: &Past| if let Past::Known { hosts, .. } = past { hosts.len() as i64 } else { panic!("{past:?}") };
        assert_eq!(
            count(&database, &format!("states WHERE at_ms <= {from_ms}")),
            expected[0].iter().map(listed).sum::<i64>()
        );
        assert_eq!(count(&database, "states WHERE service NOT IN (SELECT id FROM services)"), 0);
    }
}

#[test]
fn a_filter_finds_subjects_that_are_new_or_have_the_id_of_a_removed_one() {
    let (mut database, visible): (_, Visible) = (database(), Box::new(|_| true));
    for name in ["Ann", "Bob", "Cid"] {
        let filter = Filter { name: Some(name.to_uppercase()), size: 5, ..Filter::default() };
        assert_eq!(database.page(&filter, &visible).unwrap().entries, []);
        database.add(&Entry::new(1, Subject::named(Kind::Account, name), Action::Updated), false).unwrap();
        assert_eq!(database.page(&filter, &visible).unwrap().entries.len(), 1, "{name}");
        for _ in 0..2 {
            let expired = database.expire(1_000).unwrap();
            sweep(&mut database, expired);
            database.marks.run_ms += 5_000;
        }
        assert_eq!(count(&database, "subjects"), 0);
    }
}
