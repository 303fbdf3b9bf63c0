//! Tests of the store. They call the methods that the committer calls in a running node.

mod compaction;
mod copies;
mod damage;
mod failure;
mod fence;
mod format;
mod kill;
mod levels;
mod model;
mod modes;
mod newest;
mod power;
mod restart;
mod tools;

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

use tempfile::TempDir;

use super::*;
use crate::model::fact::{Stamp, Version};
use crate::model::fixtures::{instance_row, instances_in, key, setting_row, with_metadata};
use crate::model::lifetime::Lifetime;
use crate::model::settings::{Namespace, Setting, SettingKey, Switches, User};
use crate::model::subscription::{SubscriberKey, Subscription, SubscriptionKey};
use crate::model::{ClusterKey, ClusterSettings, HealthChecker, Instance, InstanceKey, Selector, ServiceKey};
use crate::model::{MAX_ROW_BYTES, Metadata, RowKey, ServiceSettings};
use crate::store::tools::Job;

const NOW_MS: u64 = 1_790_000_000_000;

/// The rows of a store by key.
type Content = BTreeMap<RowKey, Row>;

#[derive(Debug)]
struct Opened {
    store: Store,
    report: RestoreReport,
    content: Content,
}

/// Opens a store and makes it writable, as a starting node does.
fn open_with(options: Options) -> Result<Opened> {
    let mut content = Content::new();
    let mut take = |rows: Vec<Row>| {
        assert!(rows.iter().all(version_fits), "an instance has the version of another");
        apply(&mut content, &rows);
    };
    let (mut store, mut report) = Store::open(options, NOW_MS, &mut take, &|_| {})?;
    if let Some(damage) = &mut report.damage {
        *damage = damage.strip_suffix(&format!("; {AT_RISK}")).expect("the kinds of data at risk").to_owned();
    }
    report.moved_aside = store.start_generation(&mut content.values().cloned()).map_err(StoreError::into_error)?;
    Ok(Opened { store, report, content })
}

fn open(dir: &Path) -> Opened {
    open_with(Options::new(dir)).unwrap()
}

/// Creates a store in a temporary folder, with the options that `tune` makes of the default ones.
fn tuned_store(tune: impl FnOnce(Options) -> Options) -> (TempDir, Store) {
    let dir = tempfile::tempdir().unwrap();
    let store = open_with(tune(Options::new(dir.path()))).unwrap().store;
    (dir, store)
}

/// Creates a store in a temporary folder, and appends `rows` in batches of up to 500.
fn store_with(durability: Durability, rows: &[Row]) -> (TempDir, Store) {
    let (dir, mut store) = tuned_store(|options| Options { durability, ..options });
    rows.chunks(500).for_each(|batch| store.append(batch).unwrap());
    (dir, store)
}

/// Returns the rows and the damage that a start finds in `dir`.
fn reopen(dir: &Path) -> (Content, Option<String>) {
    let opened = open(dir);
    (opened.content, opened.report.damage)
}

/// Returns the rows and the damage that a start would find if the process were killed now.
fn after_kill(dir: &Path) -> (Content, Option<String>) {
    reopen(image(dir).path())
}

pub(super) fn job(dir: &Path) -> Job<'static> {
    Job { dir: dir.to_owned(), progress: &|_, _, _| {} }
}

fn options(dir: &Path, durability: Durability) -> Options {
    Options { durability, ..Options::new(dir) }
}

fn close(store: Store) {
    store.close(0, NOW_MS).unwrap();
}

fn tick(store: &mut Store, now_ms: u64) {
    store.tick(now_ms, || 0).unwrap();
}

fn log_of(store: &Store) -> &Wal {
    &store.disk.as_ref().unwrap().log
}

/// Returns an ephemeral instance whose version is derived from its weight, so that [`version_fits`] can check it.
fn instance(service: &str, port: i32, weight: f64) -> Row {
    let key = InstanceKey { port, ..key(&format!("DEFAULT_GROUP@@{service}"), "10.0.0.1") };
    let version = version_for(weight);
    instance_row(key, Instance { weight, version, ..with_metadata(&[("version", "1"), ("zone", "a")]) })
}

