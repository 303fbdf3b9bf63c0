//! Configurations over HTTP and gRPC: listeners, restarts, damage, limits and rights.

mod answers;
mod behind;
mod cluster;
mod dashboards;
mod limits;
mod odd;
mod rights;
mod secrets;
mod unknown;
mod values;
mod variants;

use std::fs;
use std::net::SocketAddr;
use std::path::Path;
use std::thread;
use std::time::Duration;

use md5::{Digest, Md5};
use serde_json::{Value, json};

use super::Node;
use super::client::Client;
use crate::client::{self, Answer, form};
use crate::files::{destroy_rows, files_in};
use crate::population::seeded_noise;
use crate::program::{nacre, succeed};
use crate::requests::{Pairs, Requests};
use crate::wait::{wait_for_count, wait_until};

const CONFIGS: &str = "/v1/cs/configs";
const PATIENCE: Duration = Duration::from_secs(30);

pub(crate) fn md5(text: &str) -> String {
    Md5::digest(text).iter().map(|byte| format!("{byte:02x}")).collect()
}

/// Returns a client for posts, which may be long polls or wait for a leader.
fn patient(server: SocketAddr) -> client::Client {
    client::Client::with_timeout(server, 2 * PATIENCE)
}

fn history(server: SocketAddr, name: &str) -> Value {
    server.fetch(&format!("/v1/cs/history?search=accurate&group=G&dataId={name}")).json()
}

/// Posts this value of `Listening-Configs`, and returns the answer.
fn post_listener(server: SocketAddr, list: &str, headers: &Pairs<'_>) -> Answer {
    patient(server).try_post_form("/v1/cs/configs/listener", &[("Listening-Configs", list)], headers).unwrap()
}

/// Returns the answer to a listener that has the text with this MD5 and doesn't want to wait.
fn compare(server: SocketAddr, name: &str, md5: &str) -> Answer {
    let headers = [("Long-Pulling-Timeout", "30000"), ("Long-Pulling-Timeout-No-Hangup", "true")];
    let list = format!("{name}\u{2}G\u{2}{md5}\u{1}");
    post_listener(server, &list, &headers)
}

pub(super) fn key(name: &str) -> Value {
    json!({"dataId": name, "group": "G"})
}

fn listening(tenant: &str, name: &str, md5: &str) -> Value {
    json!({"listen": true, "configListenContexts": [{"tenant": tenant, "dataId": name, "group": "G", "md5": md5}]})
}

/// Returns the tenant and the data id in the next notification.
async fn notified(client: &mut Client) -> [Value; 2] {
    let content = client.next_of("ConfigChangeNotifyRequest").await;
    [content["tenant"].clone(), content["dataId"].clone()]
}

#[tokio::test]
async fn each_listener_hears_of_changes_in_its_own_spelling() {
    let node = Node::start();
    let address = node.server.address();
    let mut clients =
        [("", Client::connect_lively(node.port).await), ("public", Client::connect_lively(node.port).await)];
    for (tenant, client) in &mut clients {
        let answer = client.succeed("ConfigBatchListenRequest", listening(tenant, "a", "")).await;
        assert_eq!(answer["changedConfigs"], json!([]));
    }
    let poll = thread::spawn(move || {
        let list = "b\u{2}G\u{2}\u{1}a\u{2}G\u{2}\u{2}public\u{1}";
        post_listener(address, list, &[("Long-Pulling-Timeout", "60000")]).text()
    });
    let listeners = |name: &str| {
        address.fetch(&format!("/v1/cs/configs/listener?group=G&dataId={name}")).json()["lisentersGroupkeyStatus"]
            .take()
    };
    wait_until(PATIENCE, "the long poll", || (listeners("b") != json!({})).then_some(()).ok_or_else(String::new));
    patient(address).publish("a", "größe: 1\r\n");
    assert_eq!(poll.join().unwrap(), "a%02G%02public%01\n");
    for (tenant, client) in &mut clients {
        assert_eq!(notified(client).await, [*tenant, "a"]);
        assert_eq!(listeners("a"), json!({"127.0.0.1": ""}), "a listener that hasn't read the text is shown");
        let answer = client.succeed("ConfigQueryRequest", key("a")).await;
        assert_eq!(
            [&answer["content"], &answer["md5"], &answer["beta"]],
            [&json!("größe: 1\r\n"), &json!(md5("größe: 1\r\n")), &json!(false)]
        );
    }
    assert_eq!(listeners("a"), json!({"127.0.0.1": md5("größe: 1\r\n")}));

    let client = &mut clients[1].1;
    client.succeed("ConfigBatchListenRequest", listening("public", "z", "")).await;
    patient(address).publish("a", "größe: 1\r\n");
    patient(address).publish("z", "1");
    assert_eq!(notified(client).await, ["public", "z"], "the same text is no change");
    client.succeed("ConfigRemoveRequest", key("a")).await;
    assert_eq!(notified(client).await, ["public", "a"]);
    let (kind, answer) = client.request("ConfigQueryRequest", key("a")).await;
    assert_eq!(
        (&*kind, &answer["errorCode"], &answer["lastModified"]),
        ("ConfigQueryResponse", &json!(300), &json!(0))
    );
}

