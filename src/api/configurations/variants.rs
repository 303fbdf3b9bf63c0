//! The use cases of variants, the texts for some clients (`model::configuration::variant`).
//!
//! A variant is published like any other text, with its rule in its details. It ends when it is removed or promoted.

use std::sync::Arc;

use super::listen::Listening;
use super::publish::{self, Publisher};
use super::{check_readable, keep, require};
use crate::api::values::rights::{Exposure, refuse_lockouts};
use crate::api::{Admitted, App};
use crate::auth::access::Action;
use crate::error::Result;
use crate::model::configuration::variant::{BETA, Rule};
use crate::model::configuration::{Condition, Configuration, ConfigurationChange, Content, Draft, Key, detail};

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
    visible.source().content.variant().map(Into::into)
}

/// Whether a listener would read the variant with this `rule`, if that were published now.
pub(crate) fn would_reach(app: &App, rule: Rule<'_>, listener: &Listening) -> bool {
    let (reader, name) = (listener.reader(), rule.name());
    let wins = |other: Rule<'_>| other.name() != name && other.rank() < rule.rank() && other.matches(&reader);
    let others = app.registry.configurations().variants(&listener.key);
    rule.matches(&reader) && !others.iter().filter_map(|other| other.content.rule()).any(wins)
}

/// Gives a beta text its name, and so a history. Any other draft stays as it is.
pub(super) fn with_name(Draft { key, content }: Draft) -> Draft {
    if content.variant() != Some(BETA) {
        return Draft { key, content };
    }
    let others = content.details.iter().filter(|(name, _)| *name != detail::VARIANT);
    let details = others.chain([(detail::VARIANT, BETA)]).collect();
    Draft { key, content: Content { details, ..content } }
}

/// Removes a variant, so that its clients read another text. It is no error if there is none.
pub(crate) async fn end(app: &App, by: &Publisher, key: Key, name: &str) -> Result<()> {
    require(app, &by.admitted, Action::Write, &key)?;
    refuse_lockouts(app, by, vec![Exposure::of_move(app, &key, Some(name), None)]).await?;
    by.run(app, ConfigurationChange::EndVariant(key, name.into(), by.signature(app))).await.map(drop)
}

/// Makes a variant the text for all clients, and ends it. `condition` can demand that the variant has a certain text.
pub(crate) async fn promote(app: &App, by: &Publisher, key: Key, name: &str, condition: Condition) -> Result<()> {
    require(app, &by.admitted, Action::Write, &key)?;
    by.admitted.require_current()?;
    refuse_lockouts(app, by, vec![Exposure::of_move(app, &key, None, Some(name))]).await?;
    let table = app.registry.configurations();
    // `Promote` copies the type and the details from the variant, which would undo later changes of them in the text
    // for all clients. So the variant is first published again with those changes.
    if let (Some(variant), Some(current)) = (table.text(&key, Some(name)), table.current(&key))
        && current.modified.time_us > variant.modified.time_us
        && let content = keep::newer(&variant.content, &current.content)
        && (content.kind != variant.content.kind
            || variant.content.details.iter().any(|(name, value)| content.detail(name) != Some(value)))
    {
        let seen =
            if condition == Condition::Overwrite { Condition::Md5(content.text.md5.hex()) } else { condition.clone() };
        publish::commit(app, by, vec![with_name(Draft { key: key.clone(), content })], Vec::new(), seen, None).await?;
    }
    by.run(app, ConfigurationChange::Promote(key, name.into(), condition, by.signature(app))).await.map(drop)
}
