//! Tests of the tools behind `nacre store`.

use super::damage::{build, harm};
use super::*;
use crate::model::fixtures::{role_row, user_row};
use crate::model::restart::MAX_DOWNTIME_MS;
use crate::store::tools;

pub(super) fn filled(dir: &Path, rows: &[Row]) -> Content {
    let mut store = open(dir).store;
    store.append(rows).unwrap();
    close(store);
    content_of(rows)
}

fn folder_with(rows: &[Row]) -> TempDir {
    let dir = tempfile::tempdir().unwrap();
    filled(dir.path(), rows);
    dir
}

fn all_forms() -> Vec<Row> {
    [every_form(), every_setting(), (0..50).map(|port| instance("s", port, 0.1 + f64::from(port))).collect()].concat()
}

fn json(value: &impl serde::Serialize) -> serde_json::Value {
    serde_json::to_value(value).unwrap()
}

/// `verify` must report exactly the damage that a start would report, and it must not change any file.
#[test]
fn verify_finds_what_a_start_would_report() {
    let rounds = std::env::var("STORE_VERIFY_ROUNDS").ok().map_or(60, |rounds| rounds.parse().unwrap());
    let sound = tempfile::tempdir().unwrap();
    let content = build(sound.path());
    let mut random = fastrand::Rng::with_seed(2);
    let mut damaged = 0;
    for _ in 0..rounds {
        let dir = image(sound.path());
        let what = harm(&dir.path().join("store-000001/db"), &mut random);
        let before = bytes_in(dir.path());
        let verdict = tools::verify(&job(dir.path())).unwrap();
        assert!(bytes_in(dir.path()) == before, "{what}: verify must change nothing");
        let shown = json(&verdict);
        let opened = open(dir.path());
        assert_eq!(verdict.is_sound(), opened.report.damage.is_none(), "{what}: {shown} {:?}", opened.report);
        assert_eq!(shown["rows"], opened.content.len(), "{what}");
        if verdict.is_sound() {
            assert!(opened.content == content, "{what}");
            continue;
        }
        damaged += 1;
        let places = shown["places"].as_array().unwrap();
        assert!(places.iter().all(|place| place["firstBatch"].as_u64() <= place["lastBatch"].as_u64()));
        assert!(!places.is_empty() && verdict.to_string().contains(": damaged, "), "{what}: {shown}");
    }
    assert!(damaged > rounds / 8, "{damaged}");
}

#[test]
fn verify_says_what_is_wrong_with_the_folder_and_with_a_batch() {
    let dir = folder_with(&all_forms());
    assert!(tools::verify(&job(dir.path())).unwrap().is_sound());
    fn flip_a_bit(dir: &Path) {
        edit(&dir.join("store-000001/db"), |bytes| {
            let mark = memchr::memmem::find(bytes, &wal::record::MAGIC).unwrap();
            bytes[mark + 40] ^= 1;
        });
    }
    type Harm = fn(&Path);
    let harms: [(Harm, &str); 6] = [
        (|dir| fs::write(dir.join("CURRENT"), "x").unwrap(), "CURRENT is unreadable"),
        (|dir| fs::remove_file(dir.join("CURRENT")).unwrap(), "CURRENT is missing"),
        (|dir| fs::write(dir.join("tail"), "x").unwrap(), "the tail is unreadable"),
        (|dir| fs::remove_file(dir.join("store-000001/db")).unwrap(), "batch 1: missing"),
        (|dir| fs::remove_dir_all(dir.join("store-000001")).unwrap(), "batch 1: missing"),
        (flip_a_bit, "batch 1: part 1 is missing or its checksum does not match"),
    ];
    for (harm, said) in harms {
        let left = image(dir.path());
        harm(left.path());
        let verdict = tools::verify(&job(left.path())).unwrap();
        assert!(!verdict.is_sound() && verdict.to_string().contains(said), "{verdict}");
    }
}

