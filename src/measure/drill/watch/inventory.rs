//! Records which instances a server has before a restart, and finds out later which are missing or changed.
//!
//! The comments of the drill call this record the *notes*, and all services and instances of the server its *catalog*.

use std::collections::{BTreeMap, BTreeSet};

use serde::Serialize;
use serde_json::Value;

use crate::client::endpoint::encoded;
use crate::client::namespaces::Namespaces;
use crate::client::reader::catalog::{self, Summary};
use crate::client::reader::{Found, Generation, Reader, member, text};
use crate::error::{Error, Result};
use crate::measure::drill::flags::WatchFlags;
use crate::measure::loadgen::report::secrets::{HIDDEN, without_secrets};
use crate::model::address::{canonical, with_port};
use crate::model::secret::is_secret;
use crate::model::{DEFAULT_NAMESPACE, GROUP_SEPARATOR};

/// What is noted of one instance.
#[derive(PartialEq)]
struct Instance {
    healthy: bool,
    /// All that an operator can change, by its name in reports, such as `weight` or `metadata zone`.
    fields: BTreeMap<String, String>,
}

/// The instances of a service, by their names in reports.
type Instances = BTreeMap<String, Instance>;

/// The watched services with their instances at one moment. Each service has at least one instance.
#[derive(Default, PartialEq)]
pub(super) struct Inventory {
    services: Vec<(Summary, Instances)>,
}

/// One way in which an instance differs from the notes.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub(super) struct Change {
    pub(super) instance: String,
    pub(super) field: String,
    /// The value, or `None` for a key that the metadata don't have.
    pub(super) before: Option<String>,
    pub(super) after: Option<String>,
}

/// How the list of one service differs from the notes.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Difference {
    /// The instances that are not listed, or that were healthy and are unhealthy now. Consumers call neither.
    pub(super) missing: Vec<String>,
    pub(super) changes: Vec<Change>,
}

/// The services that differ from the notes, by their position in [`Inventory::services`].
pub(super) type Differences = BTreeMap<usize, Difference>;

impl Inventory {
    /// Reads all services that the user wants to watch. It is an error if none of them has an instance.
    pub(super) fn take(source: &Reader<'_>, watch: &WatchFlags) -> Result<Self> {
        let namespaces = match watch.only_namespace.as_deref() {
            Some("") => BTreeSet::from([DEFAULT_NAMESPACE.to_owned()]),
            Some(text) => {
                let is_id = || Ok(all_namespaces(source)?.contains(text));
                BTreeSet::from([Namespaces::ask(&source.client).id_of(text, is_id)?])
            }
            None => all_namespaces(source)?,
        };
        let mut summaries: Vec<Summary> = catalog::list(source, &namespaces)?.into_iter().map(|(one, _)| one).collect();
        summaries.retain(|summary| watch.only_group.as_ref().is_none_or(|group| *group == summary.group));
        summaries.sort();
        let instances = source.each("", &summaries, |summary| read(source, summary))?;
        let services: Vec<_> = summaries.into_iter().zip(instances).filter(|(_, found)| !found.is_empty()).collect();
        if services.is_empty() {
            let namespace =
                watch.only_namespace.as_ref().map_or("any namespace".into(), |id| format!("namespace {id}"));
            let group = watch.only_group.as_ref().map_or(String::new(), |name| format!("group {name} of "));
            return Err(Error::Unavailable(format!(
                "there is nothing to watch, because no instance is registered in {group}{namespace} at {}",
                source.client.place()
            )));
        }
        Ok(Self { services })
    }

    pub(super) fn instance_count(&self) -> usize {
        self.services.iter().map(|(_, instances)| instances.len()).sum()
    }

    /// Returns each service with the number of its instances.
    pub(super) fn services(&self) -> impl Iterator<Item = (&Summary, usize)> {
        self.services.iter().map(|(summary, instances)| (summary, instances.len()))
    }

