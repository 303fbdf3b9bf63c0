//! Tests of the versions of one configuration: `nacre configs history`, `rollback` and `listeners`, and the guard `seen`.

use super::*;
use crate::cluster::trio::Trio;

const KEY: &str = "/G/shop.yaml";
const GRAY: [(&str, &str); 2] = [("grayName", "canary"), ("grayRuleExp", "zone=a")];

fn versions(server: &Server) -> Vec<Value> {
    serde_json::from_value(configs(server, &["history", "G/shop.yaml", "--json"]).is(0, &[]).json()).unwrap()
}

fn changes(server: &Server) -> Vec<String> {
    let line =
        |one: &Value| format!("{} {}", one["change"].as_str().unwrap(), one["variant"].as_str().unwrap_or("main"));
    versions(server).iter().map(line).collect()
}

fn number(version: &Value) -> String {
    version["version"].to_string()
}

/// Returns the token of the plan that a route has for the key.
fn token(server: &Server, path: &str, more: &[(&str, &str)]) -> String {
    about_key(server, path, KEY, more)["entries"][0]["token"].as_str().unwrap().to_owned()
}

fn status(server: &Server, method: &str, path: &str, more: &[(&str, &str)]) -> u16 {
    let answer = server.ask(method, &format!("/v1/cs/{path}?{}", parameters(KEY, more)));
    assert!(answer.status == 200 || answer.text().contains("the plan is outdated"), "{}", answer.text());
    answer.status
}