/// A backup must work without stopping the node.
#[test]
fn a_store_can_be_read_while_a_server_writes_to_it() {
    let (dir, mut store) = store_with(Durability::Written, &[]);
    let (done, data) = (std::sync::atomic::AtomicBool::new(false), dir.path());
    let reads = std::sync::atomic::AtomicU32::new(0);
    std::thread::scope(|scope| {
        let reading = scope.spawn(|| {
            let mut last = -1.0;
            while !done.load(Relaxed) {
                let verdict = tools::verify(&job(data)).unwrap();
                assert!(verdict.is_sound(), "{verdict}");
                let file = data.join("backup.jsonl");
                let text = exported(data, &file);
                // Every batch sets the weight of all instances to the same value. An export must therefore contain a
                // single weight, which never decreases from one export to the next.
                let weights: std::collections::HashSet<&str> =
                    text.lines().filter_map(|line| line.split("\"weight\":").nth(1)?.split(',').next()).collect();
                assert!(weights.len() <= 1, "{weights:?}");
                for weight in weights {
                    let weight: f64 = weight.parse().unwrap();
                    assert!(weight >= last);
                    last = weight;
                }
                reads.fetch_add(1, Relaxed);
            }
        });
        // On a busy machine the reader is slow, so the writes go on until it has had its turns or has failed.
        let is_reader_behind = || reads.load(Relaxed) <= 2 && !reading.is_finished();
        for round in (0..20_000).take_while(|round| *round < 400 || is_reader_behind()) {
            store.append(&instances("s", 0..50, f64::from(round))).unwrap();
            std::thread::sleep(std::time::Duration::from_millis(2));
        }
        done.store(true, Relaxed);
        reading.join().unwrap();
        assert!(reads.load(Relaxed) > 2);
    });
}

#[test]
fn inspect_counts_what_is_there_and_changes_nothing() {
    let dir = folder_with(&all_forms());
    fs::create_dir(dir.path().join("damaged-x-store-000009")).unwrap();
    fs::write(dir.path().join("damaged-x-store-000009/db"), "12345").unwrap();
    let before = bytes_in(dir.path());
    let found = tools::inspect(&job(dir.path())).unwrap();
    assert!(bytes_in(dir.path()) == before);
    let shown = json(&found);
    let kinds = serde_json::json!({
        "ephemeralInstances": 52, "persistentInstances": 1, "services": 2, "clusters": 4, "switches": 1,
        "namespaces": 2, "users": 1, "roles": 1, "permissions": 1,
    });
    assert_eq!(shown["kinds"], kinds);
    assert_eq!((&shown["rows"], &shown["version"], &shown["sequence"]), (&65.into(), &2.into(), &1.into()));
    assert_eq!((&shown["services"], &shown["namespaces"]), (&3.into(), &3.into()));
    assert_eq!(shown["aside"], serde_json::json!([{"name": "damaged-x-store-000009", "bytes": 5}]));
    assert_eq!(shown["lastAlive"]["unixMs"], NOW_MS);
    assert_eq!((&shown["generations"][0]["name"], &shown["inUse"]), (&"store-000001".into(), &false.into()));
    for line in ["52 ephemeral instances", "version      2", "moved aside  damaged-x", "last alive   2026-09-21T"] {
        assert!(found.to_string().contains(line), "{line}: {found}");
    }
}

fn exported(dir: &Path, to: &Path) -> String {
    tools::export(&job(dir), Some(to), false).unwrap();
    assert!(crate::os::rights::mode(&fs::metadata(to).unwrap()).is_none_or(|mode| mode & 0o777 == 0o600));
    fs::read_to_string(to).unwrap()
}

#[test]
fn what_is_exported_comes_back_the_same() {
    let [from, to] = [tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap()];
    let content = filled(from.path(), &all_forms());
    let before = bytes_in(from.path());
    let file = to.path().join("all.jsonl");
    let text = exported(from.path(), &file);
    assert!(bytes_in(from.path()) == before);
    assert_eq!(text.lines().count(), content.len() + 2);
    let data = to.path().join("data");
    let imported = tools::import(&job(&data), Some(&file), false, MAX_DOWNTIME_MS).unwrap();
    assert!(imported.to_string().starts_with("imported 65 rows"), "{imported}");
    assert!(!imported.to_string().contains("names of namespaces"), "an export has them: {imported}");
    let opened = open(&data);
    assert_eq!((&opened.content, &opened.report.damage), (&content, &None));
    assert_eq!(versions(&opened.content), versions(&content));
    assert_eq!(opened.report.last_alive_ms, Some(NOW_MS), "so that a start knows how old it is");
    close(opened.store);
    // The first line contains the time of the export, so compare only the lines with rows.
    let again = exported(&data, &file);
    assert_eq!(again.lines().skip(1).take(65).collect::<Vec<_>>(), text.lines().skip(1).take(65).collect::<Vec<_>>());
    assert!(tools::import(&job(&data), Some(&file), false, MAX_DOWNTIME_MS).unwrap_err().message().contains("--merge"));
}

