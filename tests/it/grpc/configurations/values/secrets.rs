//! Tests of the keys of secrets, and of the rights to them.

use std::fs::{self, File};
use std::time::Duration;

use serde_json::json;

use super::super::{PATIENCE, compare, key, listening, md5, notified};
use super::{VALUES, folder_with, publish, store};
use crate::auth::{PROPERTIES, Site};
use crate::every_day::run;
use crate::grpc::client::Client;
use crate::program::{execute, nacre};
use crate::requests::Requests;
use crate::server::Server;
use crate::wait::{wait_for_part, wait_for_value};

pub(super) const OLD_KEY: &str = "b2xkIGtleSBvbGQga2V5IG9sZCBrZXkgb2xkIGtleSE=";
pub(super) const NEW_KEY: &str = "bmV3IGtleSBuZXcga2V5IG5ldyBrZXkgbmV3IGtleSE=";
pub(super) const SOURCE: &str = "password: \"${nacre.value.pw}\"\n";

pub(super) fn keys(all: &[&str]) -> String {
    format!("nacre.secrets.key={}\n", all.join(","))
}

fn restart_with_keys(server: &mut Server, all: &[&str]) {
    server.configure(&keys(all));
    server.term_and_restart();
}

#[test]
fn a_restore_without_the_key_loses_nothing() {
    let first = Server::configured(&[], &keys(&[OLD_KEY]));
    run(&first, "values set pw one --secret").is(0, &["any client can read"]);
    run(&first, "values set other two --secret").is(0, &[]);
    first.publish("a.yaml", SOURCE);
    first.publish("b.yaml", "b: 1");
    store(&first, "export backup.jsonl").is(0, &[]);

    let mut server = Server::stopped(&[], |_| {});
    store(&server, &format!("import {}", first.home().join("backup.jsonl").display())).is(0, &[]);
    server.restart();
    server.configuration("a.yaml").expect_refusal(503, "lacks the key of the secret pw");
    assert_eq!(
        [server.configuration("b.yaml").text(), compare(server.address(), "a.yaml", &md5("old")).text()],
        ["b: 1", ""]
    );
    wait_for_part(PATIENCE, "public/pw", || run(&server, "status").out);
    server.wait_for_output("this node lacks the key of secrets");
    run(&server, "values list").is(0, &["secret, no key"]);
    assert_eq!(run(&server, "configs get G/a.yaml --filled").out, "password: \"******\"\n");
    restart_with_keys(&mut server, &[OLD_KEY]);
    assert_eq!(server.configuration("a.yaml").text(), "password: \"one\"\n");

    restart_with_keys(&mut server, &[NEW_KEY]);
    run(&server, "values set pw anew").is(0, &["The secret pw"]);
    run(&server, "values reseal").is(1, &["lacks the key of public/other", "Resealed 0 secrets"]);
    restart_with_keys(&mut server, &[NEW_KEY, OLD_KEY]);
    run(&server, "values reseal").is(0, &["Resealed 1 secret."]);
    restart_with_keys(&mut server, &[NEW_KEY]);
    server.publish("b.yaml", "b: \"${nacre.value.pw} ${nacre.value.other}\"");
    assert_eq!(server.configuration("b.yaml").text(), "b: \"anew two\"");
}

#[test]
fn files_of_keys_and_secrets_are_read_as_people_save_them() {
    let mut server = Server::prepared(&[], "nacre.secrets.key-file=conf/mistyped.key\n");
    let home = server.home();
    let check = || execute(nacre().arg("--check-config").current_dir(&home));
    let utf16 = |text: &str| text.encode_utf16().flat_map(u16::to_le_bytes).collect::<Vec<_>>();
    check().is(0, &["mistyped.key gives no key"]);
    server.configure("");
    assert!(!check().is(0, &[]).printed().contains("gives no key"));
    fs::write(home.join("conf/secrets.key"), "c2hvcnQ=\n").unwrap();
    assert!(!check().is(2, &["nacre.secrets.key-file", "at least 32 bytes"]).printed().contains("c2hvcnQ"));
    fs::write(home.join("conf/secrets.key"), utf16(&format!("\u{feff}# since May\r\n{NEW_KEY} \r\n\r\n{OLD_KEY}\r\n")))
        .unwrap();
    server.restart();
    let set = |saved: &[u8]| {
        fs::write(home.join("text"), saved).unwrap();
        let words = ["values", "set", "pw", "--secret", "--server", &server.address().to_string()];
        execute(nacre().args(words).stdin(File::open(home.join("text")).unwrap()))
    };
    for (saved, text) in [
        (b" a \r\n\r\nb \r".to_vec(), " a\n\nb"),
        (b"a ".to_vec(), "a "),
        (b"p\"#\\ \xc3\xa9\n \n\n".to_vec(), "p\"#\\ é"),
        (utf16("\u{feff}p\"#\\ é\r\n"), "p\"#\\ é"),
    ] {
        set(&saved).is(0, &[]);
        server.publish("a", "${nacre.value.pw}");
        assert_eq!(server.configuration("a").text(), text);
    }
    set(&utf16("other\n")).refuses(2, "without a byte order mark");
    fs::remove_file(home.join("conf/secrets.key")).unwrap();
    restart_with_keys(&mut server, &[NEW_KEY]);
    assert!(!check().is(0, &[]).printed().contains(NEW_KEY));
    assert_eq!(server.configuration("a").text(), "p\"#\\ é");

    server.configure("nacre.secrets.key=not-a-key\n");
    assert!(!check().is(2, &["nacre.secrets.key", "openssl rand"]).printed().contains("not-a-key"));
    fs::write(home.join("data/secrets.key"), NEW_KEY).unwrap();
    server.configure("nacre.secrets.key-file=data/secrets.key\n");
    check().is(2, &["outside of the data directory"]);
    fs::remove_file(home.join("data/secrets.key")).unwrap();
}

