//! Handles the requests of `nacre configs` and of the console about plans and change sets. Their bodies are JSON.

use super::search::slowly;
use super::{private_json, wait};
use crate::api::configurations::change_sets;
use crate::error::Result;
use crate::http::call::{Call, Step};
use crate::wire::answer::print;
use crate::wire::change_set::{Listed, Plan};

fn answer(plan: Plan) -> Step {
    Step::Blocking(Box::new(move || private_json(print(&plan)?)))
}

/// Handles `POST /v1/cs/plan`: says what an apply would change.
pub(in crate::http) fn plan(call: &Call<'_>) -> Result<Step> {
    let request = call.body.clone();
    wait(call, |app, by| async move { change_sets::plan(&app, &by, request).await.map(answer) })
}

/// Handles `POST /v1/cs/change-sets`: applies a plan.
pub(in crate::http) fn apply(call: &Call<'_>) -> Result<Step> {
    let request = call.body.clone();
    wait(call, |app, by| async move { change_sets::apply(&app, &by, request).await.map(answer) })
}

/// Handles `GET /v1/cs/change-sets`: lists those of one `namespace`, or of all.
pub(in crate::http) fn list(call: &Call<'_>) -> Result<Step> {
    let namespace = call.params.raw("namespace").unwrap_or("*").to_owned();
    slowly(call, move |app, admitted| {
        let listed = change_sets::list(app, admitted, &namespace)?.into_iter().map(|(number, set)| Listed {
            number,
            time_ms: set.by.time_ms(),
            user: set.by.user.as_deref().map(str::to_owned),
            address: set.by.address.to_string(),
            message: set.message.clone(),
            undoes: set.undoes,
            namespaces: set.namespaces.clone(),
            new: set.created,
            changed: set.updated,
            removed: set.removed,
        });
        private_json(print(&listed.collect::<Vec<_>>())?)
    })
}

/// Handles `POST /v1/cs/source`: answers with the chosen texts of a namespace, in the form in which a plan takes them.
/// With `past=true`, it also has their earlier values.
pub(in crate::http) fn source(call: &Call<'_>) -> Result<Step> {
    let request = call.body.clone();
    let with_past = super::has(call, "past", "true");
    slowly(call, move |app, admitted| {
        private_json(print(&change_sets::source(app, admitted, change_sets::parse(&request)?, with_past)?)?)
    })
}

/// Handles `POST /v1/cs/audience`: says who listens to the keys in the body, and who has the present text.
pub(in crate::http) fn audience(call: &Call<'_>) -> Result<Step> {
    let request = call.body.clone();
    wait(call, |app, by| async move {
        let replies = change_sets::ask_who_listens(&app, &by.admitted, change_sets::parse(&request)?).await?;
        Ok(Step::Blocking(Box::new(move || private_json(print(&change_sets::audience(&app, replies))?))))
    })
}
