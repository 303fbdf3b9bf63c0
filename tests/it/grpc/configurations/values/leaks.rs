//! Looks for a marked secret wherever people can look.

use std::fs;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD_NO_PAD;
use nacre::internals::http::ROUTES;
use serde_json::json;

use super::super::{PATIENCE, key, listening, md5};
use super::secrets::{NEW_KEY, SOURCE, keys};
use super::{VALUES, folder_with, publish, store};
use crate::cluster::trio::Trio;
use crate::every_day::run;
use crate::files::contents;
use crate::grpc::client::Client;
use crate::metrics::OPENED;
use crate::program::{execute, nacre};
use crate::requests::{FORM, Requests};
use crate::server::Server;
use crate::wait::wait_for_part;

/// No part of it repeats, so compression would leave it as it is.
const MARK: &str = "Zq7-kW3xPv9JbR5t";
/// The routes that only applications use. With each of the [`QUERIES`], `/v1/cs/configs` is for people.
const OF_APPLICATIONS: [&str; 2] = ["/v2/cs/config", "/v3/client/cs/config"];
const NAMES: &str = "dataId=a.yaml&group=G&groupName=G&ip=127.0.0.1&pageNo=1&pageSize=99&number=1&name=pw";
const QUERIES: [&str; 12] = [
    "show=all",
    "search=accurate",
    "search=blur&config_detail=*",
    "beta=true",
    "export=true",
    "exportV2=true",
    "show=all&part=values",
    "show=all&part=listeners",
    "show=all&part=history",
    "show=all&part=variants&grayName=beta&variant=beta",
    "show=all&part=change-sets",
    "show=all&part=compare&with=public",
];

fn properties() -> String {
    let logs = "logging.level.root=debug\nserver.tomcat.accesslog.enabled=true\nnacre.backup.dir=backups\nnacre.backup.every-ms=500\n";
    format!("{OPENED}{logs}{}", keys(&[NEW_KEY]))
}

/// Fails if `bytes` have the secret in any spelling, its key, or the MD5 of a text with it.
#[track_caller]
fn assert_clean(place: &str, bytes: &[u8]) {
    let text = String::from_utf8_lossy(bytes);
    let encoded = (0..3).map(|skipped| STANDARD_NO_PAD.encode(&MARK[skipped..skipped + 12]));
    let checksums = ["1", "2"].map(|end| md5(&format!("password: \"{MARK}{end}\"\n")));
    for trace in encoded.chain(checksums).chain([MARK.to_owned(), NEW_KEY.to_owned()]) {
        assert!(!text.contains(&trace), "{place} has {trace}");
    }
}

/// Uses a secret in all ways, also in wrong ones. Returns a listener that is behind, and one that is up to date.
async fn use_secret(server: &Server, port: u16) -> [Client; 2] {
    let mut said = Vec::new();
    wait_for_part(PATIENCE, "is set", || run(server, &format!("values set pw {MARK}1 --secret")).out);
    // These leave the secret as the previous text of a removed value. `pw` gets a previous text below.
    for line in
        [format!("set old {MARK}3 --secret"), "remove old".into(), "undo old --json".into(), "remove old".into()]
    {
        said.push(run(server, &format!("values {line}")).is(0, &[]).printed());
    }
    said.push(run(server, &format!("configs apply {} --yes", folder_with(server, SOURCE))).is(0, &[]).printed());
    server.try_publish("a.yaml", SOURCE, &[("betaIps", "127.0.0.9")]).unwrap().expect_ok("a gray release");
    let mut clients = [Client::connect_lively(port).await, Client::connect_lively(port).await];
    for (client, end) in clients.iter_mut().zip(["1", "2"]) {
        said.push(run(server, &format!("values set pw {MARK}{end} --json")).is(0, &[]).printed());
        let read = client.succeed("ConfigQueryRequest", key("a.yaml")).await;
        assert_eq!(read["content"], format!("password: \"{MARK}{end}\"\n"));
        client.succeed("ConfigBatchListenRequest", listening("", "a.yaml", read["md5"].as_str().unwrap())).await;
    }
    said.push(publish(server.address(), "a.yaml", &server.configuration("a.yaml").text(), &[]).text());
    for (name, text) in [("b.yaml", "a: ${nacre.value.pw}"), ("b.json", "[\"${nacre.value.pw}\""), ("a.yaml", SOURCE)] {
        said.push(publish(server.address(), name, text, &[]).text());
        let fields = [("dataId", name), ("group", "G"), ("content", text)];
        said.push(
            server.try_post_form(&format!("{VALUES}/review"), &fields, &[]).unwrap().expect_ok("a review").text(),
        );
    }
    for wrong in [
        json!({"name": "pw", "text": [MARK]}),
        json!({"name": "pw", "text": MARK.repeat(5_000)}),
        json!({"name": "p w", "text": MARK}),
    ] {
        for content_type in ["application/json", FORM] {
            said.push(server.post(VALUES, content_type, wrong.to_string().as_bytes()).text());
        }
    }
    said.push(server.ask("POST", &format!("{VALUES}?name=pw&text={MARK}")).text());
    said.iter().for_each(|text| assert_clean(text, text.as_bytes()));
    clients
}

fn look_everywhere(server: &Server) {
    for route in ROUTES.iter().filter(|route| route.method == "GET" && !OF_APPLICATIONS.contains(&&*route.path)) {
        for query in QUERIES {
            let target = format!("{}?{NAMES}&{query}", route.path);
            assert_clean(&target, &server.fetch(&target).body);
        }
    }
    let folder = folder_with(server, "a: 1");
    let of_configs = [
        "get G/a.yaml",
        "get G/a.yaml --filled",
        "log",
        "list",
        &format!("diff {folder}"),
        &format!("pull {folder}-pulled"),
    ];
    let others = ["status", "journal", "values list", "values reseal"].map(str::to_owned);
    for line in of_configs.map(|line| format!("configs {line}")).into_iter().chain(others) {
        for line in [format!("{line} --json"), line] {
            let done = execute(nacre().args(line.split(' ')).args(["--server", &server.address().to_string()]));
            assert!(done.code < 2, "{line}: {}", done.printed());
            assert_clean(&line, done.printed().as_bytes());
        }
    }
    for line in ["export backup.jsonl", "inspect --json", "verify"] {
        assert_clean(line, store(server, line).is(0, &[]).printed().as_bytes());
    }
}

fn look_into_files(server: &mut Server) {
    server.term();
    fs::remove_file(server.home().join("conf/application.properties")).unwrap();
    let files = contents(server.home().parent().unwrap());
    assert!(files.values().any(|bytes| bytes.windows(9).any(|part| part == b"public/pw")));
    files.iter().for_each(|(path, bytes)| assert_clean(&path.display().to_string(), bytes));
}

#[tokio::test(flavor = "multi_thread")]
async fn one_node_shows_a_secret_only_to_applications() {
    let (mut server, port) = Server::with_grpc(&[], &properties());
    let _listeners = use_secret(&server, port).await;
    look_everywhere(&server);
    look_into_files(&mut server);
}

#[tokio::test(flavor = "multi_thread")]
async fn three_members_show_a_secret_only_to_applications() {
    let mut trio = Trio::stopped(&properties());
    let port = trio.servers[0].enable_grpc();
    trio = trio.started();
    let _listeners = use_secret(&trio.servers[0], port).await;
    trio.servers[..2].iter().for_each(look_everywhere);
    trio.servers.iter_mut().for_each(look_into_files);
}
