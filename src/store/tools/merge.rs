//! Decides what `nacre store import --merge` writes on top of the imported rows, and what it tells the operator.
//!
//! An imported row replaces the stored one with the same key. For a text, that counts as a publication: the replaced
//! text gets an entry in the history of its key, from which it can be rolled back. This includes a variant, whose
//! entry keeps its rule, so that a rollback makes it a variant again. A merge only adds the values that are
//! missing, because an old password would reach all applications unchecked. It names those that it has kept.
//!
//! The ephemeral instances of an old backup are skipped. The next start only knows the downtime of the store, so it would
//! offer them although their clients are gone. They would also bring back drains that have ended.

use std::collections::{BTreeMap, HashMap};
use std::net::Ipv4Addr;
use std::sync::Arc;

use super::index::Index;
use super::reading::Rows;
use crate::error::one_line;
use crate::model::configuration::value::{SHARED, ValueKey};
use crate::model::configuration::{Configuration, Key, Operation, Record, RecordKey, Revision, Signature};
use crate::model::kind::RowKind;
use crate::model::plural::counted;
use crate::model::settings::{Setting, SettingKey};
use crate::model::{Row, RowKey, ServiceKey};

/// The history shows this user for the changes of a merge.
const AUTHOR: &str = "nacre store import";

/// The number of the newest entry in the history of each key.
#[derive(Default)]
struct LastNumbers(HashMap<Key, u64>);

impl LastNumbers {
    fn note(&mut self, row: &Row) {
        if let Row::Configuration(RecordKey::History(key, number), _) = row {
            let last = self.0.entry(key.clone()).or_default();
            *last = (*last).max(*number);
        }
    }
}

/// A merge that is under way.
pub(super) struct Merge<'a> {
    stored: &'a Index,
    /// When a node last ran on the store in Unix ms, and its `nacre.restore.max-downtime-ms`.
    alive_ms: Option<u64>,
    max_downtime_ms: u64,
    skipped: u64,
    stored_numbers: LastNumbers,
    new_numbers: LastNumbers,
    /// The rows that point at changed texts. They wait until the whole history is known.
    texts: Rows,
    lines: BTreeMap<RowKey, String>,
}

impl<'a> Merge<'a> {
    pub(super) fn new(stored: &'a Index, alive_ms: Option<u64>, max_downtime_ms: u64) -> Self {
        let (mut stored_numbers, new_numbers) = (LastNumbers::default(), LastNumbers::default());
        stored.rows().for_each(|row| stored_numbers.note(&row));
        Self {
            stored,
            alive_ms,
            max_downtime_ms,
            skipped: 0,
            stored_numbers,
            new_numbers,
            texts: Rows::default(),
            lines: BTreeMap::new(),
        }
    }

    /// Whether `row` is left out, so that it doesn't count as imported. Its node last ran at `backup_ms`.
    pub(super) fn skips(&mut self, row: &Row, backup_ms: Option<u64>) -> bool {
        if let Row::Configuration(RecordKey::Value(name), Some(Record::Value(theirs))) = row
            && let Some(Row::Configuration(_, Some(Record::Value(own)))) = self.stored.get(&row.key())
        {
            if own.body != theirs.body {
                self.lines.insert(row.key(), format!("kept the value {name}, of which the backup has another version"));
            }
            return true;
        }
        // An undo must bring back what this store has had.
        if RowKind::of(row) == RowKind::PreviousTexts {
            return true;
        }
        let age_ms = self.alive_ms.zip(backup_ms).map(|(store_ms, backup_ms)| store_ms.saturating_sub(backup_ms));
        let is_skipped = age_ms > Some(self.max_downtime_ms) && RowKind::of(row) == RowKind::EphemeralInstances;
        self.skipped += u64::from(is_skipped);
        is_skipped
    }

    /// Takes note of an imported row, and returns whether it is written as it is.
    pub(super) fn lets_pass(&mut self, row: &Row) -> bool {
        let key = row.key();
        // Two stores give the same numbers to different change sets. The entries of their keys come along in the history.
        if matches!(key, RowKey::Configuration(RecordKey::ChangeSet(_)))
            || self.stored.has_same(row)
            || self.stored.get(&key).is_some_and(|old| !is_change(&old, row))
        {
            return false;
        }
        if let Some(line) = describe(self, &key) {
            self.lines.insert(key, one_line(&line));
        }
        self.new_numbers.note(row);
        if text_of(row).is_some() {
            self.texts.apply(row.clone());
            return false;
        }
        true
    }

    /// Returns the rows that remain to be written at the time `now_us`, and one line for each change that an operator
    /// must know of.
    pub(super) fn finish(mut self, now_us: u64) -> (Vec<Row>, Vec<String>) {
        let by = Signature { time_us: now_us, user: Some(AUTHOR.into()), address: Ipv4Addr::LOCALHOST.into() };
        let mut rows = Vec::new();
        // In this order, the entry of a variant precedes that of the current text of its key.
        for row in std::mem::take(&mut self.texts).0.into_values().rev() {
            match self.publish(&row, &by) {
                Some(published) => rows.extend(published),
                None => rows.push(row),
            }
        }
        if self.stored.has(&RowKey::Setting(SettingKey::RaftPosition)) {
            // The imported position may belong to another Raft log. Without a valid position, a member takes the agreed
            // data from its own log at its next start.
            rows.push(Row::Setting(SettingKey::RaftPosition, Some(Arc::new(Setting::RaftPosition("merged".into())))));
        }
        let mut lines: Vec<_> = self.lines.into_values().collect();
        if self.skipped > 0 {
            lines.push(format!(
                "skipped {}, because the backup is over {} ms older than the store (nacre.restore.max-downtime-ms)",
                counted(self.skipped, "ephemeral instance"),
                self.max_downtime_ms
            ));
        }
        (rows, lines)
    }

