//! Prints the list of the instances of a service as JSON (`spec/instance-api.md` 5.6). Clients get it when they ask for
//! it. Subscribers also get it in a UDP datagram after each change.

use serde::Serialize;

use super::instance::{self, Host};
use super::json;
use super::metadata::MetadataJson;
use crate::model::{Metadata, plain_name};

/// Before a list of instances is printed as JSON, this many bytes of memory are reserved for each instance.
const USUAL_HOST_BYTES: usize = 320;
/// Before a list is printed as JSON, memory is reserved for at most this many instances. The buffer of a longer list
/// grows while it is written.
const MOST_RESERVED_HOSTS: usize = 16_384;

/// Everything that a list of instances contains besides the instances themselves.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) struct ListShape<'a> {
    /// The name of the service with its group (`group@@name`).
    pub service: &'a str,
    /// Whether this client expects service names that contain the group. Only newer Java clients do.
    pub grouped_names: bool,
    /// For how many ms a client may use this list of instances before it asks for a new one.
    pub cache_millis: u64,
    /// The field `lastRefTime` of the list, as Unix time in ms. Clients ignore a list that is older than the one they
    /// have.
    pub last_ref_time_ms: i64,
    /// The [checksum](super::checksum) of the whole service: 32 hex digits.
    pub checksum: &'a str,
    /// The clusters that the client asked for, separated by commas. This text is repeated in the answer.
    pub clusters: &'a str,
    /// The parameter `env` of the request. This text is repeated in the answer.
    pub env: &'a str,
    /// The metadata of the service.
    pub metadata: &'a Metadata,
}

/// The JSON fields of an instance list, in the order of Nacos. If the list is empty, the field `hosts` is printed here.
/// Otherwise `hosts` must be the first field, so [`ListShape::full`] prints it before this struct.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Members<'a> {
    dom: &'a str,
    name: &'a str,
    cache_millis: u64,
    last_ref_time: i64,
    checksum: &'a str,
    #[serde(rename = "useSpecifiedURL")]
    use_specified_url: bool,
    clusters: &'a str,
    env: &'a str,
    #[serde(skip_serializing_if = "Option::is_none")]
    hosts: Option<[(); 0]>,
    metadata: MetadataJson<'a>,
}

impl<'a> ListShape<'a> {
    /// Returns the service name in the form that this client expects.
    fn shown_name(&self) -> &'a str {
        if self.grouped_names { self.service } else { plain_name(self.service) }
    }

    fn members(&self, hosts: Option<[(); 0]>) -> Members<'a> {
        Members {
            dom: self.shown_name(),
            name: self.service,
            cache_millis: self.cache_millis,
            last_ref_time: self.last_ref_time_ms,
            checksum: self.checksum,
            use_specified_url: false,
            clusters: self.clusters,
            env: self.env,
            hosts,
            metadata: MetadataJson(self.metadata),
        }
    }

    /// Returns the list of a service's instances as JSON. `hosts` are the instances, each with the health that the
    /// client gets to see. Use [`ListShape::empty`] if the service has no instances in the requested clusters.
    pub(crate) fn full<'h>(&self, hosts: impl Iterator<Item = (Host<'h>, bool)>) -> Vec<u8> {
        let reserved = hosts.size_hint().0.min(MOST_RESERVED_HOSTS) * USUAL_HOST_BYTES;
        let mut out = Vec::with_capacity(reserved + 512);
        let name = self.shown_name();
        out.extend_from_slice(br#"{"hosts":["#);
        json::separated(hosts, &mut out, |(host, healthy), out| {
            instance::write_host(&host, self.service, name, healthy, out);
        });
        out.push(b']');
        // The instances have already been printed as the first field of the object. The next call prints the other
        // fields as an object of their own, so replace its opening brace with a comma.
        let brace = out.len();
        json::write(&self.members(None), &mut out);
        if let Some(brace) = out.get_mut(brace) {
            *brace = b',';
        }
        out
    }

    /// Returns an instance list without instances as JSON. Clients get it if the service has no instances in the
    /// clusters that they asked for.
    pub(crate) fn empty(&self) -> Vec<u8> {
        json::to_vec(&self.members(Some([])))
    }
}

