//! Exchanges the keys for tokens that members lend each other, at a path that Nacos doesn't have.

use crate::api::accounts::offers;
use crate::error::{Error, Result};
use crate::http::call::{Call, Step};
use crate::wire::json;

/// Handles `POST token-keys`: takes the offer of a peer, and answers with that of this node.
pub(in crate::http) fn exchange(call: &Call<'_>) -> Result<Step> {
    // An address is too weak a proof for a secret, because any program on the machine of a member has it.
    if !call.app.auth.policy().identity.as_ref().is_some_and(|identity| identity.is_in(call.headers)) {
        return Err(Error::Refused("keys are only exchanged with the server identity".into()));
    }
    let offer = serde_json::from_slice(call.body).map_err(|_| Error::Input("the body is no offer of a key".into()))?;
    offers::accept(call.app, offer)?;
    Step::json(json::to_vec(&offers::own(call.app)))
}
