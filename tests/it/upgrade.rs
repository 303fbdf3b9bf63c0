//! Opens data folders and backups that the real programs of all releases, and some between them, have written.
//!
//! `tests/upgrade/make_data.py` makes the archives and describes their content. Each contains the answers that the old
//! program gave before it ended, and the current program must give the same ones.

mod access;
mod side_files;
mod troubles;

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use serde::Deserialize;
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::client::{Answer, form};
use crate::cluster::trio::Trio;
use crate::files::{contents, copy_folder};
use crate::grpc::client::Client;
use crate::program::{nacre, succeed};
use crate::requests::Requests;
use crate::server::{Server, is_under_wine};
use crate::wait::{wait_for_value, wait_until};

const LIMIT: Duration = Duration::from_secs(60);
const ARCHIVES: [&str; 3] = ["stopped", "killed", "cluster"];
/// The folders and the levels of the data that no release has written.
const UNRELEASED: [&str; 6] = ["level-3 3", "level-5 5", "level-6 6", "values 6", "level-7 7", PREVIOUS_TEXTS];
const PREVIOUS_TEXTS: &str = "previous-texts 7";
/// The key of the secrets in all archives, with its line end.
const SECRETS_KEY: &str = include_str!("../upgrade/secrets-key.txt");
/// This is the highest value of `nacre.restore.max-downtime-ms`. The archives can become older than that.
const YEAR_MS: u64 = 365 * 24 * 3_600_000;
/// These fields of an answer depend on the time of the request.
const CHANGING_FIELDS: [&str; 3] = ["lastRefTime", "lastBeat", "checksum"];
/// These arrays of an answer have no defined order.
const UNORDERED_FIELDS: [&str; 5] = ["hosts", "list", "clusters", "doms", "subscribers"];

/// The content of expected.json.
#[derive(Deserialize)]
struct Expected {
    token: String,
    /// Passwords by user name.
    logins: BTreeMap<String, String>,
    /// Answers by request. All members must give them.
    answers: BTreeMap<String, Value>,
    /// Answers by request. Only the first node has subscribers.
    subscribers: BTreeMap<String, Value>,
    /// Releases without gRPC have no steps.
    #[serde(default)]
    steps: Vec<Step>,
    /// The entries in the journal of the first node. They are recorded from 0.3.0 on.
    #[serde(default)]
    journal: Vec<Value>,
    /// The tokens of outside users, by their names in the directory. They are recorded from 0.5.0 on.
    #[serde(default)]
    outsiders: BTreeMap<String, String>,
    /// The Unix time at which the node has ended. Only the archives of [`troubles`] have it.
    ended_s: Option<i64>,
    /// The cookies of an ended and a living session. Only the archive of [`access`] has them.
    #[serde(default)]
    cookies: Vec<String>,
}

/// One step of the story in `tests/upgrade/overrides.py`.
#[derive(Deserialize)]
struct Step {
    /// Each client registers an instance or an array of instances.
    registrations: Vec<Value>,
    /// Then an operator sends requests with these methods and targets.
    requests: Vec<(String, String)>,
    /// Afterwards, exactly these hosts are enabled. They may have more fields.
    hosts: Vec<BTreeMap<String, Value>>,
}

/// An unpacked archive of one release.
struct Archive {
    level: u32,
    folder: TempDir,
    expected: Expected,
}

/// Returns the commit and the level of each release, the latest first. The unreleased data follow.
///
/// Each start is slow under Wine, so there it only returns the latest and the oldest release.
fn releases() -> impl Iterator<Item = &'static str> {
    let mut lines: Vec<_> = include_str!("../upgrade/releases").lines().rev().collect();
    lines.retain(|line| !line.starts_with('#'));
    if is_under_wine() {
        lines.drain(1..lines.len() - 1);
    } else {
        lines.extend(UNRELEASED);
    }
    lines.into_iter()
}

/// Unpacks the archive with this name for each release.
fn archives(name: &str) -> impl Iterator<Item = Archive> {
    archives_of(releases(), name)
}

