//! Reads and prints the settings of health checks as a JSON object (`spec/service-api.md` 3.2).

use std::borrow::Cow;

use serde::{Deserialize, Serialize};

use super::bounds::check_row_text;
use super::lenient::{self, Lenient};
use super::metadata::MetadataJson;
use crate::error::{Error, Result};
use crate::model::{ClusterSettings, HealthChecker};

/// The JSON object of a health checker, for reading and for printing. It has the fields of all types of checkers.
/// Fields that a type doesn't use are left out of the JSON.
#[derive(Default, Deserialize, Serialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct CheckerJson<'a> {
    #[serde(rename = "type", borrow, skip_serializing_if = "Lenient::is_null")]
    checker_type: Lenient<Cow<'a, str>>,
    #[serde(borrow, skip_serializing_if = "Lenient::is_null")]
    path: Lenient<Cow<'a, str>>,
    #[serde(borrow, skip_serializing_if = "Lenient::is_null")]
    headers: Lenient<Cow<'a, str>>,
    #[serde(skip_serializing_if = "Lenient::is_null")]
    expected_response_code: Lenient<i32>,
    #[serde(borrow, skip_serializing_if = "Lenient::is_null")]
    user: Lenient<Cow<'a, str>>,
    #[serde(borrow, skip_serializing_if = "Lenient::is_null")]
    pwd: Lenient<Cow<'a, str>>,
    #[serde(borrow, skip_serializing_if = "Lenient::is_null")]
    cmd: Lenient<Cow<'a, str>>,
}

impl<'a> CheckerJson<'a> {
    /// Creates the JSON object that clients get. It contains the type of the checker, and masks instead of its secrets.
    pub(super) fn shown(checker: &'a HealthChecker) -> Self {
        let checker_type = match checker {
            HealthChecker::Tcp => "TCP",
            HealthChecker::Http { .. } => "HTTP",
            HealthChecker::Mysql { .. } => "MYSQL",
            HealthChecker::None => "NONE",
        };
        let masked = checker.masked();
        let CheckerJson { path, headers, pwd, .. } = CheckerJson::without_type(&masked);
        let [path, headers, pwd] =
            [path, headers, pwd].map(|text| Lenient(text.0.map(|text| text.into_owned().into())));
        Self { checker_type: Lenient(Some(checker_type.into())), path, headers, pwd, ..Self::without_type(checker) }
    }

    /// Creates a JSON object with the settings of a health checker, from which the checksum of a service is computed.
    /// As in Nacos, the object has no field `type`. It contains the real MySQL password, so clients must not get it.
    pub(super) fn without_type(checker: &'a HealthChecker) -> Self {
        let text = |text: &'a str| Lenient(Some(Cow::Borrowed(text)));
        let optional = |text: &'a Option<String>| Lenient(text.as_deref().map(Cow::Borrowed));
        match checker {
            HealthChecker::Tcp | HealthChecker::None => Self::default(),
            HealthChecker::Http { path, headers, expected_code } => Self {
                path: text(path),
                headers: text(headers),
                expected_response_code: Lenient(Some(*expected_code)),
                ..Self::default()
            },
            HealthChecker::Mysql { user, pwd, cmd } => {
                Self { user: optional(user), pwd: optional(pwd), cmd: optional(cmd), ..Self::default() }
            }
        }
    }
}

/// Prints the metadata of a cluster, without what only its checks need.
pub(super) struct ClusterMetadataJson<'a>(pub(super) &'a ClusterSettings);

impl Serialize for ClusterMetadataJson<'_> {
    fn serialize<S: serde::Serializer>(&self, out: S) -> Result<S::Ok, S::Error> {
        MetadataJson(&self.0.shown_metadata()).serialize(out)
    }
}

/// Returns each type of checker with the settings that it has if a request names none.
pub(crate) fn defaults() -> impl Serialize {
    serde_json::json!({
        "TCP": {"type": "TCP"},
        "HTTP": {"type": "HTTP", "path": "", "headers": "", "expectedResponseCode": 200},
        "MYSQL": {"type": "MYSQL"},
        "NONE": {"type": "NONE"},
    })
}

