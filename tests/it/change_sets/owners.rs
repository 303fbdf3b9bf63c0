//! Tests of whose a configuration is: what `--prune` spares, what a plan warns of, and what a pull keeps.

use std::collections::{BTreeMap, BTreeSet};

use super::*;

/// Publishes as the Java client 1.x does.
pub(super) fn publish_as_application(server: &Server, key: &str, text: &str) {
    let target = format!("/v1/cs/configs?{}", parameters(key, &[("content", text)]));
    let answer = server.ask_with("POST", &target, &[("Client-Version", "1.4.2")]);
    assert_eq!(answer.text(), "true");
}

#[test]
fn a_key_stays_an_applications_through_edits_undos_and_kills() {
    let (mut server, folder) = (Server::start(&[]), Folder::of(&[("G/own", "1"), ("RULES/flow", "3")]));
    let prune = |server: &Server, only| configs(server, &["apply", folder.path(), "--prune", "--yes", "--only", only]);
    publish_as_application(&server, "/RULES/flow", "1");
    publish_key(&server, "/RULES/flow", &[("content", "2")]);
    prune(&server, "*").is(0, &["1 new, 1 changed"]);
    prune(&server, "*").is(0, &["2 unchanged"]);
    fs::remove_file(folder.file("RULES/flow")).unwrap();
    server.crash();
    for only in ["*", "flow", "R*/*"] {
        prune(&server, only).is(0, &["public/RULES/flow is spared: it belongs to an application", "0 removed"]);
    }
    prune(&server, "RULES/*").is(0, &["1 removed"]);
    configs(&server, &["undo", "2", "--yes"]).is(0, &["1 new"]);
    prune(&server, "*").is(0, &["0 removed"]);
    assert!(!about_key(&server, "configs", "/RULES/flow", &[("show", "all")]).to_string().contains("application"));

    create_namespace(&server, "copy");
    configs(&server, &["apply", "namespace:public", "-n", "copy", "--yes"]).is(0, &["2 new"]);
    configs(&server, &["diff", "namespace:copy"]).is(0, &["2 unchanged"]);
    configs(&server, &["diff", folder.path(), "-n", "copy", "--prune"]).is(1, &["- copy/RULES/flow"]);
}

#[test]
fn a_plan_names_the_hotfixes_that_it_reverts() {
    let (server, names) = (Server::start(&[]), ["G/adopted", "G/calm", "G/edited", "G/removed"]);
    publish_key(&server, "/G/adopted", &[("content", "1")]);
    let folder = Folder::of(&names.map(|name| (name, "1")));
    let warned = || {
        let plan = configs(&server, &["diff", folder.path(), "--prune", "--json"]).json();
        let entries = plan["entries"].as_array().unwrap().iter().filter(|entry| entry["warnings"].is_array());
        entries.map(|entry| entry["dataId"].as_str().unwrap()).collect::<Vec<_>>().join(" ")
    };
    configs(&server, &["apply", folder.path(), "--yes"]).is(0, &["3 new"]);
    for key in ["/G/edited", "/G/added"] {
        publish_key(&server, key, &[("content", "urgent"), ("src_user", "on-call")]);
    }
    server.ask("DELETE", "/v1/cs/configs?group=G&dataId=removed");
    folder.write("G/calm", "2");
    configs(&server, &["apply", folder.path(), "--yes", "--only", "calm"]).is(0, &["1 changed"]);
    names.iter().for_each(|name| folder.write(name, "3"));
    assert_eq!(warned(), "added edited removed");
    configs(&server, &["apply", folder.path(), "--yes", "--prune"]).is(0, &["changed by on-call from 127.0.0.1 at 20"]);
    names.iter().for_each(|name| folder.write(name, "4"));
    assert_eq!(warned(), "");
    configs(&server, &["undo", "3", "--only", "calm", "--yes"]).is(0, &[]);
    assert_eq!(warned(), "calm");
}

