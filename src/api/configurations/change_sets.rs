//! The use cases of change sets, which are the one way to change several configurations at once.
//!
//! ```text
//!  source -> goals (what is wanted of each key) -> plan (what differs) -> one command -> change set
//! ```
//!
//! The node remembers no plan. An apply makes it again, and compares its tokens with those that the caller has seen. If the
//! guard of the command fails, it does both again.

use std::collections::{BTreeSet, HashSet};
use std::sync::Arc;

use bytes::Bytes;

use super::listen::Listening;
use super::plan::{self, Prepared};
use super::publish::{self, Checks, Publisher};
use super::{check_serving, goals, has_doubt, may, reads_all, require, search, shared, texts, variants};
use crate::api::survey::{self, Question, Replies};
use crate::api::{Admitted, App, Guard, change_with};
use crate::auth::access::Action;
use crate::error::{Error, Refusal, Result};
use crate::model::command::{LabelText, Outcome};
use crate::model::configuration::{ChangeSet, Condition, Key, Operation, origin};
use crate::model::guard::Expect;
use crate::wire::change_set::{Audience, Entry, Listener, Options, Plan, Request};
use crate::wire::source::{self, Choice, Source, Wanted};

/// An error names at most this many keys.
const MAX_NAMED: usize = 10;
/// A source has at most this many earlier values. A pull asks before it replaces any other.
const MAX_PAST_VALUES: usize = 100_000;

/// Returns the plan for a request, which is JSON.
pub(crate) async fn plan(app: &Arc<App>, by: &Publisher, request: Bytes) -> Result<Plan> {
    // A source takes much more memory than its request, so there is only one at a time.
    let _turn = shared(app).importing.lock().await;
    Ok(prepare(app, by, request, false).await?.0.plan)
}

/// Carries out the plan for a request, wholly or not at all.
pub(crate) async fn apply(app: &Arc<App>, by: &Publisher, request: Bytes) -> Result<Plan> {
    let _turn = shared(app).importing.lock().await;
    change_with(app, || async {
        let (prepared, options) = prepare(app, by, request.clone(), true).await?;
        if let Some(seen) = options.seen {
            compare(app, &prepared, &seen)?;
        }
        let checks = if options.force { Checks::Forced } else { by.checks };
        let goes_back = prepared.terms.undoes.is_some();
        carry_out(app, &Publisher { checks, goes_back, ..by.clone() }, prepared).await
    })
    .await
}

async fn prepare(app: &Arc<App>, by: &Publisher, request: Bytes, applies: bool) -> Result<(Prepared, Options)> {
    let (node, admitted) = (Arc::clone(app), by.admitted.clone());
    let work = move || {
        let Request { source, choice, options, unknown } = parse(&request)?;
        if let Some(name) = unknown.keys().next() {
            return Err(Error::Input(format!("a request has no field {name}")));
        }
        let options = Options { read_only: options.read_only && !applies, diffs: options.diffs && !applies, ..options };
        Ok((plan::make(&node, &admitted, source, choice, &options)?, options))
    };
    shared(app).workers.run(by.peer, work).await?
}

/// Reads the JSON of a request. The error has only the place, because serde would quote a text.
pub(crate) fn parse<T: serde::de::DeserializeOwned>(request: &[u8]) -> Result<T> {
    serde_json::from_slice(request).map_err(|error| {
        let (line, column) = (error.line(), error.column());
        Error::Input(format!("the body is not the JSON that this route takes, at line {line}, column {column}"))
    })
}

