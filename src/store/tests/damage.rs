//! Tests of damaged stores: which rows are restored, what is reported, and which files are kept.

use fastrand::Rng;

use super::tools::filled;
use super::*;

/// Creates a store with 40 services of 50 instances each. The rows are written in 41 batches, and the store is closed.
pub(super) fn build(dir: &Path) -> Content {
    let mut store = open_with(options(dir, Durability::Written)).unwrap().store;
    let mut content = Content::new();
    let mut put = |batch: &[Row]| write(&mut store, &mut content, batch);
    for service in 0..40 {
        put(&(0..50).map(|port| instance(&format!("s{service:02}"), port, 1.0)).collect::<Vec<_>>());
    }
    put(&[instance("s00", 0, 9.0), instance("s39", 49, 9.0).removal()]);
    store.close(1_999, NOW_MS).unwrap();
    content
}

/// Checks that damage is reported only once: the next start must find the same rows and report no damage.
fn assert_reported_once(opened: Opened, dir: &Path) {
    close(opened.store);
    let (content, damage) = reopen(dir);
    assert_eq!((content == opened.content, damage), (true, None));
}

/// Damages the folder in 12 ways and compares the report and the number of restored rows with the expected ones.
#[test]
fn missing_and_torn_files_have_stated_outcomes() {
    let dir = tempfile::tempdir().unwrap();
    let content = build(dir.path());
    type Harm = fn(&Path);
    #[rustfmt::skip]
    let harms: [(Harm, &str, usize); 12] = [
        (|d| fs::remove_file(d.join("tail")).unwrap(),
         "the tail is missing, so missing batches at the end can't be noticed", 1_999),
        (|d| fs::write(d.join("tail"), "torn").unwrap(),
         "the tail is unreadable, so missing batches at the end can't be noticed", 1_999),
        (|d| fs::remove_file(d.join("CURRENT")).unwrap(),
         "CURRENT is missing, so missing batches at the beginning can't be noticed", 1_999),
        (|d| fs::write(d.join("CURRENT"), "store-").unwrap(),
         "CURRENT is unreadable, so missing batches at the beginning can't be noticed", 1_999),
        (|d| fs::remove_dir_all(d.join("store-000001")).unwrap(), "batches 1 to 41: missing", 0),
        (|d| { fs::remove_dir_all(d.join("store-000001")).unwrap(); fs::remove_file(d.join("CURRENT")).unwrap(); },
         "CURRENT is missing, so missing batches at the beginning can't be noticed; batches 1 to 41: missing", 0),
        (|d| fs::remove_file(d.join("store-000001/db")).unwrap(), "batches 1 to 41: missing", 0),
        (|d| fs::write(d.join("store-000001/db"), "").unwrap(), "batches 1 to 41: missing", 0),
        // Damage to these files must have no effect. Only sled uses `conf` and `snap`, and nacre never opens existing
        // files with sled. The file `lock` is created again.
        (|d| fs::write(d.join("store-000001/conf"), "garbage of some length").unwrap(), "", 1_999),
        (|d| fs::remove_file(d.join("store-000001/conf")).unwrap(), "", 1_999),
        (|d| fs::write(d.join("store-000001/snap.00.generating"), "").unwrap(), "", 1_999),
        (|d| fs::remove_file(d.join("lock")).unwrap(), "", 1_999),
    ];
    for (harm, damage, rows) in harms {
        let left = image(dir.path());
        harm(left.path());
        let opened = open(left.path());
        assert_eq!(opened.report.damage.as_deref().unwrap_or_default(), damage);
        assert_eq!(opened.content.len(), rows, "{damage}");
        assert!(rows == 0 || opened.content == content, "{damage}");
        assert!(!opened.report.created);
        assert_reported_once(opened, left.path());
    }
}

#[test]
fn a_first_start_cut_short_is_no_damage() {
    let dir = tempfile::tempdir().unwrap();
    close(open(dir.path()).store);
    fs::remove_file(dir.path().join("CURRENT")).unwrap();
    assert_eq!(open(dir.path()).report.damage, None);
    fs::remove_file(dir.path().join("CURRENT")).unwrap();
    fs::remove_file(dir.path().join("tail")).unwrap();
    let opened = open(dir.path());
    assert_eq!((opened.report.created, &opened.report.damage), (true, &None));
    assert_reported_once(opened, dir.path());
}

#[test]
fn an_older_file_in_place_of_the_newest_is_seen() {
    let (dir, mut store) = store_with(Durability::Synced, &[instance("a", 1, 1.0)]);
    let older = image(dir.path());
    store.append(&[instance("a", 2, 1.0)]).unwrap();
    close(store);
    fs::copy(older.path().join("store-000001/db"), dir.path().join("store-000001/db")).unwrap();
    let opened = open(dir.path());
    assert_eq!(opened.content, content_of(&[instance("a", 1, 1.0)]));
    assert_eq!(opened.report.damage.as_deref(), Some("batch 2: missing"));
    assert_eq!(opened.report.moved_aside, Some(dir.path().join("damaged-20260921T141320Z-store-000001")));
    assert_reported_once(opened, dir.path());
}

