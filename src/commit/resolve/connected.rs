//! Finds the rows for commands about the instances of connected clients. Each function changes one of the three
//! [`parts`](crate::model::parts) of an instance and leaves the others alone.

use std::sync::Arc;

use super::{Resolved, Source, Step};
use crate::error::{Refusal, Result};
use crate::model::command::{MetadataChange, Patch};
use crate::model::fact::{Stamp, Version};
use crate::model::lifetime::ConnectedClient;
use crate::model::overrides::{Entry, Field, Override, Value};
use crate::model::parts::{Parts, State};
use crate::model::return_time::NO_NODE;
use crate::model::{Instance, InstanceKey, Metadata, Row};
use crate::registry::{Registry, fingerprint};

/// Returns the parts of a known instance, also of one that is not listed.
fn known(registry: &Registry, key: &InstanceKey) -> Option<Parts> {
    Parts::of(&*registry.fact(key)?)
}

fn assemble(registry: &Registry, mut parts: Parts) -> Instance {
    if !registry.may_merge() {
        parts.over.forget_history();
    }
    parts.into_instance()
}

/// Returns a step that stores `parts` with the stamp of the request as their version.
fn put_stamped(registry: &Registry, key: &InstanceKey, parts: Parts) -> Step {
    Step::put(key.clone(), assemble(registry, parts), registry.look_up(key), false)
}

/// Returns a step that stores `parts` with the version that they have. `heard_ms` is 0 unless the client was heard.
fn put_versioned(registry: &Registry, key: &InstanceKey, parts: Parts, heard_ms: u64) -> Step {
    let row = Row::Instance(key.clone(), Some(Arc::new(assemble(registry, parts))));
    Step::Row { row, found: registry.look_up(key), source: Source::Peer { heard_ms } }
}

/// Takes apart what a client has sent, and adds the override that is in force at its address.
fn with_override(key: &InstanceKey, sent: &Instance, before: Option<&Instance>) -> Option<Parts> {
    let mut parts = Parts { is_silent: false, ..Parts::of(sent)? };
    parts.first.id = sent.id.clone();
    parts.first.healthy = sent.healthy;
    parts.over = before.map(Instance::bequest).unwrap_or_default();
    match before {
        Some(copy) if is_copy(copy) => keep_from_copy(key, &Parts::of(copy)?, &mut parts),
        Some(before) => follow_client(before, &mut parts),
        None => {}
    }
    Some(parts)
}

/// Turns what operators seem to have set in Nacos into an override. The stamp shows that this is a guess.
fn keep_from_copy(key: &InstanceKey, copy: &Parts, sent: &mut Parts) {
    let values = set_by_operators(copy, sent);
    if !values.is_empty() {
        let fields: Vec<_> = values.iter().map(|(field, _)| field).collect();
        tracing::warn!(
            service = &*key.service.name,
            ip = &*key.ip,
            port = key.port,
            ?fields,
            "a client registers other values than Nacos had; they are overridden, as if an operator had set them"
        );
    }
    sent.set(values, Stamp { node: NO_NODE, ..copy.version.stamp });
}

/// Ends the guessed override of each field that the client changes, because then the client has probably set it before too.
fn follow_client(before: &Instance, sent: &mut Parts) {
    let guessed = sent.over.marks.iter().filter(|(_, mark)| mark.stamp.node == NO_NODE && mark.value.is_some());
    let guessed: Vec<_> = guessed.map(|(field, mark)| (field.clone(), mark.stamp)).collect();
    let Some(before) = (!guessed.is_empty()).then(|| Parts::of(before)).flatten() else { return };
    for (field, stamp) in guessed {
        let value = sent.first.get(&field);
        if value != before.first.get(&field) {
            sent.set([(field, value)], stamp.successor());
        }
    }
}

/// Whether `nacre migrate` has copied this instance, and it still waits for the first registration of its client.
pub(super) fn is_copy(instance: &Instance) -> bool {
    let is_waiting = !instance.removed && !instance.version.is_expired();
    is_waiting && instance.connected_client().is_some_and(|client| client.node == NO_NODE)
}

