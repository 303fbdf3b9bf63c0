//! The use cases that set and remove values, and that bring their previous texts back.

use std::sync::Arc;

use super::check::{Trial, secrets_in};
use super::outlook::{self, Outlook};
use super::{hazards, key_changes, key_of, rights, table};
use crate::api::configurations::publish::{Checks, Promise, Publisher};
use crate::api::configurations::{self, may, prune};
use crate::api::{Admitted, App, Guard, change_with, current};
use crate::auth::Area;
use crate::auth::access::Action;
use crate::error::{Error, Result};
use crate::model::configuration::reference::Flaw;
use crate::model::configuration::value::{Body, MAX_VALUE_BYTES, SHARED, Value, ValueKey};
use crate::model::configuration::{ConfigurationChange, Key, Signature};
use crate::model::format::PREVIOUS_TEXTS;
use crate::model::guard::Expect;
use crate::model::plural::some_of;
use crate::registry::{Configurations, Known, value_weight};
use crate::wire::values::{OPEN_TO_ALL, Set, Setting, WAS_PLAIN};

/// Gives a value a new text, which all its configurations get in one step.
pub(crate) async fn set(app: &App, by: &Publisher, setting: &Setting) -> Result<Set> {
    let key = key_of(&setting.namespace_id, &setting.name)?;
    if setting.text.len() > MAX_VALUE_BYTES {
        return Err(Error::Input(format!("a value may have {MAX_VALUE_BYTES} bytes, not {}", setting.text.len())));
    }
    if setting.secret && key.is_shared() {
        return Err(Error::Input("a shared value can't be secret; set the secret in each namespace".into()));
    }
    change_with(app, || async {
        current::require(app).await?;
        let _turn = app.values.turn.write().await;
        give_text(app, by, Present::read(app, by, &key).await?, &setting.text, setting.secret).await
    })
    .await
}

/// Gives a value its previous text again, also after its removal. The present text becomes the previous one.
pub(crate) async fn undo(app: &App, by: &Publisher, namespace: &str, name: &str) -> Result<Set> {
    let key = key_of(namespace, name)?;
    let by = &Publisher { goes_back: true, ..by.clone() };
    change_with(app, || async {
        current::require(app).await?;
        let _turn = app.values.turn.write().await;
        let mut present = Present::read(app, by, &key).await?;
        let Some(previous) = present.previous.take() else {
            rights::require_knowledge(app, &by.admitted, &key)?;
            app.members.require_level(PREVIOUS_TEXTS)?;
            return Err(Error::Input(format!("the value {key} has no previous text")));
        };
        for value in present.value.iter().map(|known| &known.value).chain([&previous]) {
            rights::require_write(app, &by.admitted, &key, value.is_secret())?;
        }
        let text = match &previous.body {
            Body::Plain(text) => Some(text.to_string()),
            Body::Secret(sealed) => app.values.keys().open(&key, sealed),
        };
        let lack = || Error::Input(format!("this node lacks the key of the previous text of {key}"));
        give_text(app, by, present, &text.ok_or_else(lack)?, previous.is_secret()).await
    })
    .await
}

/// What is stored under the key of a value before it changes.
struct Present<'k> {
    key: &'k ValueKey,
    value: Option<Known>,
    previous: Option<Arc<Value>>,
    /// This covers the value, its previous text, and all that a new text is checked against.
    guard: Guard,
}

impl<'k> Present<'k> {
    /// This must be called before anything else about the value is read.
    async fn read(app: &App, by: &Publisher, key: &'k ValueKey) -> Result<Self> {
        let (registry, changed) = (app.registry.clone(), key.clone());
        let work = move || registry.configurations().version_of_uses(&changed);
        let uses = Expect::Uses(key.clone(), configurations::work(app, by.peer, work).await?);
        let value = table(app).value(key);
        let previous = table(app).previous(key);
        let read = [uses].into_iter().chain(expect_both(key, value.as_ref(), previous.as_deref())).collect();
        let given = Vec::from_iter(by.seen.map(|seen| Expect::Value(key.clone(), seen)));
        Ok(Self { key, value, previous, guard: Guard { given, read } })
    }

    /// Returns the previous text after a change to `new`. A second run of the same change must not push out the text that
    /// the first one has replaced. And a secret must not stay behind unencrypted, although it was plain until now.
    fn previous_after(&self, app: &App, new: Option<&Known>) -> Result<Option<Arc<Value>>> {
        let is_repeated = self.value.as_ref().zip(new).is_some_and(|(old, new)| old.text == new.text);
        let old = self.value.as_ref().map(|old| old.value.clone());
        let kept = if is_repeated { self.previous.clone().or(old) } else { old.or_else(|| self.previous.clone()) };
        match kept.as_deref() {
            Some(kept @ Value { body: Body::Plain(text), .. }) if new.is_some_and(|new| new.value.is_secret()) => {
                let body = Body::Secret(app.values.keys().seal(self.key, text)?);
                Ok(Some(Arc::new(Value { body, ..kept.clone() })))
            }
            _ => Ok(kept),
        }
    }
}

