//! Handles requests to `/v1/auth/users` and `/v3/auth/user`, which list, create and delete users and change their
//! passwords (`spec/auth.md` 6.1).

use std::sync::Arc;

use serde::Serialize;

use super::forms;
use crate::api::accounts;
use crate::api::admit::Denial;
use crate::error::{Error, Result};
use crate::http::call::{Call, Step};
use crate::http::reply::Reply;

/// One user in the JSON answer of [`list`].
#[derive(Serialize)]
struct ListedUser {
    username: Arc<str>,
    /// This field is always empty. Nacos returns the password hash here, and the console of Nacos expects the field.
    password: &'static str,
}

/// Handles `GET users`: answers with one page of all users, in the order in which they were created. Only Nacos 3.x
/// filters them by `username`.
pub(crate) fn list(call: &Call<'_>) -> Result<Step> {
    let listed = |(username, _)| ListedUser { username, password: "" };
    let wanted = if forms::is_of_3x(call) { forms::subject(call, "username")? } else { None };
    let is_selected = forms::selection(call, wanted);
    forms::page(call, accounts::users(call.app).into_iter().filter(|(name, _)| is_selected(name)).map(listed))
}

/// Handles `GET users/search`: answers with the user names that contain the given text.
pub(crate) fn search(call: &Call<'_>) -> Result<Step> {
    let part = forms::required_subject(call, "username")?;
    let names = accounts::users(call.app).into_iter().map(|(name, _)| name);
    forms::data(call, &names.filter(|name| name.contains(part)).collect::<Vec<_>>())
}

/// Handles `POST users`: creates a user without any role.
pub(crate) fn create(call: &Call<'_>) -> Result<Step> {
    let user = forms::required_subject(call, "username")?.into();
    let password = forms::required_subject(call, "password")?.into();
    let done = forms::done(call, "create user ok!");
    call.change(
        |app, by| async move { accounts::create_user(&app, &by, user, password).await.map(|()| Step::Answer(done)) },
    )
}

/// Handles `POST users/admin`, by which anybody can become the first admin of a new Nacos since 2.4. A node creates its
/// admin itself when logins are switched on, so this never changes anything. Scripts that call it at every start get
/// the answer of a Nacos that has an admin, with the status 200.
pub(in crate::http) fn first_admin(call: &Call<'_>) -> Result<Step> {
    if !call.app.auth.has_logins() {
        return Err(Denial::LoginsOff.into());
    }
    Ok(Step::Answer(Reply::has_admin()))
}

/// Handles `PUT users`: sets a new password. Users can change their own password, and admins can change all passwords.
pub(crate) fn change_password(call: &Call<'_>) -> Result<Step> {
    let (user, password) = (forms::required_subject(call, "username")?.into(), call.present("newPassword")?.into());
    let (done, is_of_3x) = (forms::done(call, "update user ok!"), forms::is_of_3x(call));
    call.change(|app, by| async move {
        match accounts::set_password(&app, &by, user, password).await {
            Err(Error::Denied(_)) if !is_of_3x => Ok(Step::Answer(Reply::not_yours())),
            result => result.map(|()| Step::Answer(done)),
        }
    })
}

/// Handles `DELETE users`: deletes a user together with the user's roles. Admins can't be deleted.
pub(crate) fn delete(call: &Call<'_>) -> Result<Step> {
    let user = forms::required_subject(call, "username")?.into();
    let done = forms::done(call, "delete user ok!");
    call.change(|app, by| async move { accounts::delete_user(&app, &by, user).await.map(|()| Step::Answer(done)) })
}
