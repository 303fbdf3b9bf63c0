//! Tests of rounds on real files, with dates that the tests choose.

use std::fs;

use super::series::{Backup, outdated};
use super::*;
use crate::model::fixtures::{role_row, setting_row};
use crate::model::settings::{Setting, SettingKey};
use crate::model::{Instance, InstanceKey, ServiceKey};
use crate::os::files::change_time;
use crate::store::budget::DiskBudget;
use crate::store::datadir::layout::{BACKUP_MARK, BACKUP_SERIES};
use crate::store::{self, Store};

const HOUR: u64 = 3_600_000;
const DAY: u64 = 24 * HOUR;
const MIDNIGHT: u64 = 20_000 * DAY;

fn options(home: &Path, data: &str) -> Options {
    fs::create_dir_all(home.join(data)).unwrap();
    Options { dir: home.join("backups"), data_dir: Some(home.join(data)), every_ms: None, keep: 2 }
}

/// Starts anew and runs one round on the data with this `version`.
fn round(options: &Options, version: u64) -> Result<(), String> {
    run(options, vec![role_row("u", version)], MIDNIGHT + version * 1_000)
}

fn run(options: &Options, rows: Vec<Row>, now_ms: u64) -> Result<(), String> {
    Rounds::new(options, &DiskBudget::default(), None).run(Round::Regular, &export(rows), now_ms)
}

/// Like [`round`], but an interim one.
fn interim(options: &Options, version: u64) {
    let (export, budget) = (export(vec![role_row("u", version)]), DiskBudget::default());
    Rounds::new(options, &budget, None).run(Round::Interim, &export, MIDNIGHT + version * 1_000).unwrap();
}

fn export(rows: Vec<Row>) -> Export {
    Export::of_node(rows, false, None)
}

/// Returns a stored service. A backup that has this row twice can't be imported.
fn service_row() -> Row {
    Row::Service(ServiceKey::new("n", "g@@s"), Some(Arc::default()))
}

fn files(options: &Options) -> Vec<PathBuf> {
    let mut files: Vec<_> = fs::read_dir(&options.dir).unwrap().map(|entry| entry.unwrap().path()).collect();
    files.sort();
    files
}

/// Returns the version of the data in each file, or 0 if it has none.
fn versions(options: &Options) -> Vec<u64> {
    let version = |text: String| text.split("\"created\":").nth(1)?.split('}').next()?.parse().ok();
    files(options).iter().map(|file| version(fs::read_to_string(file).unwrap()).unwrap_or(0)).collect()
}

/// Returns the dates that are left after a backup at each of the `dates`.
fn kept(dates: impl IntoIterator<Item = u64>, keep: usize) -> Vec<u64> {
    let mut backups = Vec::new();
    for (date_ms, number) in dates.into_iter().zip(1..) {
        backups.push(Backup { number, date_ms, bytes: 0, is_interim: false });
        let gone = outdated(&backups, keep);
        backups.retain(|backup| !gone.contains(backup));
    }
    backups.iter().map(|backup| backup.date_ms).collect()
}

#[test]
fn the_last_of_thirty_days_stay_whatever_the_clock_does() {
    let hourly = || (0..100 * 24).map(|hour| MIDNIGHT + hour * HOUR);
    let evenings = |days: std::ops::Range<u64>| days.map(|day| MIDNIGHT + day * DAY + 23 * HOUR).collect::<Vec<_>>();
    assert_eq!(kept(hourly(), 1), evenings(69..100));
    assert_eq!(kept(hourly(), 24).len(), 54);
    for (wrong, first) in [(0, 70), (MIDNIGHT + 9_000 * DAY, 70), (MIDNIGHT + 90 * DAY, 69)] {
        let expected = [evenings(first..100), vec![wrong + 2, wrong + 3]].concat();
        assert_eq!(kept(hourly().chain(wrong..wrong + 4), 2), expected, "{wrong}");
    }
}

