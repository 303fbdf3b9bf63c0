//! Says which text each present listener would get after a change, so that no change locks one out of a secret unnoticed.

use std::collections::{BTreeSet, HashMap};

use super::check::{secrets_in, versions_in};
use super::rights::lack;
use super::troubles::first_sentences;
use crate::api::App;
use crate::api::configurations::publish::{Checks, Publisher};
use crate::api::survey::{self, Question};
use crate::auth::Area;
use crate::error::{Error, Result};
use crate::model::configuration::variant::{self, Reader};
use crate::model::configuration::{Content, Key};
use crate::model::guard::Expect;
use crate::registry::Configurations;

/// The current text and the variants of a key, each with the names of its secrets.
#[derive(Clone, Default)]
struct Texts(Vec<(Content, Vec<Box<str>>)>);

impl Texts {
    /// Returns the secrets of the text that a client gets.
    fn secrets_for(&self, reader: &Reader) -> &[Box<str>] {
        let chosen = variant::chosen(self.0.iter().filter_map(|(content, _)| content.rule()), reader);
        self.0.iter().find(|(content, _)| content.rule() == chosen).map_or(&[], |(_, secrets)| secrets)
    }

    /// Whether no client can get a secret from these texts that it hasn't got `before`.
    fn add_nothing_to(&self, before: &Self) -> bool {
        let is_covered = |(content, secrets): &(Content, Vec<Box<str>>)| {
            let mut alike = before.0.iter().filter(|(old, _)| old.rule() == content.rule());
            alike.any(|(_, had)| secrets.iter().all(|name| had.contains(name)))
        };
        self.0.iter().all(|(_, secrets)| secrets.is_empty())
            || self.0.len() == before.0.len() && self.0.iter().all(is_covered)
    }
}

/// What clients can read under a key before and after a change.
pub(in crate::api) struct Outlook {
    pub(in crate::api) key: Key,
    before: Texts,
    after: Texts,
    read: Vec<Expect>,
}

impl Outlook {
    /// Begins with a change that does nothing.
    pub(in crate::api) fn of(table: &Configurations, key: &Key) -> Self {
        let mut read = vec![Expect::Version(key.clone(), table.version(key))];
        let mut before = Texts(table.texts(key).iter().map(|one| (one.content.clone(), Vec::new())).collect());
        for filled in table.filled_of(key) {
            let used = table.used_by(key.namespace(), &filled.template, None);
            read.extend(versions_in(key, &filled.template, &used).map(|(key, version)| Expect::Value(key, version)));
            before.0.retain(|(content, _)| content.variant() != filled.source.content.variant());
            before.0.push((filled.source.content.clone(), secrets_in(&used)));
        }
        Self { key: key.clone(), after: before.clone(), before, read }
    }

    /// Adds that the current text, or the variant that `content` names, becomes a text with these secrets.
    pub(in crate::api) fn publish(&mut self, content: Content, secrets: Vec<Box<str>>) {
        self.end(content.variant());
        self.after.0.push((content, secrets));
    }

    /// Adds that a variant ends, or without a name the current text.
    pub(in crate::api) fn end(&mut self, variant: Option<&str>) {
        self.after.0.retain(|(content, _)| content.variant() != variant);
    }

    /// Adds that a variant becomes the current text.
    pub(in crate::api) fn promote(&mut self, name: &str) {
        if let Some((content, secrets)) = self.after.0.iter().find(|(one, _)| one.variant() == Some(name)).cloned() {
            self.end(Some(name));
            self.publish(content.promoted(None), secrets);
        }
    }

    /// Returns what must not change until the change is made. Without variants, no client can get to another text.
    pub(in crate::api) fn guard(&self) -> &[Expect] {
        let mut all = self.before.0.iter().chain(&self.after.0);
        if all.any(|(content, _)| content.variant().is_some()) { &self.read } else { &[] }
    }
}

/// Returns a sentence for each permission that a present listener of any member would lack after a change.
pub(super) async fn lockouts(app: &App, outlooks: &[Outlook]) -> Vec<String> {
    let risky = outlooks.iter().filter(|one| app.auth.guards(Area::Clients) && !one.after.add_nothing_to(&one.before));
    let of_key: HashMap<&Key, &Outlook> = risky.map(|one| (&one.key, one)).collect();
    if of_key.is_empty() {
        return Vec::new();
    }
    let question = Question::ListenersOfAll(of_key.keys().copied().cloned().collect());
    let mut lacks = BTreeSet::new();
    for (_, listener) in survey::ask_peers(app, question).await.join(app).listeners {
        let Some((user, outlook)) = listener.user.as_ref().zip(of_key.get(&listener.key)) else { continue };
        let reader = listener.reader();
        let had = outlook.before.secrets_for(&reader);
        let new = outlook.after.secrets_for(&reader).iter().filter(|name| !had.contains(name));
        lacks.extend(new.filter_map(|name| lack(app, user, &outlook.key, name)));
    }
    lacks.into_iter().collect()
}

/// Fails if a change that is not forced would lock out a present listener.
pub(in crate::api) async fn refuse_lockouts(app: &App, by: &Publisher, outlooks: &[Outlook]) -> Result<()> {
    if by.checks != Checks::All {
        return Ok(());
    }
    match first_sentences(lockouts(app, outlooks).await) {
        Some(lacks) => {
            Err(Error::Input(format!("{lacks}; grant that first, or force the change with --force or force=true")))
        }
        None => Ok(()),
    }
}

/// Returns the outlook of `key`, which is added unless it is the last of `all`.
pub(super) fn last_of<'a>(all: &'a mut Vec<Outlook>, table: &Configurations, key: &Key) -> &'a mut Outlook {
    let outlook = all.pop_if(|last| last.key == *key).unwrap_or_else(|| Outlook::of(table, key));
    all.push_mut(outlook)
}
