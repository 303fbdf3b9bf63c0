//! Makes the plan for a change of one key, such as a rollback or a promotion. This is slow work, and it changes nothing.
//!
//! The plan has an entry for each text of the key that the change touches. Their token is the version of the key, so a
//! change that names it as `seen` does what the plan has shown, or nothing.

use std::time::Instant;

use super::{browse, diff, texts};
use crate::api::{Admitted, App};
use crate::error::Result;
use crate::model::Metadata;
use crate::model::configuration::variant::title_of;
use crate::model::configuration::{Content, Key};
use crate::wire::change_set::{Action, Entry, Field, Plan};

/// The warning for an earlier text with references.
pub(super) const VALUES_STAY: &str = "its values are not rolled back, so it is filled with those of today";

/// Returns the warning that a key has a variant, which `stays` or goes.
pub(super) fn fate_of(variant: &Content, stays: bool) -> String {
    let fate = if stays { "some clients go on reading it" } else { "it is removed too" };
    format!("there is a {}, and {fate}", title_of(variant))
}

/// A plan that is being made.
pub(super) struct Preview<'a> {
    app: &'a App,
    key: &'a Key,
    version: u64,
    /// Whether the plan shows texts and the values of details.
    has_diffs: bool,
    diffs_until: Instant,
    entries: Vec<Entry>,
}

impl<'a> Preview<'a> {
    /// This must be called before anything else of the key is read.
    pub(super) fn begin(app: &'a App, admitted: &Admitted, key: &'a Key, has_diffs: bool) -> Result<Self> {
        let version = browse::version(app, admitted, key)?;
        admitted.require_current()?;
        Ok(Self { app, key, version, has_diffs, diffs_until: Instant::now() + diff::TIME, entries: Vec::new() })
    }

    fn entry(&self, variant: Option<&str>, action: Action) -> Entry {
        let [namespace, group, data_id] = [self.key.namespace(), self.key.group(), self.key.data_id()].map(Into::into);
        let variant = variant.map(str::to_owned);
        Entry { namespace, group, data_id, variant, action, token: self.version.to_string(), ..Entry::default() }
    }

    /// Adds that the current text, or the variant that `after` names, becomes `after`.
    pub(super) fn publish(&mut self, after: &Content, warnings: Vec<String>) -> Result<()> {
        let table = self.app.registry.configurations();
        let replaced = table.text(self.key, after.variant());
        let bare = Content { details: Metadata::default(), ..*after };
        let fields = Field::between(replaced.as_ref().map_or(&bare, |one| &one.content), after, self.has_diffs);
        let is_intact = table.is_complete(&after.text) && !table.doubts(self.key);
        let action = match &replaced {
            None => Action::New,
            Some(one) if one.content.text == after.text && fields.is_empty() && is_intact => Action::Unchanged,
            Some(_) => Action::Changed,
        };
        let mut entry = Entry { warnings, fields, ..self.entry(after.variant(), action) };
        // The readers of a new variant have the current text until then.
        let before = replaced.or_else(|| table.current(self.key)).map(|one| one.content.text);
        if self.has_diffs && before != Some(after.text) {
            // A text that damage has left incomplete can still be replaced.
            let old = before.and_then(|text| texts::string(self.app, &text).ok()).unwrap_or_default();
            entry.diff = Some(diff::bounded(&old, &texts::string(self.app, &after.text)?, self.diffs_until));
        }
        self.entries.push(entry);
        Ok(())
    }

    /// Adds that a variant ends.
    pub(super) fn end(&mut self, variant: &str) {
        self.entries.push(self.entry(Some(variant), Action::Removed));
    }

    /// Returns the plan, with a warning for each variant that hides a new current text from some clients.
    pub(super) fn finish(mut self) -> Plan {
        let mut others = self.app.registry.configurations().variants(self.key);
        others.retain(|other| self.entries.iter().all(|entry| entry.variant.as_deref() != other.content.variant()));
        if let Some(entry) = self.entries.iter_mut().find(|entry| entry.variant.is_none()) {
            entry.warnings.extend(others.iter().map(|other| fate_of(&other.content, true)));
        }
        Plan { entries: self.entries, ..Plan::default() }
    }
}
