//! The use cases that find configurations by patterns or numbers. They may look at every key, so they are slow work.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use regex::bytes::{Regex, RegexBuilder};

use super::publish::MAX_AT_ONCE;
use super::texts::{self, Form};
use super::{check_serving, may, require};
use crate::api::{Admitted, App};
use crate::auth::access::{Access, Action, Names, may_look_into};
use crate::error::{Error, Result};
use crate::model::configuration::{Content, Key, Kind, detail};
use crate::model::pattern::Part;
use crate::registry::Configurations;
pub(crate) use crate::registry::Found;
use crate::wire::source::Choice;

/// The length of the longest pattern in bytes.
const MAX_PATTERN_BYTES: usize = 1024;

/// What a search asks for. An empty field asks for nothing.
#[derive(Default)]
pub(crate) struct Query {
    /// The namespace. Empty stands for the public one, and `*` in a blurred search for all.
    pub(crate) tenant: String,
    pub(crate) group: String,
    pub(crate) data_id: String,
    /// Whether `group` and `data_id` are patterns, in which `*` is any text and `_` any character.
    pub(crate) is_blurred: bool,
    /// A pattern for the whole text.
    pub(crate) text: String,
    /// What the filter of the console asks of the text.
    pub(crate) text_part: Part,
    pub(crate) app: String,
    /// Tags with commas, of which a configuration must have one. In a blurred search, one with `*` is a pattern.
    pub(crate) tags: String,
    /// Names of kinds with commas, of which a configuration must have one.
    pub(crate) kinds: String,
    /// What the filter of the console asks of the data id.
    pub(crate) id_part: Part,
    pub(crate) test: Option<Test>,
}

/// A further test of the names and details. It runs under a lock, so it must be quick.
type Test = Box<dyn Fn(&Key, &Content) -> bool + Send>;

/// The configurations that a search has found.
pub(crate) enum Hits<'a> {
    /// All of one namespace, or of all namespaces. Only those on a page are read.
    All(&'a Configurations, Option<String>),
    /// These are in the order of their keys.
    Some(Vec<Found>),
}

impl Hits<'_> {
    pub(crate) fn len(&self) -> usize {
        match self {
            Self::All(table, namespace) => table.count(namespace.as_deref()),
            Self::Some(found) => found.len(),
        }
    }

    /// Returns those in `range`, in the order of their keys.
    pub(crate) fn page(self, range: Range<usize>) -> Vec<Found> {
        match self {
            Self::All(table, namespace) => table.page(namespace.as_deref(), range),
            Self::Some(found) => found.into_iter().skip(range.start).take(range.len()).collect(),
        }
    }

    /// Returns those in `range`, in the order of their data ids in lower case.
    pub(crate) fn page_by_name(self, range: Range<usize>) -> Vec<Found> {
        if let Self::All(table, Some(namespace)) = &self {
            return table.page_by_name(namespace, "", range);
        }
        let mut found = self.page(0..usize::MAX);
        found.sort_by_cached_key(|(key, _)| key.data_id().to_lowercase());
        Self::Some(found).page(range)
    }
}

/// Returns all [`hits`] in the order of their keys.
pub(crate) fn search(app: &App, admitted: &Admitted, query: &Query) -> Result<Vec<Found>> {
    Ok(hits(app, admitted, query)?.page(0..usize::MAX))
}

