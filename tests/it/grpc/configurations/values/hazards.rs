//! Tests the refusal of texts that an application would misread.

use std::fs;

use super::super::PATIENCE;
use super::secrets::{OLD_KEY, SOURCE, keys};
use super::{folder_with, publish, set};
use crate::every_day::run;
use crate::program::{execute, nacre};
use crate::requests::Requests;
use crate::server::Server;
use crate::wait::{wait_for_part, wait_for_value};

const IN_URL: &str = "url: \"amqp://shop:${nacre.value.pw}@queue\"\n";

fn with_secret() -> Server {
    let server = Server::configured(&[], &keys(&[OLD_KEY]));
    run(&server, "values set pw a+b --secret").is(0, &[]);
    server
}

#[test]
fn each_way_to_publish_refuses_a_hazard() {
    let server = with_secret();
    let address = server.address();
    for (name, kind, text, said) in [
        ("a.yaml", "properties", SOURCE, "Spring reads this data ID as yaml"),
        ("a", "text", SOURCE, "write ${nacre.value.pw|raw}"),
        ("a.yaml", "yaml", IN_URL, "write ${nacre.value.pw|url}"),
        ("a.yaml", "yaml", "password: ${nacre.secret.pw}", "nearly a reference"),
    ] {
        for more in [("force", "true"), ("tag", "canary")] {
            publish(address, name, text, &[("type", kind), more]).expect_refusal(400, said);
        }
        let fields = [("dataId", name), ("group", "G"), ("type", kind), ("content", text)];
        assert!(server.try_post_form("/v1/cs/values/review", &fields, &[]).unwrap().text().contains(said), "{said}");
        let folder = folder_with(&server, "a: 1");
        fs::write(format!("{folder}/G/{name}"), text).unwrap();
        let manifest = format!("metadata:\n- dataId: {name}\n  group: G\n  type: {kind}\n");
        fs::write(format!("{folder}/.metadata.yml"), manifest).unwrap();
        run(&server, &format!("configs apply {folder} --yes --no-check --force")).is(2, &[said]);
        // Without a server, it is not known which values are secret.
        let check = execute(nacre().args(["configs", "check", &folder]));
        if said.starts_with("write") {
            check.is(0, &[])
        } else {
            check.is(1, &[said])
        };
        fs::remove_dir_all(folder).unwrap();
    }

    server.publish("a.yaml", SOURCE);
    publish(address, "a.yaml", SOURCE, &[("type", "properties")]).expect_refusal(400, "change the type to yaml");
    publish(address, "a.yaml", SOURCE, &[("type", "yaml")]).expect_ok("the type of its extension");
    let id = server.fetch_json("/v1/cs/configs?show=all&group=G&dataId=a.yaml")["id"].take();
    let copies = serde_json::json!([{"cfgId": id, "dataId": "a.properties", "group": "G"}]).to_string();
    let clone = server.post("/v1/cs/configs?clone=true&tenant=", "application/json", copies.as_bytes());
    clone.expect_refusal(400, "change the type to properties");
}

#[test]
fn a_change_of_a_value_brings_no_hazard() {
    let server = with_secret();
    set(server.address(), "host", "db").expect_ok("set");
    server.publish("a.yaml", "a: \"${nacre.value.host}/${nacre.value.pw}\"\nb: \"http://${nacre.value.host}\"");
    run(&server, "values set host db --secret").refuses(2, "line 2: the secret host stands in a URL");
    run(&server, "values set host amqp://db").refuses(2, "line 1: the secret pw stands in a URL");
    server.publish("a.yaml", "a: \"${nacre.value.host}/${nacre.value.pw|url}/${nacre.value.pw|raw}\"");
    run(&server, "values set host amqp://db").is(0, &[]);
    assert_eq!(server.configuration("a.yaml").text(), "a: \"amqp://db/a%2Bb/a+b\"");
    server.publish("a.xml", "<a>${nacre.value.pw}</a>");
    set(server.address(), "pw", "blank ").expect_refusal(400, "a.xml: applications can't read the secret pw");
}

#[test]
fn a_stored_hazard_raises_an_alert_and_blocks_nothing_but_an_edit() {
    let mut server = Server::prepared(&[], &format!("{}nacre.journal.outage-ms=1000\n", keys(&[OLD_KEY])));
    let folder = folder_with(&server, IN_URL);
    fs::write(format!("{folder}/G/b.yaml"), "b: ${nacre.values.pw}").unwrap();
    server.add_flag(&format!("--preload={folder}"));
    server.restart();
    let address = server.address();
    let alerts = || server.fetch_json("/v1/status")["nodeAlerts"].to_string();
    wait_for_part(PATIENCE, "public/G/b.yaml (line 1: this is nearly a reference", alerts);
    run(&server, "values set pw one --secret").refuses(2, "stands in a URL");
    run(&server, "values set pw one").is(0, &[]);
    publish(address, "a.yaml", "a: 1", &[]).expect_ok("a text without references");
    run(&server, "values set pw two --secret").is(0, &[]);
    let version = server.fetch_json("/v1/cs/history/versions?group=G&dataId=a.yaml")[1]["version"].take();
    run(&server, &format!("configs rollback G/a.yaml {version} --yes")).is(0, &[]);
    wait_for_part(PATIENCE, "public/G/a.yaml (line 1: the secret pw stands in a URL", alerts);

    run(&server, "values set pw three").is(0, &[]);
    server.publish("a.yaml", IN_URL);
    server.publish("b.yaml", "b: ${nacre.values.pw}");
    publish(address, "a.yaml", &format!("{IN_URL}b: 1"), &[]).expect_refusal(400, "stands in a URL");
    assert_eq!(server.configuration("a.yaml").text(), "url: \"amqp://shop:three@queue\"\n");

    fs::write(format!("{folder}/G/a.yaml"), IN_URL.replace('}', "|url}")).unwrap();
    fs::write(format!("{folder}/G/b.yaml"), "b: 1").unwrap();
    let number = run(&server, &format!("configs apply {folder} --yes --json")).json()["changeSet"].take();
    wait_for_value(PATIENCE, "the alerts", "[]".to_owned(), alerts);
    run(&server, &format!("configs undo {number} --yes")).is(0, &[]);
    wait_for_part(PATIENCE, "misread-values", alerts);
}

#[test]
fn references_count_against_the_quota() {
    let server = Server::configured(&[], "nacre.configurations.quota-bytes=1MB\n");
    set(server.address(), "e", "").expect_ok("set");
    let source = format!("[{}0]", "\"${nacre.value.e}\",".repeat(30_000));
    server.publish("a.json", &source);
    publish(server.address(), "b.json", &source, &[]).expect_refusal(400, "quota");
}
