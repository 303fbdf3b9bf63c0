//! Holds an HTTP request to another member, and the answer to it. This module doesn't interpret their content.

use std::io::Read as _;
use std::time::Duration;

use bytes::Bytes;
use flate2::read::MultiGzDecoder;
use http_body_util::Full;
use hyper::header::{CONTENT_ENCODING, CONTENT_LENGTH, CONTENT_TYPE, HeaderMap, HeaderValue};
use hyper::{Method, Request, Uri};

use crate::cluster::message::Failure;
use crate::os::task::spawn_blocking;

/// Compressed answers that are larger than this are decompressed on a thread for blocking work.
const SLOW_BYTES: usize = 256 << 10;
/// The first two bytes of every gzip stream.
const GZIP: [u8; 2] = [0x1f, 0x8b];

/// The timeouts of a request, and the size limit of its answer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Bounds {
    /// The timeout for opening a new connection.
    pub connect: Duration,
    /// The timeout for the whole request. It includes waiting for a free connection and opening it.
    pub total: Duration,
    /// The size limit for the decompressed body of the answer.
    pub max_answer_bytes: usize,
}

/// An HTTP request to a member.
#[derive(Debug, Clone)]
pub(crate) struct Outgoing {
    /// The HTTP method.
    pub method: Method,
    /// The path and the query, such as `/nacos/v1/core/cluster/self?a=b`. Both must be percent-encoded, see
    /// [`query`](super::query).
    pub target: String,
    /// The headers that only this request needs. Headers that all requests between members have are added later.
    pub headers: HeaderMap,
    /// The body, which is empty for most requests.
    pub body: Bytes,
    /// The timeouts of the request, and the size limit of its answer.
    pub bounds: Bounds,
}

impl Outgoing {
    /// Creates a `GET` request.
    pub(crate) fn get(target: String, bounds: Bounds) -> Self {
        Self { method: Method::GET, target, headers: HeaderMap::new(), body: Bytes::new(), bounds }
    }

    /// Creates a `POST` request with a body of the given type.
    pub(crate) fn post(target: String, content_type: &'static str, body: impl Into<Bytes>, bounds: Bounds) -> Self {
        let headers = HeaderMap::from_iter([(CONTENT_TYPE, HeaderValue::from_static(content_type))]);
        Self { method: Method::POST, target, headers, body: body.into(), bounds }
    }

    pub(super) fn into_request(self) -> Result<Request<Full<Bytes>>, Failure> {
        let target = Uri::from_maybe_shared(Bytes::from(self.target));
        let target = target.map_err(|error| Failure::Broken(format!("invalid request target: {error}")))?;
        let mut headers = self.headers;
        // hyper adds the header `Content-Length` only if there is a body, but Nacos expects it in every `POST` and
        // `PUT` request.
        if self.body.is_empty() && self.method != Method::GET {
            headers.insert(CONTENT_LENGTH, HeaderValue::from_static("0"));
        }
        let mut request = Request::new(Full::new(self.body));
        *request.method_mut() = self.method;
        *request.uri_mut() = target;
        *request.headers_mut() = headers;
        Ok(request)
    }
}

/// The HTTP answer of a member.
#[derive(Debug, Clone)]
pub(crate) struct Incoming {
    /// The HTTP status.
    pub status: u16,
    /// All headers of the answer.
    pub headers: HeaderMap,
    /// The whole body, decompressed.
    pub body: Bytes,
}

impl Incoming {
    /// Returns true if the status says that the member has carried out the request.
    pub(crate) fn is_good(&self) -> bool {
        self.status == 200
    }

    /// Returns true if the member rejects the request as invalid.
    pub(crate) fn is_bad_request(&self) -> bool {
        self.status == 400
    }

    /// Returns true if the member doesn't know the path or the method.
    pub(crate) fn is_not_there(&self) -> bool {
        matches!(self.status, 404 | 405 | 501)
    }

    /// Returns true if the body, the query or the headers of the request are too large for the member.
    pub(crate) fn is_too_large(&self) -> bool {
        matches!(self.status, 413 | 414 | 431)
    }

    /// Returns the first 300 characters of the body, for log lines and error messages.
    pub(crate) fn text(&self) -> String {
        String::from_utf8_lossy(&self.body).chars().take(300).collect()
    }
}

/// Decompresses the body of an answer. Some servers send the header for gzip with an uncompressed body, so this also
/// checks the first bytes.
pub(super) async fn unpack(answer: Incoming, max_bytes: usize) -> Result<Incoming, Failure> {
    let encoding = answer.headers.get(CONTENT_ENCODING).map(HeaderValue::as_bytes).unwrap_or_default();
    if !encoding.eq_ignore_ascii_case(b"gzip") || !answer.body.starts_with(&GZIP) {
        return Ok(answer);
    }
    let packed = answer.body;
    let body = if packed.len() < SLOW_BYTES {
        inflate(&packed, max_bytes)
    } else {
        let inflating = spawn_blocking(move || inflate(&packed, max_bytes));
        inflating.await.unwrap_or_else(|error| Err(Failure::Broken(format!("can't decompress the answer: {error}"))))
    };
    Ok(Incoming { body: body?, ..answer })
}

fn inflate(packed: &[u8], max_bytes: usize) -> Result<Bytes, Failure> {
    let mut body = Vec::new();
    let limit = u64::try_from(max_bytes).unwrap_or(u64::MAX).saturating_add(1);
    let read = MultiGzDecoder::new(packed).take(limit).read_to_end(&mut body);
    read.map_err(|error| Failure::Broken(format!("can't decompress the answer: {error}")))?;
    if body.len() > max_bytes { Err(too_large(max_bytes)) } else { Ok(body.into()) }
}

pub(super) fn too_large(max_bytes: usize) -> Failure {
    Failure::Broken(format!("the answer is larger than {max_bytes} bytes"))
}
