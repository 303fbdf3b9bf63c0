//! Finds the configurations that applications can't read, and the keys that this node lacks.

use std::sync::Arc;

use super::table;
use crate::api::App;
use crate::model::configuration::reference::Flaw;
use crate::model::configuration::value::{KeyId, SHARED};
use crate::model::plural;
use crate::registry::{Configurations, Filled};

/// The names of the node alerts. Their texts name configurations and values of all namespaces.
pub(in crate::api) const UNFILLED: &str = "missing-values";
pub(in crate::api) const KEY: &str = "secrets-key";
pub(in crate::api) const LOCKED_OUT: &str = "secrets-permission";
pub(in crate::api) const MISREAD: &str = "misread-values";
/// A message names at most this many causes.
const MAX_NAMED: usize = 5;

/// Joins the first few of some sentences with semicolons, because they have commas. Returns `None` if there are none.
pub(super) fn first_sentences(all: Vec<String>) -> Option<String> {
    let more = if all.len() > MAX_NAMED { format!("; and {} more", all.len() - MAX_NAMED) } else { String::new() };
    if all.is_empty() { None } else { Some(all.get(..MAX_NAMED).unwrap_or(&all).join("; ") + &more) }
}

/// Names the texts that can't be filled. Those that only lack a key are left to [`lacking_key`].
pub(in crate::api) fn unfilled(app: &App) -> Option<String> {
    let describe = |(key, filled): (_, Arc<Filled>)| match &filled.outcome {
        Ok(_) | Err(Flaw::Locked(_) | Flaw::Incomplete) => None,
        Err(flaw) => Some(format!("{key} ({flaw})")),
    };
    let found = first_sentences(table(app).filled_in(SHARED).into_iter().filter_map(describe).collect())?;
    Some(format!("applications can't read {found}"))
}

/// Names the secrets that this node can't decrypt.
pub(in crate::api) fn lacking_key(table: &Configurations) -> Option<String> {
    let locked = table.secrets(|known| known.text.is_none());
    if locked.is_empty() {
        return None;
    }
    let found = plural::some_of(&Vec::from_iter(locked.iter().map(|(key, _)| key)));
    Some(format!(
        "this node lacks the key of secrets, so applications can't read the configurations that use them: {found}; give \
         it the key in nacre.secrets.key-file or nacre.secrets.key and reload it, or set these secrets anew"
    ))
}

/// Names the secrets that this node can only decrypt until it ends.
pub(in crate::api) fn retired_key(app: &App) -> Option<String> {
    let keys = app.values.keys();
    let at_risk = table(app).secrets(|known| known.value.sealed().is_some_and(|sealed| !keys.has(sealed.key)));
    let at_risk = Vec::from_iter(at_risk.iter().filter(|(_, known)| known.text.is_some()).map(|(key, _)| key));
    if at_risk.is_empty() {
        return None;
    }
    Some(format!(
        "the settings no longer have the key of these secrets, so they can't be read after a restart: {}; put that key \
         back, or run `nacre values reseal` with another one",
        plural::some_of(&at_risk)
    ))
}

/// Returns the keys that stored secrets need, and this node lacks. A key that no secret needs yet is not among them,
/// so members can get a new one in turn.
pub(in crate::api) fn lacking_keys(app: &App) -> Vec<KeyId> {
    let locked = table(app).secrets(|known| known.text.is_none());
    let needed = locked.iter().filter_map(|(_, known)| Some(known.value.sealed()?.key));
    needed.filter(|id| !app.values.keys().has(*id)).collect()
}
