//! Reads the parameters of a request from its query and from a form in its body (`spec/instance-api.md` 1.1 and 1.2).
//! Names and values that need no decoding are not copied from the request.

mod form;
#[cfg(test)]
mod tests;

use std::borrow::Cow;

use hyper::Method;
use hyper::header::HeaderValue;

use crate::error::{Error, Result};
use crate::wire::bounds::VALUE_BYTES;
use form::Source;
pub(super) use form::uploaded_file;

/// The maximum number of parameters in one request, in the query and the form together. Further parameters are ignored,
/// as in Nacos.
pub(crate) const MAX_PARAMS: usize = 10_000;

/// The initial capacity for the parameters of a request. A registration by the Java client has 10 parameters.
const USUAL_PARAMS: usize = 10;

/// The memory of a request is only counted if its query and its body together have more bytes than this.
pub(super) const UNCOUNTED_BYTES: usize = 2048;
/// The largest number of values that a handler keeps of the parameters. More don't fit into its command.
const MAX_KEPT_VALUES: usize = 100_000;

type Pair<'a> = (Cow<'a, str>, Cow<'a, str>);

/// The parameters of one request. If a parameter is sent more than once, its first value counts, and the query comes
/// before the form in the body. Names are case-sensitive.
#[derive(Debug, Default)]
pub struct Params<'a> {
    pub(crate) pairs: Vec<Pair<'a>>,
    /// The index of a parameter that had bytes which are not UTF-8.
    pub(super) garbled: Option<usize>,
    /// The index of a parameter that is not ASCII, and for which the request declares another charset than UTF-8.
    pub(super) mislabelled: Option<usize>,
}

/// The format in which a request body contains parameters.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum BodyParams {
    /// The body contains no parameters. The method or the content type doesn't allow them.
    None,
    /// The content type is `application/x-www-form-urlencoded`, and the method is PUT, PATCH, DELETE or POST.
    Form,
    /// The content type is `multipart/form-data`, and the method is POST.
    Multipart,
}

impl BodyParams {
    /// Returns where a request with this method and content type has its parameters, by the rules in
    /// `spec/instance-api.md` 1.1. Nacos 1.4.4 and later ignore forms in `POST` requests, but nacre reads them.
    pub(crate) fn of(method: &Method, content_type: Option<&HeaderValue>) -> Self {
        if !matches!(*method, Method::POST | Method::PUT | Method::PATCH | Method::DELETE) {
            return BodyParams::None;
        }
        match content_type.map(media_type) {
            Some(media) if media.eq_ignore_ascii_case(b"application/x-www-form-urlencoded") => BodyParams::Form,
            Some(media) if media.eq_ignore_ascii_case(b"multipart/form-data") && *method == Method::POST => {
                BodyParams::Multipart
            }
            _ => BodyParams::None,
        }
    }
}

fn media_type(content_type: &HeaderValue) -> &[u8] {
    content_type.as_bytes().split(|byte| *byte == b';').next().unwrap_or_default().trim_ascii()
}

/// Returns the charset that a content type names after `;charset=`.
fn label_in(content_type: Option<&HeaderValue>) -> Option<&str> {
    let mut parameters = content_type?.to_str().ok()?.split(';').filter_map(|parameter| parameter.split_once('='));
    let (_, label) = parameters.find(|(name, _)| name.trim().eq_ignore_ascii_case("charset"))?;
    Some(label.trim().trim_matches(['"', '\'']))
}

fn is_other_charset(label: &str) -> bool {
    !["utf-8", "utf8", "utf_8", ""].iter().any(|name| label.eq_ignore_ascii_case(name))
}

impl<'a> Params<'a> {
    /// Reads the parameters in the query of a URL.
    pub(crate) fn of_query(query: Option<&'a str>) -> Self {
        Self::read(&Method::GET, query, None, &[]).unwrap_or_default()
    }

