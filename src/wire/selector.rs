//! Reads and prints the selector of a service (`spec/service-api.md` 1.6). A selector is a rule that chooses which
//! instances a client gets to see.

use serde::{Deserialize, Serialize};

use super::bounds::check_row_text;
use super::lenient::{self, Lenient};
use crate::error::{Error, Result};
use crate::model::Selector;

/// The values that the field `type` of a selector can have.
pub(crate) const TYPES: [&str; 2] = ["label", "none"];

/// Tells serde how a [`Selector`] is printed as JSON.
#[derive(Serialize)]
#[serde(remote = "Selector", tag = "type", rename_all = "lowercase")]
enum SelectorShape {
    None,
    Label { expression: String, labels: Vec<String> },
}

/// Prints a selector as JSON.
#[derive(Serialize)]
pub(super) struct SelectorJson<'a>(#[serde(serialize_with = "SelectorShape::serialize")] pub(super) &'a Selector);

/// Prints a selector as Nacos 2.x and 3.x do. They also name the kind of data by which it chooses.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct NewerSelectorJson<'a> {
    #[serde(flatten)]
    selector: SelectorJson<'a>,
    context_type: &'static str,
}

impl<'a> NewerSelectorJson<'a> {
    pub(super) fn of(selector: &'a Selector) -> Self {
        let context_type = match selector {
            Selector::None => "NONE",
            Selector::Label { .. } => "CMDB",
        };
        Self { selector: SelectorJson(selector), context_type }
    }
}

/// The JSON object in the HTTP parameter `selector`. It is a rule that chooses instances or services.
#[derive(Deserialize)]
struct Parameter {
    #[serde(rename = "type")]
    selector_type: Lenient<String>,
    #[serde(default)]
    expression: Lenient<String>,
}

/// Reads the fields `type` and `expression` of the HTTP parameter `selector`. The field `type` must exist. If it
/// contains the JSON value `null`, the returned type is the text `null`, as in Nacos.
pub(super) fn type_and_expression(text: &str) -> Result<(String, Option<String>)> {
    check_row_text("a selector", text.as_bytes())?;
    let unreadable = || Error::Refused("a selector must be a JSON object with a type".into());
    let Parameter { selector_type, expression } = lenient::object(text).ok_or_else(unreadable)?;
    Ok((selector_type.0.unwrap_or_else(|| "null".to_owned()), expression.0))
}

/// Returns the error for a selector whose type doesn't exist, with the same text as in Nacos.
pub(super) fn unknown_type(name: &str) -> Error {
    Error::Input(format!("No enum constant com.alibaba.nacos.api.selector.SelectorType.{name}"))
}

/// Reads the parameter `selector` of a service. A blank text means that there is no selector. Some clients apply URL
/// encoding to this parameter twice. The caller must have decoded the text completely.
pub fn parse(text: &str) -> Result<Selector> {
    if text.trim().is_empty() {
        return Ok(Selector::None);
    }
    let (selector_type, expression) = type_and_expression(text)?;
    match selector_type.as_str() {
        "none" => Ok(Selector::None),
        "label" => label(expression.ok_or_else(|| Error::Refused("label selector without expression".into()))?),
        "unknown" => Err(Error::Refused("not match any type of selector!".into())),
        other => Err(unknown_type(other)),
    }
}

/// Reads the conditions under which a client gets to see an instance. For example, `CONSUMER.label.A=PROVIDER.label.A`
/// means that the client and the instance must have the same label `A`. Several conditions are joined by `&`.
fn label(expression: String) -> Result<Selector> {
    let compact: String = expression.chars().filter(|c| !c.is_whitespace()).collect();
    let mut labels: Vec<String> = Vec::new();
    if !compact.is_empty() {
        for condition in compact.split('&') {
            let name = compared_label(condition).ok_or_else(|| Error::Refused("parse expression failed!".into()))?;
            labels.push(name.to_owned());
        }
    }
    labels.sort_unstable();
    labels.dedup();
    Ok(Selector::Label { expression, labels })
}

