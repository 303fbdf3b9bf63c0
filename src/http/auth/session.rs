//! Logs users in to the web console, and recognizes them by a cookie until they log out. This cookie contains the
//! *session*, a token that scripts can't read. The node only stores which sessions have ended.
//!
//! A browser adds its cookies to every request, even if the page of another website causes the request. So the API only
//! accepts the cookie together with the header `Nacre-Console`, which pages of other websites can't send (see
//! `cors`).
//!
//! A link in a browser can't add this header. So the pages of the console accept the cookie from every `GET` request.
//! This is safe, because pages change nothing and other websites can't read them.
//!
//! The token is renewed while its user looks at pages. A thief could therefore use a stolen token for ever. To prevent
//! this, the token contains a digest of the user's password hash, and the session ends as soon as the password changes.
//! The session of an outsider is never renewed, because only a login asks their directory or provider.

use hyper::header::{COOKIE, HOST, HeaderMap, HeaderName, HeaderValue, ORIGIN};
use hyper::http::uri::Authority;

use super::login::{attempt, check_login};
use crate::api::App;
use crate::api::accounts::{self, Proof, Purpose, logouts, outsiders};
use crate::auth::now_s;
use crate::error::{Error, Result};
use crate::http::call::{Call, Step};
use crate::http::cors;
use crate::http::reply::Reply;
use crate::os::clock::wall_now_ms;

/// The header in which a proxy tells this node whether the client used `http` or `https`.
pub(in crate::http) const FORWARDED_PROTO: HeaderName = HeaderName::from_static("x-forwarded-proto");

/// Handles `POST login`: begins a session of the web console. The password is checked in the same way as in the login
/// API.
pub(crate) fn login(call: &Call<'_>) -> Result<Step> {
    require_console(call)?;
    let cookie = Cookie::of_session(call);
    check_login(call, attempt(call)?, Purpose::Session, move |app, proof| {
        Ok(Reply::ok().with_cookie(begin(app, &proof, &cookie)?))
    })
}

/// Handles `POST logout`: ends a session of the web console, also for every copy of its cookie.
pub(crate) fn logout(call: &Call<'_>) -> Result<Step> {
    require_console(call)?;
    let done = Step::Answer(Reply::ok().with_cookie(Cookie::of_session(call).set("", 0)?));
    let Some(claims) = token(call).and_then(|token| accounts::read_token(call.app, token)) else { return Ok(done) };
    let app = call.app.clone();
    Ok(Step::Wait(Box::pin(async move {
        logouts::log_out(&app, claims).await;
        Ok(done)
    })))
}

/// Refuses a request that doesn't come from the script of the web console. Otherwise another website could log the user
/// of a browser in or out.
fn require_console(call: &Call<'_>) -> Result<()> {
    let message = "this is for the web console; programs log in at v1/auth/login";
    if cors::is_of_console(call.headers) { Ok(()) } else { Err(Error::Input(message.into())) }
}

/// Returns a cookie with a new token if more than half of the session's lifetime is over.
///
/// Only tokens of the web console are renewed. A token of the login API ends at the time that it names.
pub(crate) fn renewed(call: &Call<'_>) -> Option<HeaderValue> {
    let user = call.user().filter(|user| !outsiders::is_outsider(call.app, user))?;
    let claims = accounts::read_token(call.app, token(call)?)?;
    let ttl_s = call.app.auth.policy().tokens.ttl_s();
    let is_old = claims.expires_s.saturating_sub(now_s()) < ttl_s / 2;
    let password = claims.password.filter(|_| is_old && claims.user == **user)?;
    issue(call.app, user, password, claims.session?, ttl_s, &Cookie::of_session(call)).ok()
}

/// Returns the token in the session cookie. Returns `None` if the request has no session cookie, or if the cookie
/// [doesn't count as a login](is_accepted).
pub(super) fn token<'c>(call: &'c Call<'_>) -> Option<&'c str> {
    let token = cookie(call.headers, &cookie_name(call)).filter(|token| !token.is_empty())?;
    is_accepted(call).then_some(token)
}

