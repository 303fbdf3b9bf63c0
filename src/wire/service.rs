//! Prints the answers to requests about services (`spec/service-api.md` 2). This module also prints and reads the
//! status reports, in which nodes send each other the checksums of their services (`spec/service-api.md` 2.9 and
//! `spec/members.md` 6).

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::checker::{CheckerJson, ClusterMetadataJson};
use super::json::{self, Array, Object};
use super::lenient::{self, Lenient};
use super::metadata::MetadataJson;
use super::selector::{NewerSelectorJson, SelectorJson};
use crate::error::{Error, Result};
use crate::model::{ClusterSettings, DEFAULT_NAMESPACE, ServiceKey, ServiceSettings};

/// Returns the answer to a query for one service as JSON. `clusters` are pairs of a cluster's name and its settings.
pub(crate) fn detail<'a>(
    key: &ServiceKey,
    settings: &ServiceSettings,
    clusters: impl IntoIterator<Item = (&'a str, &'a ClusterSettings), IntoIter: Clone>,
) -> Vec<u8> {
    detail_with(key, settings, SelectorJson(&settings.selector), clusters)
}

/// Like [`detail`], with the selector in the form of Nacos 2.
pub(crate) fn detail_like_2(
    key: &ServiceKey,
    settings: &ServiceSettings,
    clusters: Vec<(&str, &ClusterSettings)>,
) -> Vec<u8> {
    detail_with(key, settings, NewerSelectorJson::of(&settings.selector), clusters)
}

fn detail_with<'a>(
    key: &ServiceKey,
    settings: &ServiceSettings,
    selector: impl Serialize,
    clusters: impl IntoIterator<Item = (&'a str, &'a ClusterSettings), IntoIter: Clone>,
) -> Vec<u8> {
    #[derive(Serialize)]
    #[serde(rename_all = "camelCase")]
    struct Service<'a, S, C> {
        name: &'a str,
        namespace_id: &'a str,
        protect_threshold: f32,
        metadata: MetadataJson<'a>,
        selector: S,
        group_name: &'a str,
        clusters: C,
    }
    #[derive(Serialize)]
    #[serde(rename_all = "camelCase")]
    struct Cluster<'a> {
        name: &'a str,
        health_checker: CheckerJson<'a>,
        metadata: ClusterMetadataJson<'a>,
    }
    let clusters = clusters.into_iter().map(|(name, settings)| Cluster {
        name,
        health_checker: CheckerJson::shown(&settings.checker),
        metadata: ClusterMetadataJson(settings),
    });
    json::to_vec(&Service {
        name: key.plain_name(),
        namespace_id: &key.namespace,
        protect_threshold: settings.protect_threshold,
        metadata: MetadataJson(&settings.metadata),
        selector,
        group_name: key.group(),
        clusters: Array(clusters),
    })
}

/// Returns one page of service names as JSON. `count` is the number of services on all pages.
pub(crate) fn names<T: Serialize>(page: impl IntoIterator<Item = T, IntoIter: Clone>, count: usize) -> Vec<u8> {
    json::table("doms", Array(page.into_iter()), Some(count))
}

/// Returns the names of services in all namespaces as JSON, without their groups. The answer also contains the number
/// of namespaces.
pub(crate) fn names_by_namespace(namespaces: &[(impl Serialize, impl Serialize)]) -> Vec<u8> {
    let services = Object(namespaces.iter().map(|(namespace, names)| (namespace, names)));
    json::table("services", services, Some(namespaces.len()))
}

/// Names of services with their groups, and the [checksum](super::checksum) of each service.
pub(crate) type ServiceSums = Vec<(Arc<str>, Arc<str>)>;

