//! Checks the values of properties and converts them from text, for example `"8848"` to a port number.
//!
//! Each property has a *rule*, a function that does this. When the text is not allowed, the rule returns a description
//! of the allowed texts. The error message shows this description after the words "must be".

use std::net::{IpAddr, SocketAddr};

use ipnet::IpNet;
use url::Url;

use crate::error::{one_line, shortened, without_passwords};
use crate::model::address::{bare, is_host_name};

/// If the value of a property is invalid, the error message shows at most this many characters of it.
const SHOWN_CHARS: usize = 120;

/// Accepts any text.
pub(super) fn text(text: &str) -> Result<String, String> {
    Ok(text.to_owned())
}

/// Creates a function that parses a property that may be blank. A blank text gives `None`, and `rule` parses any other
/// text.
pub(super) fn optional<T>(rule: impl Fn(&str) -> Result<T, String>) -> impl Fn(&str) -> Result<Option<T>, String> {
    move |text| if text.is_empty() { Ok(None) } else { rule(text).map(Some) }
}

/// Creates a function that parses a whole number from `min` to `max`.
pub(super) fn whole<T: TryFrom<u64>>(min: u64, max: u64) -> impl Fn(&str) -> Result<T, String> {
    move |text| {
        // Rust's `parse` also accepts "+80", which is not allowed here.
        let number = text.parse().ok().filter(|number| (min..=max).contains(number) && !text.starts_with('+'));
        let number = number.and_then(|number| T::try_from(number).ok());
        number.ok_or_else(|| format!("a whole number from {min} to {max}"))
    }
}

/// Creates a function that parses a size such as `65536`, `64KB` or `1MB` and returns the number of bytes. A size below
/// `min` or above `max` is an error.
pub(super) fn size<T: TryFrom<u64>>(min: &str, max: &str) -> impl Fn(&str) -> Result<T, String> {
    move |text| {
        let bytes = bytes(text).filter(|_| (bytes(min)..=bytes(max)).contains(&bytes(text)));
        let bytes = bytes.and_then(|bytes| T::try_from(bytes).ok());
        bytes.ok_or_else(|| format!("a number of bytes from {min} to {max}, such as 65536, 64KB or 1MB"))
    }
}

/// Parses a size such as `64KB` and returns the number of bytes. As in the Java framework Spring, a KB has 1024 bytes.
fn bytes(text: &str) -> Option<u64> {
    let digits = text.trim_end_matches(|c: char| !c.is_ascii_digit());
    let unit = match text.get(digits.len()..)?.trim().to_ascii_lowercase().as_str() {
        "" | "b" => 1,
        "k" | "kb" | "kib" => 1 << 10,
        "m" | "mb" | "mib" => 1 << 20,
        "g" | "gb" | "gib" => 1 << 30,
        _ => return None,
    };
    whole::<u64>(0, u64::MAX)(digits).ok()?.checked_mul(unit)
}

/// Accepts all words for true and false that the Java framework Spring accepts.
pub(super) fn boolean(text: &str) -> Result<bool, String> {
    match text.to_ascii_lowercase().as_str() {
        "true" | "on" | "yes" | "1" => Ok(true),
        "false" | "off" | "no" | "0" => Ok(false),
        _ => Err("true or false".to_owned()),
    }
}

/// Creates a function that accepts one of the given words, in upper or lower case.
pub(super) fn one_of<T: Copy>(words: &[(&str, T)]) -> impl Fn(&str) -> Result<T, String> {
    move |text| {
        let found = words.iter().find(|(word, _)| word.eq_ignore_ascii_case(text));
        let names: Vec<&str> = words.iter().map(|(word, _)| *word).collect();
        found.map(|(_, value)| *value).ok_or_else(|| format!("one of {}", names.join(", ")))
    }
}

/// Splits a text at its commas and leaves out blank parts.
pub(super) fn parts(text: &str) -> impl Iterator<Item = &str> {
    text.split(',').map(str::trim).filter(|part| !part.is_empty())
}

/// Parses the IP address to listen on. A blank text or `*` gives `None`, which means all addresses.
pub(super) fn bind(text: &str) -> Result<Option<IpAddr>, String> {
    match text {
        "" | "*" => Ok(None),
        "localhost" => Ok(Some([127, 0, 0, 1].into())),
        _ => bare(text)
            .parse()
            .map(Some)
            .map_err(|_| "an IP address of this machine, localhost, or * for all addresses".to_owned()),
    }
}

/// Parses an IP address and a port to listen on, such as `127.0.0.1:9100`. For `*:9100`, the returned address is
/// `None`, which means all addresses.
pub(super) fn bind_with_port(text: &str) -> Result<(Option<IpAddr>, u16), String> {
    let (is_all, text) = match text.strip_prefix("*:") {
        Some(port) => (true, format!("0.0.0.0:{port}")),
        None => (false, text.replace("localhost:", "127.0.0.1:")),
    };
    let allowed = "an IP address, localhost or *, a colon and a port, such as 127.0.0.1:9100";
    let address: SocketAddr = text.parse().map_err(|_| allowed.to_owned())?;
    Ok(((!is_all).then_some(address.ip()), address.port()))
}