/// Returns the answer to a client that asks for the instances of an unknown service. `service` is the name of the
/// service with its group.
pub(crate) fn unknown_service(service: &str, clusters: &str, cache_millis: u64) -> Vec<u8> {
    #[derive(Serialize)]
    #[serde(rename_all = "camelCase")]
    struct Unknown<'a> {
        name: &'a str,
        clusters: &'a str,
        cache_millis: u64,
        hosts: [(); 0],
    }
    json::to_vec(&Unknown { name: service, clusters, cache_millis, hosts: [] })
}

#[cfg(test)]
mod tests {
    use std::iter;

    use super::*;
    use crate::model::Instance;
    use crate::wire::tests::{json_text, written};

    const SUM: &str = "00e84167c3d7eb9a9f5be2db21d69fa4";

    fn shape(metadata: &Metadata) -> ListShape<'_> {
        ListShape {
            service: "DEFAULT_GROUP@@a",
            grouped_names: false,
            cache_millis: 3000,
            last_ref_time_ms: 1_700_000_000_000,
            checksum: SUM,
            clusters: "",
            env: "",
            metadata,
        }
    }

    #[test]
    fn a_list_with_hosts() {
        let instance = Instance::default();
        let host = Host { cluster: "DEFAULT", ip: "1.1.1.1", port: 80, ephemeral: true, instance: &instance };
        let none = Metadata::default();
        let h1 = written(|out| instance::write_host(&host, "DEFAULT_GROUP@@a", "a", false, out));
        let h2 = written(|out| instance::write_host(&host, "DEFAULT_GROUP@@a", "a", true, out));
        let tail = format!(
            concat!(
                r#""dom":"a","name":"DEFAULT_GROUP@@a","cacheMillis":3000,"lastRefTime":1700000000000,"#,
                r#""checksum":"{sum}","useSpecifiedURL":false,"clusters":"","env":"","metadata":{{}}}}"#
            ),
            sum = SUM
        );
        let two = shape(&none).full([(host, false), (host, true)].into_iter());
        assert_eq!(json_text(two), format!(r#"{{"hosts":[{h1},{h2}],{tail}"#));
        assert_eq!(json_text(shape(&none).full(iter::empty())), format!(r#"{{"hosts":[],{tail}"#));
    }

    #[test]
    fn an_empty_list_has_another_order() {
        let metadata = [("a", "b\"")].into_iter().collect();
        let shape = ListShape { clusters: "x,\"y", env: "e", cache_millis: 10000, ..shape(&metadata) };
        assert_eq!(
            json_text(shape.empty()),
            format!(
                concat!(
                    r#"{{"dom":"a","name":"DEFAULT_GROUP@@a","cacheMillis":10000,"lastRefTime":1700000000000,"#,
                    r#""checksum":"{sum}","useSpecifiedURL":false,"clusters":"x,\"y","env":"e","hosts":[],"#,
                    r#""metadata":{{"a":"b\""}}}}"#
                ),
                sum = SUM
            )
        );
    }

    #[test]
    fn modern_java_sees_grouped_names() {
        let (none, instance) = (Metadata::default(), Instance::default());
        let host = Host { cluster: "DEFAULT", ip: "1.1.1.1", port: 80, ephemeral: true, instance: &instance };
        let shape = ListShape { grouped_names: true, ..shape(&none) };
        let list = json_text(shape.full(iter::once((host, true))));
        assert!(list.contains(r#""dom":"DEFAULT_GROUP@@a","name":"DEFAULT_GROUP@@a""#), "{list}");
        assert!(list.contains(r#""serviceName":"DEFAULT_GROUP@@a","ephemeral""#), "{list}");
    }

    #[test]
    fn an_unknown_service() {
        assert_eq!(
            json_text(unknown_service("G@@none", "c1,c2", 3000)),
            r#"{"name":"G@@none","clusters":"c1,c2","cacheMillis":3000,"hosts":[]}"#
        );
    }
}
