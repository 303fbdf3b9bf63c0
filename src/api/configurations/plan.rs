//! Compares what a request wants with what the node has. This is slow work, and it changes nothing.
//!
//! The result is the plan that people see, together with the command that would carry it out. Its guard covers
//! each key of the plan, so the committer refuses it if any of them changes in the meantime.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;
use std::time::Instant;

use super::goals::{self, Goal};
use super::hotfixes::Applies;
use super::publish::{DRAFT_BYTES, Publication};
use super::{change_sets, diff, keep, may, preview, texts};
use crate::api::values::browse::flaw_of;
use crate::api::values::check::Trial;
use crate::api::values::hazards;
use crate::api::{Admitted, App, namespaces};
use crate::auth::access::{ADMIN, Action as Right, Names};
use crate::error::{Error, Result};
use crate::model::command::LabelText;
use crate::model::configuration::{Content, Draft, Key, Kind, Terms, Text, detail};
use crate::model::guard::Expect;
use crate::model::{DEFAULT_NAMESPACE, Metadata};
use crate::wire::change_set::{Action, Entry, Field, Options, Origin, Plan};
use crate::wire::configuration::limits::{self, details_bytes};
use crate::wire::references;
use crate::wire::source::{Choice, Wanted, plain, twice};

/// The size of the names and details of one plan in bytes. With some pieces, they must fit into one Raft entry.
const MAX_NAMES_BYTES: usize = 3_700 << 10;
/// What a guard or a removal takes in a command beside its key, in bytes.
const GUARD_BYTES: usize = 12;
const MAX_MESSAGE_CHARS: usize = 1_000;
/// The largest number of namespaces that one plan creates.
const MAX_LABELS: usize = 200;
/// The size of all diffs of a plan, in bytes.
const MAX_DIFFS_BYTES: usize = 16 << 20;

/// A plan, and what carries it out.
#[derive(Default)]
pub(super) struct Prepared {
    pub(super) plan: Plan,
    /// The texts that the request has brought, and the pointers at texts that the node has.
    pub(super) publications: Vec<Publication>,
    pub(super) drafts: Vec<Draft>,
    pub(super) terms: Terms,
    pub(super) read: Vec<Expect>,
}

struct Planner<'a> {
    app: &'a App,
    admitted: &'a Admitted,
    options: &'a Options,
    /// An undo needs none, because it refuses keys that were changed later.
    applies: Option<Applies>,
    prepared: Prepared,
    /// Where each key has come from.
    places: HashMap<Key, String>,
    names_bytes: usize,
    diffs_bytes: usize,
    diffs_until: Instant,
}

pub(super) fn make(
    app: &App,
    admitted: &Admitted,
    origin: Origin,
    choice: Choice,
    options: &Options,
) -> Result<Prepared> {
    admitted.require_current()?;
    if options.message.chars().nth(MAX_MESSAGE_CHARS).is_some() {
        return Err(Error::Input(format!("a message may have {MAX_MESSAGE_CHARS} characters")));
    }
    let goals = goals::of(app, admitted, origin, &choice.checked()?, options)?;
    let (prepared, places, diffs_until) = (Prepared::default(), HashMap::new(), Instant::now() + diff::TIME);
    let applies = goals.undoes.is_none().then(|| Applies::of(app.registry.configurations()));
    let mut planner =
        Planner { app, admitted, options, applies, prepared, places, names_bytes: 0, diffs_bytes: 0, diffs_until };
    goals.all.into_iter().for_each(|goal| planner.add(goal));
    let originals =
        goals.read.iter().filter_map(|one| if let Expect::Current(key, _) = one { Some(key) } else { None });
    planner.names_bytes += originals.map(|key| GUARD_BYTES + key.as_str().len()).sum::<usize>();
    if planner.names_bytes > MAX_NAMES_BYTES && !options.read_only {
        let limit = format!("the names and details of one change set may have {} KiB", MAX_NAMES_BYTES >> 10);
        return Err(Error::Input(format!("{limit}; apply it in parts with --only")));
    }
    let Prepared { mut plan, publications, drafts, terms, mut read } = planner.prepared;
    // An undo has read the same keys before, so it needs no second guard for them.
    if goals.undoes.is_some() {
        read.clear();
    }
    read.extend(goals.read);
    let used: BTreeSet<&str> = planner.places.keys().map(Key::namespace).collect();
    let is_unknown = |id: &&&str| !goals.labels.contains_key(**id) && !goals::is_namespace(app, id);
    if let Some(id) = used.iter().find(is_unknown).filter(|_| goals.undoes.is_none()) {
        return Err(goals::unknown(app, admitted, id));
    }
    let labels = missing_labels(app, admitted, goals.labels, if options.read_only { BTreeSet::new() } else { used })?;
    plan.entries.sort_by(|a, b| (&a.namespace, &a.group, &a.data_id).cmp(&(&b.namespace, &b.group, &b.data_id)));
    plan.new_namespaces = labels.iter().map(|(id, _)| id.to_string()).collect();
    plan.remarks.splice(..0, goals.remarks);
    plan.spared = goals.spared;
    let terms = Terms { labels, message: options.message.trim().to_owned(), undoes: goals.undoes, ..terms };
    Ok(Prepared { plan, publications, drafts, terms, read })
}