/// Accepts an IP address or a host name, without a port. Returns an IPv6 address without brackets.
pub(super) fn host(text: &str) -> Result<String, String> {
    if is_host_name(text) || bare(text).parse::<IpAddr>().is_ok() {
        Ok(bare(text).to_owned())
    } else {
        Err("an IP address or a host name, without a port".to_owned())
    }
}

/// Accepts the context path, the prefix of all paths of the HTTP API. Returns it with a slash in front and without one
/// at the end: `nacos/` becomes `/nacos`. A blank result means that there is no prefix.
pub(super) fn context_path(text: &str) -> Result<String, String> {
    let path = text.trim_matches('/');
    let is_legal = |c: char| c.is_ascii_alphanumeric() || "-._~!$&'()*+,=:@".contains(c);
    let is_segment = |segment: &str| !["", ".", ".."].contains(&segment) && segment.chars().all(is_legal);
    match path {
        "" => Ok(String::new()),
        _ if path.split('/').all(is_segment) => Ok(format!("/{path}")),
        _ => {
            Err("a path such as /nacos, or / for none, of letters, digits and -._~ without . or .. as a part"
                .to_owned())
        }
    }
}

/// Accepts the path and query of a URL, such as `/nacos/serverlist`, or a blank text.
pub(super) fn target(text: &str) -> Result<String, String> {
    let is_legal = text.bytes().all(|b| b.is_ascii_graphic() && !b"\"#<>\\^`{|}".contains(&b));
    if text.is_empty() || (text.starts_with('/') && is_legal) {
        Ok(text.to_owned())
    } else {
        Err("a path such as /nacos/serverlist, escaped as in a URL".to_owned())
    }
}

/// Accepts a list of origins (websites) such as `https://console.example:8443`, with commas between, or `*` for all.
pub(super) fn origins(text: &str) -> Result<Vec<String>, String> {
    let origin = |part: &str| {
        let url = Url::parse(part).ok().filter(|url| ["http", "https"].contains(&url.scheme()) && url.path() == "/");
        url.map(|url| url.origin().ascii_serialization())
            .filter(|origin| !origin.contains('*'))
            .ok_or_else(|| "* or origins such as https://console.example:8443 with commas between".to_owned())
    };
    if text == "*" { Ok(vec!["*".to_owned()]) } else { parts(text).map(origin).collect() }
}

/// Accepts a list of networks and IP addresses, with commas between: `10.0.0.0/8,192.168.1.5`.
pub(super) fn networks(text: &str) -> Result<Vec<IpNet>, String> {
    let allowed = |_| "networks such as 10.0.0.0/8 or fd00::/8, or addresses, with commas between".to_owned();
    let network = |part: &str| part.parse().or_else(|_| part.parse::<IpAddr>().map(IpNet::from).map_err(allowed));
    parts(text).map(network).collect()
}

/// Whether this is one of the punctuation marks that a Chinese keyboard types in place of those of ASCII.
pub(super) fn is_full_width(c: char) -> bool {
    matches!(c, '\u{ff01}'..='\u{ff5e}' | '\u{3001}' | '\u{3002}' | '\u{2018}' | '\u{2019}' | '\u{201c}' | '\u{201d}')
}

/// Returns what is part of a value although its author has hardly meant it so. The answer never repeats the value.
pub(super) fn caveat(text: &str) -> Option<&'static str> {
    let is_quoted = |quote: char| text.len() > 1 && text.starts_with(quote) && text.ends_with(quote);
    if text.contains(is_full_width) {
        Some("the value has full-width punctuation, which doesn't count as that of ASCII")
    } else if text.starts_with(';') || text.starts_with("//") {
        Some("only # begins a comment")
    } else if [" #", "\t#", " //", " ;"].iter().any(|mark| text.contains(mark)) {
        Some("a comment behind a value is a part of the value, so it needs a line of its own")
    } else if is_quoted('"') || is_quoted('\'') {
        Some("the quotes are a part of the value")
    } else {
        None
    }
}

/// Returns the fault of a text that a rule has refused, with its likely cause.
pub(super) fn must_be(text: &str, allowed: &str) -> String {
    caveat(text).map_or_else(|| format!("must be {allowed}"), |caveat| format!("must be {allowed}; {caveat}"))
}

/// Returns the name at the beginning of a line.
pub(super) fn name_in(line: &str) -> &str {
    line.trim_start_matches(|c: char| !c.is_ascii_alphanumeric()).split(|c| !is_of_name(c)).next().unwrap_or_default()
}

/// Returns the name at the end of a text.
pub(super) fn last_name_in(text: &str) -> &str {
    text.trim_end().rsplit(|c| !is_of_name(c)).next().unwrap_or_default()
}

fn is_of_name(c: char) -> bool {
    c.is_ascii_alphanumeric() || "._-[]".contains(c)
}

/// Returns the beginning of a text in a form that is safe to show on one line. For example, a line break becomes `\n`.
pub(super) fn shown(text: &str) -> String {
    let text = &without_passwords(text);
    let [start, ellipsis] = shortened(text, SHOWN_CHARS);
    one_line(start) + if ellipsis.is_empty() { "" } else { "..." }
}
