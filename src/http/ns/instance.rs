//! Handles requests to `/v1/ns/instance`, by which clients register, change, read and remove instances and send
//! heartbeats (`spec/instance-api.md` 5).

mod list;
mod metadata;

pub(crate) use list::{list, list_of};
pub(in crate::http) use metadata::change_metadata;
pub(crate) use metadata::{merge_metadata, remove_metadata};

use std::borrow::Cow;
use std::sync::Arc;

use bytes::Bytes;
use hyper::Method;

use crate::api::accounts::directory::claim::Claim;
use crate::api::instances::beats::{Heard, Values};
use crate::api::instances::lists::{self, Slot};
use crate::api::instances::{self, Dialect, Request, Search, Verb};
use crate::api::services::{self, check_format};
use crate::error::{Error, Result};
use crate::http::call::{Call, RequestedService, Step, missing};
use crate::http::change::ok;
use crate::http::reply::Reply;
use crate::http::routes::Executor;
use crate::model::command::Patch;
use crate::model::weight::bounded_weight;
use crate::model::{DEFAULT_CLUSTER, DEFAULT_NAMESPACE, Instance, InstanceKey, ServiceKey};
use crate::net::conn::Conn;
use crate::push::list::host;
use crate::wire::beat::{self as beats, Beat};
use crate::wire::instance as shape;
use crate::wire::{metadata as texts, statuses as status_shape};

/// Returns the key of the instance that a request names: its service, cluster, IP address and port, and whether it is
/// ephemeral.
fn key_of(call: &Call<'_>, service: ServiceKey, ip: &str, port: i32) -> InstanceKey {
    let ephemeral = is_ephemeral(call);
    InstanceKey { service, cluster: call.cluster().into(), ip: ip.into(), port, ephemeral }
}

/// Reads which instance a request names, and who asks.
pub(in crate::http) fn addressed(call: &Call<'_>) -> Result<Request> {
    let key = key_of(call, call.service()?.key(), call.ip()?, call.integer("port")?);
    Ok(Request {
        names_kind: call.word("ephemeral").is_some(),
        is_of_library: call.is_from_sdk(),
        search: call.search().for_change(call.named_cluster().is_some()),
        ..Request::new(key, call.dialect())
    })
}

/// Reads the instance that a `POST` or `PUT` request describes. The parameters are checked in the same order as in
/// Nacos, because the client only gets the first error.
fn described(call: &Call<'_>) -> Result<Request> {
    let request = addressed(call)?;
    let named = Patch {
        weight: call.decimal("weight")?,
        metadata: call.params.given("metadata").map(texts::parse).transpose()?,
        healthy: call.word("healthy"),
        enabled: enabled(call),
        app: call.params.given("app").map(Into::into),
    };
    Ok(request.naming(named))
}

fn enabled(call: &Call<'_>) -> Option<bool> {
    call.word("enabled").or_else(|| call.word("enable"))
}

/// Whether a request is about an ephemeral instance, which lives only as long as its client sends heartbeats. If the
/// request doesn't say so, the switch `defaultInstanceEphemeral` decides.
pub(in crate::http) fn is_ephemeral(call: &Call<'_>) -> bool {
    call.word("ephemeral").unwrap_or(call.switches.default_instance_ephemeral)
}

/// Handles `POST instance`: registers an instance (`spec/instance-api.md` 5.1).
pub(crate) fn register(call: &Call<'_>) -> Result<Step> {
    let request = described(call)?;
    call.change(|app, by| async move { instances::register(&app, &by, request).await.map(ok) })
}

/// Whether a request may be an operator's change of the one instance that it names.
pub(in crate::http) fn may_be_update(call: &Call<'_>) -> bool {
    match *call.method {
        Method::PUT | Method::PATCH => !call.is_beat(),
        Method::DELETE => !call.is_from_sdk(),
        Method::POST => enabled(call) == Some(false) && !call.is_from_sdk(),
        _ => false,
    }
}

/// Handles `DELETE instance`: removes an instance (`spec/instance-api.md` 5.2). The answer is the same if the instance
/// doesn't exist.
pub(crate) fn deregister(call: &Call<'_>) -> Result<Step> {
    // Nacos checks these first.
    call.ip().and_then(|_| call.integer("port")).and_then(|_| call.decimal("weight"))?;
    let request = addressed(call)?;
    call.change(|app, by| async move { instances::deregister(&app, &by, request).await.map(ok) })
}