#[test]
fn a_pulled_folder_knows_its_namespace_and_keeps_its_edits() {
    let (server, folder) = (Server::start(&[]), Folder::of(&[]));
    let run = |words: &[&str]| configs(&server, &[words, &[folder.path()]].concat());
    let manifest = || fs::read_to_string(folder.file(".metadata.yml")).unwrap();
    let edit = |old: &str, new: &str| folder.write(".metadata.yml", manifest().replacen(old, new, 1));
    publish_key(&server, "/G/public", &[("content", "1")]);
    publish_as_application(&server, "prod/RULES/flow", "1");
    run(&["pull", "-n", "prod"]).is(0, &["RULES/flow belongs to an application"]);
    publish_as_application(&server, "prod/RULES/flow", "2");
    run(&["check"]).is(0, &[]);
    run(&["apply", "--prune", "--yes"]).is(0, &["0 new, 0 changed, 0 removed"]);
    publish_key(&server, "prod/G/a.json", &[("content", "{/* a */}"), ("type", "json")]);
    run(&["pull", "--yes"]).is(0, &["1 new, 1 changed"]);
    run(&["diff", "-n", "public"]).is(1, &["+ public/G/a.json", "that of the namespace prod"]);
    for part in ["G", "G/a.json"] {
        configs(&server, &["diff", &folder.file(part), "--group", "G", "--prune"]).is(2, &["a part of a folder"]);
    }

    run(&["check"]).is(1, &["G/a.json: line 1"]);
    edit("type: json", "type: json\n  check: false");
    publish_key(&server, "prod/G/b", &[("content", "1")]);
    run(&["pull"]).is(0, &["1 new"]);
    folder.write("G/a.json", "<<<<<<< HEAD\n{}\n=======\n>>>>>>> topic\n");
    run(&["apply", "--yes"]).is(2, &["merge conflict"]);
    folder.write("G/a.json", "{/* b */}");
    run(&["check"]).is(0, &[]);
    run(&["apply", "--yes"]).is(0, &["1 changed"]);

    for (name, old, new) in [("c", "metadata:", "metadata: # ours"), ("d", "desc: \"\"", "desc: ours")] {
        edit(old, new);
        publish_key(&server, &format!("prod/G/{name}"), &[("content", "1")]);
        run(&["pull", "--only", "b"]).is(0, &[]);
        run(&["pull"]).is(2, &["~ .metadata.yml", "nobody has answered"]);
        assert!(manifest().contains("ours"));
        run(&["pull", "--yes"]).is(0, &["1 new"]);
    }
    assert!(manifest().contains("check: false") && manifest().contains("- \"RULES/flow\""), "{}", manifest());
}

#[test]
fn a_pull_only_asks_about_values_that_the_server_has_never_had() {
    let (server, folder) = (Server::start(&[]), Folder::of(&[]));
    let manifest = || fs::read_to_string(folder.file(".metadata.yml")).unwrap();
    let pull = || configs(&server, &["pull", folder.path()]);
    publish_key(&server, "/G/a", &[("content", "1"), ("desc", "No. #1")]);
    publish_key(&server, "/G/gone", &[("content", "1"), ("desc", "brief")]);
    pull().is(0, &["2 new"]);
    publish_key(&server, "/G/a", &[("content", "1"), ("type", "yaml"), ("desc", "second"), ("config_tags", "x")]);
    fs::remove_file(folder.file("G/gone")).unwrap();
    server.ask("DELETE", "/v1/cs/configs?group=G&dataId=gone");
    pull().is(0, &["1 unchanged"]);
    assert!(manifest().contains("type: yaml") && manifest().contains("second") && !manifest().contains("gone"));
    folder.write(".metadata.yml", manifest().replace("type: yaml", "type: json"));
    pull().is(2, &["~ .metadata.yml"]);
}

#[test]
fn the_name_in_a_plan_is_a_pattern_and_an_empty_manifest_prunes_nothing() {
    let (server, folder) = (Server::start(&[]), Folder::of(&[("G/a", "1"), (".metadata.yml", "")]));
    let run = |words: &[&str]| configs(&server, &[words, &[folder.path(), "--prune", "--yes"]].concat());
    for key in ["/G/b", "prod/G/b", "prod/G/c", "prod/KEYS/d"] {
        publish_key(&server, key, &[("content", "1")]);
    }
    run(&["apply"]).is(2, &[".metadata.yml is empty"]);
    run(&["pull"]).is(2, &[".metadata.yml is empty"]);
    run(&["apply", "-n", "prod", "--only", "public/G/b"]).is(2, &["no configuration of the source is chosen"]);
    run(&["apply", "-n", "prod", "--only", "prod/G/b"]).is(0, &["0 new, 0 changed, 1 removed"]);
    folder.write(".metadata.yml", "namespace: prod\nignore: [KEYS]");
    run(&["apply"]).is(0, &["prod/KEYS/d is spared", "1 new, 0 changed, 1 removed"]);
    assert!(text(&server, "/G/b").is_some());
}

#[test]
fn git_protects_in_a_worktree_but_not_all_of_a_generated_folder() {
    let (server, folder) = (Server::start(&[]), Folder::of(&[("tree/out/G/a", "1"), ("tree/.gitignore", "out/*\n")]));
    folder.write("tree/.git", "gitdir: ../main/.git/worktrees/tree\n");
    folder.write("main/.git/worktrees/tree/commondir", "../..\n");
    folder.write("main/.git/info/exclude", "secret\n");
    ["/G/old", "/G/secret"].iter().for_each(|key| publish_key(&server, key, &[("content", "1")]));
    let prune = ["apply", &folder.file("tree/out"), "--prune", "--yes"];
    configs(&server, &prune).is(0, &["- public/G/old", "G/secret is spared"]);
    configs(&server, &[&prune[..], &["--no-gitignore"]].concat()).is(0, &["- public/G/secret"]);
}

