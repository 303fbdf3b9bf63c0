//! Refuses a change that brings a [`Hazard`] about, and reports those of stored texts.
//!
//! A text can be stored with one by an earlier release, a rollback, an undo, `--preload` or the store tools. Applications
//! may depend on such a text, so it is delivered, its secrets can be changed, and it can be published again as it is.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use parking_lot::Mutex;

use super::check::Trial;
use super::table;
use super::troubles::first_sentences;
use crate::api::App;
use crate::api::configurations::publish::{Checks, Publisher};
use crate::model::configuration::reference::{Flaw, Hazard};
use crate::model::configuration::{Content, Key, Kind, Text};
use crate::model::format::ENCODINGS;
use crate::os::task::spawn_blocking;
use crate::registry::Configurations;
use crate::wire::references::hazards;
use crate::wire::syntax;

/// Whether all members know `|url` and `|raw`. Until then, a refusal would ask for what people can't write yet.
pub(in crate::api) fn can_be_avoided(app: &App) -> bool {
    app.members.require_level(ENCODINGS).is_ok()
}

/// Whether a change is refused for a new hazard.
pub(in crate::api) fn are_refused(app: &App, by: &Publisher) -> bool {
    by.checks != Checks::Preload && !by.goes_back && can_be_avoided(app)
}

/// Returns the first of the hazards `after` a change that wasn't there `before`.
pub(super) fn first_new(after: Vec<Hazard>, before: impl FnOnce() -> Vec<Hazard>) -> Option<Flaw> {
    if after.is_empty() {
        return None;
    }
    let before = before();
    after.into_iter().find(|hazard| !before.contains(hazard)).map(Flaw::Hazard)
}

/// Returns a near miss of a reference that `source` would bring to a key. Unless that is small, this is slow work.
pub(in crate::api) fn slip(table: &Configurations, key: &Key, kind: Kind, source: &str) -> Option<Flaw> {
    let found = hazards::slip(syntax::language(kind, key.data_id()), source)?;
    let text = Text::of(source.as_bytes());
    if table.texts(key).iter().any(|one| one.content.text == text) { None } else { Some(Flaw::Hazard(found)) }
}

/// Returns all hazards of a stored text.
pub(super) fn of_stored(table: &Configurations, key: &Key, content: &Content, source: &str) -> Vec<Hazard> {
    let mut found = Vec::from_iter(hazards::slip(syntax::language(content.kind, key.data_id()), source));
    if content.has_references() {
        found.extend(Trial::of(table, key, content, source).hazards(key, content.kind, source));
    }
    found
}

/// What is known about the hazards of all stored texts. Each text is read once after a start and after each change.
#[derive(Default)]
pub(super) struct Audit {
    /// The first hazard of each key that has one.
    found: Mutex<BTreeMap<Key, Hazard>>,
    is_running: AtomicBool,
}

impl Audit {
    fn look_at(&self, table: &Configurations, keys: Vec<Key>) {
        for key in keys {
            let hazard = table.texts(&key).iter().find_map(|one| {
                let source = table.source_text(&one.content.text).ok()?;
                of_stored(table, &key, &one.content, &source).into_iter().next()
            });
            match hazard {
                Some(hazard) => self.found.lock().insert(key, hazard),
                None => self.found.lock().remove(&key),
            };
        }
        self.is_running.store(false, Ordering::Release);
    }
}

/// Returns the text of the node alert, if a stored text has a hazard. Changed texts are read in the background, so they
/// only count at a later call.
pub(in crate::api) fn trouble(app: &App) -> Option<String> {
    let audit = &app.values.audit;
    if !can_be_avoided(app) {
        return None;
    }
    if !audit.is_running.load(Ordering::Acquire)
        && let keys = table(app).take_unaudited()
        && !keys.is_empty()
    {
        audit.is_running.store(true, Ordering::Release);
        let (audit, registry) = (Arc::clone(audit), app.registry.clone());
        drop(spawn_blocking(move || audit.look_at(registry.configurations(), keys)));
    }
    let found = first_sentences(audit.found.lock().iter().map(|(key, hazard)| format!("{key} ({hazard})")).collect())?;
    Some(format!("applications may misread {found}"))
}
