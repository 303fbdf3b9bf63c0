//! Texts for some clients: by tag and by labels, their promotion, their history, and their way through a cluster.

use super::cluster::publish_first;
use super::*;
use crate::grpc::cluster::Cluster;
use crate::wait::wait_for_value;

const GRAY: &str = "/v3/admin/cs/config/gray";

fn try_gray(server: SocketAddr, name: &str, rule: &str, priority: &str, text: &str) -> Answer {
    let key = [("dataId", "a"), ("groupName", "G"), ("content", text)];
    let rule = [("grayName", name), ("grayMatchRuleExp", rule), ("grayPriority", priority)];
    patient(server).try_post_form(GRAY, &[key, rule].concat(), &[]).unwrap()
}

fn gray(server: SocketAddr, name: &str, rule: &str, priority: &str, text: &str) {
    let answer = try_gray(server, name, rule, priority, text);
    assert_eq!(answer.status, 200, "{}", answer.text());
}

fn promote(server: SocketAddr, more: &str) -> Answer {
    server.ask("POST", &format!("/v1/cs/variants/promote?dataId=a&group=G&{more}"))
}

async fn labelled(port: u16, labels: Value) -> Client {
    let mut client = Client::open(port).await;
    client.set_up(json!({"clientVersion": "Nacos-Java-Client:v3.2.1", "labels": labels})).await;
    client
}

async fn text_of(client: &mut Client) -> Value {
    client.succeed("ConfigQueryRequest", key("a")).await["content"].take()
}

/// Returns the entries of the history, the newest first, each as its operation and the name of its variant.
fn changes(server: SocketAddr) -> Vec<String> {
    let page = server.fetch("/v3/admin/cs/history/list?dataId=a&groupName=G").json();
    let entry = |item: &Value| ["opType", "grayName"].map(|name| item[name].as_str().unwrap().trim()).join(" ");
    page["data"]["pageItems"].as_array().unwrap().iter().map(|item| entry(item).trim().to_owned()).collect()
}

#[tokio::test]
async fn a_text_for_a_tag_is_read_by_parameter_or_header_over_both_transports() {
    let node = Node::start();
    let (address, mut client) = (node.server.address(), Client::connect_lively(node.port).await);
    let with_header = |tag: &str| {
        node.server.ask_with("GET", &format!("{CONFIGS}?dataId=a&group=G"), &[("Vipserver-Tag", tag)]).text()
    };
    assert_eq!(address.ask("POST", "/v1/cs/configs?dataId=a&group=G&content=all&type=yaml").text(), "true");
    assert_eq!(address.ask("POST", "/v1/cs/configs?dataId=a&group=G&content=blue&tag=blue").text(), "true");
    let green = json!({"dataId": "a", "group": "G", "content": "green", "additionMap": {"tag": "green"}});
    client.succeed("ConfigPublishRequest", green).await;

    let texts = ["a", "a&tag=blue", "a&tag=green"].map(|name| address.configuration(name).text());
    assert_eq!(texts, ["all", "blue", "green"]);
    assert_eq!(address.configuration("a&tag=blue").header("Config-Type"), Some("yaml"));
    assert_eq!(address.configuration("a&tag=red").status, 404);
    assert_eq!(["blue", "red"].map(with_header), ["blue", "all"]);
    let tagged = |tag: &str| json!({"dataId": "a", "group": "G", "tag": tag});
    assert_eq!(client.succeed("ConfigQueryRequest", tagged("blue")).await["content"], "blue");
    assert_eq!(client.request("ConfigQueryRequest", tagged("red")).await.1["errorCode"], 300);

    let list = format!("a\u{2}G\u{2}{}\u{1}", md5("all"));
    let headers = [("Long-Pulling-Timeout", "30000"), ("Vipserver-Tag", "blue")];
    let poll = post_listener(address, &list, &headers);
    assert_eq!((&*poll.text(), &*compare(address, "a", &md5("all")).text()), ("a%02G%01\n", ""));

    client.succeed("ConfigRemoveRequest", tagged("green")).await;
    assert_eq!(address.ask("DELETE", "/v1/cs/configs?dataId=a&group=G&tag=blue").text(), "true");
    assert_eq!(["a", "a&tag=blue", "a&tag=green"].map(|name| address.configuration(name).status), [200, 404, 404]);
    assert_eq!(changes(address), ["D tag_blue", "D tag_green", "I tag_green", "I tag_blue", "I"]);
    assert_eq!(history(address, "a")["totalCount"], 1, "the form of Nacos 1.4 can't mark a variant");
}