fn instances(service: &str, ports: std::ops::Range<i32>, weight: f64) -> Vec<Row> {
    ports.map(|port| instance(service, port, weight)).collect()
}

fn version_for(weight: f64) -> Version {
    Version { stamp: Stamp { time_us: weight.to_bits(), node: 7 }, mark: 2 }
}

/// Whether an instance has the version that belongs to its weight. The equality of rows ignores the version, so the
/// tests check it with this function.
fn version_fits(row: &Row) -> bool {
    match row {
        Row::Instance(_, Some(instance)) => {
            [Version::default(), version_for(instance.weight)].contains(&instance.version)
        }
        _ => true,
    }
}

/// Returns the versions of all instances in `content`, ordered by key.
fn versions(content: &Content) -> Vec<Version> {
    instances_in(content.values().cloned()).into_iter().map(|(.., version)| version).collect()
}

/// Returns service, cluster and instance rows that together use every field and every variant of their types.
fn every_form() -> Vec<Row> {
    let service = ServiceKey::new("nämespace\0", "g@@s\u{1}\u{0}");
    let instance_key = |port, ephemeral| InstanceKey {
        service: service.clone(),
        cluster: "c-1".into(),
        ip: "[::1]".into(),
        port,
        ephemeral,
    };
    let cluster_key = |name: &str| ClusterKey { service: service.clone(), name: name.into() };
    let full = Instance {
        weight: 0.5,
        healthy: false,
        enabled: false,
        lifetime: Lifetime::Unlimited,
        metadata: Some([("b", "2"), ("a", "")].into_iter().collect()),
        id: Some("id".into()),
        app: Some("app".into()),
        removed: true,
        version: version_for(0.5),
    };
    let bare = Instance { metadata: None, ..Instance::default() };
    let settings = ServiceSettings {
        protect_threshold: 0.25,
        metadata: [("k", "v")].into_iter().collect::<Metadata>(),
        selector: Selector::Label { expression: " a = b ".into(), labels: vec!["a".into(), "b".into()] },
    };
    let cluster = |checker| {
        let metadata = [("x", "y")].into_iter().collect();
        Some(Arc::new(ClusterSettings { checker, check_port: -1, use_instance_port: false, metadata }))
    };
    let http = HealthChecker::Http { path: "/p".into(), headers: "a:b|c:d".into(), expected_code: 200 };
    let mysql = HealthChecker::Mysql { user: Some("u".into()), pwd: None, cmd: Some("select 1".into()) };
    vec![
        Row::Instance(instance_key(i32::MIN, true), Some(Arc::new(full))),
        Row::Instance(instance_key(0, false), Some(Arc::new(bare))),
        Row::Instance(instance_key(i32::MAX, true), Some(Arc::new(Instance::default()))),
        Row::Service(service.clone(), Some(Arc::new(settings))),
        Row::Service(ServiceKey::new("", ""), Some(Arc::new(ServiceSettings::default()))),
        Row::Cluster(cluster_key("http"), cluster(http)),
        Row::Cluster(cluster_key("mysql"), cluster(mysql)),
        Row::Cluster(cluster_key("none"), cluster(HealthChecker::None)),
        Row::Cluster(cluster_key("tcp"), Some(Arc::new(ClusterSettings::default()))),
    ]
}

/// Returns one row for each kind of setting.
fn every_setting() -> Vec<Row> {
    let text = |name: &str| name.into();
    let user = User { password_hash: "$2a$10$x".into(), created: 3 };
    let switches = Switches { client_beat_interval: 7_000, ..Switches::default() };
    let label = |description| Setting::Namespace(Namespace { name: "n".into(), description, created: 1 });
    vec![
        setting_row(SettingKey::Switches, Setting::Switches(Box::new(switches))),
        setting_row(SettingKey::Namespace(text("dev")), label(Some("d".into()))),
        setting_row(SettingKey::Namespace(text("bare")), label(None)),
        setting_row(SettingKey::User(text("nacos")), Setting::User(user)),
        setting_row(SettingKey::Role { role: text("ROLE_ADMIN"), user: text("nacos") }, Setting::Role(4)),
        setting_row(
            SettingKey::Permission { role: text("r"), resource: text("dev:*:*"), action: text("rw") },
            Setting::Permission(300),
        ),
    ]
}

