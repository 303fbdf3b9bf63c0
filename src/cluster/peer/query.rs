//! Builds the path and the query of an HTTP request, with percent-encoded parameters.

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};

/// The ASCII characters that are percent-encoded in the names and values of parameters: all except letters, digits and
/// `-._~`.
const ENCODED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');

/// The path of a URL, or the body of a form, to which parameters can be added.
#[derive(Debug, Clone)]
pub(crate) struct Query {
    text: String,
    /// The character in front of the next parameter: `?` or `&`. The first parameter of a form has none.
    separator: Option<char>,
}

impl Query {
    /// Creates the path of a URL, to which parameters can be added. The path consists of `parts`, such as `/nacos` and
    /// `/v1/ns/x`, which are joined without any encoding. `bytes` is the expected length of the parameters.
    pub(crate) fn of(parts: &[&str], bytes: usize) -> Self {
        let mut text = String::with_capacity(parts.iter().map(|part| part.len()).sum::<usize>() + bytes);
        parts.iter().for_each(|part| text.push_str(part));
        Self { text, separator: Some('?') }
    }

    /// Creates an empty form, which is a request body of the type `application/x-www-form-urlencoded`.
    pub(crate) fn form() -> Self {
        Self { text: String::new(), separator: None }
    }

    /// Adds a parameter, and percent-encodes its name and value.
    pub(crate) fn push(&mut self, name: &str, value: &str) {
        self.text.extend(self.separator.replace('&'));
        self.text.extend(utf8_percent_encode(name, ENCODED));
        self.text.push('=');
        self.text.extend(utf8_percent_encode(value, ENCODED));
    }

    /// Adds a parameter and returns the query.
    #[must_use]
    pub(crate) fn with(mut self, name: &str, value: &str) -> Self {
        self.push(name, value);
        self
    }

    /// Returns the length of the text in bytes.
    pub(crate) fn len(&self) -> usize {
        self.text.len()
    }

    /// Returns the path with all parameters.
    pub(crate) fn into_text(self) -> String {
        self.text
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parameters_are_encoded_and_joined() {
        let query = Query::of(&["/nacos", "/v1/ns/x"], 0).with("a b", "c&d=e+f").with("k", "{\"ä\"}~-._").with("", "");
        assert_eq!(query.len(), 61);
        assert_eq!(query.into_text(), "/nacos/v1/ns/x?a%20b=c%26d%3De%2Bf&k=%7B%22%C3%A4%22%7D~-._&=");
        assert_eq!(Query::form().with("a", "1").with("b", "2").into_text(), "a=1&b=2");
        assert_eq!(Query::form().into_text(), "");
    }
}
