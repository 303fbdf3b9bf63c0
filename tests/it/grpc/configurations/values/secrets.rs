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
        server.publish("a", "${nacre.value.pw|raw}");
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

#[cfg(unix)]
#[tokio::test(flavor = "multi_thread")]
async fn keys_are_made_and_replaced_without_a_restart() {
    use std::os::unix::fs::PermissionsExt as _;

    let (mut server, port) = Server::with_grpc(&[], "");
    let home = server.home();
    let file = home.join("conf/secrets.key");
    let make = |more: &[&str]| execute(nacre().current_dir(&home).args(["values", "key"]).args(more));
    make(&[]).is(0, &["conf/secrets.key", "Keep a copy", "other members"]);
    let first = fs::read_to_string(&file).unwrap();
    assert_eq!(file.metadata().unwrap().permissions().mode() & 0o777, 0o600);
    make(&[]).refuses(2, "--add");
    make(&["--server", "127.0.0.1:1"]).refuses(2, "use --home");
    run(&server, "values set pw one --secret").is(0, &[]);
    run(&server, "values set pw two").is(0, &[]);
    server.publish("a.yaml", SOURCE);

    fs::write(&file, first.trim_end()).unwrap();
    make(&["--add"]).is(0, &["last line"]);
    let second = fs::read_to_string(&file).unwrap().strip_prefix(&first).expect("the first key stays").to_owned();
    let reload = |server: &Server, text: &str, logged: &str| {
        fs::write(&file, text).unwrap();
        server.signal("HUP");
        server.wait_for_output(logged);
    };
    run(&server, "values reseal").refuses(2, "reload the node first");
    reload(&server, &second, "nacre.secrets.key-file");
    wait_for_part(PATIENCE, "after a restart: public/pw", || server.fetch("/v1/status").text());
    assert_eq!(server.configuration("a.yaml").text(), "password: \"two\"\n");
    run(&server, "values reseal").is(0, &["Resealed 1 secret."]);

    fs::remove_file(&file).unwrap();
    server.term_and_restart();
    let mut client = Client::connect_lively(port).await;
    client.succeed("ConfigBatchListenRequest", listening("", "a.yaml", "")).await;
    fs::write(&file, "").unwrap();
    fs::set_permissions(&file, fs::Permissions::from_mode(0o644)).unwrap();
    reload(&server, &second, "all users of this machine can read the key");
    assert_eq!(notified(&mut client).await, ["", "a.yaml"]);
    run(&server, "values undo pw").is(0, &[]);
    assert_eq!(server.configuration("a.yaml").text(), "password: \"one\"\n");
}

#[tokio::test(flavor = "multi_thread")]
async fn no_change_of_a_gray_release_sends_a_listener_to_a_secret_that_it_may_not_read() {
    let (server, port) = Server::with_grpc(&[], &format!("{PROPERTIES}{}", keys(&[OLD_KEY])));
    let site = Site::of(server);
    let app = site.user("app", "app-password", &[("*", "r")]);
    let by_admin = |method: &str, target: &str| site.by(&site.admin, method, target);
    let publish = |text: &str, more: &str| {
        by_admin("POST", &format!("/v1/cs/configs?group=G&dataId=a.yaml&content={}{more}", crate::client::encode(text)))
    };
    let setting = json!({"name": "pw", "text": "one", "secret": true}).to_string();
    let target = format!("{VALUES}?accessToken={}", site.admin);
    site.server.post(&target, "application/json", setting.as_bytes()).expect_ok("a secret");
    publish("a: 1", "").expect_ok("a text");
    publish("a: 2", "&betaIps=127.0.0.1").expect_ok("a gray release");
    let mut client = Client::logged_in(port, &app).await;
    client.succeed("ConfigBatchListenRequest", listening("", "a.yaml", &md5("a: 2"))).await;
    let lack = "the user app listens to public/G/a.yaml, but lacks the permission r for :*:secret/pw";
    publish(SOURCE, "").expect_ok("a secret for all others");
    publish("a: 3", "&betaIps=127.0.0.1,127.0.0.9").expect_ok("another text for the listener");
    publish("a: 3", "&betaIps=127.0.0.9").expect_refusal(400, lack);
    by_admin("DELETE", "/v1/cs/variants?group=G&dataId=a.yaml&grayName=beta").expect_refusal(400, lack);

    let behind = "/v1/cs/variants?group=G&dataId=a.yaml&grayName=near&grayRuleExp=ClientIp%3D127.0.0.1&content=";
    by_admin("POST", &format!("{behind}{}", crate::client::encode(SOURCE)))
        .expect_ok("a gray release behind the first");
    let promotion = "/v1/cs/variants/promote?group=G&dataId=a.yaml&grayName=beta";
    by_admin("POST", promotion).expect_refusal(400, lack);
    by_admin("POST", &format!("{promotion}&force=true")).expect_ok("a forced promotion");
}

