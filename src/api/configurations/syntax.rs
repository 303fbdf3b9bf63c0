//! The use case that checks the syntax of a text. It reads nothing that is stored, so it needs no right for a key.

use std::net::IpAddr;

use super::shared;
use crate::api::App;
use crate::error::{Error, Result};
use crate::model::configuration::{Kind, MAX_TEXT_BYTES};
use crate::wire::syntax::{self, Mistake};

/// Returns the first mistake in the text of the client at `peer`. A large text takes a while, so a worker checks it.
pub(crate) async fn check(app: &App, peer: IpAddr, language: Kind, text: String) -> Result<Option<Mistake>> {
    if text.len() > MAX_TEXT_BYTES {
        return Err(Error::Input(format!("the text has {} bytes, but may have {MAX_TEXT_BYTES}", text.len())));
    }
    shared(app).workers.run(peer, move || syntax::check(language, &text)).await
}
