//! Defines variants, the texts that some clients read instead of the current text of a key.
//!
//! A variant is a [`Content`] whose details have a [`Rule`]. As in Nacos, its name says which kind of rule that is:
//!
//! | name | rule | priority |
//! |---|---|---|
//! | `beta` | addresses of clients | the highest |
//! | `tag_TAG` | the tag that a client asks for | the next |
//! | any other | an expression over the labels of a client, such as `zone=a,b&&stage=canary` | chosen by the publisher |
//!
//! A [`Reader`] gets the variant with the highest priority whose rule it matches. Of two equal ones, the name decides.

use core::cmp::Reverse;
use core::net::IpAddr;

use super::{Content, Kind, detail};
use crate::model::Metadata;
use crate::model::address::ip_of;

/// The name of the variant for some addresses.
pub(crate) const BETA: &str = "beta";
/// The name of a variant for a tag is this text and the tag.
const TAG_PREFIX: &str = "tag_";
/// The name of the label, and of the header, that has the tag of a client.
pub(crate) const TAG_LABEL: &str = "Vipserver-Tag";
/// No variant is for a longer tag, so a listener needn't keep one.
const MAX_TAG_BYTES: usize = 256;
/// Under this name, an expression finds the address of a client.
pub(crate) const ADDRESS_LABEL: &str = "ClientIp";
/// The most variants that one key can have, as in Nacos. All members must use the same number.
pub(crate) const MAX_VARIANTS: usize = 10;
/// The highest priority that an expression may have.
pub(crate) const MAX_PRIORITY: i32 = i32::MAX - 2;

/// What rules can know about a client.
#[derive(Debug, Clone)]
pub(crate) struct Reader {
    pub(crate) address: IpAddr,
    pub(crate) labels: Metadata,
}

impl Reader {
    /// Returns a reader whose only label is its tag, if it has one.
    pub(crate) fn with_tag(address: IpAddr, tag: Option<&str>) -> Self {
        Self {
            address,
            labels: tag
                .filter(|tag| tag.len() <= MAX_TAG_BYTES)
                .map(|tag| (TAG_LABEL, tag.trim()))
                .into_iter()
                .collect(),
        }
    }

    fn is_at(&self, address: &str) -> bool {
        ip_of(address.trim()).is_some_and(|one| one.to_canonical() == self.address.to_canonical())
    }

    /// Whether a term such as `zone=a,b` is true.
    fn satisfies(&self, term: &str) -> bool {
        let Some((name, values)) = term.split_once('=') else { return false };
        values.split(',').any(|value| match name.trim() {
            ADDRESS_LABEL => self.is_at(value),
            name => self.labels.get(name) == Some(value.trim()),
        })
    }
}

/// Says which clients read a variant.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Rule<'a> {
    /// The addresses are separated by commas.
    Addresses(&'a str),
    Tag(&'a str),
    /// In the expression, `&&` binds more tightly than `||`.
    Labels {
        name: &'a str,
        expression: &'a str,
        priority: i32,
    },
}

/// Returns the name of the variant for `tag`.
pub(crate) fn name_for_tag(tag: &str) -> String {
    [TAG_PREFIX, tag].concat()
}

/// Returns the tag that the variant with this name is for.
pub(crate) fn tag_in(name: &str) -> Option<&str> {
    name.strip_prefix(TAG_PREFIX)
}

/// Returns the name of the variant that has these details, or `None` for a text for all clients.
pub(crate) fn name_in(details: &Metadata) -> Option<&str> {
    details.get(detail::BETA_ADDRESSES).map(|_| BETA).or_else(|| details.get(detail::VARIANT))
}

/// Returns what messages call a variant.
pub(crate) fn title_of(content: &Content) -> String {
    content.variant().filter(|name| *name != BETA).map_or_else(|| "beta text".into(), |name| format!("variant {name}"))
}

/// Returns the one of these `rules` whose variant a reader gets. Without any, it gets the current text.
pub(crate) fn chosen<'a>(rules: impl Iterator<Item = Rule<'a>>, reader: &Reader) -> Option<Rule<'a>> {
    rules.filter(|rule| rule.matches(reader)).min_by_key(|rule| rule.rank())
}

impl<'a> Rule<'a> {
    /// Returns the rule in these details, or `None` for a text for all clients.
    pub(crate) fn of(details: &'a Metadata) -> Option<Self> {
        if let Some(addresses) = details.get(detail::BETA_ADDRESSES) {
            return Some(Self::Addresses(addresses));
        }
        let name = details.get(detail::VARIANT)?;
        let expression = details.get(detail::EXPRESSION).unwrap_or_default();
        let priority = details.get(detail::PRIORITY).and_then(|text| text.parse().ok()).unwrap_or_default();
        Some(tag_in(name).map_or(Self::Labels { name, expression, priority }, Self::Tag))
    }

