//! Reports the reads of configurations that are refused for lack of a right.
//!
//! With `optional:`, Spring starts without a configuration that it may not read, and never listens to it. So each such read
//! is a miss in the journal, once a day for each user and key, and the status has it while the right is lacking. Clients
//! also ask for names that don't exist. Those don't count, because a right to them would change nothing.

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::Mutex;

use super::shared;
use crate::alarms::misses::{Asker, DAY_MS};
use crate::api::{Admitted, App};
use crate::auth::Area;
use crate::auth::access::{Access, Action as Right, Names, Refusal};
use crate::commit::date_ms;
use crate::model::configuration::Key;
use crate::model::configuration::variant::Reader;
use crate::model::journal::{Action, Entry, Hints, Kind, Subject};

/// The node remembers at most this many refused reads, and of these at most this many of one user.
const MAX_REMEMBERED: usize = 1_000;
const MAX_OF_USER: usize = 200;

/// The refused reads of the last day, by their user and key.
#[derive(Default)]
pub(super) struct Refused(Mutex<BTreeMap<(Arc<str>, Key), Read>>);

struct Read {
    reader: Reader,
    entry: Entry,
    /// What the user has lacked then.
    lacks: String,
    /// Its time on the node's own clock.
    at_ms: u64,
}

/// Names the permissions that a user lacks for the text that a `reader` gets, if there is such a text.
fn lacks(app: &App, user: &str, key: &Key, reader: &Reader) -> Option<String> {
    let settings = app.registry.settings();
    let found = app.registry.configurations().visible(key, || reader)?;
    settings.user(user)?;
    let of_text = Access::Configuration(Right::Read).check(settings, user, |_| Names::of_configuration(key));
    let of_secrets = found
        .secrets()
        .iter()
        .map(|name| Access::Secret(Right::Read).check(settings, user, |_| Names::of_secret(key.namespace(), name)));
    let mut needed = Vec::new();
    for checked in [of_text].into_iter().chain(of_secrets) {
        if let Err(Refusal::Forbidden(permission)) = checked {
            needed.push(format!("the {permission}"));
        }
    }
    if needed.is_empty() { None } else { Some(needed.join(", and ")) }
}

/// Takes note of a read that has been denied.
#[cold]
pub(super) fn note(app: &App, admitted: &Admitted, asker: Asker<'_>, key: &Key, reader: Reader) {
    let Some(user) = admitted.user() else { return };
    let Some(lacks) = lacks(app, user, key, &reader) else { return };
    let now_ms = app.clock.now_ms();
    let is_recent = |read: &Read| now_ms < read.at_ms + DAY_MS;
    let name = (user.clone(), key.clone());
    let mut all = shared(app).refused.0.lock();
    if all.get(&name).is_some_and(|read| is_recent(read) && read.lacks == lacks) {
        return;
    }
    all.retain(|other, read| is_recent(read) && *other != name);
    let subject = Subject::of_configuration(key);
    let mutes = app.alarms.notifications.settings.read().mutes.clone();
    if all.len() >= MAX_REMEMBERED
        || all.keys().filter(|(other, _)| other == user).count() >= MAX_OF_USER
        || mutes.cover(&app.registry.settings().labels(), subject.names())
    {
        return;
    }
    let entry = Entry {
        detail: format!("{}refused, because the user {user} lacks {lacks}", asker.introduction()),
        user: Some(user.to_string()),
        address: Some(asker.address.to_canonical().to_string()),
        hints: Hints { near: Some(Box::new(subject.clone())), ..Hints::default() },
        ..Entry::new(date_ms(), Subject { kind: Kind::Miss, ..subject }, Action::Requested)
    };
    app.journal.record(vec![entry.clone()], Vec::new());
    all.insert(name, Read { reader, entry, lacks, at_ms: now_ms });
}

/// Returns the entries of the reads since the node's start that would still be refused.
pub(in crate::api) fn current(app: &App) -> Vec<(Key, Entry)> {
    if !app.auth.guards(Area::Clients) {
        return Vec::new();
    }
    let now_ms = app.clock.now_ms();
    let mut all = shared(app).refused.0.lock();
    all.retain(|(user, key), read| now_ms < read.at_ms + DAY_MS && lacks(app, user, key, &read.reader).is_some());
    all.iter().map(|((_, key), read)| (key.clone(), read.entry.clone())).collect()
}
