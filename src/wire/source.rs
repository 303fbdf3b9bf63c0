//! Defines a *source*: the texts that somebody wants a server to have, whichever file or server they come from.
//!
//! Every release refuses fields that it doesn't know, so those are only written when they say something.

pub(crate) mod ignored;
pub(crate) mod patterns;

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::configuration::limits;
use super::dump::{Dump, Dumped};
use super::syntax;
use crate::error::{Error, Result};
use crate::model::command::LabelText;
use crate::model::configuration::value::{Value, ValueKey};
use crate::model::configuration::{Content, Dialect, Key, Kind, Text, detail};
use crate::model::labels::Labels;
use crate::model::pattern::matches;
use crate::model::{DEFAULT_NAMESPACE, Metadata};
use ignored::GitFile;

/// The largest number of texts in a source, and of keys in a plan.
pub(crate) const MAX_TEXTS: usize = 25_000;
/// The size of all texts of a source, in bytes.
pub(crate) const MAX_BYTES: usize = 40 << 20;
/// The gap of a source after damage.
pub(crate) const DOUBT: &str = "the source is from a store that was damaged, so it may lack configurations";

/// The texts of a source.
#[derive(Default, Clone, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct Source {
    pub(crate) texts: Vec<Wanted>,
    /// The namespaces that the source brings along, by their ids.
    pub(crate) labels: BTreeMap<String, LabelText>,
    /// Sentences about what was left out.
    pub(crate) remarks: Vec<String>,
    pub(crate) reach: Reach,
    /// The texts of a server that belong to applications, as `GROUP/DATAID`.
    #[serde(rename = "ofApplications", skip_serializing_if = "BTreeSet::is_empty")]
    pub(crate) of_applications: BTreeSet<String>,
    /// The [`fingerprint`] of each earlier type and detail that the history of a server still has.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub(crate) past: BTreeSet<u64>,
    /// Whether the namespace of the texts is created on a server that doesn't know it. Only a pulled folder says so,
    /// because the name in any other may be mistyped.
    #[serde(rename = "bringsNamespace", skip_serializing_if = "std::ops::Not::not")]
    pub(crate) brings_namespace: bool,
    /// The namespace that a folder names as its own.
    #[serde(skip)]
    pub(crate) home: Option<String>,
    /// The values of a backup. Only `--preload` takes them.
    #[serde(skip)]
    pub(crate) values: Vec<(ValueKey, Arc<Value>)>,
}

/// Says where the lack of a text means that it should be removed.
#[derive(Default, Clone, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct Reach {
    /// The namespaces that the source goes to, also if none of their texts is chosen.
    pub(crate) namespaces: BTreeSet<String>,
    /// The files that were left out, as `GROUP/DATAID`. A part that is not known is `*`.
    pub(crate) spared: BTreeSet<String>,
    /// The list `ignore` of a manifest.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) ignore: Vec<String>,
    /// Whether the source has chosen files, but that list names them all.
    #[serde(rename = "ignoresAll", skip_serializing_if = "std::ops::Not::not")]
    pub(crate) ignores_all: bool,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) git: Vec<GitFile>,
    /// Why the source may lack texts that it should have. It can't prune then.
    pub(crate) gap: Option<String>,
}

impl Reach {
    pub(crate) fn has_left_out(&self, group: &str, data_id: &str) -> bool {
        [[group, data_id], ["*", data_id], [group, "*"]].iter().any(|names| self.spared.contains(&names.join("/")))
    }

    pub(crate) fn check_pruning(&self) -> Result<()> {
        self.gap.as_ref().map_or(Ok(()), |gap| Err(Error::Input(format!("{gap}; leave out --prune"))))
    }
}

/// What a source says about one configuration. What it doesn't name stays as it is.
#[derive(Default, Clone, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default, deny_unknown_fields)]
pub(crate) struct Wanted {
    /// The file, with the line if the file has several texts.
    pub(crate) place: String,
    /// Folders and archives name none.
    pub(crate) namespace: Option<String>,
    pub(crate) group: String,
    pub(crate) data_id: String,
    pub(crate) text: String,
    #[serde(rename = "type")]
    pub(crate) kind: Option<Kind>,
    /// An empty value removes a detail.
    pub(crate) details: BTreeMap<String, String>,
    /// Whether the text is a file that people edit, and not a copy of what a server has had.
    pub(crate) is_file: bool,
    /// Whether the text may break the rules of its language.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_unchecked: bool,
    /// Whether the key is an application's, so that it is only written if the server lacks it.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_only_created: bool,
    /// Says that git ignores the file, or why it may do so.
    #[serde(skip)]
    pub(crate) ignored_by_git: Option<String>,
}

