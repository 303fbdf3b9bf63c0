use std::sync::Arc;

use proptest::prelude::*;

use super::*;
use crate::error::Error;
use crate::model::lifetime::Lifetime;
use crate::model::{Instance, InstanceKey, MAX_ROW_BYTES, Metadata};
use crate::wire::tests::{any_damage, damaged, written};

/// A message of a real Nacos node, recorded for section 3 of `spec/distro.md`.
const CAPTURED: &str = concat!(
    r##"{"com.alibaba.nacos.naming.iplist.ephemeral.public##DEFAULT_GROUP@@capb-2":"##,
    r##"{"key":"com.alibaba.nacos.naming.iplist.ephemeral.public##DEFAULT_GROUP@@capb-2","##,
    r##""value":{"instanceList":["##,
    r##"{"instanceId":"10.1.0.1#8080#DEFAULT#DEFAULT_GROUP@@capb-2","ip":"10.1.0.1","port":8080,"weight":2.5,"##,
    r##""healthy":true,"enabled":true,"ephemeral":true,"clusterName":"DEFAULT","##,
    r##""serviceName":"DEFAULT_GROUP@@capb-2","metadata":{"app":"ä b&c","zone":"z1"},"lastBeat":1795302036228,"##,
    r##""marked":false,"app":"DEFAULT","instanceHeartBeatInterval":5000,"instanceHeartBeatTimeOut":15000,"##,
    r##""ipDeleteTimeout":30000},"##,
    r##"{"instanceId":"10.1.0.2#8081#c2#DEFAULT_GROUP@@capb-2","ip":"10.1.0.2","port":8081,"weight":1.0,"##,
    r##""healthy":true,"enabled":false,"ephemeral":true,"clusterName":"c2","##,
    r##""serviceName":"DEFAULT_GROUP@@capb-2","metadata":{},"lastBeat":1795302035201,"marked":false,"##,
    r##""app":"DEFAULT","instanceHeartBeatInterval":5000,"instanceIdGenerator":"simple","##,
    r##""instanceHeartBeatTimeOut":15000,"ipDeleteTimeout":30000}]},"##,
    r##""timestamp":1}}"##
);

fn service() -> ServiceKey {
    ServiceKey::new("public", "G@@s")
}

fn listed(ip: &str, cluster: &str, instance: Instance) -> Listed {
    let key = InstanceKey { service: service(), cluster: cluster.into(), ip: ip.into(), port: 80, ephemeral: true };
    Listed { key, instance: Arc::new(instance), last_beat_ms: 7 }
}

fn text(data: &[Datum]) -> String {
    written(|out| write(data, out))
}