/// Handles `PUT instance`: changes the given properties of an instance (`spec/instance-api.md` 5.3). If the instance
/// doesn't exist, Java clients from version 1.0.0 on get an error. For all other clients the request creates the
/// instance. Services of connected clients, and the dialect of Nacos 2, have other rules.
pub(crate) fn update(call: &Call<'_>) -> Result<Step> {
    let request = Request { may_create: !call.agent().is_modern_java(), ..described(call)? };
    call.change(|app, by| async move { instances::update(&app, &by, request, Verb::Put).await.map(ok) })
}

/// Handles `DELETE instance/override`: takes back all that operators have set for the instance of a connected client.
pub(in crate::http) fn reset_override(call: &Call<'_>) -> Result<Step> {
    let request = addressed(call)?;
    call.change(|app, by| async move { instances::reset_override(&app, &by, request).await.map(ok) })
}

/// Handles `PATCH instance`: changes the given properties of an instance and keeps all others (`spec/instance-api.md`
/// 5.4).
pub(crate) fn patch(call: &Call<'_>) -> Result<Step> {
    patch_in(call, call.dialect())
}

/// Changes the given properties of an instance by the rules of `dialect`.
pub(in crate::http) fn patch_in(call: &Call<'_>, dialect: Dialect) -> Result<Step> {
    let request = Request { dialect, ..addressed(call)? };
    // As in Nacos, an unknown instance is reported before an unreadable value.
    instances::require(call.app, call.admitted()?, &request)?;
    let named = Patch {
        metadata: call.params.given("metadata").map(texts::parse).transpose()?,
        weight: call.decimal("weight")?,
        app: call.params.given("app").map(Into::into),
        healthy: call.word("healthy"),
        enabled: call.word("enabled"),
    };
    call.change(|app, by| async move { instances::update(&app, &by, request.naming(named), Verb::Patch).await.map(ok) })
}

/// Handles `GET instance`: answers with the properties of one instance (`spec/instance-api.md` 5.5).
pub(crate) fn detail(call: &Call<'_>) -> Result<Step> {
    let (named, slot) = named_instance(call)?;
    let mut body = Vec::new();
    shape::write_detail(&host(&(slot.clone(), slot.shown())), &named.name, &mut body);
    Step::json(body)
}

/// Finds the instance that a request names by its service, cluster, IP address and port.
pub(in crate::http) fn named_instance<'c>(call: &'c Call<'_>) -> Result<(RequestedService<'c>, Arc<Slot>)> {
    let named = call.service()?;
    let (ip, port) = (call.ip()?, call.integer("port")?);
    let cluster = call.params.optional("clusterName", DEFAULT_CLUSTER);
    let name = &named.name;
    let no_service = || Error::Refused(format!("no service {name} found!"));
    let service = call.find(&named)?.ok_or_else(no_service)?;
    let Some(slot) = lists::named(call.app, &service, (cluster, ip, port), call.search())? else {
        let populated = service.slots().iter().any(|slot| **slot.cluster() == *cluster);
        return Err(Error::Refused(match populated {
            true => "no matched ip found!".into(),
            false => format!("no ips found for cluster {cluster} in service {name}"),
        }));
    };
    Ok((named, slot))
}

/// Whether a request is about an ephemeral instance. One that this node doesn't have could be a persistent one.
pub(in crate::http) fn is_about_ephemeral(call: &Call<'_>) -> bool {
    let slot = || {
        let (service, cluster) = (call.service().ok()?, call.params.optional("clusterName", DEFAULT_CLUSTER));
        let place = (cluster, call.ip().ok()?, call.integer("port").ok()?);
        lists::named(call.app, &*services::find(call.app, service.namespace, &service.name)?, place, call.search())
            .ok()?
    };
    slot().map_or_else(|| call.boolean("ephemeral", false) == Ok(true), |slot| slot.is_ephemeral())
}

