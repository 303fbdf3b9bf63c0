//! Copies services with their clusters and instances.
//!
//! An ephemeral instance is stored as if its client had registered it with nacre just before a restart. So it waits for
//! the next heartbeat or for the return of its connected client, whose registration then changes nothing.
//! Nacos doesn't show what operators have set. For a connected client, it is what its first registration lacks, and the
//! node keeps that as an override.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use serde_json::{Value, json};

use super::clients::{self, Clients, Holder};
use super::report::Harvest;
use crate::client::reader::catalog::{self, Service, cluster_name};
use crate::client::reader::{Reader, member, text};
use crate::error::Result;
use crate::model::address::{canonical, with_port};
use crate::model::fact::{Stamp, Version};
use crate::model::kind::RowKind;
use crate::model::overrides::Entry;
use crate::model::parts::Parts;
use crate::model::plural::counted;
use crate::model::{ClusterKey, ClusterSettings, Instance, InstanceKey, Metadata, Row, ServiceKey, ServiceSettings};
use crate::registry::{check_cluster_name, check_storable_name};
use crate::store::tools::{nacos_cluster, nacos_service};
use crate::wire::datum::import_instance;

const KEPT: &str = "These instances of connected clients are disabled or have a weight. What an operator has set stays \
                    until their process ends";
const AT_RISK: &str = "An operator may have set these values. If so, set them again when the clients of these instances \
                       have registered with nacre";
const UNKNOWN_SELECTOR: &str = "These services have a selector that nacre doesn't know, and get none";
const RESTLESS: &str = "The instances of these services kept changing during the copy";
const MISCOUNTED: &str = "Nacos counts more instances in these services than it shows";

/// Copies the services of all namespaces. Ephemeral instances get the time `began_us`, so that everything that their
/// clients do from now on counts as later.
pub(super) fn copy(
    source: &Reader<'_>,
    created: &BTreeSet<String>,
    began_us: u64,
    harvest: &mut Harvest,
) -> Result<()> {
    let clients = clients::read(source, harvest)?;
    let namespaces = catalog::namespaces(source, &(created | &clients.namespaces) | &harvest.namespaces_in_use())?;
    let settled =
        source.settle("reading services", || catalog::list(source, &namespaces), |one| catalog::read(source, one))?;
    settled.restless.iter().for_each(|summary| harvest.remark(RESTLESS, &name_of(&summary.key())));
    let version = Version::new(Stamp { time_us: began_us, node: 0 });
    for (summary, found) in settled.items {
        let key = summary.key();
        let storable = check_storable_name(&key.name).map_err(|error| error.message().to_owned());
        match storable.and_then(|()| found.shown()) {
            Ok(service) => {
                if (service.instances.len() as u64) < summary.instance_count {
                    harvest.remark(MISCOUNTED, &name_of(&key));
                }
                for (cluster, why) in &service.refusals {
                    let name = format!("the instances of {cluster} in {}", name_of(&key));
                    harvest.leave_out(RowKind::Clusters, &name, why);
                }
                add_settings(harvest, &key, &service);
                add_instances(harvest, &key, &service.instances, &clients, version);
            }
            Err(why) => {
                let name = format!("{} with its {}", name_of(&key), counted(summary.instance_count, "instance"));
                harvest.leave_out(RowKind::Services, &name, &why);
            }
        }
    }
    Ok(())
}

pub(super) fn name_of(service: &ServiceKey) -> String {
    format!("{}/{}", service.namespace, service.name)
}

fn is_ephemeral(host: &Value) -> bool {
    member(host, &["ephemeral"]).as_bool().unwrap_or(true)
}

/// Adds the settings of a service and its clusters. As in nacre itself, a service that only exists through its
/// ephemeral instances has no row.
fn add_settings(harvest: &mut Harvest, key: &ServiceKey, service: &Service) {
    let mut is_stored = service.instances.is_empty() || !service.instances.iter().all(is_ephemeral);
    for cluster in &service.clusters {
        let name = format!("{} in {}", cluster_name(cluster), name_of(key));
        match cluster_settings(cluster) {
            Ok(settings) if settings == ClusterSettings::default() => {}
            Ok(settings) => {
                let key = ClusterKey { service: key.clone(), name: cluster_name(cluster).into() };
                is_stored |= harvest.add(&name, Row::Cluster(key, Some(Arc::new(settings))));
            }
            Err(why) => harvest.leave_out(RowKind::Clusters, &name, &why),
        }
    }
    match service_settings(harvest, key, &service.settings) {
        Ok(settings) if settings == ServiceSettings::default() && !is_stored => {}
        Ok(settings) => drop(harvest.add(&name_of(key), Row::Service(key.clone(), Some(Arc::new(settings))))),
        Err(why) => harvest.leave_out(RowKind::Services, &name_of(key), &why),
    }
}

