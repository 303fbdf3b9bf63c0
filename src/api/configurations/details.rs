//! The use case that changes the details of a configuration, such as its description, and keeps its text.
//!
//! The change is a change set whose guard names the text that was read. So it never brings back a text that somebody has
//! replaced or removed meanwhile. It reads the configuration again instead.

use super::publish::{self, Publisher, expect_current};
use super::{hotfixes, require};
use crate::api::{App, Guard, change_with};
use crate::auth::access::Action;
use crate::error::{Error, Result};
use crate::model::Metadata;
use crate::model::configuration::{Condition, Content, Draft, Key, Terms};
use crate::wire::configuration::limits;

/// Replaces the `named` details of the current text, and keeps all others. An empty value removes a detail. Returns
/// whether the configuration exists.
pub(crate) async fn change(app: &App, by: &Publisher, key: Key, named: Metadata) -> Result<bool> {
    require(app, &by.admitted, Action::Write, &key)?;
    limits::check_as_nacos(&named)?;
    by.admitted.require_current()?;
    let table = app.registry.configurations();
    change_with(app, || async {
        // A change would end the doubt, and so send listeners a text that may be outdated.
        if table.doubts(&key) {
            return Err(Error::Unavailable(format!("a store was damaged, so publish the text of {key} again first")));
        }
        let Some(current) = table.current(&key) else { return Ok(false) };
        let kept = current.content.details.iter().filter(|(name, _)| named.get(name).is_none());
        let content = Content { details: kept.chain(named.iter()).collect(), ..current.content };
        limits::check_storable(&content.details)?;
        let message = format!("{}{}/{}", hotfixes::DETAILS, key.group(), key.data_id());
        let guard = Guard::of_read([expect_current(&key, Some(&current))]);
        let drafts = vec![Draft { key: key.clone(), content }];
        let terms = Terms { message, ..Terms::default() };
        publish::commit(app, by, guard, (drafts, Vec::new()), Condition::Overwrite, Some(terms)).await?;
        Ok(true)
    })
    .await
}
