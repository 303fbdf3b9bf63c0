//! Finds out which rows have to be written for commands that change configurations (`spec/config-service.md` 1 and 7,
//! `spec/config-service-2x.md` 1).

use std::collections::BTreeSet;
use std::sync::Arc;

use foldhash::HashMap;

use super::{Resolved, label};
use crate::error::{Refusal, Result};
use crate::model::Row;
use crate::model::command::Outcome;
use crate::model::configuration::value::{Value, ValueKey};
use crate::model::configuration::variant::MAX_VARIANTS;
use crate::model::configuration::{
    ChangeSet, Condition, Configuration, ConfigurationChange, Content, Draft, Key, NumberedPiece, Operation, Record,
    RecordKey, Revision, Signature, Terms, detail,
};
use crate::registry::{Configurations, Registry};

/// One command removes at most this many entries of the history, so that other commands don't wait long. All members
/// must use the same number.
const PRUNED_AT_ONCE: usize = 1_000;
/// This many change sets are kept. All members must use the same number.
const KEPT_CHANGE_SETS: usize = 1_000;
/// An outcome names at most this many outdated keys.
const MAX_OUTDATED: usize = 100;

/// The change that rows belong to.
#[derive(Clone, Copy)]
struct Act<'a> {
    by: &'a Signature,
    /// The number of all its entries in the history, if it is a change set.
    revision: Option<u64>,
}

impl Act<'_> {
    /// Returns the number of the entry that this change gets in the history of `key`.
    fn number(self, table: &Configurations, key: &Key) -> u64 {
        self.revision.unwrap_or_else(|| next_number(table, key, self.by))
    }
}

pub(super) fn resolve(registry: &Registry, change: &ConfigurationChange) -> Result<Resolved> {
    let table = registry.configurations();
    match change {
        ConfigurationChange::Store(pieces) => Resolved::rows(missing(table, pieces).map(piece_row).collect()),
        ConfigurationChange::Publish { pieces, drafts, condition, by } => {
            let (rows, taken) = publish(table, pieces, drafts, condition, Act { by, revision: None })?;
            unless_aborted(rows, taken, condition, Outcome::Done)
        }
        ConfigurationChange::Apply { pieces, drafts, condition, by, terms } => {
            apply(registry, pieces, drafts, condition, by, terms)
        }
        ConfigurationChange::Remove(keys, by) => {
            Resolved::rows(keys.iter().flat_map(|key| remove(table, key, Act { by, revision: None })).collect())
        }
        ConfigurationChange::StopBeta(key) => drop_record(table, RecordKey::Beta(key.clone())),
        ConfigurationChange::EndVariant(key, name, by) => {
            let old = table.text(key, Some(name));
            Resolved::rows(old.iter().flat_map(|old| end(key, old, next_number(table, key, by), by)).collect())
        }
        ConfigurationChange::Promote(key, name, condition, by) => promote(table, key, name, None, condition, by),
        ConfigurationChange::EndDoubt => drop_record(table, RecordKey::Doubt),
        ConfigurationChange::Prune { up_to, unused } => {
            removals(table.pruned(&table.oldest(*up_to, PRUNED_AT_ONCE), unused))
        }
        ConfigurationChange::Trim(entries) => removals(table.pruned(entries, &[])),
        ConfigurationChange::PutValue(key, value) => put_value(table, key, value),
        ConfigurationChange::ReplaceValue { key, value, previous } => {
            let records = [
                (RecordKey::Previous(key.clone()), previous.clone().map(Record::Previous)),
                (RecordKey::Value(key.clone()), value.clone().map(Record::Value)),
            ];
            let changed = records.into_iter().filter(|(key, record)| table.get(key) != *record);
            Resolved::rows(changed.map(|(key, record)| Row::Configuration(key, record)).collect())
        }
        ConfigurationChange::DropPrevious(all) => {
            let due =
                all.iter().filter(|(key, version)| table.previous(key).is_some_and(|one| one.version == *version));
            removals(due.map(|(key, _)| RecordKey::Previous(key.clone())).collect())
        }
        ConfigurationChange::PromoteAs(Draft { key, content }, by) => {
            promote(table, key, content.variant().unwrap_or_default(), Some(content), &Condition::Overwrite, by)
        }
        ConfigurationChange::Restore { drafts, by, terms } => restore(registry, drafts, by, terms),
        // The other commands bring their guards in the forms of format level 6.
        ConfigurationChange::SetValue { key, value, seen } if table.version_around(key) == *seen => {
            put_value(table, key, value)
        }
        ConfigurationChange::Checked(seen, change) if table.version_for(change.drafts()) == *seen => {
            resolve(registry, change)
        }
        ConfigurationChange::SetValue { .. } | ConfigurationChange::Checked(..) => {
            Err(Refusal::OutdatedValues.about(""))
        }
        ConfigurationChange::Guarded(seen, change) => {
            match change.keys().iter().find(|key| table.version(key) != *seen) {
                Some(key) => Err(Refusal::OutdatedPlan.about(&format!("{key} has changed"))),
                None => resolve(registry, change),
            }
        }
    }
}