/// Which texts of a source are meant, and where they go.
#[derive(Default, Clone, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(crate) struct Choice {
    /// The target. Without one, each text keeps its namespace, or goes to the public one.
    pub(crate) namespace: Option<String>,
    pub(crate) from_namespace: Option<String>,
    /// The group of loose files.
    pub(crate) group: Option<String>,
    /// Patterns for `DATAID`, `GROUP/DATAID` or `NAMESPACE/GROUP/DATAID`. An empty list takes all.
    pub(crate) only: Vec<String>,
    /// The rules for reading a dump.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) dialect: Option<Dialect>,
    /// Whether the source fills a new node. Loose files then need no group, and the remarks name all that are left out.
    #[serde(skip)]
    pub(crate) is_preload: bool,
}

/// Returns a number that stands for one value of the configuration `GROUP/DATAID`: its type, or a detail.
pub(crate) fn fingerprint(path: &str, (name, value): (&str, &str)) -> u64 {
    Text::of([path, name, value].join("\n").as_bytes()).id.start()
}

/// Returns a text without what Windows and git may have added to it: a byte order mark, and a CR before each LF.
pub(crate) fn plain(text: &str) -> Cow<'_, str> {
    let text = text.strip_prefix('\u{feff}').unwrap_or(text);
    if text.contains("\r\n") { text.replace("\r\n", "\n").into() } else { text.into() }
}

impl Choice {
    /// Checks the choice, and gives its namespaces their usual spelling.
    pub(crate) fn checked(mut self) -> Result<Self> {
        // The namespace of a source may be given by its name, which is any text.
        let from = self.from_namespace.as_mut().filter(|text| Key::namespace_of(text).is_ok());
        for namespace in self.namespace.iter_mut().chain(from) {
            let illegal = |_| Error::Input(format!("{namespace} can't be the id of a namespace"));
            *namespace = Key::namespace_of(namespace).map_err(illegal)?.to_owned();
        }
        patterns::check(&self.only).map(|()| self)
    }

    /// Whether a key of the target is chosen. As long as the target is not known, it may be any namespace.
    pub(crate) fn takes(&self, group: &str, data_id: &str) -> bool {
        self.takes_in(self.namespace.as_deref(), group, data_id)
    }

    pub(crate) fn takes_key(&self, key: &Key) -> bool {
        self.takes_in(Some(key.namespace()), key.group(), key.data_id())
    }

    /// Returns the data ids of the patterns, if there are patterns and each of them spells its data id out.
    pub(crate) fn data_ids(&self) -> Option<BTreeSet<&str>> {
        let ids: BTreeSet<&str> = self.only.iter().filter_map(|pattern| pattern.rsplit('/').next()).collect();
        if ids.is_empty() || ids.iter().any(|id| id.is_empty() || id.contains('*')) { None } else { Some(ids) }
    }

    fn takes_in(&self, namespace: Option<&str>, group: &str, data_id: &str) -> bool {
        self.only.is_empty() || self.patterns_for(namespace).any(|pattern| patterns::fits(pattern, group, data_id))
    }

    /// Returns the patterns that apply to a namespace, as `DATAID` or `GROUP/DATAID`.
    fn patterns_for(&self, namespace: Option<&str>) -> impl Iterator<Item = &str> {
        let all = self.only.iter().map(|pattern| patterns::split(pattern));
        all.filter(move |(own, _)| namespace.is_none_or(|id| matches(own, id))).map(|(_, rest)| rest)
    }

    /// Whether a pattern that takes this key spells out its group.
    pub(crate) fn names_group(&self, key: &Key) -> bool {
        let mut parts = self.patterns_for(Some(key.namespace())).filter_map(|pattern| pattern.split_once('/'));
        parts.any(|(of_group, of_id)| of_group == key.group() && matches(of_id, key.data_id()))
    }