/// Nacos shows a registration only with the changes of operators on top. The returning client repeats what it had `sent`,
/// so the rest of the `copy` is theirs. In Nacos, they change all entries of an address alike, and remove no key.
fn set_by_operators(copy: &Parts, sent: &Parts) -> Vec<(Field, Value)> {
    let entries = std::iter::once(&sent.first).chain(&sent.further);
    let mut values: Vec<_> = entries.flat_map(|entry| entry.differences(&copy.first)).collect();
    values.retain(|(field, value)| *value != Value::Absent && copy.further.iter().all(|one| one.get(field) == *value));
    values
}

/// Returns the instance that results from the registration `sent`.
pub(super) fn registered(registry: &Registry, key: &InstanceKey, sent: Instance) -> Instance {
    let Some(mut parts) = with_override(key, &sent, registry.fact(key).as_deref()) else { return sent };
    outlive_refused_end(registry, key, &mut parts);
    assemble(registry, parts)
}

/// Lets the override in `parts` outlast an end that this node has refused. The members that have taken that end would
/// otherwise drop the override when they get the new row. Returns the stamp of the end.
fn outlive_refused_end(registry: &Registry, key: &InstanceKey, parts: &mut Parts) -> Option<Stamp> {
    let ended = registry.held().refused_end(key, registry.fact(key)?.version.stamp)?;
    parts.over.outlive(ended);
    Some(ended)
}

/// Puts a registration back, see [`Command::PutBack`](crate::model::command::Command::PutBack).
pub(super) fn put_back(
    registry: &Registry,
    key: &InstanceKey,
    sent: &Instance,
    seen: Option<Stamp>,
    stamp: Stamp,
    now_ms: u64,
) -> Result<Resolved> {
    let before = registry.fact(key);
    let is_unchanged = before.as_ref().map(|before| before.version.stamp) == seen;
    let Some(mut parts) = with_override(key, sent, before.as_deref()).filter(|_| is_unchanged) else {
        return Ok(Resolved::nothing());
    };
    if let Some(ended) = known(registry, key).filter(|before| before.state == State::Ended) {
        parts.over = ended.over;
        parts.over.outlive(ended.version.stamp);
    }
    let refused = outlive_refused_end(registry, key, &mut parts);
    parts.version = Version::new(refused.or(seen).map_or(stamp, Stamp::successor));
    Resolved::steps(vec![put_versioned(registry, key, parts, now_ms)])
}

/// Returns the step for the deregistration of a connected client. It spares an instance that lives by heartbeats.
pub(super) fn deregister(registry: &Registry, key: &InstanceKey, stamp: Stamp) -> Option<Step> {
    if let Some(step) = end_overtaken(registry, key, stamp) {
        return Some(step);
    }
    // Another member may know a registration that hasn't arrived here yet.
    let may_exist = registry.may_merge() && registry.find(key).is_none();
    let nobody = ConnectedClient { node: 0, return_ms: 0, is_reachable: false, registered: None };
    let unknown = || may_exist.then(|| Parts::new(Entry::of(&Instance::default()), nobody));
    Some(put_stamped(registry, key, known(registry, key).or_else(unknown)?.removed(State::Ended)))
}

/// Ends the override of a process whose end at `ended` was overtaken by an operator's removal, as a merge would.
fn end_overtaken(registry: &Registry, key: &InstanceKey, ended: Stamp) -> Option<Step> {
    let mut parts = known(registry, key).filter(|parts| parts.state == State::Hidden && parts.version.stamp > ended)?;
    parts.over.join(Override::after(ended));
    Some(put_versioned(registry, key, parts, 0))
}

/// Returns the step for an operator's removal, or `None` if the instance has no connected client.
pub(super) fn hide(registry: &Registry, key: &InstanceKey) -> Option<Step> {
    let mut parts = known(registry, key)?;
    parts.over = registry.fact(key)?.bequest();
    Some(put_stamped(registry, key, parts.removed(State::Hidden)))
}

/// Ends an instance, see [`Command::Bury`](crate::model::command::Command::Bury).
pub(super) fn bury(registry: &Registry, key: &InstanceKey, seen: Stamp) -> Resolved {
    let parts = known(registry, key).filter(|parts| parts.version.stamp == seen && parts.state != State::Ended);
    let ended = parts.map(|parts| Parts { version: Version::new(seen.successor()), ..parts.removed(State::Ended) });
    let step = ended.map(|parts| put_versioned(registry, key, parts, 0));
    Resolved::unchecked(step.or_else(|| end_overtaken(registry, key, seen.successor())))
}