/// Handles `GET instance/statuses`: answers with the health of all instances of a service (`spec/instance-api.md`
/// 5.11). Nacos nodes send this request to each other. They name the service by the parameter `key`, which has the form
/// `namespace##group@@name`.
pub(crate) fn statuses(call: &Call<'_>) -> Result<Step> {
    let key = call.params.get("key").ok_or_else(|| missing("key", "String"))?;
    let mut parts = key.split("##");
    let (namespace, name) = match (parts.next(), parts.next()) {
        (Some(namespace), Some(name)) => (namespace, name),
        (Some(name), None) => (DEFAULT_NAMESPACE, name),
        (None, _) => (DEFAULT_NAMESPACE, ""),
    };
    check_format(name)?;
    let service = call.find(&RequestedService { namespace, name: name.into() })?;
    let service = service.ok_or_else(|| Error::Refused(format!("service: {name} not found.")))?;
    Step::json(status_shape::statuses(service.view().instances().iter().map(host)))
}

/// Handles `PUT instance/beat`: the heartbeat of an instance (`spec/instance-api.md` 5.8).
pub(crate) fn beat(call: &Call<'_>) -> Result<Step> {
    beat_of(call, |call| call.service())
}

/// Handles the heartbeat of an instance. `service` reads the name of the service from the request.
///
/// There are two kinds of heartbeats: a full heartbeat describes the whole instance, and a light heartbeat only
/// contains its address. If the instance is known, both kinds usually only update the time of its last heartbeat. If it
/// is unhealthy, a command makes it healthy again.
///
/// If the instance is unknown, a full heartbeat registers it. The answer to a light heartbeat says that the instance is
/// unknown, and the client then registers it.
pub(crate) fn beat_of<'c>(
    call: &'c Call<'_>,
    service: impl FnOnce(&'c Call<'_>) -> Result<RequestedService<'c>>,
) -> Result<Step> {
    let BeatTarget { full, named, ip, port, cluster, search } = beat_target(call, service)?;
    let answer = |heard: &Heard| Reply::json(answer_beat(call, heard.interval_ms, heard.wants_values));
    let values = full.as_ref().and_then(values_of);
    if let Some(step) = beat_known(call, &named, (&cluster, &ip, port), search, values, answer)? {
        return Ok(step);
    }
    let ephemeral = full.as_ref().is_none_or(|beat| beat.ephemeral);
    let key = InstanceKey { service: named.key(), cluster: cluster.into(), ip: ip.into(), port, ephemeral };
    if search == Search::Unnamed && instances::beats::is_of_persistent(call.app, call.admitted()?, key.clone())? {
        return Step::json(answer_beat(call, None, false));
    }
    if let Some(beat) = &full {
        return register_by_beat(call, key, beat);
    }
    call.app.traffic.note_unknown_beat();
    let light_enabled = (call.route.is_wrapped || call.is_like_2()).then_some(call.switches.light_beat_enabled);
    Step::json(beats::unknown_answer(usual_interval_ms(call), light_enabled))
}

/// Records a heartbeat of the instance with this cluster, IP address and port. `answer` builds the answer to the
/// client. Returns `None` if the instance is unknown.
pub(in crate::http) fn beat_known(
    call: &Call<'_>,
    named: &RequestedService<'_>,
    place: (&str, &str, i32),
    search: Search,
    values: Option<Values<'_>>,
    answer: impl FnOnce(&Heard) -> Reply,
) -> Result<Option<Step>> {
    let service = (named.namespace, &*named.name);
    let heard = instances::beats::beat(call.app, call.admitted()?, service, place, search, values);
    let Some(heard) = heard else { return Ok(None) };
    let answer = Step::Answer(answer(&heard));
    let commands = heard.commands;
    if commands.is_empty() {
        return Ok(Some(answer));
    }
    call.change(|app, by| async move { instances::beats::finish(&app, &by, commands).await.map(|()| answer) }).map(Some)
}

fn values_of<'b>(beat: &'b Beat<'_>) -> Option<Values<'b>> {
    Some(Values { metadata: beat.metadata.as_ref()?, weight: bounded_weight(beat.weight) })
}

/// The instance that a heartbeat is for.
struct BeatTarget<'c> {
    /// The description of the whole instance. `None` for a light heartbeat, which only names the address.
    full: Option<Beat<'c>>,
    named: RequestedService<'c>,
    ip: Cow<'c, str>,
    port: i32,
    cluster: Cow<'c, str>,
    search: Search,
}

