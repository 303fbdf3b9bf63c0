//! The use cases that find configurations by patterns or numbers. They look at every key, so they are slow work.

use std::collections::{BTreeMap, HashSet};
use std::sync::Arc;

use regex::bytes::{Regex, RegexBuilder};

use super::publish::MAX_AT_ONCE;
use super::texts::{self, Form};
use super::{check_serving, may, require};
use crate::api::{Admitted, App};
use crate::auth::access::{Access, Action, Names, may_look_into};
use crate::error::{Error, Result};
use crate::model::configuration::{Configuration, Content, Key, Kind, detail};
use crate::model::pattern::Part;

/// The length of the longest pattern in bytes.
const MAX_PATTERN_BYTES: usize = 1024;

/// A configuration with its key.
pub(crate) type Found = (Key, Arc<Configuration>);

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
}

/// Returns the configurations that match and that the caller may read, in the order of their keys.
///
/// # Errors
/// [`Error::Denied`] if the caller may read nothing in the namespace.
pub(crate) fn search(app: &App, admitted: &Admitted, query: &Query) -> Result<Vec<Found>> {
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
    let fits = |pattern: &Option<Regex>, name: &str| pattern.as_ref().is_none_or(|one| one.is_match(name.as_bytes()));
    let mut found = Vec::new();
    for (key, configuration) in app.registry.configurations().list(namespace) {
        let content = &configuration.content;
        let is_wanted =
            fits(&group, key.group()) && fits(&data_id, key.data_id()) && has_details(query, &tags, content);
        if !is_wanted || !reads_all && !may(app, admitted, Action::Read, &key) {
            continue;
        }
        // A text that damage has left incomplete must not end the search.
        let has = |text: &Regex| texts::unpack(app, &content.text, Form::Plain).is_ok_and(|all| text.is_match(&all));
        let has_part =
            |part: &Part| part.matches_all() || texts::string(app, &content.text).is_ok_and(|all| part.is_in(&all));
        if text.as_ref().is_none_or(has) && has_part(&query.text_part) {
            found.push((key, configuration));
        }
    }
    Ok(found)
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
    let (ids, mut found): (HashSet<u64>, _) = (ids.collect(), BTreeMap::new());
    for (key, configuration) in app.registry.configurations().list(only) {
        let id = key.id();
        if ids.contains(&id) {
            require(app, admitted, action, &key)?;
            found.insert(id, (key, configuration));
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
