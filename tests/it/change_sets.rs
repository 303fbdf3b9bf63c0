//! Tests of `nacre configs` against real nodes: plans, applies and undos.

mod cluster;
mod names;
mod outputs;
mod owners;
mod preload;
mod readers;
mod sources;
mod versions;

use std::fs;
use std::io::{BufRead, BufReader, Write};
use std::path::Path;
use std::process::{Child, Stdio};
use std::thread;

use serde_json::Value;
use tempfile::TempDir;

use crate::auth::{PROPERTIES, Site};
use crate::client::{Client, form};
use crate::population::seeded_noise;
use crate::program::{Done, execute, nacre};
use crate::requests::{FORM, Requests};
use crate::server::Server;
use crate::wait::wait_for_part;

fn start(server: &Server, arguments: &[&str]) -> Child {
    let mut command = nacre();
    command.args(["configs", "--server", &server.address().to_string()]).args(arguments);
    command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().expect("the program")
}

fn finish(mut child: Child, answer: &str) -> Done {
    child.stdin.take().unwrap().write_all(answer.as_bytes()).unwrap();
    Done::from(child.wait_with_output().unwrap())
}

fn configs(server: &Server, arguments: &[&str]) -> Done {
    finish(start(server, arguments), "")
}

/// Starts an apply, and returns when it has shown its plan.
fn shown(server: &Server, arguments: &[&str]) -> Child {
    let mut child = start(server, arguments);
    let lines = BufReader::new(child.stdout.as_mut().unwrap()).lines();
    assert!(lines.map(Result::unwrap).any(|line| line.starts_with("Plan:")));
    child
}

/// A folder with files.
struct Folder(TempDir);

impl Folder {
    fn of(files: &[(&str, &str)]) -> Self {
        let folder = Self(tempfile::tempdir().unwrap());
        files.iter().for_each(|(name, text)| folder.write(name, text));
        folder
    }

    fn write(&self, name: &str, bytes: impl AsRef<[u8]>) {
        fs::create_dir_all(Path::new(&self.file(name)).parent().unwrap()).unwrap();
        fs::write(self.file(name), bytes).unwrap();
    }

    fn path(&self) -> &str {
        self.0.path().to_str().unwrap()
    }

    fn file(&self, name: &str) -> String {
        format!("{}/{name}", self.path())
    }
}

/// Returns the parameters for a key `NAMESPACE/GROUP/DATAID`, and `more`.
fn parameters(key: &str, more: &[(&str, &str)]) -> String {
    form(&["tenant", "group", "dataId"].into_iter().zip(key.split('/')).chain(more.iter().copied()).collect::<Vec<_>>())
}

fn publish_key(server: &Server, key: &str, more: &[(&str, &str)]) {
    server.change("POST", &format!("/v1/cs/configs?{}", parameters(key, more)));
}

fn create_namespace(server: &Server, id: &str) {
    server.change("POST", &format!("/v1/console/namespaces?customNamespaceId={id}&namespaceName={id}"));
}

fn text(server: &Server, key: &str) -> Option<String> {
    let answer = server.fetch(&format!("/v1/cs/configs?{}", parameters(key, &[])));
    assert!([200, 404].contains(&answer.status), "{}", answer.text());
    (answer.status == 200).then(|| answer.text())
}

fn about_key(server: &Server, path: &str, key: &str, more: &[(&str, &str)]) -> Value {
    server.fetch(&format!("/v1/cs/{path}?{}", parameters(key, more))).json()
}

fn history(server: &Server, key: &str) -> Vec<Value> {
    about_key(server, "history", key, &[("search", "accurate")])["pageItems"].as_array().unwrap().clone()
}