#[test]
fn a_round_only_writes_if_the_latest_backup_lacks_the_data() {
    let home = tempfile::tempdir().unwrap();
    let options = options(home.path(), "data");
    run(&options, Vec::new(), MIDNIGHT).unwrap();
    for (version, expected) in [(1, &[1][..]), (1, &[1]), (2, &[1, 2]), (3, &[2, 3]), (3, &[2, 3])] {
        round(&options, version).unwrap();
        assert_eq!(versions(&options), expected);
    }
    fs::remove_file(&files(&options)[1]).unwrap();
    round(&options, 3).unwrap();
    assert_eq!(versions(&options), [2, 3]);
    fs::write(&files(&options)[1], "rotten").unwrap();
    round(&options, 3).unwrap();
    assert_eq!(versions(&options), [2, 0, 3], "a damaged file takes the place of no sound one");
}

#[test]
fn a_backup_that_would_not_import_is_dropped_and_displaces_none() {
    let home = tempfile::tempdir().unwrap();
    let options = options(home.path(), "data");
    (1..=2).for_each(|version| round(&options, version).unwrap());
    let error = run(&options, vec![service_row(); 2], MIDNIGHT + HOUR).unwrap_err();
    assert_eq!((&*error, versions(&options)), ("the file would not import: line 3: this row occurs twice", vec![1, 2]));
}

#[test]
fn backups_beyond_the_settings_go_before_a_write_if_the_later_ones_are_sound() {
    for (rotten, expected) in [(&[][..], &[4, 5][..]), (&[4], &[3, 4, 0]), (&[1, 2, 3, 4], &[1, 0, 0, 0, 0])] {
        let home = tempfile::tempdir().unwrap();
        let options = options(home.path(), "data");
        (1..=5).for_each(|version| round(&Options { keep: 24, ..options.clone() }, version).unwrap());
        rotten.iter().for_each(|at| fs::write(&files(&options)[*at], "rotten").unwrap());
        run(&options, vec![service_row(); 2], MIDNIGHT + HOUR).unwrap_err();
        assert_eq!(versions(&options), expected, "{rotten:?}");
    }
}

#[test]
fn a_folder_that_may_lack_the_data_leaves_the_earlier_backups_alone() {
    fn start(data: &Path) {
        let (mut store, _) = Store::open(store::Options::new(data), 1, &mut drop, &|_| {}).unwrap();
        store.start_generation(&mut std::iter::empty()).unwrap();
    }
    fn copy_in_place(file: &Path) {
        let (before, copy) = (change_time(file), file.with_extension("copy"));
        // The times of files advance in steps of several ms.
        while fs::copy(file, &copy).map(|_| change_time(&copy)).unwrap() == before && before.is_some() {}
        fs::rename(copy, file).unwrap();
    }
    type Fate = fn(&Path);
    let renumbered: &[u64] = if cfg!(windows) { &[1, 2, 4, 5] } else { &[4, 5] };
    let fates: [(&str, Fate, &[u64]); 8] = [
        ("restarted", |_| {}, &[4, 5]),
        ("empty", |data| fs::rename(data, data.with_extension("old")).unwrap(), &[1, 2, 4, 5]),
        ("without a store", |data| fs::remove_file(data.join("CURRENT")).unwrap(), &[1, 2, 4, 5]),
        ("damaged", |data| fs::write(data.join("tail"), "x").unwrap(), &[1, 2, 4, 5]),
        ("set back", |data| fs::rename(data.join("earlier"), data.join(BACKUP_SERIES)).unwrap(), &[1, 2, 4, 5]),
        ("with new inodes", |data| copy_in_place(&data.join(BACKUP_SERIES)), renumbered),
        ("with new times", |data| copy_in_place(&data.join(BACKUP_MARK)), &[4, 5]),
        (
            "copied",
            |data| [BACKUP_SERIES, BACKUP_MARK].iter().for_each(|name| copy_in_place(&data.join(name))),
            &[1, 2, 4, 5],
        ),
    ];
    for (name, fate, expected) in fates {
        let home = tempfile::tempdir().unwrap();
        let (options, data) = (options(home.path(), "data"), home.path().join("data"));
        start(&data);
        round(&options, 1).unwrap();
        fs::hard_link(data.join(BACKUP_SERIES), data.join("earlier")).unwrap();
        round(&options, 2).unwrap();
        fate(&data);
        start(&data);
        (3..=5).for_each(|version| round(&options, version).unwrap());
        assert_eq!(versions(&options), expected, "{name}");
    }
}

