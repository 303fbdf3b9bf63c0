//! Finds out which rows have to be written for commands that change configurations (`spec/config-service.md` 1 and 7,
//! `spec/config-service-2x.md` 1).

use std::collections::HashMap;
use std::sync::Arc;

use super::Resolved;
use crate::error::{Refusal, Result};
use crate::model::Row;
use crate::model::command::Outcome;
use crate::model::configuration::{
    Condition, Configuration, ConfigurationChange, Content, Draft, Key, NumberedPiece, Operation, Record, RecordKey,
    Revision, Signature, detail,
};
use crate::registry::Configurations;

/// One command removes at most this many entries of the history, so that other commands don't wait long. All members
/// must use the same number.
const PRUNED_AT_ONCE: usize = 1_000;

pub(super) fn resolve(table: &Configurations, change: &ConfigurationChange) -> Result<Resolved> {
    match change {
        ConfigurationChange::Store(pieces) => Resolved::rows(missing(table, pieces).map(piece_row).collect()),
        ConfigurationChange::Publish { pieces, drafts, condition, by } => publish(table, pieces, drafts, condition, by),
        ConfigurationChange::Remove(keys, by) => {
            Resolved::rows(keys.iter().flat_map(|key| remove(table, key, by)).collect())
        }
        ConfigurationChange::StopBeta(key) => drop_record(table, RecordKey::Beta(key.clone())),
        ConfigurationChange::EndDoubt => drop_record(table, RecordKey::Doubt),
        ConfigurationChange::Prune { up_to, unused } => {
            removals(table.pruned(&table.oldest(*up_to, PRUNED_AT_ONCE), unused))
        }
        ConfigurationChange::Trim(entries) => removals(table.pruned(entries, &[])),
    }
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

fn publish(
    table: &Configurations,
    pieces: &[NumberedPiece],
    drafts: &[Draft],
    condition: &Condition,
    by: &Signature,
) -> Result<Resolved> {
    let mut carried: HashMap<_, Vec<Row>> = HashMap::new();
    for piece in missing(table, pieces) {
        carried.entry(piece.0).or_default().push(piece_row(piece));
    }
    let (mut rows, mut taken, mut counts) = (Vec::new(), Vec::new(), HashMap::new());
    for draft in drafts {
        let old = if draft.is_beta() { table.beta(&draft.key) } else { table.current(&draft.key) };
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
        let text = &draft.content.text;
        let new_pieces = carried.remove(&text.id).unwrap_or_default();
        let count = *counts.entry(text.id).or_insert_with(|| table.pieces(&text.id).len() + new_pieces.len());
        if count != text.piece_count() {
            return Err(Refusal::MissingPiece.about(""));
        }
        rows.extend(new_pieces);
        rows.extend(pointers(table, draft, old.as_deref(), by));
    }
    if taken.is_empty() {
        return Resolved::rows(rows);
    }
    let rows = if *condition == Condition::Abort { Vec::new() } else { rows };
    Ok(Resolved { outcome: Ok(Outcome::Taken(taken)), ..Resolved::rows(rows)? })
}

/// Returns the rows that publish a draft in place of `old`. As in Nacos, a beta text leaves no history.
fn pointers(table: &Configurations, draft: &Draft, old: Option<&Configuration>, by: &Signature) -> Vec<Row> {
    let kept = old.iter().flat_map(|old| old.content.details.iter());
    let kept =
        kept.filter(|(name, _)| [detail::APP, detail::TAGS].contains(name) && draft.content.detail(name).is_none());
    let details = kept.chain(draft.content.details.iter()).filter(|(_, value)| !value.is_empty()).collect();
    let content = Content { details, ..draft.content };
    let created = old.map_or(by, |old| &old.created).clone();
    let new = Arc::new(Configuration { content, created, modified: by.clone() });
    if draft.is_beta() {
        return vec![Row::Configuration(draft.record_key(), Some(Record::Beta(new)))];
    }
    let (operation, noted) = old.map_or((Operation::Create, &*new), |old| (Operation::Update, old));
    let revision = revision(table, &draft.key, operation, noted, by);
    vec![revision, Row::Configuration(draft.record_key(), Some(Record::Current(new)))]
}

fn remove(table: &Configurations, key: &Key, by: &Signature) -> impl Iterator<Item = Row> {
    let revision = table.current(key).map(|old| revision(table, key, Operation::Remove, &old, by));
    let [beta, current] = [RecordKey::Beta, RecordKey::Current].map(|record| removal(table, record(key.clone())));
    [revision, current, beta].into_iter().flatten()
}

fn revision(table: &Configurations, key: &Key, operation: Operation, noted: &Configuration, by: &Signature) -> Row {
    // The clocks of the members differ a little, but the history must keep the order of the log.
    let number = table.last_number(key).map_or(by.time_us, |last| by.time_us.max(last + 1));
    let revision = Revision { operation, content: noted.content.clone(), by: by.clone() };
    Row::Configuration(RecordKey::History(key.clone(), number), Some(Record::History(Arc::new(revision))))
}