#[tokio::test]
async fn a_canary_reaches_its_labels_and_is_promoted_in_one_step() {
    let node = Node::start();
    let address = node.server.address();
    assert_eq!(address.ask("POST", "/v1/cs/configs?dataId=a&group=G&content=old&desc=kept").text(), "true");
    let mut canary = labelled(node.port, json!({"app_stage": "canary", "app_zone": "a"})).await;
    let mut stable = labelled(node.port, json!({"stage": "canary", "app_zone": "b"})).await;
    for client in [&mut canary, &mut stable] {
        client.succeed("ConfigBatchListenRequest", listening("", "a", &md5("old"))).await;
    }
    let reached = |rule: &str| {
        let answer = address.fetch(&format!("/v1/cs/variants/reach?dataId=a&group=G&grayName=new&{rule}")).json();
        let all = answer["listeners"].as_array().unwrap().iter();
        json!(all.filter(|one| one["reached"] == true).map(|one| &one["labels"]["zone"]).collect::<Vec<_>>())
    };
    assert_eq!(reached("grayRuleExp=stage%3Dcanary"), json!(["a"]));

    gray(address, "canary", "stage=canary", "5", "new");
    assert_eq!(notified(&mut canary).await, ["", "a"]);
    assert_eq!([text_of(&mut canary).await, text_of(&mut stable).await], ["new", "old"]);
    assert_eq!(reached("grayRuleExp=zone%3Da,b"), json!(["b"]), "a higher priority keeps its readers");
    assert_eq!(reached("grayRuleExp=zone%3Da&grayPriority=6"), json!(["a"]));
    gray(address, "zones", "zone=a,b", "", "zoned");
    assert_eq!([text_of(&mut canary).await, text_of(&mut stable).await], ["new", "zoned"]);
    let shown = address.fetch(&format!("{GRAY}?dataId=a&groupName=G&grayName=canary")).json()["data"].take();
    let rule: Value = serde_json::from_str(shown["grayRule"].as_str().unwrap()).unwrap();
    assert_eq!(rule, json!({"type": "tagv2", "version": "1.0.0", "expr": "stage=canary", "priority": 5}));
    address.change("DELETE", &format!("{GRAY}?dataId=a&groupName=G&grayName=zones"));

    assert_eq!(promote(address, &format!("grayName=canary&casMd5={}", md5("other"))).status, 500);
    assert_eq!(text_of(&mut stable).await, "old");
    assert_eq!(promote(address, &format!("grayName=canary&casMd5={}", md5("new"))).text(), "true");
    assert_eq!([text_of(&mut canary).await, text_of(&mut stable).await], ["new", "new"]);
    assert_eq!(address.fetch("/v1/cs/configs?show=all&dataId=a&group=G").json()["desc"], "kept");
    assert_eq!(promote(address, "grayName=canary").status, 400);
    assert_eq!(changes(address), ["D canary", "U", "D zones", "I zones", "I canary", "I"]);
    wait_until(PATIENCE, "the journal", || {
        let entries = address.fetch("/v1/journal?kind=configuration").json()["entries"].take();
        let details: Vec<_> =
            entries.as_array().unwrap().iter().map(|one| one["detail"].as_str().unwrap_or("")).collect();
        (details == ["canary", "", "zones", "zones", "canary", ""]).then_some(()).ok_or(format!("{entries}"))
    });
}

#[test]
fn a_wrong_rule_and_one_variant_too_many_publish_nothing() {
    let node = Node::start();
    let address = node.server.address();
    patient(address).publish("a", "all");
    for (name, rule, priority) in [
        ("x", "", ""),
        ("", "a=b", ""),
        ("x", "a", ""),
        ("x", "a=", ""),
        ("x", "a=b&&", ""),
        ("x", "a!=b", ""),
        ("x", "ClientIp=near", ""),
        ("x", "a=b&c=d", ""),
        ("x", "a=b", "high"),
        ("x", "a=b", "2147483647"),
        ("beta", "a=b", ""),
        ("tag_x", "a=b", ""),
        ("<x>", "a=b", ""),
    ] {
        assert_eq!(try_gray(address, name, rule, priority, "few").status, 400, "{name} {rule} {priority}");
    }
    for more in
        ["tag=a/b", "tag=seventeen-letters", "tag=a&betaIps=10.0.0.1", "grayName=x", "grayType=other&grayRuleExp=a"]
    {
        assert_eq!(
            address.ask("POST", &format!("/v1/cs/configs?dataId=a&group=G&content=few&{more}")).status,
            400,
            "{more}"
        );
    }
    assert_eq!(address.ask("POST", "/v1/cs/variants?dataId=a&group=G&content=few&grayName=&tag=").status, 400);
    assert_eq!(changes(address), ["I"]);
    (0..10).for_each(|number| gray(address, &format!("v{number}"), "a=b", "", "few"));
    assert!(try_gray(address, "v10", "a=b", "", "few").text().contains("may have 10 variants"));
    gray(address, "v0", "a=c", "", "fewer");
    assert_eq!(address.configuration("a").text(), "all");
}