#[test]
fn a_series_goes_on_after_a_late_mount_unless_a_clone_has_continued_it() {
    for (has_clone, expected) in [(false, &[6, 7][..]), (true, &[2, 3, 6, 7])] {
        let home = tempfile::tempdir().unwrap();
        let (options, series) = (options(home.path(), "data"), home.path().join("data").join(BACKUP_SERIES));
        (1..=2).for_each(|version| round(&options, version).unwrap());
        if has_clone {
            fs::hard_link(&series, series.with_extension("own")).unwrap();
            round(&options, 3).unwrap();
            fs::rename(series.with_extension("own"), &series).unwrap();
        }
        round(&Options { dir: home.path().join("bare"), ..options.clone() }, 4).unwrap();
        for _ in 0..10 {
            run(&Options { dir: home.path().join("failing"), ..options.clone() }, vec![service_row(); 2], MIDNIGHT)
                .unwrap_err();
        }
        (5..=7).for_each(|version| round(&options, version).unwrap());
        assert_eq!(versions(&options), expected);
    }
}

#[test]
fn compressed_backups_stay_and_keep_their_series() {
    let home = tempfile::tempdir().unwrap();
    let options = options(home.path(), "data");
    for version in 1..=3 {
        round(&options, version).unwrap();
        let latest = files(&options).pop().unwrap();
        assert!(latest.to_str().unwrap().ends_with(&format!("-{version:06}.jsonl")), "{latest:?}");
        fs::rename(&latest, latest.with_extension("jsonl.gz")).unwrap();
    }
    assert_eq!(versions(&options), [1, 2, 3]);
}

#[test]
fn other_series_are_named_until_they_grow() {
    let (home, budget) = (tempfile::tempdir().unwrap(), DiskBudget::default());
    let [own, gone, peer] = ["own", "gone", "peer"].map(|data| options(home.path(), data));
    [(&gone, 1), (&gone, 2), (&peer, 3), (&own, 4)].iter().for_each(|(node, version)| round(node, *version).unwrap());
    let mut rounds = Rounds::new(&own, &budget, None);
    rounds.begin(MIDNIGHT).unwrap();
    assert_eq!(rounds.idle_series().len(), 2);
    round(&peer, 5).unwrap();
    rounds.begin(MIDNIGHT).unwrap();
    let [idle] = rounds.idle_series() else { panic!("{:?}", rounds.idle_series()) };
    assert_eq!((idle.files, own.dir.join(&idle.latest)), (2, files(&own).remove(1)));
}

#[test]
fn a_member_needs_the_data_of_its_group() {
    let rows = [service_row(), setting_row(SettingKey::RaftPosition, Setting::RaftPosition("installing".into()))];
    assert_eq!([0, 1, 2].map(|count| lacks_agreed_data(&rows[..count])), [true, false, true]);
}

#[test]
fn members_share_a_folder_and_a_renamed_backup_stays() {
    let home = tempfile::tempdir().unwrap();
    let members = ["one", "two"].map(|data| options(home.path(), data));
    round(&members[0], 1).unwrap();
    let first = &files(&members[0])[0];
    fs::rename(first, first.with_extension("kept.jsonl")).unwrap();
    (2..10).for_each(|version| round(&members[usize::from(version > 4)], version).unwrap());
    assert_eq!(versions(&members[0]), [1, 3, 4, 8, 9]);
}

