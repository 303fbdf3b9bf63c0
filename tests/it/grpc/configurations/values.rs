//! Tests of plain values and references. The modules below have those of secrets.

mod cluster;
mod guesses;
mod hazards;
mod leaks;
mod secrets;
mod slips;

use std::fs;
use std::net::SocketAddr;
use std::time::Duration;

use serde_json::json;

use super::{CONFIGS, PATIENCE, compare, history, key, listening, md5, notified};
use crate::client::Answer;
use crate::every_day::{lines, run};
use crate::grpc::client::Client;
use crate::program::{Done, execute, nacre};
use crate::requests::{Pairs, Requests};
use crate::server::Server;
use crate::wait::wait_for_part;

const VALUES: &str = "/v1/cs/values";
const SOURCE: &str = "host: ${nacre.value.host}\n";

fn set(server: SocketAddr, name: &str, text: &str) -> Answer {
    server.post(VALUES, "application/json", json!({"name": name, "text": text}).to_string().as_bytes())
}

/// Publishes a text of the group `G` with further parameters.
fn publish(server: SocketAddr, name: &str, text: &str, more: &Pairs<'_>) -> Answer {
    server
        .try_post_form(CONFIGS, &[&[("dataId", name), ("group", "G"), ("content", text)], more].concat(), &[])
        .unwrap()
}

fn store(server: &Server, line: &str) -> Done {
    execute(nacre().current_dir(server.home()).arg("store").args(line.split(' ')))
}

/// Writes a folder with the one configuration `G/a.yaml`, and returns its path.
fn folder_with(server: &Server, text: &str) -> String {
    let folder = server.home().with_file_name("configs");
    fs::create_dir_all(folder.join("G")).unwrap();
    fs::write(folder.join("G/a.yaml"), text).unwrap();
    folder.to_str().unwrap().to_owned()
}

#[tokio::test(flavor = "multi_thread")]
async fn applications_get_the_filled_text_and_people_the_source() {
    let (mut server, port) = Server::with_grpc(&[], "");
    let address = server.address();
    run(&server, "values set host one").is(0, &["for 0 configurations"]);
    server.publish("a.yaml", SOURCE);
    server.publish("b.yaml", "b: 1");
    let answer = server.configuration("a.yaml");
    assert_eq!((&*answer.text(), answer.header("Content-MD5")), ("host: one\n", Some(&*md5("host: one\n"))));
    assert_eq!(server.fetch_json("/v2/cs/config?group=G&dataId=a.yaml")["data"], "host: one\n");
    let of_3 = server.fetch_json("/v3/client/cs/config?groupName=G&dataId=a.yaml");
    assert_eq!([&of_3["data"]["content"], &of_3["data"]["md5"]], ["host: one\n", &md5("host: one\n")]);
    assert_eq!(server.fetch_json("/v3/admin/cs/config?groupName=G&dataId=a.yaml")["data"]["content"], SOURCE);
    assert_eq!(run(&server, "configs get G/a.yaml").out, SOURCE);
    assert_eq!(run(&server, "configs get G/a.yaml --filled").out, "host: one\n");

    let mut client = Client::connect_lively(port).await;
    for (name, text) in [("a.yaml", "host: one\n"), ("b.yaml", "b: 1")] {
        let answer = client.succeed("ConfigBatchListenRequest", listening("", name, &md5(text))).await;
        assert_eq!(answer["changedConfigs"], json!([]));
    }
    run(&server, "values set host two").is(0, &["for 1 configuration"]);
    assert_eq!(notified(&mut client).await, ["", "a.yaml"]);
    assert_eq!(client.succeed("ConfigQueryRequest", key("a.yaml")).await["content"], "host: two\n");
    run(&server, "values set host two").is(0, &[]);
    run(&server, "values set other 1").is(0, &[]);
    assert_eq!(client.next_within(Duration::from_millis(300)).await, None);
    assert_eq!(history(address, "a.yaml")["totalCount"], 1);
    assert_eq!(server.try_publish("a.yaml", SOURCE, &[("casMd5", &md5("host: two\n"))]).unwrap().status, 500);
    assert_eq!(server.try_publish("a.yaml", SOURCE, &[("casMd5", &md5(SOURCE))]).unwrap().text(), "true");

    server.crash();
    assert_eq!(compare(address, "a.yaml", &md5("host: two\n")).text(), "");
    assert_ne!(compare(address, "a.yaml", &md5("host: one\n")).text(), "");
    wait_for_part(PATIENCE, "updated", || run(&server, "journal --kind value --json").out);
    assert_eq!(store(&server, "inspect --json").json()["version"], 7);
}

