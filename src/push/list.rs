//! Builds the list that tells a client which instances a service has (`spec/instance-api.md` 5.6). This module chooses
//! the instances. Then [`wire::list`](crate::wire::list) prints them as JSON for clients of Nacos 1.x, and
//! [`wire::service_info`](crate::wire::service_info) for those of later versions.
//!
//! Clients get these lists in answers to their queries and after changes of the service. Both contain the same data.
//!
//! An instance that is presumed dead is left out, as by a server that has forgotten it. Listing it as unhealthy would be
//! worse: the clients for Go and Python keep their own list if they get an empty one, but accept one without a healthy
//! instance, and then all their calls fail.

use std::collections::HashMap;
use std::sync::Arc;

use bytes::Bytes;

use crate::commit::Commit;
use crate::error::Result;
use crate::model::{Instance, ServiceKey};
use crate::registry::{DatedList, ListForm, ListKey, Protection, Registry, Service, ServiceView, Slot};
use crate::wire::answer::check_hosts;
use crate::wire::checksum::checksum;
use crate::wire::instance::Host;
use crate::wire::list::ListShape;
use crate::wire::service_info::{ServiceInfo, write_hosts};

/// Returns the time for a list that is sent now, in milliseconds since 1970. Clients ignore a list that is older than
/// the one they have, which may come from another node. So this is the time of the stamps, which all members share, and
/// not the date.
pub(crate) fn now_ms(registry: &Registry, commit: &Commit) -> u64 {
    registry.ref_floor_ms().max(commit.time().now_us() / 1_000)
}

/// An instance of a service. The slot has its fixed properties, such as IP address and port. The second value has
/// the properties that can change.
type Listed = (Arc<Slot>, Arc<Instance>);

/// Returns the data of an instance that are written to the JSON text for clients.
pub(crate) fn host((slot, instance): &Listed) -> Host<'_> {
    Host { cluster: slot.cluster(), ip: slot.ip(), port: slot.port(), ephemeral: slot.is_ephemeral(), instance }
}

/// Adds the entries that a batch has registered at the address of another one, each behind the first.
pub(crate) fn with_further_entries(instances: Vec<Listed>) -> Vec<Listed> {
    let mut all = Vec::with_capacity(instances.len());
    for (slot, instance) in instances {
        let further: Vec<_> = instance.further_entries().into_iter().map(|one| (slot.clone(), one.into())).collect();
        all.push((slot, instance));
        all.extend(further);
    }
    all
}

/// Returns the list of a service with the Unix time `now_ms`, or a later one. Its text is printed once for each state of
/// the service. Fails if the list is too large for an answer.
pub fn dated(service: &Service, key: &ListKey<'_>, now_ms: u64) -> Result<DatedList> {
    if let Some(known) = service.list(key, now_ms) {
        return Ok(known);
    }
    let view = service.view();
    check_size(service, &view, key)?;
    Ok(build_and_keep(service, &view, key, now_ms))
}

/// Fails and logs a warning if the list that [`build`] would return is too large for an answer.
pub(crate) fn check_size(service: &Service, view: &ServiceView, key: &ListKey<'_>) -> Result<()> {
    let (all, ServiceKey { namespace, name }) = (with_further_entries(view.instances_for_clients()), service.key());
    check_hosts(0, name, chosen(&all, key.clusters).into_iter().map(host)).inspect_err(|_| {
        tracing::warn!(namespace = &**namespace, name = &**name, "a list is too large and is not sent")
    })
}

pub(crate) fn build_and_keep(service: &Service, view: &ServiceView, key: &ListKey<'_>, now_ms: u64) -> DatedList {
    let bytes = build(service, view, key, "", now_ms);
    service.keep_list(view, key, &bytes);
    DatedList::new(bytes)
}

/// Builds the JSON text with the instances of a service. They are taken from `view`, a copy of the service at one
/// moment. `env` is a parameter of the client's request, which is repeated in the text.
pub(crate) fn build(service: &Service, view: &ServiceView, key: &ListKey<'_>, env: &str, now_ms: u64) -> Bytes {
    let all = with_further_entries(view.instances_for_clients());
    let listed = chosen(&all, key.clusters);
    if matches!(key.form, ListForm::Grpc | ListForm::V2 | ListForm::V3) {
        return build_service_info(service, view, key, &listed, now_ms);
    }
    let name = &service.key().name;
    let list = ListShape {
        service: name,
        grouped_names: key.form == ListForm::GroupedNames,
        cache_millis: key.cache_ms,
        last_ref_time_ms: service.sending_ms(view, now_ms) as i64,
        checksum: &service.checksum(view, || build_checksum(name, view, &view.instances())),
        clusters: key.clusters,
        env,
        metadata: &view.settings.metadata,
    };
    if listed.is_empty() {
        return list.empty().into();
    }
    let protected = is_protected(Protection::Nacos1, view, &listed);
    let enabled = listed.into_iter().filter(|(_, instance)| instance.enabled);
    let (healthy, unhealthy): (Vec<_>, Vec<_>) =
        enabled.partition(|(slot, instance)| instance.healthy || (protected && slot.is_protectable(&view.settings)));
    let unhealthy = unhealthy.into_iter().filter(|_| !key.healthy_only).map(|one| (host(one), false));
    list.full(unhealthy.chain(healthy.into_iter().map(|one| (host(one), true)))).into()
}