/// Returns the label that a condition compares. This is `NAME` in `CONSUMER.label.NAME=PROVIDER.label.NAME`.
fn compared_label(condition: &str) -> Option<&str> {
    let (consumer, provider) = condition.split_once('=')?;
    let name = consumer.strip_prefix("CONSUMER.label.")?;
    (!name.is_empty() && provider.strip_prefix("PROVIDER.label.")? == name).then_some(name)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::wire::tests::written;

    #[test]
    fn selectors_read() {
        let printed = |text: &str| written(|out| crate::wire::json::write(&SelectorJson(&parse(text).unwrap()), out));
        for text in ["", " ", r#"{"type":"none","expression":"x"}"#] {
            assert_eq!(printed(text), r#"{"type":"none"}"#, "{text}");
        }
        // Each case has the expression, the members that follow it, and the labels that are found.
        for (expression, more, labels) in [
            ("CONSUMER.label.A=PROVIDER.label.A", "", r#"["A"]"#),
            (
                "CONSUMER.label.A = PROVIDER.label.A & CONSUMER.label.B=PROVIDER.label.B",
                r#","labels":["no"]"#,
                r#"["A","B"]"#,
            ),
            ("CONSUMER.label.B=PROVIDER.label.B&CONSUMER.label.B=PROVIDER.label.B", "", r#"["B"]"#),
            ("", "", "[]"),
            (" ", "", "[]"),
        ] {
            let text = format!(r#"{{"type":"label","expression":"{expression}"{more}}}"#);
            let json = format!(r#"{{"type":"label","expression":"{expression}","labels":{labels}}}"#);
            assert_eq!(printed(&text), json, "{text}");
        }
    }

    #[test]
    fn expressions_refused() {
        for expression in [
            "CONSUMER.label.A=PROVIDER.label.B",
            "CONSUMER.label.A>PROVIDER.label.A",
            "CONSUMER.label.A!=PROVIDER.label.A",
            "CONSUMER.label.A==PROVIDER.label.A",
            "CONSUMER.label.A=PROVIDER.label.A&",
            "&CONSUMER.label.A=PROVIDER.label.A",
            "CONSUMER.label.A=PROVIDER.label.A&&CONSUMER.label.B=PROVIDER.label.B",
            "CONSUMER.label.A=PROVIDER.label.A|CONSUMER.label.B=PROVIDER.label.B",
            "PROVIDER.label.A=CONSUMER.label.A",
            "CONSUMER.label.=PROVIDER.label.",
            "CONSUMER.label.A",
            "&",
            "x",
        ] {
            let text = format!(r#"{{"type":"label","expression":"{expression}"}}"#);
            assert_eq!(parse(&text), Err(Error::Refused("parse expression failed!".into())), "{expression}");
        }
    }

    #[test]
    fn types_refused() {
        let wrong = |name: &str| {
            Err(Error::Input(format!("No enum constant com.alibaba.nacos.api.selector.SelectorType.{name}")))
        };
        assert_eq!(parse(r#"{"type":"unknown"}"#), Err(Error::Refused("not match any type of selector!".into())));
        assert_eq!(parse(r#"{"type":"bogus"}"#), wrong("bogus"));
        assert_eq!(parse(r#"{"type":"NONE"}"#), wrong("NONE"));
        assert_eq!(parse(r#"{"type":null}"#), wrong("null"));
        for text in ["x", "{", "[]", "null", "{}", r#"{"expression":"x"}"#, r#"{"type":"label"}"#] {
            assert!(matches!(parse(text), Err(Error::Refused(_))), "{text}");
        }
    }

    proptest! {
        #[test]
        fn parsing_never_panics(text in any::<String>(), near in "[A-Z.=&| a-z]{0,40}") {
            let _ = (parse(&text), parse(&format!(r#"{{"type":"label","expression":"{near}"}}"#)));
        }
    }
}
