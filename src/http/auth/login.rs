//! Handles `POST /v1/auth/login`, by which clients exchange a user name and a password for a token (`spec/auth.md` 2).

use std::sync::Arc;

use serde::Serialize;

use crate::api::App;
use crate::api::accounts::{self, Checked, Proof, Purpose};
use crate::api::admit::Denial;
use crate::api::current::Standing;
use crate::auth::password::Attempt;
use crate::error::{Error, Result};
use crate::http::call::{Call, Step};
use crate::http::reply::Reply;

/// The JSON answer to a login. Its fields are in the same order as in Nacos.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct LoginAnswer<'a> {
    access_token: &'a str,
    token_ttl: u64,
    global_admin: bool,
    username: &'a str,
}

/// Checks the user name and the password in the request, and answers with a token for that user. The password is
/// checked even if the request also carries a valid token. In that case Nacos ignores the password and answers for the
/// user of the token.
pub(crate) fn login(call: &Call<'_>) -> Result<Step> {
    let attempt = attempt(call)?;
    // The client asks another member. The console has a login of its own, because operators need this member's pages.
    if call.admitted()?.standing() == Standing::Behind && !accounts::gets_stand_in(call.app, &attempt) {
        return Err(Standing::Behind.refusal());
    }
    check_login(call, attempt, Purpose::Token, token_answer)
}

/// Reads the user name and the password of a login.
pub(super) fn attempt(call: &Call<'_>) -> Result<Attempt> {
    Ok(call.app.auth.attempt(call, call.present("username")?, call.present("password")?))
}

/// Checks the user name and the password in a request. If they are right, `succeed` builds the answer. Otherwise the
/// answer is an error.
pub(super) fn check_login(
    call: &Call<'_>,
    attempt: Attempt,
    purpose: Purpose,
    succeed: impl FnOnce(&App, Proof) -> Result<Reply> + Send + 'static,
) -> Result<Step> {
    let (app, currency) = (Arc::clone(call.app), call.admitted()?.require_current());
    let address = call.peer;
    Ok(Step::Wait(Box::pin(async move {
        let user = &attempt.user;
        match accounts::log_in(&app, &attempt, address, purpose).await? {
            Checked::Right(proof) => Ok(Step::Answer(succeed(&app, proof)?)),
            Checked::Wrong => {
                tracing::info!(user, %address, "a login failed: the password is wrong or the user doesn't exist");
                // A member that is not current may lack the user or the new password.
                currency.and(Err(Denial::NoLogin.into()))
            }
            Checked::Wait(wait_s) => {
                tracing::info!(user, %address, wait_s, "a login was refused after too many wrong passwords");
                Ok(Step::Answer(Reply::locked_out(wait_s)))
            }
        }
    })))
}

fn token_answer(app: &App, proof: Proof) -> Result<Reply> {
    let token = proof.token(app)?;
    let Proof { login, ttl_s, is_admin } = proof;
    let answer = LoginAnswer { access_token: &token, token_ttl: ttl_s, global_admin: is_admin, username: &login.user };
    let body = serde_json::to_vec(&answer).map_err(|e| Error::Refused(e.to_string()))?;
    Ok(Reply::json(body).with_bearer(&token))
}
