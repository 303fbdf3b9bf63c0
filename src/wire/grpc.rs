//! Reads and prints the JSON messages of Nacos' gRPC protocol (`spec/grpc.md` 3 to 6).
//!
//! Every message has a type, such as `InstanceRequest`, which is sent beside the JSON. Clients are strict about
//! answers: some of them fail if a field is missing or `null`. They are careless about requests, so these are read as
//! leniently as everywhere else (see the module `lenient`).

pub(crate) mod configuration;
pub(crate) mod head;
pub(crate) mod watch;

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::lenient::{self, or_default};
use super::{json, metadata};
use crate::model::{DEFAULT_CLUSTER, DEFAULT_GROUP, DEFAULT_NAMESPACE, GROUP_SEPARATOR, Metadata, ServiceKey};

/// The code for success in the field `resultCode`.
const SUCCESS: u16 = 200;
/// The `resultCode` of a failure that keeps the usual type of its answer.
const FAILED: u16 = 500;

/// The content of a message from a client: a request, or the answer to a request of this node. This struct has the
/// fields of all types of messages. A field that is missing in a message has its default value.
#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(crate) struct Request {
    /// The id of the request. The answer repeats it.
    #[serde(deserialize_with = "or_default")]
    pub request_id: String,
    #[serde(deserialize_with = "or_default")]
    namespace: String,
    #[serde(deserialize_with = "or_default")]
    group_name: String,
    #[serde(deserialize_with = "or_default")]
    service_name: String,
    /// What an `InstanceRequest` wants, such as `registerInstance`.
    #[serde(rename = "type", deserialize_with = "or_default")]
    pub action: String,
    /// The instance of an `InstanceRequest`.
    pub instance: Option<InstanceRecord>,
    /// The instances of a `BatchInstanceRequest`.
    pub instances: Option<Vec<InstanceRecord>>,
    #[serde(deserialize_with = "or_default")]
    cluster: String,
    #[serde(deserialize_with = "or_default")]
    clusters: String,
    /// Whether a query is about healthy instances only. The Python client calls this field `healthOnly`.
    #[serde(alias = "healthOnly", deserialize_with = "or_default")]
    pub healthy_only: bool,
    /// Whether the client wants to subscribe (`true`) or to end its subscription (`false`).
    #[serde(deserialize_with = "or_default")]
    pub subscribe: bool,
    /// The page of a list of services. The first page is 1.
    #[serde(deserialize_with = "or_default")]
    pub page_no: i32,
    /// The number of services on each page.
    #[serde(deserialize_with = "or_default")]
    pub page_size: i32,
    /// The name and version of the client, such as `Nacos-Java-Client:v2.5.1`. Only the first message on a stream has
    /// it.
    #[serde(deserialize_with = "or_default")]
    pub client_version: String,
    /// Properties of the client, such as the name of its application. Only the first message on a stream has them.
    #[serde(deserialize_with = "metadata::read")]
    pub labels: Option<Metadata>,
    /// The abilities that the client has. If the field is present, the client waits for those of the server.
    pub ability_table: Option<serde::de::IgnoredAny>,
    /// Says whether the client has carried out a request of this node. Only the answer to such a request has this
    /// field.
    #[serde(deserialize_with = "or_default")]
    result_code: i32,
}

/// An instance in a request.
#[derive(Debug, Clone, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(crate) struct InstanceRecord {
    /// The IP address or host name of the instance.
    #[serde(deserialize_with = "or_default")]
    pub ip: String,
    /// The port of the instance.
    #[serde(deserialize_with = "or_default")]
    pub port: i32,
    /// The weight for load balancing.
    #[serde(deserialize_with = "one_if_null")]
    pub weight: f64,
    /// Whether the instance is healthy.
    #[serde(deserialize_with = "lenient::or_true")]
    pub healthy: bool,
    /// Whether other clients get to see the instance.
    #[serde(deserialize_with = "lenient::or_true")]
    pub enabled: bool,
    #[serde(deserialize_with = "or_default")]
    cluster_name: String,
    /// The id that the client has chosen, or an empty text.
    #[serde(deserialize_with = "or_default")]
    pub(crate) instance_id: String,
    #[serde(deserialize_with = "metadata::read")]
    metadata: Option<Metadata>,
}

impl Default for InstanceRecord {
    fn default() -> Self {
        let (ip, cluster_name, instance_id) = Default::default();
        Self { ip, port: 0, weight: 1.0, healthy: true, enabled: true, cluster_name, instance_id, metadata: None }
    }
}

