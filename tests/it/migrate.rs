//! Tests of `nacre migrate`. It copies simulated Nacos servers, and real nodes start with the copies.

mod data;
mod kept;
mod routes;
mod stand_in;

use std::path::Path;
use std::time::Duration;

use serde_json::{Value, json};

use crate::client::Answer;
use crate::cluster::trio::Trio;
use crate::every_day::run;
use crate::grpc::client::{Client, addresses};
use crate::grpc::configurations::md5;
use crate::program::{Done, execute, nacre};
use crate::requests::{Pairs, Requests};
use crate::server::{Server, free_port};
use crate::store_tools::store;
use crate::wait::{wait_for_value, wait_until};
use data::{Configuration, Data, MANY, ODD_TEXT, PASSWORD};
use stand_in::{Mishap, StandIn, Version};

const ROOT: [&str; 2] = ["--username", "root"];
const DRY_RUN: [&str; 3] = ["--username", "root", "--dry-run"];
const PATIENCE: Duration = Duration::from_secs(30);
/// A push that is due arrives within this time.
const QUIET: Duration = Duration::from_millis(300);

fn migrate(url: &str, home: &Path, flags: &[&str]) -> Done {
    execute(nacre().args(["migrate", "--from", url, "--home"]).arg(home).args(flags).env("NACRE_PASSWORD", PASSWORD))
}

/// Copies `source` as its administrator into a new node, and starts that. Also returns what the command has printed.
fn moved(source: &StandIn, flags: &[&str], code: i32) -> (Server, String) {
    let mut server = Server::stopped(flags, |_| {});
    let done = migrate(&source.url, &server.home(), &[ROOT, ["--tag", "green"]].concat()).is(code, &[]);
    server.restart();
    (server, done.printed())
}

/// Returns the numbers in one line of the table: found, copied and left out.
fn counts(printed: &str, what: &str) -> Vec<usize> {
    let line = printed.lines().find_map(|line| line.strip_prefix(what)).expect("a line in the table");
    line.split_whitespace().map(|number| number.parse().expect("a number")).collect()
}

/// Sends requests to a node, as a user if there is a token.
struct Visitor<'a>(&'a Server, String);

impl<'a> Visitor<'a> {
    fn named(server: &'a Server, user: &str) -> Self {
        let login = server.call("POST", "/v1/auth/users/login", &[("username", user), ("password", PASSWORD)]);
        Self(server, login.token())
    }

    fn anonymous(server: &'a Server) -> Self {
        Self(server, String::new())
    }

    fn text(&self, tenant: &str, data_id: &str) -> Answer {
        self.fetch(&format!("/v1/cs/configs?group=G&tenant={tenant}&dataId={data_id}"))
    }

    fn details(&self, tenant: &str, data_id: &str) -> Value {
        self.fetch_json(&format!("/v1/cs/configs?show=all&group=G&tenant={tenant}&dataId={data_id}"))
    }

    fn addresses(&self, namespace: &str, name: &str) -> Vec<String> {
        let list = self.fetch_json(&format!("/v1/ns/instance/list?namespaceId={namespace}&serviceName=G@@{name}"));
        addresses(&json!({"serviceInfo": list}))
    }
}

impl Requests for &Visitor<'_> {
    fn exchange(self, method: &str, target: &str, headers: &Pairs<'_>, body: Option<&[u8]>) -> std::io::Result<Answer> {
        self.0.exchange(method, &format!("{target}&accessToken={}", self.1), headers, body)
    }
}