#[test]
fn one_folder_serves_each_namespace_that_has_its_values() {
    let server = Server::start(&[]);
    let folder =
        folder_with(&server, "url: \"${nacre.value.host}/${nacre.value.region}\"\nports: [${nacre.value.port}]\n");
    fs::write(format!("{folder}/G/b.yaml"), "a: ${nacre.value.port:80}").unwrap();
    execute(nacre().args(["configs", "check", &folder])).is(1, &["line 1: write a reference as"]);
    fs::remove_file(format!("{folder}/G/b.yaml")).unwrap();
    let read = |id: &str| server.configuration(&format!("a.yaml&tenant={id}")).text();
    execute(nacre().args(["configs", "check", &folder])).is(0, &[]);
    for id in ["dev", "prod"] {
        server.change("POST", &format!("/v1/console/namespaces?customNamespaceId={id}&namespaceName={id}"));
        run(&server, &format!("configs diff {folder} -n {id}")).is(2, &["the values host, port", "are missing"]);
        run(&server, &format!("values set host {id}.example -n {id}")).is(0, &[]);
    }
    run(&server, "values set region eu --shared").is(0, &[]);
    run(&server, "values set port 80 --shared").is(0, &[]);
    for id in ["dev", "prod"] {
        run(&server, &format!("configs apply {folder} -n {id} --yes")).is(0, &[]);
        run(&server, &format!("configs diff {folder} -n {id}")).is(0, &[]);
    }
    run(&server, "values set port 443 -n prod").is(0, &["for 1 configuration"]);
    run(&server, "values set port 81 --shared").is(0, &["for 1 configuration"]);
    assert_eq!(
        [read("dev"), read("prod")],
        ["url: \"dev.example/eu\"\nports: [81]\n", "url: \"prod.example/eu\"\nports: [443]\n"]
    );
    let listed = lines(&run(&server, "values list -n prod"));
    assert!(listed[2].starts_with("port plain 443") && listed[2].ends_with("prod/G/a.yaml"), "{listed:?}");
    assert!(listed[3].starts_with("port shared, overridden 81") && listed[3].ends_with('-'), "{listed:?}");

    run(&server, "values remove region --shared").refuses(2, "in use by dev/G/a.yaml, prod/G/a.yaml");
    run(&server, "values remove host -n prod --force").refuses(2, "in use by prod/G/a.yaml");
    run(&server, "values remove port -n prod").refuses(2, "--force");
    run(&server, "values remove port -n prod --force").is(0, &[]);
    run(&server, "values remove port -n prod").is(1, &["No value port"]);
    assert!(read("prod").ends_with("[81]\n"));
    run(&server, "values set port 0123 --shared").refuses(2, "dev/G/a.yaml: line 2: the value port can't stand here");
    run(&server, "values set host x -n prdo").is(0, &["nobody has created the namespace prdo"]);
}

#[test]
fn no_change_leaves_a_text_without_its_value() {
    let server = Server::start(&[]);
    let address = server.address();
    publish(address, "a.yaml", SOURCE, &[]).expect_refusal(400, "the value host is missing");
    set(address, "host", "one").expect_ok("set");
    server.publish("a.yaml", SOURCE);
    server.change("POST", "/v1/console/namespaces?customNamespaceId=dev&namespaceName=dev");
    let archive = server.change("GET", "/v1/cs/configs?exportV2=true&group=G&ids=").body;
    server
        .upload("/v1/cs/configs?import=true&namespace=dev", &archive)
        .expect_refusal(400, "the value host is missing");
    let id = server.fetch_json("/v1/cs/configs?show=all&group=G&dataId=a.yaml")["id"].take();
    let copies = json!([{"cfgId": id, "dataId": "a.yaml", "group": "G"}]).to_string();
    let clone = server.post("/v1/cs/configs?clone=true&tenant=dev", "application/json", copies.as_bytes());
    clone.expect_refusal(400, "the value host is missing");

    publish(address, "a.yaml", "gray: ${nacre.value.host}", &[("tag", "canary")]).expect_ok("a gray release");
    server.publish("a.yaml", "host: fixed");
    server.ask("DELETE", &format!("{VALUES}?name=host")).expect_refusal(400, "in use");
    set(address, "host", "0123").expect_refusal(400, "double quotes");
    set(address, "host", "two").expect_ok("set");
    assert_eq!(server.configuration("a.yaml&tag=canary").text(), "gray: two");
    server.change("POST", "/v1/cs/variants/promote?group=G&dataId=a.yaml&grayName=tag_canary");
    assert_eq!(server.configuration("a.yaml").text(), "gray: two");

    server.change("DELETE", "/v1/cs/configs?group=G&dataId=a.yaml");
    assert_eq!(server.change("DELETE", &format!("{VALUES}?name=host")).text(), "true");
    let first = history(address, "a.yaml")["pageItems"].as_array().unwrap().last().unwrap()["id"].clone();
    let rollback = format!("/v1/cs/history/rollback?group=G&dataId=a.yaml&nid={}", first.as_str().unwrap());
    server.ask("POST", &rollback).expect_refusal(400, "the value host is missing");
    set(address, "host", "three").expect_ok("set");
    server.change("POST", &rollback);
    assert_eq!(server.configuration("a.yaml").text(), "host: three\n");
}