    /// Reads the noted services again. Instances that have been added since don't count.
    pub(super) fn compare(&self, source: &Reader<'_>) -> Result<Differences> {
        let all = source.each("", &self.services, |(summary, noted)| Ok(difference(noted, &read(source, summary)?)))?;
        Ok(all.into_iter().enumerate().filter(|(_, one)| *one != Difference::default()).collect())
    }
}

/// Returns the ids of all namespaces that may have services, whether somebody has created them or not.
fn all_namespaces(source: &Reader<'_>) -> Result<BTreeSet<String>> {
    let mut ids = BTreeSet::from([DEFAULT_NAMESPACE.to_owned()]);
    let created = catalog::created_namespaces(source)?;
    ids.extend(created.iter().map(|namespace| text(namespace, "namespace").to_owned()));
    if source.generation == Generation::Three {
        // In Nacos 3, only the registrations of the clients lead to the namespaces that nobody has created.
        let clients = source.array("/v3/admin/ns/client/list")?;
        let published = source.each("", &clients, |id| {
            let id = encoded(id.as_str().unwrap_or_default());
            Ok(source.find(&format!("/v3/admin/ns/client/publish/list?clientId={id}"))?.shown().unwrap_or_default())
        })?;
        let registrations = published.iter().filter_map(Value::as_array).flatten();
        ids.extend(registrations.filter_map(|one| member(one, &["namespace", "namespaceId"]).as_str()).map(Into::into));
    }
    catalog::namespaces(source, ids)
}

/// Reads the instances of a service. A service that the server doesn't know has none.
fn read(source: &Reader<'_>, summary: &Summary) -> Result<Instances> {
    match catalog::read(source, summary)? {
        Found::Here(service) => Ok(service.instances.iter().map(|host| (name_of(host), noted(host))).collect()),
        Found::Gone => Ok(Instances::new()),
        Found::Refused(why) => {
            let Summary { namespace, group, name, .. } = summary;
            Err(Error::Unavailable(format!("{namespace}/{group}{GROUP_SEPARATOR}{name} can't be read: {why}")))
        }
    }
}

/// Returns the address of an instance, with its cluster unless that is the default.
fn name_of(host: &Value) -> String {
    let port = member(host, &["port"]).as_i64().unwrap_or_default() as i32;
    let address = with_port(&canonical(text(host, "ip")), port).to_string();
    match text(host, "clusterName") {
        "" | "DEFAULT" => address,
        cluster => format!("{address} in cluster {cluster}"),
    }
}

fn noted(host: &Value) -> Instance {
    let shown = |value: &Value| value.as_str().map_or_else(|| value.to_string(), str::to_owned);
    let mut fields = BTreeMap::from(["weight", "enabled"].map(|name| (name.to_owned(), shown(member(host, &[name])))));
    let metadata = member(host, &["metadata"]).as_object().into_iter().flatten();
    fields.extend(metadata.map(|(key, value)| (format!("metadata {key}"), shown(value))));
    Instance { healthy: member(host, &["healthy"]).as_bool().unwrap_or(true), fields }
}

fn difference(noted: &Instances, now: &Instances) -> Difference {
    let mut difference = Difference::default();
    for (name, before) in noted {
        let after = now.get(name);
        if after.is_none_or(|after| before.healthy && !after.healthy) {
            difference.missing.push(name.clone());
        }
        let Some(after) = after else { continue };
        for field in before.fields.keys().chain(after.fields.keys()).collect::<BTreeSet<_>>() {
            let values = [before, after].map(|instance| instance.fields.get(field));
            if matches!(values, [before, after] if before != after) {
                let hide = |value: &String| if is_secret(field) { HIDDEN.to_owned() } else { without_secrets(value) };
                let [before, after] = values.map(|value| value.map(hide));
                difference.changes.push(Change { instance: name.clone(), field: field.clone(), before, after });
            }
        }
    }
    difference
}
