//! Decides which other websites may call the API from the browsers of their visitors (`spec/operator-api.md` 6). Such
//! calls are known as *cross-origin requests*.
//!
//! A page can only read the answer if `nacre.cors.allow-origins` contains the origin of the page. But the browser may
//! send the request all the same and only hide the answer. While authentication is off, any page that an operator opens
//! could change the registry in this way. So [`is_foreign`] recognizes such requests by the headers that browsers add,
//! and the router refuses those that change something.
//!
//! Before a page can send a header of its own, the browser asks this node for permission, by a *preflight* request.
//! This node never permits the header `Nacre-Console`. So a request with this header always comes from nacre's own web
//! console.

use std::net::IpAddr;

use hyper::header::{
    ACCESS_CONTROL_ALLOW_CREDENTIALS, ACCESS_CONTROL_ALLOW_HEADERS, ACCESS_CONTROL_ALLOW_METHODS,
    ACCESS_CONTROL_ALLOW_ORIGIN, ACCESS_CONTROL_MAX_AGE, ACCESS_CONTROL_REQUEST_HEADERS, ACCESS_CONTROL_REQUEST_METHOD,
    AUTHORIZATION, HOST, HeaderMap, HeaderName, HeaderValue, ORIGIN, USER_AGENT, VARY,
};
use hyper::http::uri::Authority;
use hyper::{Method, Response};

use super::reply::Reply;
use crate::api::live::LiveSettings;
use crate::auth::access::matches;

/// This entry in the setting `nacre.cors.allow-origins` stands for all origins.
const ANY: &str = "*";
/// The HTTP methods that pages from allowed origins may use.
const METHODS: HeaderValue = HeaderValue::from_static("GET,HEAD,POST,PUT,PATCH,DELETE");
/// How long a browser may reuse the answer to a preflight request, in seconds.
const MAX_AGE: HeaderValue = HeaderValue::from_static("18000");
/// A header that the script of nacre's web console adds to every request. Pages of other websites can't send it.
const CONSOLE: HeaderName = HeaderName::from_static("nacre-console");
/// A header that the console of Nacos adds to most of its requests. The value is empty while no user is logged in.
pub(super) const ACCESS_TOKEN: HeaderName = HeaderName::from_static("accesstoken");
/// The header in which a proxy passes on the host name that the client has used.
const FORWARDED_HOST: HeaderName = HeaderName::from_static("x-forwarded-host");
/// If the `Authorization` header begins with one of these texts, a script has set it, and not the browser. `Bearer `
/// begins a token, and `{` begins the JSON object that the console of Nacos sends. The browser itself only sends saved
/// passwords (`Basic ...`), and it adds them to requests from any page.
const SET_BY_SCRIPTS: [&[u8]; 2] = [b"Bearer ", b"{"];
/// The `User-Agent` header of every browser begins with this text.
const BROWSER: &[u8] = b"Mozilla/";
/// The public DNS has no names with these endings.
const PRIVATE_ENDINGS: [&str; 3] = [".localhost", ".internal", ".svc.cluster.local"];

/// Whether the request comes from the script of nacre's web console.
pub(super) fn is_of_console(headers: &HeaderMap) -> bool {
    headers.contains_key(CONSOLE)
}

/// Returns true if another website may have caused this request, for example by a link or a script.
///
/// When a user enters a URL of this node in the browser, the request looks as if a link had caused it, and the result
/// is also true. So don't use the result to refuse requests that only read data.
pub(super) fn is_foreign(live: &LiveSettings, method: &Method, headers: &HeaderMap) -> bool {
    let may_be_foreign = match headers.get(ORIGIN) {
        Some(origin) => !is_this_host(origin, headers) && allowed(&live.origins(), headers).is_none(),
        // Browsers send no `Origin` header when they open a link or load an image. Any website can contain links and
        // images that point to this node. So every `GET` request of a browser may come from another website.
        None => matches!(*method, Method::GET | Method::HEAD) && names_browser(headers),
    };
    may_be_foreign && !needed_preflight(headers)
}

/// Whether `origin` is the website of this node. The host in `origin` must be the one in the `Host` header, or the
/// original host name that a proxy has passed on.
fn is_this_host(origin: &HeaderValue, headers: &HeaderMap) -> bool {
    let origin = origin.to_str().ok().and_then(|origin| origin.split_once("://"));
    let Some((_, page_host)) = origin else { return false };
    hosts(headers).any(|host| host.eq_ignore_ascii_case(page_host.as_bytes()))
}

/// Returns the hosts, with their ports, under which the client and the proxies have reached this node.
fn hosts(headers: &HeaderMap) -> impl Iterator<Item = &[u8]> {
    let named = headers.get_all(HOST).iter().chain(headers.get_all(FORWARDED_HOST));
    named.flat_map(|hosts| hosts.as_bytes().split(|byte| *byte == b',')).map(<[u8]>::trim_ascii)
}

fn names_browser(headers: &HeaderMap) -> bool {
    headers.get(USER_AGENT).is_some_and(|agent| agent.as_bytes().starts_with(BROWSER))
}

