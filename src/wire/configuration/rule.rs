//! Reads, checks and prints the rules of variants in the words of Nacos (`spec/config-service-2x.md` 7).

use serde_json::json;

use crate::error::{Error, Result, one_line};
use crate::model::Metadata;
use crate::model::address::ip_of;
use crate::model::configuration::detail;
use crate::model::configuration::variant::{ADDRESS_LABEL, BETA, MAX_PRIORITY, Rule, tag_in};

/// The longest tag, as in Nacos, the longest name of a variant, and the longest expression, in characters.
const MAX_TAG_CHARS: usize = 16;
const MAX_NAME_CHARS: usize = 128;
const MAX_EXPRESSION_CHARS: usize = 4_096;
/// The labels of a connection that rules can see begin with this text.
const LABEL_PREFIX: &str = "app_";
/// Nacos adds the names of the application and of the library under these names.
pub(crate) const IMPLIED_LABELS: [&str; 2] = ["AppName", "ClientVersion"];
/// The size of these labels together, in bytes.
const MAX_LABELS_BYTES: usize = 8 << 10;

/// Returns the rule that a publication names, or `None` if it is for all clients. `value` returns the parameter with a
/// name, unless that is blank.
pub(crate) fn read<'a>(value: impl Fn(&str) -> Option<&'a str>) -> Result<Option<Rule<'a>>> {
    let (name, expression) = (value(detail::VARIANT), value("grayMatchRuleExp").or_else(|| value(detail::EXPRESSION)));
    let gray = match (value("grayType"), expression.map(str::trim)) {
        (None, None) if name.is_none() => None,
        (_, None) => return Err(Error::Input("a gray text needs a rule in grayRuleExp".into())),
        (Some("beta"), Some(addresses)) => Some(Rule::Addresses(addresses)),
        (Some("tag"), Some(tag)) => Some(Rule::Tag(tag)),
        (Some("tagv2") | None, Some(expression)) => {
            let name = name.ok_or_else(|| Error::Input("a gray text needs a grayName".into()))?;
            let priority =
                value(detail::PRIORITY).map_or(Ok(0), |text| text.trim().parse().map_err(|_| bad_priority()))?;
            Some(Rule::Labels { name, expression, priority })
        }
        (Some(_), Some(_)) => return Err(Error::Input("grayType must be tagv2, tag or beta".into())),
    };
    if let Some(own) = gray.map(Rule::name).filter(|own| name.is_some_and(|name| name != own)) {
        return Err(Error::Input(format!("with this grayType, the grayName must be {}", one_line(&own))));
    }
    let tag = value("tag").map(|tag| Rule::Tag(tag.trim()));
    let mut named = [value(detail::BETA_ADDRESSES).map(Rule::Addresses), tag, gray].into_iter().flatten();
    match (named.next(), named.next()) {
        (Some(rule), None) => check(rule).map(|()| Some(rule)),
        (None, _) => Ok(None),
        (Some(_), Some(_)) => Err(Error::Input("a text can have only one of betaIps, tag and grayRuleExp".into())),
    }
}

fn bad_priority() -> Error {
    Error::Input(format!("grayPriority must be a whole number up to {MAX_PRIORITY}"))
}

fn is_word(text: &str) -> bool {
    !text.is_empty() && text.chars().all(|one| one.is_alphanumeric() || "_-.:".contains(one))
}

/// Fails unless a variant can have this rule. The addresses of a beta text are checked with the other details.
pub(crate) fn check(rule: Rule<'_>) -> Result<()> {
    let is_term = |term: &str| {
        let Some((name, values)) = term.split_once('=') else { return false };
        let is_value = |value: &str| if name.trim() == ADDRESS_LABEL { ip_of(value).is_some() } else { is_word(value) };
        is_word(name.trim()) && values.split(',').map(str::trim).all(is_value)
    };
    let why = match rule {
        Rule::Tag(tag) if !is_word(tag) => "invalid tag".into(),
        Rule::Tag(tag) if tag.chars().count() > MAX_TAG_CHARS => format!("too long tag, over {MAX_TAG_CHARS}"),
        Rule::Labels { name, .. } if !is_word(name) || name.chars().count() > MAX_NAME_CHARS => {
            format!("grayName may have up to {MAX_NAME_CHARS} letters, digits and the signs _-.:")
        }
        Rule::Labels { name, .. } if name == BETA || tag_in(name).is_some() => {
            "the grayName of a rule about labels may neither be beta nor begin with tag_".into()
        }
        Rule::Labels { expression, .. } if expression.chars().count() > MAX_EXPRESSION_CHARS => {
            format!("a rule may have {MAX_EXPRESSION_CHARS} characters")
        }
        Rule::Labels { expression, .. } if !expression.split("||").flat_map(|all| all.split("&&")).all(is_term) => {
            "a rule about labels looks like zone=a,b&&stage=canary||ClientIp=10.0.0.7".into()
        }
        Rule::Labels { priority, .. } if priority > MAX_PRIORITY => return Err(bad_priority()),
        Rule::Addresses(_) | Rule::Tag(_) | Rule::Labels { .. } => return Ok(()),
    };
    Err(Error::Input(why))
}

/// Prints a rule as Nacos stores it.
pub(crate) fn print(rule: Rule<'_>) -> String {
    let (kind, version) = match rule {
        Rule::Addresses(_) => ("beta", "1.0.0"),
        Rule::Tag(_) => ("tag", "1.0.0"),
        Rule::Labels { expression, .. } => ("tagv2", if expression.contains(['&', '|']) { "1.1.0" } else { "1.0.0" }),
    };
    json!({"type": kind, "version": version, "expr": rule.text(), "priority": rule.priority()}).to_string()
}

/// Returns those labels of a connection that rules can see. If they are too large, the smallest ones are kept.
pub(crate) fn labels_of(connection: &Metadata, client_version: &str) -> Metadata {
    let own = connection.iter().filter_map(|(name, value)| Some((name.strip_prefix(LABEL_PREFIX)?, value.trim())));
    let implied = IMPLIED_LABELS.into_iter().zip([connection.get("AppName").unwrap_or_default(), client_version]);
    let (mut own, mut bytes): (Vec<_>, _) = (own.chain(implied).filter(|(_, value)| !value.is_empty()).collect(), 0);
    let size = |(name, value): &(&str, &str)| name.len() + value.len() + 2 * size_of::<Box<str>>();
    own.sort_by_key(size);
    own.retain(|label| {
        bytes += size(label);
        bytes <= MAX_LABELS_BYTES
    });
    if bytes > MAX_LABELS_BYTES {
        tracing::warn!(
            bytes,
            limit = MAX_LABELS_BYTES,
            "a client has too many labels; rules don't see the largest ones"
        );
    }
    own.into_iter().collect()
}
