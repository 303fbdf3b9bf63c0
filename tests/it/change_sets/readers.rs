//! Tests that a folder means the same to `pull`, `apply` and `--preload`.

use std::collections::BTreeMap;

use super::owners::publish_as_application;
use super::*;

const QUICK: [&str; 2] = ["--durability", "off"];

/// Returns all that a server says about the configurations of a namespace, by their paths.
fn contents(server: &Server, namespace: &str) -> BTreeMap<String, Value> {
    let choice = format!(r#"{{"namespace":"{namespace}"}}"#);
    let source = server.exchange("POST", "/v1/cs/source", &[], Some(choice.as_bytes())).unwrap().json();
    let path = |one: &Value| format!("{}/{}", one["group"].as_str().unwrap(), one["dataId"].as_str().unwrap());
    source["texts"].as_array().unwrap().iter().map(|one| (path(one), one.clone())).collect()
}

fn fill_at_random(random: &mut fastrand::Rng, server: &Server, namespace: &str) {
    publish_key(server, &format!("{namespace}/G/first"), &[("content", "1")]);
    for number in 0..12 {
        let group = random.choice(["G", "DEFAULT_GROUP", "mapping", "商店"]).unwrap();
        let name = random.choice(["a.yaml", "b.json", ".c", "d:provider", "README.md", "e.bak"]).unwrap();
        let key = format!("{namespace}/{group}/{name}");
        if random.bool() {
            publish_as_application(server, &key, "{[ no syntax\r\n");
        } else {
            let text = random.choice(["1", "\u{feff}2\r\n", "\"Zürich 订单\"\n"]).unwrap();
            let kind = random.choice(["text", "yaml", "json"]).unwrap();
            publish_key(server, &key, &[("content", text), ("type", kind), ("desc", &format!("No. #{number}"))]);
        }
    }
}

#[test]
fn a_pulled_folder_reproduces_its_server_by_apply_and_by_preload() {
    for seed in 0..8 {
        let (mut random, namespace) = (fastrand::Rng::with_seed(seed), ["public", "dev"][seed as usize % 2]);
        let (original, folder) = (Server::start(&QUICK), Folder::of(&[]));
        fill_at_random(&mut random, &original, namespace);
        configs(&original, &["pull", folder.path(), "-n", namespace]).is(0, &["belongs to an application"]);
        configs(&original, &["diff", folder.path(), "--prune"]).is(0, &[]);

        let mut expected = contents(&original, namespace);
        let strays = ["Makefile", "compose.yml", "README.md", ".github/ci.yml", "G/first~"];
        strays.iter().filter(|_| random.bool()).for_each(|name| folder.write(name, "a: 1"));
        if seed >= 4 {
            let own = random.choice(expected.keys()).unwrap().clone();
            let manifest = fs::read_to_string(folder.file(".metadata.yml")).unwrap();
            folder.write(".metadata.yml", manifest.replace("\nignore:\n", &format!("\nignore:\n- \"{own}\"\n")));
            expected.remove(&own);
        }
        let (applied, preloaded) = (Server::start(&QUICK), Server::start(&["--preload", folder.path()]));
        configs(&applied, &["diff", folder.path()]).is(1, &[&format!("Plan: {} new", expected.len())]);
        configs(&applied, &["apply", folder.path(), "--yes"]).is(0, &[]);
        assert_eq!(contents(&applied, namespace), expected, "seed {seed}");
        assert_eq!(contents(&preloaded, namespace), expected, "seed {seed}");
        configs(&preloaded, &["diff", folder.path(), "--prune"]).is(0, &[]);
    }
}

#[test]
fn the_key_of_an_application_is_created_once_and_then_left_alone() {
    let (original, copy, folder) = (Server::start(&QUICK), Server::start(&QUICK), Folder::of(&[]));
    publish_as_application(&original, "/RULES/flow", "1");
    configs(&original, &["pull", folder.path()]).is(0, &[]);
    let waiting = shown(&copy, &["apply", folder.path()]);
    publish_as_application(&copy, "/RULES/flow", "2");
    finish(waiting, "yes\n").is(1, &["outdated"]);
    configs(&copy, &["apply", folder.path(), "--yes", "--prune"]).is(0, &["0 new, 0 changed, 0 removed"]);
    assert_eq!(text(&copy, "/RULES/flow").unwrap(), "2");
}

#[test]
fn a_folder_of_people_is_preloaded_as_it_is_applied_and_names_no_new_namespace() {
    let folder = Folder::of(&[("G/a.yml", "a: 1"), ("Makefile", "all:"), ("push.sh", "echo"), ("README.md", "#")]);
    let (applied, preloaded) = (Server::start(&QUICK), Server::start(&["--preload", folder.path()]));
    configs(&applied, &["apply", folder.path(), "--yes"]).is(0, &["1 new"]);
    assert_eq!(contents(&preloaded, "public"), contents(&applied, "public"));
    folder.write(".metadata.yml", "namespace: prdo");
    configs(&applied, &["apply", folder.path(), "--yes"]).is(2, &["there is no namespace prdo"]);
}

#[test]
fn a_preload_from_an_ignored_folder_only_leaves_out_the_loose_file_that_git_names() {
    for whole in ["out/", "/out/*", "out/**"] {
        let folder = Folder::of(&[("out/G/a", "1"), ("out/shop.yaml", "a: 1"), ("out/secrets.yaml", "a: 2")]);
        folder.write(".gitignore", whole);
        folder.write(".git/info/exclude", "secrets.*");
        let server = Server::start(&["--preload", &folder.file("out")]);
        let keys = ["/G/a", "/DEFAULT_GROUP/shop.yaml", "/DEFAULT_GROUP/secrets.yaml"];
        assert_eq!(keys.map(|key| text(&server, key).is_some()), [true, true, false], "{whole}");
        server.wait_for_output("secrets.yaml is left out, because git ignores it");
    }
}