#[test]
fn the_interval_goes_on_across_restarts() {
    let (home, budget) = (tempfile::tempdir().unwrap(), DiskBudget::default());
    let (options, older) = (options(home.path(), "data"), options(home.path(), "older"));
    let wait = |options, created_ms, now_ms| Rounds::new(options, &budget, created_ms).begin(now_ms).unwrap();
    assert_eq!(wait(&older, None, MIDNIGHT), 0, "data without a backup get one at once");
    assert_eq!(wait(&options, Some(MIDNIGHT), MIDNIGHT), HOUR);
    assert_eq!(wait(&options, None, MIDNIGHT + 5), 0, "also if the folder was set from the first start on");
    round(&options, 1).unwrap();
    assert_eq!([MIDNIGHT + 1_005, MIDNIGHT + DAY, 0].map(|now_ms| wait(&options, None, now_ms)), [HOUR - 5, 0, 0]);
    fs::remove_dir_all(&options.dir).unwrap();
    assert_eq!(wait(&options, None, MIDNIGHT + 1_005), 0);
}

#[test]
fn five_interim_backups_stay_and_displace_no_regular_one() {
    let home = tempfile::tempdir().unwrap();
    let options = options(home.path(), "data");
    (1..=8).for_each(|version| interim(&options, version));
    assert_eq!(versions(&options), [1, 4, 5, 6, 7, 8], "the first backup is a regular one");
    round(&options, 8).unwrap();
    (9..=15).for_each(|version| interim(&options, version));
    assert_eq!(versions(&options), [1, 8, 11, 12, 13, 14, 15], "a regular round has kept the current backup");
    (16..=17).for_each(|version| round(&options, version).unwrap());
    assert_eq!(versions(&options), [11, 12, 13, 14, 15, 16, 17]);
}

#[test]
fn an_interim_backup_is_not_the_one_of_its_day() {
    let backup = |number, date_ms, is_interim| Backup { number, date_ms, bytes: 0, is_interim };
    let mut backups =
        vec![backup(1, MIDNIGHT - HOUR, false), backup(2, MIDNIGHT - 1, true), backup(3, MIDNIGHT, false)];
    backups.extend((4..9).map(|number| backup(number, MIDNIGHT + number, true)));
    assert_eq!(outdated(&backups, 1), [backups[1]]);
}

#[test]
fn interim_backups_leave_the_interval_alone() {
    let (home, budget) = (tempfile::tempdir().unwrap(), DiskBudget::default());
    let options = options(home.path(), "data");
    [1, 61].into_iter().for_each(|version| interim(&options, version));
    let mut rounds = Rounds::new(&options, &budget, None);
    assert_eq!(rounds.begin(MIDNIGHT + 101_000), Ok(HOUR - 100_000));
    assert_eq!(rounds.checked_ms(), Some(MIDNIGHT + 61_000));
}

#[test]
fn only_lasting_data_need_an_interim_backup_also_after_a_restart() {
    let instance = |ephemeral, healthy| {
        let service = ServiceKey::new("n", "g@@s");
        let key = InstanceKey { service, cluster: "c".into(), ip: "127.0.0.1".into(), port: 1, ephemeral };
        Row::Instance(key, Some(Arc::new(Instance { healthy, ..Instance::default() })))
    };
    let (home, budget) = (tempfile::tempdir().unwrap(), DiskBudget::default());
    let options = options(home.path(), "data");
    let is_lacking = |rows: Vec<Row>| {
        let mut rounds = Rounds::new(&options, &budget, None);
        rounds.begin(MIDNIGHT).unwrap();
        rounds.lacks_lasting_data(&export(rows))
    };
    assert!(!is_lacking(vec![instance(true, true)]));
    assert!(is_lacking(vec![instance(false, true)]));
    run(&options, vec![instance(false, true)], MIDNIGHT).unwrap();
    assert!(!is_lacking(vec![instance(false, false), instance(true, true)]));
    assert!(is_lacking(vec![instance(false, true), role_row("u", 1)]));
    assert!(is_lacking(Vec::new()));
}