fn check_configurations(version: Version, root: &Visitor<'_>, printed: &str) {
    let odd = root.text("", "odd");
    assert_eq!((odd.text(), odd.header("Config-Type")), (ODD_TEXT.to_owned(), Some("yaml")));
    let details = root.details("", "odd");
    let names = ["md5", "desc", "configTags", "appName", "createUser", "createIp", "createTime", "modifyTime"];
    let expected = json!([
        md5(ODD_TEXT),
        "about it",
        "a,b",
        "shop",
        "joe",
        "127.0.0.9",
        1_600_000_000_000_u64,
        1_700_000_000_000_u64
    ]);
    assert_eq!(json!(names.map(|name| &details[name])), expected);
    assert_eq!(root.text("uncreated", "large").text(), "0123456789".repeat(12_000));
    let page = root.fetch_json("/v1/cs/configs?search=blur&dataId=&group=&tenant=many&pageNo=1&pageSize=1");
    assert_eq!(page["totalCount"], MANY);

    let beta = root.text("dev", "tried");
    assert_eq!((beta.text(), beta.header("Config-Type")), ("new".to_owned(), Some("yaml")));
    assert_eq!(root.details("dev", "tried")["content"], "old");
    let variant = |(tenant, data_id, tag): (&str, &str, &str)| {
        let route =
            format!("/v3/admin/cs/config/gray?namespaceId={tenant}&groupName=G&dataId={data_id}&grayName=tag_{tag}");
        root.fetch(&route).json()["data"]["content"].as_str().map(str::to_owned)
    };
    let tags = ["green", "blue", "early", "ended"].map(|tag| ("uncreated", "large", tag));
    let found: Vec<String> = tags.into_iter().chain([("dev", "tried", "blue")]).filter_map(variant).collect();
    assert_eq!(found, ["for green", "for blue", "for early", "first"][..if version == Version::V1 { 1 } else { 4 }]);
    assert_eq!(counts(printed, "texts by tag or labels"), [found.len(), found.len(), 0]);

    let encrypted = |data_id| {
        let answer = root.text("dev", data_id);
        format!("{} {}", answer.text(), answer.header("Encrypted-Data-Key").unwrap_or_default())
    };
    assert_eq!(encrypted("cipher-by-client"), "AAEC a-key");
    match version {
        Version::V1 => {}
        Version::V2 => assert_eq!(encrypted("cipher-by-server"), "clear "),
        Version::V3 => assert_eq!(encrypted("cipher-by-server"), "BBEC b-key"),
    }
    assert_eq!(
        printed.contains("publish them again:\n  dev/G/cipher-by-server\n"),
        version == Version::V2,
        "{printed}"
    );
    assert_eq!(printed.contains("public/G/odd: the tenant `public`"), version != Version::V3, "{printed}");
    assert!(printed.contains(r"dev/G/bad\u{1b}name: invalid dataId") && !printed.contains('\u{1b}'), "{printed}");
    let [copied, left_out] = [[MANY + 4, 2], [MANY + 5, 2], [MANY + 5, 1]][version as usize];
    assert_eq!(counts(printed, "configurations"), [copied + left_out, copied, left_out]);
}

fn check_services(root: &Visitor<'_>, printed: &str) {
    assert_eq!(root.addresses("public", "orders"), ["127.0.0.2", "127.0.0.3", "127.0.0.4"]);
    assert_eq!(root.addresses("only-ephemeral", "lonely"), ["127.0.0.7"]);
    let hosts =
        root.fetch_json("/v1/ns/catalog/instances?serviceName=G@@orders&clusterName=DEFAULT&pageNo=1&pageSize=9");
    let host = |ip| hosts["list"].as_array().unwrap().iter().find(|host| host["ip"] == ip).expect("the instance");
    assert_eq!((&host("127.0.0.3")["weight"], &host("127.0.0.3")["metadata"]), (&json!(2.5), &json!({"zone": "b"})));
    assert_eq!(host("127.0.0.5")["enabled"], false);
    for named in ["127.0.0.3:80 in public/G@@orders: weight 2.5\n", "127.0.0.5:80 in public/G@@orders: disabled\n"] {
        assert!(printed.contains(named), "{printed}");
    }

    let query = "namespaceId=only-persistent&serviceName=G@@database&clusterName=east&pageNo=1&pageSize=9";
    let service = root.fetch_json(&format!("/v1/ns/catalog/service?{query}"));
    let cluster = &service["clusters"][0];
    assert_eq!(service["service"]["protectThreshold"], 0.75);
    let check = json!([cluster["defCkport"], cluster["useIPPort4Check"], cluster["healthChecker"]["type"]]);
    assert_eq!(check, json!([3306, false, "NONE"]));
    let host = &root.fetch_json(&format!("/v1/ns/catalog/instances?{query}"))["list"][0];
    assert_eq!(json!([host["ip"], host["ephemeral"], host["healthy"]]), json!(["127.0.0.6", false, false]));

    assert_eq!(counts(printed, "ephemeral instances"), [6, 6, 0]);
    wait_for_value(PATIENCE, "the instance without a client expires", 0, || root.addresses("public", "dead").len());
}

