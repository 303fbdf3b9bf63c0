//! Describes an answered HTTP request for the metrics and the logs.

use std::borrow::Cow;

use bytes::Bytes;
use http_body_util::Full;
use hyper::body::Body as _;
use hyper::header::{HeaderName, HeaderValue, USER_AGENT};
use hyper::http::request::Parts;
use hyper::{Response, Version};

use super::outgoing::Streamed;
use crate::api::answered::Exchange;
use crate::net::conn::Conn;
use crate::telemetry::access::Request;

const REQUEST_SOURCE: HeaderName = HeaderName::from_static("request-source");

/// A request without its body, and its answer.
#[derive(Clone, Copy)]
pub(super) struct Answered<'a> {
    pub(super) head: &'a Parts,
    pub(super) conn: &'a Conn,
    pub(super) response: &'a Response<Full<Bytes>>,
}

impl Exchange for Answered<'_> {
    fn status(&self) -> u16 {
        self.response.status().as_u16()
    }

    fn is_refused(&self) -> bool {
        self.response.status().is_client_error() || self.response.status().is_server_error()
    }

    fn target(&self) -> Cow<'_, str> {
        self.head.uri.path_and_query().map_or("*", |both| both.as_str()).into()
    }

    fn line<'a>(&'a self, target: &'a str) -> Request<'a> {
        let header = |name| self.head.headers.get(name).map(HeaderValue::as_bytes);
        let streamed = self.response.extensions().get().map(Streamed::bytes_left);
        Request {
            peer: self.conn.peer().ip(),
            method: self.head.method.as_str(),
            target,
            version: if self.head.version == Version::HTTP_10 { "HTTP/1.0" } else { "HTTP/1.1" },
            agent: header(USER_AGENT),
            source: header(REQUEST_SOURCE),
            status: self.status(),
            bytes: streamed.or(self.response.body().size_hint().exact()).unwrap_or(0),
        }
    }

    fn reason(&self) -> Cow<'_, str> {
        let body = self.response.body().clone().into_inner().unwrap_or_default();
        String::from_utf8_lossy(&body).into_owned().into()
    }
}
