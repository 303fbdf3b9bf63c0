//! Handles requests about [clients](crate::model::client), below `/v2/ns/client` and `/v3/admin/ns/client`.
//!
//! The answers cover the whole cluster. Requests that name no service are about all namespaces, and need the right to
//! read them all. With the parameter `namespaceId`, which Nacos doesn't have here, they only show and need that one.

use hyper::header::{HeaderName, HeaderValue};

use super::handle;
use crate::api::clients::{Clients, Wanted, Which, count};
use crate::api::survey::{self, Question, Survey};
use crate::error::Result;
use crate::http::call::{Call, Step};
use crate::http::reply::{Failure, Reply};
use crate::model::address::is_same;
use crate::model::client::{Client, ClientId};
use crate::wire::clients::Counts;
use crate::wire::v2::Api;
use crate::wire::{clients as shape, json};

/// Names the members whose clients are missing in an answer. Most answers are plain lists without a place for that.
const MISSING_MEMBERS: HeaderName = HeaderName::from_static("nacre-missing-members");

/// Returns the API whose form the answer must have.
pub(in crate::http) fn api_of(call: &Call<'_>) -> Api {
    if call.route.path.starts_with("/v3/") { Api::V3 } else { Api::V2 }
}

/// Handles `GET client/list`: answers with the ids of all clients.
pub(in crate::http) fn list(call: &Call<'_>) -> Result<Step> {
    with_clients(call, visible(call, Which::All), |all| items(all.keys().map(ClientId::to_string)))
}

/// Handles `GET client`: answers who a client is.
pub(in crate::http) fn detail(call: &Call<'_>) -> Result<Step> {
    handle(call, &["clientId"], |call| {
        with_one(call, |api, id, client| Reply::success(&json::to_vec(&shape::summary(api, id, client))))
    })
}

/// Handles `GET client/publish/list`: answers with the instances that a client has registered.
pub(in crate::http) fn published(call: &Call<'_>) -> Result<Step> {
    handle(call, &["clientId"], |call| {
        with_one(call, |api, id, client| items(client.instances.iter().map(|key| shape::published(api, id, key))))
    })
}

/// Handles `GET client/subscribe/list`: answers with the services that a client has subscribed to.
pub(in crate::http) fn subscribed(call: &Call<'_>) -> Result<Step> {
    handle(call, &["clientId"], |call| {
        with_one(call, |api, id, one| items(one.subscriptions.iter().map(|key| shape::subscribed(api, id, one, key))))
    })
}

/// Handles `GET client/service/publisher/list`: answers with the clients that have registered instances of a service.
/// The parameters `ip` and `port` select instances.
pub(in crate::http) fn publishers(call: &Call<'_>) -> Result<Step> {
    handle(call, &["serviceName"], |call| {
        let (api, filter) = (api_of(call), AddressFilter::of(call)?);
        with_clients(call, of_service(call)?, move |all| {
            let instances = all.iter().flat_map(|(id, client)| client.instances.iter().map(move |key| (id, key)));
            let chosen = instances.filter(|(_, key)| filter.keeps(&key.ip, key.port));
            items(chosen.map(|(id, key)| shape::publisher(api, id, key)))
        })
    })
}

/// Handles `GET client/service/subscriber/list`: answers with the clients that have subscribed to a service. The
/// parameters `ip` and `port` select clients.
pub(in crate::http) fn subscribers(call: &Call<'_>) -> Result<Step> {
    handle(call, &["serviceName"], |call| {
        let (api, filter) = (api_of(call), AddressFilter::of(call)?);
        with_clients(call, of_service(call)?, move |all| {
            let chosen = all.iter().filter(|(id, client)| {
                let (ip, port) = id.address();
                !client.subscriptions.is_empty() && filter.keeps(&ip, port)
            });
            items(chosen.map(|(id, client)| shape::subscriber(api, id, client)))
        })
    })
}