#[test]
fn a_restore_that_lacks_a_value_of_its_gray_release_has_no_effect() {
    let server = Server::start(&[]);
    let address = server.address();
    set(address, "host", "one").expect_ok("set");
    server.publish("a.yaml", "host: fixed");
    let version = server.fetch_json("/v1/cs/history/versions?group=G&dataId=a.yaml")[0]["version"].take();
    publish(address, "a.yaml", SOURCE, &[("tag", "canary")]).expect_ok("a gray release");
    server.change("DELETE", "/v1/cs/configs?group=G&dataId=a.yaml");
    server.change("DELETE", &format!("{VALUES}?name=host"));
    let rollback = format!("/v1/cs/history/rollback?group=G&dataId=a.yaml&version={version}");
    server.ask("POST", &rollback).expect_refusal(400, "the value host is missing");
    assert_eq!(server.configuration("a.yaml").status, 404);

    set(address, "host", "two").expect_ok("set");
    server.change("POST", &rollback);
    let texts = ["a.yaml", "a.yaml&tag=canary"].map(|name| server.configuration(name).text());
    assert_eq!(texts, ["host: fixed", "host: two\n"]);
}

#[test]
fn a_value_only_changes_if_it_has_the_version_that_was_seen() {
    let server = Server::start(&[]);
    let set_if = |seen: &str, text: &str| {
        let setting = json!({"name": "host", "text": text}).to_string();
        server.post(&format!("{VALUES}?seen={seen}"), "application/json", setting.as_bytes())
    };
    set_if("0", "one").expect_ok("a new value");
    set_if("0", "two").expect_refusal(400, "exists already");
    let tab = server.fetch("/configurations?part=values").expect_ok("the tab").text();
    let seen = regex::Regex::new(r"plain\D+seen\D+(\d+)").unwrap().captures(&tab).expect("a version")[1].to_owned();
    set_if(&seen, "two").expect_ok("the version that was seen");
    set_if(&seen, "three").expect_refusal(400, "public/host has changed");
    server.ask("DELETE", &format!("{VALUES}?name=host&seen={seen}")).expect_refusal(400, "public/host has changed");
    assert_eq!(server.fetch_json(VALUES)[0]["text"], "two");
}

#[test]
fn a_reader_of_properties_gets_exactly_the_value() {
    let server = Server::start(&["--durability", "off"]);
    set(server.address(), "x", "1").expect_ok("set");
    let source = "# @\na=@\nb @\r\nc = p,\\\n    @@\nz:end".replace('@', "${nacre.value.x}");
    server.publish("a.properties", &source);
    let characters: Vec<char> = "\"'\\#!:= \t\n\r\u{c}\0nu0é配\u{85}\u{feff}".chars().collect();
    let mut random = fastrand::Rng::with_seed(183);
    for _ in 0..500 {
        let value: String = (0..random.usize(0..6)).map(|_| random.choice(&characters).unwrap()).collect();
        set(server.address(), "x", &value).expect_ok(&value);
        let read = java_properties::read(&*server.configuration("a.properties").body).unwrap();
        let wanted = [("a", &*value), ("b", &value), ("c", &format!("p,{value}{value}")), ("z", "end")];
        assert_eq!(read, wanted.map(|(key, value)| (key.to_owned(), value.to_owned())).into());
    }
}