#[test]
fn an_apply_writes_only_what_differs_and_an_undo_takes_it_back_after_a_kill() {
    let mut server = Server::start(&[]);
    publish_key(&server, "/G/same.yml", &[("content", "a: 1\r\n"), ("desc", "kept")]);
    publish_key(&server, "/G/edited.yml", &[("content", "secret: old\n"), ("desc", "kept"), ("config_tags", "t")]);
    publish_key(&server, "/G/stray", &[("content", "x\u{1b}[2J")]);
    let files = [("G/same.yml", "\u{feff}a: 1\n"), ("G/edited.yml", "secret: new\r\n"), ("H/new.json", "{}")];
    let folder = Folder::of(&files);

    let diff = configs(&server, &["diff", folder.path(), "--prune"])
        .is(1, &["-secret: old", "+secret: new\n", "- public/G/stray"]);
    assert!(!diff.out.contains('\u{1b}'));
    configs(&server, &["diff", folder.path(), "--color=always"]).is(1, &["\u{1b}[32m  +secret: new"]);
    let quiet = configs(&server, &["diff", folder.path(), "--no-texts", "--json"]).is(1, &[]);
    assert!(!quiet.out.contains("secret") && quiet.json()["summary"]["changed"] == 1, "{}", quiet.out);
    configs(&server, &["diff", folder.path(), "--only", "same.*"]).is(0, &["1 unchanged"]);
    configs(&server, &["apply", folder.path()]).is(2, &["--yes"]);
    finish(start(&server, &["apply", folder.path()]), "n\n").is(1, &["nothing was applied"]);
    assert_eq!(text(&server, "/H/new.json"), None);

    configs(&server, &["apply", folder.path(), "--prune", "--yes", "--message", "why"]).is(0, &["change set 1"]);
    let edited = about_key(&server, "configs", "/G/edited.yml", &[("show", "all")]);
    assert_eq!([&edited["content"], &edited["desc"], &edited["configTags"]], ["secret: new\n", "kept", "t"]);
    assert_eq!((history(&server, "/G/same.yml").len(), text(&server, "/G/stray")), (1, None));
    configs(&server, &["apply", folder.path(), "--prune"]).is(0, &["3 unchanged"]);

    server.crash();
    configs(&server, &["log"]).is(0, &["+1 ~1 -1  why"]);
    publish_key(&server, "/H/new.json", &[("content", "[]"), ("src_user", "later")]);
    configs(&server, &["undo", "1", "--yes"]).is(2, &["public/H/new.json", "by later", "--force"]);
    assert_eq!(text(&server, "/G/stray"), None);
    configs(&server, &["undo", "1", "--yes", "--force"]).is(0, &["change set 2"]);
    let texts = ["/G/edited.yml", "/G/stray", "/H/new.json"].map(|key| text(&server, key));
    assert_eq!(texts, [Some("secret: old\n".into()), Some("x\u{1b}[2J".into()), None]);
    configs(&server, &["undo", "2", "--yes"]).is(0, &[]);
    assert_eq!(text(&server, "/H/new.json").unwrap(), "[]");
    assert_eq!(configs(&server, &["log", "--json"]).json()[0]["undoes"], 2);
}

#[test]
fn a_plan_is_not_applied_after_any_of_its_keys_or_its_source_has_changed() {
    let server = Server::start(&[]);
    create_namespace(&server, "prod");
    let folder = Folder::of(&[("G/a", "1"), ("G/b", "1")]);
    publish_key(&server, "/G/a", &[("content", "1")]);
    let waiting = shown(&server, &["apply", folder.path()]);
    publish_key(&server, "/G/a", &[("content", "2"), ("src_user", "faster")]);
    finish(waiting, "yes\n").is(1, &["nothing was applied", "public/G/a (last changed by faster"]);

    let waiting = shown(&server, &["apply", folder.path(), "--prune"]);
    publish_key(&server, "/G/unseen", &[("content", "1")]);
    finish(waiting, "y\n").is(1, &["public/G/unseen"]);

    let waiting = shown(&server, &["apply", "namespace:public", "--namespace", "prod"]);
    publish_key(&server, "/G/a", &[("content", "3")]);
    finish(waiting, "y\n").is(1, &["prod/G/a (changed in the source)"]);
    assert_eq!(["/G/b", "prod/G/unseen"].map(|key| text(&server, key)), [None, None]);
}

#[test]
fn no_beta_text_is_removed_unseen() {
    let server = Server::start(&[]);
    configs(&server, &["apply", Folder::of(&[("G/a", "1")]).path(), "--yes"]).is(0, &[]);
    let waiting = shown(&server, &["undo", "1"]);
    publish_key(&server, "/G/a", &[("content", "beta"), ("betaIps", "127.0.0.1")]);
    finish(waiting, "y\n").is(2, &["its beta text would be lost"]);
    let waiting = shown(&server, &["undo", "1", "--force"]);
    publish_key(&server, "/G/a", &[("content", "later"), ("betaIps", "127.0.0.1")]);
    finish(waiting, "y\n").is(1, &["public/G/a"]);
    assert_eq!(text(&server, "/G/a").unwrap(), "later");
}

