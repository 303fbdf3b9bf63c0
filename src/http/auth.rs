//! Finds the token or the password in an HTTP request, lets `api::admit` decide about the request, and turns a denial
//! into an answer (`spec/auth.md` 3). The modules below this one handle logins and accounts.

pub(crate) mod access;
mod forms;
pub(crate) mod login;
pub(crate) mod oidc;
pub(crate) mod peer;
pub(crate) mod permissions;
pub(crate) mod roles;
pub(crate) mod session;
pub(crate) mod users;

use std::borrow::Cow;
use std::sync::Arc;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use hyper::header::AUTHORIZATION;

use super::call::Call;
use super::cors::{self, ACCESS_TOKEN};
use super::ns::instance;
use super::params::Params;
use super::reply::Reply;
use crate::api::accounts::Checked;
use crate::api::accounts::directory::claim::{self, Claim};
use crate::api::admit::{Admitted, Credentials, Denial, Need, callers};
use crate::api::current::{self, Standing};
use crate::api::{self, App, accounts};
use crate::auth::Area;
use crate::auth::access::{Access, Refusal};
use crate::auth::lockout::Source;
use crate::auth::password::Attempt;
use crate::auth::{Auth, token};
use crate::error::Result;
use crate::net::proxy::Caller;

/// The start of an `Authorization` header that carries a token. The token follows.
const BEARER: &[u8] = b"Bearer ";
/// The start of an `Authorization` header that carries a name and a password, as Prometheus sends it. `NAME:PASSWORD`
/// follows in Base64.
const BASIC: &[u8] = b"Basic ";

/// Has a request admitted without waiting. After a denial, call [`admit_slowly`].
#[inline]
pub(crate) fn admit(call: &Call<'_>, access: Access) -> Result<Admitted, Denial> {
    admit_with(call, access, || credentials(call, access))
}

/// Has a request admitted with these credentials. The router has checked the status of the node before it read the body.
#[inline]
fn admit_with<'c>(
    call: &'c Call<'_>,
    access: Access,
    credentials: impl FnOnce() -> Credentials<'c>,
) -> Result<Admitted, Denial> {
    let access = if access.is_open_for(&call.params) { Access::Open } else { access };
    let need = Need { status: None, from: call.from, area: area_of(call), access };
    api::admit(call.app, need, credentials, |target| target.names(&call.params))
}

#[inline]
fn area_of(call: &Call<'_>) -> Area {
    let auth = &call.app.auth;
    if auth.guards(Area::Console) && (call.route.is_console_api || cors::is_of_console(call.headers)) {
        Area::Console
    } else if auth.has_logins() && call.route.is_administration.is_some_and(|is_one| is_one(&call.params)) {
        Area::Admin
    } else {
        call.route.area
    }
}

fn credentials<'c>(call: &'c Call<'_>, access: Access) -> Credentials<'c> {
    let auth = &call.app.auth;
    let is_member = if access.is_of_peers() && call.app.is_member() {
        auth.is_peer(call.app, call.headers, call.peer)
    } else {
        auth.policy().identity.as_ref().is_some_and(|identity| identity.is_in(call.headers))
            && !call.headers.contains_key(peer::UNCERTIFIED)
    };
    if is_member { Credentials::Member } else { token_of(call).map_or(Credentials::None, Credentials::Token) }
}

/// Decides about a request that has to wait, after a `first` decision. A member catches up and decides again if the
/// request `is_agreed`, or if it may lack the caller's account or rights. If it can't catch up, it can't deny.
pub(super) async fn admit_slowly(
    call: &Call<'_>,
    first: Result<Admitted, Denial>,
    is_agreed: bool,
) -> Result<Admitted, Reply> {
    if first == Err(Denial::Token(token::TokenError::Expired))
        && let Some(pause) = instance::pause(call, Claim::ExpiredToken(&token_of(call).unwrap_or_default()))
    {
        pause.keep();
    }
    let (access, is_member) = (call.route.access, call.app.has_group());
    let may_be_new =
        |denial: &Denial| denial.depends_on_accounts() || *denial == Denial::NoLogin && password_of(call).is_some();
    let stored_hash = || password_of(call).and_then(|(user, _)| accounts::stored_hash(call.app, &user));
    // Each wrong password counts towards a lock-out, so it is only tried once against the same hash.
    let mut wrong_for = None;
    if !is_agreed {
        let hash = is_member.then(stored_hash).flatten();
        match try_password(call, access, first).await? {
            Err(denial) if is_member && may_be_new(&denial) => wrong_for = (denial == Denial::NoLogin).then_some(hash),
            decision => return decision.map_err(|denial| refusal(call, denial)),
        }
    }
    let standing = current::standing(call.app).await;
    let again = admit(call, access);
    match if wrong_for == Some(stored_hash()) { again } else { try_password(call, access, again).await? } {
        Ok(admitted) => Ok(admitted.with_standing(standing)),
        // A page offers the login form instead.
        Err(denial) if may_be_new(&denial) && standing != Standing::Current && call.route.refusal_page.is_none() => {
            Err(Reply::error(&standing.refusal()))
        }
        Err(denial) => Err(refusal(call, denial)),
    }
}