fn archives_of(releases: impl Iterator<Item = &'static str>, name: &str) -> impl Iterator<Item = Archive> {
    releases.map(move |line| {
        let (commit, level) = line.split_once(' ').expect("a commit and a level");
        let file = format!("{}/tests/upgrade/data/{commit}/{name}.tar.gz", env!("CARGO_MANIFEST_DIR"));
        println!("opening {file}");
        let folder = tempfile::tempdir().expect("a temporary folder");
        succeed(Command::new("tar").args(["-xzf", &file, "-C"]).arg(folder.path()));
        let expected = fs::read(folder.path().join("expected.json")).expect("the recorded answers");
        Archive { level: level.parse().expect("a level"), folder, expected: serde_json::from_slice(&expected).unwrap() }
    })
}

impl Archive {
    fn path(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    fn data(&self, number: usize) -> PathBuf {
        self.path(&format!("node{number}"))
    }

    fn properties(&self, max_downtime_ms: u64) -> String {
        let recorded = fs::read_to_string(self.path("application.properties")).expect("the recorded settings");
        let key = if self.level >= 6 { format!("nacre.secrets.key={SECRETS_KEY}") } else { String::new() };
        format!("{recorded}{key}nacre.restore.max-downtime-ms={max_downtime_ms}\nnacre.journal.retention-days=36500\n")
    }

    fn copy_data(&self, number: usize, home: &Path) {
        copy_folder(&self.data(number), &home.join("data"));
    }

    /// Starts a single node whose home folder was prepared by `fill`.
    fn start(&self, max_downtime_ms: u64, fill: impl FnOnce(&Path)) -> Server {
        let mut server = Server::stopped(&[], fill);
        server.configure(&self.properties(max_downtime_ms));
        server.restart();
        server
    }

    /// Checks the report of the first start. Returns the subscribers that the first node must have from now on.
    ///
    /// After a long downtime, a node drops its subscriptions and waits for beats. This function then sends the beats.
    fn resume(&self, server: &Server, token: &str) -> BTreeMap<String, Value> {
        let report = reread(server, token, "/nacos/v1/ns/operator/restore").unwrap();
        assert!(report["damage"].is_null() && report["skipped_rows"] == 0 && report["created"] == false, "{report}");
        if report["unhealthy_until_beat"] == 0 {
            return self.expected.subscribers.clone();
        }
        for (target, answer) in &self.expected.answers {
            let (_, query) = target.split_once('?').expect("a query");
            let service: Vec<_> = query.split('&').filter(|pair| !pair.starts_with("clusterName=")).collect();
            let hosts = ["hosts", "list"].into_iter().filter_map(|field| answer[field].as_array()).flatten();
            for host in hosts.filter(|host| host["ephemeral"] == true) {
                let place = form(&["ip", "clusterName"].map(|field| (field, host[field].as_str().unwrap())));
                let beat = format!("/nacos/v1/ns/instance/beat?{}&{place}&port={}", service.join("&"), host["port"]);
                replay(server, token, "PUT", &beat).unwrap();
            }
        }
        wait_until(LIMIT, "the beats take effect", || compare(server, token, &self.expected.answers));
        BTreeMap::new()
    }

    /// Logs in with every recorded password, and returns the new token of the administrator.
    fn check_logins(&self, server: &Server) -> String {
        let mut tokens = BTreeMap::new();
        for (user, password) in &self.expected.logins {
            tokens.insert(user.as_str(), server.log_in(user, password));
        }
        tokens["nacos"].clone()
    }

    /// The files of level 1 are the way back to the old program, so a node must keep them as they are.
    fn assert_old_files_stay(&self, number: usize, server: &Server) {
        if self.level > 1 {
            return;
        }
        let now = contents(&server.home().join("data/format-1"));
        // A lock file only holds the ID of the process that uses the folder.
        for (name, bytes) in contents(&self.data(number)).iter().filter(|(name, _)| !name.ends_with("lock")) {
            assert!(now.get(name) == Some(bytes), "{} was changed or removed", name.display());
        }
    }

    fn assert_imports_whole(&self, backup: &Path) {
        let server = self.start(YEAR_MS, |home| {
            succeed(store("import", &home.join("data")).arg(backup));
        });
        // A backup doesn't contain the generated key, so the old token isn't valid.
        let token = self.check_logins(&server);
        let subscribers = self.resume(&server, &token);
        compare(&server, &token, &self.expected.answers).unwrap();
        compare(&server, &token, &subscribers).unwrap();
    }
}

fn store(tool: &str, data: &Path) -> Command {
    let mut command = nacre();
    command.args(["store", tool]).arg(data);
    command
}

/// Sends a request as the recorded client does, and returns the text of a success. `target` includes the context path.
fn replay(server: &Server, token: &str, method: &str, target: &str) -> Result<String, String> {
    let bearer = format!("Bearer {token}");
    let headers = [("Authorization", bearer.as_str()), ("User-Agent", "Nacos-Java-Client:v1.4.8")];
    let answer = server.exchange(method, target.strip_prefix("/nacos").expect("the context path"), &headers, None);
    let answer = answer.map_err(|error| error.to_string()).and_then(Answer::require_ok);
    answer.map(|answer| answer.text()).map_err(|error| format!("{target}: {error}"))
}

fn reread(server: &Server, token: &str, target: &str) -> Result<Value, String> {
    replay(server, token, "GET", target).map(|text| serde_json::from_str(&text).expect("JSON"))
}

/// Removes all that may differ between two right answers.
fn normalize(value: &mut Value) {
    if let Value::Array(items) = value {
        items.iter_mut().for_each(normalize);
    } else if let Value::Object(fields) = value {
        fields.retain(|name, _| !CHANGING_FIELDS.contains(&name.as_str()));
        fields.values_mut().for_each(normalize);
        for name in UNORDERED_FIELDS {
            if let Some(Value::Array(items)) = fields.get_mut(name) {
                items.sort_by_cached_key(Value::to_string);
            }
        }
    }
}

/// Repeats the recorded requests. The error describes the first answer that differs.
fn compare(server: &Server, token: &str, recorded: &BTreeMap<String, Value>) -> Result<(), String> {
    for (target, wanted) in recorded {
        let [wanted, seen] = [wanted.clone(), reread(server, token, target)?].map(|mut answer| {
            normalize(&mut answer);
            answer.to_string()
        });
        if seen != wanted {
            let same = wanted.chars().zip(seen.chars()).take_while(|(left, right)| left == right).count();
            let excerpt = |text: &str| text.chars().skip(same.saturating_sub(150)).take(400).collect::<String>();
            return Err(format!("{}{target} has `{}`, not `{}`", server.address(), excerpt(&seen), excerpt(&wanted)));
        }
    }
    Ok(())
}

/// Registers a persistent instance that changes no recorded answer. Returns the request that finds it.
fn write_new(server: &Server, token: &str, port: usize) -> String {
    let target =
        format!("/nacos/v1/ns/instance?namespaceId=new&serviceName=new&ip=127.0.0.1&port={port}&ephemeral=false");
    wait_until(LIMIT, "a persistent write", || replay(server, token, "POST", &target).map(drop));
    target
}

fn assert_single_node_opens_whole(name: &str, max_downtime_ms: u64) {
    for archive in archives(name) {
        let Expected { token, answers, .. } = &archive.expected;
        let mut server = archive.start(max_downtime_ms, |home| archive.copy_data(0, home));
        let subscribers = archive.resume(&server, token);
        compare(&server, token, answers).unwrap();
        compare(&server, token, &subscribers).unwrap();
        let written = write_new(&server, token, 1);

        server.kill9();
        server.configure(&archive.properties(YEAR_MS));
        server.restart();
        compare(&server, token, answers).unwrap();
        compare(&server, token, &subscribers).unwrap();
        reread(&server, token, &written).unwrap();
        archive.check_logins(&server);
        let status = server.term();
        assert!(status.success(), "{status}");
        archive.assert_old_files_stay(0, &server);
    }
}

#[test]
fn a_journal_keeps_its_entries_and_its_lists() {
    let with_journal = ["stopped", "killed"]
        .into_iter()
        .flat_map(archives)
        .filter(|archive| archive.data(0).join("journal.db").exists());
    let checked = with_journal.map(|archive| {
        let server = archive.start(YEAR_MS, |home| archive.copy_data(0, home));
        let token = archive.check_logins(&server);
        // A node doesn't wait for its journal to open, which takes over a dozen syncs. A query only waits for 3 s.
        wait_until(LIMIT, "the journal is open", || reread(&server, &token, "/nacos/v1/journal").map(drop));
        let entries =
            |query: &str| reread(&server, &token, &format!("/nacos/v1/journal?{query}")).unwrap()["entries"].take();
        let query = "kind=instance&pageSize=1&after=0";
        let [first] = <[Value; 1]>::try_from(entries(query).as_array().unwrap().clone()).unwrap();
        assert!(first["cause"] == "request" && first["user"] == "nacos", "{first}");
        let names = ["namespaceId", "groupName", "name"].map(|field| first[field].as_str().unwrap());
        let service = form(&[("namespaceId", names[0]), ("groupName", names[1]), ("serviceName", names[2])]);
        let past =
            reread(&server, &token, &format!("/nacos/v1/journal/instances?{service}&at={}", first["timeMs"])).unwrap();
        assert!(past["hosts"][0].is_object() || past["disabled"][0].is_object(), "{past}");
        let troubles: Vec<_> =
            archive.expected.journal.iter().filter(|entry| entry["kind"] == "trouble").cloned().collect();
        // Where an earlier program has stored a secret under a name without a format, the upgrade raises one alert.
        let has_hazard = archive.expected.answers.keys().any(|target| target.ends_with("dataId=filled"));
        wait_for_value(LIMIT, "the alert", has_hazard, || entries("kind=trouble")[0]["name"] == "misread-values");
        assert_eq!(entries("kind=trouble").as_array().unwrap()[usize::from(has_hazard)..], troubles);
    });
    assert!(checked.count() >= 2);
}

#[test]
fn outside_users_keep_their_tokens_and_roles() {
    let with_outsiders: Vec<_> = archives("killed").filter(|archive| !archive.expected.outsiders.is_empty()).collect();
    assert!(!with_outsiders.is_empty());
    for archive in with_outsiders {
        let mut server = Server::stopped(&[], |home| archive.copy_data(0, home));
        let directory = "nacos.core.auth.system.type=ldap\nnacos.core.auth.ldap.url=ldap://127.0.0.1:1";
        server.configure(&(archive.properties(YEAR_MS) + directory));
        server.restart();
        let targets = [
            "/nacos/v1/auth/users/search?username=a",
            "/nacos/v1/ns/instance/list?namespaceId=late&serviceName=orders",
        ];
        for (user, allowed) in [("ann", [true, true]), ("bob", [false, true]), ("eve", [false, false])] {
            let token = &archive.expected.outsiders[user];
            assert_eq!(targets.map(|target| reread(&server, token, target).is_ok()), allowed, "{user}");
        }
    }
}

#[test]
fn stored_previous_texts_can_be_brought_back() {
    for archive in archives_of([PREVIOUS_TEXTS].into_iter(), "killed") {
        let server = archive.start(YEAR_MS, |home| archive.copy_data(0, home));
        let token = archive.check_logins(&server);
        for name in ["rotated", "gone"] {
            replay(&server, &token, "POST", &format!("/nacos/v1/cs/values/undo?namespaceId=guarded&name={name}"))
                .unwrap();
        }
        let filled = reread(&server, &token, "/nacos/v1/cs/configs?tenant=guarded&group=ODD_GROUP&dataId=encoded.json");
        assert_eq!(filled.unwrap(), json!(["amqp://shop:p%2B1@queue"]));
    }
}

#[test]
fn the_folder_of_a_stopped_node_opens_whole() {
    assert_single_node_opens_whole("stopped", YEAR_MS);
}

#[test]
fn the_folder_of_a_killed_node_opens_whole() {
    assert_single_node_opens_whole("killed", YEAR_MS);
}

#[test]
fn after_a_long_downtime_the_old_instances_only_need_a_beat() {
    assert_single_node_opens_whole("stopped", 0);
}

/// Sends a request about the service of the steps.
async fn about_service(client: &mut Client, kind: &str, mut content: Value) -> Value {
    content["serviceName"] = "overridden".into();
    content["groupName"] = "DEFAULT_GROUP".into();
    client.succeed(kind, content).await
}

impl Step {
    /// Returns the clients, which are still connected.
    async fn perform(&self, server: &Server, port: u16, token: &str) -> Vec<Client> {
        let mut clients = Vec::new();
        for sent in &self.registrations {
            let (kind, content) = if sent.is_array() {
                ("BatchInstanceRequest", json!({"type": "batchRegisterInstance", "instances": sent}))
            } else {
                ("InstanceRequest", json!({"type": "registerInstance", "instance": sent}))
            };
            let mut client = Client::logged_in(port, token).await;
            about_service(&mut client, kind, content).await;
            clients.push(client);
        }
        for (method, target) in &self.requests {
            replay(server, token, method, target).unwrap();
        }
        clients
    }

