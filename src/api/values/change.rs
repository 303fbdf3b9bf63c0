//! The use cases that set, remove and reseal values.

use std::sync::Arc;

use super::check::Trial;
use super::rights::{self, Exposure, Readers};
use super::{key_of, table};
use crate::api::configurations::publish::{Checks, Promise, Publisher};
use crate::api::configurations::{self, may, prune, require_access};
use crate::api::{Admitted, App, Guard, change_with, current};
use crate::auth::Area;
use crate::auth::access::{ADMIN, Action, Names};
use crate::error::{Error, Result};
use crate::model::configuration::reference::Flaw;
use crate::model::configuration::value::{Body, MAX_VALUE_BYTES, SHARED, Value, ValueKey};
use crate::model::configuration::{ConfigurationChange, Key, Signature};
use crate::model::guard::Expect;
use crate::model::plural::some_of;
use crate::registry::{Configurations, Known, value_weight};
use crate::wire::values::{OPEN_TO_ALL, Resealed, Set, Setting, WAS_PLAIN};

/// Gives a value a new text, which all its configurations get in one step.
pub(crate) async fn set(app: &App, by: &Publisher, setting: &Setting) -> Result<Set> {
    let key = key_of(&setting.namespace_id, &setting.name)?;
    if setting.text.len() > MAX_VALUE_BYTES {
        return Err(Error::Input(format!("a value may have {MAX_VALUE_BYTES} bytes, not {}", setting.text.len())));
    }
    if setting.secret && key.is_shared() {
        return Err(Error::Input("a shared value can't be secret; set the secret in each namespace".into()));
    }
    change_with(app, || try_to_set(app, by, &key, setting)).await
}

/// Returns the guard for a change of a value. This must be called before anything else about the value is read.
async fn guard_of(app: &App, by: &Publisher, key: &ValueKey) -> Result<Guard> {
    let (registry, changed) = (app.registry.clone(), key.clone());
    let uses = configurations::work(app, by.peer, move || registry.configurations().version_of_uses(&changed)).await?;
    let given = Vec::from_iter(by.seen.map(|seen| Expect::Value(key.clone(), seen)));
    Ok(Guard { given, read: vec![Expect::Uses(key.clone(), uses)] })
}

async fn try_to_set(app: &App, by: &Publisher, key: &ValueKey, Setting { text, secret, .. }: &Setting) -> Result<Set> {
    current::require(app).await?;
    let _turn = app.values.turn.write().await;
    let guard = guard_of(app, by, key).await?;
    let old = table(app).value(key).map(|known| known.value);
    let is_secret = *secret || old.as_ref().is_some_and(|old| old.is_secret());
    rights::require_write(app, &by.admitted, key, is_secret)?;
    let mut warnings = Vec::new();
    if is_secret && table(app).value_named(key.namespace(), key.name()).is_some_and(|(_, old)| !old.value.is_secret()) {
        rights::require_write(app, &by.admitted, key, false)?;
        warnings.push(WAS_PLAIN.into());
    }
    if is_secret && !app.auth.guards(Area::Clients) {
        warnings.push(OPEN_TO_ALL.into());
    }
    let body = if is_secret { sealed(app, key, text)? } else { Body::Plain(text.as_str().into()) };
    if old.as_ref().is_none_or(|old| old.body != body) {
        let value = Arc::new(new_value(body, old.as_deref(), by.signature(app))?);
        replace(app, by, key, Some(Known { value, text: Some(text.as_str().into()) }), guard).await?;
    }
    let mut users: Vec<Key> = table(app).users_of(key).into_iter().map(|(user, _)| user).collect();
    users.dedup();
    Ok(Set { secret: is_secret, configurations: users.len(), warnings })
}

fn new_value(body: Body, old: Option<&Value>, by: Signature) -> Result<Value> {
    let random = getrandom::u64().map_err(|error| Error::Unavailable(format!("no random number: {error}")))?;
    // Programs that edit a backup read numbers of 53 bits exactly.
    Ok(Value { body, version: random >> 11, created: old.map_or(&by, |old| &old.created).clone(), modified: by })
}

/// Encrypts a secret with the first key, if most members have that.
fn sealed(app: &App, key: &ValueKey, text: &str) -> Result<Body> {
    if text.is_empty() {
        return Err(Error::Input("a secret can't be empty".into()));
    }
    let id = app.values.keys.first_id()?;
    let others = app.members.counted();
    let has_key = |address: &String| {
        let link = app.cluster.as_ref().and_then(|cluster| cluster.peers().links.get(address));
        link.is_some_and(|link| link.pulse().is_some_and(|pulse| pulse.secret_keys.contains(&id)))
    };
    let lacking: Vec<String> = others.iter().map(|member| member.address()).filter(|one| !has_key(one)).collect();
    if lacking.len() * 2 > others.len() {
        return Err(Error::Input(format!(
            "a secret needs a majority of members with its key; give this member's first key to {}",
            lacking.join(", ")
        )));
    }
    app.values.keys.seal(key, text).map(Body::Secret)
}