/// Finds the configurations that match and that the caller may read.
///
/// # Errors
/// [`Error::Denied`] if the caller may read nothing in the namespace.
pub(crate) fn hits<'a>(app: &'a App, admitted: &Admitted, query: &Query) -> Result<Hits<'a>> {
    let is_everywhere = query.is_blurred && query.tenant == "*";
    let namespace = if is_everywhere { None } else { Some(Key::namespace_of(&query.tenant)?) };
    let (read, all) = (Access::Configuration(Action::Read), || Names::group(namespace.unwrap_or("*"), "*"));
    let reads_all = admitted.would_have(app, read, all);
    let looks_into = |user: &Arc<str>| namespace.is_none_or(|name| may_look_into(app.registry.settings(), user, name));
    if !reads_all && !admitted.user().is_some_and(looks_into) {
        admitted.require(app, read, all)?;
    }
    check_serving(app, admitted)?;
    let (group, data_id) = (pattern(&query.group, query.is_blurred)?, pattern(&query.data_id, query.is_blurred)?);
    let text = pattern(&query.text, true)?;
    let tags = tag_patterns(query)?;
    let table = app.registry.configurations();
    let asks_details =
        query.test.is_some() || [&query.app, &query.tags, &query.kinds].iter().any(|one| !one.is_empty());
    let asks_text = text.is_some() || !query.text_part.matches_all();
    if reads_all && group.is_none() && data_id.is_none() && query.id_part.matches_all() && !asks_details && !asks_text {
        return Ok(Hits::All(table, namespace.map(str::to_owned)));
    }
    let fits = |pattern: &Option<Regex>, name: &str| pattern.as_ref().is_none_or(|one| one.is_match(name.as_bytes()));
    let mut found = candidates(table, namespace, query, |key, content| {
        let [_, its_group, its_data_id] = key.names();
        fits(&data_id, its_data_id)
            && query.id_part.is_in(its_data_id)
            && fits(&group, its_group)
            && query.test.as_ref().is_none_or(|test| test(key, content))
            && has_details(query, &tags, content)
    });
    found.retain(|(key, one)| {
        // A text that damage has left incomplete must not end the search.
        let stored = &one.content.text;
        let has = |text: &Regex| texts::unpack(app, stored, Form::Plain).is_ok_and(|all| text.is_match(&all));
        let has_part = |part: &Part| part.matches_all() || texts::string(app, stored).is_ok_and(|all| part.is_in(&all));
        (reads_all || may(app, admitted, Action::Read, key))
            && text.as_ref().is_none_or(has)
            && has_part(&query.text_part)
    });
    Ok(Hits::Some(found))
}

/// Returns the configurations that `keep` accepts, in the order of their keys. It only looks at those whose names begin
/// as `query` says.
fn candidates(
    table: &Configurations,
    namespace: Option<&str>,
    query: &Query,
    keep: impl Fn(&Key, &Content) -> bool,
) -> Vec<Found> {
    let wildcards: &[char] = if query.is_blurred { &['*', '_'] } else { &[] };
    let [group, data_id] = [&query.group, &query.data_id].map(|text| text.split(wildcards).next().unwrap_or_default());
    let is_one_name = !data_id.is_empty() && !query.data_id.contains('*');
    let (Some(namespace), true) = (namespace, is_one_name) else {
        let longest = query.data_id.split(wildcards).max_by_key(|text| text.len()).filter(|text| !text.is_empty());
        let part = longest.map_or_else(|| query.id_part.clone(), Part::new);
        return table.containing(Key::range(namespace, group), &part, |key, one| keep(key, &one.content));
    };
    let mut found = table.page_by_name(namespace, data_id, 0..usize::MAX);
    found.retain(|(key, one)| keep(key, &one.content));
    found.sort_unstable_by(|a, b| a.0.cmp(&b.0));
    found
}

/// Returns the configurations of a namespace that `choice` may take, in the order of their keys. The caller has to test
/// each of them, and the rights.
pub(super) fn candidates_of(app: &App, namespace: &str, choice: &Choice) -> Vec<Found> {
    let table = app.registry.configurations();
    let Some(data_ids) = choice.data_ids() else { return table.list(Some(namespace)) };
    let named =
        |id| table.page_by_name(namespace, id, 0..usize::MAX).into_iter().filter(move |(key, _)| key.data_id() == id);
    let mut found: Vec<_> = data_ids.into_iter().flat_map(named).collect();
    found.sort_unstable_by(|a, b| a.0.cmp(&b.0));
    found
}