fn check_settings(version: Version, root: &Visitor<'_>, printed: &str) {
    let joe = Visitor::named(root.0, "joe");
    let statuses = [("dev", "tried"), ("many", "c1"), ("", "odd")].map(|(tenant, id)| joe.text(tenant, id).status);
    assert_eq!(statuses, [200, 403, if version == Version::V3 { 200 } else { 403 }]);
    assert_eq!(counts(printed, "permissions"), if version == Version::V3 { [2, 2, 0] } else { [2, 1, 1] });
    assert_eq!(root.fetch_json("/v1/auth/users?pageNo=1&pageSize=9")["totalCount"], 2);

    let dev = root.fetch_json("/v1/console/namespaces?show=all&namespaceId=dev");
    assert_eq!(json!([dev["namespaceShowName"], dev["namespaceDesc"]]), json!(["Development", "for trials"]));
    assert!(printed.contains("copied:\n  many\n  only-ephemeral\n  only-persistent\n  uncreated\n"), "{printed}");
    let switches = root.fetch_json("/v1/ns/operator/switches?");
    assert_eq!(switches["pushGoVersion"], "9.0.0");
    assert_eq!(json!([switches["clientBeatInterval"], switches["overriddenServerStatus"]]), json!([4000, null]));
}

fn check_copy_of(version: Version) {
    let source = StandIn::start(Data::tricky(version));
    let (server, printed) = moved(&source, &["--auth"], 1);
    assert!(printed.contains(&format!("Copied Nacos {}", version.name())), "{printed}");
    assert_eq!(printed.contains("Set nacre.v1.like=2"), version != Version::V1, "{printed}");
    let root = Visitor::named(&server, "root");
    check_configurations(version, &root, &printed);
    check_settings(version, &root, &printed);
    check_services(&root, &printed);
    let others: Vec<_> = source.state().requests.iter().filter(|line| !line.starts_with("GET ")).cloned().collect();
    assert_eq!(others, ["POST /nacos/v1/auth/users/login"]);
}

#[test]
fn nacos_1_4_8_is_copied() {
    check_copy_of(Version::V1);
}

#[test]
fn nacos_2_5_1_is_copied() {
    check_copy_of(Version::V2);
}

#[test]
fn nacos_3_0_3_is_copied() {
    check_copy_of(Version::V3);
}

