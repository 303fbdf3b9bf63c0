//! The use cases that show values to people. None of them has the text of a secret.

use std::collections::{BTreeMap, BTreeSet};

use super::check::{Trial, present};
use super::rights::{self, Exposure, Readers};
use super::{filling, namespace_of, table};
use crate::api::configurations::publish::{Publication, Publisher};
use crate::api::configurations::{self, check_serving, may, require, texts};
use crate::api::{Admitted, App};
use crate::auth::access::{Access, Action, Names};
use crate::error::{Error, Result};
use crate::model::configuration::value::{Body, SHARED, ValueKey};
use crate::model::configuration::{Configuration, Content, Key, Text, reference, variant};
use crate::registry::{Known, Visible};
use crate::wire::configuration::limits;
use crate::wire::references::{self, Filling};
use crate::wire::syntax;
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
    let filled = references::read(syntax::language(source.content.kind, key.data_id()), &text).and_then(|template| {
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
    let Publication { key, text, kind, details } = publication;
    [Action::Read, Action::Write].into_iter().try_for_each(|action| require(app, &by.admitted, action, &key))?;
    by.admitted.require_current()?;
    let present = present(app, &key, variant::name_in(&details));
    let mut dropped: Vec<String> = present.iter().flat_map(Visible::secrets).map(ToString::to_string).collect();
    if reference::find(&text).next().is_none() {
        return Ok(Review { dropped, ..Review::default() });
    }
    limits::check_text(&key, &text)?;
    let (registry, tried, kind) = (app.registry.clone(), key.clone(), table(app).kind_under(&key, kind, &details));
    let trial =
        configurations::work(app, by.peer, move || Trial::of(registry.configurations(), &tried, kind, &text)).await?;
    dropped.retain(|name| trial.outcome.is_ok() && !trial.template.uses(name));
    let reference = |(name, found): (&str, &Option<_>)| {
        let (kind, text) = describe(found.as_ref());
        Reference { name: name.to_owned(), kind, text }
    };
    let references = trial.template.names.iter().map(|name| &**name).zip(&trial.used).map(reference).collect();
    let content = Content { text: Text::of(b""), kind, details };
    let readers = if content.variant().is_some() { Readers::ByRule(content) } else { Readers::Of(None) };
    let lockouts = rights::lockouts(app, vec![Exposure { key, readers, secrets: trial.secrets() }]).await;
    Ok(Review { references, refusal: trial.outcome.err().map(|flaw| flaw.to_string()), dropped, lockouts })
}