/// Expects a value and its previous text to stay as they have been read.
pub(super) fn expect_both(key: &ValueKey, value: Option<&Known>, previous: Option<&Value>) -> [Expect; 2] {
    [
        Expect::Value(key.clone(), value.map_or(0, |known| known.value.version)),
        Expect::Previous(key.clone(), previous.map_or(0, |previous| previous.version)),
    ]
}

/// Sets a value. It becomes a secret if it `is_secret`, and a secret stays one.
async fn give_text(app: &App, by: &Publisher, present: Present<'_>, text: &str, is_secret: bool) -> Result<Set> {
    let key = present.key;
    let old = present.value.as_ref().map(|known| known.value.clone());
    let is_secret = is_secret || old.as_ref().is_some_and(|old| old.is_secret());
    rights::require_write(app, &by.admitted, key, is_secret)?;
    let mut warnings = Vec::new();
    if is_secret && table(app).value_named(key.namespace(), key.name()).is_some_and(|(_, old)| !old.value.is_secret()) {
        rights::require_write(app, &by.admitted, key, false)?;
        warnings.push(WAS_PLAIN.into());
    }
    if is_secret && !app.auth.guards(Area::Clients) {
        warnings.push(OPEN_TO_ALL.into());
    }
    if is_secret && text.is_empty() {
        return Err(Error::Input("a secret can't be empty".into()));
    }
    let body = if is_secret { sealed(app, key, text)? } else { Body::Plain(text.into()) };
    if old.as_ref().is_none_or(|old| old.body != body) {
        let value = Arc::new(new_value(body, old.as_deref(), by.signature(app))?);
        replace(app, by, present, Some(Known { value, text: Some(text.into()) })).await?;
    }
    let mut users: Vec<Key> = table(app).users_of(key).into_iter().map(|(user, _)| user).collect();
    users.dedup();
    Ok(Set { secret: is_secret, configurations: users.len(), warnings })
}

pub(super) fn new_value(body: Body, old: Option<&Value>, by: Signature) -> Result<Value> {
    let random = getrandom::u64().map_err(|error| Error::Unavailable(format!("no random number: {error}")))?;
    // Programs that edit a backup read numbers of 53 bits exactly.
    Ok(Value { body, version: random >> 11, created: old.map_or(&by, |old| &old.created).clone(), modified: by })
}

/// Encrypts a secret with the first key, if most members have that.
pub(super) fn sealed(app: &App, key: &ValueKey, text: &str) -> Result<Body> {
    let id = key_changes::first_id(app)?;
    let others = app.members.counted();
    let has_key = |address: &String| {
        let link = app.cluster.as_ref().and_then(|cluster| cluster.peers().links.get(address));
        link.is_some_and(|link| link.pulse().is_some_and(|pulse| pulse.secret_keys.contains(&id)))
    };
    let lacking: Vec<String> = others.iter().map(|member| member.address()).filter(|one| !has_key(one)).collect();
    if lacking.len() * 2 > others.len() {
        return Err(Error::Input(format!(
            "a secret needs a majority of members with its key; give this member's first key to {}, and reload them",
            lacking.join(", ")
        )));
    }
    app.values.keys().seal(key, text).map(Body::Secret)
}

/// Stores or removes a value, if all its configurations can take that.
async fn replace(app: &App, by: &Publisher, present: Present<'_>, new: Option<Known>) -> Result<()> {
    let key = present.key;
    let (registry, changed, known) = (app.registry.clone(), key.clone(), new.clone());
    let (refuses_hazards, quota) = (hazards::are_refused(app, by), app.quota().bytes);
    let work = move || try_users(registry.configurations(), &changed, known.as_ref(), refuses_hazards, quota);
    let (growth, outlooks) = configurations::work(app, by.peer, work)
        .await?
        .map_err(|(user, flaw)| Error::Input(format!("{}: {flaw}", shown(app, &by.admitted, &user))))?;
    let _promise = Promise::make(app, growth, 0)?;
    outlook::refuse_lockouts(app, by, &outlooks).await?;
    let previous = present.previous_after(app, new.as_ref())?;
    let weight = |previous: &Option<Arc<Value>>| previous.as_ref().map_or(0, |one| value_weight(key, one));
    let added = (growth + weight(&previous)).saturating_sub(weight(&present.previous));
    let change = ConfigurationChange::ReplaceValue { key: key.clone(), value: new.map(|known| known.value), previous };
    by.run(app, present.guard, change).await?;
    prune::make_room(app, added).await;
    Ok(())
}

