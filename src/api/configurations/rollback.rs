//! The use cases that publish an earlier text of a configuration again, and that show beforehand what this would change.
//!
//! The text of a variant becomes this variant again. A rollback of the current text is a change set.

use super::preview::{Preview, VALUES_STAY};
use super::publish::{self, Publisher};
use super::versions::{self, Place};
use super::{hotfixes, keep, require, revision, variants};
use crate::api::{Admitted, App, Guard, change_with};
use crate::auth::access::Action;
use crate::error::{Error, Result};
use crate::model::configuration::{Condition, Content, Key, Operation, Terms};
use crate::model::guard::Expect;
use crate::wire::change_set::Plan;

/// What a rollback goes back to.
#[derive(Clone, Copy)]
pub(crate) enum Target {
    /// The text that the entry of the history with this number has, as Nacos counts.
    Entry(u64),
    /// The [version](versions) with this number. If the last change of the key was a deletion that removed this text, the
    /// rollback brings back all texts of that deletion: the current one and the variants.
    Version(u64),
}

/// Returns the earlier texts that a rollback brings back, the one for all clients first.
fn earlier(app: &App, admitted: &Admitted, key: &Key, target: Target) -> Result<Vec<Content>> {
    let number = match target {
        Target::Version(number) => number,
        Target::Entry(number) => {
            let found = revision(app, admitted, key, number)?;
            let found = found.ok_or_else(|| Error::Input(format!("the history of {key} has no entry {number}")))?;
            return Ok(vec![found.content.clone()]);
        }
    };
    let version = versions::of(app, admitted, key)?.into_iter().find(|version| version.number == number);
    let version = version.ok_or_else(|| Error::Input(format!("{key} has no version {number}")))?;
    let Some((place, content)) = version.text else {
        return Err(Error::Input(format!("version {number} of {key} is a deletion; choose the one before it")));
    };
    let history = app.registry.configurations().history(key);
    let last_command = history.chunk_by(|(_, one), (_, next)| one.by == next.by).next().unwrap_or_default();
    let is_deletion = last_command.iter().all(|(_, one)| one.operation == Operation::Remove);
    if is_deletion && last_command.iter().any(|(number, _)| place == Place::History(*number)) {
        return Ok(last_command.iter().rev().map(|(_, one)| one.content.clone()).collect());
    }
    Ok(vec![content])
}

/// Returns what a rollback publishes. Each text keeps the type and the details that are set now.
fn contents(app: &App, admitted: &Admitted, key: &Key, target: Target) -> Result<Vec<Content>> {
    let table = app.registry.configurations();
    let mut contents = earlier(app, admitted, key, target)?;
    for content in &mut contents {
        if let Some(present) = table.text(key, content.variant()) {
            *content = keep::newer(content, &present.content);
        }
        content.kind = table.kind_under(key, content.kind, &content.details);
    }
    Ok(contents)
}

/// Returns what [`roll_back`] would change. This is slow work.
pub(crate) fn plan(app: &App, admitted: &Admitted, key: &Key, target: Target, has_diffs: bool) -> Result<Plan> {
    let mut preview = Preview::begin(app, admitted, key, has_diffs)?;
    for content in contents(app, admitted, key, target)? {
        preview.publish(&content, if content.has_references() { vec![VALUES_STAY.into()] } else { Vec::new() })?;
    }
    Ok(preview.finish())
}

/// Publishes the texts of `target` again, wholly or not at all.
pub(crate) async fn roll_back(app: &App, by: &Publisher, key: Key, target: Target, condition: Condition) -> Result<()> {
    require(app, &by.admitted, Action::Write, &key)?;
    by.admitted.require_current()?;
    let by = &Publisher { goes_back: true, ..by.clone() };
    change_with(app, || async {
        let guard = Guard::of_read([Expect::Version(key.clone(), app.registry.configurations().version(&key))]);
        let contents = contents(app, &by.admitted, &key, target)?;
        let drafts =
            contents.iter().map(|content| variants::with_name(publish::copy_of(key.clone(), content))).collect();
        let is_one_variant = matches!(&*contents, [only] if only.variant().is_some());
        let terms = if is_one_variant {
            None
        } else {
            Some(Terms { message: hotfixes::rollback_of(&key), ..Terms::default() })
        };
        publish::commit(app, by, guard, (drafts, Vec::new()), condition.clone(), terms).await.map(drop)
    })
    .await
}
