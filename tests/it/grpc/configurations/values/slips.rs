//! Tests that a slip with a value is refused, or can be undone.

use std::fs::{self, File};
use std::thread;

use super::super::{PATIENCE, key, listening, md5, notified};
use super::secrets::{OLD_KEY, SOURCE, keys};
use super::{VALUES, set, store};
use crate::cluster::trio::Trio;
use crate::every_day::{at, run};
use crate::grpc::client::Client;
use crate::program::{Done, execute, nacre};
use crate::requests::Requests;
use crate::server::Server;
use crate::wait::{wait_for_part, wait_for_value};

/// Runs `nacre values` with `text` on its standard input.
fn piped(server: &Server, line: &str, text: &str) -> Done {
    let file = server.home().join("input");
    fs::write(&file, text).unwrap();
    let words = ["values"].into_iter().chain(line.split(' '));
    execute(nacre().args(words).args(["--server", &server.address().to_string()]).stdin(File::open(file).unwrap()))
}

fn previous_texts(server: &Server) -> usize {
    store(server, "export -").is(0, &[]).out.lines().filter(|row| row.contains(r#"{"previous":"#)).count()
}

#[test]
fn a_text_from_standard_input_only_makes_a_new_value_of_a_named_kind() {
    let server = Server::configured(&[], &keys(&[OLD_KEY]));
    run(&server, "values set region eu --shared").is(0, &[]);
    piped(&server, "set pw - --secret -n prod", "one\n").is(0, &[]);
    for slip in ["set pw", "set pw -", "set p-w -n prod", "set region -n prod", "set pw --shared"] {
        piped(&server, slip, "two\n").refuses(2, "--secret or --plain");
    }
    piped(&server, "set pw --plain -n prod", "two\n").refuses(2, "is a secret");
    piped(&server, "set pw -n prod", "two\n").is(0, &["The secret pw"]);
    piped(&server, "set region - --shared", "us\n").is(0, &[]);
    piped(&server, "set dash --plain", "-").is(0, &[]);
    let texts = server.fetch_json(VALUES).as_array().unwrap().iter().map(|one| one["text"].clone()).collect::<Vec<_>>();
    assert_eq!(texts, ["-", "us"]);
}

#[test]
fn an_undo_brings_the_previous_text_back_and_keeps_a_secret_secret() {
    let mut server = Server::configured(&[], &keys(&[OLD_KEY]));
    run(&server, "values set pw readable").is(0, &[]);
    server.publish("a.yaml", SOURCE);
    run(&server, "values undo pw").refuses(2, "has no previous text");
    for (line, text) in [
        ("set pw two", "two"),
        ("set pw two", "two"),
        ("undo pw", "readable"),
        ("set pw three --secret", "three"),
        ("set pw three", "three"),
    ] {
        run(&server, &format!("values {line}")).is(0, &["for 1 configuration"]);
        assert_eq!(server.configuration("a.yaml").text(), format!("password: \"{text}\"\n"), "{line}");
    }
    assert!(!store(&server, "export -").is(0, &[]).out.contains("readable"));
    server.crash();
    for text in ["readable", "three"] {
        run(&server, "values undo pw").is(0, &["The secret pw has its previous text again"]);
        assert_eq!(server.configuration("a.yaml").text(), format!("password: \"{text}\"\n"));
    }

    server.change("DELETE", "/v1/cs/configs?group=G&dataId=a.yaml");
    run(&server, "values remove pw").is(0, &[]);
    run(&server, "values undo pw").is(0, &["The secret pw"]);
    run(&server, "values undo pw").refuses(2, "has no previous text");
    run(&server, "values remove pw").is(0, &[]);
    run(&server, "values set pw wrong").is(0, &["The value pw"]);
    server.publish("a.yaml", "password: ${nacre.value.pw}");
    run(&server, "values undo pw").refuses(2, "needs double quotes");
    server.publish("a.yaml", SOURCE);
    run(&server, "values undo pw").is(0, &["The secret pw"]);
    assert_eq!(server.configuration("a.yaml").text(), "password: \"three\"\n");
}

#[test]
fn previous_texts_give_way_as_the_history_does() {
    let mut server = Server::configured(&["--durability", "written"], "nacre.configurations.quota-bytes=1MB\n");
    let largest = "x".repeat(64 << 10);
    for name in (0..40).map(|number| format!("v{number}")) {
        set(server.address(), &name, &largest).expect_ok(&name);
        server.change("DELETE", &format!("{VALUES}?name={name}"));
    }
    server.term();
    assert!((10..16).contains(&previous_texts(&server)), "{}", previous_texts(&server));
    server.configure("nacos.config.retention.days=0\n");
    server.restart();
    wait_for_value(PATIENCE, "the previous texts", 0, || previous_texts(&server));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_change_can_wait_for_the_listeners_of_all_members() {
    let mut trio = Trio::stopped(&keys(&[OLD_KEY]));
    let port = trio.servers[1].enable_grpc();
    trio = trio.started();
    let first = trio.servers[0].address();
    wait_for_part(PATIENCE, "No client listens", || at(first, "values set pw one --secret --wait").out);
    trio.servers[1].publish("a.yaml", SOURCE);
    let mut client = Client::connect_lively(port).await;
    client.succeed("ConfigBatchListenRequest", listening("", "a.yaml", &md5("password: \"one\"\n"))).await;
    at(first, "values set pw two --wait --timeout 1s").is(1, &["has an old text of public/G/a.yaml"]);
    assert_eq!(notified(&mut client).await, ["", "a.yaml"]);

    let waiting = thread::spawn(move || at(first, "values set pw three --wait --json"));
    assert_eq!(notified(&mut client).await, ["", "a.yaml"]);
    let read = client.succeed("ConfigQueryRequest", key("a.yaml")).await;
    assert!(!waiting.is_finished());
    client.succeed("ConfigBatchListenRequest", listening("", "a.yaml", read["md5"].as_str().unwrap())).await;
    assert_eq!(waiting.join().unwrap().is(0, &[]).json()["listeners"], 1);
    run(&trio.servers[2], "values undo pw").is(0, &[]);
    assert_eq!(trio.servers[0].configuration("a.yaml").text(), "password: \"two\"\n");
}