    /// Returns the only namespace of a source that is meant, or `None` for all. `present` are those that it has.
    pub(crate) fn among<'s>(&self, source: &Source, present: &BTreeSet<&'s str>) -> Result<Option<&'s str>> {
        let labels: Labels = source.labels.iter().map(|(id, label)| (&**id, &*label.name)).collect();
        let both = |id: &&str| {
            labels.name(id).filter(|name| name != id).map_or((*id).to_owned(), |name| format!("{id} ({name})"))
        };
        let listed = || present.iter().take(20).map(both).collect::<Vec<_>>().join(", ");
        let find = |text: &str| match present.get(text) {
            Some(id) => Ok(Some(*id)),
            None => labels.id_of(text).map(|id| present.get(id).copied()).map_err(Error::Input),
        };
        match (self.from_namespace.as_deref(), self.namespace.as_deref()) {
            (Some(_), _) if present.is_empty() => {
                Err(Error::Input("the source has no namespaces to choose from".into()))
            }
            (Some(from), _) => find(from)?.map(Some).ok_or_else(|| {
                Error::Input(format!("the source has no configurations in the namespace {from}, only in {}", listed()))
            }),
            (None, Some(target)) if present.len() > 1 => present.get(target).copied().map(Some).ok_or_else(|| {
                Error::Input(format!(
                    "the source has the namespaces {}; choose one for {target} with --from-namespace",
                    listed()
                ))
            }),
            (None, _) => Ok(None),
        }
    }
}

impl Wanted {
    /// Returns the copy of a configuration, which names everything.
    pub(crate) fn copy(key: &Key, content: &Content, text: String) -> Self {
        let details =
            detail::PUBLISHED.map(|name| (name.to_owned(), content.detail(name).unwrap_or_default().to_owned()));
        let (group, data_id) = (key.group().to_owned(), key.data_id().to_owned());
        let (namespace, kind) = (Some(key.namespace().to_owned()), Some(content.kind));
        Self { namespace, group, data_id, text, kind, details: details.into(), ..Self::default() }
    }

    pub(crate) fn path(&self) -> String {
        format!("{}/{}", self.group, self.data_id)
    }

    /// Returns the key, unless no server would take this text.
    pub(crate) fn key(&self) -> Result<Key> {
        let key = Key::new(self.namespace.as_deref().unwrap_or_default(), &self.group, &self.data_id)?;
        if self.text.trim().is_empty() {
            return Err(Error::Input("the text is blank".into()));
        }
        limits::check_text(&key, &self.text)?;
        if let Some(name) = self.details.keys().find(|name| !detail::PUBLISHED.contains(&name.as_str())) {
            return Err(Error::Input(format!("a configuration has no detail {name}")));
        }
        limits::check_storable(&self.details.iter().map(|(name, value)| (&**name, &**value)).collect::<Metadata>())?;
        Ok(key)
    }

    /// Returns the file of the text, and its name if the file doesn't show that.
    pub(crate) fn shown_place(&self) -> String {
        match (self.is_file, self.place.is_empty()) {
            (true, _) => self.place.clone(),
            (false, true) => self.path(),
            (false, false) => format!("{} ({}/{})", self.place, self.group, self.data_id),
        }
    }

    /// Describes the first mistake in the text. `kind` is the type that it has unless the source names one.
    pub(crate) fn mistake(&self, kind: Kind) -> Option<String> {
        // An encrypted text is no YAML, whatever its name says.
        let is_encrypted = self.details.get(detail::ENCRYPTED_KEY).is_some_and(|key| !key.is_empty());
        let language = syntax::language(self.kind.unwrap_or(kind), &self.data_id);
        let mistake = syntax::check(if is_encrypted || self.is_unchecked { Kind::Text } else { language }, &self.text)?;
        Some(format!("line {}, column {}: {}", mistake.line, mistake.column, mistake.message))
    }
}

