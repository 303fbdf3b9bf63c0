//! Handles requests to `/v1/ns/api`, an older API that old clients and the CoreDNS plug-in of Nacos use
//! (`spec/instance-api.md` 6). It offers some of the operations of `/v1/ns`.

use std::collections::{BTreeMap, BTreeSet};

use serde::Serialize;

use super::instance;
use crate::api::services;
use crate::error::Result;
use crate::http::call::{Call, Step};
use crate::http::paging::answer_json;
use crate::model::DEFAULT_NAMESPACE;
use crate::wire::agent::{ClientType, Version};

/// Handles `GET api/srvIPXT`: answers with the instances of a service.
pub(crate) fn list(call: &Call<'_>) -> Result<Step> {
    instance::list_of(call, call.dom()?)
}

/// Handles `GET api/clientBeat`: the heartbeat of an instance.
pub(crate) fn beat(call: &Call<'_>) -> Result<Step> {
    instance::beat_of(call, |call| call.dom())
}

/// The JSON answer to `GET allDomNames`. The word "dom" (domain) is an old name for a service.
#[derive(Serialize)]
struct DomNames<T> {
    count: usize,
    doms: T,
}

/// Handles `GET allDomNames`: answers with the names of the services in each namespace. The names don't contain the
/// group of the service. If the request has the parameter `namespaceId`, the answer only contains this namespace. Nacos
/// ignores this parameter.
///
/// Up to version 1.0.1, the DNS server of the Nacos project (`Nacos-DNS`) expects a plain list of names. If its request
/// doesn't name a namespace, it gets the services of `public`.
pub(crate) fn all_names(call: &Call<'_>) -> Result<Step> {
    let agent = call.agent();
    let is_old_dns = agent.client == ClientType::Dns && agent.version <= Version(1, 0, 1);
    // The router has checked that the user may read the namespace in `namespaceId`. So the answer must not contain any
    // other namespace. If the parameter is missing, the router has checked that the user may read all namespaces.
    let selected = call.params.given("namespaceId").or(is_old_dns.then_some(DEFAULT_NAMESPACE));
    let namespaces = call.admitted().map(|_| services::namespaces(call.app, selected))?.into_iter();
    let services: Vec<_> = namespaces.map(|namespace| (namespace.name().clone(), namespace.services())).collect();
    let mut doms = BTreeMap::new();
    for (namespace, services) in &services {
        let names: BTreeSet<&str> = services.iter().map(|service| service.key().plain_name()).collect();
        doms.insert(&**namespace, names);
    }
    let count = doms.values().map(BTreeSet::len).sum();
    if is_old_dns {
        return answer_json(&DomNames { count, doms: doms.into_values().next().unwrap_or_default() });
    }
    answer_json(&DomNames { count, doms })
}