/// Fails unless `plan` is the one whose tokens the caller has `seen`.
fn compare(app: &App, Prepared { plan, read, .. }: &Prepared, seen: &[String]) -> Result<()> {
    let seen: HashSet<&str> = seen.iter().map(String::as_str).collect();
    let tokened = || plan.entries.iter().filter(|entry| !entry.token.is_empty());
    let key = |entry: &Entry| Key::new(&entry.namespace, &entry.group, &entry.data_id).ok();
    let mut others: BTreeSet<Key> = tokened().filter(|entry| !seen.contains(&*entry.token)).filter_map(key).collect();
    if !others.is_empty() {
        // A change set that arrived during the planning has also changed keys that were read before it.
        for expect in read {
            if let Expect::Version(key, version) = expect
                && app.registry.configurations().version(key) != *version
            {
                others.insert(key.clone());
            }
        }
        return Err(outdated(app, &Vec::from_iter(others)));
    }
    // A refused key has no token, and says more about itself.
    let is_complete = tokened().count() >= seen.len() || plan.entries.iter().any(|entry| entry.reason.is_some());
    if is_complete {
        Ok(())
    } else {
        Err(Refusal::OutdatedPlan.about("some of its configurations were removed meanwhile"))
    }
}

fn outdated(app: &App, keys: &[Key]) -> Error {
    Refusal::OutdatedPlan.about(&some_of(keys.iter().map(|key| format!("{key} ({})", last_change(app, key)))))
}

fn some_of(all: impl ExactSizeIterator<Item = String>) -> String {
    let more = all.len().checked_sub(MAX_NAMED).filter(|more| *more > 0).map(|_| "and more".to_owned());
    all.take(MAX_NAMED).chain(more).collect::<Vec<_>>().join("; ")
}

/// Says who has last changed a key, and when.
pub(super) fn last_change(app: &App, key: &Key) -> String {
    let table = app.registry.configurations();
    let (verb, by) = match (table.current(key), table.last_change(key)) {
        (Some(current), _) => ("last changed", current.modified.clone()),
        (None, Some((_, revision))) => ("removed", revision.by.clone()),
        (None, None) => return "changed in the source".into(),
    };
    let time = jiff::Timestamp::from_second((by.time_ms() / 1_000).cast_signed()).unwrap_or_default();
    format!("{verb} by {} from {} at {time}", by.user.as_deref().unwrap_or("somebody"), by.address)
}

pub(super) async fn carry_out(app: &App, by: &Publisher, prepared: Prepared) -> Result<Plan> {
    let Prepared { mut plan, publications, drafts: stored, terms, read } = prepared;
    let refusals: Vec<String> = plan.entries.iter().filter_map(Entry::refusal).collect();
    if !refusals.is_empty() {
        return Err(Error::Input(format!("nothing was applied: {}", some_of(refusals.into_iter()))));
    }
    if plan.changes_nothing() {
        return Ok(plan);
    }
    let (mut drafts, pieces) = publish::packed(app, by, publications.into()).await?;
    drafts.extend(stored);
    let outcome = publish::commit(app, by, Guard::of_read(read), (drafts, pieces), Condition::Overwrite, Some(terms));
    if let Outcome::Applied(number) = outcome.await? {
        plan.change_set = Some(number);
    }
    Ok(plan)
}

/// Whether the caller may read all namespaces of a change set, or one of its keys.
pub(super) fn is_visible(app: &App, admitted: &Admitted, set: &ChangeSet) -> bool {
    set.namespaces.iter().all(|id| reads_all(app, admitted, id)) || !keys(app, admitted, set).is_empty()
}

/// Returns the change sets that the caller may see, the newest first. `*` stands for all namespaces. This is slow work.
pub(crate) fn list(app: &App, admitted: &Admitted, namespace: &str) -> Result<Vec<(u64, Arc<ChangeSet>)>> {
    let namespace = if namespace == "*" { None } else { Some(Key::namespace_of(namespace)?) };
    check_serving(app, admitted)?;
    let mut sets = app.registry.configurations().change_sets();
    sets.retain(|(_, set)| {
        namespace.is_none_or(|id| set.namespaces.iter().any(|own| own == id)) && is_visible(app, admitted, set)
    });
    Ok(sets)
}

/// Returns the keys of a change set that the history still has and the caller may read.
pub(crate) fn keys(app: &App, admitted: &Admitted, set: &ChangeSet) -> Vec<(Key, Operation)> {
    let entries = app.registry.configurations().entries_of(set).into_iter();
    entries
        .filter(|(key, _)| may(app, admitted, Action::Read, key))
        .map(|(key, entry)| (key, entry.operation))
        .collect()
}