impl Source {
    /// Returns the texts of a dump, which is in the file `name`.
    pub(crate) fn of_dump(name: &str, dump: Dump) -> Self {
        let unread = dump.unread_twins();
        let Dump { texts, namespaces, users, left_out, gap, .. } = dump;
        let mut source = Self { remarks: left_out, ..Self::default() };
        source.reach.gap = gap;
        if !users.is_empty() {
            source.remarks.push(format!("These users of the dump are not taken over: {}.", users.join(", ")));
        }
        for label in namespaces {
            let description = Some(label.description).filter(|text| !text.is_empty());
            source.labels.insert(label.id, LabelText { name: label.name, description });
        }
        for (index, Dumped { line, namespace, group, data_id, text, kind, details, .. }) in
            texts.into_iter().enumerate()
        {
            let place = format!("{name}, line {line}");
            if text.trim().is_empty() {
                source.remarks.push(format!("{place}: {group}/{data_id} is left out, because its text is blank"));
                source.reach.spared.insert(format!("{group}/{data_id}"));
            } else if let Some(other_line) = unread.get(&index) {
                let why = other_line.map(|line| format!("clients of Nacos read the other text in line {line}"));
                source.remarks.extend(why.map(|why| format!("{place}: {group}/{data_id} is left out, because {why}")));
            } else {
                let namespace =
                    Some(if namespace.trim().is_empty() { DEFAULT_NAMESPACE.to_owned() } else { namespace });
                let kind = kind.filter(|name| !name.trim().is_empty()).map(|name| Kind::named(&name));
                let details = details.into_iter().map(|(name, value)| (name.to_owned(), value)).collect();
                source.texts.push(Wanted {
                    place,
                    namespace,
                    group,
                    data_id,
                    text,
                    kind,
                    details,
                    ..Wanted::default()
                });
            }
        }
        source
    }

    /// Leaves out the files that git ignores, because they may have one person's passwords.
    pub(crate) fn leave_out_ignored(&mut self) {
        for Wanted { place, ignored_by_git, .. } in self.texts.extract_if(.., |one| one.ignored_by_git.is_some()) {
            let why = ignored_by_git.unwrap_or_default();
            self.remarks.push(format!("{place} is left out, because {why}; --preload-ignored takes it"));
        }
    }

    /// Notes why the source may lack texts.
    pub(crate) fn note_gap(&mut self, gap: &str) {
        self.reach.gap = Some(gap.to_owned());
        self.remarks.push(gap.to_owned());
    }

    /// Returns the place of each text that no server would take, with the reason.
    pub(crate) fn refusals(&self) -> impl Iterator<Item = (String, String)> {
        let mut places = HashMap::new();
        self.texts.iter().filter_map(move |one| {
            let why = match one.key() {
                Ok(key) => twice(&key, places.insert(key.clone(), &one.place)?),
                Err(error) => error,
            };
            Some((one.shown_place(), why.message().to_owned()))
        })
    }

    /// Keeps the texts that `choice` means, and gives each the namespace that it goes to. A source that goes to its own
    /// namespaces has a label for each of them afterwards.
    pub(crate) fn aim(mut self, choice: &Choice) -> Result<Self> {
        if let Some((home, target)) = self.home.as_ref().zip(choice.namespace.as_ref()).filter(|(a, b)| a != b) {
            self.remarks.push(format!("the source is that of the namespace {home}, and goes to {target}"));
            self.brings_namespace = false;
        }
        let choice = &Choice { namespace: choice.namespace.clone().or(self.home.clone()), ..choice.clone() };
        let present: BTreeSet<&str> = self.texts.iter().filter_map(|one| one.namespace.as_deref()).collect();
        let meant = choice.among(&self, &present)?.map(str::to_owned);
        self.reach.namespaces = match choice.namespace.as_ref().or(meant.as_ref()) {
            Some(only) => [only.clone()].into(),
            None if present.is_empty() => [DEFAULT_NAMESPACE.to_owned()].into(),
            None => present.iter().map(|namespace| (*namespace).to_owned()).collect(),
        };
        if let Some(meant) = meant.as_deref().filter(|_| choice.from_namespace.is_none()) {
            let others: Vec<&str> = present.into_iter().filter(|other| *other != meant).collect();
            self.remarks.push(format!("these namespaces of the source are left out: {}", others.join(", ")));
        }
        self.texts.retain(|one| {
            let target = choice.namespace.as_deref().or(one.namespace.as_deref()).unwrap_or(DEFAULT_NAMESPACE);
            (meant.is_none() || one.namespace == meant) && choice.takes_in(Some(target), &one.group, &one.data_id)
        });
        let mut own = BTreeSet::new();
        for one in &mut self.texts {
            match (one.namespace.as_ref(), &choice.namespace) {
                (Some(namespace), None) => drop(own.insert(namespace.clone())),
                (Some(namespace), Some(target)) if namespace == target => drop(own.insert(namespace.clone())),
                (_, target) => one.namespace = Some(target.clone().unwrap_or_else(|| DEFAULT_NAMESPACE.to_owned())),
            }
        }
        let takes_all = meant.is_none() && choice.namespace.is_none() && choice.only.is_empty();
        self.labels.retain(|id, _| takes_all || own.contains(id));
        for id in own {
            self.labels.entry(id.clone()).or_insert(LabelText { name: id, description: None });
        }
        check_size(self.texts.len(), self.texts.iter().map(|one| one.text.len()).sum())?;
        Ok(self)
    }
}

