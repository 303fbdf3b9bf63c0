//! Defines the services and instances that a test tool such as `nacre load` registers, and creates the requests about
//! them. Together, these services and instances are the *fleet* of the tool.
//!
//! Instances are numbered from 0. Instance `n` belongs to service `n % services`, so consecutive instances belong to
//! different services. The requests have the same parameters as those of the Java client 1.4.2 (`spec/clients.md` 3.1).

use std::fmt::Write as _;
use std::net::Ipv4Addr;
use std::time::Duration;

use serde::Serialize;
use serde_json::{Value, json};

use super::client::{Request, encoded};
use crate::grpc::payload::Payload;

/// The port of every instance. Instances only differ in their IP addresses.
const PORT: u16 = 8080;
/// Maximum number of instances. Each instance has its own IP address `10.a.b.c`, and there are 2^24 such addresses.
pub(crate) const MAX_INSTANCES: u32 = 1 << 24;
/// The time between two heartbeats of an instance, unless its metadata sets another interval.
const DEFAULT_BEAT_INTERVAL: Duration = Duration::from_secs(5);
/// Placeholders in the prepared body of a heartbeat. They stand for the address of the instance and the number of its
/// service. They are the characters U+0001 and U+0002 after JSON encoding and URL encoding.
const ENCODED_IP: &str = "%5Cu0001";
const ENCODED_SERVICE: &str = "%5Cu0002";

/// The types of requests that `nacre load`, `nacre drill` and `nacre bench` send about instances.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum RequestKind {
    /// Register an instance.
    Register,
    /// Deregister an instance.
    Deregister,
    /// Send a heartbeat that contains all data of the instance. A server that doesn't know the instance registers it.
    BeatFull,
    /// Send a heartbeat that only names the instance.
    BeatLight,
    /// List the instances of a service.
    List,
}

impl RequestKind {
    /// The name of the request type in reports.
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Register => "register",
            Self::Deregister => "deregister",
            Self::BeatFull => "beat-full",
            Self::BeatLight => "beat-light",
            Self::List => "list",
        }
    }
}

/// The services and instances that a test tool such as `nacre load` registers on the tested server.
#[derive(Debug, Clone)]
pub(crate) struct Fleet {
    /// Number of services, at least 1.
    pub services: u32,
    /// Number of instances in all services together, at most [`MAX_INSTANCES`].
    pub instances: u32,
    /// Service names are `PREFIX-00000`, `PREFIX-00001` and so on.
    prefix: String,
    /// The JSON text of a gRPC request up to the end of the prefix in the service name.
    grpc_start: String,
    /// The namespace and the group of all services, as gRPC requests contain them. The fields below are for HTTP.
    scope: (String, String),
    /// The group of all services, encoded for a URL query.
    group: String,
    /// The beginning of the query of every request. It ends in the middle of the service name: the number of the
    /// service has to be appended.
    service_query: String,
    /// The metadata that all instances have in common, encoded for a URL query.
    metadata: String,
    /// The body of a heartbeat that contains all data of an instance. Placeholders stand for the address of the
    /// instance and the number of its service.
    beat: String,
}

impl Fleet {
    /// Describes the services and instances without registering them. The instances send a heartbeat every
    /// `beat_interval`. With `None` they never send one; instead, their metadata asks the server to keep them for a
    /// day.
    pub(crate) fn new(
        services: u32,
        instances: u32,
        prefix: &str,
        (namespace, group): (&str, &str),
        beat_interval: Option<Duration>,
    ) -> Self {
        let interval_ms = beat_interval.unwrap_or(DEFAULT_BEAT_INTERVAL).as_millis() as u64;
        let metadata = match beat_interval {
            None => json!({"preserved.heart.beat.timeout": "86400000", "preserved.ip.delete.timeout": "86400000"}),
            Some(DEFAULT_BEAT_INTERVAL) => json!({}),
            Some(_) => json!({"preserved.heart.beat.interval": interval_ms.to_string()}),
        };
        let beat = json!({
            "cluster": "DEFAULT", "ip": "\u{1}", "metadata": metadata, "period": interval_ms, "port": PORT,
            "scheduled": false, "serviceName": format!("{group}@@{prefix}-\u{2}"), "stopped": false, "weight": 1.0,
        });
        let service = encoded(&format!("{group}@@{prefix}-"));
        let mut grpc_start = format!(
            r#"{{"headers":{{}},"module":"naming","namespace":{},"groupName":{},"serviceName":{}"#,
            json!(namespace),
            json!(group),
            json!(prefix)
        );
        // The closing quote goes, because each request appends the number of its service.
        grpc_start.pop();
        Self {
            services,
            instances,
            prefix: prefix.to_owned(),
            grpc_start,
            scope: (namespace.to_owned(), group.to_owned()),
            group: encoded(group),
            service_query: format!("app=unknown&namespaceId={}&serviceName={service}", encoded(namespace)),
            metadata: encoded(&metadata.to_string()),
            beat: format!("beat={}&", encoded(&beat.to_string())),
        }
    }