/// Older exports have the field `changedMs` instead of `version`, or neither of them.
#[test]
fn an_export_of_an_older_version_comes_in() {
    let [from, to] = [tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap()];
    filled(from.path(), &all_forms());
    let file = to.path().join("all.jsonl");
    let text = exported(from.path(), &file);
    let mut lines: Vec<String> = text.lines().map(str::to_owned).collect();
    let said = lines.iter().filter(|line| line.contains("\"version\":[")).count();
    assert_eq!(said, 51, "50 and one of every form, which has one that does not know and a persistent one");
    for line in &mut lines {
        if let Some(at) = line.find(",\"version\":[") {
            line.replace_range(at..line.len() - 1, "");
        }
    }
    for kind in ["\"ephemeral\":false", "\"ephemeral\":true"] {
        let line = lines.iter_mut().find(|line| line.contains(kind)).unwrap();
        line.replace_range(line.len() - 1.., ",\"changedMs\":7}");
    }
    let rows = lines.len() - 2;
    let text: String = lines[..=rows].iter().map(|line| format!("{line}\n")).collect();
    let end = format!("{{\"nacre\":\"end\",\"rows\":{rows},\"crc32\":\"{:08x}\"}}\n", crc32fast::hash(text.as_bytes()));
    fs::write(&file, text + &end).unwrap();
    let data = to.path().join("data");
    tools::import(&job(&data), Some(&file), false, MAX_DOWNTIME_MS).unwrap();
    let mut content = Content::new();
    Store::open(Options::new(&data), NOW_MS, &mut |rows| apply(&mut content, &rows), &|_| {}).unwrap();
    assert_eq!(content, content_of(&all_forms()));
    let versions = versions(&content);
    let changed: Vec<_> = versions.iter().filter(|version| **version != Version::default()).collect();
    assert_eq!((versions.len(), changed), (53, vec![&Version::new(Stamp { time_us: 7_000, node: 0 })]));
}

#[test]
fn a_stored_weight_that_is_no_number_does_not_spoil_a_backup() {
    let [from, to] = [tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap()];
    filled(from.path(), &[instance("s", 1, f64::NAN)]);
    let file = from.path().join("file");
    exported(from.path(), &file);
    tools::import(&job(to.path()), Some(&file), false, MAX_DOWNTIME_MS).unwrap();
    assert!(exported(to.path(), &file).contains("\"weight\":0.0,"));
}

/// Merges a backup with the rows `backup` into a store with the rows `own`. Returns its folder and the tool's answer.
fn merged(own: &[Row], backup: &[Row]) -> (TempDir, String) {
    let [to, from] = [own, backup].map(folder_with);
    let file = from.path().join("backup.jsonl");
    exported(from.path(), &file);
    let said = tools::import(&job(to.path()), Some(&file), true, MAX_DOWNTIME_MS).unwrap().to_string();
    (to, said)
}

#[test]
fn merging_replaces_and_keeps() {
    let own = [instance("s", 1, 1.0), instance("s", 2, 1.0)];
    let (dir, said) = merged(&own, &[instance("s", 2, 9.0), instance("s", 3, 9.0)]);
    assert!(said.contains("the store now has 3 rows"), "{said}");
    let all = [instance("s", 1, 1.0), instance("s", 2, 9.0), instance("s", 3, 9.0)];
    assert_eq!(reopen(dir.path()), (content_of(&all), None));
}

#[test]
fn a_merge_names_the_accounts_that_it_changes() {
    let own = [user_row("b", "new", 1), user_row("c", "old", 1)];
    let (_dir, said) =
        merged(&own, &[user_row("a", "old", 1), user_row("b", "old", 1), user_row("c", "old", 1), role_row("a", 1)]);
    let changes = "1 role\nbrought back the user a, with the password in the backup\n\
                   replaced the user b, with the password in the backup\nbrought back the role r of a\n";
    assert!(said.ends_with(changes), "{said}");
}