/// Reads the parameter `healthChecker`, which is a JSON object with a known `type` in any letter case.
pub fn parse(text: &str) -> Result<HealthChecker> {
    let unknown = || Error::Input("Param 'healthChecker' is illegal, its type must be TCP, HTTP, MYSQL or NONE".into());
    parse_known(text)?.ok_or_else(unknown)
}

/// Like [`parse`], but returns `None` if the type is missing or unknown.
pub(crate) fn parse_known(text: &str) -> Result<Option<HealthChecker>> {
    check_row_text("a health checker", text.as_bytes())?;
    if lenient::is_null(text) {
        return Err(Error::Input("Param 'healthChecker' is illegal, it can't be null".into()));
    }
    let unreadable =
        || Error::Refused("errCode: 101, errMsg: Nacos deserialize for class [healthChecker] failed.  ".into());
    let read: CheckerJson<'_> = lenient::object(text).ok_or_else(unreadable)?;
    let owned = |text: Lenient<Cow<'_, str>>| text.0.map(Cow::into_owned);
    Ok(Some(match &*read.checker_type.0.unwrap_or_default().trim().to_ascii_uppercase() {
        "TCP" => HealthChecker::Tcp,
        "HTTP" => HealthChecker::Http {
            path: owned(read.path).unwrap_or_default(),
            headers: owned(read.headers).unwrap_or_default(),
            expected_code: read.expected_response_code.0.unwrap_or(200),
        },
        "MYSQL" => HealthChecker::Mysql { user: owned(read.user), pwd: owned(read.pwd), cmd: owned(read.cmd) },
        "NONE" => HealthChecker::None,
        _ => return Ok(None),
    }))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::wire::json;

    fn printed(checker: &HealthChecker) -> String {
        String::from_utf8(json::to_vec(&CheckerJson::shown(checker))).unwrap()
    }

    #[test]
    fn checkers_read_and_print() {
        for (text, json) in [
            (r#"{"type":"TCP"}"#, r#"{"type":"TCP"}"#),
            (r#"{"type":"NONE","path":"/x"}"#, r#"{"type":"NONE"}"#),
            (r#"{"type":"HTTP"}"#, r#"{"type":"HTTP","path":"","headers":"","expectedResponseCode":200}"#),
            (
                r#"{"expectedResponseCode":204,"headers":"h:v","path":"/alive","type":"HTTP","more":{}}"#,
                r#"{"type":"HTTP","path":"/alive","headers":"h:v","expectedResponseCode":204}"#,
            ),
            (r#"{"type":"MYSQL"}"#, r#"{"type":"MYSQL"}"#),
            (r#"{"type":"MYSQL","cmd":"select \"1\"","user":null}"#, r#"{"type":"MYSQL","cmd":"select \"1\""}"#),
            (r#"{"type":"MYSQL","user":"u","pwd":"secret"}"#, r#"{"type":"MYSQL","user":"u","pwd":"******"}"#),
            (r#"{"type":"tcp"}"#, r#"{"type":"TCP"}"#),
            (r#"{"type":"None"}"#, r#"{"type":"NONE"}"#),
        ] {
            assert_eq!(printed(&parse(text).unwrap()), json, "{text}");
        }
    }

    #[test]
    fn the_password_is_kept() {
        let pwd = Some("secret".to_owned());
        let expected = HealthChecker::Mysql { user: None, pwd, cmd: None };
        assert_eq!(parse(r#"{"type":"MYSQL","pwd":"secret"}"#), Ok(expected));
    }

    #[test]
    fn refusals() {
        for text in ["null", "{}", r#"{"type":null}"#, r#"{"type":"HTTPS"}"#, r#"{"path":"/health"}"#] {
            assert!(matches!(parse(text), Err(Error::Input(_))), "{text}");
        }
        for text in ["", "x", "{", "[]", "1", r#"{"type":{}}"#, r#"{"type":"HTTP","expectedResponseCode":"x"}"#] {
            assert!(matches!(parse(text), Err(Error::Refused(_))), "{text}");
        }
    }

    proptest! {
        #[test]
        fn parsing_never_panics(text in any::<String>()) {
            let _ = parse(&text);
        }
    }
}