#[test]
fn a_full_quota_allows_an_apply_that_frees_as_much_as_it_takes() {
    let server = Server::configured(&[], "nacre.configurations.quota-bytes=256KB\n");
    let noise = |seed| seeded_noise(seed, 200_000);
    configs(&server, &["apply", Folder::of(&[("G/old", &noise(1))]).path(), "--yes"]).is(0, &[]);
    let folder = Folder::of(&[("G/new", &noise(2))]);
    configs(&server, &["apply", folder.path(), "--yes", "--no-texts"]).is(2, &["quota"]);
    configs(&server, &["apply", folder.path(), "--yes", "--no-texts", "--prune"]).is(0, &["1 removed"]);
}

#[test]
fn imports_clones_and_rollbacks_are_change_sets_that_skip_unchanged_texts() {
    let server = Server::start(&[]);
    create_namespace(&server, "prod");
    publish_key(&server, "/G/a", &[("content", "1")]);
    publish_key(&server, "/G/a", &[("content", "2")]);
    let id = &about_key(&server, "configs", "/G/a", &[("show", "all")])["id"];
    for _ in 0..2 {
        let body = format!(r#"[{{"cfgId":{id}}}]"#);
        let answer =
            server.post("/v1/cs/configs?clone=true&tenant=prod&policy=OVERWRITE", "application/json", body.as_bytes());
        assert!(answer.text().contains(r#""succCount":1"#), "{}", answer.text());
    }
    assert_eq!(history(&server, "prod/G/a").len(), 1);
    let number = history(&server, "/G/a")[0]["id"].as_str().unwrap().to_owned();
    server.change("POST", &format!("/v1/cs/history/rollback?{}", parameters("/G/a", &[("nid", &number)])));
    let log = configs(&server, &["log"]).is(0, &["public  +0 ~1 -0  rollback of G/a", "prod  +1 ~0 -0  clone"]);
    let list = configs(&server, &["list"]).is(0, &["the namespace public has ", "\n  G/a\n", "configs pull"]);
    assert_eq!(list.out, log.out, "scripts read the change sets");
    ["1", "2"].iter().for_each(|number| drop(configs(&server, &["undo", number, "--yes"]).is(0, &[])));
    assert_eq!(["/G/a", "prod/G/a"].map(|key| text(&server, key)), [Some("2".into()), None]);
}

#[test]
fn a_change_set_whose_history_has_given_way_is_not_undone_in_part() {
    let server = Server::configured(&[], "nacre.configurations.quota-bytes=256KB\n");
    configs(&server, &["apply", Folder::of(&[("G/busy", "1"), ("G/calm", "1")]).path(), "--yes"]).is(0, &[]);
    for version in 0..60 {
        publish_key(&server, "/G/busy", &[("content", &version.to_string()), ("schema", &"x".repeat(6_000))]);
    }
    configs(&server, &["undo", "1", "--yes", "--force"]).is(2, &["has lost 1 of its 2 entries"]);
    assert!(text(&server, "/G/calm").is_some());
}

#[test]
fn the_commands_find_a_node_without_a_context_path_and_take_one_user_from_the_environment() {
    let mut server = Server::prepared(&[], &format!("{PROPERTIES}\nserver.servlet.contextPath=/\n"));
    server.spawn();
    server.wait_for_output("Nacos started successfully");
    let (url, home) = (format!("http://localhost:{}/", server.address().port()), Folder::of(&[]));
    let migrate = ["migrate", "--dry-run", "--home", home.path(), "--from"];
    for command in [&["configs", "log", "--server"][..], &["journal", "--server"], &migrate] {
        let run = |password| {
            let variables = [("NACRE_USERNAME", "nacos"), ("NACRE_PASSWORD", password)];
            execute(nacre().args(command).arg(&url).envs(variables))
        };
        run("nacos").is(0, &[]);
        assert!(run("wrong").printed().contains("nacos can't log in"), "{command:?}");
    }
}

#[test]
fn a_user_sees_and_changes_only_what_the_rights_allow() {
    let site = Site::start();
    site.user("reader", "a-long-password", &[(":*:*", "r")]);
    site.user("writer", "a-long-password", &[(":OWN:*", "rw"), ("dev:*:*", "rw")]);
    let by = |user: &str, arguments: &[&str]| {
        let password = if user == "nacos" { user } else { "a-long-password" };
        configs(&site.server, &[arguments, &["--username", user, "--password", password, "--yes"]].concat())
    };
    by("nacos", &["apply", Folder::of(&[("OTHER/a", "secret")]).path(), "--message", "secret"]).is(0, &[]);
    let folder = Folder::of(&[("OTHER/a", "guess"), ("OWN/a", "1")]);
    configs(&site.server, &["diff", folder.path()]).is(2, &["--username"]);
    by("reader", &["diff", folder.path()]).is(1, &["-secret"]);
    by("reader", &["apply", folder.path()]).is(2, &["OWN/a: you lack the right to write public:OWN:config/a"]);
    let refused = by("writer", &["apply", folder.path()]).is(2, &["OTHER/a: you lack the right to read"]);
    assert!(!refused.out.contains("secret"));
    by("writer", &["undo", "1"]).is(2, &["no change set 1"]);
    by("writer", &["apply", folder.path(), "--only", "OWN/*"]).is(0, &["1 new"]);
    by("writer", &["apply", Folder::of(&[("OWN/b", "1")]).path(), "--prune"]).is(0, &["1 removed"]);
    by("nacos", &["apply", Folder::of(&[("OTHER/hidden", "1"), ("OWN/b", "2")]).path()]).is(0, &["change set 4"]);
    by("writer", &["undo", "4"]).is(2, &["keys that you may not read"]);
    let [right, wrong] = ["h*", "x*"].map(|guess| by("writer", &["undo", "4", "--only", guess]).is(2, &[]).err);
    assert_eq!(right, wrong);
    assert!(!by("writer", &["log"]).is(0, &["writer"]).out.contains("secret"));
    by("writer", &["pull", Folder::of(&[]).path()]).is(0, &["Pulled: 1 new"]);
    by("writer", &["pull", Folder::of(&[]).path(), "--prune"]).is(2, &["leave out --prune"]);
    let dump = Folder::of(&[("dump.sql", sources::DUMP)]);
    by("writer", &["apply", &dump.file("dump.sql")]).is(2, &["only an admin may create it"]);
}

/// Holds a long poll for `public/G/a` with this MD5, and returns when the text differs.
fn listen(server: &Server, md5: &str) -> thread::JoinHandle<()> {
    let headers = [("Long-Pulling-Timeout", "120000"), ("Content-Type", FORM), ("Client-AppName", "shop")];
    let mut client = Client::with_timeout(server.address(), std::time::Duration::from_secs(130));
    let body = form(&[("Listening-Configs", format!("a\u{2}G\u{2}{md5}\u{1}"))]);
    let listener = thread::spawn(move || {
        drop(client.exchange("POST", "/v1/cs/configs/listener", &headers, Some(body.as_bytes())))
    });
    let listeners = || about_key(server, "configs/listener", "/G/a", &[]).to_string();
    wait_for_part(std::time::Duration::from_secs(30), md5, listeners);
    listener
}

/// The MD5 of the texts `1` and `2`.
const MD5S: [&str; 2] = ["c4ca4238a0b923820dcc509a6f75849b", "c81e728d9d4c2f636f067f89cc14862c"];

/// Applies at `server` while a client listens at `other`.
fn wait_for_a_listener(server: &Server, other: &Server) {
    publish_key(other, "/G/a", &[("content", "1")]);
    let (listener, folder) = (listen(other, MD5S[0]), Folder::of(&[("G/a", "2")]));
    let mut waiting = start(server, &["apply", folder.path(), "--yes", "--wait", "--timeout", "100s"]);
    listener.join().unwrap();
    assert!(waiting.try_wait().unwrap().is_none());
    let listener = listen(other, MD5S[1]);
    finish(waiting, "").is(0, &["Listeners: 1 up to date, 0 not"]);
    folder.write("G/a", "3");
    configs(server, &["apply", folder.path(), "--yes", "--wait", "--timeout", "1s"])
        .is(1, &["! shop at 127.0.0.1", "public/G/a"]);
    listener.join().unwrap();
}

#[test]
fn an_apply_waits_for_its_listeners_and_names_one_that_does_not_come_back() {
    let server = Server::start(&[]);
    wait_for_a_listener(&server, &server);
}