fn put_value(table: &Configurations, key: &ValueKey, value: &Option<Arc<Value>>) -> Result<Resolved> {
    let key = RecordKey::Value(key.clone());
    match value.clone() {
        Some(value) => Resolved::rows(vec![Row::Configuration(key, Some(Record::Value(value)))]),
        None => drop_record(table, key),
    }
}

/// The texts get consecutive numbers in the history. The variants are stored first, so their readers never get the current
/// text.
fn restore(registry: &Registry, drafts: &[Draft], by: &Signature, terms: &Terms) -> Result<Resolved> {
    let table = registry.configurations();
    let mut all = Resolved::nothing();
    for (offset, draft) in drafts.iter().enumerate().rev() {
        let one = std::slice::from_ref(draft);
        if draft.content.variant().is_none() {
            let current = apply(registry, &[], one, &Condition::Overwrite, by, terms)?;
            all.steps.extend(current.steps);
            all.outcome = current.outcome;
        } else {
            let act = Act { by, revision: Some(next_number(table, &draft.key, by) + offset as u64) };
            let (rows, _) = publish(table, &[], one, &Condition::Overwrite, act)?;
            all.steps.extend(Resolved::rows(rows)?.steps);
        }
    }
    Ok(all)
}

fn removals(keys: Vec<RecordKey>) -> Result<Resolved> {
    Resolved::rows(keys.into_iter().map(|key| Row::Configuration(key, None)).collect())
}

/// Removes one record, if it exists.
fn drop_record(table: &Configurations, key: RecordKey) -> Result<Resolved> {
    Resolved::rows(removal(table, key).into_iter().collect())
}

fn removal(table: &Configurations, key: RecordKey) -> Option<Row> {
    table.get(&key).map(|_| Row::Configuration(key, None))
}

fn missing<'p>(table: &Configurations, pieces: &'p [NumberedPiece]) -> impl Iterator<Item = &'p NumberedPiece> {
    pieces.iter().filter(|(id, index, _)| table.get(&RecordKey::Piece(*id, *index)).is_none())
}

fn piece_row((id, index, piece): &NumberedPiece) -> Row {
    Row::Configuration(RecordKey::Piece(*id, *index), Some(Record::Piece(piece.clone())))
}

fn apply(
    registry: &Registry,
    pieces: &[NumberedPiece],
    drafts: &[Draft],
    condition: &Condition,
    by: &Signature,
    terms: &Terms,
) -> Result<Resolved> {
    let table = registry.configurations();
    let settings = registry.settings();
    let outdated = terms.guards.iter().filter(|(key, seen)| table.version(key) != *seen);
    let outdated: Vec<Key> = outdated.map(|(key, _)| key.clone()).take(MAX_OUTDATED).collect();
    if !outdated.is_empty() {
        return Ok(Resolved { outcome: Ok(Outcome::Outdated(outdated)), ..Resolved::nothing() });
    }
    let keys = drafts.iter().map(|draft| &draft.key).chain(&terms.removals);
    let revision = keys.map(|key| next_number(table, key, by)).max().unwrap_or(by.time_us);
    let act = Act { by, revision: Some(revision) };
    let (mut rows, taken) = publish(table, pieces, drafts, condition, act)?;
    rows.extend(terms.removals.iter().flat_map(|key| remove(table, key, act)));
    let set = describe(&rows, by, revision, terms);
    let mut outcome = Outcome::Done;
    if set.size() > 0 {
        let earlier = table.change_sets();
        let number = earlier.first().map_or(1, |(last, _)| last.saturating_add(1));
        let old = earlier.iter().skip(KEPT_CHANGE_SETS - 1);
        rows.extend(old.map(|(number, _)| Row::Configuration(RecordKey::ChangeSet(*number), None)));
        rows.push(Row::Configuration(RecordKey::ChangeSet(number), Some(Record::ChangeSet(Arc::new(set)))));
        outcome = Outcome::Applied(number);
    }
    let labels = terms.labels.iter().filter(|(id, _)| settings.namespace(id).is_none());
    rows.extend(labels.zip(settings.next_number()..).map(|((id, text), created)| label::row(id, text, created)));
    unless_aborted(rows, taken, condition, outcome)
}