/// Whether a browser has sent the request. Over plain HTTP, the `GET` of a page can hide every sign but `Accept-Language`.
/// The function `fetch` of Node.js sends that header too, together with `Sec-Fetch-Mode`. A page can't set the latter, and a
/// browser never sends it without `Sec-Fetch-Site`.
#[inline]
pub(super) fn is_of_browser(headers: &HeaderMap) -> bool {
    headers.iter().any(|(name, value)| match name.as_str() {
        "origin" | "referer" | "nacre-console" | "sec-fetch-site" => true,
        "user-agent" => value.as_bytes().starts_with(BROWSER),
        "accept-language" => !headers.contains_key("sec-fetch-mode"),
        _ => false,
    })
}

/// Whether a request names a host that matches none of the patterns `allowed`. The owner of a website can let its name lead
/// to this node (DNS rebinding), and its pages then count as this node's own. Nobody outside can do that with an IP
/// address, a single label or one of the [`PRIVATE_ENDINGS`].
pub(super) fn names_foreign_host(allowed: &[String], headers: &HeaderMap) -> bool {
    let is_allowed = |host: Authority| {
        let name = host.host().trim_end_matches('.').to_ascii_lowercase();
        let is_address = name.trim_matches(['[', ']']).parse::<IpAddr>().is_ok();
        // With a dot at its end, a single label is a top-level domain, which has an owner.
        let is_private = !host.host().contains('.') || PRIVATE_ENDINGS.iter().any(|ending| name.ends_with(ending));
        is_address || is_private || allowed.iter().any(|pattern| matches(pattern, &name))
    };
    !hosts(headers).all(|host| Authority::try_from(host).is_ok_and(is_allowed))
}

/// Whether a request has a header that only a script can set. Before a script of another website may send such a
/// header, the browser asks this node for permission (a preflight request), and doesn't get it. So a request with such
/// a header doesn't come from another website.
fn needed_preflight(headers: &HeaderMap) -> bool {
    let is_set_by_scripts =
        |value: &HeaderValue| SET_BY_SCRIPTS.iter().any(|start| value.as_bytes().starts_with(start));
    is_of_console(headers)
        || headers.contains_key(ACCESS_TOKEN)
        || headers.get(AUTHORIZATION).is_some_and(is_set_by_scripts)
}

/// Returns the origin of a request if it is in the list of allowed `origins`.
fn allowed<'h>(origins: &[String], headers: &'h HeaderMap) -> Option<&'h HeaderValue> {
    let origin = headers.get(ORIGIN)?;
    origins.iter().any(|known| known == ANY || known.as_bytes() == origin.as_bytes()).then_some(origin)
}

/// Whether the page of another website may send all the headers in `wanted`, a list of header names from a preflight
/// request. Only the header of nacre's own console is forbidden.
fn may_be_sent(wanted: &HeaderValue) -> bool {
    let mut names = wanted.as_bytes().split(|byte| *byte == b',');
    !names.any(|name| name.trim_ascii().eq_ignore_ascii_case(CONSOLE.as_str().as_bytes()))
}

/// Answers a preflight request, by which a browser asks whether a page may send a request. Returns `None` if this is a
/// different request, or if the settings allow no other website at all.
pub(super) fn preflight(origins: &[String], method: &Method, headers: &HeaderMap) -> Option<Reply> {
    let asks = *method == Method::OPTIONS && headers.contains_key(ACCESS_CONTROL_REQUEST_METHOD);
    if origins.is_empty() || !asks || !headers.contains_key(ORIGIN) {
        return None;
    }
    Some(if allowed(origins, headers).is_some() { Reply::text("") } else { Reply::foreign_origin() })
}

/// Adds the headers that let a page of an allowed website read the answer. If `nacre.cors.allow-origins` contains the
/// exact origin and not only `*`, requests of that page may also contain the user's cookies and saved passwords.
pub(super) fn permit<B>(origins: &[String], method: &Method, headers: &HeaderMap, response: &mut Response<B>) {
    if origins.is_empty() {
        return;
    }
    let to = response.headers_mut();
    to.append(VARY, HeaderValue::from_static("Origin"));
    let Some(origin) = allowed(origins, headers) else { return };
    if origins.iter().any(|known| known.as_bytes() == origin.as_bytes()) {
        to.insert(ACCESS_CONTROL_ALLOW_ORIGIN, origin.clone());
        to.insert(ACCESS_CONTROL_ALLOW_CREDENTIALS, HeaderValue::from_static("true"));
    } else {
        to.insert(ACCESS_CONTROL_ALLOW_ORIGIN, HeaderValue::from_static(ANY));
    }
    if *method == Method::OPTIONS {
        to.insert(ACCESS_CONTROL_ALLOW_METHODS, METHODS);
        to.insert(ACCESS_CONTROL_MAX_AGE, MAX_AGE);
        if let Some(wanted) = headers.get(ACCESS_CONTROL_REQUEST_HEADERS).filter(|wanted| may_be_sent(wanted)) {
            to.insert(ACCESS_CONTROL_ALLOW_HEADERS, wanted.clone());
        }
    }
}

#[cfg(test)]
mod tests;
