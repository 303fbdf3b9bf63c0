//! Handles requests to `/v1/auth/permissions` and `/v3/auth/permission`, which list and change what the users with a
//! certain role may read and write (`spec/auth.md` 6.3).

use std::sync::Arc;

use serde::Serialize;

use super::forms;
use crate::api::accounts;
use crate::error::Result;
use crate::http::call::{Call, Step};

/// One permission in the JSON answer of [`list`].
#[derive(Serialize)]
struct ListedPermission {
    role: Arc<str>,
    resource: Arc<str>,
    action: Arc<str>,
}

/// Handles `GET permissions`: answers with one page of all permissions. With the parameter `role`, only the permissions
/// of this role are listed.
pub(crate) fn list(call: &Call<'_>) -> Result<Step> {
    let (all, is_role) = (accounts::permissions(call.app).into_iter(), forms::selection(call, call.params.raw("role")));
    let selected = all.filter(|(role, ..)| is_role(role));
    forms::page(call, selected.map(|(role, resource, action)| ListedPermission { role, resource, action }))
}

/// Handles `GET /v3/auth/permission`: says whether a role has this permission already. `rw` includes `r` and `w`.
pub(in crate::http) fn exists(call: &Call<'_>) -> Result<Step> {
    let (role, resource, action) = permission(call)?;
    forms::data(call, &accounts::has_permission(call.app, call.admitted()?, &role, &resource, &action)?)
}

/// Handles `POST permissions`: adds a permission to a role. At least one user must have this role.
pub(crate) fn permit(call: &Call<'_>) -> Result<Step> {
    let permission = permission(call)?;
    let done = forms::done(call, "add permission ok!");
    call.change(|app, by| async move { accounts::permit(&app, &by, permission).await.map(|()| Step::Answer(done)) })
}

/// Handles `DELETE permissions`: removes a permission from a role.
pub(crate) fn forbid(call: &Call<'_>) -> Result<Step> {
    let permission = permission(call)?;
    let done = forms::done(call, "delete permission ok!");
    call.change(|app, by| async move { accounts::forbid(&app, &by, permission).await.map(|()| Step::Answer(done)) })
}

/// Reads the parameters `role`, `resource` and `action`.
fn permission(call: &Call<'_>) -> Result<accounts::Permission> {
    Ok((call.present("role")?.into(), call.present("resource")?.into(), call.present("action")?.into()))
}