#[test]
fn a_read_that_lacks_a_right_is_a_failed_lookup() {
    let site = Site::start_with(&format!("{PROPERTIES}{}", keys(&[OLD_KEY])), &[]);
    let app = site.user("app", "app-password", &[(":G:config/a*", "r")]);
    let by =
        |user: &str, line: &str| run(&site.server, &format!("{line} --username {user} --password {user}-password"));
    site.user("keeper", "keeper-password", &[(":*:secret/*", "w"), ("*", "rw")]);
    by("keeper", "values set pw one --secret").is(0, &[]);
    for name in ["a.yaml", "b.yaml"] {
        let text = crate::client::encode(if name == "a.yaml" { SOURCE } else { "b: 1" });
        site.manage("POST", &format!("/v1/cs/configs?group=G&dataId={name}&content={text}"));
    }
    for name in ["a.yaml", "a.yaml", "b.yaml", "b-dev.yaml"] {
        assert_eq!(site.by(&app, "GET", &format!("/v1/cs/configs?group=G&dataId={name}")).status, 403);
    }
    let refused = |user: &str| {
        let all = by(user, "status --json").json()["refusedLookups"].take();
        Vec::from_iter(all.as_array().into_iter().flatten().map(|one| one["detail"].as_str().unwrap().to_owned()))
    };
    let lacks = [":*:secret/pw", ":G:config/b.yaml"]
        .map(|resource| format!("refused, because the user app lacks the permission r for {resource}"));
    assert_eq!(refused("keeper"), lacks);
    assert_eq!(refused("app"), lacks[..1]);
    by("keeper", "status").is(0, &["Failed lookups", "public/G/a.yaml"]);
    let journal = by("keeper", "journal --kind miss --json").out;
    assert_eq!(lacks.each_ref().map(|lack| journal.matches(lack).count()), [1, 1], "{journal}");
    assert!(!by("app", "journal --kind miss --json").out.contains("b.yaml"));
    site.manage("POST", "/v1/auth/permissions?role=app&resource=:*:secret/pw&action=r");
    assert_eq!(refused("keeper"), lacks[1..]);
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

    server.publish("b.yaml", "password: old");
    publish(address, "b.yaml", SOURCE, &[("tag", "canary")]).expect_ok("a gray release");
    let read = server.configuration("b.yaml&tag=canary").text();
    for more in [&[][..], &[("tag", "other")]] {
        publish(address, "b.yaml", &read, more).expect_refusal(400, "drops the reference to the secret pw");
    }
    publish(address, "b.yaml", "password: old", &[]).expect_ok("the unchanged text");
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
    by("keeper", "values set pw zero").is(0, &[]);
    by("keeper", "values undo pw").is(0, &[]);
    by("writer", "values set gone 1").is(0, &[]);
    by("writer", "values remove gone").is(0, &[]);
    by("keeper", "values undo gone").refuses(2, "lacks a right");
    for line in ["values set pw two", "values undo pw", "values remove pw", "values reseal"] {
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
    by("keeper", "values set pw two --wait").is(1, &["1 configuration that you may not read"]);
    assert!(client.next_within(Duration::from_secs(30)).await.is_some());
    assert_eq!(listed(), json!({"127.0.0.1": ""}));
}
