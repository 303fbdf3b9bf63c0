//! Keeps the description, the type and the tags of a configuration through a change that is only about its text.
//!
//! A plain publication resets most of these, as in Nacos, and its Raft command must keep that meaning. So an import, a
//! rollback and a promotion put them into their drafts.

use crate::model::Metadata;
use crate::model::configuration::{Content, Kind, Text, detail};

/// Returns the `named` details of a new `text`, with those that the configuration had `before` and that are not named.
pub(super) fn unnamed<'a>(
    before: Option<&'a Content>,
    text: Text,
    named: impl Iterator<Item = (&'a str, &'a str)>,
) -> Metadata {
    let stays =
        |(name, _): &(&str, &str)| !detail::OF_TEXT.contains(name) || before.is_some_and(|one| one.text == text);
    before.into_iter().flat_map(|before| before.details.iter()).filter(stays).chain(named).collect()
}

/// Returns the text of `earlier` with the type and the details of `present`. Whatever `present` leaves unset comes from
/// `earlier`, because a publication that names no details resets them.
pub(super) fn newer(earlier: &Content, present: &Content) -> Content {
    let describes = |(name, _): &(&str, &str)| detail::PUBLISHED.contains(name) && *name != detail::ENCRYPTED_KEY;
    let details = earlier.details.iter().chain(present.details.iter().filter(describes)).collect();
    let kind = if present.kind == Kind::Text { earlier.kind } else { present.kind };
    Content { text: earlier.text, kind, details }
}
