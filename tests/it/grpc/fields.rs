//! Compares the fields of all messages to clients with those of Nacos.
//!
//! The tables follow the getters of the classes in `com.alibaba.nacos.api` of Nacos 2.5.1, without the values that are
//! null and therefore not printed. Nacos 3.0.3 only differs in `allIps` (`spec/grpc.md` 5.2).

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};

use super::client::{Client, batch_request, instance_request};
use super::configurations::key;
use super::{Node, query, rights};

const ANSWER: &str = "resultCode:int errorCode:int success:bool +requestId:text";
const REQUEST: &str = "requestId:text headers:object module:text";
const KEY: &str = "dataId:text group:text tenant:text";
const SERVICE_INFO: &str = "name:text groupName:text clusters:text cacheMillis:int hosts:array lastRefTime:int \
    checksum:text allIPs:bool reachProtectionThreshold:bool valid:bool";
const HOST: &str = "instanceId:text ip:text port:int weight:float healthy:bool enabled:bool ephemeral:bool \
    clusterName:text serviceName:text metadata:object instanceHeartBeatInterval:int instanceHeartBeatTimeOut:int \
    ipDeleteTimeout:int instanceIdGenerator:text +valid:bool +marked:bool";

/// Asserts that an object has exactly these fields, each given as `name:type`. A `+` marks one that Nacos leaves out.
fn assert_fields(what: &str, object: &Value, expected: &[&str]) {
    let type_of = |value: &Value| match value {
        Value::Null => "null",
        Value::Bool(_) => "bool",
        Value::Number(number) if number.is_i64() => "int",
        Value::Number(_) => "float",
        Value::String(_) => "text",
        Value::Array(_) => "array",
        Value::Object(_) => "object",
    };
    let fields = object.as_object().unwrap_or_else(|| panic!("{what} is no object: {object}"));
    let found: BTreeSet<_> = fields.iter().map(|(name, value)| format!("{name}:{}", type_of(value))).collect();
    let expected = expected.iter().flat_map(|fields| fields.split_whitespace()).map(|field| field.replace('+', ""));
    assert_eq!(found, expected.collect(), "{what}: {object}");
    if let Some(list) = fields.get("serviceInfo") {
        assert_fields(what, list, &[SERVICE_INFO]);
        assert_fields(what, &list["hosts"][0], &[HOST]);
    }
}

fn publication(text: &str) -> Value {
    json!({"dataId": "d", "group": "G", "content": text})
}

fn subscription(subscribe: bool) -> Value {
    json!({"serviceName": "s", "groupName": "G", "subscribe": subscribe})
}

/// Every type of request that needs a right, with the further fields of its success and of its failure.
fn requests() -> [(&'static str, Value, &'static str, &'static str); 11] {
    let instance = || json!({"ip": "10.0.0.1", "port": 80});
    let text = "content:text contentType:text md5:text encryptedDataKey:text lastModified:int beta:bool";
    let (page, names) = (json!({"groupName": "G", "pageSize": 9}), "message:text count:int serviceNames:array");
    let (listening, changed) = (json!({"configListenContexts": [key("d")]}), "changedConfigs:array");
    [
        ("InstanceRequest", instance_request("registerInstance", "s", instance()), "type:text", ""),
        ("BatchInstanceRequest", batch_request("s", &[instance()]), "type:text", ""),
        ("PersistentInstanceRequest", instance_request("registerInstance", "p", instance()), "type:text", ""),
        ("ServiceQueryRequest", query("s"), "+message:text serviceInfo:object", ""),
        ("SubscribeServiceRequest", subscription(true), "message:text serviceInfo:object", ""),
        ("SubscribeServiceRequest", subscription(false), "message:text serviceInfo:object", ""),
        ("ServiceListRequest", page, names, "count:int"),
        ("ConfigPublishRequest", publication("a"), "", ""),
        ("ConfigQueryRequest", key("d"), text, "lastModified:int beta:bool"),
        ("ConfigBatchListenRequest", listening, changed, changed),
        ("ConfigRemoveRequest", key("d"), "", ""),
    ]
}

#[tokio::test]
async fn answers_have_the_fields_of_nacos() {
    let (site, port) = rights::start("");
    let mut client = Client::connect(port).await;
    for (kind, content, _, fields) in requests() {
        assert_fields(kind, &client.request(kind, content).await.1, &[ANSWER, "message:text", fields]);
    }
    client.log_in(&site.admin);
    for (kind, content, fields, _) in requests() {
        let answer = client.succeed(kind, content).await;
        assert_fields(kind, &answer, &[ANSWER, fields]);
        answer.get("changedConfigs").inspect(|changed| assert_fields(kind, &changed[0], &[KEY]));
    }
    for (kind, content, fields) in [
        ("ServerCheckRequest", json!({}), "connectionId:text supportAbilityNegotiation:bool"),
        ("HealthCheckRequest", json!({}), ""),
        ("ConfigQueryRequest", key("unknown"), "message:text lastModified:int beta:bool"),
        ("UnknownRequest", json!({}), "message:text"),
        ("InstanceRequest", json!({}), "message:text"),
    ] {
        assert_fields(kind, &client.request(kind, content).await.1, &[ANSWER, fields]);
    }
}

#[tokio::test]
async fn requests_of_the_node_have_the_fields_of_nacos() {
    let node = Node::start();
    let mut client = Client::open(node.port).await;
    client.set_up(json!({"clientVersion": "Nacos-Java-Client:v2.5.1", "abilityTable": {}})).await;
    client.register("s", "10.0.0.1").await;
    client.succeed("SubscribeServiceRequest", subscription(true)).await;
    client.succeed("ConfigBatchListenRequest", json!({"configListenContexts": [key("d")]})).await;
    client.succeed("ConfigPublishRequest", publication("a")).await;
    // The deregistration of a second client makes the node ask the first one at once.
    Client::connect(node.port).await.deregister("s", "10.0.0.1").await;
    let mut missing = BTreeMap::from([
        ("SetupAckRequest", "abilityTable:object"),
        ("NotifySubscriberRequest", "serviceInfo:object"),
        ("ConfigChangeNotifyRequest", KEY),
        ("ClientDetectionRequest", ""),
    ]);
    for _ in 0..10 {
        let (kind, request) = client.next().await;
        missing.remove(&*kind).inspect(|fields| assert_fields(&kind, &request, &[REQUEST, fields]));
        if missing.is_empty() {
            return;
        }
    }
    panic!("the node has not sent {missing:?}");
}
