//! Handles `GET /v1/backup`, which only nacre has.

use super::call::{Call, Step};
use super::reply::Reply;
use crate::api::backups;
use crate::error::Result;

pub(crate) fn download(call: &Call<'_>) -> Result<Step> {
    let (app, admitted) = (call.app.clone(), call.admitted()?.clone());
    Ok(Step::Blocking(Box::new(move || Ok(Step::Answer(Reply::download(backups::download(&app, &admitted)?))))))
}
