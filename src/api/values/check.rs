//! Checks the references of texts before they are published.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;

use tokio::sync::RwLockReadGuard;

use super::outlook::{self, Outlook};
use super::{filling, hazards, table, template_of};
use crate::api::configurations::publish::{Checks, Publication, Publisher, expect_current};
use crate::api::{App, configurations, current};
use crate::error::{Error, Result};
use crate::model::configuration::reference::{self, Flaw, Hazard, Template};
use crate::model::configuration::value::{SHARED, ValueKey};
use crate::model::configuration::{Condition, Content, Draft, Key, Kind, NumberedPiece, Piece, Text, TextId, variant};
use crate::model::format::ENCODINGS;
use crate::model::guard::Expect;
use crate::registry::{Changed, Configurations, Used};
use crate::wire::references::{self, trial};
use crate::wire::syntax;

/// What would become of a source.
pub(in crate::api) struct Trial {
    pub(super) template: Arc<Template>,
    pub(super) used: Box<Used>,
    /// The size of the filled text in bytes.
    pub(super) outcome: Result<usize, Flaw>,
}

impl Trial {
    /// Fills the `source` of a new `content`. Unless that is small, this is slow work.
    pub(in crate::api) fn of(table: &Configurations, key: &Key, content: &Content, source: &str) -> Self {
        match template_of(key, content, source) {
            Ok(template) => Self::with(table, key, content.kind, (source, Arc::new(template)), None),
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

    /// Returns why the `source` of `content` can't be published under a key.
    pub(in crate::api) fn flaw(
        &self,
        table: &Configurations,
        key: &Key,
        content: &Content,
        source: &str,
        minds_hazards: bool,
    ) -> Option<Flaw> {
        match &self.outcome {
            Err(flaw) => Some(flaw.clone()),
            Ok(_) if minds_hazards => hazards::first_new(self.hazards(key, content.kind, source), || {
                let same = table.texts(key).into_iter().filter(|one| one.content.text == content.text);
                same.flat_map(|one| hazards::of_stored(table, key, &one.content, source)).collect()
            }),
            Ok(_) => None,
        }
    }

    /// Returns what the source would count for in the quota.
    pub(super) fn weight(&self) -> usize {
        self.outcome.as_ref().map_or(0, |bytes| *bytes) + self.template.weight()
    }

    pub(super) fn hazards(&self, key: &Key, kind: Kind, source: &str) -> Vec<Hazard> {
        let value = |name: &str| filling(&self.template, &self.used, name);
        references::hazards::of_references(kind, key.data_id(), &self.template, source, &value)
    }
}

pub(super) fn secrets_in(used: &Used) -> Vec<Box<str>> {
    used.iter().flatten().filter(|(_, known)| known.value.is_secret()).map(|(key, _)| key.name().into()).collect()
}

/// Returns the versions of the values that a text of `key` is filled with, and 0 for those that were looked for in vain.
pub(super) fn versions_in(key: &Key, template: &Template, used: &Used) -> impl Iterator<Item = (ValueKey, u64)> {
    template.names.iter().zip(used).flat_map(|(name, found)| {
        let absent = |namespace| (ValueKey::new(namespace, name), 0);
        match found.as_ref().map(|(value, known)| (value.clone(), known.value.version)) {
            Some(shared) if shared.0.is_shared() => vec![absent(key.namespace()), shared],
            Some(own) => vec![own],
            None => vec![absent(key.namespace()), absent(SHARED)],
        }
    })
}

/// Whether a publication has to be [approved](approve). A variant without references may still send some of its readers
/// to a text that has them.
pub(in crate::api) fn is_needed(table: &Configurations, Draft { key, content }: &Draft) -> bool {
    content.has_references() || content.variant().is_some() && !table.filled_of(key).is_empty()
}

/// The proof that the references of a publication have been checked.
pub(in crate::api) struct Approval<'a> {
    /// What it was checked against.
    pub(in crate::api) read: Vec<Expect>,
    /// How much more of the quota the filled texts will take, in bytes.
    pub(in crate::api) growth: usize,
    _turn: RwLockReadGuard<'a, ()>,
}

/// Fails unless the present listeners can read all `drafts` exactly. Their texts are among the `pieces`, or stored.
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
    for draft in drafts.iter().filter(|draft| is_needed(table(app), draft)) {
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
    let registry = app.registry.clone();
    let rules = Rules {
        takes_flaws: by.checks == Checks::Preload,
        refuses_hazards: hazards::are_refused(app, by),
        quota: app.quota().bytes,
    };
    let work = move || try_all(registry.configurations(), published, &carried, rules);
    let Trials { growth, outlooks, versions } = configurations::work(app, by.peer, work).await??;
    outlook::refuse_lockouts(app, by, &outlooks).await?;
    read.extend(outlooks.iter().flat_map(Outlook::guard).cloned());
    read.extend(versions.into_iter().map(|(key, version)| Expect::Value(key, version)));
    Ok(Approval { read, growth, _turn: turn })
}

/// Says which flaws of a source refuse a publication, and how much room there is.
#[derive(Clone, Copy)]
struct Rules {
    takes_flaws: bool,
    refuses_hazards: bool,
    /// The quota in bytes.
    quota: usize,
}

/// What would become of several sources.
struct Trials {
    /// How much more of the quota they take when they are filled, in bytes.
    growth: usize,
    outlooks: Vec<Outlook>,
    /// The values that they were filled with, and with 0 those that were looked for in vain.
    versions: BTreeMap<ValueKey, u64>,
}

/// Fills all `drafts`, but stops as soon as their growth is above the quota.
fn try_all(
    table: &Configurations,
    drafts: Vec<Draft>,
    carried: &HashMap<TextId, Vec<Piece>>,
    rules: Rules,
) -> Result<Trials> {
    let mut taken = 0;
    let mut freed = 0;
    let mut outlooks = Vec::new();
    let mut versions = BTreeMap::new();
    for Draft { key, mut content } in drafts {
        content.kind = table.kind_under(&key, content.kind, &content.details);
        let mut secrets = Vec::new();
        if content.has_references() {
            let text = &content.text;
            let unpacked = carried.get(&text.id).and_then(|pieces| String::from_utf8(text.unpack(pieces)?).ok());
            let source = unpacked.map_or_else(|| table.source_text(text), Ok).map_err(|flaw| refusal(&key, &flaw))?;
            let trial = Trial::of(table, &key, &content, &source);
            if !rules.takes_flaws
                && let Some(flaw) = trial.flaw(table, &key, &content, &source, rules.refuses_hazards)
            {
                return Err(refusal(&key, &flaw));
            }
            for (value, version) in versions_in(&key, &trial.template, &trial.used) {
                // If a value changes between two drafts, its first version fails the guard.
                versions.entry(value).or_insert(version);
            }
            taken += trial.weight();
            secrets = secrets_in(&trial.used);
        }
        let replaced = table.filled_of(&key).into_iter().find(|old| old.source.content.variant() == content.variant());
        freed += replaced.map_or(0, |old| old.size());
        if taken > freed + rules.quota {
            break;
        }
        outlook::last_of(&mut outlooks, table, &key).publish(content, secrets);
    }
    Ok(Trials { growth: taken.saturating_sub(freed), outlooks, versions })
}

pub(in crate::api) fn refusal(key: &Key, flaw: &Flaw) -> Error {
    Error::Input(format!("{key}: {flaw}"))
}

/// Returns the secrets that a publication drops the references to. A tool that writes back what it has read does so, and
/// its text has the secret itself. It may have read the text that it replaces, or any variant. This is slow work.
pub(super) fn dropped_secrets(table: &Configurations, new: &Publication) -> Vec<Box<str>> {
    let Publication { key, text, kind, details } = new;
    let present = table.text(key, variant::name_in(details)).or_else(|| table.current(key));
    if present.as_ref().is_some_and(|present| present.content.text == Text::of(text.as_bytes())) {
        return Vec::new();
    }
    let mut dropped = BTreeSet::new();
    for filled in table.filled_of(key).iter().filter(|filled| !filled.secrets.is_empty()) {
        let read = &filled.source.content;
        if read.variant().is_none() && present.as_ref().is_some_and(|present| present.content.variant().is_some()) {
            continue;
        }
        // Such a tool seldom names the type, but its text has the comments of the one that it has read.
        let language = syntax::language(if *kind == Kind::Text { read.kind } else { *kind }, key.data_id());
        let template = references::read(language, ENCODINGS, text);
        let is_kept = |name: &str| match &template {
            Ok(template) => template.uses(name),
            Err(_) => reference::names(text).any(|found| found == name),
        };
        dropped.extend(filled.secrets.iter().filter(|name| !is_kept(name)).cloned());
    }
    dropped.into_iter().collect()
}

/// Fails if a publication that is not forced has [`dropped_secrets`].
pub(in crate::api) async fn require_kept_secrets(app: &App, by: &Publisher, new: &Publication) -> Result<()> {
    let key = &new.key;
    if by.checks != Checks::All || table(app).filled_of(key).iter().all(|filled| filled.secrets.is_empty()) {
        return Ok(());
    }
    let (registry, new) = (app.registry.clone(), new.clone());
    let dropped = configurations::work(app, by.peer, move || dropped_secrets(registry.configurations(), &new)).await?;
    dropped.first().map_or(Ok(()), |name| {
        Err(Error::Input(format!(
            "{key}: the new text drops the reference to the secret {name}, which the present text or a gray release has, \
             so it may have the secret itself; edit the source, which `nacre configs get` prints, or publish with force=true"
        )))
    })
}
