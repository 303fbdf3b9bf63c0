//! Logs each request after it has been answered. If the access log is on, every request gets a line there. A request
//! that was answered with a 4xx or 5xx status also gets a line with the reason in the main log.

use std::time::Instant;

use bytes::Bytes;
use http_body_util::Full;
use hyper::body::Body as _;
use hyper::header::{HeaderName, HeaderValue, USER_AGENT};
use hyper::http::request::Parts;
use hyper::{Response, Version};

use crate::net::conn::Conn;
use crate::telemetry::access::{self, Request};

const REQUEST_SOURCE: HeaderName = HeaderName::from_static("request-source");
/// The maximum length of the reason in the log line for a failed request, in characters. Longer reasons are cut off.
const REASON_CHARS: usize = 300;

/// Logs a request that arrived at `begun` and was answered with `response`. `head` is the request without its body.
pub(super) fn note(head: &Parts, conn: &Conn, begun: Instant, response: &Response<Full<Bytes>>) {
    let (status, target) = (response.status(), head.uri.path_and_query().map_or("*", |both| both.as_str()));
    if access::is_on() {
        let header = |name| head.headers.get(name).map(HeaderValue::as_bytes);
        let request = Request {
            peer: conn.peer().ip(),
            method: head.method.as_str(),
            target,
            version: if head.version == Version::HTTP_10 { "HTTP/1.0" } else { "HTTP/1.1" },
            agent: header(USER_AGENT),
            source: header(REQUEST_SOURCE),
            status: status.as_u16(),
            bytes: response.body().size_hint().exact().unwrap_or(0),
        };
        access::log(&request, begun);
    }
    if status.is_client_error() || status.is_server_error() {
        refused(head, conn, target, response);
    }
}

#[cold]
fn refused(head: &Parts, conn: &Conn, target: &str, response: &Response<Full<Bytes>>) {
    let (peer, method, status) = (conn.peer().ip().to_canonical(), &head.method, response.status().as_u16());
    // The log level or the rate limit may suppress this log line. So these texts are only built if the line is really
    // written.
    let target = Lazy(|| access::shown(target));
    let reason = Lazy(|| {
        let body = response.body().clone().into_inner().unwrap_or_default();
        String::from_utf8_lossy(&body).chars().take(REASON_CHARS).collect()
    });
    if response.status().is_server_error() {
        tracing::warn!(target: "nacre::refused", "{method} {target} from {peer} answered {status}: {reason}");
    } else {
        tracing::info!(target: "nacre::refused", "{method} {target} from {peer} answered {status}: {reason}");
    }
}

/// A text for the log that is only built if the log line is really written. The value is the function that builds the
/// text.
struct Lazy<F>(F);

impl<F: Fn() -> String> std::fmt::Display for Lazy<F> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&self.0())
    }
}
