//! The use case that encrypts all secrets with the first key, so that the others can be removed.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::change::{expect_both, new_value, sealed};
use super::{key_changes, table};
use crate::api::configurations::publish::Publisher;
use crate::api::configurations::require_access;
use crate::api::{App, Guard, change_with, current};
use crate::auth::access::{ADMIN, Names};
use crate::error::Result;
use crate::model::configuration::ConfigurationChange;
use crate::model::configuration::value::{Body, KeyId, Value, ValueKey};
use crate::wire::values::Resealed;

/// Reseals all secrets and previous texts. Applications notice nothing. Only an admin may do that.
pub(crate) async fn all(app: &App, by: &Publisher) -> Result<Resealed> {
    require_access(app, &by.admitted, ADMIN, || Names::group("*", "*"))?;
    current::require(app).await?;
    let first = key_changes::first_id(app)?;
    key_changes::require_reloaded(app)?;
    let locked = table(app).secrets(|known| known.text.is_none());
    let mut done = Resealed { resealed: 0, lacking_key: locked.iter().map(|(key, _)| key.to_string()).collect() };
    let secrets = table(app).secrets(|_| true).into_iter().map(|(key, known)| (key, known.value));
    let all = secrets.chain(table(app).all_previous());
    let due = all.filter(|(_, value)| value.sealed().is_some_and(|sealed| sealed.key != first));
    for key in BTreeSet::from_iter(due.map(|(key, _)| key)) {
        done.resealed += usize::from(change_with(app, || one(app, by, &key, first)).await?);
    }
    Ok(done)
}

/// Reseals a value and its previous text, as far as the node has their keys. Returns whether the value has changed.
async fn one(app: &App, by: &Publisher, key: &ValueKey, first: KeyId) -> Result<bool> {
    current::require(app).await?;
    let _turn = app.values.turn.write().await;
    let present = table(app).value(key);
    let mut previous = table(app).previous(key);
    let guard = Guard::of_read(expect_both(key, present.as_ref(), previous.as_deref()));
    let mut value = present.map(|known| known.value);
    let anew = |old: &Value| -> Result<Option<Body>> {
        let text = old.sealed().filter(|old| old.key != first).and_then(|old| app.values.keys().open(key, old));
        text.map(|text| sealed(app, key, &text)).transpose()
    };
    let mut is_resealed = false;
    if let Some(old) = &mut value
        && let Some(body) = anew(old)?
    {
        let Value { body, version, .. } = new_value(body, None, old.modified.clone())?;
        *old = Arc::new(Value { body, version, ..(**old).clone() });
        is_resealed = true;
    }
    // The previous text keeps its version, by which its age is counted.
    if let Some(old) = &mut previous
        && let Some(body) = anew(old)?
    {
        *old = Arc::new(Value { body, ..(**old).clone() });
    }
    by.run(app, guard, ConfigurationChange::ReplaceValue { key: key.clone(), value, previous }).await?;
    Ok(is_resealed)
}
