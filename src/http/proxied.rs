//! Marks the requests whose client a trusted proxy has named.
//!
//! Such an address may be invented, if the proxy passes on the bytes of its clients unseen. So it never proves that a
//! request comes from a member. A client that sends the mark itself gains nothing.

use hyper::header::{HeaderMap, HeaderName, HeaderValue};

use crate::net::conn::Conn;
use crate::net::proxy;

pub(super) const FORWARDED_FOR: HeaderName = HeaderName::from_static(proxy::FORWARDED_FOR);
pub(super) const MARK: HeaderName = HeaderName::from_static("nacre-proxied");

/// Lets `conn` find the client of a request that has just arrived.
#[inline]
pub(super) fn note(conn: &Conn, headers: &mut HeaderMap) {
    let lines = || headers.get_all(FORWARDED_FOR).into_iter().map(HeaderValue::as_bytes);
    conn.origin().note_request(headers.keys().map(HeaderName::as_str), lines);
    if conn.origin().named().is_some() {
        headers.insert(MARK, HeaderValue::from_static("true"));
    }
}

pub(super) fn is_marked(headers: &HeaderMap) -> bool {
    headers.contains_key(MARK)
}
