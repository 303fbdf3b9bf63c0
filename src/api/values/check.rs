//! Checks the references of texts before they are published.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use tokio::sync::RwLockReadGuard;

use super::rights::{self, Exposure, Readers};
use super::{filling, table};
use crate::api::configurations::publish::{Checks, Publication, Publisher, expect_current};
use crate::api::{App, configurations, current};
use crate::error::{Error, Result};
use crate::model::configuration::reference::{self, Flaw, Template};
use crate::model::configuration::value::{SHARED, ValueKey};
use crate::model::configuration::{Condition, Draft, Key, Kind, NumberedPiece, Piece, TextId, variant};
use crate::model::guard::Expect;
use crate::registry::{Changed, Configurations, Used, Visible};
use crate::wire::references::{self, trial};
use crate::wire::syntax;

/// What would become of a source.
pub(in crate::api) struct Trial {
    pub(super) template: Arc<Template>,
    pub(super) used: Box<Used>,
    /// The size of the filled text in bytes.
    pub(in crate::api) outcome: Result<usize, Flaw>,
}

impl Trial {
    /// Fills a new source. Unless that is small, this is slow work.
    pub(in crate::api) fn of(table: &Configurations, key: &Key, kind: Kind, source: &str) -> Self {
        match references::read(syntax::language(kind, key.data_id()), source) {
            Ok(template) => Self::with(table, key, kind, (source, Arc::new(template)), None),
            Err(flaw) => Self { template: Arc::default(), used: Box::default(), outcome: Err(flaw) },
        }
    }

    /// Fills a source whose template is known, as if the value that is `changed` had been stored.
    pub(super) fn with(
        table: &Configurations,
        key: &Key,
        kind: Kind,
        (source, template): (&str, Arc<Template>),
        changed: Changed<'_>,
    ) -> Self {
        let used = table.used_by(key.namespace(), &template, changed);
        let value = |name: &str| filling(&template, &used, name);
        let language = syntax::language(kind, key.data_id());
        // A secret can always get a new text, even where an earlier release has let it be a key.
        let is_rotation = changed
            .is_some_and(|(key, new)| new.is_some() && table.value(key).is_some_and(|old| old.value.is_secret()));
        let checked = if is_rotation { Ok(()) } else { trial::with_stand_ins(language, &template, source, &value) };
        let outcome = checked.and_then(|()| trial::with_secrets(language, &template, source, &value));
        Self { template, used, outcome }
    }

    pub(super) fn secrets(&self) -> Vec<Box<str>> {
        self.used
            .iter()
            .flatten()
            .filter(|(_, known)| known.value.is_secret())
            .map(|(key, _)| key.name().into())
            .collect()
    }
}

/// The proof that the references of a publication have been checked.
pub(in crate::api) struct Approval<'a> {
    /// What it was checked against.
    pub(in crate::api) read: Vec<Expect>,
    /// How much more of the quota the filled texts will take, in bytes.
    pub(in crate::api) growth: usize,
    _turn: RwLockReadGuard<'a, ()>,
}

/// Fails unless applications can read all `drafts` with references. Their texts are among the `pieces`, or stored.
pub(in crate::api) async fn approve<'a>(
    app: &'a App,
    by: &Publisher,
    (drafts, pieces): (&[Draft], &[NumberedPiece]),
    condition: &Condition,
) -> Result<Approval<'a>> {
    current::require(app).await?;
    let turn = app.values.turn.read().await;
    let spares_existing = matches!(condition, Condition::Skip | Condition::Abort);
    let mut read = Vec::new();
    let mut published = Vec::new();
    for draft in drafts.iter().filter(|draft| draft.content.has_references()) {
        let Draft { key, content } = draft;
        let current = table(app).current(key);
        let is_spared = spares_existing && current.is_some();
        // A variant may get its type from the current text.
        if is_spared || content.variant().is_some() {
            read.push(expect_current(key, current.as_deref()));
        }
        if !is_spared {
            published.push(draft.clone());
        }
    }
    let mut carried: HashMap<TextId, Vec<Piece>> = HashMap::new();
    pieces.iter().for_each(|(id, _, piece)| carried.entry(*id).or_default().push(piece.clone()));
    let (registry, checks, quota) = (app.registry.clone(), by.checks, app.quota().bytes);
    let work = move || try_all(registry.configurations(), published, &carried, checks, quota);
    let Trials { growth, exposures, versions } = configurations::work(app, by.peer, work).await??;
    rights::refuse_lockouts(app, by, exposures).await?;
    read.extend(versions.into_iter().map(|(key, version)| Expect::Value(key, version)));
    Ok(Approval { read, growth, _turn: turn })
}