/// Stores or removes a value, if all its configurations can take that.
async fn replace(app: &App, by: &Publisher, key: &ValueKey, new: Option<Known>, guard: Guard) -> Result<()> {
    let (registry, changed, known, quota) = (app.registry.clone(), key.clone(), new.clone(), app.quota().bytes);
    let work = move || try_users(registry.configurations(), &changed, known.as_ref(), quota);
    let (growth, exposures) = configurations::work(app, by.peer, work)
        .await?
        .map_err(|(user, flaw)| Error::Input(format!("{}: {flaw}", shown(app, &by.admitted, &user))))?;
    let _promise = Promise::make(app, growth, 0)?;
    rights::refuse_lockouts(app, by, exposures).await?;
    by.run(app, guard, ConfigurationChange::PutValue(key.clone(), new.map(|known| known.value))).await?;
    prune::make_room(app, growth).await;
    Ok(())
}

/// Fills the users of a value with its `new` text. Returns how much more of the quota all that takes, and who gets
/// secrets. It stops as soon as the growth is above the `quota`.
fn try_users(
    table: &Configurations,
    key: &ValueKey,
    new: Option<&Known>,
    quota: usize,
) -> Result<(usize, Vec<Exposure>), (Key, Flaw)> {
    let mut taken = new.map_or(0, |new| value_weight(key, &new.value));
    let mut freed = table.value(key).map_or(0, |old| value_weight(key, &old.value));
    let mut exposures = Vec::new();
    for (user, old) in table.users_of(key) {
        let content = &old.source.content;
        let Ok(source) = table.source_text(&content.text) else { continue };
        let trial = Trial::with(table, &user, content.kind, (&source, old.template.clone()), Some((key, new)));
        match &trial.outcome {
            Ok(bytes) => taken += bytes,
            // A text may lack several values, and they are set one after the other.
            Err(flaw) if old.outcome.is_err() && !flaw.is_caused_by(key.name()) => {}
            Err(flaw) => return Err((user, flaw.clone())),
        }
        freed += old.size();
        if taken > freed + quota {
            break;
        }
        exposures.push(Exposure {
            key: user,
            readers: Readers::Of(content.variant().map(Into::into)),
            secrets: trial.secrets(),
        });
    }
    Ok((taken.saturating_sub(freed), exposures))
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
    let guard = guard_of(app, by, key).await?;
    let old = table(app).value(key);
    let is_secret = old.as_ref().is_some_and(|old| old.value.is_secret());
    if old.is_none() && rights::may_know(app, &by.admitted, key.namespace(), key.name()) {
        return Ok(false);
    }
    rights::require_write(app, &by.admitted, key, is_secret)?;
    let has_successor = !key.is_shared() && table(app).value(&ValueKey::new(SHARED, key.name())).is_some();
    let mut users: Vec<_> = table(app).users_of(key).iter().map(|(user, _)| shown(app, &by.admitted, user)).collect();
    users.dedup();
    let gives_way = has_successor && by.checks != Checks::All;
    if !users.is_empty() && !gives_way {
        let (name, users) = (key.name(), some_of(&users));
        let remedy = if has_successor { ", or use --force or force=true to give them the shared value" } else { "" };
        return Err(Error::Input(format!("{name} is in use by {users}; remove these references first{remedy}")));
    }
    replace(app, by, key, None, guard).await.map(|()| old.is_some())
}

/// Encrypts all secrets with the first key. Applications notice nothing. Only an admin may do that.
pub(crate) async fn reseal(app: &App, by: &Publisher) -> Result<Resealed> {
    require_access(app, &by.admitted, ADMIN, || Names::group("*", "*"))?;
    current::require(app).await?;
    let first = app.values.keys.first_id()?;
    let mut done = Resealed::default();
    let is_due = |known: &Known| known.text.is_none() || known.value.sealed().is_some_and(|sealed| sealed.key != first);
    for (key, known) in table(app).secrets(is_due) {
        if known.text.is_none() {
            done.lacking_key.push(key.to_string());
            continue;
        }
        let anew = |now: Option<Known>| {
            let Some(Known { value, text: Some(text) }) = now.filter(|now| now.value.is_secret()) else {
                return Ok(None);
            };
            let Value { body, version, .. } = new_value(sealed(app, &key, &text)?, None, value.modified.clone())?;
            Ok(Some(Value { body, version, ..(*value).clone() }))
        };
        put(app, by, &key, anew).await?;
        done.resealed += 1;
    }
    Ok(done)
}

/// Stores the values of a backup that this node lacks. Secrets stay encrypted as they are, so that needs no key.
pub(in crate::api) async fn preload(app: &App, by: &Publisher, values: &[(ValueKey, Arc<Value>)]) -> Result<()> {
    for (key, value) in values {
        let copy = |now: Option<Known>| match now {
            Some(_) => Ok(None),
            None => new_value(value.body.clone(), None, by.signature(app)).map(Some),
        };
        let _promise = Promise::make(app, value_weight(key, value), 0)?;
        put(app, by, key, copy).await?;
    }
    Ok(())
}

/// Stores what `make` makes of the present value, if anything, without a look at its configurations.
async fn put(
    app: &App,
    by: &Publisher,
    key: &ValueKey,
    make: impl Fn(Option<Known>) -> Result<Option<Value>>,
) -> Result<()> {
    change_with(app, || async {
        current::require(app).await?;
        let _turn = app.values.turn.write().await;
        let present = table(app).value(key);
        let guard =
            Guard::of_read([Expect::Value(key.clone(), present.as_ref().map_or(0, |known| known.value.version))]);
        let Some(value) = make(present)? else { return Ok(()) };
        by.run(app, guard, ConfigurationChange::PutValue(key.clone(), Some(Arc::new(value)))).await.map(drop)
    })
    .await
}
