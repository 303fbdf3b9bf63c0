//! Prints [clients](crate::model::client), subscribers and their numbers for the HTTP APIs of Nacos 2.x and 3.x
//! (`spec/config-service-2x.md` 6 and 7).

use serde::Serialize;
use serde_json::{Value, json};

use super::push::Subscriber;
use super::v2::Api;
use crate::model::client::{Client, ClientId};
use crate::model::{InstanceKey, ServiceKey};

/// Describes a client without its services.
pub(crate) fn summary(api: Api, id: &ClientId, client: &Client) -> impl Serialize {
    #[derive(Serialize)]
    #[serde(rename_all = "camelCase")]
    struct Summary {
        client_id: String,
        ephemeral: bool,
        last_updated_time: u64,
        client_type: &'static str,
        client_ip: String,
        client_port: Value,
        #[serde(flatten)]
        connection: Option<Value>,
    }
    let (client_ip, port) = id.address();
    let connection = || json!({"connectType": "GRPC", "appName": client.app, "version": client.agent});
    Summary {
        client_id: id.to_string(),
        ephemeral: id.is_ephemeral(),
        last_updated_time: client.updated_ms,
        client_type: if id.is_connection() { "connection" } else { "ipPort" },
        client_ip,
        client_port: if api == Api::V2 { port.to_string().into() } else { port.into() },
        connection: id.is_connection().then(connection),
    }
}

/// Describes an instance in the list of what a client has registered.
pub(crate) fn published(api: Api, id: &ClientId, key: &InstanceKey) -> Value {
    let service = &key.service;
    match api {
        Api::V2 => json!({
            "namespace": service.namespace, "group": service.group(), "serviceName": service.plain_name(),
            "registeredInstance": {"ip": key.ip, "port": key.port, "cluster": key.cluster},
        }),
        Api::V3 => used_service(service, Some(publisher(api, id, key)), None),
    }
}

/// Describes a service in the list of what a client has subscribed to.
pub(crate) fn subscribed(api: Api, id: &ClientId, client: &Client, service: &ServiceKey) -> Value {
    match api {
        Api::V2 => json!({
            "namespace": service.namespace, "group": service.group(), "serviceName": service.plain_name(),
            "subscriberInfo": {"app": client.app, "agent": client.agent, "addr": address(id)},
        }),
        Api::V3 => used_service(service, None, Some(subscriber(api, id, client))),
    }
}

fn used_service(service: &ServiceKey, publisher: Option<Value>, subscriber: Option<Value>) -> Value {
    json!({
        "namespaceId": service.namespace, "groupName": service.group(), "serviceName": service.plain_name(),
        "publisherInfo": publisher, "subscriberInfo": subscriber,
    })
}

/// Describes a client in the list of those that have registered instances of a service.
pub(crate) fn publisher(api: Api, id: &ClientId, key: &InstanceKey) -> Value {
    let cluster = if api == Api::V2 { "cluster" } else { "clusterName" };
    json!({"clientId": id.to_string(), "ip": key.ip, "port": key.port, cluster: key.cluster})
}

/// Describes a client in the list of those that have subscribed to a service.
pub(crate) fn subscriber(api: Api, id: &ClientId, client: &Client) -> Value {
    let (name, (ip, port)) = (id.to_string(), id.address());
    match api {
        Api::V2 => json!({"clientId": name, "ip": ip, "port": port}),
        Api::V3 => json!({"clientId": name, "appName": client.app, "agent": client.agent, "address": address(id)}),
    }
}

fn address(id: &ClientId) -> String {
    let (ip, port) = id.address();
    format!("{ip}:{port}")
}

/// Describes a subscriber on a page of `/v3/admin/ns/service/subscribers`.
pub(crate) fn subscription(service: &ServiceKey, one: &Subscriber) -> Value {
    json!({
        "namespaceId": service.namespace, "groupName": service.group(), "serviceName": service.plain_name(),
        "ip": one.ip, "port": one.port, "agent": one.agent, "appName": one.app,
        "address": format!("{}:{}", one.ip, one.port),
    })
}

/// The status of a node, with its figures if they were asked for.
#[derive(Serialize)]
pub(crate) struct Metrics {
    pub(crate) status: &'static str,
    #[serde(flatten)]
    pub(crate) counts: Option<Counts>,
    #[serde(flatten)]
    pub(crate) machine: Option<Machine>,
}

/// How many services, instances and clients the cluster has.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Counts {
    pub(crate) service_count: usize,
    pub(crate) instance_count: usize,
    /// The subscriptions on this node alone.
    pub(crate) subscribe_count: usize,
    pub(crate) client_count: usize,
    pub(crate) connection_based_client_count: usize,
    pub(crate) ephemeral_ip_port_client_count: usize,
    pub(crate) persistent_ip_port_client_count: usize,
    /// The clients that are [served here](Client::is_served_here).
    pub(crate) responsible_client_count: usize,
}

/// How busy the machine is. Only the API of Nacos 2.x shows this.
#[derive(Serialize)]
pub(crate) struct Machine {
    pub(crate) cpu: f32,
    pub(crate) load: f32,
    pub(crate) mem: f32,
}