/// Gives a key a random fate in the folder `prod` of a repository. Returns `Some(true)` if the folder lacks it without
/// any excuse, and `None` if the folder writes it.
fn place_at_random(
    random: &mut fastrand::Rng,
    repository: &Folder,
    [namespace, group, name]: [&str; 3],
) -> Option<bool> {
    let append = |file: &str, line: String| {
        repository.write(file, fs::read_to_string(repository.file(file)).unwrap_or_default() + &line + "\n");
    };
    let fate = random.usize(..18);
    match fate {
        0 | 1 => append(&format!("prod/{group}/{name}"), "new".into()),
        2 => append(&format!("prod/{group}/old/{name}"), "new".into()),
        3 => append(&format!("prod/backup/{group}/{name}"), "new".into()),
        4 => append(".gitignore", format!("/prod/{group}/{name}")),
        5 => append("prod/.gitignore", format!("{name}*")),
        6 => append(&format!("prod/{group}/.gitignore"), format!("/{name}")),
        7 => append("prod/.metadata.yml", format!("- '*/{name}'")),
        8 => {
            append(&format!("prod/{group}/{name}"), "new".into());
            append("prod/.metadata.yml", format!("- {group}/{name}"));
        }
        9 => append(&format!("prod/{name}"), "new".into()),
        10 => append(".git/info/exclude", format!("prod/{group}/{name}")),
        11 => append("prod/.metadata.yml", format!("- {namespace}/{group}/{name}")),
        12 => append("prod/.metadata.yml", format!("- .\\{group}\\{name}")),
        13 => append(".gitignore", format!("/test/{group}/{name}")),
        _ => {}
    }
    (fate > 1).then_some(fate > 12)
}

#[test]
fn an_apply_removes_only_what_its_plan_lists_as_the_folders_own() {
    let (server, mut totals) = (Server::start(&["--durability", "off"]), [0; 2]);
    publish_key(&server, "/G/bystander", &[("content", "old")]);
    for seed in 0..60 {
        let (mut random, namespaces) = (fastrand::Rng::with_seed(seed), [format!("a{seed}"), format!("b{seed}")]);
        let manifest = format!("namespace: {}\nignore:\n", namespaces[0]);
        let mut files = vec![(".git/HEAD", ""), ("prod/.metadata.yml", &manifest)];
        files.extend(["prod/G/kept", "prod/H/kept", "prod/mapping/kept"].map(|name| (name, "new")));
        let (repository, target) = (Folder::of(&files), &namespaces[random.usize(..2)]);
        let (prunes, only) = (random.u8(..5) > 0, random.choice(["*", "*/k*", "G/*", "mapping/k*", "m*/*"]).unwrap());
        let (mut expected, mut own, mut spared) = (BTreeMap::new(), BTreeSet::new(), BTreeSet::new());
        for letter in 'a'..='l' {
            let (group, name) = (random.choice(["G", "H", "mapping"]).unwrap(), format!("k-{letter}"));
            let is_missing = place_at_random(&mut random, &repository, [&namespaces[0], group, &name]);
            for namespace in &namespaces {
                let (key, is_of_library) = (format!("{namespace}/{group}/{name}"), random.u8(..3) == 0);
                if is_of_library {
                    publish_as_application(&server, &key, "old");
                } else {
                    publish_key(&server, &key, &[("content", "old")]);
                }
                let is_chosen = namespace == target && (only.starts_with('*') || only[..1] == group[..1]);
                let is_free = !is_of_library && group != "mapping" || only.starts_with(&format!("{group}/"));
                if let Some(is_missing) = is_missing.filter(|_| is_chosen && prunes) {
                    if is_missing && is_free { &mut own } else { &mut spared }.insert(key.clone());
                }
                let text = if is_chosen && is_missing.is_none() { "new\n" } else { "old" };
                expected.insert(key.clone(), (!own.contains(&key)).then_some(text));
            }
        }
        let folder = repository.file("prod");
        let mut words = vec!["apply", &folder, "--yes", "--json"];
        words.extend(prunes.then_some("--prune"));
        words.extend(["--only", only].into_iter().filter(|_| only != "*"));
        words.extend(["--namespace", target].into_iter().filter(|_| *target != namespaces[0]));
        let plan = configs(&server, &words).is(0, &[]).json();
        let listed = |list: &str, action: Value| -> BTreeSet<String> {
            let found = plan[list].as_array().into_iter().flatten().filter(|one| one["action"] == action);
            found
                .map(|one| ["namespace", "group", "dataId"].map(|part| one[part].as_str().unwrap()).join("/"))
                .collect()
        };
        totals = [totals[0] + own.len(), totals[1] + spared.len()];
        assert_eq!((listed("entries", "removed".into()), listed("spared", Value::Null)), (own, spared), "seed {seed}");
        for (key, wanted) in expected {
            assert_eq!(text(&server, &key).as_deref(), wanted, "seed {seed}: {key}");
        }
    }
    assert!(totals.iter().all(|count| *count > 30) && text(&server, "/G/bystander").is_some(), "{totals:?}");
}
