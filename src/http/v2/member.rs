//! Handles requests to `/v2/core/cluster/node` and `/v3/admin/core/cluster/node`, which show the members of the cluster
//! (`spec/config-service-2x.md` 6 and 7).

use super::answer;
use crate::error::Result;
use crate::http::call::{Call, Step};
use crate::http::core::cluster::{own_entry, write_members};
use crate::http::reply::Reply;
use crate::model::member::Member;
use crate::wire::{json, member};

/// Handles `GET self`: answers with the entry of this node in the list of members.
pub(in crate::http) fn own(call: &Call<'_>) -> Result<Step> {
    answer(&own_entry(call))
}

/// Handles `GET self/health`: answers with the state in that entry.
pub(in crate::http) fn health(call: &Call<'_>) -> Result<Step> {
    answer(&json::to_vec(member::state_word(call.app.members.own().state)))
}

/// Handles `GET list`: answers with the members whose address begins with `address` and that have the state `state`.
pub(in crate::http) fn list(call: &Call<'_>) -> Result<Step> {
    list_at(call, call.params.optional("address", ""))
}

/// Like [`list`], for the console API of Nacos 3, which names the start of the address `keyword`.
pub(in crate::http) fn list_by_keyword(call: &Call<'_>) -> Result<Step> {
    list_at(call, call.params.optional("keyword", ""))
}

fn list_at(call: &Call<'_>, address: &str) -> Result<Step> {
    let word = call.params.given("state");
    let state = word.and_then(|word| member::state_named(&word.to_ascii_uppercase()));
    if word.is_some() && state.is_none() {
        return Ok(Step::Answer(Reply::illegal_state("state must be STARTING, UP, SUSPICIOUS, DOWN or ISOLATION")));
    }
    let is_wanted = |one: &Member| one.address().starts_with(address) && state.is_none_or(|state| one.state == state);
    let mut out = Vec::new();
    write_members(call, is_wanted, &mut out);
    answer(&out)
}
