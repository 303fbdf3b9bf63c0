//! Handles the two requests of a login at an identity provider: the way there, and the callback (`outside::flow`).

use std::sync::Arc;

use hyper::Uri;
use hyper::header::{HOST, HeaderMap};
use hyper::http::uri::Authority;

use super::session::{self, Cookie};
use crate::api::App;
use crate::api::accounts::provider;
use crate::auth::now_s;
use crate::error::{Error, Result};
use crate::http::call::Call;
use crate::http::reply::Reply;
use crate::outside::flow::{Flow, LIFE_S, LOGIN_PATH, is_page};
use crate::outside::provider::Callback;
use crate::settings::outside::CONSOLE_URL_KEY;

/// Leads from these routes to the console, whatever path a proxy gives it.
pub(crate) const TO_CONSOLE: &str = "../../../";
/// A browser can have this many logins under way, one in each tab. Each has a cookie, and a request must fit them all.
const MAX_FLOWS: usize = 3;

/// Returns the link that begins a login and returns to `page`, if this node has a provider.
pub(crate) fn link(app: &App, page: &str) -> Option<String> {
    // The cookie has to be set under the name at which the callback arrives.
    let console = provider::configured(app).ok()?.settings.console_url.clone().unwrap_or_default();
    let page = if is_page(page) { page } else { "" };
    Some(format!("{console}{LOGIN_PATH}?next={}", form_urlencoded::byte_serialize(page.as_bytes()).collect::<String>()))
}

/// Handles `GET v1/auth/oidc/login`: sends the browser to the provider.
pub(crate) fn begin(call: &Call<'_>) -> Result<impl Future<Output = Result<Reply>> + use<>> {
    let console = provider::configured(call.app)?.settings.console_url.clone().or_else(|| console_in(call));
    let console = console.ok_or_else(|| Error::Input(format!("the request names no host; set {CONSOLE_URL_KEY}")))?;
    let flow = Flow::begin(&console, call.params.raw("next").unwrap_or_default(), now_s())?;
    let free = cookie_names().find(|name| session::cookie(call.headers, name).is_none());
    let cookie =
        flow_cookie(free.or_else(|| cookie_names().next()).unwrap_or_default(), &flow).set(&flow.cookie(), LIFE_S)?;
    let app = Arc::clone(call.app);
    let address = call.peer;
    Ok(
        async move { Ok(Reply::redirect(provider::begin(&app, flow, address).await?).with_cookie(cookie).never_stored()) },
    )
}

/// Handles `GET v1/auth/oidc/callback`: begins a session, and leads to the page that the person has asked for.
pub(crate) fn finish(call: &Call<'_>) -> Result<impl Future<Output = Result<Reply>> + use<>> {
    provider::configured(call.app)?;
    let state = call.params.raw("state").unwrap_or_default();
    let resume = |name: String| Some((Flow::resume(session::cookie(call.headers, &name)?, state, now_s())?, name));
    let (flow, name) = cookie_names().find_map(resume).ok_or_else(|| {
        Error::Denied(
            "state: this login is over, or has begun in another browser or under another host name; log in again"
                .into(),
        )
    })?;
    let used = flow_cookie(name, &flow).set("", 0)?;
    let mut cookie = Cookie::of_session(call);
    cookie.is_secure |= is_secure(&flow);
    // This is the path that a browser chooses for the cookie of the login form, so that a logout removes both.
    cookie.path =
        flow.console.parse::<Uri>().ok().map(|url| format!("/{}", url.path().trim_matches('/').replace(';', "%3B")));
    let onward = Reply::redirect(format!("{TO_CONSOLE}{}", flow.page)).never_stored();
    let callback = Callback::of(|name| call.params.raw(name));
    let app = Arc::clone(call.app);
    let address = call.peer;
    Ok(async move {
        let proof = provider::finish(&app, flow, callback, address).await?;
        Ok(onward.with_cookie(session::begin(&app, &proof, &cookie)?).with_cookie(used))
    })
}

/// Logs why one of the two requests has failed.
pub(crate) fn note_failure(address: std::net::IpAddr, error: &Error) {
    tracing::info!(%address, reason = error.message(), "a login through OpenID Connect has failed");
}

fn cookie_names() -> impl Iterator<Item = String> {
    (1..=MAX_FLOWS).map(|number| format!("nacre-login-{number}"))
}

fn flow_cookie(name: String, flow: &Flow) -> Cookie {
    Cookie { name, is_secure: is_secure(flow), path: None }
}

fn is_secure(flow: &Flow) -> bool {
    flow.console.starts_with("https:")
}

/// Returns the address of the console by the headers of the browser and its proxies. A forged one gains nothing, because
/// the provider only returns to the addresses that are registered there.
fn console_in(call: &Call<'_>) -> Option<String> {
    let scheme = if session::is_https(call.headers) { "https" } else { "http" };
    let host = first(call.headers, "x-forwarded-host").or_else(|| first(call.headers, HOST.as_str()))?;
    let host = host.parse::<Authority>().ok().filter(|host| !host.as_str().contains('@'))?;
    let prefix = first(call.headers, "x-forwarded-prefix").filter(|prefix| prefix.starts_with('/')).unwrap_or_default();
    Some(format!("{scheme}://{host}{}{}", prefix.trim_end_matches('/'), call.path.strip_suffix(LOGIN_PATH)?))
}

/// Returns the value that the proxy nearest to the browser has given a header.
fn first<'h>(headers: &'h HeaderMap, name: &str) -> Option<&'h str> {
    headers.get(name)?.to_str().ok()?.split(',').next().map(str::trim)
}
