//! Takes a row of every kind along every way that rows go.

use super::*;
use crate::model::account::PasswordHash;
use crate::model::account::grantee::Grantee;
use crate::model::configuration::value::{Body, MAX_VALUE_BYTES, Value, ValueKey};
use crate::model::configuration::{
    ChangeSet, Configuration, Content, Key, Kind, Operation, Record, RecordKey, Revision, Signature, Text,
};
use crate::model::fixtures::{namespace_row, role_row, setting_row, user_row};
use crate::model::kind::RowKind;
use crate::model::maintenance::{Endpoint, Maintenance, MaintenanceKey};
use crate::model::restart::MAX_DOWNTIME_MS;
use crate::model::settings::{Setting, SettingKey};
use crate::model::subscription::{SubscriberKey, Subscription, SubscriptionKey};
use crate::model::{ClusterKey, Row};
use crate::store::tools::{self, Job};
use crate::store::{Store, codec};

fn example(kind: RowKind) -> Row {
    let (text, pieces) = Text::pack("a: 1");
    let by = Signature { time_us: 5, user: Some("u".into()), address: [127, 0, 0, 1].into() };
    let content = Content { text, kind: Kind::Yaml, details: [("desc", "d")].into_iter().collect() };
    let current = Arc::new(Configuration { content: content.clone(), created: by.clone(), modified: by.clone() });
    let (name, record) = (Key::new("", "g", "d").unwrap(), |key, value| Row::Configuration(key, Some(value)));
    match kind {
        RowKind::Configurations => record(RecordKey::Current(name), Record::Current(current)),
        RowKind::BetaTexts => record(RecordKey::Beta(name), Record::Beta(current)),
        RowKind::Variants => {
            let content = Content { details: [("grayName", "tag_a")].into_iter().collect(), ..content };
            let variant = Arc::new(Configuration { content, created: by.clone(), modified: by });
            record(RecordKey::Variant(name, "tag_a".into()), Record::Variant(variant))
        }
        RowKind::Revisions => {
            let revision = Revision { operation: Operation::Create, content, by };
            record(RecordKey::History(name, 5), Record::History(Arc::new(revision)))
        }
        RowKind::TextPieces => record(RecordKey::Piece(text.id, 0), Record::Piece(pieces[0].2.clone())),
        RowKind::Doubt => record(RecordKey::Doubt, Record::Doubt(6)),
        RowKind::ChangeSets => {
            let (message, namespaces) = ("m".into(), vec!["public".into()]);
            let set =
                ChangeSet { by, message, undoes: Some(1), namespaces, revision: 5, created: 1, updated: 0, removed: 0 };
            record(RecordKey::ChangeSet(2), Record::ChangeSet(Arc::new(set)))
        }
        RowKind::Values => {
            let body = Body::Plain("v".repeat(MAX_VALUE_BYTES).into());
            let value = Value { body, version: 7, created: by.clone(), modified: by };
            record(RecordKey::Value(ValueKey::new("dev", "host")), Record::Value(Arc::new(value)))
        }
        RowKind::PreviousTexts => {
            let body = Body::Plain("p".repeat(MAX_VALUE_BYTES).into());
            let value = Value { body, version: 8, created: by.clone(), modified: by };
            record(RecordKey::Previous(ValueKey::new("dev", "host")), Record::Previous(Arc::new(value)))
        }
        RowKind::EphemeralInstances => Row::Instance(key(1, true), Some(Arc::default())),
        RowKind::PersistentInstances => Row::Instance(key(2, false), Some(Arc::default())),
        RowKind::Services => Row::Service(service(), Some(Arc::default())),
        RowKind::Clusters => Row::Cluster(ClusterKey { service: service(), name: "c".into() }, Some(Arc::default())),
        RowKind::Switches => setting_row(SettingKey::Switches, Setting::Switches(Box::default())),
        RowKind::Namespaces => namespace_row("dev", "n"),
        RowKind::Users => user_row("u", "h", 2),
        RowKind::Roles => role_row("u", 3),
        RowKind::Permissions => {
            let key = SettingKey::Permission { role: "r".into(), resource: "dev:*:*".into(), action: "r".into() };
            setting_row(key, Setting::Permission(4))
        }
        RowKind::Grantees => {
            let grantee = Grantee { hash: PasswordHash("h".into()), unconfirmed: ["r".to_owned()].into() };
            setting_row(SettingKey::Grantee("u".into()), Setting::Grantee(grantee))
        }
        RowKind::RaftPosition => setting_row(SettingKey::RaftPosition, Setting::RaftPosition("{}".into())),
        RowKind::Subscriptions => {
            let to = "127.0.0.1:5".parse().unwrap();
            let subscriber = Arc::new(SubscriberKey { listed: to, to, clusters: "".into(), agent: "a".into() });
            let value = Subscription { source: to.ip(), app: "shop".into(), grouped_names: true };
            Row::Subscription(SubscriptionKey { service: service(), subscriber }, Some(Arc::new(value)))
        }
        RowKind::Maintenances => {
            let key = MaintenanceKey { service: service(), endpoint: Endpoint::new("10.9.9.9", None) };
            Row::Maintenance(key, Some(Arc::new(Maintenance { by, reason: "r".into(), ports: vec![80] })))
        }
    }
}