fn service_settings(harvest: &mut Harvest, key: &ServiceKey, shown: &Value) -> Result<ServiceSettings, String> {
    let record = |selector: &Value| {
        let threshold = member(shown, &["protectThreshold"]).as_f64().unwrap_or_default();
        json!({"protectThreshold": threshold, "metadata": member(shown, &["metadata"]), "selector": selector})
    };
    nacos_service(&record(member(shown, &["selector"])).to_string()).or_else(|_| {
        let settings = nacos_service(&record(&Value::Null).to_string())?;
        harvest.remark(UNKNOWN_SELECTOR, &name_of(key));
        Ok(settings)
    })
}

fn cluster_settings(shown: &Value) -> Result<ClusterSettings, String> {
    check_cluster_name(cluster_name(shown)).map_err(|error| error.message().to_owned())?;
    let record = json!({
        "healthChecker": member(shown, &["healthChecker"]),
        // Nacos 1.4 also has the last of these members, but its value there is always 80.
        "defCkport": member(shown, &["defCkport", "healthyCheckPort", "defaultCheckPort"]),
        "useIPPort4Check": member(shown, &["useIPPort4Check", "useInstancePortForCheck"]),
        "metadata": member(shown, &["metadata"]),
    });
    nacos_cluster(&record.to_string())
}

fn add_instances(harvest: &mut Harvest, service: &ServiceKey, hosts: &[Value], clients: &Clients, version: Version) {
    let mut by_address: BTreeMap<InstanceKey, (InstanceKey, Vec<Instance>)> = BTreeMap::new();
    let name = |ip: &str, port| format!("{} in {}", with_port(ip, port), name_of(service));
    let kind = |ephemeral| if ephemeral { RowKind::EphemeralInstances } else { RowKind::PersistentInstances };
    for host in hosts {
        let read = import_instance(service, &host.to_string()).and_then(|(key, instance)| {
            check_cluster_name(&key.cluster).map_err(|error| error.message().to_owned())?;
            Ok((InstanceKey { ephemeral: is_ephemeral(host), ..key }, instance))
        });
        match read {
            Ok((key, instance)) => {
                let address = InstanceKey { ip: canonical(&key.ip).into(), ..key.clone() };
                by_address.entry(address).or_insert((key, Vec::new())).1.push(instance);
            }
            Err(why) => {
                let port = member(host, &["port"]).as_i64().unwrap_or_default() as i32;
                harvest.leave_out(kind(is_ephemeral(host)), &name(text(host, "ip"), port), &why);
            }
        }
    }
    for (key, entries) in by_address.into_values() {
        let holder = clients.holder(&key, entries.len());
        let (name, mut entries) = (name(&key.ip, key.port), entries.into_iter());
        let Some(mut instance) = entries.next() else { continue };
        match &holder {
            Some(holder) => instance = connected(&instance, entries, holder),
            None => {
                entries.for_each(|_| harvest.leave_out(kind(key.ephemeral), &name, &"Nacos has this address twice"))
            }
        }
        if key.ephemeral {
            instance.version = version;
            // A client that beats doesn't register again, so its metadata are safe.
            if let Some(values) = special_values(&instance, holder.is_none() && clients.are_unknown) {
                harvest.remark(if holder.is_some() { KEPT } else { AT_RISK }, &format_args!("{name}: {values}"));
            }
        }
        harvest.add(&name, Row::Instance(key, Some(Arc::new(instance))));
    }
}

/// Describes what differs from a plain instance, if anything does. Values of metadata may be secret, so it names keys.
fn special_values(instance: &Instance, with_metadata: bool) -> Option<String> {
    let metadata = instance.metadata.iter().flat_map(Metadata::iter).filter(|_| with_metadata);
    let keys: Vec<&str> = metadata.map(|(key, _)| key).collect();
    let values = [
        (!instance.enabled).then(|| "disabled".to_owned()),
        (instance.weight != Instance::default().weight).then(|| format!("weight {}", instance.weight)),
        (!keys.is_empty()).then(|| format!("metadata {}", keys.join(" "))),
    ];
    values.into_iter().flatten().reduce(|all, next| format!("{all}, {next}"))
}

/// Returns the instance of a connected client. A batch may have `further` entries for the same address.
fn connected(first: &Instance, further: impl Iterator<Item = Instance>, holder: &Holder) -> Instance {
    let entry = |instance: &Instance| Entry { app: holder.app.clone(), ..Entry::of(instance) };
    let further = further.map(|instance| entry(&instance)).collect();
    Parts { further, ..Parts::new(entry(first), holder.client.clone()) }.into_instance()
}
