//! Handles requests to `/v1/console/namespaces`, which show and change the names and descriptions of namespaces
//! (`spec/operator-api.md` 7).
//!
//! These names and descriptions are only labels that consoles show. Clients can register instances in a namespace
//! without a label. When a label is deleted, the services of its namespace stay.

use crate::api::namespaces::{self, Sight};
use crate::error::{Error, Result};
use crate::http::call::{Call, Step};
use crate::model::command::LabelText;
use crate::wire::configuration::Api;
use crate::wire::{json, namespace, wrapped};

/// Answers with `true` or `false` as JSON.
fn answer_bool(value: bool) -> Result<Step> {
    Step::json(if value { "true" } else { "false" })
}

/// Handles `GET namespaces`: answers with the list of all namespaces. As in Nacos, `show=all` selects the details of
/// the single namespace in `namespaceId`. With `checkNamespaceIdExist=true`, the answer says whether the namespace in
/// `customNamespaceId` exists.
pub(crate) fn show(call: &Call<'_>) -> Result<Step> {
    let sight = Sight::of(call.app, call.admitted()?);
    let count = sight.configuration_counts();
    let one = call.params.raw("show") == Some("all");
    let check = call.params.raw("checkNamespaceIdExist") == Some("true");
    let is_like_2 = call.is_like_2();
    match (one, check) {
        (true, true) => Err(Error::Refused("show and checkNamespaceIdExist don't go together".into())),
        (true, false) if is_like_2 => {
            let id = call.present("namespaceId")?;
            let label = sight.find(id);
            if label.is_none() && !id.trim().is_empty() {
                return Err(Error::Refused(format!("namespaceId [ {id} ] not exist")));
            }
            Step::json(json::to_vec(&namespace::since_2x(Api::V2, label.as_ref().map(|label| (id, label)), count)))
        }
        (true, false) => match call.present("namespaceId")? {
            "" => Step::json(namespace::detail(None, count(""))),
            id => {
                let unknown = || Error::Refused(format!("namespace {id} not found"));
                let label = sight.find(id).ok_or_else(unknown)?;
                Step::json(namespace::detail(Some((id, &label)), count(id)))
            }
        },
        (false, true) => {
            let id = call.present("customNamespaceId")?;
            answer_bool(call.admitted()?.vouch(sight.exists(id))?)
        }
        (false, false) => {
            let labels = sight.all();
            let created = labels.iter().map(|(id, label)| (&**id, label));
            let list = if is_like_2 {
                namespace::list_since_2x(Api::V2, created, count)
            } else {
                namespace::list(created, count)
            };
            Step::json(wrapped::success(&list))
        }
    }
}

/// Returns the label of a namespace, which consists of `name` and the description in the request. Returns an error with
/// the message `failure` if one of the two is too long.
fn label_text(call: &Call<'_>, name: &str, failure: &str) -> Result<LabelText> {
    namespaces::label(name, call.params.raw("namespaceDesc")).map_err(|_| Error::Refused(failure.into()))
}

/// Handles `POST namespaces`: creates a namespace. The answer is `false` if the ID is invalid or exists already. If the
/// ID is blank, the namespace gets a random one.
pub(crate) fn create(call: &Call<'_>) -> Result<Step> {
    call.present("customNamespaceId")?;
    let name = call.present("namespaceName")?;
    let Ok(id) = namespaces::new_id(call.params.given("customNamespaceId")) else { return answer_bool(false) };
    let text = label_text(call, name, "Namespace creation failed")?;
    call.change(|app, by| async move { answer_bool(namespaces::create(&app, &by, id, text).await?) })
}

/// Handles `PUT namespaces`: changes the name and the description of a namespace. As in Nacos, the answer is `true`
/// even if the namespace doesn't exist.
pub(crate) fn rename(call: &Call<'_>) -> Result<Step> {
    let (id, name) = (call.present("namespace")?.into(), call.present("namespaceShowName")?);
    let text = label_text(call, name, "Namespace update failed")?;
    call.change(|app, by| async move { namespaces::rename(&app, &by, id, text).await.and(answer_bool(true)) })
}

/// Handles `DELETE namespaces`: deletes the name and the description of a namespace, but not its services. As in Nacos,
/// the answer is `true` even if the namespace doesn't exist.
pub(crate) fn remove(call: &Call<'_>) -> Result<Step> {
    let id = call.present("namespaceId")?.into();
    call.change(|app, by| async move { namespaces::remove(&app, &by, id).await.and(answer_bool(true)) })
}