/// Returns the change set that consists of `rows`.
fn describe(rows: &[Row], by: &Signature, revision: u64, Terms { message, undoes, .. }: &Terms) -> ChangeSet {
    let mut namespaces = BTreeSet::new();
    let mut created = 0;
    let mut updated = 0;
    let mut removed = 0;
    for row in rows {
        let Row::Configuration(RecordKey::History(key, _), Some(Record::History(entry))) = row else { continue };
        if entry.content.variant().is_some() {
            continue;
        }
        namespaces.insert(key.namespace());
        match entry.operation {
            Operation::Create => created += 1,
            Operation::Update => updated += 1,
            Operation::Remove => removed += 1,
        }
    }
    let namespaces = namespaces.into_iter().map(str::to_owned).collect();
    ChangeSet {
        by: by.clone(),
        message: message.clone(),
        undoes: *undoes,
        namespaces,
        revision,
        created,
        updated,
        removed,
    }
}

fn unless_aborted(rows: Vec<Row>, taken: Vec<Key>, condition: &Condition, outcome: Outcome) -> Result<Resolved> {
    let rows = if *condition == Condition::Abort && !taken.is_empty() { Vec::new() } else { rows };
    let outcome = if taken.is_empty() { outcome } else { Outcome::Taken(taken) };
    Ok(Resolved { outcome: Ok(outcome), ..Resolved::rows(rows)? })
}

/// Returns the rows that publish `drafts`, and the keys that the condition leaves alone.
fn publish(
    table: &Configurations,
    pieces: &[NumberedPiece],
    drafts: &[Draft],
    condition: &Condition,
    act: Act<'_>,
) -> Result<(Vec<Row>, Vec<Key>)> {
    let mut carried: HashMap<_, Vec<Row>> = HashMap::default();
    for piece in missing(table, pieces) {
        carried.entry(piece.0).or_default().push(piece_row(piece));
    }
    let mut rows = Vec::new();
    let mut taken = Vec::new();
    let mut counts = HashMap::default();
    for draft in drafts {
        let old = table.text(&draft.key, draft.content.variant());
        if old.is_none() && draft.content.variant().is_some() && table.variants(&draft.key).len() >= MAX_VARIANTS {
            return Err(Refusal::TooManyVariants.about(&MAX_VARIANTS.to_string()));
        }
        match (&old, condition) {
            (Some(old), Condition::Md5(md5)) if !old.content.text.md5.is(md5) => {
                return Err(Refusal::Conflict.about(""));
            }
            (Some(_), Condition::Skip | Condition::Abort) => {
                taken.push(draft.key.clone());
                continue;
            }
            (None, _) | (Some(_), Condition::Overwrite | Condition::Md5(_)) => {}
        }
        let content = content_of(table, draft, old.as_deref());
        let text = &draft.content.text;
        if act.revision.is_some() && table.has_intact(&draft.key, &content) {
            continue;
        }
        let new_pieces = carried.remove(&text.id).unwrap_or_default();
        let count = *counts.entry(text.id).or_insert_with(|| table.pieces(&text.id).len() + new_pieces.len());
        if count != text.piece_count() {
            return Err(Refusal::MissingPiece.about(""));
        }
        rows.extend(new_pieces);
        rows.extend(pointers(&draft.key, content, old.as_deref(), act.number(table, &draft.key), act.by));
    }
    Ok((rows, taken))
}

