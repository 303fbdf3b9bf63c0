//! Handles requests to `/v1/auth/users` and `/v3/auth/user`, which list, create and delete users and change their
//! passwords (`spec/auth.md` 6.1).

use std::sync::Arc;

use serde::Serialize;

use super::forms;
#[doc(hidden)]
pub use crate::api::accounts::MAX_NAME_CHARS;
use crate::api::accounts::{self, Hashing};
use crate::api::admit::Denial;
use crate::error::{Error, Result};
use crate::http::call::{Call, Step, Then};
use crate::http::reply::Reply;
use crate::model::account::AccountChange;

/// One user in the JSON answer of [`list`].
#[derive(Serialize)]
struct ListedUser {
    username: Arc<str>,
    /// This field is always empty. Nacos returns the password hash here, and the console of Nacos expects the field.
    password: &'static str,
}

/// Handles `GET users`: answers with one page of all users, in the order in which they were created. Only Nacos 3.x
/// filters them by `username`.
pub fn list(call: &Call<'_>) -> Result<Step> {
    let listed = |(username, _)| ListedUser { username, password: "" };
    let (all, is_selected) = (accounts::users(call.app).into_iter(), forms::selection(call, "username"));
    forms::page(call, all.filter(|(name, _)| !forms::is_of_3x(call) || is_selected(name)).map(listed))
}

/// Handles `GET users/search`: answers with the user names that contain the given text.
pub fn search(call: &Call<'_>) -> Result<Step> {
    let part = call.present("username")?;
    let names = accounts::users(call.app).into_iter().map(|(name, _)| name);
    forms::data(call, &names.filter(|name| name.contains(part)).collect::<Vec<_>>())
}

/// Handles `POST users`: creates a user without any role.
pub fn create(call: &Call<'_>) -> Result<Step> {
    let (user, password) = (call.present("username")?, call.present("password")?);
    hash_and_change(
        forms::done(call, "create user ok!"),
        accounts::create_user(call.app, &*call.admitted()?, user, password)?,
    )
}

/// Handles `POST /v3/auth/user/admin`, by which anybody can become the first admin of a new Nacos. A node creates its
/// admin itself when logins are switched on, so this never changes anything. Scripts that call it at every start get
/// the answer of a Nacos that has an admin, with the status 200.
pub(in crate::http) fn first_admin(call: &Call<'_>) -> Result<Step> {
    if !call.app.auth.has_logins() {
        return Err(Denial::LoginsOff.into());
    }
    Ok(Step::Answer(Reply::has_admin()))
}

/// Handles `PUT users`: sets a new password. Users can change their own password, and admins can change all passwords.
pub fn change_password(call: &Call<'_>) -> Result<Step> {
    let (user, password) = (call.present("username")?, call.present("newPassword")?);
    match accounts::set_password(call.app, &*call.admitted()?, user, password) {
        Err(Error::Denied(_)) if !forms::is_of_3x(call) => Ok(Step::Answer(Reply::not_yours())),
        hashing => hash_and_change(forms::done(call, "update user ok!"), hashing?),
    }
}

/// Handles `DELETE users`: deletes a user together with the user's roles. Admins can't be deleted.
pub fn delete(call: &Call<'_>) -> Result<Step> {
    change_account(
        forms::done(call, "delete user ok!"),
        AccountChange::DeleteUser { user: call.present("username")?.into() },
    )
}

/// Returns the next step of a request: store `change`, and then send `answer`.
pub(super) fn change_account(answer: Reply, change: AccountChange) -> Result<Step> {
    Ok(Step::Write(accounts::change(change), Then::Answer(answer)))
}

/// Runs `hashing` on another thread, stores its change, and sends `answer`.
fn hash_and_change(answer: Reply, hashing: Hashing) -> Result<Step> {
    Ok(Step::Blocking(Box::new(move || change_account(answer, hashing()?))))
}
