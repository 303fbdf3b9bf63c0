//! The use cases that show values to people. None of them has the text of a secret.

use std::collections::{BTreeMap, BTreeSet};

use super::check::{Trial, dropped_secrets, secrets_in};
use super::outlook::{self, Outlook};
use super::{filling, hazards, namespace_of, rights, table, template_of};
use crate::api::configurations::publish::{Publication, Publisher};
use crate::api::configurations::{self, check_serving, may, require, texts};
use crate::api::{Admitted, App};
use crate::auth::access::{Access, Action, Names};
use crate::error::{Error, Result};
use crate::model::configuration::value::{Body, SHARED, ValueKey};
use crate::model::configuration::{Configuration, Content, Key, Text};
use crate::registry::{Configurations, Known};
use crate::wire::configuration::limits;
use crate::wire::references::{self, Filling};
use crate::wire::values::{Listed, MASK, Reference, Review, State};

/// Returns what a name stands for, and its text unless that is secret.
fn describe(found: Option<&(ValueKey, Known)>) -> (State, Option<String>) {
    match found.map(|(key, known)| (key, &known.value.body)) {
        Some((key, Body::Plain(text))) => {
            (if key.is_shared() { State::Shared } else { State::Plain }, Some(text.to_string()))
        }
        Some((_, Body::Secret(_))) => (State::Secret, None),
        None => (State::Missing, None),
    }
}

/// Returns the own, the shared and the missing values of a namespace, in the order of their names. Whoever may not read
/// all its configurations only sees the values of those that they may read, and the secrets that they have a right to.
/// This is slow work.
pub(crate) fn list(app: &App, admitted: &Admitted, namespace: &str) -> Result<Vec<Listed>> {
    let namespace = namespace_of(namespace)?;
    check_serving(app, admitted)?;
    let mut users: BTreeMap<Box<str>, BTreeSet<Key>> = BTreeMap::new();
    for (key, filled) in
        table(app).filled_in(namespace).into_iter().filter(|(key, _)| may(app, admitted, Action::Read, key))
    {
        filled.template.names.iter().for_each(|name| _ = users.entry(name.clone()).or_default().insert(key.clone()));
    }
    let line = |name: &str, found: Option<&(ValueKey, Known)>| {
        let (kind, text) = describe(found);
        let is_hidden =
            |id: &str| kind == State::Shared && id != SHARED && table(app).value(&ValueKey::new(id, name)).is_some();
        let modified = found.map(|(_, known)| &known.value.modified);
        Listed {
            name: name.to_owned(),
            kind,
            text,
            lacks_key: found.is_some_and(|(_, known)| known.text.is_none()),
            overridden: is_hidden(namespace),
            time_ms: modified.map(|by| by.time_ms()),
            user: modified.and_then(|by| by.user.as_deref()).map(str::to_owned),
            has_previous: found.is_some_and(|(key, _)| table(app).previous(key).is_some()),
            version: found.map_or(0, |(_, known)| known.value.version),
            used_by: users
                .get(name)
                .into_iter()
                .flatten()
                .filter(|key| !is_hidden(key.namespace()))
                .map(Key::to_string)
                .collect(),
        }
    };
    let mut found = table(app).values_of(SHARED);
    if namespace != SHARED {
        found.splice(..0, table(app).values_of(namespace));
    }
    let mut all: Vec<Listed> = found.iter().map(|one| line(one.0.name(), Some(one))).collect();
    let is_missing = |name: &str| namespace != SHARED && table(app).value_named(namespace, name).is_none();
    all.extend(users.keys().filter(|name| is_missing(name)).map(|name| line(name, None)));
    all.sort_by(|a, b| a.name.cmp(&b.name));
    if !rights::may_list(app, admitted, namespace) {
        let is_own_secret =
            |one: &Listed| one.kind == State::Secret && rights::has_secret(app, admitted, namespace, &one.name);
        all.retain(|one| !one.used_by.is_empty() || is_own_secret(one));
    }
    Ok(all)
}