/// Returns the chosen configurations of a namespace that the caller may read. This is slow work.
pub(crate) fn source(app: &App, admitted: &Admitted, choice: Choice, with_past: bool) -> Result<Source> {
    admitted.require_current()?;
    let choice = choice.checked()?;
    let namespace = goals::readable(app, admitted, choice.namespace.as_deref().unwrap_or_default())?;
    let mut found = search::candidates_of(app, &namespace, &choice);
    found.retain(|(key, _)| choice.takes_key(key) && may(app, admitted, Action::Read, key));
    source::check_size(found.len(), found.iter().map(|(_, one)| one.content.text.size()).sum())?;
    let mut source = Source::default();
    if with_past {
        let mut removed = app.registry.configurations().removed(&namespace);
        removed.retain(|key| choice.takes_key(key) && may(app, admitted, Action::Read, key));
        let keys = found.iter().map(|(key, _)| key).chain(&removed);
        source.past = keys.flat_map(|key| past_values(app, key)).take(MAX_PAST_VALUES).collect();
    }
    for (key, one) in found {
        let text =
            texts::string(app, &one.content.text).map_err(|error| Error::Unavailable(format!("{key}: {error}")))?;
        let copy = Wanted::copy(&key, &one.content, text);
        source.of_applications.extend(origin::is_of_application(&key, &one.content).then(|| copy.path()));
        source.texts.push(copy);
    }
    if has_doubt(app) {
        source.note_gap(source::DOUBT);
    } else if !reads_all(app, admitted, &namespace) {
        source.note_gap("the source only has the configurations that this user may read");
    }
    let label = app.registry.settings().namespace(&namespace);
    source
        .labels
        .extend(label.map(|label| (namespace, LabelText { name: label.name, description: label.description })));
    Ok(source)
}

/// Returns the fingerprints of the types and details that a key has had, and no longer has.
fn past_values(app: &App, key: &Key) -> Vec<u64> {
    let table = app.registry.configurations();
    let (history, current) = (table.history(key), table.current(key));
    let mut values: HashSet<_> = history.iter().flat_map(|(_, revision)| revision.content.values()).collect();
    current.iter().flat_map(|current| current.content.values()).for_each(|value| _ = values.remove(&value));
    let path = [key.group(), key.data_id()].join("/");
    values.into_iter().map(|value| source::fingerprint(&path, value)).collect()
}

/// Asks all members who listens to `keys`.
pub(crate) async fn ask_who_listens(app: &App, admitted: &Admitted, keys: Vec<Key>) -> Result<Replies> {
    admitted.require_current()?;
    source::check_size(keys.len(), 0)?;
    keys.iter().try_for_each(|key| require(app, admitted, Action::Read, key))?;
    Ok(survey::ask(app, admitted, Question::ListenersOfAll(keys)).await)
}

/// Says which listeners have their texts. This node judges that, because another member may be behind. This is slow work.
pub(crate) fn audience(app: &App, replies: Replies) -> Audience {
    let survey = replies.join(app);
    let listeners = survey.listeners.into_iter().map(|(_, one)| {
        let is_current = one.has_newest(app);
        let variant = variants::read_by(app, &one);
        let Listening { key, address, app, agent, .. } = one;
        Listener { key: key.to_string(), address: address.to_string(), app, agent, variant, is_current }
    });
    let awaited = survey.awaited_listeners.iter().map(|(key, address)| match address {
        Some(address) => format!("{address} has not listened to {key} again since its node started"),
        None => "a node has just started, and listeners may be missing".to_owned(),
    });
    let awaited: BTreeSet<_> = awaited.collect();
    Audience {
        listeners: listeners.collect(),
        awaited: awaited.into_iter().collect(),
        missing_members: survey.gaps.iter().map(|(member, _)| member.to_string()).collect(),
    }
}