/// Returns what a draft makes of the configuration `old`.
fn content_of(table: &Configurations, draft: &Draft, old: Option<&Configuration>) -> Content {
    let kept = old.iter().flat_map(|old| old.content.details.iter());
    let is_kept = |name: &str| [detail::APP, detail::TAGS].contains(&name) && draft.content.detail(name).is_none();
    let mut kept = kept.filter(|(name, _)| is_kept(name)).peekable();
    let given = &draft.content.details;
    let details = if kept.peek().is_none() && given.iter().all(|(_, value)| !value.is_empty()) {
        given.clone()
    } else {
        kept.chain(given.iter()).filter(|(_, value)| !value.is_empty()).collect()
    };
    Content { details, kind: table.kind_under(&draft.key, draft.content.kind, given), ..draft.content }
}

/// Returns the rows that publish `content` in place of `old`. The entry in the history gets this `number`.
fn pointers(key: &Key, content: Content, old: Option<&Configuration>, number: u64, by: &Signature) -> Vec<Row> {
    let created = old.map_or(by, |old| &old.created).clone();
    let new = Arc::new(Configuration { content, created, modified: by.clone() });
    let (operation, noted) = old.map_or((Operation::Create, &*new), |old| (Operation::Update, old));
    let revision = new.content.has_history().then(|| revision(key, number, operation, noted, by));
    let variant = new.content.variant();
    let text =
        Row::Configuration(RecordKey::of_text(key.clone(), variant), Some(Record::of_text(new.clone(), variant)));
    revision.into_iter().chain([text]).collect()
}

/// Returns the rows that remove one text of a key. The entry in the history gets this `number`.
fn end(key: &Key, old: &Configuration, number: u64, by: &Signature) -> Vec<Row> {
    let text = RecordKey::of_text(key.clone(), old.content.variant());
    vec![revision(key, number, Operation::Remove, old, by), Row::Configuration(text, None)]
}

/// Returns the rows that remove all texts of a key. The variants go last, so their readers never get the current text.
fn remove(table: &Configurations, key: &Key, act: Act<'_>) -> Vec<Row> {
    let first = act.number(table, key);
    let mut rows = table.current(key).map(|old| end(key, &old, first, act.by)).unwrap_or_default();
    for (old, number) in table.variants(key).iter().rev().zip(first + 1..) {
        if old.content.has_history() {
            rows.extend(end(key, old, number, act.by));
        } else {
            rows.extend(removal(table, RecordKey::Beta(key.clone())));
        }
    }
    rows
}

/// The current text is replaced before the variant goes, so the readers of the variant never get the older text.
/// If there is an `updated` content, that is published in place of the variant's own.
fn promote(
    table: &Configurations,
    key: &Key,
    name: &str,
    updated: Option<&Content>,
    condition: &Condition,
    by: &Signature,
) -> Result<Resolved> {
    let variant = table.text(key, Some(name)).ok_or_else(|| Refusal::UnknownVariant.about(name))?;
    if matches!(condition, Condition::Md5(md5) if !variant.content.text.md5.is(md5)) {
        return Err(Refusal::Conflict.about(""));
    }
    if !table.is_complete(&variant.content.text) {
        return Err(Refusal::MissingPiece.about(""));
    }
    let old = table.current(key);
    let content = updated.unwrap_or(&variant.content).promoted(old.as_ref().map(|old| &old.content));
    let number = next_number(table, key, by);
    let mut rows = pointers(key, content, old.as_deref(), number, by);
    rows.extend(end(key, &variant, number + 1, by));
    Resolved::rows(rows)
}

/// The clocks of the members differ a little, but the history must keep the order of the log.
fn next_number(table: &Configurations, key: &Key, by: &Signature) -> u64 {
    table.last_number(key).map_or(by.time_us, |last| by.time_us.max(last + 1))
}

fn revision(key: &Key, number: u64, operation: Operation, noted: &Configuration, by: &Signature) -> Row {
    let revision = Revision { operation, content: noted.content.clone(), by: by.clone() };
    Row::Configuration(RecordKey::History(key.clone(), number), Some(Record::History(Arc::new(revision))))
}