#[test]
fn bad_names_and_sizes_are_refused_and_filled_texts_count_against_the_quota() {
    let mut server = Server::configured(&[], "nacre.configurations.quota-bytes=1MB\n");
    let (address, largest) = (server.address(), "x".repeat(64 << 10));
    for name in ["", "a b", "a/b", "é", &"n".repeat(129)] {
        set(address, name, "1").expect_refusal(400, "the name of a value must have");
    }
    set(address, "a", &format!("{largest}x")).expect_refusal(400, "a value may have 65536 bytes");
    run(&server, "values set a 1 --shared -n dev").refuses(2, "leave out");
    run(&server, "values set a 1 --shared --secret").refuses(2, "can't be secret");
    run(&server, "values set a 1 --secret").refuses(2, "run `nacre values key`");
    run(&server, "values set a=1").refuses(2, "the name of a value must have");
    run(&server, "values set a --plain").refuses(2, "standard input has no text");
    server
        .post(&format!("{VALUES}?namespaceId=dev"), "application/json", br#"{"name":"a","text":""}"#)
        .expect_refusal(400, "JSON");

    set(address, "a", "1").expect_ok("set");
    server.publish("many", &"${nacre.value.a}".repeat(20));
    set(address, "a", &largest).expect_refusal(400, "quota");
    server.publish("many", &"${nacre.value.a}".repeat(8));
    set(address, "a", &largest).expect_ok("set");
    publish(address, "more", &"${nacre.value.a}".repeat(8), &[]).expect_refusal(400, "quota");
    server.crash();
    assert_eq!(server.fetch_json("/v2/cs/config?group=G&dataId=many")["data"], largest.repeat(8));
    server.change("DELETE", "/v1/cs/configs?group=G&dataId=many");
    server.publish("more", &"${nacre.value.a}".repeat(8));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_preloaded_text_is_unavailable_until_it_has_its_values() {
    let mut server = Server::prepared(&[], "");
    let port = server.enable_grpc();
    let folder = folder_with(&server, "host: ${nacre.value.host}\nport: ${nacre.value.port}\n");
    server.add_flag(&format!("--preload={folder}"));
    server.restart();
    server.configuration("a.yaml").expect_refusal(503, "the values host, port are missing");
    wait_for_part(PATIENCE, "public/G/a.yaml", || run(&server, "status").out);
    run(&server, "values list").is(0, &["missing"]);
    run(&server, &format!("configs diff {folder}")).is(0, &["can't read public/G/a.yaml"]);
    let mut client = Client::connect_lively(port).await;
    let answer = client.succeed("ConfigBatchListenRequest", listening("", "a.yaml", &md5("old"))).await;
    assert_eq!(answer["changedConfigs"], json!([]));
    assert_ne!(client.fail("ConfigQueryRequest", key("a.yaml")).await, 300);

    run(&server, "values set host 0123").refuses(2, "double quotes");
    run(&server, "values set host one").is(0, &[]);
    assert_eq!(client.next_within(Duration::from_millis(300)).await, None);
    run(&server, "values set port 80").is(0, &[]);
    assert_eq!(notified(&mut client).await, ["", "a.yaml"]);
    assert_eq!(server.configuration("a.yaml").text(), "host: one\nport: 80\n");
}

#[test]
fn a_backup_has_the_values_and_a_merge_only_adds_missing_ones() {
    let mut server = Server::start(&[]);
    let address = server.address();
    ["host", "gone"].into_iter().for_each(|name| _ = set(address, name, "old").expect_ok("set"));
    server.publish("a.yaml", SOURCE);
    store(&server, "export backup.jsonl").is(0, &[]);
    set(address, "host", "new").expect_ok("set");
    run(&server, "values remove gone").is(0, &[]);
    server.term();
    store(&server, "import --merge backup.jsonl")
        .is(0, &["  1 value\n", "brought back the value public/gone", "kept the value public/host"]);
    server.restart();
    assert_eq!(server.configuration("a.yaml").text(), "host: new\n");
    assert_eq!(server.fetch_json(VALUES)[0]["text"], "old");

    let preloaded = Server::start(&["--preload", server.home().join("backup.jsonl").to_str().unwrap()]);
    assert_eq!(preloaded.configuration("a.yaml").text(), "host: old\n");
}
