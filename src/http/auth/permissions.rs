//! Handles requests to `/v1/auth/permissions`, which list and change what the users with a certain role may read and
//! write (`spec/auth.md` 6.3).

use std::sync::Arc;

use serde::Serialize;

use super::users::change_account;
use crate::api::accounts;
use crate::error::Result;
use crate::http::call::{Call, Step};
use crate::http::paging::answer_page;
use crate::model::account::AccountChange;

/// One permission in the JSON answer of [`list`].
#[derive(Serialize)]
struct ListedPermission {
    role: Arc<str>,
    resource: Arc<str>,
    action: Arc<str>,
}

/// Handles `GET permissions`: answers with one page of all permissions. With the parameter `role`, only the permissions
/// of this role are listed.
pub fn list(call: &Call<'_>) -> Result<Step> {
    let wanted = call.params.raw("role").filter(|name| !name.is_empty());
    let all = call.app.registry.settings().permissions().into_iter();
    let selected = all.filter(|(role, ..)| wanted.is_none_or(|wanted| **role == *wanted));
    answer_page(call, || selected.map(|(role, resource, action)| ListedPermission { role, resource, action }).collect())
}

/// Handles `POST permissions`: adds a permission to a role. At least one user must have this role.
pub fn permit(call: &Call<'_>) -> Result<Step> {
    let (role, resource, action) = permission(call)?;
    change_account("add permission ok!", accounts::permit(&*call.admitted()?, role, resource, action)?)
}

/// Handles `DELETE permissions`: removes a permission from a role.
pub fn forbid(call: &Call<'_>) -> Result<Step> {
    let (role, resource, action) = permission(call)?;
    change_account("delete permission ok!", AccountChange::Forbid { role, resource, action })
}

/// Reads the parameters `role`, `resource` and `action`.
fn permission(call: &Call<'_>) -> Result<(Arc<str>, Arc<str>, Arc<str>)> {
    Ok((call.present("role")?.into(), call.present("resource")?.into(), call.present("action")?.into()))
}
