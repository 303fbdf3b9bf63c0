//! Reads the parameter `selector` in requests for the names of services (`spec/service-api.md` 2.5). The parameter
//! looks like the [selector](super::selector) that a service can have, but here it chooses services by their metadata.

use super::selector::{type_and_expression, unknown_type};
use crate::error::{Error, Result};
use crate::model::Metadata;

/// A condition in a request for the names of services. It chooses the services that the answer contains.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Filter {
    /// Chooses all services.
    All,
    /// Chooses the services that have an instance with this key and value in its metadata.
    Instance(Pair),
    /// Chooses the services that have this key and value in their metadata. The metadata of their instances don't
    /// matter.
    Service(Pair),
}

/// A key in the metadata and the value that it must have.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Pair {
    key: String,
    value: String,
}

impl Pair {
    /// Returns whether `metadata` contain this key with this value.
    pub(crate) fn is_in(&self, metadata: &Metadata) -> bool {
        metadata.get(&self.key) == Some(self.value.as_str())
    }
}

/// Reads the parameter `selector`. A blank text chooses all services.
pub fn parse(text: &str) -> Result<Filter> {
    if text.trim().is_empty() {
        return Ok(Filter::All);
    }
    let (selector_type, expression) = type_and_expression(text)?;
    let labelled = match selector_type.as_str() {
        "label" => true,
        "none" | "unknown" => false,
        other => return Err(unknown_type(other)),
    };
    let expression = expression.ok_or_else(|| Error::Refused("selector without expression".into()))?;
    if labelled && !expression.trim().is_empty() { comparison(&expression) } else { Ok(Filter::All) }
}

/// Reads a condition such as `SERVICE.metadata.env = 'prod'`. It begins with `INSTANCE` or `SERVICE`, and the last word
/// before the `=` is the key. Like Nacos, this function ignores quotes around the value, and everything after a second
/// `=`.
fn comparison(expression: &str) -> Result<Filter> {
    let compact: String = expression.chars().filter(|c| !c.is_whitespace()).collect();
    let mut sides = compact.trim_end_matches('=').split('=');
    let (Some(left), Some(right)) = (sides.next(), sides.next()) else {
        return Err(Error::Refused("the expression of the selector is no comparison".into()));
    };
    let left = left.trim_end_matches('.');
    let key = left.rsplit('.').next().unwrap_or_default().to_owned();
    let pair = Pair { key, value: right.replace('\'', "") };
    Ok(match left.split('.').next() {
        Some("INSTANCE") => Filter::Instance(pair),
        Some("SERVICE") => Filter::Service(pair),
        _ => Filter::All,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn of(expression: &str) -> Result<Filter> {
        parse(&serde_json::json!({"type": "label", "expression": expression}).to_string())
    }

    fn pair(key: &str, value: &str) -> Pair {
        Pair { key: key.into(), value: value.into() }
    }

    #[test]
    fn the_first_part_is_the_level_and_the_last_the_key() {
        assert_eq!(of("SERVICE.metadata.env = 'prod'"), Ok(Filter::Service(pair("env", "prod"))));
        assert_eq!(of("SERVICE.env=test=x"), Ok(Filter::Service(pair("env", "test"))));
        assert_eq!(of("INSTANCE.metadata.a='b c'"), Ok(Filter::Instance(pair("a", "bc"))));
        assert_eq!(of("INSTANCE=x"), Ok(Filter::Instance(pair("INSTANCE", "x"))));
        assert_eq!(of("CONSUMER.label.A=PROVIDER.label.A"), Ok(Filter::All));
        for nothing in ["A", "A=", "=", "=="] {
            assert!(matches!(of(nothing), Err(Error::Refused(_))), "{nothing}");
        }
    }

    #[test]
    fn other_selectors_keep_all_or_are_refused() {
        for all in ["", " ", r#"{"type":"none","expression":"x"}"#, r#"{"type":"label","expression":" "}"#] {
            assert_eq!(parse(all), Ok(Filter::All), "{all}");
        }
        for refused in ["x", "[]", "{}", r#"{"type":"none"}"#, r#"{"type":"label"}"#, r#"{"expression":"a=b"}"#] {
            assert!(matches!(parse(refused), Err(Error::Refused(_))), "{refused}");
        }
        assert_eq!(parse(r#"{"type":"bogus"}"#), Err(unknown_type("bogus")));
    }

    #[test]
    fn a_value_must_be_the_same() {
        let metadata: Metadata = [("env", "prod")].into_iter().collect();
        assert!(pair("env", "prod").is_in(&metadata));
        assert!(!pair("env", "pro").is_in(&metadata) && !pair("x", "").is_in(&metadata));
    }
}