/// Whether the session cookie of a request counts as a login. It counts if the script of the web console has sent the
/// request, or if the user opens a page of the console. Browsers don't send the header `Origin` when a user opens a
/// page. A request with this header may come from a script of another website, so its cookie doesn't count.
pub(super) fn is_accepted(call: &Call<'_>) -> bool {
    cors::is_of_console(call.headers) || (call.route.refusal_page.is_some() && !call.headers.contains_key(ORIGIN))
}

/// Returns the value of the cookie `name` in these request headers.
pub(crate) fn cookie<'h>(headers: &'h HeaderMap, name: &str) -> Option<&'h str> {
    let all = headers.get_all(COOKIE).iter().filter_map(|value| value.to_str().ok());
    let mut pairs = all.flat_map(|value| value.split(';')).filter_map(|pair| pair.trim().split_once('='));
    pairs.find(|(known, _)| *known == name).map(|(_, value)| value)
}

/// Returns the cookie of a new session.
pub(super) fn begin(app: &App, proof: &Proof, cookie: &Cookie) -> Result<HeaderValue> {
    let id = format!("{:013}-{:08x}", wall_now_ms(), fastrand::u32(..));
    issue(app, &proof.login.user, proof.login.digest(), id, proof.ttl_s, cookie)
}

fn issue(app: &App, user: &str, password: String, id: String, ttl_s: u64, cookie: &Cookie) -> Result<HeaderValue> {
    cookie.set(&app.auth.policy().tokens.issue_session(user, password, id, now_s().saturating_add(ttl_s))?, ttl_s)
}

/// Returns the name of the session cookie. The name contains the port in the address bar of the browser, because
/// browsers send a cookie to all ports of a host. Without the port, a login at one node would end the session at
/// another node on the same host.
fn cookie_name(call: &Call<'_>) -> String {
    let host = call.headers.get(HOST).and_then(|host| Authority::try_from(host.as_bytes()).ok());
    format!("nacre-{}", host.and_then(|host| host.port_u16()).unwrap_or(call.app.port))
}

/// The name and the attributes of a cookie for one browser.
pub(super) struct Cookie {
    pub(super) name: String,
    /// Whether the browser may only send the cookie over `https`.
    pub(super) is_secure: bool,
    /// Without a path, the browser takes that of the request as the user sees it, which a proxy may have changed.
    pub(super) path: Option<String>,
}

impl Cookie {
    pub(super) fn of_session(call: &Call<'_>) -> Self {
        Self { name: cookie_name(call), is_secure: is_https(call.headers), path: None }
    }

    /// Returns the header that makes the browser store `token` for `ttl_s` seconds.
    pub(super) fn set(&self, token: &str, ttl_s: u64) -> Result<HeaderValue> {
        let path = self.path.as_ref().map(|path| format!("; Path={path}")).unwrap_or_default();
        let secure = if self.is_secure { "; Secure" } else { "" };
        let text = format!("{}={token}; Max-Age={ttl_s}; HttpOnly; SameSite=Lax{secure}{path}", self.name);
        let mut value = HeaderValue::try_from(text).map_err(|error| Error::Refused(error.to_string()))?;
        value.set_sensitive(true);
        Ok(value)
    }
}

/// Whether the client uses `https`. The request was then decrypted by a proxy or by the server of this node. Both add
/// the header `X-Forwarded-Proto`.
pub(crate) fn is_https(headers: &HeaderMap) -> bool {
    let scheme = headers.get(FORWARDED_PROTO).and_then(|scheme| scheme.to_str().ok()).unwrap_or_default();
    scheme.split(',').next().is_some_and(|first| first.trim().eq_ignore_ascii_case("https"))
}

#[cfg(test)]
mod tests;