/// Gives a request without a token a second chance with its password, which can take 50 ms. Returns the new decision, or
/// the answer if the password can't be checked now.
pub(crate) async fn try_password(
    call: &Call<'_>,
    access: Access,
    decision: Result<Admitted, Denial>,
) -> Result<Result<Admitted, Denial>, Reply> {
    let Some((user, password)) = password_of(call).filter(|_| decision == Err(Denial::NoLogin)) else {
        return Ok(decision);
    };
    let attempt = call.app.auth.attempt(call, &user, &password);
    let checked = claim::check_password(call.app, attempt, call.peer, |claim| instance::pause(call, claim)).await;
    match checked {
        Ok(Checked::Right(proof)) => Ok(admit_with(call, access, || Credentials::Login(proof.login))),
        Ok(Checked::Wrong) => Ok(decision),
        Ok(Checked::Wait(wait_s)) => Err(logged(call, Reply::locked_out(wait_s))),
        Err(error) => Err(logged(call, Reply::error(&error))),
    }
}

fn logged(call: &Call<'_>, refusal: Reply) -> Reply {
    tracing::info!(peer = %call.peer, method = %call.method, path = call.path, "a request was refused");
    refusal
}

fn refusal(call: &Call<'_>, denial: Denial) -> Reply {
    if denial.rejection().is_some()
        && call.is_from_sdk()
        && let Some(token) = token_of(call)
    {
        api::empty::note_refused(call.app, &token);
    }
    // A page offers the login form, so its visitor is not refused yet.
    let is_page = call.route.refusal_page.is_some();
    let denial = if is_page { denial } else { callers::explain(call.app, call.from, area_of(call), denial) };
    let reply = logged(call, Reply::forbidden(&denial.message(), call.path));
    match denial {
        Denial::Rights(Refusal::Forbidden(needed)) => reply.naming_needed_right(&needed),
        _ => reply,
    }
}

impl Auth {
    /// Returns the user whose valid token is in the request. The rights of that user are not checked.
    pub(crate) fn user(&self, call: &Call<'_>) -> Option<Arc<str>> {
        self.user_of(call.app, &token_of(call)?)
    }

    /// Whether the console offers `user` something that needs the rights `access` with these parameters. `user` is
    /// `None` for a caller who is not logged in.
    pub(crate) fn allows(
        &self,
        app: &App,
        from: Caller,
        user: Option<&str>,
        access: Access,
        params: &Params<'_>,
    ) -> bool {
        let is_form = access.changes(&hyper::Method::POST) && self.guards(Area::Admin);
        let need = Need { status: None, from, area: if is_form { Area::Admin } else { Area::Console }, access };
        let login = || user.map(|user| accounts::login(app, user)).into();
        api::admit::would_admit(app, need, login, |target| target.names(params))
    }

    /// Collects from a request everything that is needed to check this password, such as the stored hash and the
    /// client's address.
    fn attempt(&self, call: &Call<'_>, user: &str, password: &str) -> Attempt {
        Attempt {
            user: user.to_owned(),
            password: password.to_owned(),
            stored_hash: accounts::stored_hash(call.app, user),
            source: Source::new(call.peer, cors::is_foreign(&call.app.live, call.method, call.headers)),
            is_logged_in: self.user(call).is_some_and(|known| *known == *user),
            is_needed: callers::needs_login(call.app, call.from, Area::Clients),
        }
    }
}

/// Returns the token in a request. It is looked for in the header `Authorization` first, then in the parameter
/// and the header `accessToken`, and then in the session cookie of the web console.
fn token_of<'c>(call: &'c Call<'_>) -> Option<Cow<'c, str>> {
    let header = call.headers.get(AUTHORIZATION).and_then(|value| value.as_bytes().strip_prefix(BEARER));
    // The naming API of Nacos 1.4 doesn't read this header.
    let counts = |token: &&str| !token.is_empty() && (!call.route.path.starts_with("/v1/ns/") || call.is_like_2());
    let own_header = || call.headers.get(ACCESS_TOKEN)?.to_str().ok().filter(counts);
    let elsewhere =
        || call.params.given("accessToken").or_else(own_header).or_else(|| session::token(call)).map(Cow::Borrowed);
    header.map(String::from_utf8_lossy).or_else(elsewhere)
}

/// Returns the name and the password in a request. They are looked for in the parameters first. The header
/// `Authorization` only counts without them, because it may be meant for a proxy in front of this node.
fn password_of<'c>(call: &'c Call<'_>) -> Option<(Cow<'c, str>, Cow<'c, str>)> {
    // Requests of the web console log in by their session cookie only. In such a request the parameters `username` and
    // `password` describe the account that an operator edits, not the operator's own login.
    if session::is_accepted(call) {
        return None;
    }
    if let Some(user) = call.params.raw("username").filter(|name| !name.is_empty()) {
        return Some((user.into(), call.params.raw("password").unwrap_or_default().into()));
    }
    let encoded = call.headers.get(AUTHORIZATION)?.as_bytes().strip_prefix(BASIC)?;
    let decoded = String::from_utf8(STANDARD.decode(encoded).ok()?).ok()?;
    let (user, password) = decoded.split_once(':')?;
    Some((user.to_owned().into(), password.to_owned().into()))
}

#[cfg(test)]
mod tests;
