//! Reads the services and instances of a server in the way of its version.
//!
//! The instances come from the catalog, because the lists for clients hide disabled instances and may call unhealthy
//! ones healthy.

use std::collections::BTreeSet;

use serde_json::Value;

use super::{Found, Generation, LARGE_PAGE, Listed, Reader, member, text};
use crate::client::endpoint::encoded;
use crate::error::Result;
use crate::model::{GROUP_SEPARATOR, ServiceKey};

/// A service as the list of its namespace shows it.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Summary {
    pub(crate) namespace: String,
    pub(crate) group: String,
    pub(crate) name: String,
    pub(crate) instance_count: u64,
}

impl Summary {
    pub(crate) fn key(&self) -> ServiceKey {
        ServiceKey::new(&self.namespace, &[&*self.group, &self.name].join(GROUP_SEPARATOR))
    }
}

/// What Nacos shows of a service.
pub(crate) struct Service {
    pub(crate) settings: Value,
    pub(crate) clusters: Vec<Value>,
    pub(crate) instances: Vec<Value>,
    /// The clusters whose instances Nacos doesn't show, each with the reason.
    pub(crate) refusals: Vec<(String, String)>,
}

/// Lists the public namespace and all that somebody has created.
pub(crate) fn created_namespaces(source: &Reader<'_>) -> Result<Vec<Value>> {
    source.array(source.either("/v1/console/namespaces", "/v3/admin/core/namespace/list"))
}

/// Adds to the known `namespaces` those that have services although nobody has created them. Nacos 3 doesn't name them.
pub(crate) fn namespaces(source: &Reader<'_>, mut namespaces: BTreeSet<String>) -> Result<BTreeSet<String>> {
    if source.generation != Generation::Three {
        let names = source.get("/v1/ns/service/names")?;
        let by_namespace = member(&names, &["services", "META-INF/services"]).as_object();
        namespaces.extend(by_namespace.into_iter().flat_map(|map| map.keys().cloned()));
    }
    // Nacos would take the empty id for that of the public namespace.
    namespaces.remove("");
    Ok(namespaces)
}

/// Lists the services of all groups in these namespaces.
pub(crate) fn list(source: &Reader<'_>, namespaces: &BTreeSet<String>) -> Result<Vec<Listed<Summary>>> {
    let (route, mut all) = (source.either("/v1/ns/catalog/services", "/v3/admin/ns/service/list"), Vec::new());
    for namespace in namespaces {
        all.extend(source.list(&format!("{route}?namespaceId={}", encoded(namespace)), LARGE_PAGE, |item| {
            let [group, name] = ["groupName", "name"].map(|name| text(&item, name).to_owned());
            let instance_count = member(&item, &["ipCount"]).as_u64().unwrap_or_default();
            Summary { namespace: namespace.clone(), group, name, instance_count }
        })?);
    }
    Ok(all)
}

/// Reads a service with its clusters and all their instances.
pub(crate) fn read(source: &Reader<'_>, summary: &Summary) -> Result<Found<Service>> {
    let [namespace, group, name] = [&summary.namespace, &summary.group, &summary.name].map(|part| encoded(part));
    let query = source.either(
        format!("namespaceId={namespace}&serviceName={}", encoded(&summary.key().name)),
        format!("namespaceId={namespace}&groupName={group}&serviceName={name}"),
    );
    let [details, hosts] = source.either(
        ["/v1/ns/catalog/service", "/v1/ns/catalog/instances"],
        ["/v3/admin/ns/service", "/v3/admin/ns/instance/list"],
    );
    source.find(&format!("{details}?{query}"))?.try_map(|shown| {
        let clusters: Vec<Value> = match member(&shown, &["clusters", "clusterMap"]) {
            Value::Object(by_name) => by_name.values().cloned().collect(),
            list => list.as_array().cloned().unwrap_or_default(),
        };
        let (mut instances, mut refusals) = (Vec::new(), Vec::new());
        for cluster in &clusters {
            let target = format!("{hosts}?{query}&clusterName={}", encoded(cluster_name(cluster)));
            match source.find_list(&target, LARGE_PAGE, |host| host)? {
                Found::Here(listed) => instances.extend(listed.into_iter().map(|(host, _)| host)),
                // A cluster goes with its last instance. If others are missing, the count of the service shows it.
                Found::Gone => {}
                Found::Refused(why) => refusals.push((cluster_name(cluster).to_owned(), why)),
            }
        }
        Ok(Service { settings: shown.get("service").unwrap_or(&shown).clone(), clusters, instances, refusals })
    })
}

pub(crate) fn cluster_name(cluster: &Value) -> &str {
    member(cluster, &["name", "clusterName"]).as_str().unwrap_or_default()
}