    /// Returns the name of a service without its group.
    pub(crate) fn service_name(&self, service: u32) -> String {
        format!("{}-{service:05}", self.prefix)
    }

    /// Reads the number at the end of a service name, such as 12 in `PREFIX-00012` or `GROUP@@PREFIX-00012`. Returns
    /// `None` if the name has another prefix.
    pub(crate) fn service_number(&self, name: &str) -> Option<u32> {
        let name = name.split_once("@@").map_or(name, |(_, name)| name);
        name.strip_prefix(&self.prefix)?.strip_prefix('-')?.parse().ok()
    }

    /// Returns the numbers of all instances of a service. For example, with 3 services, service 1 has the instances 1,
    /// 4, 7 and so on.
    pub(crate) fn instances_of(&self, service: u32) -> impl ExactSizeIterator<Item = u32> + use<> {
        (service..self.instances).step_by(self.services.max(1) as usize)
    }

    /// Returns the number that identifies the instance with this address. Returns `None` if `service` has no such
    /// instance.
    pub(crate) fn instance_at(&self, service: u32, ip: &str, port: u32) -> Option<u32> {
        let instance = u32::from(ip.parse::<Ipv4Addr>().ok()?).checked_sub(u32::from(address(0)))?;
        let known = port == u32::from(PORT) && instance < self.instances && instance % self.services.max(1) == service;
        known.then_some(instance)
    }

    /// Writes a request of type `kind` into `request`. `number` identifies the instance that the request is about. For
    /// a list request, `number` identifies the service.
    pub(crate) fn write_request(&self, kind: RequestKind, number: u32, request: &mut Request) {
        let service = if kind == RequestKind::List { number } else { number % self.services.max(1) };
        let ip = address(number);
        let (method, path) = match kind {
            RequestKind::Register => ("POST", "/v1/ns/instance"),
            RequestKind::Deregister => ("DELETE", "/v1/ns/instance"),
            RequestKind::BeatFull | RequestKind::BeatLight => ("PUT", "/v1/ns/instance/beat"),
            RequestKind::List => ("GET", "/v1/ns/instance/list"),
        };
        request.method = method;
        request.body.clear();
        let target = &mut request.target;
        target.clear();
        // Writing to a string never fails.
        let _ = write!(target, "{path}?{}{service:05}", self.service_query);
        let _ = match kind {
            RequestKind::List => target.write_str("&clusters=&udpPort=0&clientIP=127.0.0.1&healthyOnly=false"),
            _ => write!(target, "&clusterName=DEFAULT&ip={ip}&port={PORT}"),
        };
        let _ = match kind {
            RequestKind::Register => write!(
                target,
                "&groupName={}&weight=1.0&enable=true&healthy=true&ephemeral=true&metadata={}",
                self.group, self.metadata
            ),
            RequestKind::Deregister => target.write_str("&ephemeral=true"),
            RequestKind::BeatFull => {
                let beat = self.beat.replace(ENCODED_IP, &ip.to_string());
                request.body.write_str(&beat.replace(ENCODED_SERVICE, &format!("{service:05}")))
            }
            RequestKind::BeatLight | RequestKind::List => Ok(()),
        };
    }

    /// Returns the content of a gRPC request about a service. `fields` are those that only this type of request has.
    pub(crate) fn grpc_service_request(&self, service: u32, fields: Value) -> Value {
        let ((namespace, group), name) = (&self.scope, self.service_name(service));
        let mut request = json!({
            "headers": {}, "module": "naming", "namespace": namespace, "groupName": group, "serviceName": name,
        });
        if let (Value::Object(request), Value::Object(fields)) = (&mut request, fields) {
            request.extend(fields);
        }
        request
    }

    /// Returns the type and the JSON text of a gRPC request, as the Java client 2.5 sends it.
    pub(crate) fn grpc_payload(&self, kind: RequestKind, number: u32) -> Payload {
        let (name, json) = self.grpc_text(kind, number);
        Payload::new(name, json.into_bytes())
    }

