//! Decides whether a name is near another one.

use std::hash::{BuildHasher, Hasher};

use foldhash::fast::FixedState;

use crate::model::journal::{Kind, Subject};
use crate::model::labels::Labels;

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

/// Whether `sent` is a slip for the `id` of a created namespace: its name, or either in another letter case.
pub(super) fn stands_for(labels: &Labels, sent: &str, id: &str) -> bool {
    !labels.is_created(sent) && labels.is_created(id) && labels.spellings(id).any(|one| one.eq_ignore_ascii_case(sent))
}

/// Returns how far `found` is from `asked`, if it is near.
pub(super) fn distance(asked: &Subject, found: &Subject, labels: &Labels) -> Option<u8> {
    let is_near = asked.kind == found.kind
        && split(asked.kind, &asked.name).0.eq_ignore_ascii_case(split(found.kind, &found.name).0);
    let is_meant = stands_for(labels, &asked.namespace, &found.namespace)
        || stands_for(labels, &found.namespace, &asked.namespace)
        || asked.namespace.eq_ignore_ascii_case(&found.namespace);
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