fn one_if_null<'de, D: serde::Deserializer<'de>>(source: D) -> Result<f64, D::Error> {
    Ok(lenient::Lenient::<f64>::deserialize(source)?.0.unwrap_or(1.0))
}

/// Returns a name without blanks at its ends, as the HTTP API reads it, or `default` if nothing is left.
fn name_or<'n>(name: &'n str, default: &'n str) -> &'n str {
    if let [b'!'..=b'~', .., b'!'..=b'~'] = name.as_bytes() {
        return name;
    }
    Some(name.trim_matches(|c| c <= ' ')).filter(|name| !name.trim().is_empty()).unwrap_or(default)
}

impl InstanceRecord {
    /// Returns the name of the cluster that the instance belongs to.
    pub(crate) fn cluster(&self) -> &str {
        if self.cluster_name.is_empty() { DEFAULT_CLUSTER } else { &self.cluster_name }
    }

    /// Takes the metadata out of this record. An instance without metadata has an empty map.
    pub(crate) fn take_metadata(&mut self) -> Metadata {
        self.metadata.take().unwrap_or_default()
    }
}

impl Request {
    /// Reads a request. Returns `None` if the text is not a JSON object or if a field has the wrong type.
    pub(crate) fn read(text: &[u8]) -> Option<Self> {
        lenient::object(std::str::from_utf8(text).ok()?)
    }

    /// Returns the namespace that the request is about.
    pub(crate) fn namespace(&self) -> &str {
        name_or(&self.namespace, DEFAULT_NAMESPACE)
    }

    /// Returns the group that the request is about.
    pub(crate) fn group(&self) -> &str {
        name_or(&self.group_name, DEFAULT_GROUP)
    }

    /// Returns the name of the service without its group. It is empty if the request names none.
    pub(crate) fn plain_service_name(&self) -> &str {
        name_or(&self.service_name, "")
    }

    /// Returns the key of the service that the request is about.
    pub(crate) fn service(&self) -> ServiceKey {
        ServiceKey::new(self.namespace(), &[self.group(), GROUP_SEPARATOR, self.plain_service_name()].concat())
    }

    /// Returns the names of the clusters whose instances the client wants, separated by commas. Empty for all clusters.
    pub(crate) fn wanted_clusters(&self) -> &str {
        // A query calls this field `cluster`, and a subscription calls it `clusters`.
        if self.clusters.is_empty() { &self.cluster } else { &self.clusters }
    }

    /// Whether this message is an answer that reports a success.
    pub(crate) fn is_success(&self) -> bool {
        self.result_code == i32::from(SUCCESS)
    }
}

/// The fields that every answer has, followed by those of its type.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Answer<'a, T> {
    result_code: u16,
    error_code: u16,
    success: bool,
    request_id: &'a str,
    #[serde(flatten)]
    fields: T,
}

/// Returns an answer that reports a success. `fields` are those that only this type of answer has.
pub(crate) fn success<T: Serialize>(request_id: &str, fields: T) -> Vec<u8> {
    json::to_vec(&Answer { result_code: SUCCESS, error_code: 0, success: true, request_id, fields })
}

/// Returns an answer without further fields that reports a success.
pub(crate) fn done(request_id: &str) -> Vec<u8> {
    success(request_id, BTreeMap::<&str, &str>::new())
}

/// Returns an answer that reports an error.
pub(crate) fn failure(request_id: &str, result_code: u16, error_code: u16, message: &str) -> Vec<u8> {
    let fields = json::Fields([("message", message)]);
    json::to_vec(&Answer { result_code, error_code, success: false, request_id, fields })
}

/// Returns an error as an answer of the type `kind`. As in Nacos, it has those fields of the type that are never null.
/// The Rust client can't read it otherwise.
pub(crate) fn typed_failure(kind: &str, request_id: &str, error_code: u16, message: &str) -> Vec<u8> {
    let mut fields = BTreeMap::from([("message", Value::from(message))]);
    match kind {
        "ConfigQueryResponse" => fields.extend([("lastModified", 0.into()), ("beta", false.into())]),
        "ConfigChangeBatchListenResponse" => fields.extend([("changedConfigs", Value::Array(Vec::new()))]),
        "ServiceListResponse" => fields.extend([("count", 0.into())]),
        _ => {}
    }
    json::to_vec(&Answer { result_code: FAILED, error_code, success: false, request_id, fields })
}