/// As long as the disk can't be written, every start must restore the readable rows and report the damage again.
#[test]
fn damage_is_reported_until_a_copy_has_been_written() {
    let dir = tempfile::tempdir().unwrap();
    let content = build(dir.path());
    cut_in_half(&dir.path().join("store-000001/db"));
    refuse_new(dir.path(), true);
    let mut reports = Vec::new();
    for _ in 0..2 {
        let mut found = Content::new();
        let mut take = |rows: Vec<Row>| apply(&mut found, &rows);
        let (mut store, report) = Store::open(Options::new(dir.path()), NOW_MS, &mut take, &|_| {}).unwrap();
        assert!(!found.is_empty() && found.len() < content.len());
        assert!(store.start_generation(&mut found.values().cloned()).is_err());
        assert!(matches!(store.append(&[instance("a", 1, 1.0)]), Err(StoreError::Other(_))));
        reports.push(report.damage.unwrap());
    }
    assert_eq!(reports[0], reports[1]);
    refuse_new(dir.path(), false);
    let opened = open(dir.path());
    assert!(reports[0].starts_with(opened.report.damage.as_ref().unwrap()));
    assert_reported_once(opened, dir.path());
}

/// A store of another version must be refused with a clear message, and none of its files may change.
#[test]
fn other_layouts_and_versions_are_refused_and_left_alone() {
    let dir = tempfile::tempdir().unwrap();
    let older = dir.path().join("older");
    fs::create_dir_all(older.join("store-000001")).unwrap();
    for (name, text) in [("CURRENT", "store-000001\n"), ("sidecar", "NACRESC1"), ("store-000001/db", "sled")] {
        fs::write(older.join(name), text).unwrap();
    }
    // Creates a store that contains a batch with another version number.
    let of_version = |name: &str, version: u8| {
        let dir = dir.path().join(name);
        filled(&dir, &[instance("a", 1, 1.0)]);
        let record = wal::record::encode(version, 2, b"something else").unwrap().remove(0);
        // A damaged record must not hide the intact one behind it.
        edit(&dir.join("store-000001/db"), |bytes| bytes.extend(record[..record.len() - 1].iter().chain(&record)));
        fs::remove_file(dir.join("lock")).unwrap();
        dir
    };
    let before = of_version("before", 1);
    let later = of_version("later", crate::model::format::KNOWN + 1);
    let to_export = "It is untouched: export it with the version that wrote it and import it here";
    for (dir, said) in [(older, "They are untouched"), (before, to_export), (later, "untouched: use a later nacre")] {
        let before = names_in(&dir);
        let Err(Error::Setup(text)) = open_with(Options::new(&dir)).map(drop) else { panic!("it opened") };
        assert!(text.contains(said) && text.contains(dir.to_str().unwrap()), "{text}");
        let after: Vec<String> = names_in(&dir).into_iter().filter(|name| name != "lock").collect();
        assert_eq!(after, before);
    }
}

/// Damages a file in a random way and returns a description of the damage.
pub(super) fn harm(path: &Path, random: &mut Rng) -> String {
    let mut bytes = fs::read(path).unwrap();
    let at = random.usize(..bytes.len());
    let what = match random.u8(..5) {
        0 | 1 => {
            bytes[at] ^= 1 << random.u8(..8);
            format!("bit flipped at {at}")
        }
        2 => {
            bytes.truncate(at);
            format!("cut to {at}")
        }
        3 => {
            bytes.iter_mut().skip(at / 4096 * 4096).take(4096).for_each(|byte| *byte = 0);
            format!("zeroes from {}", at / 4096 * 4096)
        }
        _ => {
            bytes.iter_mut().skip(at).take(512).for_each(|byte| *byte = random.u8(..));
            format!("garbage from {at}")
        }
    };
    fs::write(path, bytes).unwrap();
    what
}

/// Damages sled's file at random. Every start must succeed, report all lost rows, restore no wrong rows, and restore
/// all batches whose records are intact.
#[test]
fn no_damage_goes_undetected_and_everything_readable_is_served() {
    let rounds: usize = std::env::var("STORE_DAMAGE_ROUNDS").ok().map_or(100, |rounds| rounds.parse().unwrap());
    let dir = tempfile::tempdir().unwrap();
    let content = build(dir.path());
    let stale = [instance("s39", 49, 1.0), instance("s00", 0, 1.0)];
    let mut random = Rng::with_seed(1);
    let (mut whole, mut reported, mut lost) = (0, 0, 0);
    for _ in 0..rounds {
        let left = image(dir.path());
        let path = left.path().join("store-000001/db");
        let what = harm(&path, &mut random);
        let bytes = fs::read(&path).unwrap();
        let opened = open(left.path());
        for (key, row) in &opened.content {
            assert!(content.get(key) == Some(row) || stale.contains(row), "{what}: {row:?} never was");
        }
        // The instances of each service were written as one batch.
        for service in 0..40 {
            let name = format!("DEFAULT_GROUP@@s{service:02}");
            let of = |content: &Content| {
                content.keys().filter(|key| matches!(key, RowKey::Instance(key) if *key.service.name == *name)).count()
            };
            let records = memchr::memmem::find_iter(&bytes, &wal::record::MAGIC)
                .filter_map(|at| wal::record::decode(&bytes[at..]));
            let heads: Vec<_> = records.map(|(head, _)| head).filter(|head| head.batch == service + 1).collect();
            let has = |part| heads.iter().any(|head| head.part == part);
            let is_there = heads.first().is_some_and(|head| (0..head.parts).all(has));
            assert!(of(&opened.content) >= if is_there { of(&content) } else { 0 }, "{what}: {name}");
        }
        lost += content.len().saturating_sub(opened.content.len());
        if opened.content == content {
            whole += 1;
        } else {
            assert!(opened.report.damage.is_some(), "{what}: rows are gone unseen");
            assert!(opened.report.moved_aside.as_ref().is_some_and(|path| path.join("db").exists()), "{what}");
        }
        reported += usize::from(opened.report.damage.is_some());
        assert_reported_once(opened, left.path());
    }
    println!(
        "{rounds} damages: {whole} cost nothing, {reported} reported, {lost} of {} rows lost",
        rounds * content.len()
    );
}