fn subscription(service: ServiceKey, [listed, to, source]: [&str; 3], [clusters, agent, app]: [&str; 3]) -> Row {
    let [listed, to] = [listed, to].map(|address| address.parse().unwrap());
    let subscriber = SubscriberKey { listed, to, clusters: clusters.into(), agent: agent.into() };
    let key = SubscriptionKey { service, subscriber: subscriber.into() };
    let one = Subscription { source: source.parse().unwrap(), app: app.into(), grouped_names: app.is_empty() };
    Row::Subscription(key, Some(one.into()))
}

fn subscriber(port: u16) -> Row {
    let to = format!("127.0.0.1:{port}");
    subscription(ServiceKey::new("public", "g@@s"), [&to, &to, "127.0.0.1"], ["", "Nacos-Java-Client:v1.4.8", ""])
}

/// Returns subscriptions with IPv4 and IPv6 addresses.
fn every_subscription() -> Vec<Row> {
    let service = ServiceKey::new("n\0s", "g@@s");
    vec![
        subscription(
            service.clone(),
            ["1.2.3.4:5", "6.7.8.9:65535", "6.7.8.9"],
            ["a,b\0", "Nacos-Go-Client:v1", "shop"],
        ),
        subscription(service, ["[fe80::1]:5", "[::1]:5", "::1"], ["", "", ""]),
    ]
}

/// Applies `rows` to a map, which serves as the model of a store.
fn apply(content: &mut Content, rows: &[Row]) {
    for row in rows {
        if row.is_removal() {
            content.remove(&row.key());
        } else {
            content.insert(row.key(), row.clone());
        }
    }
}

/// Appends `rows` to a store and applies them to its model.
fn write(store: &mut Store, content: &mut Content, rows: &[Row]) {
    store.append(rows).unwrap();
    apply(content, rows);
}

fn content_of(rows: &[Row]) -> Content {
    let mut content = Content::new();
    apply(&mut content, rows);
    content
}

/// Copies a data folder. The copy is what remains when the process is killed at this moment.
pub(super) fn image(from: &Path) -> TempDir {
    let to = tempfile::tempdir().unwrap();
    copy_dir(from, to.path());
    to
}

fn copy_dir(from: &Path, to: &Path) {
    fs::create_dir_all(to).unwrap();
    for entry in fs::read_dir(from).into_iter().flatten() {
        let entry = entry.unwrap();
        let target = to.join(entry.file_name());
        if entry.file_type().unwrap().is_dir() {
            copy_dir(&entry.path(), &target);
        } else if let Err(error) = fs::copy(entry.path(), target) {
            // The store may be removing this file at the same moment, because a compaction has replaced it.
            assert_eq!(error.kind(), std::io::ErrorKind::NotFound);
        }
    }
}

fn names_in(dir: &Path) -> Vec<String> {
    let mut names: Vec<String> =
        fs::read_dir(dir).unwrap().map(|entry| entry.unwrap().file_name().into_string().unwrap()).collect();
    names.sort();
    names
}

/// Returns the content of every file below `dir`, by path.
fn bytes_in(dir: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    let mut found = BTreeMap::new();
    for name in names_in(dir) {
        let path = dir.join(name);
        if path.is_dir() {
            found.extend(bytes_in(&path));
        } else {
            found.insert(path.clone(), fs::read(&path).unwrap());
        }
    }
    found
}

fn refuse_new(dir: &Path, is_refused: bool) {
    let path = dir.join("refuse-new");
    if is_refused { fs::write(path, "refused as asked").unwrap() } else { fs::remove_file(path).unwrap() }
}

/// Lets `change` work on the content of a file.
fn edit(path: &Path, change: impl FnOnce(&mut Vec<u8>)) {
    let mut bytes = fs::read(path).unwrap();
    change(&mut bytes);
    fs::write(path, bytes).unwrap();
}

fn cut_in_half(path: &Path) {
    edit(path, |bytes| bytes.truncate(bytes.len() / 2));
}

fn count(counter: &std::sync::atomic::AtomicU64) -> u64 {
    counter.load(Relaxed)
}
