//! Finds out which instances of a Nacos 2.x or 3.x belong to connected clients.
//!
//! The lists of instances don't say that, so this module asks what each client has registered. Nacos names a
//! connection by a time and an address. It also has a "client" for each instance that was registered over HTTP, whose
//! name ends in `#true`, or in `#false` if the instance is persistent.
//!
//! Of a batch, Nacos 2.2 only names the service. Its instances are those of that service that no other client has.

use std::collections::{BTreeSet, HashMap, HashSet};

use serde_json::Value;

use super::report::Harvest;
use crate::client::endpoint::encoded;
use crate::client::reader::{Found, Generation, Reader, member, text};
use crate::error::Result;
use crate::model::address::canonical;
use crate::model::lifetime::ConnectedClient;
use crate::model::return_time::{NO_NODE, return_ms};
use crate::model::{GROUP_SEPARATOR, InstanceKey, ServiceKey};

const NO_CLIENTS: &str = "This server doesn't say which clients use gRPC. All ephemeral instances wait as long as for a \
                          heartbeat, which may be too short for clients in Python and Rust";

/// The connected client of an instance.
#[derive(Clone)]
pub(super) struct Holder {
    pub(super) client: ConnectedClient,
    pub(super) app: Option<Box<str>>,
}

impl Holder {
    /// Returns the holder that Nacos describes by these `details`. Without any, it gets the longest time to return.
    fn of(details: &Value) -> Self {
        let app = Some(text(details, "appName")).filter(|app| !["", "-", "unknown"].contains(app)).map(Box::from);
        let return_ms = return_ms(text(details, "version"));
        // No node has seen the port open, so a closed port proves nothing and only the time counts.
        Self { client: ConnectedClient { node: NO_NODE, return_ms, is_reachable: false, registered: None }, app }
    }
}

/// What the clients of a server have registered.
#[derive(Default)]
pub(super) struct Clients {
    /// The keys have the canonical spelling of their address.
    holders: HashMap<InstanceKey, Holder>,
    /// For each service with batches whose addresses are not shown, a holder that fits all their clients.
    batches: HashMap<ServiceKey, Holder>,
    /// The names of the clients that use HTTP.
    beating: HashSet<String>,
    /// Whether the server may have connected clients, but doesn't list them.
    pub(super) are_unknown: bool,
    pub(super) namespaces: BTreeSet<String>,
}

impl Clients {
    /// Returns the connected client of an instance for which Nacos 2.x or 3.x lists this number of `entries`.
    pub(super) fn holder(&self, key: &InstanceKey, entries: usize) -> Option<Holder> {
        let address = InstanceKey { ip: canonical(&key.ip).into(), ..key.clone() };
        let beats = || self.beating.contains(&format!("{}:{}#true", key.ip, key.port));
        let in_batch = || self.batches.get(&key.service).filter(|_| key.ephemeral && (entries > 1 || !beats()));
        // A client that uses HTTP has only one entry.
        let unknown = || (self.are_unknown && key.ephemeral && entries > 1).then(|| Holder::of(&Value::Null));
        self.holders.get(&address).or_else(in_batch).cloned().or_else(unknown)
    }

    fn add_batch(&mut self, service: ServiceKey, holder: &Holder) {
        let shared = self.batches.entry(service).or_insert_with(|| holder.clone());
        shared.client.return_ms = shared.client.return_ms.max(holder.client.return_ms);
        shared.app.take_if(|app| Some(&*app) != holder.app.as_ref());
    }
}

pub(super) fn read(source: &Reader<'_>, harvest: &mut Harvest) -> Result<Clients> {
    let mut clients = Clients::default();
    let route = source.either("/v2/ns/client", "/v3/admin/ns/client");
    // nacre calls itself Nacos 1.4, but has connected clients.
    if source.generation == Generation::One && source.glance(&format!("{route}/list")).is_none() {
        return Ok(clients);
    }
    // Nacos has this route since 2.2.
    let Found::Here(Value::Array(ids)) = source.find(&format!("{route}/list"))? else {
        harvest.remark(NO_CLIENTS, &format_args!("Nacos {}", source.version));
        return Ok(Clients { are_unknown: true, ..clients });
    };
    clients.beating = ids.iter().filter_map(Value::as_str).filter(|id| !is_connection(id)).map(str::to_owned).collect();
    // Nacos 3 has no other way to the namespaces that nobody has created, so there all clients matter.
    let matters = |id: &&str| is_connection(id) || source.generation == Generation::Three;
    let ids: Vec<&str> = ids.iter().filter_map(Value::as_str).filter(matters).collect();
    for (published, holder) in source.each("reading clients", &ids, |id| read_one(source, route, id))? {
        for (service, one) in published.iter().filter_map(|one| Some((service_of(one)?, one))) {
            clients.namespaces.insert(service.namespace.to_string());
            let Some(holder) = &holder else { continue };
            match key_of(&service, one) {
                Some(key) => drop(clients.holders.insert(key, holder.clone())),
                None => clients.add_batch(service, holder),
            }
        }
    }
    Ok(clients)
}

fn is_connection(id: &str) -> bool {
    !id.contains('#')
}

/// Returns what a client has registered, and the client itself if it has a connection.
fn read_one(source: &Reader<'_>, route: &str, id: &str) -> Result<(Vec<Value>, Option<Holder>)> {
    let published = source.find(&format!("{route}/publish/list?clientId={}", encoded(id)))?.shown().unwrap_or_default();
    let published = published.as_array().cloned().unwrap_or_default();
    if published.is_empty() || !is_connection(id) {
        return Ok((published, None));
    }
    // In a cluster, only the member that has the connection knows these details. The others fail.
    let details = source.glance(&format!("{route}?clientId={}", encoded(id))).unwrap_or_default();
    Ok((published, Some(Holder::of(&details))))
}

fn service_of(published: &Value) -> Option<ServiceKey> {
    let name = [member(published, &["group", "groupName"]).as_str()?, text(published, "serviceName")];
    Some(ServiceKey::new(member(published, &["namespace", "namespaceId"]).as_str()?, &name.join(GROUP_SEPARATOR)))
}

fn key_of(service: &ServiceKey, published: &Value) -> Option<InstanceKey> {
    let instance = member(published, &["registeredInstance", "publisherInfo"]);
    Some(InstanceKey {
        service: service.clone(),
        cluster: member(instance, &["cluster", "clusterName"]).as_str()?.into(),
        ip: canonical(instance.get("ip")?.as_str()?).into(),
        port: instance.get("port")?.as_i64()?.try_into().ok()?,
        ephemeral: true,
    })
}