/// Returns those `labels` that have to be created. Only an admin creates namespaces, so others can only fill those that
/// exist. `used` are the namespaces that get texts.
pub(super) fn missing_labels(
    app: &App,
    admitted: &Admitted,
    mut labels: BTreeMap<String, LabelText>,
    used: BTreeSet<&str>,
) -> Result<Vec<(Arc<str>, LabelText)>> {
    labels.retain(|id, _| id != DEFAULT_NAMESPACE && !namespaces::exists(app, id));
    if !labels.is_empty() && !admitted.would_have(app, ADMIN, || Names::group("*", "*")) {
        return match labels.keys().find(|id| used.contains(id.as_str()) && !goals::is_namespace(app, id)) {
            Some(id) => Err(Error::Denied(format!("there is no namespace {id}, and only an admin may create it"))),
            None => Ok(Vec::new()),
        };
    }
    // Clients can use more names than a label can have.
    labels.retain(|id, _| !id.is_empty() && namespaces::is_id(id));
    if labels.len() > MAX_LABELS {
        return Err(Error::Input(format!(
            "a source may bring {MAX_LABELS} new namespaces; choose one with --from-namespace"
        )));
    }
    let checked = |(id, label): (String, LabelText)| {
        let name = if label.name.is_empty() { &id } else { &label.name };
        let label = namespaces::label(name, label.description.as_deref());
        Ok((id.as_str().into(), label.map_err(|error| Error::Input(format!("the namespace {id}: {error}")))?))
    };
    labels.into_iter().map(checked).collect()
}