#[test]
fn a_tool_that_writes_back_what_it_has_read_is_refused() {
    let server = Server::configured(&[], &keys(&[OLD_KEY]));
    let address = server.address();
    run(&server, "values set pw one").is(0, &[]);
    server.publish("a.yaml", "password: ${nacre.value.pw}");
    run(&server, "values set pw one --secret").refuses(2, "a secret needs double quotes");
    server.publish("a.yaml", &format!("{SOURCE}# ${{nacre.value.pw}}\n"));
    run(&server, "values set pw two --secret").is(0, &["the earlier text was no secret"]);
    let read = server.configuration("a.yaml").text();
    for more in [&[][..], &[("tag", "canary")]] {
        publish(address, "a.yaml", &read, more).expect_refusal(400, "drops the reference to the secret pw");
    }
    publish(address, "a.yaml", "a: 1", &[("force", "true")]).expect_ok("a forced publication");
    server.publish("a.yaml", SOURCE);
    run(&server, &format!("configs apply {} --yes", folder_with(&server, "a: 2"))).is(0, &[]);
    run(&server, "configs undo 1 --yes").is(0, &["values are not rolled back"]);
    assert_eq!(server.configuration("a.yaml").text(), "password: \"two\"\n");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_secret_needs_a_right_of_its_own() {
    let (server, port) = Server::with_grpc(&[], &format!("{PROPERTIES}{}", keys(&[OLD_KEY])));
    let site = Site::of(server);
    let app = site.user("app", "app-password", &[("*", "rw")]);
    let keeper = site.user("keeper", "keeper-password", &[(":*:secret/*", "rw")]);
    site.user("writer", "writer-password", &[(":*:config/*", "rw")]);
    let by =
        |user: &str, line: &str| run(&site.server, &format!("{line} --username {user} --password {user}-password"));
    let publish = |name: &str, text: &str, more: &str| {
        site.by(
            &site.admin,
            "POST",
            &format!("/v1/cs/configs?group=G&dataId={name}&content={}{more}", crate::client::encode(text)),
        )
    };
    by("app", "values set pw one --secret").refuses(2, "permission w for :*:secret/pw");
    by("keeper", "values set plain 1").refuses(2, "permission w for :*:config/*");
    by("writer", "values set plain 1 --shared").refuses(2, "permission w for *:*:config/*");
    by("writer", "values set plain 1").is(0, &[]);
    by("app", "values set region eu --shared").is(0, &[]);
    assert!(!by("keeper", "values set pw one --secret").is(0, &[]).printed().contains("any client"));
    for line in ["values set pw two", "values remove pw", "values reseal"] {
        by("app", line).refuses(2, "lacks a right");
    }
    assert_eq!(site.by(&keeper, "GET", VALUES).json().as_array().unwrap().len(), 1);

    let mut client = Client::logged_in(port, &app).await;
    for name in ["a.yaml", "b.yaml"] {
        publish(name, "a: 1", "").expect_ok(name);
        client.succeed("ConfigBatchListenRequest", listening("", name, &md5("a: 1"))).await;
    }
    assert_eq!(site.by(&keeper, "GET", "/v1/cs/configs?group=G&dataId=a.yaml").status, 403);
    let lack = "the user app listens to public/G/a.yaml, but lacks the permission r for :*:secret/pw";
    publish("a.yaml", SOURCE, "").expect_refusal(400, lack);
    by("writer", &format!("configs apply {} --yes", folder_with(&site.server, SOURCE))).is(2, &[lack]);
    publish("a.yaml", SOURCE, "&tag=canary").expect_ok("a gray release for others");
    assert_eq!(notified(&mut client).await, ["", "a.yaml"]);
    site.by(&site.admin, "POST", "/v1/cs/variants/promote?group=G&dataId=a.yaml&grayName=tag_canary")
        .expect_refusal(400, lack);
    publish("a.yaml", SOURCE, "&force=true").expect_ok("a forced publication");
    publish("b.yaml", "a: 2", "").expect_ok("another text");
    assert_eq!(notified(&mut client).await, ["", "b.yaml"]);
    let answer = client.succeed("ConfigBatchListenRequest", listening("", "a.yaml", &md5("a: 1"))).await;
    assert_eq!(answer["changedConfigs"], json!([]));
    assert_eq!(client.fail("ConfigQueryRequest", key("a.yaml")).await, 403);
    assert_eq!(site.by(&app, "GET", "/v1/cs/configs?group=G&dataId=a.yaml").status, 403);
    assert_eq!(site.by(&app, "GET", "/v1/cs/configs?group=G&dataId=a.yaml&show=all").json()["content"], SOURCE);
    let status = || site.manage("GET", "/v1/status").text();
    wait_for_part(PATIENCE, lack, status);

    site.manage("POST", "/v1/auth/permissions?role=app&resource=:*:secret/pw&action=r");
    assert_eq!(client.succeed("ConfigQueryRequest", key("a.yaml")).await["content"], "password: \"one\"\n");
    wait_for_value(PATIENCE, "the end of the alert", false, || status().contains(lack));
    let listed =
        || site.manage("GET", "/v1/cs/configs/listener?group=G&dataId=a.yaml").json()["lisentersGroupkeyStatus"].take();
    assert_eq!(listed(), json!({"127.0.0.1": md5(SOURCE)}));
    by("keeper", "values set pw two").is(0, &[]);
    assert!(client.next_within(Duration::from_secs(30)).await.is_some());
    assert_eq!(listed(), json!({"127.0.0.1": ""}));
}