#[test]
fn what_is_merged_into_a_member_of_a_cluster_is_nothing_agreed_on() {
    let at = |text: &str| setting_row(SettingKey::RaftPosition, Setting::RaftPosition(text.into()));
    let own = [instance("s", 1, 1.0), at("here")];
    let (dir, _) = merged(&own, &[instance("s", 2, 1.0), at("there")]);
    let all = [instance("s", 1, 1.0), instance("s", 2, 1.0), at("merged")];
    assert_eq!(reopen(dir.path()), (content_of(&all), None));
}

/// Imports files with various mistakes. Each import must fail with the expected message and leave the store unchanged.
#[test]
fn an_import_is_all_or_nothing() {
    let from = folder_with(&[instance("s", 1, 1.0), instance("s", 2, 1.0), instance("s", 3, 1.0)]);
    let file = from.path().join("file");
    let good = exported(from.path(), &file);
    let lines: Vec<&str> = good.lines().collect();
    let with = |at: usize, line: &str| {
        let mut lines = lines.clone();
        lines[at] = line;
        lines.join("\n") + "\n"
    };
    let heavy = lines[2].replace("\"weight\":1.0", "\"weight\":10001.0");
    let unknown = lines[2].replace("\"port\":2", "\"port\":2,\"prot\":2");
    let moved = lines[2].replace("\"port\":2", "\"port\":99");
    let large = lines[2].replace("\"version\":\"1\"", &format!("\"version\":\"{}\"", "x".repeat(MAX_ROW_BYTES)));
    let no_metadata = lines[2].replace(",\"metadata\":{\"version\":\"1\",\"zone\":\"a\"}", "");
    assert!([&heavy, &unknown, &moved, &large, &no_metadata].iter().all(|line| **line != lines[2]));
    let cases = [
        (String::new(), "line 1: the export ends before its last line"),
        ("[]\n".to_owned(), "line 1: this is not the first line of an export"),
        (lines[1..].join("\n") + "\n", "line 1: this is not the first line of an export"),
        (with(0, &lines[0].replace("\"format\":1", "\"format\":2")), "line 1: the export has format 2"),
        (with(2, &heavy), "line 3: a weight must be from 0 to 10000"),
        (with(2, &unknown), "line 3: unknown field `prot`"),
        (with(2, &large), "line 3: a row of "),
        (with(2, &no_metadata), "line 3: missing field `metadata`"),
        (with(2, lines[1]), "line 3: this row occurs twice"),
        (with(2, "{\"kind\":\"tree\"}"), "line 3: unknown variant `tree`"),
        (with(2, &"x".repeat(2 << 20)), "line 3: the line is longer than any line"),
        (with(2, &moved), "line 5: the checksum is wrong"),
        (lines[..4].join("\n") + "\n", "line 5: the export ends before its last line"),
        ([&lines[..2], &lines[3..]].concat().join("\n") + "\n", "line 4: the export ends here with 2 rows, but its"),
        (good[..good.len() - 2].to_owned(), "line 5: the export ends before its last line"),
        (format!("{good}\nx"), "line 6: there is more text"),
    ];
    let windows = format!("\u{feff}{}\r\n", good.replace('\n', " \r\n"));
    let utf16 = windows.encode_utf16().flat_map(u16::to_le_bytes).collect();
    for saved in [utf16, windows.into_bytes(), good.trim_end().into()] {
        let to = tempfile::tempdir().unwrap();
        fs::write(&file, saved).unwrap();
        assert!(tools::verify(&job(&file)).unwrap().to_string().ends_with("file: sound, 3 rows\n"));
        tools::import(&job(to.path()), Some(&file), false, MAX_DOWNTIME_MS).unwrap();
        assert_eq!(
            exported(to.path(), &to.path().join("file")).lines().skip(1).take(3).collect::<Vec<_>>(),
            lines[1..4]
        );
    }
    for (text, said) in cases {
        let to = tempfile::tempdir().unwrap();
        fs::write(&file, text).unwrap();
        let error = tools::import(&job(to.path()), Some(&file), false, MAX_DOWNTIME_MS).unwrap_err();
        assert!(matches!(error, Error::Input(_)) && error.message().starts_with(said), "{said}: {error}");
        let verdict = tools::verify(&job(&file)).unwrap();
        assert!(!verdict.is_sound() && verdict.to_string().contains(said), "{said}: {verdict}");
        let kept = filled(&to.path().join("other"), &[instance("t", 1, 1.0)]);
        assert!(tools::import(&job(&to.path().join("other")), Some(&file), true, MAX_DOWNTIME_MS).is_err());
        assert_eq!(reopen(&to.path().join("other")), (kept, None), "{said}");
        // The failed import has created some files in the data folder. They must not prevent another import.
        fs::write(&file, &good).unwrap();
        tools::import(&job(to.path()), Some(&file), false, MAX_DOWNTIME_MS).unwrap();
        assert_eq!(open(to.path()).content.len(), 3);
    }
}