impl Planner<'_> {
    fn add(&mut self, goal: Goal) {
        let (names, place) = match &goal {
            Goal::Text(one) => ([one.namespace.as_deref().unwrap_or_default(), &one.group, &one.data_id], &*one.place),
            Goal::Stored(key, _) | Goal::Barred(key, _) => ([key.namespace(), key.group(), key.data_id()], ""),
        };
        let [namespace, group, data_id] = names.map(str::to_owned);
        let mut entry = Entry { namespace, group, data_id, place: place.to_owned(), ..Entry::default() };
        if let Err(error) = self.judge(goal, &mut entry) {
            (entry.action, entry.reason) = (Action::Refused, Some(error.message().to_owned()));
        }
        self.prepared.plan.entries.push(entry);
    }

    /// Fills in `entry`, and prepares its change. An error says why the key is refused.
    fn judge(&mut self, goal: Goal, entry: &mut Entry) -> Result<()> {
        let key = match &goal {
            Goal::Text(wanted) => wanted.key()?,
            Goal::Stored(key, _) | Goal::Barred(key, _) => key.clone(),
        };
        entry.namespace = key.namespace().to_owned();
        self.require(Right::Read, &key)?;
        if let Some(other) = self.places.insert(key.clone(), entry.place.clone()) {
            return Err(twice(&key, &other));
        }
        let table = self.app.registry.configurations();
        // The version is read first. If the key changes in between, the guard is outdated, which is the safe side.
        let (version, current) = (table.version(&key), table.current(&key));
        let before = current.as_ref().map(|current| &current.content);
        let is_only_created = matches!(&goal, Goal::Text(wanted) if wanted.is_only_created);
        let is_kept = (self.options.keep_existing || is_only_created) && before.is_some();
        let (after, wanted) = match goal {
            Goal::Barred(_, why) => return Err(Error::Input(why)),
            _ if is_kept => (before.cloned(), None),
            Goal::Stored(_, content) => (content.map(|content| without_empty(&content)), None),
            Goal::Text(wanted) => self.merged(wanted, before).map(|(content, wanted)| (Some(content), Some(wanted)))?,
        };
        let after = after.map(|after| after.marked(before.unwrap_or(&after).has_mark()));
        entry.token = token(&key, version, after.as_ref());
        entry.action = match (before, &after) {
            (None, None) => Action::Unchanged,
            (None, Some(_)) => Action::New,
            (Some(_), None) => Action::Removed,
            (Some(_), Some(after)) if is_kept || table.has_intact(&key, after) => Action::Unchanged,
            (Some(_), Some(_)) => Action::Changed,
        };
        self.names_bytes += GUARD_BYTES + key.as_str().len();
        self.prepared.read.push(Expect::Version(key.clone(), version));
        if entry.action == Action::Unchanged {
            let remark = flaw_of(self.app, &key).map(|flaw| format!("Applications can't read {key}: {flaw}."));
            self.prepared.plan.remarks.extend(remark);
            return Ok(());
        }
        self.describe(entry, &key, (before, after.as_ref()), wanted.as_ref());
        self.check(entry, &key, (before, after.as_ref()), wanted.as_ref())?;
        if let Some(after) = &after {
            self.check_references(entry, &key, after, wanted.as_ref())?;
        }
        self.prepare(key, before, after, wanted);
        Ok(())
    }

    fn require(&self, right: Right, key: &Key) -> Result<()> {
        if may(self.app, self.admitted, right, key) {
            return Ok(());
        }
        let (verb, resource) =
            (if right == Right::Read { "read" } else { "write" }, [key.namespace(), key.group()].join(":"));
        Err(Error::Denied(format!("you lack the right to {verb} {resource}:config/{}", key.data_id())))
    }

    /// Returns what a key has after it has got `wanted`. A file that only differs in its line breaks keeps the old text.
    fn merged(&self, mut wanted: Wanted, before: Option<&Content>) -> Result<(Content, Wanted)> {
        let mut text = Text::of(wanted.text.as_bytes());
        if let Some(before) = before.filter(|before| wanted.is_file && before.text != text)
            && let Ok(old) = texts::string(self.app, &before.text)
            && plain(&old) == plain(&wanted.text)
        {
            (text, wanted.text) = (before.text, old);
        }
        let kind = wanted.kind.or(before.map(|before| before.kind)).unwrap_or_else(|| Kind::of_file(&wanted.data_id));
        let details = keep::unnamed(before, text, wanted.details.iter().map(|(name, value)| (&**name, &**value)));
        let details = references::marked(details, kind, &wanted.data_id, &wanted.text);
        let content = without_empty(&Content { text, kind, details });
        limits::check_storable(&content.details).map(|()| (content, wanted))
    }

    /// Adds what people need to know about a change.
    fn describe(&mut self, entry: &mut Entry, key: &Key, (before, after): Sides<'_>, wanted: Option<&Wanted>) {
        let table = self.app.registry.configurations();
        if self.applies.as_ref().is_some_and(|applies| applies.is_reverted(table, key, entry.action)) {
            let change = change_sets::last_change(self.app, key);
            entry.warnings.push(format!("this may revert a hotfix: it was {change}, and not by an apply"));
        }
        for variant in table.variants(key) {
            entry.warnings.push(preview::fate_of(&variant.content, after.is_some()));
        }
        if let Some((before, after)) = before.zip(after) {
            entry.fields = Field::between(before, after, self.options.diffs);
        }
        if self.options.diffs && before.map(|one| one.text) != after.map(|one| one.text) {
            entry.diff = Some(self.diff((before, after), wanted));
        }
    }

    fn diff(&mut self, (before, after): Sides<'_>, wanted: Option<&Wanted>) -> String {
        if self.diffs_bytes > MAX_DIFFS_BYTES {
            return "\\ The plan is too large to show this diff.\n".into();
        }
        let stored =
            |side: Option<&Content>| side.and_then(|one| texts::string(self.app, &one.text).ok()).unwrap_or_default();
        let (old, new) = (stored(before), wanted.map_or_else(|| stored(after), |wanted| wanted.text.clone()));
        let is_file = wanted.is_some_and(|wanted| wanted.is_file);
        let [old, new] = [&old, &new].map(|text| if is_file { plain(text) } else { text.as_str().into() });
        let diff = diff::bounded(&old, &new, self.diffs_until);
        self.diffs_bytes += diff.len();
        diff
    }

    /// Fails if a change must not be made.
    fn check(&self, entry: &mut Entry, key: &Key, (before, after): Sides<'_>, wanted: Option<&Wanted>) -> Result<()> {
        if !self.options.read_only {
            self.require(Right::Write, key)?;
        }
        let Some(after) = after else { return Ok(()) };
        if before.is_none() && key.has_blanks() {
            return Err(Error::Input("dataId and group may not begin or end with a blank".into()));
        }
        let Some(wanted) = wanted else {
            let is_whole = self.app.registry.configurations().is_complete(&after.text);
            return if is_whole { Ok(()) } else { Err(Error::Input("damage has left the text incomplete".into())) };
        };
        let data_key = after.detail(detail::ENCRYPTED_KEY);
        if before.is_some_and(|old| {
            old.text != after.text && data_key.is_some() && old.detail(detail::ENCRYPTED_KEY) == data_key
        }) {
            entry
                .warnings
                .push("the text changes, but its encryptedDataKey doesn't, so clients will try to decrypt it".into());
        }
        match before.is_none_or(|before| before.text != after.text).then(|| wanted.mistake(after.kind)).flatten() {
            Some(mistake) if wanted.is_file && self.options.strict => Err(Error::Input(mistake)),
            mistake => {
                entry.warnings.extend(mistake);
                Ok(())
            }
        }
    }

    /// Fails unless applications would read a text with exactly the values of its namespace.
    fn check_references(&self, entry: &mut Entry, key: &Key, after: &Content, wanted: Option<&Wanted>) -> Result<()> {
        let table = self.app.registry.configurations();
        let is_undo = self.applies.is_none();
        let minds_hazards = !is_undo && hazards::can_be_avoided(self.app);
        let mut flaw = None;
        if minds_hazards && let Some(wanted) = wanted {
            flaw = hazards::slip(table, key, after.kind, &wanted.text);
        }
        if after.has_references() {
            if is_undo {
                entry.warnings.push(preview::VALUES_STAY.into());
            }
            let source = wanted.map_or_else(|| texts::string(self.app, &after.text), |one| Ok(one.text.clone()))?;
            flaw =
                flaw.or_else(|| Trial::of(table, key, after, &source).flaw(table, key, after, &source, minds_hazards));
        }
        match flaw {
            Some(flaw) if self.options.is_preload => entry.warnings.push(flaw.to_string()),
            Some(flaw) => return Err(Error::Input(flaw.to_string())),
            None => {}
        }
        Ok(())
    }

    fn prepare(&mut self, key: Key, before: Option<&Content>, after: Option<Content>, wanted: Option<Wanted>) {
        if self.options.read_only {
            return;
        }
        self.names_bytes += key.as_str().len();
        let Some(Content { text, kind, details }) = after else { return self.prepared.terms.removals.push(key) };
        // A publication would keep the application and the tags unless it names them.
        let cleared = before.iter().flat_map(|before| before.details.iter()).map(|(name, _)| (name, ""));
        let details: Metadata = cleared.chain(details.iter()).collect();
        self.names_bytes += DRAFT_BYTES + details_bytes(&details);
        match wanted {
            Some(wanted) => self.prepared.publications.push(Publication { key, text: wanted.text, kind, details }),
            None => self.prepared.drafts.push(Draft { key, content: Content { text, kind, details } }),
        }
    }
}

/// What a key has before and after a change.
type Sides<'a> = (Option<&'a Content>, Option<&'a Content>);

/// Returns `content` as a current text has it: without empty details, and without the rule of a variant.
fn without_empty(content: &Content) -> Content {
    let details = content.details.iter().filter(|(name, value)| !value.is_empty() && !detail::RULE.contains(name));
    Content { details: details.collect(), ..*content }
}

fn token(key: &Key, version: u64, after: Option<&Content>) -> String {
    let all = crate::wire::json::to_vec(&(key, version, after));
    format!("{:016x}", Text::of(&all).id.start())
}
