//! The use cases of variants, the texts for some clients (`model::configuration::variant`).
//!
//! A variant is published like any other text, with its rule in its details. It ends when it is removed or promoted.

use std::sync::Arc;

use super::listen::Listening;
use super::preview::Preview;
use super::publish::{Publisher, expect_md5};
use super::{change_sets, check_readable, keep, require};
use crate::api::values::check;
use crate::api::values::outlook::{Outlook, refuse_lockouts};
use crate::api::{Admitted, App, Guard, change_with};
use crate::auth::access::Action;
use crate::error::{Refusal, Result};
use crate::model::configuration::variant::{self, BETA, Rule};
use crate::model::configuration::{Condition, Configuration, ConfigurationChange, Content, Draft, Key, detail};
use crate::model::guard::Expect;
use crate::wire::change_set::Plan;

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
    let others = app.registry.configurations().variants(&listener.key);
    let kept = others.iter().filter_map(|other| other.content.rule()).filter(|other| other.name() != rule.name());
    variant::chosen(kept.chain([rule]), &listener.reader()) == Some(rule)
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

/// Removes a variant if it fits `condition`, so that its clients read another text. It is no error if there is none.
pub(crate) async fn end(app: &App, by: &Publisher, key: Key, name: &str, condition: Condition) -> Result<()> {
    require(app, &by.admitted, Action::Write, &key)?;
    change_with(app, || async {
        let given = Vec::from_iter(expect_md5(&condition, &key, Some(name)));
        let mut outlook = Outlook::of(app.registry.configurations(), &key);
        outlook.end(Some(name));
        let guard = Guard { given, read: outlook.guard().to_vec() };
        refuse_lockouts(app, by, &[outlook]).await?;
        by.run(app, guard, ConfigurationChange::EndVariant(key.clone(), name.into(), by.signature(app))).await.map(drop)
    })
    .await
}

/// Returns `variant` with the type and the details that the `current` text has got since, if that changes it. A promotion
/// copies them from the variant, which would undo such changes.
fn updated(variant: &Configuration, current: Option<&Configuration>) -> Option<Content> {
    let current = current.filter(|current| current.modified.time_us > variant.modified.time_us)?;
    let content = keep::newer(&variant.content, &current.content);
    let is_same = content.kind == variant.content.kind
        && variant.content.details.iter().all(|(name, value)| content.detail(name) == Some(value));
    if is_same { None } else { Some(content) }
}

/// Returns what [`promote`] would change. This is slow work.
pub(crate) fn plan_promotion(app: &App, admitted: &Admitted, key: &Key, name: &str) -> Result<Plan> {
    let mut preview = Preview::begin(app, admitted, key, true)?;
    let table = app.registry.configurations();
    let variant = table.text(key, Some(name)).ok_or_else(|| Refusal::UnknownVariant.about(name))?;
    let current = table.current(key);
    let content = updated(&variant, current.as_deref()).unwrap_or_else(|| variant.content.clone());
    let mut warnings = Vec::new();
    if current.as_ref().is_some_and(|current| current.modified.time_us > variant.created.time_us) {
        let change = change_sets::last_change(app, key);
        warnings.push(format!("this may revert a later change: it was {change}, after the variant {name} had begun"));
    }
    preview.publish(&content.promoted(current.as_ref().map(|current| &current.content)), warnings)?;
    preview.end(name);
    Ok(preview.finish())
}

/// Makes a variant the text for all clients, and ends it. `condition` can demand that the variant has a certain text.
pub(crate) async fn promote(app: &App, by: &Publisher, key: Key, name: &str, condition: Condition) -> Result<()> {
    require(app, &by.admitted, Action::Write, &key)?;
    by.admitted.require_current()?;
    let table = app.registry.configurations();
    change_with(app, || async {
        let mut guard = Guard::of_read([Expect::Version(key.clone(), table.version(&key))]);
        let mut outlook = Outlook::of(table, &key);
        outlook.promote(name);
        guard.read.extend_from_slice(outlook.guard());
        refuse_lockouts(app, by, &[outlook]).await?;
        let Some(variant) = table.text(&key, Some(name)) else {
            // The command is refused, for the guard of its caller or else for the missing variant.
            let promotion =
                ConfigurationChange::Promote(key.clone(), name.into(), Condition::Overwrite, by.signature(app));
            return by.run(app, guard, promotion).await.map(drop);
        };
        guard.given.extend(expect_md5(&condition, &key, Some(name)));
        let updated = updated(&variant, table.current(&key).as_deref());
        let draft = Draft { key: key.clone(), content: updated.unwrap_or_else(|| variant.content.clone()) };
        // Another type has other rules for values.
        if draft.content.kind != variant.content.kind && draft.content.has_references() {
            let drafts = std::slice::from_ref(&draft);
            guard.read.extend(check::approve(app, by, (drafts, &[]), &Condition::Overwrite).await?.read);
        }
        by.run(app, guard, ConfigurationChange::PromoteAs(draft, by.signature(app))).await.map(drop)
    })
    .await
}