fn restart(dir: &Path) -> (Store, Registry) {
    let registry = Registry::default();
    let mut apply = |rows: Vec<Row>| rows.into_iter().for_each(|row| drop(registry.apply(row, 0, false)));
    let (mut store, _) = Store::open(StoreOptions::new(dir), 1, &mut apply, &|_| {}).unwrap();
    store.start_generation(&mut registry.rows()).unwrap();
    (store, registry)
}

fn rows_of(registry: &Registry) -> Vec<Row> {
    let mut rows: Vec<Row> = registry.rows().collect();
    assert_eq!(rows.len(), registry.row_count());
    rows.sort_by_key(RowKind::of);
    rows
}

#[tokio::test]
async fn every_kind_of_row_survives_restart_compaction_export_import_and_snapshot() {
    let dirs = Dirs::new();
    let all: Vec<Row> = RowKind::ALL.iter().copied().map(example).collect();
    assert_eq!(all.iter().map(RowKind::of).collect::<Vec<_>>(), RowKind::ALL);
    restart(&dirs.of(1)).0.append(&all).unwrap();
    let (mut store, registry) = restart(&dirs.of(1));
    assert_eq!(rows_of(&registry), all, "restart");

    assert!(store.compact(&mut registry.rows()).unwrap());
    until("the end of the compaction", || {
        store.tick(1, || 0).unwrap();
        store.stats().compactions.load(Ordering::Relaxed) == 1
    })
    .await;
    drop(store);
    assert_eq!(rows_of(&restart(&dirs.of(1)).1), all, "compaction");

    let job = |number| Job { dir: dirs.of(number), progress: &|_, _, _| {} };
    tools::export(&job(1), Some(&dirs.of(2)), false).unwrap();
    tools::import(&job(3), Some(&dirs.of(2)), false, MAX_DOWNTIME_MS).unwrap();
    assert_eq!(rows_of(&restart(&dirs.of(3)).1), all, "export and import");

    let (agreed, own): (Vec<Row>, Vec<Row>) = all.into_iter().partition(|row| RowKind::of(row).is_agreed());
    let install = |registry: &Registry, rows| {
        commit::direct::carry_out(registry, Command::Install(rows), <_>::default(), 0).outcome.unwrap();
        rows_of(registry)
    };
    let snapshot = codec::unpack(&codec::pack(&registry.agreed_rows()).unwrap()).unwrap();
    assert_eq!(install(&Registry::default(), snapshot), agreed, "a snapshot brings the agreed rows");
    let keeps_users = |row: &&Row| matches!(RowKind::of(row), RowKind::Users | RowKind::Roles | RowKind::Permissions);
    let accounts: Vec<Row> = agreed.iter().filter(keeps_users).cloned().collect();
    let mut left = [accounts.clone(), own.clone()].concat();
    left.sort_by_key(RowKind::of);
    assert_eq!(install(&registry, accounts), left, "a snapshot removes the agreed rows that it lacks");
    left.retain(|row| own.contains(row) && RowKind::of(row) != RowKind::Subscriptions);
    assert_eq!(install(&registry, Vec::new()), left, "the stored subscriptions end with the accounts");
}
