//! Builds the answers that carry the texts of configurations (`spec/config-service.md` 2).

use std::sync::LazyLock;
use std::time::{Duration, UNIX_EPOCH};

use bytes::Bytes;
use hyper::StatusCode;
use hyper::header::{
    CACHE_CONTROL, CONTENT_DISPOSITION, CONTENT_SECURITY_POLICY, CONTENT_TYPE, EXPIRES, HeaderMap, HeaderName,
    HeaderValue, LAST_MODIFIED, PRAGMA, X_CONTENT_TYPE_OPTIONS,
};

use super::{FORWARDED, HTML, NOSNIFF, Reply, TEXT};
use crate::model::configuration::{Configuration, Kind, detail};

const XML: HeaderValue = HeaderValue::from_static("application/xml;charset=UTF-8");
const NEVER_STORED: HeaderValue = HeaderValue::from_static("no-cache,no-store");
/// A text may be HTML or XML from any publisher. With this policy a browser gives it no origin and runs nothing in it.
const SANDBOX: HeaderValue = HeaderValue::from_static("sandbox; default-src 'none'");
/// The last second that the header `Last-Modified` can name, in Unix time.
const LAST_SECOND: u64 = 253_402_300_799;

const CONTENT_MD5: HeaderName = HeaderName::from_static("content-md5");

fn content_type(kind: Kind) -> HeaderValue {
    match kind {
        Kind::Json => FORWARDED,
        Kind::Xml => XML,
        Kind::Html => HTML,
        Kind::Text | Kind::Yaml | Kind::Properties | Kind::Toml => TEXT,
    }
}

/// Returns the standard headers for the texts of a kind. The two empty ones keep the map from growing later.
fn standard_headers(kind: Kind) -> &'static HeaderMap {
    static OF_KINDS: LazyLock<[(Kind, HeaderMap); Kind::ALL.len()]> = LazyLock::new(|| {
        Kind::ALL.map(|kind| {
            let headers = [
                (CONTENT_TYPE, content_type(kind)),
                (CONTENT_SECURITY_POLICY, SANDBOX),
                (X_CONTENT_TYPE_OPTIONS, NOSNIFF),
                (CACHE_CONTROL, NEVER_STORED),
                (PRAGMA, HeaderValue::from_static("no-cache")),
                (EXPIRES, HeaderValue::from_static("Thu, 01 Jan 1970 00:00:00 GMT")),
                (HeaderName::from_static("config-type"), HeaderValue::from_static(kind.name())),
                (CONTENT_MD5, HeaderValue::from_static("")),
                (LAST_MODIFIED, HeaderValue::from_static("")),
            ];
            (kind, HeaderMap::from_iter(headers))
        })
    });
    let [first, ..] = &*OF_KINDS;
    &OF_KINDS.iter().find(|(known, _)| *known == kind).unwrap_or(first).1
}

impl Reply {
    /// The text of a configuration with the headers that describe it.
    pub(crate) fn configuration(configuration: &Configuration, text: Bytes) -> Self {
        let content = &configuration.content;
        let modified = UNIX_EPOCH + Duration::from_secs((configuration.modified.time_ms() / 1_000).min(LAST_SECOND));
        let mut headers = Vec::with_capacity(4);
        let mut add =
            |name, value: String| headers.extend(HeaderValue::try_from(value.into_bytes()).map(|value| (name, value)));
        add(CONTENT_MD5, content.text.md5.hex());
        add(LAST_MODIFIED, httpdate::fmt_http_date(modified));
        if let Some(key) = content.detail(detail::ENCRYPTED_KEY) {
            add(HeaderName::from_static("encrypted-data-key"), key.to_owned());
        }
        if content.detail(detail::BETA_ADDRESSES).is_some() {
            add(HeaderName::from_static("isbeta"), "true".to_owned());
        }
        let standard = standard_headers(content.kind);
        Self { standard, headers, ..Self::new(StatusCode::OK, Some(content_type(content.kind)), text) }
    }

    /// Like [`configuration`](Self::configuration), but labelled as plain text whatever its kind is, as in Nacos 2.
    pub(crate) fn plain_configuration(configuration: &Configuration, text: Bytes) -> Self {
        Self { content_type: Some(TEXT), ..Self::configuration(configuration, text) }
    }

    /// Tells a client that a configuration doesn't exist. It then deletes its local copy.
    pub(crate) fn no_config() -> Self {
        Self::new(StatusCode::NOT_FOUND, Some(FORWARDED), "config data not exist\n").never_stored()
    }

    /// A file that a browser saves under `name`.
    pub(crate) fn archive(name: &str, bytes: Vec<u8>) -> Self {
        let mut reply = Self::octets(bytes).never_stored();
        let value = HeaderValue::try_from(format!("attachment;filename={name}"));
        reply.headers.extend(value.map(|value| (CONTENT_DISPOSITION, value)));
        reply
    }

    /// Keeps browsers and proxies from storing this answer.
    pub(crate) fn never_stored(self) -> Self {
        self.with_header((CACHE_CONTROL, NEVER_STORED))
    }

    /// Returns the body, if the status is one with which the APIs say that something doesn't exist.
    pub(crate) fn refusal_text(&self) -> Option<std::borrow::Cow<'_, str>> {
        let refusals = [StatusCode::BAD_REQUEST, StatusCode::NOT_FOUND, StatusCode::INTERNAL_SERVER_ERROR];
        refusals.contains(&self.status).then(|| String::from_utf8_lossy(&self.body))
    }

    pub(crate) fn is_client_error(&self) -> bool {
        self.status.is_client_error()
    }

    /// Refuses a method in the way of Nacos 3.x.
    pub(crate) fn method_not_allowed(path: &str) -> Self {
        Self::framework_error(StatusCode::METHOD_NOT_ALLOWED, "this path only has GET", path)
    }
}