    /// Returns the entry of the history and the new row, if an imported text replaces a stored one or follows its removal.
    fn publish(&mut self, row: &Row, by: &Signature) -> Option<[Row; 2]> {
        let ((key, new), old) = (text_of(row)?, self.stored.get(&row.key()));
        let variant = new.content.variant();
        let (operation, noted) = match old.as_ref().and_then(text_of) {
            Some((_, old)) => (Operation::Update, old),
            None if variant.is_none() && self.stored_numbers.0.contains_key(key) => (Operation::Create, new),
            None => return None,
        };
        let last = self.stored_numbers.0.get(key).max(self.new_numbers.0.get(key));
        let number = last.map_or(by.time_us, |last| by.time_us.max(last.saturating_add(1)));
        let revision = Arc::new(Revision { operation, content: noted.content.clone(), by: by.clone() });
        let entry = Row::Configuration(RecordKey::History(key.clone(), number), Some(Record::History(revision)));
        self.new_numbers.note(&entry);
        let new = Arc::new(Configuration { modified: by.clone(), ..new.clone() });
        Some([entry, Row::Configuration(RecordKey::of_text(key.clone(), variant), Some(Record::of_text(new, variant)))])
    }
}

/// Whether `new` is written in place of `old`.
fn is_change(old: &Row, new: &Row) -> bool {
    match (old, new, text_of(old).zip(text_of(new))) {
        (.., Some(((_, old), (_, new)))) => old.content != new.content,
        // The later doubt covers more changes.
        (Row::Configuration(_, Some(Record::Doubt(old))), Row::Configuration(_, Some(Record::Doubt(new))), _) => {
            old < new
        }
        _ => old != new,
    }
}

/// Returns the current text or the variant that `row` points at.
fn text_of(row: &Row) -> Option<(&Key, &Configuration)> {
    let Row::Configuration(key, Some(record)) = row else { return None };
    Some((key.text()?.0, record.text()?))
}

/// Describes the change of the row with this key. A replaced row is named unless clients renew it by themselves. An added
/// row is named if it gives rights or hides a text, or if the store shows that somebody has removed it. `drains` names
/// the maintenances.
fn describe(merge: &Merge<'_>, key: &RowKey) -> Option<String> {
    let service = |key: &ServiceKey| format!("{}/{}", key.namespace, key.name);
    let (name, is_addition_named) = match key {
        RowKey::Configuration(RecordKey::Current(key)) => {
            (format!("configuration {key}"), merge.stored_numbers.0.contains_key(key))
        }
        RowKey::Configuration(RecordKey::Beta(key)) => (format!("beta text of {key}"), true),
        RowKey::Configuration(RecordKey::Variant(key, name)) => (format!("variant {name} of {key}"), true),
        RowKey::Configuration(RecordKey::Value(key)) => {
            let shared = RowKey::Configuration(RecordKey::Value(ValueKey::new(SHARED, key.name())));
            let effect =
                if merge.stored.has(&shared) { ", which applications get in place of the shared one" } else { "" };
            (format!("value {key}{effect}"), true)
        }
        RowKey::Setting(SettingKey::User(name)) => (format!("user {name}, with the password in the backup"), true),
        RowKey::Setting(SettingKey::Role { role, user }) => (format!("role {role} of {user}"), true),
        RowKey::Setting(SettingKey::Permission { role, resource, action }) => {
            (format!("permission {action} of {role} for {resource}"), true)
        }
        RowKey::Setting(SettingKey::Grantee(user)) => (format!("unconfirmed roles of {user}, as in the backup"), false),
        RowKey::Setting(SettingKey::Namespace(id)) => (format!("namespace {id}"), false),
        RowKey::Setting(SettingKey::Switches) => ("switches".to_owned(), false),
        RowKey::Service(key) => (format!("settings of the service {}", service(key)), false),
        RowKey::Cluster(key) => (format!("settings of the cluster {} of {}", key.name, service(&key.service)), false),
        RowKey::Instance(key) if !key.ephemeral => {
            (format!("persistent instance {}:{} of {}", key.ip, key.port, service(&key.service)), false)
        }
        RowKey::Instance(_)
        | RowKey::Maintenance(_)
        | RowKey::Subscription(_)
        | RowKey::Setting(SettingKey::RaftPosition)
        | RowKey::Configuration(RecordKey::Piece(..) | RecordKey::History(..) | RecordKey::Doubt)
        | RowKey::Configuration(RecordKey::ChangeSet(_) | RecordKey::Previous(_)) => return None,
    };
    if merge.stored.has(key) {
        Some(format!("replaced the {name}"))
    } else {
        is_addition_named.then(|| format!("brought back the {name}"))
    }
}