/// Returns the error for a key that a source has at the place `other` too.
pub(crate) fn twice(key: &Key, other: &str) -> Error {
    Error::Input(if other.is_empty() { format!("{key} occurs twice") } else { format!("{key} is also in {other}") })
}

/// Fails if a source of this many texts and bytes is too large.
pub(crate) fn check_size(texts: usize, bytes: usize) -> Result<()> {
    if texts <= MAX_TEXTS && bytes <= MAX_BYTES {
        return Ok(());
    }
    let limits = format!("{MAX_TEXTS} configurations and {} MiB of texts", MAX_BYTES >> 20);
    Err(Error::Input(format!("the source is too large: it may have {limits}; take it in parts with --only")))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns where the texts of the namespaces `present` go, and the labels that come along.
    fn aimed(present: &[&str], from: &str, to: &str) -> String {
        let given = |name: &str| Some(name.to_owned()).filter(|name| !name.is_empty());
        let texts = present.iter().map(|name| Wanted { namespace: given(name), ..Wanted::default() }).collect();
        let choice = Choice { from_namespace: given(from), namespace: given(to), ..Choice::default() };
        match (Source { texts, ..Source::default() }).aim(&choice) {
            Ok(Source { texts, labels, .. }) => {
                let targets: Vec<_> = texts.into_iter().filter_map(|one| one.namespace).collect();
                format!("{} +{}", targets.join(" "), labels.into_keys().collect::<Vec<_>>().join(" "))
            }
            Err(error) => error.to_string(),
        }
    }

    #[test]
    fn texts_keep_their_namespaces_unless_a_target_is_named() {
        for (present, from, to, expected) in [
            (&[""][..], "", "", "public +"),
            (&[""], "", "prod", "prod +"),
            (&[""], "dev", "prod", "no namespaces to choose from"),
            (&["dev"], "", "prod", "prod +"),
            (&["dev", "test"], "", "", "dev test +dev test"),
            (&["dev", "test"], "", "test", "test +test"),
            (&["dev", "test"], "dev", "test", "test +"),
            (&["dev", "test"], "dev", "", "dev +dev"),
            (&["dev", "test"], "", "prod", "choose one for prod with --from-namespace"),
            (&["dev", "test"], "prod", "", "only in dev, test"),
        ] {
            let found = aimed(present, from, to);
            assert!(found.ends_with(expected), "{present:?} from {from:?} to {to:?}: {found}");
        }
    }

    #[test]
    fn a_pattern_is_about_the_data_id_unless_it_names_a_group() {
        let key = Key::new("prod", "SHOP", "cart.yaml").unwrap();
        let takes = |pattern: &str| Choice { only: vec![pattern.into()], ..Choice::default() }.takes_key(&key);
        assert!(["cart.yaml", "*.yaml", "SHOP/*", "*/c*", "prod/SHOP/cart.yaml", "*/*/*"].into_iter().all(takes));
        assert!(!["cart", "SHOP", "SHOP*", "OTHER/*", "cart_yaml", "test/SHOP/*", "prod/*"].into_iter().any(takes));
    }
}
