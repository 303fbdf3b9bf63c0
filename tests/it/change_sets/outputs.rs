//! Tests that neither a log nor a server gets a password unasked.

use std::process::Command;

use super::*;
use crate::program::succeed;

const LOCAL: &str = "/G/shop-local.yaml";

#[test]
fn a_plan_that_nobody_reads_has_no_content_unless_it_is_asked_for() {
    let (server, folder) = (Server::start(&[]), Folder::of(&[("G/a", "of-the-file")]));
    let prints_content = |words: &[&str]| {
        publish_key(&server, "/G/a", &[("content", &format!("of-the-server {}", words.join(" ")))]);
        let printed = configs(&server, words).printed();
        assert!(printed.contains("1 changed") || printed.contains("\"applied\": true"), "{printed}");
        printed.contains("of-the-")
    };
    let apply = ["apply", folder.path(), "--yes"];
    publish_key(&server, "/G/a", &[("content", "of-the-first-version")]);
    let first = configs(&server, &["history", "G/a", "--json"]).json()[0]["version"].to_string();
    for words in [
        &apply[..],
        &[&apply[..], &["--json"]].concat(),
        &["undo", "1", "--force", "--yes"],
        &["rollback", "G/a", &first, "--yes"],
    ] {
        assert!(!prints_content(words), "{words:?}");
    }
    assert!(prints_content(&[&apply[..], &["--texts"]].concat()));
    assert!(prints_content(&["rollback", "G/a", &first, "--yes", "--texts"]));
    assert!(prints_content(&["diff", folder.path(), "--yes"]) && prints_content(&apply[..2]));
}

fn with_local_file() -> Folder {
    Folder::of(&[
        ("G/shop.yaml", "a: 1"),
        ("G/shop-local.yaml", "password: of-one-person"),
        (".gitignore", "*-local.*"),
    ])
}

#[test]
fn an_apply_refuses_to_create_or_change_what_git_ignores() {
    let (server, folder) = (Server::start(&[]), with_local_file());
    let apply = |more: &[&str]| configs(&server, &[&["apply", folder.path(), "--yes", "--texts"], more].concat());
    configs(&server, &["diff", folder.path()]).is(1, &["an apply needs --publish-ignored"]);
    let refused = apply(&[]).is(2, &["G/shop-local.yaml: git ignores this file"]).printed();
    assert!(!refused.contains("of-one-person") && text(&server, "/G/shop.yaml").is_none(), "{refused}");
    apply(&["--only", "shop.yaml"]).is(0, &["1 new"]);
    apply(&["--publish-ignored"]).is(0, &["1 new"]);
    apply(&[]).is(0, &["2 unchanged"]);
    folder.write("G/shop-local.yaml", "password: another");
    apply(&[]).is(2, &["1 refused"]);
    if !crate::server::is_under_wine() {
        for words in [&["init", "--quiet"][..], &["add", "--force", "G"]] {
            succeed(Command::new("git").current_dir(folder.path()).args(words));
        }
        apply(&[]).is(0, &["1 changed"]);
        folder.write("G/mine.yaml", "a: 1");
        folder.write(".own-patterns", "mine.*");
        let setting = ["config", "core.excludesFile", &folder.file(".own-patterns")];
        succeed(Command::new("git").current_dir(folder.path()).args(setting));
        apply(&[]).is(2, &["G/mine.yaml: git ignores this file"]);
        folder.write(".own-patterns", "*");
        apply(&[]).is(0, &["1 new"]);
    }
}

#[test]
fn a_directory_that_git_ignores_as_a_whole_is_applied_whole() {
    for patterns in ["/target/\n*-local.*", "*-local.*\nout", "*"] {
        let (server, folder) = (Server::start(&[]), Folder::of(&[("target/out/G/shop-local.yaml", "a: 1")]));
        folder.write(".gitignore", patterns);
        configs(&server, &["apply", &folder.file("target/out"), "--yes"]).is(0, &["1 new"]);
    }
}

#[test]
fn a_preload_leaves_out_what_git_ignores_and_says_so() {
    let folder = with_local_file();
    let server = Server::start(&["--preload", folder.path()]);
    server.wait_for_output("G/shop-local.yaml is left out, because git ignores it");
    assert_eq!(["/G/shop.yaml", LOCAL].map(|key| text(&server, key).is_some()), [true, false]);
    assert!(text(&Server::start(&["--preload", folder.path(), "--preload-ignored"]), LOCAL).is_some());
}
