//! Splits a query or a form into the names and values of its parameters. Queries and most forms are URL-encoded, and
//! some forms are multipart bodies.

use std::borrow::Cow;
use std::pin::pin;
use std::task::{Context, Poll, Waker};

use bytes::Bytes;
use http_body_util::{BodyDataStream, Full};
use hyper::Method;
use hyper::header::{CONTENT_TYPE, HeaderValue};
use multer::{Constraints, Multipart, SizeLimit};

use super::charset::Charset;
use super::{BodyParams, MAX_PARAMS, Params};
use crate::error::{Error, Result};
use crate::http::percent::unescape;

/// The range of bytes in a query or form that contains one encoded name or value.
#[derive(Default, Clone, Copy)]
struct Raw {
    from: usize,
    to: usize,
    /// Whether the name or value contains a `%` or `+`, which has to be decoded.
    coded: bool,
}

impl Raw {
    fn is_empty(self) -> bool {
        self.from == self.to
    }
}

/// The encoded text of a whole query or form.
struct Source<'a> {
    bytes: &'a [u8],
    charset: Charset,
    /// The content of `bytes` as a string, if it is valid UTF-8. Checking the whole text once is faster than checking
    /// every name and value.
    text: Option<&'a str>,
}

impl<'a> Source<'a> {
    fn new(bytes: &'a [u8], charset: Charset) -> Self {
        let text = if charset == Charset::Utf8 { std::str::from_utf8(bytes).ok() } else { None };
        Self { bytes, charset, text }
    }

    /// Returns a name or value, and whether it had bytes that are invalid in the charset.
    fn decode(&self, raw: Raw) -> Option<(Cow<'a, str>, bool)> {
        let plain = self.text.filter(|_| !raw.coded).and_then(|text| text.get(raw.from..raw.to));
        if let Some(plain) = plain {
            return Some((Cow::Borrowed(plain), false));
        }
        let (text, is_garbled) = self.charset.decode(unescape(self.bytes.get(raw.from..raw.to)?, true)?);
        Some((Cow::Owned(text), is_garbled))
    }
}

/// Parses a URL-encoded text and adds its names and values to `params`, up to [`MAX_PARAMS`]. Parameters without a name
/// or with an invalid percent escape are left out.
pub(super) fn urlencoded<'a>(text: &'a [u8], charset: Charset, params: &mut Params<'a>) {
    let source = Source::new(text, charset);
    let mut at = 0;
    while at < text.len() && params.pairs.len() < MAX_PARAMS {
        let (name, value, after) = next_pair(text, at);
        at = after;
        if name.is_empty() {
            continue;
        }
        if let (Some((name, _)), Some((value, is_garbled))) = (source.decode(name), source.decode(value)) {
            params.push(name, value, is_garbled);
        }
    }
}

/// Finds the name and value of the parameter that begins at `from`, and the start of the next parameter. This runs
/// several times for every request, so it reads each byte only once.
fn next_pair(text: &[u8], from: usize) -> (Raw, Raw, usize) {
    let mut name = None;
    let mut coded = false;
    let mut start = from;
    let mut to = from;
    // All bytes with a meaning are below the letters, so most bytes take one comparison.
    while let Some(skipped) = text.get(to..).and_then(|rest| rest.iter().position(|byte| *byte <= b'=')) {
        to += skipped;
        match text.get(to) {
            Some(b'&') => break,
            Some(b'=') if name.is_none() => {
                name = Some(Raw { from, to, coded: std::mem::take(&mut coded) });
                start = to + 1;
            }
            Some(b'%' | b'+') => coded = true,
            _ => {}
        }
        to += 1;
    }
    let to = if text.get(to) == Some(&b'&') { to } else { text.len() };
    let last = Raw { from: start, to, coded };
    match name {
        Some(name) => (name, last, to + 1),
        None => (last, Raw::default(), to + 1),
    }
}

/// Parses a multipart body and adds its text fields to `params`, up to [`MAX_PARAMS`]. Uploaded files are left out.
pub(super) fn multipart(body: &[u8], content_type: Option<&HeaderValue>, params: &mut Params<'_>) -> Result<()> {
    let mut parts = parts(Bytes::copy_from_slice(body), content_type)?;
    at_once(async {
        while let Some(field) = parts.next_field().await? {
            if params.pairs.len() >= MAX_PARAMS {
                break;
            }
            let name = field.name().filter(|name| !name.is_empty()).map(str::to_owned);
            if let (Some(name), None) = (name, field.file_name()) {
                let charset = Charset::of_content_type(field.headers().get(CONTENT_TYPE));
                let (value, is_garbled) = charset.decode(field.bytes().await?.into());
                params.push(name.into(), value.into(), is_garbled);
            }
        }
        Ok(())
    })
}

/// Returns the content of the field `name`, or `None` if the body is not multipart or has no such field.
pub(in crate::http) fn uploaded_file(
    body: &Bytes,
    content_type: Option<&HeaderValue>,
    name: &str,
) -> Result<Option<Bytes>> {
    if BodyParams::of(&Method::POST, content_type) != BodyParams::Multipart {
        return Ok(None);
    }
    let mut parts = parts(body.clone(), content_type)?;
    at_once(async {
        while let Some(field) = parts.next_field().await? {
            if field.name() == Some(name) {
                return field.bytes().await.map(Some);
            }
        }
        Ok(None)
    })
}

fn parts(body: Bytes, content_type: Option<&HeaderValue>) -> Result<Multipart<'static>> {
    let content_type = content_type.and_then(|value| value.to_str().ok()).unwrap_or_default();
    let boundary = multer::parse_boundary(content_type).map_err(malformed)?;
    let limit_bytes = body.len() as u64;
    let constraints = Constraints::new().size_limit(SizeLimit::new().whole_stream(limit_bytes).per_field(limit_bytes));
    Ok(Multipart::with_constraints(BodyDataStream::new(Full::new(body)), boundary, constraints))
}

/// The whole body is already in memory, so the parser never has to wait for data. If it wants to wait all the same, the
/// body is incomplete.
fn at_once<T>(reading: impl Future<Output = multer::Result<T>>) -> Result<T> {
    match pin!(reading).poll(&mut Context::from_waker(Waker::noop())) {
        Poll::Ready(read) => read.map_err(malformed),
        Poll::Pending => Err(Error::Input("multipart body ends too early".to_owned())),
    }
}

fn malformed(fault: multer::Error) -> Error {
    Error::Input(format!("malformed multipart body: {fault}"))
}