#[test]
fn a_rollback_brings_back_what_a_change_has_published_unless_somebody_overtakes_it() {
    let server = Server::start(&[]);
    publish_key(&server, KEY, &[("content", "color: red\n"), ("desc", "first")]);
    publish_key(&server, KEY, &[("content", "color: blue\n"), ("desc", "second")]);
    publish_key(&server, KEY, &[("content", "color: green\n"), ("config_tags", "kept")]);
    let [green, blue, red] = versions(&server).iter().map(number).collect::<Vec<_>>().try_into().unwrap();
    configs(&server, &["history", "shop.yaml", "--group", "G"]).is(0, &[&green, "updated, current", &red, "created"]);
    configs(&server, &["history", "shop.yaml"]).is(1, &["not found", "--group G"]);
    configs(&server, &["rollback", "shop.yaml", &blue]).is(1, &["not found"]);
    configs(&server, &["rollback", "G/shop.yaml", "7"]).is(2, &["has no version 7"]);
    configs(&server, &["rollback", "G/shop.yaml", &green]).is(0, &["1 unchanged"]);

    let arguments = ["rollback", "G/shop.yaml", &blue];
    finish(start(&server, &arguments), "n\n").is(1, &["-color: green", "+color: blue", r#"desc: "" -> "second""#]);
    let hidden = finish(start(&server, &[&arguments[..], &["--no-texts"]].concat()), "n\n").is(1, &["desc: changed"]);
    assert!(!hidden.out.contains("color"), "{}", hidden.out);
    let waiting = shown(&server, &arguments);
    publish_key(&server, KEY, &[("content", "color: green\n"), ("desc", "third")]);
    finish(waiting, "y\n").is(1, &["nothing was applied"]);
    assert_eq!(text(&server, KEY).unwrap(), "color: green\n");

    finish(start(&server, &arguments), "y\n").is(0, &["Applied"]);
    let now = about_key(&server, "configs", KEY, &[("show", "all")]);
    assert_eq!([&now["content"], &now["desc"], &now["configTags"]], ["color: blue\n", "third", "kept"]);
    assert_eq!(changes(&server)[0], "rolled back main");
}

#[test]
fn a_deleted_configuration_comes_back_with_its_gray_release_from_either_of_their_versions() {
    for chosen in [2, 3] {
        let server = Server::start(&[]);
        publish_key(&server, KEY, &[("content", "main"), ("desc", "described")]);
        publish_key(&server, KEY, &[("content", "gray"), GRAY[0], GRAY[1]]);
        server.change("DELETE", &format!("/v1/cs/configs?{}", parameters(KEY, &[])));
        assert_eq!(changes(&server), ["deleted main", "deleted canary", "created canary", "created main"]);
        let all = versions(&server);
        configs(&server, &["rollback", "G/shop.yaml", &number(&all[0]), "-y"]).is(2, &["is a deletion"]);
        configs(&server, &["rollback", "G/shop.yaml", &number(&all[chosen]), "-y", "--texts"])
            .is(0, &["+ public/G/shop.yaml, gray release canary", r#"grayRuleExp: "" -> "zone=a""#, "2 new"]);
        assert_eq!(changes(&server)[..2], ["rolled back main", "created canary"]);
        assert_eq!(about_key(&server, "configs", KEY, &[("show", "all")])["desc"], "described");

        // Now the deletion is past, so a version only stands for its own text.
        server.change("DELETE", &format!("/v1/cs/variants?{}", parameters(KEY, &GRAY[..1])));
        publish_key(&server, KEY, &[("content", "later")]);
        configs(&server, &["rollback", "G/shop.yaml", &number(&all[3]), "-y"]).is(0, &["0 new, 1 changed"]);
    }
}

#[test]
fn the_listeners_of_all_members_are_listed_with_their_gray_release() {
    let trio = Trio::start("");
    let [asked, other, _] = &trio.servers;
    configs(asked, &["listeners", "G/a"]).is(1, &["not found"]);
    publish_key(other, "/G/a", &[("content", "2")]);
    configs(asked, &["listeners", "G/a"]).is(0, &["no client listens"]);
    publish_key(other, "/G/a", &[("content", "1"), ("betaIps", "127.0.0.1")]);
    let listener = listen(other, MD5S[0]);
    configs(asked, &["listeners", "G/a"]).is(0, &["127.0.0.1", "up to date", "beta", "shop"]);
    let listed = &configs(asked, &["listeners", "G/a", "--json"]).is(0, &[]).json()["listeners"][0];
    assert!(listed["isCurrent"] == true && listed["variant"] == "beta", "{listed}");
    publish_key(other, "/G/a", &[("content", "3"), ("betaIps", "127.0.0.1")]);
    listener.join().unwrap();
}

#[test]
fn each_change_of_a_key_is_refused_if_anything_of_the_key_has_changed_since_its_plan() {
    let server = Server::start(&[]);
    publish_key(&server, KEY, &[("content", "main"), ("desc", "old")]);
    publish_key(&server, KEY, &[("content", "gray"), ("desc", "old"), GRAY[0], GRAY[1]]);
    let outdated = token(&server, "variants/promote", &GRAY[..1]);
    publish_key(&server, KEY, &[("content", "main"), ("desc", "new")]);
    let before = versions(&server);
    let first = number(before.last().unwrap());
    for (method, path, more) in [
        ("POST", "configs", vec![("content", "x")]),
        ("POST", "variants", vec![("content", "x"), GRAY[0], GRAY[1]]),
        ("POST", "variants/promote", vec![GRAY[0]]),
        ("POST", "history/rollback", vec![("version", &first)]),
        ("DELETE", "variants", vec![GRAY[0]]),
        ("DELETE", "configs", vec![]),
    ] {
        assert_eq!(status(&server, method, path, &[&more[..], &[("seen", &outdated)]].concat()), 400, "{path}");
    }
    assert_eq!(versions(&server), before);

    // This promotion takes two commands, because it keeps the newer description.
    let seen = token(&server, "variants/promote", &GRAY[..1]);
    assert_eq!(status(&server, "POST", "variants/promote", &[GRAY[0], ("seen", &seen)]), 200);
    let now = about_key(&server, "configs", KEY, &[("show", "all")]);
    assert_eq!([&now["content"], &now["desc"]], ["gray", "new"]);
}

#[test]
fn of_guarded_changes_at_all_members_one_wins() {
    let trio = Trio::start("");
    publish_key(&trio.servers[0], KEY, &[("content", "same")]);
    let first = number(&versions(&trio.servers[0])[0]);
    for round in 0..10 {
        let seen = token(&trio.servers[0], "history/rollback", &[("version", &first)]);
        let statuses = thread::scope(|scope| {
            let send = |(side, server)| {
                let (seen, description) = (&seen, format!("{round} {side}"));
                scope.spawn(move || {
                    status(server, "POST", "configs", &[("content", "same"), ("desc", &description), ("seen", seen)])
                })
            };
            let sent: Vec<_> = trio.servers.iter().enumerate().map(send).collect();
            sent.into_iter().map(|thread| thread.join().unwrap()).collect::<Vec<_>>()
        });
        assert_eq!(statuses.iter().filter(|status| **status == 200).count(), 1, "{statuses:?}");
    }
    assert_eq!(versions(&trio.servers[2]).len(), 11);
}
