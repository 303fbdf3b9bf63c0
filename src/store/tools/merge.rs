//! Decides what `nacre store import --merge` writes on top of the imported rows, and what it tells the operator.
//!
//! An imported row replaces the stored one with the same key. For a text, that counts as a publication: the replaced
//! text gets an entry in the history of its key, from which it can be rolled back. This includes a variant, whose
//! entry keeps its rule, so that a rollback makes it a variant again.

use std::net::Ipv4Addr;
use std::sync::Arc;

use super::reading::Rows;
use crate::error::one_line;
use crate::model::configuration::{Configuration, Key, Operation, Record, RecordKey, Revision, Signature};
use crate::model::settings::SettingKey;
use crate::model::{Row, RowKey, ServiceKey};

/// The history shows this user for the changes of a merge.
const AUTHOR: &str = "nacre store import";

/// Prepares `incoming` for a merge into `stored` at the time `now_us`. Returns one line for each change that an operator
/// must know of.
pub(super) fn prepare(stored: &Rows, incoming: &mut Rows, now_us: u64) -> Vec<String> {
    // Two stores give the same numbers to different change sets. The entries of their keys come along in the history.
    incoming.0.retain(|key, _| !matches!(key, RowKey::Configuration(RecordKey::ChangeSet(_))));
    incoming.0.retain(|key, row| stored.0.get(key).is_none_or(|old| is_change(old, row)));
    let lines = incoming.0.keys().filter_map(|key| describe(stored, key)).map(|line| one_line(&line)).collect();
    let by = Signature { time_us: now_us, user: Some(AUTHOR.into()), address: Ipv4Addr::LOCALHOST.into() };
    let texts: Vec<Row> = incoming.0.values().filter(|row| text_of(row).is_some()).cloned().collect();
    // In this order, the entry of a variant precedes that of the current text of its key.
    for row in texts.iter().rev() {
        publish(stored, incoming, row, &by);
    }
    lines
}

/// Whether `new` is written in place of `old`.
fn is_change(old: &Row, new: &Row) -> bool {
    match (old, new, text_of(old).zip(text_of(new))) {
        (.., Some(((_, old), (_, new)))) => old.content != new.content,
        // The later doubt covers more changes.
        (Row::Configuration(_, Some(Record::Doubt(old))), Row::Configuration(_, Some(Record::Doubt(new))), _) => {
            old < new
        }
        // Equal ephemeral instances may differ in their versions.
        _ => old != new || matches!(new, Row::Instance(key, _) if key.ephemeral),
    }
}

/// Returns the current text or the variant that `row` points at.
fn text_of(row: &Row) -> Option<(&Key, &Configuration)> {
    let Row::Configuration(key, Some(record)) = row else { return None };
    Some((key.text()?.0, record.text()?))
}

/// Returns the number of the newest entry in the history of `key`.
fn last_number(rows: &Rows, key: &Key) -> Option<u64> {
    let entry = |number| RowKey::Configuration(RecordKey::History(key.clone(), number));
    let (RowKey::Configuration(RecordKey::History(_, number)), _) =
        rows.0.range(entry(0)..=entry(u64::MAX)).next_back()?
    else {
        return None;
    };
    Some(*number)
}

/// Adds the entry of the history for an imported text that replaces a stored one or follows its removal.
fn publish(stored: &Rows, incoming: &mut Rows, row: &Row, by: &Signature) {
    let Some((key, new)) = text_of(row) else { return };
    let variant = new.content.variant();
    let (operation, noted) = match stored.0.get(&row.key()).and_then(text_of) {
        Some((_, old)) => (Operation::Update, old),
        None if variant.is_none() && last_number(stored, key).is_some() => (Operation::Create, new),
        None => return,
    };
    let last = last_number(stored, key).max(last_number(incoming, key));
    let number = last.map_or(by.time_us, |last| by.time_us.max(last.saturating_add(1)));
    let revision = Arc::new(Revision { operation, content: noted.content.clone(), by: by.clone() });
    incoming.apply(Row::Configuration(RecordKey::History(key.clone(), number), Some(Record::History(revision))));
    let new = Arc::new(Configuration { modified: by.clone(), ..new.clone() });
    incoming.apply(Row::Configuration(RecordKey::of_text(key.clone(), variant), Some(Record::of_text(new, variant))));
}

/// Describes the change of the row with this key. A replaced row is named unless clients renew it by themselves. An added
/// row is named if it gives rights or hides a text, or if the store shows that somebody has removed it.
fn describe(stored: &Rows, key: &RowKey) -> Option<String> {
    let service = |key: &ServiceKey| format!("{}/{}", key.namespace, key.name);
    let (name, is_addition_named) = match key {
        RowKey::Configuration(RecordKey::Current(key)) => {
            (format!("configuration {key}"), last_number(stored, key).is_some())
        }
        RowKey::Configuration(RecordKey::Beta(key)) => (format!("beta text of {key}"), true),
        RowKey::Configuration(RecordKey::Variant(key, name)) => (format!("variant {name} of {key}"), true),
        RowKey::Setting(SettingKey::User(name)) => (format!("user {name}, with the password in the backup"), true),
        RowKey::Setting(SettingKey::Role { role, user }) => (format!("role {role} of {user}"), true),
        RowKey::Setting(SettingKey::Permission { role, resource, action }) => {
            (format!("permission {action} of {role} for {resource}"), true)
        }
        RowKey::Setting(SettingKey::Namespace(id)) => (format!("namespace {id}"), false),
        RowKey::Setting(SettingKey::Switches) => ("switches".to_owned(), false),
        RowKey::Service(key) => (format!("settings of the service {}", service(key)), false),
        RowKey::Cluster(key) => (format!("settings of the cluster {} of {}", key.name, service(&key.service)), false),
        RowKey::Instance(key) if !key.ephemeral => {
            (format!("persistent instance {}:{} of {}", key.ip, key.port, service(&key.service)), false)
        }
        RowKey::Instance(_)
        | RowKey::Subscription(_)
        | RowKey::Setting(SettingKey::RaftPosition)
        | RowKey::Configuration(RecordKey::Piece(..) | RecordKey::History(..) | RecordKey::Doubt)
        | RowKey::Configuration(RecordKey::ChangeSet(_)) => return None,
    };
    if stored.0.contains_key(key) {
        Some(format!("replaced the {name}"))
    } else {
        is_addition_named.then(|| format!("brought back the {name}"))
    }
}
