//! Handles requests to `/v1/auth/roles` and `/v3/auth/role`, which list the roles of users, give roles to users and
//! take them away (`spec/auth.md` 6.2). A role exists as long as at least one user has it.

use std::sync::Arc;

use serde::Serialize;

use super::forms;
use crate::api::accounts;
use crate::error::Result;
use crate::http::call::{Call, Step};

/// One pair of a role and a user who has it, in the JSON answer of [`list`].
#[derive(Serialize)]
struct ListedRole {
    role: Arc<str>,
    username: Arc<str>,
}

/// Handles `GET roles`: answers with one page of all pairs of a role and a user. With the parameter `username`, only
/// the roles of this user are listed. Nacos 3.x also filters them by `role`.
pub(crate) fn list(call: &Call<'_>) -> Result<Step> {
    let is_user = forms::selection(call, forms::subject(call, "username")?);
    let is_role = forms::selection(call, call.params.raw("role"));
    let is_wanted = |(role, user): &(Arc<str>, Arc<str>)| is_user(user) && (!forms::is_of_3x(call) || is_role(role));
    let listed = |(role, username)| ListedRole { role, username };
    forms::page(call, accounts::roles(call.app).into_iter().filter(is_wanted).map(listed))
}

/// Handles `GET roles/search`: answers with the roles whose name contains the given text. As in Nacos, a role appears
/// once for each user who has it.
pub(crate) fn search(call: &Call<'_>) -> Result<Step> {
    let part = call.present("role")?;
    let names = accounts::roles(call.app).into_iter().map(|(role, _)| role);
    forms::data(call, &names.filter(|name| name.contains(part)).collect::<Vec<_>>())
}

/// Handles `POST roles`: gives a role to an existing user. Nobody can get the admin role in this way.
pub(crate) fn grant(call: &Call<'_>) -> Result<Step> {
    let (role, user) = (call.present("role")?.into(), forms::required_subject(call, "username")?.into());
    let done = forms::done(call, "add role ok!");
    call.change(|app, by| async move { accounts::grant(&app, &by, role, user).await.map(|()| Step::Answer(done)) })
}

/// Handles `DELETE roles`: takes a role away from one user, or from all users if the request names no user. The admin
/// role can't be taken away.
pub(crate) fn revoke(call: &Call<'_>) -> Result<Step> {
    let role = call.present("role")?.into();
    let user = forms::subject(call, "username")?.filter(|name| !name.is_empty()).map(Arc::<str>::from);
    let done = forms::done(call, &format!("delete role of user {} ok!", user.as_deref().unwrap_or_default()));
    call.change(|app, by| async move { accounts::revoke(&app, &by, role, user).await.map(|()| Step::Answer(done)) })
}