/// The optional parameters `ip` and `port`.
struct AddressFilter {
    ip: Option<String>,
    port: Option<i32>,
}

impl AddressFilter {
    fn of(call: &Call<'_>) -> Result<Self> {
        // The maintainer client of Nacos 3 sends the word `null` for a missing port.
        let port = call.params.given("port").filter(|text| *text != "null").map(|_| call.integer("port"));
        Ok(Self { ip: call.params.given("ip").map(str::to_owned), port: port.transpose()? })
    }

    fn keeps(&self, ip: &str, port: i32) -> bool {
        self.ip.as_ref().is_none_or(|wanted| is_same(wanted, ip)) && self.port.is_none_or(|wanted| wanted == port)
    }
}

/// Restricts `which` to the namespace for which the rights of the caller were checked.
fn visible(call: &Call<'_>, which: Which) -> Wanted {
    Wanted::new(call.params.given("namespaceId").map(Into::into), which)
}

fn of_service(call: &Call<'_>) -> Result<Wanted> {
    let service = call.service()?.key();
    Ok(Wanted::new(Some(service.namespace), Which::OfService(service.name)))
}

/// Answers with a list. Each item is printed at once, because a million of them would need much memory.
fn items(list: impl Iterator<Item: serde::Serialize>) -> Reply {
    let mut out = Vec::new();
    json::separated(list, &mut out, |item, out| json::write(&item, out));
    Reply::success_of(&[b"[", &out, b"]"])
}

/// Answers about the client in the parameter `clientId`.
fn with_one(call: &Call<'_>, answer: fn(Api, &ClientId, &Client) -> Reply) -> Result<Step> {
    let (api, text) = (api_of(call), call.params.required("clientId")?);
    let unknown = Reply::failure(Failure::NotFound, &format!("there is no client '{text}'"));
    let Some(id) = ClientId::parse(text) else { return Ok(Step::Answer(unknown)) };
    with_clients(call, visible(call, Which::One(id)), move |found| {
        found.first_key_value().map_or(unknown, |(id, client)| answer(api, id, client))
    })
}

/// Finds the `wanted` clients in the whole cluster, and answers about them.
fn with_clients(
    call: &Call<'_>,
    wanted: Wanted,
    answer: impl FnOnce(Clients) -> Reply + Send + 'static,
) -> Result<Step> {
    let app = call.app.clone();
    with_survey(call, Question::WantedClients(wanted.clone()), true, move |survey| answer(wanted.find(&app, survey)))
}

/// Counts the clients of the whole cluster, and answers with their numbers.
pub(in crate::http) fn with_counts(
    call: &Call<'_>,
    answer: impl FnOnce(Counts) -> Reply + Send + 'static,
) -> Result<Step> {
    let app = call.app.clone();
    with_survey(call, Question::WantedClients(Wanted::for_counting()), true, move |survey| answer(count(&app, survey)))
}

/// Puts `question` to this node, and also to its peers if `asks_peers`. `answer` runs on a thread for slow work.
pub(in crate::http) fn with_survey(
    call: &Call<'_>,
    question: Question,
    asks_peers: bool,
    answer: impl FnOnce(&mut Survey) -> Reply + Send + 'static,
) -> Result<Step> {
    let (app, admitted) = (call.app.clone(), call.admitted()?.clone());
    Ok(Step::Wait(Box::pin(async move {
        let replies = if asks_peers {
            survey::ask(&app, &admitted, question).await
        } else {
            survey::ask_here(&admitted, question)
        };
        Ok(Step::Blocking(Box::new(move || {
            let mut survey = replies.join(&app);
            let reply = answer(&mut survey);
            let missing: Vec<_> = survey.gaps.iter().map(|(member, _)| &**member).collect();
            Ok(Step::Answer(match HeaderValue::from_str(&missing.join(", ")) {
                Ok(members) if !missing.is_empty() => reply.with_header((MISSING_MEMBERS, members)),
                _ => reply,
            }))
        })))
    })))
}