/// Returns an answer with the instances of a service. `service_info` is the list that
/// [`service_info`](super::service_info) has printed.
pub(crate) fn with_service_info(request_id: &str, service_info: &[u8]) -> Vec<u8> {
    // Every query gets such an answer, and serde would look for escapes in the names of its fields each time.
    let mut answer = Vec::with_capacity(128 + request_id.len() + service_info.len());
    answer.extend_from_slice(br#"{"resultCode":200,"errorCode":0,"success":true,"requestId":"#);
    json::string(request_id, &mut answer);
    answer.extend_from_slice(br#","message":"success"}"#);
    append_service_info(answer, service_info)
}

/// Returns the message that tells a subscriber of the instances that a service has now.
pub(crate) fn notification(request_id: &str, service_info: &[u8]) -> Vec<u8> {
    append_service_info(server_request(request_id, "naming", BTreeMap::<&str, &str>::new()), service_info)
}

/// Appends the field `serviceInfo` to a JSON object. The list is JSON already, so it is copied as it is.
fn append_service_info(mut object: Vec<u8>, service_info: &[u8]) -> Vec<u8> {
    object.pop();
    object.reserve(service_info.len() + 20);
    object.extend_from_slice(br#","serviceInfo":"#);
    object.extend_from_slice(service_info);
    object.push(b'}');
    object
}

/// Returns a request of the server to a client. `module` is the part of the protocol that the request belongs to, such
/// as `internal` or `naming`. `fields` are those that only this type of request has.
pub(crate) fn server_request<T: Serialize>(request_id: &str, module: &str, fields: T) -> Vec<u8> {
    #[derive(Serialize)]
    #[serde(rename_all = "camelCase")]
    struct ServerRequest<'a, T> {
        request_id: &'a str,
        headers: BTreeMap<&'a str, &'a str>,
        module: &'a str,
        #[serde(flatten)]
        fields: T,
    }
    json::to_vec(&ServerRequest { request_id, headers: BTreeMap::new(), module, fields })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::wire::tests::text;

    #[test]
    fn the_registration_of_a_real_client_is_read() {
        let sent = r#"{"headers":{},"namespace":"public","serviceName":"svc","groupName":"G","type":"registerInstance",
            "instance":{"ip":"10.0.0.1","port":8080,"weight":1.0,"healthy":true,"enabled":true,"ephemeral":true,
            "clusterName":"c1","metadata":{"zone":"a"},"instanceHeartBeatInterval":5000,"ipDeleteTimeout":30000},
            "module":"naming"}"#;
        let request = Request::read(sent.as_bytes()).unwrap();
        assert_eq!((request.service(), &*request.action), (ServiceKey::new("public", "G@@svc"), "registerInstance"));
        let mut instance = request.instance.unwrap();
        assert_eq!((&*instance.ip, instance.port, instance.cluster()), ("10.0.0.1", 8080, "c1"));
        assert_eq!(instance.take_metadata(), [("zone", "a")].into_iter().collect());
    }

    #[test]
    fn null_stands_for_a_missing_field() {
        let sent = r#"{"requestId":null,"namespace":"","groupName":null,"serviceName":"s","labels":null,"clusters":null,
            "instance":{"ip":"a","port":"80","weight":null,"healthy":null,"metadata":null,"instanceId":null}}"#;
        let request = Request::read(sent.as_bytes()).unwrap();
        assert_eq!((&*request.request_id, request.wanted_clusters()), ("", ""));
        assert_eq!(request.service(), ServiceKey::new("public", "DEFAULT_GROUP@@s"));
        let mut instance = request.instance.unwrap();
        assert_eq!((instance.port, instance.weight, instance.healthy, instance.cluster()), (80, 1.0, true, "DEFAULT"));
        assert!(instance.take_metadata().is_empty());
        for garbage in ["", "null", "[]", "{", r#"{"pageNo":"x"}"#] {
            assert!(Request::read(garbage.as_bytes()).is_none(), "{garbage}");
        }
    }

    #[test]
    fn messages_to_clients_have_all_fields() {
        assert_eq!(text(done("7")), r#"{"resultCode":200,"errorCode":0,"success":true,"requestId":"7"}"#);
        assert_eq!(
            text(failure("7", 500, 301, "Connection is unregistered.")),
            concat!(
                r#"{"resultCode":500,"errorCode":301,"success":false,"requestId":"7","#,
                r#""message":"Connection is unregistered."}"#
            )
        );
        assert_eq!(
            text(with_service_info("", b"{}")),
            r#"{"resultCode":200,"errorCode":0,"success":true,"requestId":"","message":"success","serviceInfo":{}}"#
        );
        assert_eq!(
            text(notification("17", b"{}")),
            r#"{"requestId":"17","headers":{},"module":"naming","serviceInfo":{}}"#
        );
    }
}