    /// Returns the details that make a text the variant with this rule.
    pub(crate) fn details(self) -> Vec<(&'static str, String)> {
        match self {
            Self::Addresses(addresses) => vec![(detail::BETA_ADDRESSES, addresses.into())],
            Self::Tag(_) => vec![(detail::VARIANT, self.name())],
            Self::Labels { name, expression, priority } => vec![
                (detail::VARIANT, name.into()),
                (detail::EXPRESSION, expression.into()),
                (detail::PRIORITY, priority.to_string()),
            ],
        }
    }

    /// Returns the name of the variant.
    pub(crate) fn name(self) -> String {
        match self {
            Self::Addresses(_) => BETA.into(),
            Self::Tag(tag) => name_for_tag(tag),
            Self::Labels { name, .. } => name.into(),
        }
    }

    /// Returns the addresses, the tag or the expression.
    pub(crate) fn text(self) -> &'a str {
        match self {
            Self::Addresses(text) | Self::Tag(text) | Self::Labels { expression: text, .. } => text,
        }
    }

    pub(crate) fn priority(self) -> i32 {
        match self {
            Self::Addresses(_) => i32::MAX,
            Self::Tag(_) => MAX_PRIORITY + 1,
            Self::Labels { priority, .. } => priority,
        }
    }

    /// Of the rules that a reader matches, the one with the smallest rank wins.
    pub(crate) fn rank(self) -> (Reverse<i32>, String) {
        (Reverse(self.priority()), self.name())
    }

    pub(crate) fn matches(self, reader: &Reader) -> bool {
        match self {
            Self::Addresses(addresses) => addresses.split(',').any(|one| reader.is_at(one)),
            Self::Tag(tag) => reader.labels.get(TAG_LABEL) == Some(tag),
            Self::Labels { expression, .. } => {
                expression.split("||").any(|terms| terms.split("&&").all(|term| reader.satisfies(term)))
            }
        }
    }
}

impl Content {
    /// Returns the name of this variant, or `None` for a text for all clients.
    pub(crate) fn variant(&self) -> Option<&str> {
        name_in(&self.details)
    }

    pub(crate) fn rule(&self) -> Option<Rule<'_>> {
        Rule::of(&self.details)
    }

    /// Whether the changes of this text are in the history. Those of a beta text that was published while the cluster
    /// had format level 4 are not, because all members must write the same rows.
    pub(crate) fn has_history(&self) -> bool {
        self.variant().is_none() || self.detail(detail::VARIANT).is_some()
    }

    /// Returns what this variant makes of the `current` text when it is promoted. What it leaves unset stays.
    pub(crate) fn promoted(&self, current: Option<&Self>) -> Self {
        let own =
            Self { details: self.details.iter().filter(|(name, _)| !detail::RULE.contains(name)).collect(), ..*self };
        let Some(current) = current else { return own };
        let kept = current.details.iter().filter(|(name, _)| !detail::OF_TEXT.contains(name));
        let kind = if own.kind == Kind::Text { current.kind } else { own.kind };
        Self { details: kept.chain(own.details.iter()).collect(), kind, ..own }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rules_match_addresses_tags_and_labels() {
        let labels = [("zone", "a"), ("stage", "canary"), (TAG_LABEL, "blue")].into_iter().collect();
        let reader = Reader { address: "::ffff:10.0.0.7".parse().unwrap(), labels };
        let by = |expression| Rule::Labels { name: "n", expression, priority: 0 };
        for (rule, matches) in [
            (Rule::Addresses("10.0.0.1, 10.0.0.7"), true),
            (Rule::Addresses("10.0.0.70"), false),
            (Rule::Tag("blue"), true),
            (Rule::Tag("Blue"), false),
            (by(" zone = b , a "), true),
            (by("zone=a&&stage=stable"), false),
            (by("zone=b&&stage=stable||stage=canary"), true),
            (by("zone=a||zone=b&&stage=stable"), true),
            (by("ClientIp=10.0.0.7&&zone=a"), true),
            (by("rack=a"), false),
            (by(""), false),
        ] {
            assert_eq!(rule.matches(&reader), matches, "{rule:?}");
            assert_eq!(Rule::of(&rule.details().into_iter().collect()), Some(rule));
        }
    }
}
