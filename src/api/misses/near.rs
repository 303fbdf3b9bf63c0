//! Decides whether a name is near another one, and says what a client has to change to get there.

use std::hash::{BuildHasher, Hasher};

use foldhash::fast::FixedState;

use crate::model::DEFAULT_NAMESPACE;
use crate::model::journal::{Kind, Subject};

/// The endings of data ids that only say how the text is written.
const ENDINGS: [&str; 9] = ["yaml", "yml", "properties", "json", "xml", "toml", "txt", "text", "html"];

/// Splits a name into its stem and its ending, which is empty if it has none.
pub(super) fn split(kind: Kind, name: &str) -> (&str, &str) {
    let is_ending =
        |text: &str| kind == Kind::Configuration && ENDINGS.iter().any(|one| one.eq_ignore_ascii_case(text));
    name.rsplit_once('.').filter(|(_, ending)| is_ending(ending)).unwrap_or((name, ""))
}

/// Returns a hash that all near names share.
pub(super) fn family(kind: Kind, name: &str) -> u64 {
    let mut hasher = FixedState::with_seed(kind as u64).build_hasher();
    split(kind, name).0.bytes().for_each(|byte| hasher.write_u8(byte.to_ascii_lowercase()));
    hasher.finish()
}

/// Returns how far `found` is from `asked`, if it is near. `is_named` says that the client has sent the name of the
/// namespace of `found` in place of its id.
pub(super) fn distance(asked: &Subject, found: &Subject, is_named: bool) -> Option<u8> {
    let is_near = asked.kind == found.kind
        && split(asked.kind, &asked.name).0.eq_ignore_ascii_case(split(found.kind, &found.name).0);
    let is_meant = is_named || asked.namespace.eq_ignore_ascii_case(&found.namespace);
    let differences = [
        (!is_meant, 8),
        (asked.group != found.group, 4),
        (asked.name != found.name, 2),
        (asked.namespace != found.namespace, 1),
    ];
    is_near.then(|| differences.iter().map(|(differs, weight)| u8::from(*differs) * weight).sum())
}

/// Whether one data id is that of a Spring profile of the other, as `shop-dev.yaml` is of `shop.yaml`.
pub(super) fn are_profiles(one: &str, other: &str) -> bool {
    let [(one, ending), (other, other_ending)] = [one, other].map(|name| split(Kind::Configuration, name));
    let extends = |long: &str, short| long.strip_prefix(short).is_some_and(|rest| rest.starts_with('-'));
    ending == other_ending && (extends(one, other) || extends(other, one))
}

/// Returns the detail of a miss.
pub(super) fn advice(asked: &Subject, found: &Subject, is_named: bool) -> String {
    let area = if found.kind == Kind::Service { "discovery" } else { "config" };
    let set = |property: &str, value: &str| format!("set spring.cloud.nacos.{area}.{property}={value}");
    let mut steps = Vec::new();
    if asked.namespace != found.namespace {
        steps.push(match &*found.namespace {
            DEFAULT_NAMESPACE => format!("leave spring.cloud.nacos.{area}.namespace empty"),
            id if is_named => set("namespace", id) + " (the id of the namespace, not its name)",
            id => set("namespace", id),
        });
    }
    if asked.group != found.group {
        steps.push(set("group", &found.group));
    }
    if asked.name != found.name {
        let ((stem, _), (found_stem, ending)) = (split(asked.kind, &asked.name), split(found.kind, &found.name));
        let import = format!("name {} in spring.config.import", found.name);
        steps.push(match found.kind {
            Kind::Service => format!("ask for {}, or change its spring.application.name", found.name),
            _ if stem == found_stem && !ending.is_empty() => format!("{} or {import}", set("file-extension", ending)),
            _ => import,
        });
    }
    format!("not found, but {found} exists; {}", steps.join(", and "))
}
