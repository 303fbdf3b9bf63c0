//! Configurations that were saved come back: from a backup that is merged, and from an archive.

use zip::CompressionMethod::{Deflated, Stored};

use super::*;
use crate::client::Client;
use crate::files::pack;

/// Returns the operation and the text of each entry in the history, the newest first.
pub(super) fn history(server: &Server, name: &str) -> Vec<String> {
    let get = |more: &str| server.fetch(&format!("/v1/cs/history?group=G&dataId={name}&{more}")).json();
    let entry = |item: &Value| {
        let entry = get(&format!("nid={}", item["id"].as_str().expect("a number")));
        ["opType", "content"].map(|field| entry[field].as_str().expect("a text").trim()).join(" ")
    };
    get("search=accurate")["pageItems"].as_array().expect("entries").iter().map(entry).collect()
}

fn publish_beta(server: &Server, name: &str, text: &str) {
    let target = format!("/v1/cs/configs?group=G&dataId={name}&content={text}");
    assert_eq!(server.ask_with("POST", &target, &[("betaIps", "127.9.0.1")]).text(), "true");
}

#[test]
fn a_merge_keeps_replaced_texts_in_the_history_and_names_its_changes() {
    // The history of Nacos 1.4 has no beta texts.
    let mut server = Server::configured(&[], "nacre.v1.like=2\n");
    let [data, backup] = ["data", "backup"].map(|name| path(&server, name));
    for name in ["changed", "removed", "same"] {
        server.publish(name, "old");
    }
    publish_beta(&server, "changed", "old-beta");
    said(&["export", &data, &backup]);
    server.publish("changed", "new");
    publish_beta(&server, "changed", "new-beta");
    server.publish("removed", "new");
    assert_eq!(server.ask("DELETE", "/v1/cs/configs?group=G&dataId=removed").text(), "true");
    assert!(server.term().success());

    let merge = || {
        let lines = said(&["import", "--merge", &data, &backup]);
        lines.lines().skip(1).filter(|line| !line.starts_with(' ')).map(str::to_owned).collect::<Vec<_>>()
    };
    let changes = [
        "replaced the configuration public/G/changed",
        "brought back the configuration public/G/removed",
        "replaced the beta text of public/G/changed",
    ];
    assert_eq!(merge(), changes);
    assert_eq!(merge(), [""; 0]);
    server.restart();
    assert_eq!(["changed", "removed"].map(|name| server.configuration(name).text()), ["old", "old"]);
    assert_eq!(history(&server, "changed"), ["U new", "U new-beta", "U old-beta", "U old", "I old-beta", "I old"]);
    assert_eq!(history(&server, "removed"), ["I old", "D new", "U old", "I old"]);
    assert_eq!(history(&server, "same"), ["I old"]);
}

pub(crate) fn import(server: &Server, archive: &[u8]) -> Value {
    upload(server, "/v1/cs/configs?import=true&policy=OVERWRITE", archive)["data"]["succCount"].take()
}

fn upload(server: &Server, target: &str, archive: &[u8]) -> Value {
    Client::with_timeout(server.address(), Duration::from_secs(60)).upload(target, archive).json()
}

#[test]
fn an_import_with_bad_metadata_has_the_code_of_nacos_and_names_the_line() {
    let server = Server::start(&[]);
    let archive = |name: &str, manifest: &str| pack(Deflated, [("G/a", "1"), (name, manifest)]);
    let catalog = || server.fetch("/v1/cs/configs/catalog?group=G&dataId=a").json();
    for bytes in [archive(".metadata.yml", "metadata:\n- {group: G}"), archive(".meta.yml", "G.a.app=1\rG.b.app")] {
        for target in ["/v1/cs/configs?import=true", "/v3/admin/cs/config/import"] {
            let answer = upload(&server, target, &bytes);
            assert!(answer["code"] == 100_002 && answer["data"]["succCount"] == 0, "{answer}");
            assert!(answer["data"]["reason"].as_str().expect("a reason").starts_with("line 2 of .meta"), "{answer}");
        }
    }
    assert_eq!(catalog(), serde_json::json!({"code": 200, "message": null, "data": null}));
    let manifest = "metadata:\n- {group: G, dataId: a, type: yaml, desc: ours}";
    assert_eq!(import(&server, &archive(".metadata.yml", manifest)), 1);
    let data = catalog()["data"].take();
    assert!(data["type"] == "yaml" && data["desc"] == "ours" && data["createIp"] == "127.0.0.1", "{data}");
}

fn export(server: &Server, more: &str) -> Answer {
    let mut client = Client::with_timeout(server.address(), Duration::from_secs(60));
    client.fetch(&format!("/v1/cs/configs?exportV2=true&ids=&{more}"))
}

#[test]
fn an_export_of_6000_small_configurations_is_imported_again() {
    let server = Server::start(&[]);
    for part in [0..3_000, 3_000..6_000] {
        let files = part.map(|number| (format!("dubbo/shop.api.Service{number}:::provider:orders"), "{}"));
        assert_eq!(import(&server, &pack(Stored, files)), 3_000);
    }
    assert_eq!(import(&server, &export(&server, "").body), 6_000);
}

#[test]
fn an_export_that_exceeds_a_request_is_refused_and_its_parts_are_imported() {
    let server = Server::configured(&[], "nacre.http.max-body-bytes=1MB\n");
    let mut random = fastrand::Rng::with_seed(1);
    // Together, the four texts take a little more than 3 MiB in an archive, and the first three take much of that.
    for (name, bytes) in [("a1", 1_300_000), ("a2", 1_300_000), ("a3", 1_300_000), ("b", 500_000)] {
        let text: String = std::iter::repeat_with(|| random.alphanumeric()).take(bytes).collect();
        server.publish(name, &text);
    }
    export(&server, "").expect_refusal(400, "in parts");
    assert_eq!(import(&server, &export(&server, "dataId=a*").body), 3);
}