/// Appends a status report to `out`. In this message, the node `sender` tells other nodes the checksums of its services
/// in `namespace`. The services of a node are those whose heartbeats it receives.
///
/// The report is a JSON object that contains another JSON object as a text. Nacos applies URL decoding to the whole
/// body, although the sender didn't encode it. Therefore, `%` and `+` are written as JSON escapes, which URL decoding
/// doesn't change.
pub(crate) fn write_report(sender: &str, namespace: &str, sums: &[(Arc<str>, Arc<str>)], out: &mut Vec<u8>) {
    #[derive(Serialize)]
    struct Report<'a> {
        #[serde(rename = "clientIP")]
        sender: &'a str,
        statuses: Cow<'a, str>,
    }
    #[derive(Serialize)]
    #[serde(rename_all = "camelCase")]
    struct Statuses<'a, S> {
        namespace_id: &'a str,
        #[serde(rename = "serviceName2Checksum")]
        sums: S,
    }
    let sums = Object(sums.iter().map(|(name, sum)| (name, sum)));
    let statuses = json::to_vec(&Statuses { namespace_id: namespace, sums });
    let report = json::to_vec(&Report { sender, statuses: String::from_utf8_lossy(&statuses) });
    let report = String::from_utf8_lossy(&report).replace('%', r"\u0025").replace('+', r"\u002B");
    out.extend_from_slice(report.as_bytes());
}

/// A message in which another node sends the checksums of its services in one namespace. This node compares them with
/// the checksums of its own copies of the services.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct StatusReport {
    /// JSON with the namespace and the checksums of its services. The method [`sums`](StatusReport::sums) reads it.
    pub statuses: String,
    /// The address of the node that has sent the checksums.
    pub sender: String,
}

impl StatusReport {
    /// Reads a report in which another node sends the checksums of its services. `text` is the body of the HTTP request
    /// after URL decoding.
    pub(crate) fn parse(text: &str) -> Result<Self> {
        #[derive(Deserialize)]
        struct Report {
            statuses: Lenient<String>,
            #[serde(rename = "clientIP")]
            sender: Lenient<String>,
        }
        let unreadable =
            || Error::Refused("a report must be a JSON object with the members statuses and clientIP".into());
        let Report { statuses, sender } = lenient::object(text).ok_or_else(unreadable)?;
        let statuses = statuses.0.unwrap_or_else(|| "null".to_owned());
        Ok(Self { statuses, sender: sender.0.unwrap_or_default() })
    }

