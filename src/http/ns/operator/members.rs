//! Handles requests that show the members of the cluster or ask which member owns a service (`spec/operator-api.md` 1.2
//! to 1.4 and 1.7).

use crate::api::members::owners;
use crate::error::{Error, Result};
use crate::http::call::{Call, Step, missing};
use crate::http::core::cluster::write_members;
use crate::http::reply::Reply;
use crate::model::member::{Member, State};
use crate::wire::json;

/// Returns the members that `keep` accepts, as a JSON object with one field. If `name` is `servers`, the result is
/// `{"servers":[...]}`.
fn list(call: &Call<'_>, name: &str, keep: impl Fn(&Member) -> bool) -> Vec<u8> {
    let mut out = format!("{{\"{name}\":").into_bytes();
    write_members(call, keep, &mut out);
    out.push(b'}');
    out
}

/// Handles `GET servers`: answers with all members of the cluster. With `healthy=true`, only those that are up are
/// listed.
pub(crate) fn servers(call: &Call<'_>) -> Result<Step> {
    let healthy = call.boolean("healthy", false)?;
    Step::json(list(call, "servers", |one| !healthy || one.state == State::Up))
}

/// Handles `GET distro/status`: answers with all members of the cluster. As in Nacos, the answer is an empty object if
/// the parameter `action` has another value than `view`.
pub(crate) fn distro_status(call: &Call<'_>) -> Result<Step> {
    match call.params.raw("action") {
        None | Some("" | "view") => Step::json(list(call, "status", |_| true)),
        Some(_) => Step::json("{}"),
    }
}

/// Handles `GET distro/server`: answers with the address of the node that owns a service.
pub(crate) fn distro_server(call: &Call<'_>) -> Result<Step> {
    let named = call.service_unchecked().ok();
    if named.is_none() && call.params.raw("serviceName").is_none() {
        return Err(missing("serviceName", "String"));
    }
    let service = named.map_or(Ok(None), |named| call.find(&named))?;
    let service = service.ok_or_else(|| Error::Input("service not found".into()))?;
    let owner = owners(call.app)(&service.key().name);
    let mut out = b"{\"responsibleServer\":".to_vec();
    json::string(&owner, &mut out);
    out.push(b'}');
    Step::json(out)
}

/// Handles `GET cluster/state`: answers with the state of the election protocol that Nacos used before version 1.4.
/// nacre doesn't have this protocol, so the state never changes.
pub(crate) fn cluster_state(call: &Call<'_>) -> Result<Step> {
    let mut out = b"{\"ip\":".to_vec();
    json::string(&call.app.members.own().address(), &mut out);
    out.extend_from_slice(b",\"term\":-1,\"leaderDueMs\":0,\"heartbeatDueMs\":0,\"state\":\"FOLLOWER\"}");
    Step::json(out)
}

/// Handles `GET server/status`: receives the state of members with a Nacos version before 1.3 (`spec/members.md` 7).
/// Each line of the parameter `serverStatus` describes one member. A line with an unknown address is an error, and the
/// lines after it are ignored.
pub(crate) fn server_status(call: &Call<'_>) -> Result<Step> {
    let members = &call.app.members;
    for line in call.present("serverStatus")?.split("\r\n") {
        let parts: Vec<&str> = line.split('#').take(4).collect();
        let [site, address, _, weight, ..] = parts.as_slice() else { continue };
        let unknown = || Error::Input(format!("server: {address} is not in serverlist"));
        let mut extend = members.find(address).ok_or_else(unknown)?.extend;
        extend.others.retain(|(name, _)| name != "site" && name != "weight");
        extend.others.push(("site".to_owned(), quoted(site)));
        extend.others.push(("weight".to_owned(), quoted(weight)));
        members.note_report(address, extend, call.app.date_ms());
    }
    Ok(Step::Answer(Reply::ok()))
}

/// Returns `text` as a JSON string with quotes.
fn quoted(text: &str) -> String {
    let mut out = Vec::new();
    json::string(text, &mut out);
    String::from_utf8_lossy(&out).into_owned()
}
