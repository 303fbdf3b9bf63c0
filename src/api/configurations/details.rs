//! The use case that changes the details of a configuration, such as its description, and keeps its text.
//!
//! The change is a change set whose guard names the version that was read. So it never brings back a text that somebody
//! has replaced or removed meanwhile. It reads the configuration again instead.

use super::publish::{self, Publisher};
use super::{hotfixes, require};
use crate::api::App;
use crate::auth::access::Action;
use crate::error::{Error, Result};
use crate::model::Metadata;
use crate::model::command::Outcome;
use crate::model::configuration::{Condition, Content, Draft, Key, Terms};
use crate::wire::configuration::limits;

/// How often a change is tried while others keep changing the same key.
const ATTEMPTS: usize = 20;

/// Replaces the `named` details of the current text, and keeps all others. An empty value removes a detail. Returns
/// whether the configuration exists.
pub(crate) async fn change(app: &App, by: &Publisher, key: Key, named: Metadata) -> Result<bool> {
    require(app, &by.admitted, Action::Write, &key)?;
    limits::check_as_nacos(&named)?;
    by.admitted.require_current()?;
    let table = app.registry.configurations();
    for _ in 0..ATTEMPTS {
        // The version is read first, so that a change between the two reads fails the guard.
        let guards = vec![(key.clone(), table.version(&key))];
        // A change would end the doubt, and so send listeners a text that may be outdated.
        if table.doubts(&key) {
            return Err(Error::Unavailable(format!("a store was damaged, so publish the text of {key} again first")));
        }
        let Some(current) = table.current(&key) else { return Ok(false) };
        let kept = current.content.details.iter().filter(|(name, _)| named.get(name).is_none());
        let content = Content { details: kept.chain(named.iter()).collect(), ..current.content };
        limits::check_storable(&content.details)?;
        let message = format!("{}{}/{}", hotfixes::DETAILS, key.group(), key.data_id());
        let (drafts, terms) =
            (vec![Draft { key: key.clone(), content }], Terms { guards, message, ..Terms::default() });
        let outcome = publish::commit(app, by, drafts, Vec::new(), Condition::Overwrite, Some(terms)).await?;
        if !matches!(outcome, Outcome::Outdated(_)) {
            return Ok(true);
        }
    }
    Err(Error::Unavailable(format!("others keep changing {key}; try again later")))
}