/// Returns the removed values of a namespace and the removed shared ones, as far as the caller may bring them back. Each
/// comes with whether it was secret.
pub(crate) fn removed(app: &App, admitted: &Admitted, namespace: &str) -> Vec<(ValueKey, bool)> {
    let mut all = table(app).all_previous();
    all.retain(|(key, previous)| {
        (key.is_shared() || key.namespace() == namespace)
            && table(app).value(key).is_none()
            && may_set(app, admitted, key.namespace(), previous.sealed().map(|_| key.name()))
    });
    all.into_iter().map(|(key, previous)| (key, previous.is_secret())).collect()
}

/// Whether any configuration keeps a value from being removed, even one that the caller may not read.
pub(crate) fn is_in_use(app: &App, namespace: &str, name: &str) -> bool {
    !table(app).users_of(&ValueKey::new(namespace, name)).is_empty()
}

/// Whether the caller may set plain values or secrets in a namespace. It only decides which buttons are shown.
pub(crate) fn may_set(app: &App, admitted: &Admitted, namespace: &str, secret: Option<&str>) -> bool {
    match secret {
        Some(name) => admitted.would_have(app, Access::Secret(Action::Write), || Names::of_secret(namespace, name)),
        None => admitted.would_have(app, Access::Configuration(Action::Write), || Names::group(namespace, "*")),
    }
}

/// Returns why applications can't read the current text of a key. The caller has read that text.
pub(crate) fn flaw_of(app: &App, key: &Key) -> Option<String> {
    table(app).visible_as(key, None)?.delivered().err().map(ToString::to_string)
}

/// Returns a text that the caller has read as applications get it, but with its secrets masked. This is slow work.
pub(crate) fn masked(app: &App, key: &Key, source: &Configuration) -> Result<String> {
    let text = texts::string(app, &source.content.text)?;
    if !source.content.has_references() {
        return Ok(text);
    }
    let filled = template_of(key, &source.content, &text).and_then(|template| {
        let used = table(app).used_by(key.namespace(), &template, None);
        references::fill(&template, &text, &|name| match filling(&template, &used, name) {
            Filling::Secret(_) => Filling::Secret(Some(MASK)),
            other => other,
        })
    });
    filled.map_err(|flaw| Error::Input(format!("{key}: {flaw}")))
}

/// Says what would become of the references in a text, and publishes nothing. Whoever may publish and read a key could
/// see each plain value there anyway.
pub(crate) async fn review(app: &App, by: &Publisher, publication: Publication) -> Result<Review> {
    let key = &publication.key;
    [Action::Read, Action::Write].into_iter().try_for_each(|action| require(app, &by.admitted, action, key))?;
    by.admitted.require_current()?;
    limits::check_text(key, &publication.text)?;
    let (registry, refuses_hazards) = (app.registry.clone(), hazards::are_refused(app, by));
    let work = move || review_texts(registry.configurations(), publication, refuses_hazards);
    let (review, outlook) = configurations::work(app, by.peer, work).await?;
    Ok(Review { lockouts: outlook::lockouts(app, &[outlook]).await, ..review })
}

/// Returns the part of a review that needs no listeners, and what these would read.
fn review_texts(table: &Configurations, publication: Publication, refuses_hazards: bool) -> (Review, Outlook) {
    let dropped = dropped_secrets(table, &publication).into_iter().map(String::from).collect();
    let Publication { key, text, kind, details } = publication;
    let kind = table.kind_under(&key, kind, &details);
    let details = references::marked(details, kind, key.data_id(), &text);
    let content = Content { text: Text::of(text.as_bytes()), kind, details };
    let mut review = Review { dropped, ..Review::default() };
    let mut flaw = if refuses_hazards { hazards::slip(table, &key, kind, &text) } else { None };
    let mut secrets = Vec::new();
    if content.has_references() {
        let trial = Trial::of(table, &key, &content, &text);
        flaw = flaw.or_else(|| trial.flaw(table, &key, &content, &text, refuses_hazards));
        for (name, found) in trial.template.names.iter().zip(&trial.used) {
            let (kind, text) = describe(found.as_ref());
            review.references.push(Reference { name: name.to_string(), kind, text });
        }
        secrets = secrets_in(&trial.used);
    }
    if let Some(flaw) = flaw {
        review.refusal = Some(flaw.to_string());
        review.dropped.clear();
    }
    let mut outlook = Outlook::of(table, &key);
    outlook.publish(content, secrets);
    (review, outlook)
}
