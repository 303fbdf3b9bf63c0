//! Finds out which instances of a Nacos 2.x or 3.x belong to connected clients.
//!
//! The lists of instances don't say that, so this module asks what each client has registered. Nacos names a
//! connection by a time and an address. It also has a "client" for each instance that was registered over HTTP, whose
//! name ends in `#true`, or in `#false` if the instance is persistent.

use std::collections::{BTreeSet, HashMap};

use serde_json::Value;

use super::report::Harvest;
use super::source::{Found, Generation, Source, member, text};
use crate::error::Result;
use crate::model::address::canonical;
use crate::model::lifetime::ConnectedClient;
use crate::model::return_time::{NO_NODE, return_ms};
use crate::model::{GROUP_SEPARATOR, InstanceKey, ServiceKey};
use crate::tools::client::encoded;

const NO_CLIENTS: &str = "This server doesn't say which clients use gRPC. All ephemeral instances wait as long as for a \
                          heartbeat, which may be too short for clients in Python and Rust";

/// The connected client of an instance.
#[derive(Clone)]
pub(super) struct Holder {
    pub(super) client: ConnectedClient,
    pub(super) app: Option<Box<str>>,
}

/// What the clients of a server have registered.
#[derive(Default)]
pub(super) struct Clients {
    /// The keys have the canonical spelling of their address.
    pub(super) holders: HashMap<InstanceKey, Holder>,
    pub(super) namespaces: BTreeSet<String>,
}

pub(super) fn read(source: &Source<'_>, harvest: &mut Harvest) -> Result<Clients> {
    let mut clients = Clients::default();
    if source.generation == Generation::One {
        return Ok(clients);
    }
    let route = source.either("/v2/ns/client", "/v3/admin/ns/client");
    // Nacos has this route since 2.2.
    let Found::Here(Value::Array(ids)) = source.find(&format!("{route}/list"))? else {
        harvest.remark(NO_CLIENTS, &format_args!("Nacos {}", source.version));
        return Ok(clients);
    };
    // Nacos 3 has no other way to the namespaces that nobody has created, so there all clients matter.
    let matters = |id: &&str| is_connection(id) || source.generation == Generation::Three;
    let ids: Vec<&str> = ids.iter().filter_map(Value::as_str).filter(matters).collect();
    for (keys, holder) in source.each("reading clients", &ids, |id| read_one(source, route, id))? {
        clients.namespaces.extend(keys.iter().map(|key| key.service.namespace.to_string()));
        clients.holders.extend(keys.into_iter().filter_map(|key| Some((key, holder.clone()?))));
    }
    Ok(clients)
}

fn is_connection(id: &str) -> bool {
    !id.contains('#')
}

/// Returns the instances of a client, and the client itself if it has a connection.
fn read_one(source: &Source<'_>, route: &str, id: &str) -> Result<(Vec<InstanceKey>, Option<Holder>)> {
    let published = source.find(&format!("{route}/publish/list?clientId={}", encoded(id)))?.shown().unwrap_or_default();
    let keys: Vec<InstanceKey> = published.as_array().into_iter().flatten().filter_map(key_of).collect();
    if keys.is_empty() || !is_connection(id) {
        return Ok((keys, None));
    }
    // In a cluster, only the member that has the connection knows these details. The others fail.
    let details = source.glance(&format!("{route}?clientId={}", encoded(id))).unwrap_or_default();
    let app = Some(text(&details, "appName")).filter(|app| !["", "-", "unknown"].contains(app)).map(Box::from);
    // No node has seen the port open, so a closed port proves nothing and only the time counts.
    let client = ConnectedClient {
        node: NO_NODE,
        return_ms: return_ms(text(&details, "version")),
        is_reachable: false,
        registered: None,
    };
    Ok((keys, Some(Holder { client, app })))
}

fn key_of(published: &Value) -> Option<InstanceKey> {
    let instance = member(published, &["registeredInstance", "publisherInfo"]);
    let name = [member(published, &["group", "groupName"]).as_str()?, text(published, "serviceName")];
    let namespace = member(published, &["namespace", "namespaceId"]).as_str()?;
    Some(InstanceKey {
        service: ServiceKey::new(namespace, &name.join(GROUP_SEPARATOR)),
        cluster: member(instance, &["cluster", "clusterName"]).as_str()?.into(),
        ip: canonical(text(instance, "ip")).into(),
        port: instance.get("port")?.as_i64()?.try_into().ok()?,
        ephemeral: true,
    })
}