fn tag_patterns(query: &Query) -> Result<Vec<Regex>> {
    let tags: Vec<&str> =
        query.tags.split(',').map(str::trim).filter(|tag| query.is_blurred && tag.contains('*')).collect();
    if tags.iter().map(|tag| tag.len()).sum::<usize>() > MAX_PATTERN_BYTES {
        return Err(too_long());
    }
    tags.into_iter().filter_map(|tag| pattern(tag, true).transpose()).collect()
}

fn too_long() -> Error {
    Error::Input(format!("a pattern may have {MAX_PATTERN_BYTES} bytes"))
}

fn has_details(query: &Query, tag_patterns: &[Regex], content: &Content) -> bool {
    let is_wanted = |tag: &str| {
        query.tags.split(',').any(|wanted| wanted.trim() == tag)
            || tag_patterns.iter().any(|one| one.is_match(tag.as_bytes()))
    };
    let has_tag = || content.detail(detail::TAGS).is_some_and(|all| all.split(',').map(str::trim).any(is_wanted));
    (query.app.is_empty() || content.detail(detail::APP) == Some(&query.app))
        && (query.tags.is_empty() || has_tag())
        && (query.kinds.is_empty() || query.kinds.split(',').any(|kind| Kind::named(kind) == content.kind))
}

/// Translates a pattern to a regular expression, whose time is linear in the text. An empty pattern gives `None`.
fn pattern(text: &str, is_blurred: bool) -> Result<Option<Regex>> {
    if text.is_empty() || text.len() > MAX_PATTERN_BYTES {
        return if text.is_empty() { Ok(None) } else { Err(too_long()) };
    }
    // Without the anchors, the library looks for the literal parts first, which is many times faster.
    let inner = if is_blurred { text.trim_matches('*') } else { text };
    let is_open = |has_star: bool| is_blurred && has_star;
    let mut expression = String::from(if is_open(text.starts_with('*')) { "" } else { r"\A" });
    for c in inner.chars() {
        match c {
            '*' if is_blurred => expression.push_str(".*"),
            '_' if is_blurred => expression.push('.'),
            _ => expression.push_str(&regex::escape(c.encode_utf8(&mut [0; 4]))),
        }
    }
    expression.push_str(if is_open(text.ends_with('*')) { "" } else { r"\z" });
    RegexBuilder::new(&expression).dot_matches_new_line(true).build().map(Some).map_err(|_| too_long())
}

/// Finds configurations by their numbers, in the namespace `only` or in all. Fails unless the caller has the right for
/// `action` on all that it finds.
pub(crate) fn by_ids(
    app: &App,
    admitted: &Admitted,
    action: Action,
    only: Option<&str>,
    ids: impl ExactSizeIterator<Item = u64>,
) -> Result<BTreeMap<u64, Found>> {
    if ids.len() > MAX_AT_ONCE {
        return Err(Error::Input(format!("one request may name {MAX_AT_ONCE} configurations")));
    }
    check_serving(app, admitted)?;
    let (table, mut found) = (app.registry.configurations(), BTreeMap::new());
    for (key, configuration) in ids.filter_map(|id| table.with_id(id)) {
        if only.is_none_or(|namespace| namespace == key.namespace()) {
            require(app, admitted, action, &key)?;
            found.insert(key.id(), (key, configuration));
        }
    }
    Ok(found)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pattern_matches_the_whole_text() {
        let matches =
            |one, is_blurred, text: &str| pattern(one, is_blurred).unwrap().unwrap().is_match(text.as_bytes());
        for (one, text) in [("*", ""), ("a*", "a\nb"), ("*.y_ml", "x.y配ml"), ("a*b*c", "abbc"), ("*(*", "f(x)")] {
            assert!(matches(one, true, text), "{one}");
        }
        for (one, text) in [("a", "ab"), ("*a", "a\n"), ("a.", "ab"), ("A*", "a"), ("a_", "a")] {
            assert!(!matches(one, true, text), "{one}");
        }
        assert!(matches("a_*", false, "a_*") && !matches("a*", false, "ab"));
    }
}