/// An image of the folder stands for a kill at that moment.
#[test]
fn an_interrupted_import_leaves_all_rows_or_none() {
    let from = tempfile::tempdir().unwrap();
    let rows = instances("s", 0..2_500, 1.0);
    let file = from.path().join("file");
    tools::export_rows(rows.clone(), &file).unwrap();
    for old in [vec![], vec![instance("s", 1, 5.0), instance("t", 1, 1.0)]] {
        let (to, images) = (tempfile::tempdir().unwrap(), parking_lot::Mutex::new(Vec::new()));
        let before = if old.is_empty() { Content::new() } else { filled(to.path(), &old) };
        let after = content_of(&[old, rows.clone()].concat());
        let watched = Job { dir: to.path().to_owned(), progress: &|_, _, _| images.lock().push(image(to.path())) };
        tools::import(&watched, Some(&file), true, MAX_DOWNTIME_MS).unwrap();
        assert!(json(&tools::inspect(&job(to.path())).unwrap())["sequence"].as_u64() > Some(20), "batches are small");
        let images = images.into_inner();
        assert_eq!(images.len(), 4);

        // The rename is done, but the tail doesn't know of it yet.
        fs::copy(images[3].path().join("tail"), to.path().join("tail")).unwrap();
        assert!(reopen(to.path()) == (after.clone(), None));
        for killed in images {
            let started = image(killed.path());
            assert!(started.path().join("import.unfinished").exists());
            assert_eq!(reopen(started.path()), (before.clone(), None));
            assert!(!started.path().join("import.unfinished").exists());
            tools::import(&job(killed.path()), Some(&file), !before.is_empty(), MAX_DOWNTIME_MS).unwrap();
            assert!(open(killed.path()).content == after);
        }
    }
    fs::write(&file, &fs::read(&file).unwrap()[..200_000]).unwrap();
    tools::import(&job(&from.path().join("data")), Some(&file), false, MAX_DOWNTIME_MS).unwrap_err();
    assert_eq!(names_in(from.path()), ["file"]);
}

#[test]
fn compacting_keeps_the_rows_and_frees_the_rest() {
    let (dir, mut store) = store_with(Durability::Written, &[]);
    for round in 0..300 {
        store.append(&instances("s", 0..50, f64::from(round))).unwrap();
    }
    close(store);
    let before = json(&tools::inspect(&job(dir.path())).unwrap());
    let content = content_of(&instances("s", 0..50, 299.0));
    println!("{}", tools::compact(&job(dir.path())).unwrap());
    let after = json(&tools::inspect(&job(dir.path())).unwrap());
    let size = |found: &serde_json::Value| found["generations"][0]["bytes"].as_u64().unwrap();
    assert!(size(&after) * 2 < size(&before), "{before} {after}");
    assert_eq!((&after["damage"], &after["lastAlive"]), (&serde_json::json!([]), &before["lastAlive"]));
    let opened = open(dir.path());
    assert_eq!((opened.content, opened.report.damage), (content, None));
    close(opened.store);
    // A damaged store must not be compacted.
    let current = fs::read_to_string(dir.path().join("CURRENT")).unwrap();
    let db = dir.path().join(current.trim()).join("db");
    fs::write(&db, &fs::read(&db).unwrap()[..1000]).unwrap();
    let before = bytes_in(dir.path());
    let error = tools::compact(&job(dir.path())).unwrap_err();
    assert!(error.message().starts_with("the store is damaged: "), "{error}");
    assert!(tools::export(&job(dir.path()), Some(&dir.path().join("x")), false).is_err());
    assert!(bytes_in(dir.path()) == before);
    tools::export(&job(dir.path()), Some(&dir.path().join("x")), true).unwrap();
}