/// Returns a message with one list that contains the given instances.
fn list(instances: &str) -> String {
    format!(r##"{{"{}":{{"value":{{"instanceList":[{instances}]}}}}}}"##, key(&service()))
}

fn one(instance: &str) -> Listed {
    let mut data = parse(list(instance).as_bytes()).unwrap();
    data.pop().unwrap().instances.pop().unwrap()
}

fn fault(body: &str) -> String {
    match parse(body.as_bytes()) {
        Err(Error::Input(text)) => text,
        other => panic!("{body}: {other:?}"),
    }
}

#[test]
fn keys() {
    let service = ServiceKey::new("public", "DEFAULT_GROUP@@capb-2");
    let text = "com.alibaba.nacos.naming.iplist.ephemeral.public##DEFAULT_GROUP@@capb-2";
    assert_eq!(key(&service), text);
    assert_eq!(service_of(text), Some(service.clone()));
    assert_eq!(service_of(&format!("{text}##more")), Some(service));
    let nameless = service_of("com.alibaba.nacos.naming.iplist.ephemeral.##");
    assert_eq!(nameless, Some(ServiceKey::new("", "")));
    for other in [
        "",
        "com.alibaba.nacos.naming.iplist.ephemeral.public",
        "com.alibaba.nacos.naming.iplist.public##DEFAULT_GROUP@@capb-2",
        "com.alibaba.nacos.naming.domains.meta.public##DEFAULT_GROUP@@capb-2",
        "com.alibaba.nacos.naming.domains.meta.00-00---000-NACOS_SWITCH_DOMAIN-000---00-00",
    ] {
        assert_eq!(service_of(other), None, "{other}");
    }
}

#[test]
fn what_a_real_node_sent_is_read_and_written_alike() {
    let data = parse(CAPTURED.as_bytes()).unwrap();
    assert_eq!(data.len(), 1);
    assert_eq!(data[0].service, ServiceKey::new("public", "DEFAULT_GROUP@@capb-2"));
    let [first, second] = &data[0].instances[..] else { panic!("{data:?}") };
    assert_eq!((&*first.key.ip, first.key.port, &*first.key.cluster), ("10.1.0.1", 8080, "DEFAULT"));
    assert_eq!(first.last_beat_ms, 1795302036228);
    let metadata: Metadata = [("zone", "z1"), ("app", "ä b&c")].into_iter().collect();
    assert_eq!(*first.instance, Instance { weight: 2.5, metadata: Some(metadata), ..Instance::default() });
    assert_eq!(*second.instance, Instance { enabled: false, ..Instance::default() });
    assert_eq!(text(&data), CAPTURED);
}

#[test]
fn the_smallest_instance() {
    let small = one(r#"{"ip":"5.5.5.5","port":5}"#);
    assert_eq!((&*small.key.ip, small.key.port, &*small.key.cluster), ("5.5.5.5", 5, "DEFAULT"));
    assert_eq!((&*small.instance, small.last_beat_ms), (&Instance::default(), 0));
}

#[test]
fn members_are_read_tolerantly() {
    let metadata = |text: &str| one(&format!(r#"{{"ip":"a","metadata":{text}}}"#)).instance.metadata.clone();
    assert_eq!(metadata("null"), None);
    let expected: Metadata = [("a", "1"), ("t", "true"), ("f", "1.5")].into_iter().collect();
    assert_eq!(metadata(r#"{"a":1,"t":true,"n":null,"f":1.5}"#), Some(expected));
    for (weight, expected) in [
        ("1", 1.0),
        ("20000", 10_000.0),
        ("1e999", 10_000.0),
        ("0.001", 0.01),
        ("0", 0.0),
        ("-1", 0.0),
        ("\"2.5\"", 2.5),
        ("null", 1.0),
    ] {
        assert_eq!(one(&format!(r#"{{"ip":"a","weight":{weight}}}"#)).instance.weight, expected, "{weight}");
    }
    let odd = one(
        r#"{"ip":"a","port":"8","healthy":"false","enabled":0,"marked":true,"clusterName":"","serviceName":"other",
            "instanceId":"a#8#DEFAULT#G@@s","app":null,"tenant":"t","lastBeat":-5,"ephemeral":null,"new":{"x":[1]}}"#,
    );
    assert_eq!((odd.key.port, &*odd.key.cluster, odd.last_beat_ms), (8, "DEFAULT", 0));
    let lifetime = Lifetime::Unlimited;
    assert_eq!(*odd.instance, Instance { healthy: false, enabled: false, lifetime, ..Instance::default() });
    assert_eq!(one(r#"{"ip":"a","instanceId":"17","app":"shop"}"#).instance.id.as_deref(), Some("17"));
    assert_eq!(one(r##"{"ip":"a\"","port":8,"instanceId":"a\"#8#DEFAULT#G@@s"}"##).instance.id, None);
}

#[test]
fn what_is_not_ephemeral_is_skipped() {
    let body = format!(
        r#"{{"com.alibaba.nacos.naming.iplist.public##G@@s":{{"value":null}},{}"#,
        &list(r#"{"ip":"a","ephemeral":false},{"ip":"b"}"#)[1..]
    );
    let data = parse(body.as_bytes()).unwrap();
    assert_eq!((data.len(), data[0].instances.len()), (1, 1));
    assert_eq!(&*data[0].instances[0].key.ip, "b");
    assert_eq!(parse(b"{}"), Ok(Vec::new()));
    assert_eq!(parse(list("").as_bytes()).unwrap()[0].instances, []);
}

#[test]
fn what_would_poison_a_store_is_refused() {
    let key = key(&service());
    for (body, part) in [
        (list("null"), "null"),
        (list(r#"{"port":5}"#), "no ip"),
        (list(r#"{"ip":" "}"#), "no ip"),
        (list(r#"{"ip":"a","port":2147483648}"#), "2147483648"),
        (list(r#"{"ip":"a","weight":"NaN"}"#), "NaN"),
        (list(r#"{"ip":"a","healthy":"maybe"}"#), "maybe"),
        (list(r#"{"ip":"a","metadata":{"a":{}}}"#), "object"),
        (list(&format!(r#"{{"ip":"{}"}}"#, "a".repeat(MAX_ROW_BYTES))), "can be stored"),
        (format!(r#"{{"{key}":null}}"#), "null"),
        (format!(r#"{{"{key}":{{}}}}"#), "`value`"),
        (format!(r#"{{"{key}":{{"value":null}}}}"#), "null"),
        (format!(r#"{{"{key}":{{"value":{{}}}}}}"#), "`instanceList`"),
        (format!(r#"{{"{key}":{{"value":{{"instanceList":null}}}}}}"#), "null"),
        (format!("{} more", list("")), "trailing"),
        ("[]".into(), "invalid type"),
        (String::new(), "EOF"),
    ] {
        let text = fault(&body);
        assert!(text.contains(part), "{text} of {}", &body[..body.len().min(200)]);
    }
}

#[test]
fn names_of_clusters_are_kept_once() {
    let body = list(r#"{"ip":"a","clusterName":"x"},{"ip":"b"},{"ip":"c","clusterName":"x"},{"ip":"d"}"#);
    let listed = parse(body.as_bytes()).unwrap().pop().unwrap().instances;
    assert!(Arc::ptr_eq(&listed[0].key.cluster, &listed[2].key.cluster));
    assert!(Arc::ptr_eq(&listed[1].key.cluster, &listed[3].key.cluster));
    assert!(Arc::ptr_eq(&listed[0].key.service.name, &listed[3].key.service.name));
}

fn any_listed() -> impl Strategy<Value = Listed> {
    let texts = || prop::option::of("[a-z\"\\\\é😀,#]{1,6}");
    let pairs = prop::option::of(prop::collection::btree_map(any::<String>(), any::<String>(), 0..3));
    let place = ("[a-z0-9.:\"]{1,9}", "[a-zA-Z-]{1,3}", any::<i32>(), 0..1_u64 << 53);
    let rest = (prop_oneof![Just(0.0), 0.01..=10_000.0], any::<[bool; 3]>(), pairs, texts(), texts());
    (place, rest).prop_map(
        |((ip, cluster, port, last_beat_ms), (weight, [healthy, enabled, marked], metadata, id, app))| {
            let metadata = metadata.map(|pairs| pairs.into_iter().collect());
            let (id, app) = (id.map(Into::into), app.map(Into::into));
            let lifetime = Lifetime::of_flag(marked);
            let instance = Instance { weight, healthy, enabled, lifetime, metadata, id, app, ..Instance::default() };
            let mut listed = listed(&ip, &cluster, instance);
            listed.key.port = port;
            Listed { last_beat_ms, ..listed }
        },
    )
}

fn any_datum() -> impl Strategy<Value = Datum> {
    let instances = prop::collection::vec(any_listed(), 0..4);
    instances.prop_map(|instances| Datum { service: service(), instances })
}

proptest! {
    #[test]
    fn what_is_written_is_read(datum in any_datum()) {
        let mut read = parse(text(std::slice::from_ref(&datum)).as_bytes()).unwrap().pop().unwrap();
        for (read, was) in read.instances.iter_mut().zip(&datum.instances) {
            // Messages of real nodes never contain `null` here.
            if was.instance.metadata.is_none() {
                read.instance = was.instance.clone();
            }
        }
        prop_assert_eq!(read, datum);
    }

    #[test]
    fn reading_never_panics(datum in any_datum(), damage in any_damage()) {
        for message in [text(&[datum]).as_str(), CAPTURED] {
            let _ = parse(&damaged(message, &damage));
        }
    }
}