    /// Returns the type and the content of a gRPC request, as the Java client 2.5 sends it. The parameters are those of
    /// [`Fleet::write_request`]. Instead of heartbeats, clients send requests that only test the connection.
    pub(crate) fn grpc_text(&self, kind: RequestKind, number: u32) -> (&'static str, String) {
        /// All instances have these fields.
        const FIELDS: &str = concat!(
            r#""weight":1.0,"healthy":true,"enabled":true,"ephemeral":true,"clusterName":"DEFAULT","metadata":{},"#,
            r#""instanceHeartBeatInterval":5000,"instanceHeartBeatTimeOut":15000,"ipDeleteTimeout":30000"#,
        );
        let change = match kind {
            RequestKind::Register => "registerInstance",
            RequestKind::Deregister => "deregisterInstance",
            RequestKind::BeatFull | RequestKind::BeatLight => return ("HealthCheckRequest", "{}".into()),
            RequestKind::List => {
                let fields = json!({"cluster": "", "healthyOnly": false, "udpPort": 0});
                return ("ServiceQueryRequest", self.grpc_service_request(number, fields).to_string());
            }
        };
        let (start, service, ip) = (&self.grpc_start, number % self.services.max(1), address(number));
        let json =
            format!(r#"{start}-{service:05}","type":"{change}","instance":{{"ip":"{ip}","port":{PORT},{FIELDS}}}}}"#);
        ("InstanceRequest", json)
    }
}

/// Returns the IP address of an instance.
pub(crate) fn address(instance: u32) -> Ipv4Addr {
    Ipv4Addr::from((10 << 24) | (instance & (MAX_INSTANCES - 1)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::measure::loadgen::client::{Server, Session};

    #[test]
    fn instances_are_found_by_service_and_address() {
        let fleet = Fleet::new(3, 7, "a b\"", ("public", "G:1"), None);
        let request: serde_json::Value = serde_json::from_str(&fleet.grpc_text(RequestKind::Register, 4).1).unwrap();
        assert_eq!([&request["serviceName"], &request["instance"]["ip"]], ["a b\"-00001", "10.0.0.4"]);
        assert_eq!(fleet.instances_of(1).collect::<Vec<_>>(), [1, 4]);
        assert_eq!(fleet.instance_at(1, "10.0.0.4", 8080), Some(4));
        for (service, ip, port) in [
            (2, "10.0.0.4", 8080),
            (1, "11.0.0.4", 8080),
            (1, "9.0.0.4", 8080),
            (1, "10.0.0.4", 1),
            (1, "10.0.0.7", 8080),
        ] {
            assert_eq!(fleet.instance_at(service, ip, port), None, "{service} {ip} {port}");
        }
        assert_eq!(fleet.service_name(2), "a b\"-00002");
        assert_eq!(fleet.service_number("G:1@@a b\"-00002"), Some(2));
        assert_eq!(fleet.service_number("other-00002"), None);
    }

    #[test]
    fn requests_are_those_of_the_java_client() {
        let fleet = Fleet::new(3, 7, "a b\"", ("public", "G:1"), Some(Duration::from_millis(700)));
        let mut request = Request::default();
        fleet.write_request(RequestKind::BeatFull, 4, &mut request);
        let (session, mut bytes) = (Session::anonymous(Server::parse("127.0.0.1:1", false).unwrap()), Vec::new());
        session.write(&request, "", &mut bytes);
        let text = String::from_utf8(bytes).unwrap();
        let (head, body) = text.split_once("\r\n\r\n").unwrap();
        assert!(head.starts_with(
            "PUT /nacos/v1/ns/instance/beat?app=unknown&namespaceId=public&serviceName=G%3A1%40%40a+b%22-00001\
             &clusterName=DEFAULT&ip=10.0.0.4&port=8080 HTTP/1.1\r\nHost: 127.0.0.1:1\r\n"
        ));
        assert!(head.ends_with(&format!("Content-Length: {}", body.len())));
        let form: Vec<_> = form_urlencoded::parse(body.as_bytes()).collect();
        let beat: Value = serde_json::from_str(&form[0].1).unwrap();
        assert_eq!(beat["serviceName"], "G:1@@a b\"-00001");
        assert_eq!((&beat["ip"], &beat["period"]), (&"10.0.0.4".into(), &700.into()));
        assert_eq!(beat["metadata"]["preserved.heart.beat.interval"], "700");

        fleet.write_request(RequestKind::List, 2, &mut request);
        assert!(request.target.starts_with("/v1/ns/instance/list?app=unknown&namespaceId=public&serviceName=G%3A1%40"));
        assert!(request.target.contains("-00002&clusters=") && request.body.is_empty());
    }
}