/// Fills the users of a value with its `new` text. Returns how much more of the quota all that takes, and what their
/// listeners get. It stops as soon as the growth is above the `quota`.
fn try_users(
    table: &Configurations,
    key: &ValueKey,
    new: Option<&Known>,
    refuses_hazards: bool,
    quota: usize,
) -> Result<(usize, Vec<Outlook>), (Key, Flaw)> {
    let mut taken = new.map_or(0, |new| value_weight(key, &new.value));
    let mut freed = table.value(key).map_or(0, |old| value_weight(key, &old.value));
    let mut outlooks = Vec::new();
    for (user, old) in table.users_of(key) {
        let content = &old.source.content;
        let Ok(source) = table.source_text(&content.text) else { continue };
        let trial_with = |changed| Trial::with(table, &user, content.kind, (&source, old.template.clone()), changed);
        let trial = trial_with(Some((key, new)));
        // A text may lack several values, and they are set one after the other.
        if let Err(flaw) = &trial.outcome
            && (old.outcome.is_ok() || flaw.is_caused_by(key.name()))
        {
            return Err((user, flaw.clone()));
        }
        let hazards_of = |trial: &Trial| trial.hazards(&user, content.kind, &source);
        if refuses_hazards && let Some(flaw) = hazards::first_new(hazards_of(&trial), || hazards_of(&trial_with(None)))
        {
            return Err((user, flaw));
        }
        taken += trial.weight();
        freed += old.size();
        if taken > freed + quota {
            break;
        }
        let secrets = secrets_in(&trial.used);
        if *secrets != *old.secrets {
            outlook::last_of(&mut outlooks, table, &user).publish(content.clone(), secrets);
        }
    }
    Ok((taken.saturating_sub(freed), outlooks))
}

/// Names a configuration in an error. Whoever only looks after a secret needn't have a right to its configurations.
fn shown(app: &App, admitted: &Admitted, key: &Key) -> String {
    let is_known = may(app, admitted, Action::Read, key) || may(app, admitted, Action::Write, key);
    if is_known { key.to_string() } else { "a configuration that you may not read".into() }
}

/// Removes a value that no configuration uses. If that is forced, a shared value may take its place. Returns whether
/// there was such a value.
pub(crate) async fn remove(app: &App, by: &Publisher, namespace: &str, name: &str) -> Result<bool> {
    let key = key_of(namespace, name)?;
    change_with(app, || try_to_remove(app, by, &key)).await
}

async fn try_to_remove(app: &App, by: &Publisher, key: &ValueKey) -> Result<bool> {
    current::require(app).await?;
    let _turn = app.values.turn.write().await;
    let present = Present::read(app, by, key).await?;
    let Some(old) = &present.value else {
        return rights::require_knowledge(app, &by.admitted, key).map(|()| false);
    };
    rights::require_write(app, &by.admitted, key, old.value.is_secret())?;
    let has_successor = !key.is_shared() && table(app).value(&ValueKey::new(SHARED, key.name())).is_some();
    let mut users: Vec<_> = table(app).users_of(key).iter().map(|(user, _)| shown(app, &by.admitted, user)).collect();
    users.dedup();
    let gives_way = has_successor && by.checks != Checks::All;
    if !users.is_empty() && !gives_way {
        let (name, users) = (key.name(), some_of(&users));
        let remedy = if has_successor { ", or use --force or force=true to give them the shared value" } else { "" };
        return Err(Error::Input(format!("{name} is in use by {users}; remove these references first{remedy}")));
    }
    replace(app, by, present, None).await.map(|()| true)
}

/// Stores the values of a backup that this node lacks. Secrets stay encrypted as they are, so that needs no key.
pub(in crate::api) async fn preload(app: &App, by: &Publisher, values: &[(ValueKey, Arc<Value>)]) -> Result<()> {
    for (key, value) in values {
        let _promise = Promise::make(app, value_weight(key, value), 0)?;
        change_with(app, || async {
            current::require(app).await?;
            if table(app).value(key).is_some() {
                return Ok(());
            }
            let copy = Arc::new(new_value(value.body.clone(), None, by.signature(app))?);
            let guard = Guard::of_read([Expect::Value(key.clone(), 0)]);
            by.run(app, guard, ConfigurationChange::PutValue(key.clone(), Some(copy))).await.map(drop)
        })
        .await?;
    }
    Ok(())
}