    /// Reads the field `statuses`, and returns the namespace and the checksum of each service. Services without a
    /// checksum are left out. If the JSON is unreadable, the result is `None`.
    pub(crate) fn sums(&self) -> Option<(Arc<str>, ServiceSums)> {
        #[derive(Deserialize)]
        #[serde(default, rename_all = "camelCase")]
        #[derive(Default)]
        struct Statuses<'a> {
            namespace_id: Lenient<String>,
            #[serde(rename = "serviceName2Checksum", borrow)]
            sums: BTreeMap<String, Lenient<Cow<'a, str>>>,
        }
        let Statuses { namespace_id, sums } = lenient::object(&self.statuses)?;
        let namespace = namespace_id.0.map_or(DEFAULT_NAMESPACE.into(), Arc::from);
        Some((namespace, sums.into_iter().filter_map(|(name, sum)| Some((name.into(), sum.0?.into()))).collect()))
    }

    /// Returns whether the field `statuses` is the JSON value `null`. Then the report contains no checksums.
    pub(crate) fn is_null(&self) -> bool {
        lenient::is_null(&self.statuses)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::{HealthChecker, Selector};
    use crate::wire::tests::{text, written};

    #[test]
    fn a_service_shows_its_settings_and_clusters_but_no_password() {
        let settings = ServiceSettings {
            protect_threshold: 0.35,
            metadata: [("a", "b\"")].into_iter().collect(),
            selector: Selector::Label { expression: String::new(), labels: Vec::new() },
        };
        let checker = HealthChecker::Mysql { user: None, pwd: Some("secret".into()), cmd: None };
        let clusters = ClusterSettings { checker, ..ClusterSettings::default() };
        let shown = text(detail(&ServiceKey::new("n", "G@@s"), &settings, [("C1", &clusters)]));
        assert_eq!(
            shown,
            concat!(
                r#"{"name":"s","namespaceId":"n","protectThreshold":0.35,"metadata":{"a":"b\""},"#,
                r#""selector":{"type":"label","expression":"","labels":[]},"groupName":"G","clusters":["#,
                r#"{"name":"C1","healthChecker":{"type":"MYSQL","pwd":"******"},"metadata":{}}]}"#
            )
        );
    }

    #[test]
    fn lists_of_names() {
        assert_eq!(text(names(["a", "\""], 5)), r#"{"doms":["a","\""],"count":5}"#);
        let all = [("public", vec!["a", "b"]), ("dev", vec![])];
        assert_eq!(text(names_by_namespace(&all)), r#"{"services":{"public":["a","b"],"dev":[]},"count":2}"#);
        assert_eq!(text(names_by_namespace(&[] as &[(&str, Vec<&str>)])), r#"{"services":{},"count":0}"#);
    }

    fn report(sender: &str, namespace: &str, sums: &[(Arc<str>, Arc<str>)]) -> String {
        written(|out| write_report(sender, namespace, sums, out))
    }

    #[test]
    fn a_report_is_that_of_a_real_node() {
        let sums = [(Arc::from("DEFAULT_GROUP@@capb-2"), Arc::from("3b93"))];
        let captured = concat!(
            r#"{"clientIP":"127.0.0.1:18311","statuses":"{\"namespaceId\":\"public\","#,
            r#"\"serviceName2Checksum\":{\"DEFAULT_GROUP@@capb-2\":\"3b93\"}}"}"#
        );
        assert_eq!(report("127.0.0.1:18311", "public", &sums), captured);
        let read = StatusReport::parse(captured).unwrap();
        assert_eq!((read.sender.as_str(), read.sums()), ("127.0.0.1:18311", Some(("public".into(), sums.to_vec()))));
        assert_eq!(
            report("a", "n", &[]),
            r#"{"clientIP":"a","statuses":"{\"namespaceId\":\"n\",\"serviceName2Checksum\":{}}"}"#
        );
    }

    #[test]
    fn url_decoding_changes_nothing_in_a_report() {
        let sums = [(Arc::from("G@@s%20\"\\"), Arc::from("+1"))];
        let body = report("h+%41:1", "a+b %2B é", &sums);
        assert!(!body.contains(['%', '+']), "{body}");
        let read = StatusReport::parse(&body).unwrap();
        assert_eq!((read.sender.as_str(), read.sums()), ("h+%41:1", Some(("a+b %2B é".into(), sums.to_vec()))));
    }

    #[test]
    fn statuses_of_a_report() {
        let sums = |statuses: &str| StatusReport { statuses: statuses.into(), sender: String::new() }.sums();
        let one = |namespace: &str| Some((Arc::from(namespace), vec![(Arc::from("s"), Arc::from("1"))]));
        assert_eq!(sums(r#"{"serviceName2Checksum":{"s":1,"t":null}}"#), one("public"));
        assert_eq!(sums(r#"{"serviceName2Checksum":{"s":"1"},"more":[],"namespaceId":"n"}"#), one("n"));
        assert_eq!(sums("{}"), Some(("public".into(), Vec::new())));
        for wrong in ["", "null", "[]", r#"{"serviceName2Checksum":[]}"#, r#"{"serviceName2Checksum":{"s":{}}}"#] {
            assert_eq!(sums(wrong), None, "{wrong}");
        }
    }

    #[test]
    fn reports_need_both_members() {
        let report = StatusReport::parse(r#"{"statuses":"{}","clientIP":"1.1.1.1:8848","x":[]}"#).unwrap();
        assert_eq!((report.statuses.as_str(), report.sender.as_str()), ("{}", "1.1.1.1:8848"));
        assert!(!report.is_null());
        for null in [r#"{"statuses":null,"clientIP":""}"#, r#"{"statuses":"null","clientIP":""}"#] {
            assert!(StatusReport::parse(null).unwrap().is_null(), "{null}");
        }
        for wrong in ["", "x", "[]", "{}", r#"{"statuses":"{}"}"#, r#"{"clientIP":"x"}"#] {
            assert!(matches!(StatusReport::parse(wrong), Err(Error::Refused(_))), "{wrong}");
        }
    }
}