    async fn assert_listed(&self, port: u16, token: &str) {
        let answer = about_service(&mut Client::logged_in(port, token).await, "ServiceQueryRequest", json!({})).await;
        let hosts = &answer["serviceInfo"]["hosts"];
        let enabled: Vec<_> = hosts.as_array().unwrap().iter().filter(|host| host["enabled"] == true).collect();
        assert_eq!(enabled.len(), self.hosts.len(), "{hosts:#}");
        for wanted in &self.hosts {
            let is_listed = enabled.iter().any(|host| wanted.iter().all(|(name, value)| host[name] == *value));
            assert!(is_listed, "{wanted:?} is missing in {hosts:#}");
        }
    }
}

/// The node is killed after each step, so it must also read what it has made of the old data.
#[tokio::test]
async fn the_changes_of_an_operator_outlast_the_next_registration_and_can_be_taken_back() {
    for archive in archives("killed").filter(|archive| archive.level >= 2) {
        assert!(!archive.expected.steps.is_empty());
        let from_folder = Server::stopped(&[], |home| archive.copy_data(0, home));
        let from_backup = Server::stopped(&[], |home| {
            succeed(store("import", &home.join("data")).arg(archive.path("backup.jsonl")));
        });
        for (mut server, max_downtime_ms) in [(from_folder, YEAR_MS), (from_backup, 0)] {
            let port = server.enable_grpc();
            server.configure(&archive.properties(max_downtime_ms));
            server.restart();
            let token = archive.check_logins(&server);
            archive.resume(&server, &token);
            server.configure(&archive.properties(YEAR_MS));
            for (number, step) in archive.expected.steps.iter().enumerate() {
                println!("step {number}");
                let _clients = step.perform(&server, port, &token).await;
                step.assert_listed(port, &token).await;
                server.crash();
                step.assert_listed(port, &token).await;
            }
        }
    }
}

#[test]
fn a_killed_cluster_of_the_latest_release_opens_whole() {
    assert_killed_clusters_open_whole(releases().take(1));
}

#[test]
fn killed_clusters_of_earlier_releases_open_whole() {
    assert_killed_clusters_open_whole(releases().skip(1));
}

/// One member of each cluster is behind the others. The members get new ports here, and `tests/upgrade/run` upgrades
/// members that keep their addresses.
fn assert_killed_clusters_open_whole(releases: impl Iterator<Item = &'static str>) {
    for archive in archives_of(releases, "cluster") {
        let Expected { token, answers, .. } = &archive.expected;
        let mut trio = Trio::stopped(&archive.properties(YEAR_MS));
        // The member that is behind gets the first address, so that it would win where the address decides.
        let numbers = [2, 1, 0];
        for (server, number) in trio.servers.iter().zip(numbers) {
            archive.copy_data(number, &server.home());
        }
        trio.start_again(&[0, 1, 2]);
        let [_, _, subscribers] = trio.servers.each_ref().map(|server| archive.resume(server, token));
        let mut written = Vec::new();
        for round in 0..2 {
            if round > 0 {
                trio.start_again(&[0, 1, 2]);
            }
            for server in &trio.servers {
                written.push(write_new(server, token, written.len() + 1));
            }
            for server in &trio.servers {
                wait_until(LIMIT, "the member has all data", || {
                    written.iter().try_for_each(|target| reread(server, token, target).map(drop))?;
                    compare(server, token, answers)
                });
                archive.check_logins(server);
            }
            compare(&trio.servers[2], token, &subscribers).unwrap();
            trio.kill9(&[0, 1, 2]);
        }
        for (server, number) in trio.servers.iter().zip(numbers) {
            archive.assert_old_files_stay(number, server);
        }
    }
}

#[test]
fn the_store_tools_read_every_folder_without_changing_it() {
    for archive in ARCHIVES.into_iter().flat_map(archives) {
        for data in (0..3).map(|number| archive.data(number)).filter(|data| data.exists()) {
            let before = contents(&data);
            succeed(&mut store("verify", &data));
            let summary = succeed(&mut store("inspect", &data));
            assert!(summary.contains("instance"), "{summary}");
            succeed(store("export", &data).arg(data.with_extension("jsonl")));
            assert!(contents(&data) == before, "the tools have changed {}", data.display());
        }
        archive.assert_imports_whole(&archive.path("node0.jsonl"));
    }
}

#[test]
fn every_backup_imports_whole() {
    for archive in ARCHIVES.into_iter().flat_map(archives) {
        archive.assert_imports_whole(&archive.path("backup.jsonl"));
    }
}