/// Reads from a request which instance a heartbeat is for. A full heartbeat contains the instance as JSON in the
/// parameter `beat`. A light one has single parameters such as `ip` and `port`.
fn beat_target<'c>(
    call: &'c Call<'_>,
    service: impl FnOnce(&'c Call<'_>) -> Result<RequestedService<'c>>,
) -> Result<BeatTarget<'c>> {
    let full = call.params.given("beat").map(beats::parse).transpose()?.flatten();
    let port = call.integer_or("port", 0)?;
    let named = service(call)?;
    let parameter_cluster = || call.params.given("clusterName").map(Cow::Borrowed);
    let (ip, port, cluster) = match &full {
        Some(beat) if beat.cluster.trim().is_empty() => (beat.ip.clone(), beat.port, parameter_cluster()),
        Some(beat) => (beat.ip.clone(), beat.port, Some(beat.cluster.clone())),
        None => (Cow::Borrowed(call.params.optional("ip", "")), port, parameter_cluster()),
    };
    let search = call.search().for_change(cluster.is_some());
    Ok(BeatTarget { full, named, ip, port, cluster: cluster.unwrap_or(Cow::Borrowed(DEFAULT_CLUSTER)), search })
}

/// Records a heartbeat that this node forwards, see [`instances::beats::hear`].
pub(in crate::http) fn hear<'c>(
    call: &'c Call<'_>,
    service: impl FnOnce(&'c Call<'_>) -> Result<RequestedService<'c>>,
) -> Option<InstanceKey> {
    let BeatTarget { full, named, ip, port, cluster, search } = beat_target(call, service).ok()?;
    let admitted = call.admitted().ok()?;
    let values = full.as_ref().and_then(values_of);
    let service = (named.namespace, &*named.name);
    instances::beats::hear(call.app, admitted, service, (&cluster, &ip, port), search, values)
}

/// Lets a refused request pause a timeout if it is a heartbeat, see [`instances::beats::pause`].
pub(in crate::http) fn pause(call: &Call<'_>, claim: Claim<'_>) -> Option<instances::beats::Pause> {
    if call.is_beat()
        && let Executor::Owner(service) | Executor::OwnerIfEphemeral(service) = call.route.executor
        && let Ok(BeatTarget { named, ip, port, cluster, search, .. }) = beat_target(call, service)
        && let Some(service) = claim.on(call.app, named.key())
    {
        return instances::beats::pause(call.app, &service, (&cluster, &ip, port), search);
    }
    None
}

/// Notes a request that was not admitted if it is a heartbeat or a registration, see [`instances::rejected`].
pub(in crate::http) fn note_refusal(call: &Call<'_>, conn: &Conn, refusal: &Reply) {
    if let Some(reason) = refusal.rejection()
        && (call.is_beat() || *call.method == Method::POST)
        && let Executor::Owner(service) | Executor::OwnerIfEphemeral(service) = call.route.executor
        && let Ok(BeatTarget { named, ip, port, cluster, search, .. }) = beat_target(call, service)
    {
        let key = InstanceKey { service: named.key(), cluster: cluster.into(), ip: ip.into(), port, ephemeral: true };
        instances::rejected::note(call.app, conn, key, search, reason);
    }
}

/// Returns the time between two heartbeats in ms, for instances whose metadata set no other time. An operator can
/// change this time by the switch `clientBeatInterval`. If the switch is negative, this function returns 0, which
/// clients ignore.
fn usual_interval_ms(call: &Call<'_>) -> u64 {
    u64::try_from(call.switches.client_beat_interval).unwrap_or_default()
}

/// Builds the answer to a heartbeat. It tells the client how often to send heartbeats, and whether they may leave out
/// the description of the instance.
fn answer_beat(call: &Call<'_>, own_interval_ms: Option<u64>, wants_values: bool) -> Bytes {
    let interval_ms = own_interval_ms.unwrap_or_else(|| usual_interval_ms(call));
    beats::beat_answer(interval_ms, call.switches.light_beat_enabled && !wants_values)
}

/// Registers an unknown instance. Its client has sent the heartbeat `beat`, which contains all data of the instance.
fn register_by_beat(call: &Call<'_>, key: InstanceKey, beat: &Beat<'_>) -> Result<Step> {
    let described = Instance { metadata: beat.metadata.clone(), ..Instance::default() };
    let answer = answer_beat(call, described.beat_interval_ms(), false);
    let fields =
        Patch { weight: Some(bounded_weight(beat.weight)), metadata: Some(described.metadata), ..Patch::default() };
    let request = Request::new(key, call.dialect()).naming(fields).of_library();
    call.change(
        |app, by| async move { instances::register(&app, &by, request).await.and_then(|()| Step::json(answer)) },
    )
}

#[cfg(test)]
mod tests;
