//! Decides who may use values and secrets, and reports the listeners that are locked out of a text.

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::Mutex;

use super::table;
use super::troubles::first_sentences;
use crate::api::configurations::require_access;
use crate::api::{Admitted, App};
use crate::auth::Area;
use crate::auth::access::{Access, Action, Names, Refusal};
use crate::error::Result;
use crate::model::configuration::Key;
use crate::model::configuration::value::{SHARED, ValueKey};
use crate::registry::Visible;

/// The node remembers at most this many listeners that are locked out.
const MAX_REMEMBERED: usize = 1_000;
/// Such a listener counts for this many ms after it has gone, because long polls have pauses.
const MEMORY_MS: u64 = 60_000;

/// Fails unless the caller may set or remove the secret, or the plain value, with this key.
pub(super) fn require_write(app: &App, admitted: &Admitted, key: &ValueKey, is_secret: bool) -> Result<()> {
    if is_secret {
        require_access(app, admitted, Access::Secret(Action::Write), || Names::of_secret(key.namespace(), key.name()))
    } else {
        require_access(app, admitted, Access::Configuration(Action::Write), || Names::group(key.namespace(), "*"))
    }
}

/// Whether the caller may see all values of a namespace. The shared ones belong to every namespace.
pub(super) fn may_list(app: &App, admitted: &Admitted, namespace: &str) -> bool {
    admitted.would_have(app, Access::Configuration(Action::Read), || Names::group(namespace, "*"))
}

/// Whether the caller has a right to the secret with this name, and so may know that it exists.
pub(super) fn has_secret(app: &App, admitted: &Admitted, namespace: &str, name: &str) -> bool {
    let has = |action| admitted.would_have(app, Access::Secret(action), || Names::of_secret(namespace, name));
    has(Action::Read) || has(Action::Write)
}

/// Whether the caller may know who has changed a value, and when.
pub(in crate::api) fn may_know(app: &App, admitted: &Admitted, namespace: &str, name: &str) -> bool {
    namespace == SHARED || may_list(app, admitted, namespace) || has_secret(app, admitted, namespace, name)
}

/// Fails unless the caller may learn that a value is missing.
pub(super) fn require_knowledge(app: &App, admitted: &Admitted, key: &ValueKey) -> Result<()> {
    if may_know(app, admitted, key.namespace(), key.name()) { Ok(()) } else { require_write(app, admitted, key, false) }
}

/// Returns a secret of a text that the caller may not read.
#[inline]
pub(in crate::api) fn forbidden<'v>(app: &App, admitted: &Admitted, key: &Key, text: &'v Visible) -> Option<&'v str> {
    text.secrets().iter().map(|name| &**name).find(|name| !admitted.may_read_secret(app, key.namespace(), name))
}

/// Fails unless the caller may read all secrets of a text.
pub(in crate::api) fn require_read(app: &App, admitted: &Admitted, key: &Key, text: &Visible) -> Result<()> {
    let require = |name: &str| {
        require_access(app, admitted, Access::Secret(Action::Read), || Names::of_secret(key.namespace(), name))
    };
    text.secrets().iter().try_for_each(|name| require(name))
}

/// Whether a listener may hear of a text. If not, the node alert will name it.
pub(in crate::api) fn lets_hear(app: &App, admitted: &Admitted, key: &Key, text: &Visible) -> bool {
    let Some(name) = forbidden(app, admitted, key, text) else { return true };
    let mut all = app.values.locked_out.0.lock();
    if let Some(user) = admitted.user() {
        let claim = (user.clone(), key.clone(), name.into());
        if all.len() < MAX_REMEMBERED || all.contains_key(&claim) {
            all.insert(claim, app.clock.now_ms());
        }
    }
    false
}

/// The users who listen to a key without the right to one of its secrets, with the time in ms at which they were seen.
#[derive(Default)]
pub(super) struct LockedOut(Mutex<BTreeMap<Claim, u64>>);

type Claim = (Arc<str>, Key, Box<str>);

/// Says which permission a listening `user` lacks for a secret of `key`, if any.
pub(super) fn lack(app: &App, user: &str, key: &Key, secret: &str) -> Option<String> {
    if !app.auth.guards(Area::Clients) {
        return None;
    }
    match Access::Secret(Action::Read)
        .check(app.registry.settings(), user, |_| Names::of_secret(key.namespace(), secret))
    {
        Err(Refusal::Forbidden(needed)) => Some(format!("the user {user} listens to {key}, but lacks the {needed}")),
        Ok(()) | Err(Refusal::Ambiguous) => None,
    }
}

/// Returns the text of the node alert, if a listener is locked out.
pub(in crate::api) fn trouble(app: &App) -> Option<String> {
    let now_ms = app.clock.now_ms();
    let mut lacks = Vec::new();
    app.values.locked_out.0.lock().retain(|(user, key, secret), seen_ms| {
        if app.push.listeners().any(key, |identity, _| identity.user.as_ref() == Some(user)) {
            *seen_ms = now_ms;
        }
        let is_used = table(app).filled_of(key).iter().any(|filled| filled.secrets.contains(secret));
        let found = if is_used && now_ms < *seen_ms + MEMORY_MS { lack(app, user, key, secret) } else { None };
        found.map(|found| lacks.push(found)).is_some()
    });
    first_sentences(lacks)
}