#[test]
fn a_promotion_stays_in_its_namespace_and_keeps_the_type() {
    let node = Node::start();
    let address = node.server.address();
    for namespace in ["", "prod"] {
        let target = format!("/v1/cs/variants?dataId=a&group=G&content=new&tag=x&namespaceId={namespace}");
        assert_eq!(address.ask("POST", &target).text(), "true");
        let target = format!("/v1/cs/configs?dataId=a&group=G&content=old&type=yaml&tenant={namespace}");
        assert_eq!(address.ask("POST", &target).text(), "true");
    }
    assert_eq!(promote(address, "grayName=tag_x&namespaceId=prod&tenant=dev").status, 400);
    assert_eq!(promote(address, "grayName=tag_x&namespaceId=prod").text(), "true");
    let promoted = address.configuration("a&tenant=prod");
    assert_eq!((&*promoted.text(), promoted.header("Config-Type")), ("new", Some("yaml")));
    assert_eq!(address.configuration("a").text(), "old");
}

/// The damage may have taken the promotion, by which the listener has got the text of the variant.
#[test]
fn after_damage_a_variant_does_not_prove_that_a_listener_is_behind() {
    let [mut node, mut damaged] = [Node::start(), Node::start()];
    for one in [&mut node, &mut damaged] {
        ["first", "second"].into_iter().for_each(|text| patient(one.server.address()).publish("a", text));
        gray(one.server.address(), "canary", "stage=canary", "", "third");
        one.server.kill9();
    }
    destroy_rows(&damaged.server.home());
    let doubt = damaged.server.home().join("backup");
    store(&damaged, &["export", "--despite-damage"], Some(&doubt));
    store(&node, &["import", "--merge"], Some(&doubt));
    node.server.restart();
    assert_eq!(
        ["first", "third"].map(|held| compare(node.server.address(), "a", &md5(held)).text()),
        ["a%02G%01\n", ""]
    );
}

#[test]
fn variants_survive_a_kill_and_a_backup_and_come_back_from_the_history() {
    let mut node = Node::start();
    patient(node.server.address()).publish("a", "all");
    assert_eq!(node.server.ask("POST", "/v1/cs/configs?dataId=a&group=G&content=blue&tag=blue").text(), "true");
    let beta = patient(node.server.address()).try_publish("a", "few", &[("betaIps", "10.0.0.9")]);
    assert_eq!(beta.unwrap().text(), "true");
    node.server.crash();
    assert_eq!(node.server.configuration("a&tag=blue").text(), "blue");
    let backup = node.server.home().join("backup");
    store(&node, &["export"], Some(&backup));

    let address = node.server.address();
    assert_eq!(address.ask("DELETE", "/v1/cs/configs?dataId=a&group=G").text(), "true");
    assert_eq!(address.configuration("a&tag=blue").status, 404);
    assert_eq!(changes(address), ["D beta", "D tag_blue", "D", "I beta", "I tag_blue", "I"]);
    let page = address.fetch("/v3/admin/cs/history/list?dataId=a&groupName=G").json();
    let number = page["data"]["pageItems"][1]["id"].as_str().unwrap();
    assert_eq!(address.ask("POST", &format!("/v1/cs/history/rollback?dataId=a&group=G&nid={number}")).text(), "true");
    assert_eq!((address.configuration("a").status, &*address.configuration("a&tag=blue").text()), (404, "blue"));

    let mut restored = Node::stopped("");
    store(&restored, &["import"], Some(&backup));
    restored.server.restart();
    assert_eq!(["a", "a&tag=blue"].map(|name| restored.server.configuration(name).text()), ["all", "blue"]);
}

#[tokio::test]
async fn every_member_serves_a_variant_and_knows_the_labels_of_all_listeners() {
    let cluster = Cluster::start();
    let [first, second, third] = cluster.trio.addresses();
    publish_first(first, "a", "old");
    wait_for_value(PATIENCE, "the format levels", 200, || try_gray(second, "canary", "stage=canary", "", "new").status);
    let mut canary = labelled(cluster.port(2), json!({"app_stage": "canary"})).await;
    assert_eq!(text_of(&mut canary).await, "new");
    canary.succeed("ConfigBatchListenRequest", listening("", "a", &md5("new"))).await;
    let reach = "/v1/cs/variants/reach?dataId=a&group=G&grayName=a&grayRuleExp=stage%3Dcanary";
    let is_reached = || first.fetch(reach).json()["listeners"][0]["reached"].take();
    wait_for_value(PATIENCE, "the listener of another member", true, is_reached);
    assert_eq!(promote(second, "grayName=canary").text(), "true");
    for member in [first, second, third] {
        assert_eq!(
            (member.configuration("a").text(), changes(member)),
            ("new".into(), ["D canary", "U", "I canary", "I"].map(String::from).into())
        );
    }
}