    /// Reads all parameters of a request. The `body` is only read if `BodyParams::of` says that it contains
    /// parameters.
    ///
    /// As in Nacos, a parameter is dropped if its name or value contains an invalid percent escape such as `%zz`.
    ///
    /// All parameters are read as UTF-8, and other bytes become U+FFFD. The module `charset` decides where that is refused.
    ///
    /// The Go client doesn't encode the characters `%`, `&` and `+` in forms. The server can't recognize such a form.
    /// So these values are decoded like all others, which damages them.
    ///
    /// # Errors
    /// Returns [`Error::Input`] when a multipart body is malformed.
    pub fn read(
        method: &Method,
        query: Option<&'a str>,
        content_type: Option<&HeaderValue>,
        body: &'a [u8],
    ) -> Result<Self> {
        let mut params = Self { pairs: Vec::with_capacity(USUAL_PARAMS), ..Self::default() };
        form::urlencoded(Source::query(query.unwrap_or_default()), &mut params);
        let in_query = params.pairs.len();
        let format = if body.is_empty() { BodyParams::None } else { BodyParams::of(method, content_type) };
        match format {
            BodyParams::None => {}
            BodyParams::Form => form::urlencoded(Source::form(body), &mut params),
            BodyParams::Multipart => form::multipart(body, content_type, &mut params)?,
        }
        // The parameter `encoding` declares the charset of all parameters. The content type only declares that of the body.
        if params.get("encoding").is_some_and(is_other_charset) {
            params.mislabelled = params.mislabelled.or(params.first_beyond_ascii(0));
        } else if format == BodyParams::Form
            && let Some(index) = params.first_beyond_ascii(in_query)
            && label_in(content_type).is_some_and(is_other_charset)
        {
            params.mislabelled = Some(index);
        }
        Ok(params)
    }

    /// Returns the index of the first parameter at or after `from` whose value is not ASCII.
    fn first_beyond_ascii(&self, from: usize) -> Option<usize> {
        self.iter().skip(from).position(|(_, value)| !value.is_ascii()).map(|index| from + index)
    }

    #[inline]
    fn push(&mut self, name: Cow<'a, str>, value: Cow<'a, str>, is_garbled: bool) {
        if is_garbled {
            self.garbled = Some(self.pairs.len());
        }
        self.pairs.push((name, value));
    }

    pub(super) fn name_at(&self, index: Option<usize>) -> Option<&str> {
        self.pairs.get(index?).map(|(name, _)| &**name)
    }

    /// Returns the value of a parameter, or `None` when the parameter is missing. Blanks at the ends of the value are
    /// kept.
    pub(crate) fn raw(&self, name: &str) -> Option<&str> {
        self.pairs.iter().find(|(known, _)| known == name).map(|(_, value)| value.as_ref())
    }

    /// Returns the value of a parameter without blanks at its ends. The result may be empty. Returns `None` when the
    /// parameter is missing.
    pub(crate) fn get(&self, name: &str) -> Option<&str> {
        self.raw(name).map(trim)
    }

    /// Returns the value of a parameter without blanks at its ends. Returns `None` when the parameter is missing or
    /// blank.
    pub fn given(&self, name: &str) -> Option<&str> {
        self.get(name).filter(|value| !value.is_empty())
    }

    /// Returns the value of a parameter without blanks at its ends. If the value consists only of blanks, the result is
    /// empty, as in Nacos.
    ///
    /// # Errors
    /// Returns [`Error::Input`] when the parameter is missing or was sent with an empty value.
    pub(crate) fn required(&self, name: &str) -> Result<&str> {
        match self.raw(name) {
            None | Some("") => Err(Error::Input(format!("Param '{name}' is required."))),
            Some(value) => Ok(trim(value)),
        }
    }

    /// Returns the value of a parameter without blanks at its ends, or `default` when the parameter is missing or
    /// blank.
    pub(crate) fn optional<'s>(&'s self, name: &str, default: &'s str) -> &'s str {
        self.given(name).unwrap_or(default)
    }

    /// Estimates the memory in bytes that the decoded parameters take, together with the metadata and lists in them.
    #[cold]
    pub(super) fn decoded_bytes(&self) -> usize {
        let texts: usize = self.iter().map(|(name, value)| name.len() + value.len()).sum();
        let commas = self.iter().flat_map(|(_, value)| memchr::memchr_iter(b',', value.as_bytes()));
        texts + (self.pairs.capacity() + commas.take(MAX_KEPT_VALUES).count()) * VALUE_BYTES
    }

    /// Returns the names and values of all parameters. A parameter that was sent more than once appears more than once.
    pub fn iter(&self) -> impl ExactSizeIterator<Item = (&str, &str)> {
        self.pairs.iter().map(|(name, value)| (name.as_ref(), value.as_ref()))
    }
}

/// Removes blanks and control characters from both ends, like `String.trim` in Java.
#[inline]
fn trim(value: &str) -> &str {
    match value.as_bytes() {
        [first, .., last] if *first > b' ' && *last > b' ' => value,
        _ => value.trim_matches(|c| c <= ' '),
    }
}