fn is_protected(rule: Protection, view: &ServiceView, listed: &[&Listed]) -> bool {
    rule.reached(&view.settings, listed.iter().map(|(_, instance)| instance)).is_some()
}

/// Builds the list of `all` instances in the form of Nacos 2.x or 3.x. A request for healthy instances only gets
/// those that are really healthy. All other requests also get the others, and if too few instances are healthy, all of
/// them are shown as healthy.
fn build_service_info(service: &Service, view: &ServiceView, key: &ListKey<'_>, all: &[&Listed], now_ms: u64) -> Bytes {
    let protected = !key.healthy_only && is_protected(Protection::Nacos2, view, all);
    let shown = all.iter().filter(|(_, instance)| instance.enabled && (instance.healthy || !key.healthy_only));
    let hosts = shown.map(|one| (host(one), one.1.healthy || protected));
    print_service_info(&service.key().name, key, protected, service.sending_ms(view, now_ms), hosts)
}

/// Returns the instances that a subscriber of Nacos 2.x or 3.x would call.
pub(crate) fn callable(view: &ServiceView) -> Vec<Listed> {
    let mut all = with_further_entries(view.instances_for_clients());
    let protected = is_protected(Protection::Nacos2, view, &chosen(&all, ""));
    all.retain(|(_, instance)| instance.enabled && (instance.healthy || protected) && instance.weight > 0.0);
    all
}

/// Prints the instances `hosts` of a service in the form of Nacos 2.x or 3.x.
fn print_service_info<'h>(
    service: &str,
    key: &ListKey<'_>,
    reach_protection_threshold: bool,
    last_ref_time_ms: u64,
    hosts: impl Iterator<Item = (Host<'h>, bool)>,
) -> Bytes {
    if key.form == ListForm::V3 {
        let mut out = Vec::new();
        write_hosts(service, hosts, &mut out);
        return out.into();
    }
    let info = ServiceInfo {
        service,
        grouped_name: key.form == ListForm::V2,
        clusters: key.clusters,
        cache_millis: key.cache_ms,
        last_ref_time_ms,
        reach_protection_threshold,
    };
    info.print(hosts).into()
}

/// Returns the list of a service that doesn't exist, in the form of Nacos 2.x or 3.x. It contains no instances.
pub fn unknown_service_info(service: &str, key: &ListKey<'_>, now_ms: u64) -> Bytes {
    print_service_info(service, key, false, now_ms, std::iter::empty())
}

/// A client may name the same cluster several times in one request. The instances of the cluster then occur in the
/// answer at most this many times.
const MAX_REPEATS: u8 = 2;

/// Returns the instances of the clusters that a client wants. `clusters` holds the names of the clusters, separated by
/// commas, and the instances come in the order of these names. An empty text stands for all clusters.
///
/// If a cluster is named twice, its instances are in the list twice, as in Nacos. Further repetitions are ignored.
/// Otherwise a short request could ask for an enormous answer.
pub(crate) fn chosen<'h>(all: &'h [Listed], clusters: &str) -> Vec<&'h Listed> {
    if clusters.is_empty() {
        return all.iter().collect();
    }
    let mut by_name: HashMap<&str, (u8, Vec<&Listed>)> = HashMap::new();
    for listed in all {
        by_name.entry(listed.0.cluster()).or_default().1.push(listed);
    }
    let mut chosen = Vec::new();
    for name in clusters.split(',') {
        if let Some((times, members)) = by_name.get_mut(name)
            && *times < MAX_REPEATS
        {
            *times += 1;
            chosen.extend_from_slice(members);
        }
    }
    chosen
}

/// Returns the checksum that the Nacos API shows for a service.
pub(crate) fn checksum_of(service: &Service) -> Arc<str> {
    let view = service.view();
    service.checksum(&view, || build_checksum(&service.key().name, &view, &view.instances()))
}

/// Computes the checksum of a service. It always includes all clusters of the service, even if a client asks for the
/// instances of only one cluster.
fn build_checksum(name: &str, view: &ServiceView, all: &[Listed]) -> String {
    let clusters: Vec<_> = view.clusters.iter().map(|(name, settings)| (&**name, &**settings)).collect();
    let hosts: Vec<_> = all.iter().map(host).collect();
    checksum(name, view.settings.protect_threshold, &clusters, &hosts)
}
