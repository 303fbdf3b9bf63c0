//! Handles `GET instance/list`, by which clients ask again and again for the instances of a service
//! (`spec/instance-api.md` 5.6).
//!
//! If the request contains a UDP port, it also subscribes the client: from then on, this node sends it a UDP message
//! whenever the list changes.

use crate::api::instances::lists::{self, ListForm, ListKey};
use crate::api::subscriptions::subscribe_udp;
use crate::error::Result;
use crate::http::call::{Call, RequestedService, Step};
use crate::http::reply::Reply;
use crate::push::SubscribeRequest;
use crate::push::pushable::is_pushable;
use crate::wire::agent::Agent;
use crate::wire::list::unknown_service;
use crate::wire::number;

/// Answers with the instances of the service that the request names.
pub(crate) fn list(call: &Call<'_>) -> Result<Step> {
    list_of(call, call.service()?)
}

/// Answers with the instances of a service. If the service doesn't exist, the list is empty.
pub(crate) fn list_of(call: &Call<'_>, named: RequestedService<'_>) -> Result<Step> {
    let udp_port = call.integer_or("udpPort", 0)?;
    let flag = |name| call.params.given(name).is_some_and(number::strict_bool);
    let agent = call.agent();
    let clusters = call.params.optional("clusters", "");
    // Clients that are notified of changes may cache the list for longer than others.
    let cache_ms = match udp_port > 0 && subscribe(call, &named, &agent, udp_port, clusters) {
        true => call.switches.default_push_cache_millis,
        false => call.switches.default_cache_millis,
    };
    let key = ListKey {
        form: ListForm::of_http(agent.is_modern_java()),
        healthy_only: flag("healthyOnly"),
        cache_ms: u64::try_from(cache_ms).unwrap_or_default(),
        clusters,
    };
    let found = lists::wanted(call.app, (call.admitted()?, || call.asker()), named.namespace, &named.name);
    let Some(service) = found else {
        return Step::json(unknown_service(&named.name, key.clusters, key.cache_ms));
    };
    let env = call.params.optional("env", "");
    if flag("isCheck") && !lists::list(&service, key.clusters).is_empty() {
        return Step::json("{}");
    }
    if !env.is_empty() {
        return Step::json(lists::printed_with_env(call.app, &service, &key, env)?);
    }
    Ok(Step::Answer(Reply::list(lists::printed(call.app, &service, &key)?)))
}

/// Creates or renews the subscription of a client, which is then notified when the instances of the service change.
/// Returns `false` if this node will not notify the client.
fn subscribe(call: &Call<'_>, named: &RequestedService<'_>, agent: &Agent, udp_port: i32, clusters: &str) -> bool {
    if !call.switches.push_enabled || !is_pushable(agent, call.switches) {
        return false;
    }
    let request = SubscribeRequest {
        client_ip: call.params.optional("clientIP", ""),
        udp_port,
        peer: call.peer,
        clusters,
        agent: call.agent_text(),
        app: call.params.optional("app", ""),
        grouped_names: agent.is_modern_java(),
    };
    call.admitted().is_ok_and(|admitted| subscribe_udp(call.app, admitted, named.key(), &request))
}
