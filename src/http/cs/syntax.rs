//! Handles requests for the syntax check.

use serde_json::json;

use super::{private_json, wait};
use crate::api::configurations;
use crate::error::Result;
use crate::http::call::{Call, Step};
use crate::model::configuration::Kind;
use crate::wire::{answer, syntax};

/// Handles `POST /v1/cs/syntax`: answers with the language of a text and its first mistake. Nacos has no such route.
pub(in crate::http) fn check(call: &Call<'_>) -> Result<Step> {
    let kind = Kind::named(call.params.raw("type").unwrap_or_default());
    let language = syntax::language(kind, call.params.raw("dataId").unwrap_or_default());
    let text = call.present("content")?.to_owned();
    wait(call, |app, by| async move {
        let mistake = configurations::syntax::check(&app, by.peer, language, text).await?;
        private_json(answer::print(&json!({ "language": language, "mistake": mistake }))?)
    })
}