#[test]
fn nothing_writes_to_data_in_use_or_reads_where_there_is_none() {
    let dir = tempfile::tempdir().unwrap();
    let none = dir.path().join("none");
    fs::create_dir(&none).unwrap();
    let all = |dir: &Path| {
        let job = job(dir);
        [
            tools::inspect(&job).map(drop),
            tools::verify(&job).map(drop),
            tools::export(&job, Some(&none.join("x")), true).map(drop),
            tools::compact(&job).map(drop),
            tools::import(&job, Some(Path::new("missing")), true, MAX_DOWNTIME_MS).map(drop),
        ]
    };
    for result in &all(&none)[..4] {
        let error = result.as_ref().unwrap_err();
        assert!(matches!(error, Error::Setup(text) if text.starts_with("there is no store in")), "{error}");
    }
    let store = open(dir.path()).store;
    let [inspected, verified, exported, others @ ..] = all(dir.path());
    assert!(inspected.is_ok() && verified.is_ok() && exported.is_ok());
    for result in others {
        let error = result.unwrap_err();
        assert!(
            matches!(&error, Error::Setup(text) if text.contains("in use by another process (process ")),
            "{error}"
        );
    }
    close(store);
    tools::verify(&job(dir.path())).unwrap();
}

const PREFIX: &str = "com.alibaba.nacos.naming.";

/// Creates a home folder of Nacos with records as described in `spec/service-api.md` 5.
fn nacos_home() -> tempfile::TempDir {
    let home = tempfile::tempdir().unwrap();
    let data = home.path().join("data/naming/data");
    fs::create_dir_all(data.join("public")).unwrap();
    fs::create_dir_all(data.join("dev")).unwrap();
    let put = |below: &str, key: &str, value: &str| {
        let record = format!("{{\"key\":\"{PREFIX}{key}\",\"value\":{value},\"timestamp\":0}}");
        fs::write(data.join(below).join(format!("{PREFIX}{key}")), record).unwrap();
    };
    put(
        "public",
        "domains.meta.public##DEFAULT_GROUP@@s1",
        r#"{"name":"DEFAULT_GROUP@@s1","protectThreshold":0.5,"metadata":{"a":"b"},"finalizeCount":0,"owners":[],
        "resetWeight":false,"enabled":true,"selector":{"type":"none"},"namespaceId":"public","ipDeleteTimeout":30000,
        "lastModifiedMillis":1614850000000,"checksum":"x","clusterMap":{"DEFAULT":{"serviceName":"DEFAULT_GROUP@@s1",
        "name":"DEFAULT","healthChecker":{"type":"HTTP","path":"/p","headers":"","expectedResponseCode":200},
        "defaultPort":80,"defaultCheckPort":80,"useIPPort4Check":false,"metadata":{"x":"y"},"sitegroup":"",
        "defCkport":81,"empty":false,"defIPPort":80}},"empty":true}"#,
    );
    put(
        "public",
        "iplist.public##DEFAULT_GROUP@@s1",
        r#"{"instanceList":[{"instanceId":"10.1.0.1#8080#c2#DEFAULT_GROUP@@s1","ip":"10.1.0.1","port":8080,
        "weight":2.5,"healthy":false,"enabled":true,"ephemeral":false,"clusterName":"c2",
        "serviceName":"DEFAULT_GROUP@@s1","metadata":{"zone":"ä"},"lastBeat":1795302036228,"marked":false,
        "app":"DEFAULT","instanceHeartBeatInterval":5000,"ipDeleteTimeout":30000},{"ip":"5.5.5.5","port":5}]}"#,
    );
    put("dev", "iplist.dev##g@@only-instances", r#"{"instanceList":[{"ip":"1.1.1.1","port":1,"weight":20000}]}"#);
    put(
        "",
        "domains.meta.00-00---000-NACOS_SWITCH_DOMAIN-000---00-00",
        r#"{"clientBeatInterval":7000,"checksum":null}"#,
    );
    fs::write(home.path().join("data/naming/meta.properties"), "term=3\n").unwrap();
    home
}

