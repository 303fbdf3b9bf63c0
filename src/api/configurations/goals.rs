//! Finds out what a request wants of each key, whatever its origin is. This is slow work.

use std::collections::BTreeMap;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;

use super::publish::expect_current;
use super::search::{Query, candidates_of, hits};
use super::{change_sets, copies, has_doubt, may, reads_all, removals};
use crate::api::{Admitted, App, namespaces};
use crate::auth::access::Action;
use crate::error::{Error, Result};
use crate::import;
use crate::model::DEFAULT_NAMESPACE;
use crate::model::command::LabelText;
use crate::model::configuration::variant::title_of;
use crate::model::configuration::{Content, Key, Operation};
use crate::model::guard::Expect;
use crate::wire::change_set::{Options, Origin, Spared, Upload};
use crate::wire::source::{self, Choice, DOUBT, Reach, Source, Wanted};

/// What is wanted of one key.
pub(super) enum Goal {
    Text(Wanted),
    /// The key gets a text that the node has already, or none.
    Stored(Key, Option<Content>),
    /// The key can't get what is wanted, for this reason.
    Barred(Key, String),
}

impl Goal {
    fn key(&self) -> Option<Key> {
        match self {
            Goal::Text(one) => Key::new(one.namespace.as_deref().unwrap_or_default(), &one.group, &one.data_id).ok(),
            Goal::Stored(key, _) | Goal::Barred(key, _) => Some(key.clone()),
        }
    }
}

/// All that a request wants.
#[derive(Default)]
pub(super) struct Goals {
    pub(super) all: Vec<Goal>,
    pub(super) labels: BTreeMap<String, LabelText>,
    pub(super) remarks: Vec<String>,
    pub(super) undoes: Option<u64>,
    pub(super) spared: Vec<Spared>,
    /// The texts of the node from which the goals were made.
    pub(super) read: Vec<Expect>,
    reach: Reach,
}

pub(super) fn of(app: &App, admitted: &Admitted, origin: Origin, choice: &Choice, options: &Options) -> Result<Goals> {
    let target = choice.namespace.as_deref().unwrap_or(DEFAULT_NAMESPACE);
    let mut goals = match origin {
        Origin::Texts(source) => of_source(app, admitted, *source, target)?,
        Origin::Files(files) => of_source(app, admitted, import::of_files(decoded(files)?, choice)?, target)?,
        Origin::Namespace(from) => {
            let mut goals = Goals::default();
            let (from, everything) = (readable(app, admitted, &from)?, Choice::default());
            // What the caller may not read is spared, whether it is chosen or not.
            let sought = if reads_all(app, admitted, &from) { choice } else { &everything };
            for (key, found) in candidates_of(app, &from, sought) {
                let copy = Key::new(target, key.group(), key.data_id())?;
                if !may(app, admitted, Action::Read, &key) {
                    goals.reach.spared.insert([key.group(), key.data_id()].join("/"));
                } else if choice.takes_key(&copy) {
                    goals.read.push(expect_current(&key, Some(&found)));
                    goals.all.push(Goal::Stored(copy, Some(found.content.marked(false))));
                }
            }
            goals.reach.gap = has_doubt(app).then(|| DOUBT.to_owned());
            goals.remarks.extend(goals.reach.gap.clone());
            goals
        }
        Origin::Copies(originals) => {
            let (drafts, read) = copies::find(app, admitted, None, target, &originals)?;
            if drafts.len() < originals.len() {
                return Err(Error::Input("a configuration to copy doesn't exist any more".into()));
            }
            let all = drafts.into_iter().map(|draft| Goal::Stored(draft.key, Some(draft.content))).collect();
            Goals { all, read, ..Goals::default() }
        }
        Origin::Undo(_) if options.prune => return Err(Error::Input("an undo can't prune".into())),
        Origin::Undo(number) => before(app, admitted, number, choice, options.force)?,
    };
    let is_known = goals.labels.contains_key(target) || is_namespace(app, target);
    if choice.namespace.is_some() && !is_known {
        return Err(unknown(app, admitted, target));
    }
    if options.prune {
        let named = goals.all.iter().filter_map(Goal::key).collect();
        let (removed, spared) = removals::find(app, admitted, &named, &goals.reach, choice)?;
        goals.all.extend(removed.into_iter().map(|key| Goal::Stored(key, None)));
        goals.spared = spared;
    }
    if goals.all.is_empty() && goals.spared.is_empty() && !goals.reach.ignores_all {
        return Err(Error::Input("no configuration of the source is chosen; check the patterns of --only".into()));
    }
    source::check_size(goals.all.len(), 0).map(|()| goals)
}

/// Clients can use a namespace that nobody has created.
pub(super) fn is_namespace(app: &App, id: &str) -> bool {
    namespaces::exists(app, id) || app.registry.configurations().counts().contains_key(id)
}

