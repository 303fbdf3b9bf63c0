//! Tests that commands take a namespace by its name, and that an id wins.

use std::fs;

use super::{Folder, configs, publish_key, text};
use crate::client::form;
use crate::program::{Done, nacre};
use crate::requests::Requests;
use crate::server::Server;

fn with_namespaces(labels: &[(&str, &str)]) -> Server {
    let server = Server::start(&[]);
    for (id, name) in labels {
        server.change(
            "POST",
            &format!("/v1/console/namespaces?{}", form(&[("customNamespaceId", id), ("namespaceName", name)])),
        );
    }
    server
}

#[test]
fn every_command_takes_the_name_of_a_namespace() {
    let mut server = with_namespaces(&[("7f", "prod"), ("8a", "测试 (old)")]);
    let folder = Folder::of(&[]);
    configs(&server, &["pull", folder.path(), "-n", "prod"]).is(0, &["0 new"]);
    assert!(fs::read_to_string(folder.file(".metadata.yml")).unwrap().contains("namespace: \"7f\""));
    folder.write("G/a", "1");
    configs(&server, &["diff", folder.path()]).is(1, &["+ 7f/G/a"]);
    configs(&server, &["diff", folder.path(), "-n", "prod", "--json"]).is(1, &["\"7f\""]);
    configs(&server, &["apply", folder.path(), "-n", "prod", "--only", "prod/G/a", "-y"]).is(0, &["+ prod/G/a"]);
    configs(&server, &["apply", "namespace:prod", "-n", "测试 (old)", "-y"]).is(0, &["+ 测试 (old)/G/a"]);
    configs(&server, &["diff", folder.path(), "-n", "测试 (old)"]).is(0, &["1 unchanged"]);
    configs(&server, &["log", "-n", "prod"]).is(0, &["  prod  +1"]);
    configs(&server, &["undo", "2", "-n", "测试 (old)", "-y"]).is(0, &["1 removed"]);
    let written = Folder::of(&[(".metadata.yml", "namespace: prod\n"), ("G/b", "2")]);
    configs(&server, &["apply", written.path(), "--prune", "-y"]).is(0, &["+ prod/G/b", "- prod/G/a"]);

    let other = with_namespaces(&[("9c", "prod")]);
    configs(&other, &["apply", &format!("http://{}", server.address()), "-n", "prod", "-y"]).is(0, &["1 new"]);
    assert_eq!(text(&other, "9c/G/b").as_deref(), Some("2"));

    let run = |arguments: &[&str]| Done::from(nacre().args(arguments).output().unwrap());
    run(&["journal", "--namespace", "prod", "--server", &server.address().to_string()]).is(0, &["prod/G/b created"]);
    server.kill9();
    let home = server.home().display().to_string();
    run(&["journal", "--namespace", "prod", "--home", &home]).is(0, &["prod/G/b created"]);
    let backup = folder.file("backup.jsonl");
    run(&["store", "export", &format!("{home}/data"), &backup]).is(0, &[]);
    configs(&other, &["diff", &backup, "--from-namespace", "prod", "-n", "prod"]).is(0, &["1 unchanged"]);
}

#[test]
fn an_id_wins_over_a_name_and_an_ambiguous_name_is_refused() {
    let server = with_namespaces(&[("1", "2"), ("2", "twin"), ("3", "twin"), ("4", "used"), ("5", "public")]);
    publish_key(&server, "used/G/old", &[("content", "0")]);
    let folder = Folder::of(&[("G/a", "1")]);
    let apply = |name| configs(&server, &["apply", folder.path(), "-n", name, "-y"]);
    apply("2").is(0, &["+ 2/G/a"]);
    apply("public").is(0, &["+ public/G/a"]);
    apply("used").is(0, &["+ used/G/a", "for the namespace with this name, give 4"]);
    apply("twin").is(2, &["give one of their ids: 2, 3"]);
    assert!(["1/G/a", "3/G/a", "4/G/a", "5/G/a"].iter().all(|key| text(&server, key).is_none()));
}

#[test]
fn an_empty_namespace_begins_a_folder_but_empties_none() {
    let server = with_namespaces(&[("7f", "prod")]);
    let folder = Folder::of(&[("G/a", "1")]);
    configs(&server, &["pull", folder.path(), "-n", "typo"]).is(2, &["there is no namespace typo"]);
    configs(&server, &["pull", folder.path(), "--prune"]).is(0, &["0 removed"]);
    configs(&server, &["apply", folder.path(), "--prune", "-y"]).is(0, &["+ public/G/a"]);
    configs(&server, &["pull", folder.path()]).is(0, &["1 unchanged"]);
    configs(&server, &["pull", folder.path(), "-n", "prod", "--prune", "-y"]).is(2, &["no configurations"]);
    assert_eq!(fs::read_to_string(folder.file("G/a")).unwrap(), "1");
}