#[tokio::test]
async fn compare_and_set_beta_texts_and_rollback_work_over_both_transports() {
    let node = Node::start_with("nacos.core.auth.enabled=false\n");
    let (address, mut client) = (node.server.address(), Client::connect_lively(node.port).await);
    let with = |text: &str, md5: &str, more: Value| json!({"dataId": "a", "group": "G", "content": text, "casMd5": md5, "additionMap": more});
    client.succeed("ConfigPublishRequest", with("1", "any", json!({"type": "toml", "tag": "", "betaIps": null}))).await;
    assert_eq!(address.configuration("a").header("Config-Type"), Some("toml"));
    let (kind, answer) = client.request("ConfigPublishRequest", with("2", &md5("0"), json!(null))).await;
    assert_eq!((&*kind, &answer["errorCode"]), ("ConfigPublishResponse", &json!(500)));
    assert_eq!(patient(address).try_publish("a", "2", &[("casMd5", &md5("0"))]).unwrap().status, 500);
    assert_eq!(patient(address).try_publish("a", "2", &[("casMd5", &md5("1"))]).unwrap().text(), "true");

    client.succeed("ConfigPublishRequest", with("few", "", json!({"betaIps": "10.0.0.9, ::1"}))).await;
    assert_eq!(client.succeed("ConfigQueryRequest", key("a")).await["content"], "2");
    let behind_proxy = [("X-Forwarded-For", "10.0.0.9, 10.0.0.1")];
    let beta = node.server.ask_with("GET", &format!("{CONFIGS}?dataId=a&group=G"), &behind_proxy);
    assert_eq!((&*beta.text(), beta.header("isBeta")), ("few", Some("true")));
    assert_eq!(patient(address).try_publish("a", "x", &[("betaIps", "all")]).unwrap().status, 400);

    let entries = history(address, "a");
    assert_eq!(entries["totalCount"], 2);
    let number = entries["pageItems"][0]["id"].as_str().unwrap();
    assert_eq!(address.ask("POST", &format!("/v1/cs/history/rollback?dataId=a&group=G&nid={number}")).text(), "true");
    let answer = address.fetch("/v3/client/cs/config?dataId=a&groupName=G").json();
    assert_eq!([&answer["data"]["content"], &answer["data"]["contentType"]], ["1", "toml"]);
}

#[test]
fn texts_survive_a_kill_and_a_backup_and_appear_in_no_log() {
    let mut node = Node::start_with("server.tomcat.accesslog.enabled=true\n");
    let texts = [("small", "\r\n geheim \t\n".to_owned()), ("large", format!("geheim{}", seeded_noise(1, 300_000)))];
    for (name, text) in &texts {
        patient(node.server.address()).publish(name, "before");
        let target = format!("/v1/cs/configs?{}", form(&[("dataId", *name), ("group", "G"), ("content", text)]));
        assert_eq!(node.server.ask("POST", &target).text(), "true");
    }
    let check = |node: &Node| {
        for (name, text) in &texts {
            let answer = node.server.configuration(name);
            assert!(answer.text() == *text && answer.header("Content-MD5") == Some(&md5(text)), "{name}");
            assert_eq!(history(node.server.address(), name)["totalCount"], 2);
        }
    };
    let logs_of = |node: &Node| -> String {
        let files = files_in(&node.server.home().join("logs"));
        files.iter().map(|file| fs::read_to_string(file).unwrap()).chain([node.server.whole_log()]).collect()
    };
    // A thread of its own writes the logs, so a kill may lose their last lines.
    wait_for_count(PATIENCE, "logged publications", 2, || {
        logs_of(&node).matches("public/G/large was published").count()
    });
    node.server.crash();
    check(&node);
    let mut restored = Node::stopped("");
    let backup = restored.server.home().join("backup");
    store(&node, &["verify"], None);
    store(&node, &["export"], Some(&backup));
    store(&restored, &["import"], Some(&backup));
    restored.server.restart();
    check(&restored);
    assert!(node.server.term().success());
    assert!(!logs_of(&node).contains("geheim"));
}

