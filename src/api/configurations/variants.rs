//! The use cases of variants, the texts for some clients (`model::configuration::variant`).
//!
//! A variant is published like any other text, with its rule in its details. It ends when it is removed or promoted.
//! While a cluster has members of format level 4, the only variant is the beta text, and it has no history.

use std::sync::Arc;

use super::listen::Listening;
use super::publish::{Publisher, lacks_level};
use super::{check_readable, require};
use crate::api::{Admitted, App};
use crate::auth::access::Action;
use crate::error::{Error, Result};
use crate::model::configuration::variant::{BETA, Rule};
use crate::model::configuration::{Condition, Configuration, ConfigurationChange, Content, Draft, Key, detail};
use crate::model::format;

/// Returns the variants of a key in the order in which their rules are tried, as far as this node knows.
pub(crate) fn all(app: &App, admitted: &Admitted, key: &Key) -> Result<Vec<Arc<Configuration>>> {
    check_readable(app, admitted, key)?;
    Ok(app.registry.configurations().variants(key))
}

/// Returns the variant with this name. Only a current node says that there is none.
pub(crate) fn named(app: &App, admitted: &Admitted, key: &Key, name: &str) -> Result<Option<Arc<Configuration>>> {
    check_readable(app, admitted, key)?;
    let found = app.registry.configurations().text(key, Some(name));
    admitted.vouch(found.is_some()).map(|_| found)
}

/// Returns the names of the variants of a key that the caller is known to be allowed to read.
pub(crate) fn names(app: &App, key: &Key) -> Vec<String> {
    app.registry.configurations().variants(key).iter().filter_map(|one| one.content.variant().map(Into::into)).collect()
}

/// Returns the name of the variant that a listener is meant to read.
pub(crate) fn read_by(app: &App, listener: &Listening) -> Option<String> {
    let visible = app.registry.configurations().visible(&listener.key, || listener.reader())?;
    visible.content.variant().map(Into::into)
}

/// Whether a listener would read the variant with this `rule`, if that were published now.
pub(crate) fn would_reach(app: &App, rule: Rule<'_>, listener: &Listening) -> bool {
    let (reader, name) = (listener.reader(), rule.name());
    let wins = |other: Rule<'_>| other.name() != name && other.rank() < rule.rank() && other.matches(&reader);
    let others = app.registry.configurations().variants(&listener.key);
    rule.matches(&reader) && !others.iter().filter_map(|other| other.content.rule()).any(wins)
}

/// Fails unless all members know variants. The error is not one after which a client would ask another member.
fn require_level(app: &App) -> Result<()> {
    app.members.require_level(format::VARIANTS).map_err(|error| Error::Input(error.message().to_owned()))
}

/// Returns `draft` as all members can apply it. If they all know variants, a beta text gets its name, and so a history.
pub(super) fn for_members(app: &App, Draft { key, content }: Draft) -> Result<Draft> {
    let details = match content.variant() {
        None => return Ok(Draft { key, content }),
        Some(BETA) => {
            let name = require_level(app).is_ok().then_some((detail::VARIANT, BETA));
            content.details.iter().filter(|(name, _)| *name != detail::VARIANT).chain(name).collect()
        }
        Some(_) => require_level(app).map(|()| content.details.clone())?,
    };
    Ok(Draft { key, content: Content { details, ..content } })
}

/// Removes a variant, so that its clients read another text. It is no error if there is none.
pub(crate) async fn end(app: &App, by: &Publisher, key: Key, name: &str) -> Result<()> {
    require(app, &by.admitted, Action::Write, &key)?;
    let change = match require_level(app) {
        Ok(()) => ConfigurationChange::EndVariant(key, name.into(), by.signature(app)),
        Err(error) if name != BETA => return Err(error),
        Err(_) if lacks_level(app) => return Ok(()),
        Err(_) => ConfigurationChange::StopBeta(key),
    };
    by.run(app, change).await.map(drop)
}

/// Makes a variant the text for all clients, and ends it. `condition` can demand that the variant has a certain text.
pub(crate) async fn promote(app: &App, by: &Publisher, key: Key, name: &str, condition: Condition) -> Result<()> {
    require(app, &by.admitted, Action::Write, &key)?;
    require_level(app)?;
    by.run(app, ConfigurationChange::Promote(key, name.into(), condition, by.signature(app))).await.map(drop)
}