/// Returns the lines of a backup that describe the instances of a node.
fn stored_instances(server: &Server) -> Vec<String> {
    let export = store(&["export", server.home().join("data").to_str().unwrap(), "-"]);
    export.out.lines().filter(|line| line.contains(r#""kind":"instance""#)).map(str::to_owned).collect()
}

#[tokio::test]
async fn returning_clients_take_over_their_instances_without_a_change() {
    for version in [Version::V2, Version::V3] {
        let mut data = Data::plain(version);
        // A batch may have several entries for one address.
        data.services[0].add("127.0.0.3", Some("1700_127.0.0.3_4001"), json!({"metadata": {"zone": "c"}}));
        let source = StandIn::start(data);
        let mut server = Server::stopped(&[], |home| drop(migrate(&source.url, home, &ROOT).is(0, &[])));
        let copied = stored_instances(&server);
        let waits = [15_000, 75_000].map(|ms| copied.iter().position(|line| line.contains(&format!(":{ms}"))));
        assert_eq!((copied.len(), waits), (3, [Some(1), Some(2)]), "{copied:?}");
        let port = server.enable_grpc();
        server.restart();

        let mut client = Client::connect_lively(port).await;
        let all = ["127.0.0.2", "127.0.0.3", "127.0.0.3", "127.0.0.4"];
        assert_eq!(client.list("orders").await, all);
        let entry = |weight, zone| json!({"ip": "127.0.0.3", "port": 80, "weight": weight, "metadata": {"zone": zone}});
        let mut subscriber = Client::connect_lively(port).await;
        subscriber.subscribe("orders").await;
        assert_eq!(subscriber.next().await.0, "NotifySubscriberRequest", "a subscription begins with a push");
        client.register_batch("orders", &[entry(2.5, "b"), entry(1.0, "c")]).await;
        assert_eq!(subscriber.next_within(QUIET).await, None);
        let beat = "/v1/ns/instance/beat?serviceName=G@@orders&ip=127.0.0.2&port=80&clusterName=DEFAULT";
        assert!(server.ask("PUT", beat).text().contains(r#""code":10200"#));
        let stored = stored_instances(&server);
        assert_eq!((&stored[0], &stored[2]), (&copied[0], &copied[2]), "a beat writes nothing");
        assert!(stored[1].contains(r#""marks":[]"#), "no operator has changed this batch: {stored:?}");

        // The instance belongs to the connection now, so the next registration replaces it.
        client.register("orders", "127.0.0.9").await;
        assert_eq!(client.list("orders").await, ["127.0.0.2", "127.0.0.4", "127.0.0.9"]);
    }
}

#[test]
fn one_copy_serves_a_whole_cluster() {
    let source = StandIn::start(Data::plain(Version::V2));
    let trio = Trio::stopped("");
    migrate(&source.url, &trio.servers[2].home(), &ROOT).is(0, &[]);
    for server in &trio.started().servers {
        let visitor = Visitor::anonymous(server);
        assert_eq!(visitor.addresses("public", "orders"), ["127.0.0.2", "127.0.0.3", "127.0.0.4"]);
        wait_until(PATIENCE, "the member has the text", || {
            let answer = visitor.text("", "odd");
            assert_ne!(answer.status, 404, "clients would drop their text");
            if answer.text() == ODD_TEXT { Ok(()) } else { Err(answer.text()) }
        });
    }
}

#[test]
fn changes_and_passing_faults_during_the_copy_do_no_harm() {
    let source = StandIn::start(Data::plain(Version::V2));
    let mut mishaps =
        vec![Mishap::Disconnect, Mishap::Answer((503, String::new())), Mishap::Answer((403, "expired".into()))];
    let mut restless = 0;
    source.state().data.configurations.push(Configuration::new("dev", "restless", "0"));
    source.state().hook = Box::new(move |target, data| {
        if target.contains("search=blur") && target.ends_with("pageSize=200") {
            return Some(Mishap::Oversize);
        } else if target.contains("beta=true&dataId=odd") && data.configurations[0].text == ODD_TEXT {
            data.configurations[0].text = "changed".into();
            data.configurations[1] = Configuration::new("dev", "added", "late");
        } else if target.contains("beta=true&dataId=restless") {
            restless += 1;
            data.configurations[3].text = restless.to_string();
        } else if target.contains("clusterName=west") && data.services[0].hosts.len() == 3 {
            data.services[0].hosts.pop();
            data.services[0].add("127.0.0.10", None, json!({})).add("127.0.0.11", None, json!({}));
        }
        if target.contains("/switches") { mishaps.pop() } else { None }
    });
    let (server, printed) = moved(&source, &[], 0);
    let visitor = Visitor::anonymous(&server);
    assert_eq!([visitor.text("", "odd").text(), visitor.text("dev", "added").text()], ["changed", "late"]);
    assert_eq!(visitor.text("dev", "tried").status, 404);
    assert_eq!(visitor.addresses("public", "orders"), ["127.0.0.10", "127.0.0.11", "127.0.0.2", "127.0.0.3"]);
    assert!(printed.contains("may be outdated:\n  dev/G/restless\n\n"), "{printed}");
}

#[test]
fn a_failure_has_one_line_and_leaves_no_folder() {
    let (source, home) = (StandIn::start(Data::plain(Version::V2)), tempfile::tempdir().unwrap());
    let fails = |url: &str, flags: &[&str], code: i32, words: &str| {
        migrate(url, home.path(), flags).refuses(code, words);
        assert!(!home.path().join("data").exists(), "{words}");
    };
    fails(&source.url, &["--username", "root", "--password", "wrong"], 3, "root can't log in");
    fails(&source.url, &["--username", "joe"], 3, "log in as a user with ROLE_ADMIN");
    fails(&source.url, &[], 3, "use --username");
    fails(&format!("{}/other", source.url), &ROOT, 3, "there is no Nacos at");
    fails("ftp://127.0.0.1", &ROOT, 2, "--from");
    fails(&format!("127.0.0.1:{}", free_port()), &ROOT, 3, "can't be reached");

    source.state().hook = Box::new(|target, _| target.contains("/catalog/instances").then_some(Mishap::Disconnect));
    fails(&source.url, &ROOT, 3, "connection closed");
    let short = || Mishap::Answer((200, json!({"totalCount": 2, "pageItems": [{"username": "root"}]}).to_string()));
    source.state().hook = Box::new(move |target, _| target.contains("/users?").then(short));
    fails(&source.url, &ROOT, 3, "the list should have 2 items, but its pages have 1");
}

#[test]
fn only_a_real_run_writes_and_only_into_a_vacant_folder() {
    let (source, home) = (StandIn::start(Data::plain(Version::V3)), tempfile::tempdir().unwrap());
    // A later Nacos 3 may only have its own route for logins.
    source.state().hook = Box::new(|target, _| target.contains("/v1/").then(|| Mishap::Answer((410, String::new()))));
    migrate(&source.url, home.path(), &DRY_RUN).is(1, &["dev/G/tried: tag_blue: Nacos has switched off the route"]);
    for one in &mut source.state().data.configurations {
        one.data_id = one.data_id.replace("tried", "untagged");
    }
    for (context, path) in [("/nacos", "/nacos/"), ("/registry", "/registry"), ("", "")] {
        source.state().context = context;
        let printed = migrate(&format!("{}{path}", source.url), home.path(), &DRY_RUN).is(0, &[]).printed();
        assert_eq!(counts(&printed, "configurations"), [3, 3, 0], "{printed}");
        assert_eq!(home.path().read_dir().unwrap().count(), 0);
    }
    let dir = home.path().join("elsewhere");
    let flags = ["--username", "root", "--data-dir", dir.to_str().unwrap()];
    migrate(&source.url, home.path(), &flags).is(0, &[]);
    store(&["verify", dir.to_str().unwrap()]).is(0, &[]);
    source.state().requests.clear();
    migrate(&source.url, home.path(), &flags).is(3, &["has data already"]);
    assert!(source.state().requests.is_empty());
}

#[test]
fn a_failure_of_the_last_write_leaves_no_data() {
    let (source, home) = (StandIn::start(Data::plain(Version::V2)), tempfile::tempdir().unwrap());
    // A new store gets its file `CURRENT` when all rows are on the disk. This folder prevents that.
    let obstacle = home.path().join("data/CURRENT.new");
    std::fs::create_dir_all(&obstacle).unwrap();
    migrate(&source.url, home.path(), &ROOT).is(3, &["CURRENT"]);
    std::fs::remove_dir(obstacle).unwrap();
    migrate(&source.url, home.path(), &ROOT).is(0, &[]);
}

#[test]
fn instances_that_nacos_refuses_to_show_are_left_out() {
    let (source, home) = (StandIn::start(Data::plain(Version::V2)), tempfile::tempdir().unwrap());
    source.state().hook =
        Box::new(|target, _| target.contains("clusterName=west").then(|| Mishap::Answer((400, "illegal".into()))));
    migrate(&source.url, home.path(), &DRY_RUN).is(1, &["the instances of west in public/G@@orders: Nacos refuses"]);
}

#[test]
fn a_nacre_is_only_copied_if_nothing_would_stay_behind() {
    let (source, home) = (Server::start(&[]), tempfile::tempdir().unwrap());
    source.register("orders", "127.0.0.2", 80, "");
    let copy = |flags| migrate(&format!("http://{}", source.address()), home.path(), flags);
    for (change, undo) in [("values set host one", "values remove host"), ("offline 127.0.0.2", "online 127.0.0.2")] {
        run(&source, change).is(0, &[]);
        copy(&[]).is(3, &["values or maintenances", "nacre store restore"]);
        run(&source, undo).is(0, &[]);
        copy(&["--dry-run"]).is(0, &[]);
    }
    assert!(!home.path().join("data").exists());
}
