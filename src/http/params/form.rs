//! Splits a query or a form into the names and values of its parameters. Queries and most forms are URL-encoded, and
//! some forms are multipart bodies.

use std::borrow::Cow;
use std::ops::Range;
use std::pin::pin;
use std::task::{Context, Poll, Waker};

use bytes::Bytes;
use http_body_util::{BodyDataStream, Full};
use hyper::Method;
use hyper::header::{CONTENT_TYPE, HeaderValue};
use memchr::{memchr, memchr2};
use multer::{Constraints, Multipart, SizeLimit};

use super::{BodyParams, MAX_PARAMS, Params, is_other_charset, label_in};
use crate::error::{Error, Result};
use crate::http::percent::{find_delimiter, unescape};

/// The encoded text of a whole query or form.
pub(super) struct Source<'a> {
    bytes: &'a [u8],
    /// The content of `bytes` as a string, if it is valid UTF-8. Checking the whole text once is faster than checking
    /// every name and value.
    text: Option<&'a str>,
}

impl<'a> Source<'a> {
    pub(super) fn query(text: &'a str) -> Self {
        Self { bytes: text.as_bytes(), text: Some(text) }
    }

    pub(super) fn form(bytes: &'a [u8]) -> Self {
        Self { bytes, text: str::from_utf8(bytes).ok() }
    }

    /// Returns a name or value, and whether it had bytes that are not UTF-8.
    #[inline(always)]
    fn decode(&self, range: Range<usize>, is_escaped: bool) -> Option<(Cow<'a, str>, bool)> {
        if let Some(plain) = self.text.filter(|_| !is_escaped) {
            return Some((Cow::Borrowed(plain.get(range)?), false));
        }
        let (text, is_garbled) = text_of(unescape(self.bytes.get(range)?, true)?);
        Some((Cow::Owned(text), is_garbled))
    }

    /// Returns the end of the name or value that begins at `start`, and whether it may have to be decoded. `find_end`
    /// finds the first byte that `is_end` accepts.
    #[inline(always)]
    fn scan(
        &self,
        start: usize,
        is_end: impl Fn(u8) -> bool,
        find_end: impl Fn(&[u8]) -> Option<usize>,
    ) -> (usize, bool) {
        let at = find_delimiter(self.bytes, start);
        match self.bytes.get(at..) {
            Some(rest @ [first, ..]) if !is_end(*first) => (at + find_end(rest).unwrap_or(rest.len()), true),
            _ => (at, false),
        }
    }
}

/// Returns the text in `bytes`, and whether some of them have become U+FFFD because they are not UTF-8.
#[inline(always)]
fn text_of(bytes: Vec<u8>) -> (String, bool) {
    match String::from_utf8(bytes) {
        Ok(text) => (text, false),
        Err(fault) => (String::from_utf8_lossy(fault.as_bytes()).into_owned(), true),
    }
}

/// Parses a URL-encoded text and adds its names and values to `params`, up to [`MAX_PARAMS`]. Parameters without a name
/// or with an invalid percent escape are left out.
pub(super) fn urlencoded<'a>(source: Source<'a>, params: &mut Params<'a>) {
    let mut at = 0;
    while at < source.bytes.len() && params.pairs.len() < MAX_PARAMS {
        let (middle, is_name_escaped) =
            source.scan(at, |byte| byte == b'=' || byte == b'&', |rest| memchr2(b'=', b'&', rest));
        let start = middle + usize::from(source.bytes.get(middle) == Some(&b'='));
        let (end, is_escaped) = source.scan(start, |byte| byte == b'&', |rest| memchr(b'&', rest));
        if at < middle
            && let Some((name, _)) = source.decode(at..middle, is_name_escaped)
            && let Some((value, is_garbled)) = source.decode(start..end, is_escaped)
        {
            params.push(name, value, is_garbled);
        }
        at = end + 1;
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
                let label = label_in(field.headers().get(CONTENT_TYPE)).or_else(|| label_in(content_type));
                let is_labelled = label.is_some_and(is_other_charset);
                let (value, is_garbled) = text_of(field.bytes().await?.into());
                // Latin letters in UTF-16 pass for ASCII, with a zero byte beside each.
                if is_labelled && (!value.is_ascii() || value.contains('\0')) {
                    params.mislabelled = Some(params.pairs.len());
                }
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