/// Lets `change` work on the override of an instance.
pub(super) fn edit(registry: &Registry, key: &InstanceKey, change: impl FnOnce(&mut Parts)) -> Result<Resolved> {
    let is_open = |parts: &Parts| parts.state == State::Registered;
    let mut parts = known(registry, key).filter(is_open).ok_or_else(|| Refusal::UnknownInstance.about(""))?;
    change(&mut parts);
    Resolved::steps(vec![put_versioned(registry, key, parts, 0)])
}

/// Overrides what `patch` names.
pub(super) fn patch(registry: &Registry, key: &InstanceKey, patch: &Patch, stamp: Stamp) -> Result<Resolved> {
    edit(registry, key, |parts| parts.set(values_of(patch), stamp))
}

/// Overrides what `patch` names, and takes back the other keys that operators have set. A removed key stays removed,
/// because a tool that sends back what it has read doesn't mean to bring it back.
pub(super) fn patch_anew(registry: &Registry, key: &InstanceKey, patch: &Patch, stamp: Stamp) -> Result<Resolved> {
    let is_named = |name: &str| patch.metadata.iter().flatten().any(|named| named.get(name).is_some());
    edit(registry, key, |parts| {
        parts.reset_where(
            |field, value| matches!((field, value), (Field::Key(name), Value::Text(_)) if !is_named(name)),
            stamp,
        );
        parts.set(values_of(patch), stamp);
    })
}

fn values_of(patch: &Patch) -> impl Iterator<Item = (Field, Value)> {
    let fields = [
        patch.weight.map(|weight| (Field::Weight, Value::Number(weight))),
        patch.enabled.map(|flag| (Field::Enabled, Value::Flag(flag))),
        patch.healthy.map(|flag| (Field::Healthy, Value::Flag(flag))),
        patch.app.clone().map(|app| (Field::App, Value::Text(app))),
    ];
    let keys = patch.metadata.iter().flatten().flat_map(keys_of);
    fields.into_iter().flatten().chain(keys)
}

/// Overrides the keys that `change` names.
pub(super) fn change_metadata(
    registry: &Registry,
    key: &InstanceKey,
    change: &MetadataChange,
    stamp: Stamp,
) -> Result<Resolved> {
    edit(registry, key, |parts| match change {
        MetadataChange::Merge(added) => parts.set(keys_of(added), stamp),
        MetadataChange::Remove(gone) => parts.set(keys_of(gone).map(|(key, _)| (key, Value::Absent)), stamp),
    })
}

fn keys_of(metadata: &Metadata) -> impl Iterator<Item = (Field, Value)> {
    metadata.iter().map(|(key, text)| (Field::Key(key.into()), Value::Text(text.into())))
}

/// Adds to the copy `winner` what the copy `loser` knows about the override. Returns `None` if that is nothing new.
pub(super) fn join(winner: &Instance, loser: &Instance) -> Option<Instance> {
    // A living copy without layers has no marks, so the later version says everything.
    let has_news = loser.layers().is_some() || loser.state() != Some(State::Registered);
    if !has_news || winner == loser {
        return None;
    }
    let mut parts = Parts::of(winner)?;
    let before = parts.over.clone();
    // An end drops the override for the registration that follows it. It drops nothing if the winner is an end too, or
    // if the client has turned out to be alive.
    let is_void = loser.state() == Some(State::Ended)
        && (parts.state == State::Ended || parts.over.outlived() >= loser.version.stamp);
    if loser.version.stamp < winner.version.stamp && !is_void {
        parts.over.join(loser.bequest());
    } else {
        parts.over.join(loser.layers()?.over.clone());
    }
    (parts.over != before).then(|| parts.into_instance())
}

/// Hashes an instance without its marks. This decides between copies of one version, whichever marks they have met.
pub(super) fn bare_fingerprint(instance: &Instance) -> u64 {
    match instance.layers().and_then(|_| Parts::of(instance)) {
        Some(parts) => fingerprint(&Parts { over: Override::default(), ..parts }.into_instance()),
        None => fingerprint(instance),
    }
}
