//! Leads users who may not read the default namespace to one that they may read.

use super::view::View;
use crate::api;
use crate::auth::access::READ_NAMESPACE;
use crate::http::reply::Reply;
use crate::model::ServiceKey;

/// The pages that are about no particular service, and whose content or links depend on the namespace.
const ENTRANCES: [&str; 3] = ["./", "services", "clients"];

/// Redirects to the same page in another namespace, unless the address names a namespace.
pub(super) fn redirect(view: &View) -> Option<Reply> {
    let is_chosen = view.params().given("namespaceId").is_some();
    // The list of configurations also serves a user who may read only some of them.
    let is_closed = match view.page {
        "configurations" => !view.may_look_into(&view.namespace),
        page => ENTRANCES.contains(&page) && !view.may(READ_NAMESPACE),
    };
    if is_chosen || !is_closed {
        return None;
    }
    let choices = choices(view);
    let mut ids = choices.iter().map(|(id, _)| id);
    let whole = ids.clone().find(|id| view.may_for(READ_NAMESPACE, &ServiceKey::new(id, "")));
    let best = whole.or_else(|| ids.find(|id| view.may_look_into(id)))?;
    (*best != view.namespace).then(|| Reply::redirect(view.here(&[("namespaceId", best)])))
}

/// Returns the ids and names of the current namespace and of those in which the user may read something. A namespace
/// that only exists in a permission of the user is among them.
pub(super) fn choices(view: &View) -> Vec<(String, String)> {
    let roles = view.user.as_deref().map(|user| api::accounts::roles_of(&view.app, user)).unwrap_or_default();
    let mut all = view.namespaces();
    for (_, pattern, _) in api::accounts::permissions(&view.app).iter().filter(|(role, ..)| roles.contains(role)) {
        let Some((id, _)) = pattern.split_once(':') else { continue };
        if !id.contains('*') && all.iter().all(|(known, _)| known != id) {
            all.push((id.to_owned(), id.to_owned()));
        }
    }
    // A blank parameter counts as missing, so no address leads to a namespace with a blank id.
    let is_blank = |id: &str| id.chars().all(|c| c <= ' ' || c.is_whitespace());
    all.retain(|(id, _)| *id == view.namespace || (!is_blank(id) && view.may_look_into(id)));
    all
}