/// Runs `nacre store` on the folder of a node.
fn store(node: &Node, command: &[&str], file: Option<&Path>) {
    succeed(nacre().arg("store").args(command).args(file).arg("--home").arg(node.server.home()));
}

#[tokio::test]
async fn a_damaged_node_never_says_not_found_until_an_operator_allows_it() {
    let mut node = Node::start();
    let address = node.server.address();
    patient(address).publish("lost", "1");
    node.server.kill9();
    destroy_rows(&node.server.home());
    node.server.restart();
    assert!(node.server.restore_report()["damage"].is_string());
    node.server.crash();
    assert_eq!(address.configuration("lost").status, 503);
    assert_eq!(compare(address, "lost", &md5("1")).text(), "");
    let mut client = Client::connect(node.port).await;
    assert_eq!(client.fail("ConfigQueryRequest", key("lost")).await, 500);

    patient(address).publish("new", "2");
    assert_eq!(compare(address, "new", &md5("1")).text(), "new%02G%01\n");
    address.ask("DELETE", "/v1/cs/configs?dataId=new&group=G");
    assert_eq!(address.configuration("new").status, 404);
    assert_eq!(address.ask("DELETE", "/v1/cs/doubt").text(), "true");
    node.server.crash();
    assert_eq!(address.configuration("lost").status, 404);
}

#[test]
fn the_doubt_outlasts_a_backup_and_a_lost_end_of_the_log() {
    let (mut node, mut restored) = (Node::start(), Node::stopped(""));
    patient(node.server.address()).publish("lost", "1");
    node.server.kill9();
    let data = node.server.home().join("data");
    files_in(&data)
        .iter()
        .filter(|file| file.ends_with("db") || file.ends_with("tail"))
        .for_each(|file| fs::write(file, "").unwrap());
    let backup = restored.server.home().join("backup");
    store(&node, &["export", "--despite-damage"], Some(&backup));
    store(&restored, &["import"], Some(&backup));
    for node in [&mut node, &mut restored] {
        node.server.restart();
        node.server.crash();
        assert_eq!(node.server.configuration("lost").status, 503);
    }
}

#[test]
fn an_export_is_imported_wholly_or_not_at_all() {
    let nodes = [Node::start(), Node::start()];
    let [from, to] = nodes.each_ref().map(|node| node.server.address());
    let large = seeded_noise(2, 200_000);
    let html = [("dataId", "a"), ("group", "G"), ("content", "<b>\r\n"), ("type", "html")];
    patient(from).try_post_form(CONFIGS, &html, &[]).unwrap();
    patient(from).publish("b", &large);
    let archive = from.fetch("/v1/cs/configs?exportV2=true&ids=").body;
    let import =
        |policy: &str| to.upload(&format!("{CONFIGS}?import=true&policy={policy}"), &archive).json()["data"].take();
    patient(to).publish("a", "own");
    assert_eq!(import("ABORT")["failData"], json!([key("a")]));
    assert_eq!(to.configuration("b").status, 404);
    assert_eq!(import("SKIP"), json!({"succCount": 1, "skipCount": 1, "skipData": [key("a")]}));
    assert!(to.configuration("b").text() == large && to.configuration("a").text() == "own");
    assert_eq!(import("OVERWRITE")["succCount"], 2);
    let page = to.configuration("a");
    assert_eq!((&*page.text(), page.header("Content-Type")), ("<b>\r\n", Some("text/html;charset=UTF-8")));
    assert_eq!(page.header("Content-Security-Policy"), Some("sandbox; default-src 'none'"));
}

#[tokio::test]
async fn what_a_client_publishes_belongs_to_its_application() {
    let node = Node::start();
    let mut client = Client::connect_lively(node.port).await;
    client.succeed("ConfigPublishRequest", json!({"dataId": "a", "group": "G", "content": "1"})).await;
    patient(node.server.address()).try_publish("b", "1", &[]).unwrap();
    let request = json!({"source": {"texts": {}}, "prune": true}).to_string();
    let plan = node.server.post("/v1/cs/plan", "application/json", request.as_bytes()).json();
    assert_eq!([&plan["spared"][0]["dataId"], &plan["entries"][0]["dataId"]], ["a", "b"]);
}