#[test]
fn persistent_data_of_a_real_server_come_in() {
    let home = nacos_home();
    let service = ServiceKey::new("public", "DEFAULT_GROUP@@s1");
    let of = |service: &ServiceKey, cluster: &str, ip: &str, port: i32, instance: Instance| {
        let (service, cluster, ip) = (service.clone(), cluster.into(), ip.into());
        Row::Instance(InstanceKey { service, cluster, ip, port, ephemeral: false }, Some(Arc::new(instance)))
    };
    let settings = ServiceSettings {
        protect_threshold: 0.5,
        metadata: [("a", "b")].into_iter().collect(),
        selector: Selector::None,
    };
    let checker = HealthChecker::Http { path: "/p".into(), headers: String::new(), expected_code: 200 };
    let cluster = ClusterSettings {
        checker,
        check_port: 81,
        use_instance_port: false,
        metadata: [("x", "y")].into_iter().collect(),
    };
    let first = Instance { weight: 2.5, healthy: false, ..with_metadata(&[("zone", "ä")]) };
    let dev = ServiceKey::new("dev", "g@@only-instances");
    let switches = Switches { client_beat_interval: 7_000, ..Switches::default() };
    let expected = content_of(&[
        Row::Service(service.clone(), Some(Arc::new(settings))),
        Row::Cluster(ClusterKey { service: service.clone(), name: "DEFAULT".into() }, Some(Arc::new(cluster))),
        of(&service, "c2", "10.1.0.1", 8080, first),
        of(&service, "DEFAULT", "5.5.5.5", 5, Instance::default()),
        of(&dev, "DEFAULT", "1.1.1.1", 1, Instance { weight: 10_000.0, ..Instance::default() }),
        Row::Service(dev, Some(Arc::default())),
        Row::Setting(SettingKey::Switches, Some(Arc::new(Setting::Switches(Box::new(switches))))),
    ]);
    for below in ["", "data/naming", "data/naming/data"] {
        let dir = tempfile::tempdir().unwrap();
        let imported = tools::import(&job(dir.path()), Some(&home.path().join(below)), false, MAX_DOWNTIME_MS).unwrap();
        let answer = imported.to_string();
        assert!(answer.contains("names of namespaces are not in that folder") && answer.contains("ids"), "{answer}");
        assert_eq!(reopen(dir.path()), (expected.clone(), None), "{below}");
    }
}

#[test]
fn a_wrong_record_of_a_real_server_is_named_and_nothing_comes_in() {
    let file = "public/com.alibaba.nacos.naming.x";
    let listing =
        |one| format!(r#"{{"key":"com.alibaba.nacos.naming.iplist.a##b@@c","value":{{"instanceList":[{one}]}}}}"#);
    for (text, said) in [
        ("{\"key\":\"x\",\"value\":{}}", "unknown key"),
        ("", "EOF while parsing"),
        ("{\"key\":\"com.alibaba.nacos.naming.iplist.x\",\"value\":{}}", "the key has no"),
        (&*listing(r#"{"ip":"1"}"#), "missing field `port`"),
        (&*listing(r#"{"ip":"1","port":80.5}"#), "invalid type"),
        (&*listing(r#"{"ip":"1","port":80,"weight":-1}"#), "a weight must be"),
        (
            "{\"key\":\"com.alibaba.nacos.naming.domains.meta.a##b@@c\",\"value\":{\"selector\":{\"type\":\"odd\"}}}",
            "SelectorType.odd",
        ),
    ] {
        let (home, dir) = (nacos_home(), tempfile::tempdir().unwrap());
        fs::write(home.path().join("data/naming/data").join(file), text).unwrap();
        let error = tools::import(&job(dir.path()), Some(home.path()), false, MAX_DOWNTIME_MS).unwrap_err();
        assert!(error.message().replace('\\', "/").contains(file) && error.message().contains(said), "{error}");
        assert!(open(dir.path()).content.is_empty());
    }
    let dir = tempfile::tempdir().unwrap();
    let error = tools::import(&job(&dir.path().join("data")), Some(dir.path()), false, MAX_DOWNTIME_MS).unwrap_err();
    assert!(error.message().starts_with("there is no record of Nacos below"), "{error}");
}
