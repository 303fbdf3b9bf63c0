//! Handles requests to `/v1/core/cluster`, which show and change the list of members (`spec/operator-api.md` 5.2 to
//! 5.5).

use crate::api::members;
use crate::api::settled::unsettled_after_edits;
use crate::error::{Error, Result};
use crate::http::call::{Call, Step};
use crate::http::console::NACOS_VERSION;
use crate::http::ns::distro::sender;
use crate::http::reply::Reply;
use crate::model::member::{Member, State};
use crate::settings::Lookup;
use crate::wire::{json, member, wrapped};

/// Appends a JSON array of members to `out`, in the order of their addresses. `keep` selects the members. An entry has
/// no version until that member has reported its version to this node.
pub(in crate::http) fn write_members(call: &Call<'_>, keep: impl Fn(&Member) -> bool, out: &mut Vec<u8>) {
    let (own, all) = (call.app.members.own().address(), call.app.members.listed());
    out.push(b'[');
    json::separated(all.iter().filter(|one| keep(one)), out, |one, out| {
        member::write(one, (one.address() == own).then_some(NACOS_VERSION), out);
    });
    out.push(b']');
}

/// Returns the entry of this node in the list of members as JSON.
pub(in crate::http) fn own_entry(call: &Call<'_>) -> Vec<u8> {
    let mut out = Vec::new();
    member::write(&call.app.members.own(), Some(NACOS_VERSION), &mut out);
    out
}

/// Handles `GET self`: answers with the entry of this node in the list of members.
pub(crate) fn own(call: &Call<'_>) -> Result<Step> {
    Step::json(wrapped::success(&own_entry(call)))
}

/// Handles `GET nodes`: answers with the list of members. The parameter `keyword` selects those whose address begins
/// with it.
pub(crate) fn nodes(call: &Call<'_>) -> Result<Step> {
    let keyword = call.params.optional("keyword", "");
    let mut out = Vec::new();
    write_members(call, |one| one.address().starts_with(keyword), &mut out);
    Step::json(wrapped::success(&out))
}

/// Handles `GET simple/nodes`: answers with the addresses of the members that are up.
pub(crate) fn simple_nodes(call: &Call<'_>) -> Result<Step> {
    let all = call.app.members.listed();
    let up = all.iter().filter(|one| one.state == State::Up);
    let mut out = b"[".to_vec();
    json::separated(up, &mut out, |one, out| json::string(&one.address(), out));
    out.push(b']');
    Step::json(wrapped::success(&out))
}

/// Handles `GET health`: answers with the state of this node in the list of members. This state is `UP` even while the
/// node refuses clients.
pub(crate) fn health(call: &Call<'_>) -> Result<Step> {
    Step::json(wrapped::success_text(member::state_word(call.app.members.own().state)))
}

/// Handles `GET settled`: answers like the readiness probe whether the whole cluster is settled.
pub(in crate::http) fn settled(call: &Call<'_>) -> Result<Step> {
    let app = call.app.clone();
    Ok(Step::Wait(Box::pin(async move {
        let reason = unsettled_after_edits(&app).await;
        Ok(Step::Answer(reason.map_or_else(|| Reply::text("OK"), |reason| Reply::not_ready(&reason))))
    })))
}

/// Returns the body of a request, or an error if its content type isn't JSON.
fn json_body<'a>(call: &Call<'a>) -> Result<&'a [u8]> {
    let media = call.headers.get("content-type").map(|value| value.as_bytes()).unwrap_or_default();
    let media = media.split(|byte| *byte == b';').next().unwrap_or_default().trim_ascii();
    if !media.eq_ignore_ascii_case(b"application/json") {
        return Err(Error::Refused("the body must be application/json".into()));
    }
    if call.body.is_empty() {
        return Err(Error::Refused("Required request body is missing".into()));
    }
    Ok(call.body)
}

/// Handles `POST report`: receives the state of the member that sends the request. The answer is `false` if the report
/// is about another member, or about an address that is not in the list of members.
pub(crate) fn report(call: &Call<'_>) -> Result<Step> {
    let Some(member) = member::report(json_body(call)?)? else {
        return Step::json(wrapped::illegal("Node information is illegal"));
    };
    let (app, address) = (call.app, member.address());
    // This node accepts a report about itself from any sender. This does no harm, because it stores nothing but the
    // time at which the report arrived.
    let may_report = app.members.own().address() == address
        || app.auth.speaks_for(app, &address, call.peer)
        || sender(call).as_ref() == Some(&address);
    let known = may_report && app.members.note_report(&address, member.extend, app.date_ms());
    // A success would make the sender count this node as UP, and forward the requests of its clients here.
    if app.members.is_outdated(&address) {
        return Ok(Step::Answer(Reply::to_outdated_member(call.path)));
    }
    Step::json(wrapped::success_text(if known { "true" } else { "false" }))
}

/// Handles `POST server/leave`: removes members from the cluster. A node goes on showing itself.
pub(crate) fn leave(call: &Call<'_>) -> Result<Step> {
    let notify = call.boolean("notifyOtherMembers", true)?;
    let addresses = member::addresses(json_body(call)?)?;
    let (app, admitted) = (call.app.clone(), call.admitted()?.clone());
    Ok(Step::Wait(Box::pin(async move {
        members::leave(&app, &admitted, addresses, notify).await;
        Step::json(wrapped::success_text("ok"))
    })))
}

/// Handles `POST switch/lookup`: from now on, this node reads the list of members from `cluster.conf` or from an
/// address server. After a restart, the node uses the configured source again.
pub(crate) fn switch_lookup(call: &Call<'_>) -> Result<Step> {
    let name = call.present("type")?;
    let Some(to) = Lookup::parse(name) else {
        let message = format!("The addressing mode exists : {name}, just support : [[file, address-server]]");
        return Step::json(wrapped::failed(&message));
    };
    let switched = switch_to(call, to);
    Ok(Step::Wait(Box::pin(async move {
        Step::json(switched.await.map_or_else(|error| wrapped::failed(error.message()), |()| wrapped::success(b"null")))
    })))
}

/// Asks the node to read its members from another source, and waits for the result.
pub(in crate::http) fn switch_to(call: &Call<'_>, to: Lookup) -> impl Future<Output = Result<()>> + use<> {
    let app = call.app.clone();
    async move { members::ask_lookup(&app, Some(to)).await }
}

#[cfg(test)]
mod tests;