/// What would become of several sources.
struct Trials {
    /// How much more of the quota their filled texts take, in bytes.
    growth: usize,
    exposures: Vec<Exposure>,
    /// The values that they were filled with, and with 0 those that were looked for in vain.
    versions: BTreeMap<ValueKey, u64>,
}

/// Fills all `drafts`, but stops as soon as their growth is above the `quota`.
fn try_all(
    table: &Configurations,
    drafts: Vec<Draft>,
    carried: &HashMap<TextId, Vec<Piece>>,
    checks: Checks,
    quota: usize,
) -> Result<Trials> {
    let mut taken = 0;
    let mut freed = 0;
    let mut exposures = Vec::new();
    let mut versions = BTreeMap::new();
    for draft in drafts {
        let (key, text) = (&draft.key, &draft.content.text);
        let unpacked = carried.get(&text.id).and_then(|pieces| String::from_utf8(text.unpack(pieces)?).ok());
        let source = unpacked.map_or_else(|| table.source_text(text), Ok).map_err(|flaw| refusal(key, &flaw))?;
        let trial = Trial::of(table, key, table.kind_under(key, draft.content.kind, &draft.content.details), &source);
        match &trial.outcome {
            Ok(bytes) => taken += bytes,
            Err(_) if checks == Checks::Preload => {}
            Err(flaw) => return Err(refusal(key, flaw)),
        }
        for (name, found) in trial.template.names.iter().zip(&trial.used) {
            for key in [key.namespace(), SHARED].map(|namespace| ValueKey::new(namespace, name)) {
                let used = found.as_ref().filter(|(used, _)| *used == key);
                // If a value changes between two drafts, its first version fails the guard.
                versions.entry(key).or_insert(used.map_or(0, |(_, known)| known.value.version));
                if used.is_some() {
                    break;
                }
            }
        }
        let replaced =
            table.filled_of(key).into_iter().find(|old| old.source.content.variant() == draft.content.variant());
        freed += replaced.map_or(0, |old| old.size());
        if taken > freed + quota {
            break;
        }
        let readers =
            if draft.content.variant().is_some() { Readers::ByRule(draft.content) } else { Readers::Of(None) };
        exposures.push(Exposure { key: draft.key, readers, secrets: trial.secrets() });
    }
    Ok(Trials { growth: taken.saturating_sub(freed), exposures, versions })
}

fn refusal(key: &Key, flaw: &Flaw) -> Error {
    Error::Input(format!("{key}: {flaw}"))
}

/// Returns the text that a publication of a `variant`, or of the current text, takes the place of.
pub(super) fn present(app: &App, key: &Key, variant: Option<&str>) -> Option<Visible> {
    table(app).visible_as(key, variant).or_else(|| table(app).visible_as(key, None))
}

/// Fails if a publication drops the reference to a secret. A tool that writes back what it has read does so, and its
/// text has the secret itself.
pub(in crate::api) async fn require_kept_secrets(app: &App, by: &Publisher, new: &Publication) -> Result<()> {
    let Publication { key, text, kind, details } = new;
    let filled = table(app).filled_of(key);
    if by.checks != Checks::All || filled.iter().all(|filled| filled.secrets.is_empty()) {
        return Ok(());
    }
    let Some(present) = present(app, key, variant::name_in(details)) else { return Ok(()) };
    // Such a tool seldom names the type, but its text has the comments of the present one.
    let kind = if *kind == Kind::Text { present.source().content.kind } else { *kind };
    let (language, source) = (syntax::language(kind, key.data_id()), text.clone());
    let template = configurations::work(app, by.peer, move || references::read(language, &source)).await?;
    let is_kept = |name: &str| match &template {
        Ok(template) => template.uses(name),
        Err(_) => reference::find(text).any(|(_, found)| found == Some(name)),
    };
    present.secrets().iter().find(|name| !is_kept(name)).map_or(Ok(()), |name| {
        Err(Error::Input(format!(
            "{key}: the new text drops the reference to the secret {name}, so it may have the secret itself; edit the \
             source, which `nacre configs get` prints, or publish with force=true"
        )))
    })
}