pub(super) fn unknown(app: &App, admitted: &Admitted, namespace: &str) -> Error {
    Error::Input(match namespaces::Sight::of(app, admitted).labels().named(namespace).as_slice() {
        [] => format!("there is no namespace {namespace}; create it first, in the console or by the API"),
        ids => format!("there is no namespace {namespace} by its id; that is the name of {}", ids.join(" and ")),
    })
}

/// Returns the id of a namespace in which the caller may read some configurations.
pub(super) fn readable(app: &App, admitted: &Admitted, namespace: &str) -> Result<String> {
    let namespace = Key::namespace_of(namespace)?.to_owned();
    if hits(app, admitted, &Query { tenant: namespace.clone(), ..Query::default() })?.len() > 0 {
        return Ok(namespace);
    }
    let is_empty = Error::Input(format!("there are no configurations in the namespace {namespace}"));
    Err(if is_namespace(app, &namespace) {
        is_empty
    } else {
        Error::Input(format!("there is no namespace {namespace}"))
    })
}

fn decoded(files: Vec<Upload>) -> Result<Vec<(String, Vec<u8>)>> {
    let decode = |Upload { name, base64 }| match STANDARD.decode(base64) {
        Ok(bytes) => Ok((name, bytes)),
        Err(_) => Err(Error::Input(format!("{name} is not sent in Base64"))),
    };
    files.into_iter().map(decode).collect()
}

fn of_source(app: &App, admitted: &Admitted, source: Source, target: &str) -> Result<Goals> {
    let Source { mut texts, mut labels, remarks, reach, brings_namespace, .. } = source;
    source::check_size(texts.len(), texts.iter().map(|one| one.text.len()).sum())?;
    texts.iter_mut().for_each(|one| _ = one.namespace.get_or_insert_with(|| target.to_owned()));
    let brought = texts.first().and_then(|one| one.namespace.clone()).filter(|_| brings_namespace);
    if let Some(id) = brought.filter(|id| !is_namespace(app, id)) {
        labels.entry(id.clone()).or_insert(LabelText { name: id, description: None });
    }
    // An application's key is no part of the plan while it exists, so that its publications outdate no plan.
    let is_missing =
        |key: Key| may(app, admitted, Action::Read, &key) && app.registry.configurations().current(&key).is_none();
    let mut all: Vec<Goal> = texts.into_iter().map(Goal::Text).collect();
    all.retain(|goal| !matches!(goal, Goal::Text(one) if one.is_only_created) || goal.key().is_none_or(is_missing));
    Ok(Goals { all, labels, remarks, reach, ..Goals::default() })
}

/// Returns the state before a change set.
fn before(app: &App, admitted: &Admitted, number: u64, choice: &Choice, force: bool) -> Result<Goals> {
    let table = app.registry.configurations();
    let set = table.change_set(number).filter(|set| change_sets::is_visible(app, admitted, set));
    let set = set.ok_or_else(|| Error::Input(format!("there is no change set {number}")))?;
    let mut entries = table.entries_of(&set);
    if entries.len() < set.size() {
        let (gone, all) = (set.size() - entries.len(), set.size());
        let why = format!("the history has lost {gone} of its {all} entries to age or to the quota");
        return Err(Error::Input(format!("change set {number} can't be undone, because {why}")));
    }
    if let Some(namespace) = choice.namespace.as_ref().filter(|namespace| !set.namespaces.contains(namespace)) {
        return Err(Error::Input(format!("change set {number} has changed nothing in the namespace {namespace}")));
    }
    entries.retain(|(key, _)| choice.namespace.as_deref().is_none_or(|namespace| namespace == key.namespace()));
    // The answer must not show whether a pattern matches a hidden key.
    if choice.only.is_empty() && entries.iter().any(|(key, _)| !may(app, admitted, Action::Read, key)) {
        return Err(Error::Denied(format!(
            "change set {number} has keys that you may not read; choose others with --only"
        )));
    }
    entries.retain(|(key, _)| choice.takes_key(key) && may(app, admitted, Action::Read, key));
    let mut goals = Goals { undoes: Some(number), ..Goals::default() };
    for (key, entry) in entries {
        let earlier = (entry.operation != Operation::Create).then(|| entry.content.clone());
        goals.read.push(Expect::Version(key.clone(), table.version(&key)));
        let now = table.current(&key).map(|current| current.content.clone());
        let differs = |other: &Option<Content>| {
            let [now, other] = [&now, other].map(|side| side.as_ref().map(|content| content.marked(false)));
            now != other
        };
        let why = if differs(&earlier) && differs(&table.content_after(&key, set.revision)) {
            format!("it was {} after this change set", change_sets::last_change(app, &key))
        } else if now.is_some()
            && earlier.is_none()
            && let Some(variant) = table.variants(&key).first()
        {
            format!("its {} would be lost", title_of(&variant.content))
        } else {
            String::new()
        };
        let is_free = force || why.is_empty();
        goals.all.push(if is_free {
            Goal::Stored(key, earlier)
        } else {
            Goal::Barred(key, why + "; --force undoes it anyway")
        });
    }
    Ok(goals)
}
