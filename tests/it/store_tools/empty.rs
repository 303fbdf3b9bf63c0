//! Tests of the node alert `empty`.

use super::interims::DEFAULTS;
use super::restores::{generations, lose_disk, publish_on_all, restore, text};
use super::*;
use crate::auth::{FORGED, PROPERTIES, Site};
use crate::clock::wrong_by;
use crate::dns::{ON, UNKNOWN, latest_answer};
use crate::wait::wait_for_part;

const LIMIT: Duration = Duration::from_secs(60);
const LIBRARY: (&str, &str) = ("User-Agent", "Nacos-Java-Client:v1.4.8");
/// The server identity, which a node without logins passes over.
const IDENTITY: (&str, &str) = ("conformance-identity", "conformance-value");
const LIST: &str = "/v1/ns/instance/list?serviceName=orders";

fn alert(server: &Server) -> String {
    let status = server.ask_with("GET", "/v1/status", &[IDENTITY]).json();
    let found = status["nodeAlerts"].as_array().unwrap().iter().find(|alert| alert["name"] == "empty");
    found.map_or("", |alert| alert["detail"].as_str().unwrap()).to_owned()
}

/// Fails if DNS takes the node for an empty one, which it does as soon as there is evidence.
#[track_caller]
fn assert_is_sure(server: &Server) {
    assert_eq!((&*latest_answer(server, "other.nacos"), &*alert(server)), ("Non-Existent Domain", ""));
}

fn refuse(server: &Server, token: &str, agent: (&str, &str)) {
    assert_eq!(server.ask_with("GET", &format!("{LIST}&accessToken={token}"), &[agent]).status, 403);
}

#[test]
fn an_older_backup_raises_it_until_a_restore_or_a_dismissal() {
    let mut server = Server::configured(&[], &format!("{DEFAULTS}{ON}"));
    server.publish("orders", "one");
    server.term_and_restart();
    assert_is_sure(&server);
    let backup = backups::files(&server.home().join("backups"), "jsonl").remove(0);
    for is_dismissed in [false, true] {
        lose_disk(&mut server);
        for _ in 0..2 {
            server.restart();
            wait_for_part(LIMIT, text(&backup), || alert(&server));
            assert!(alert(&server).contains("nacre store restore"));
            assert_eq!(latest_answer(&server, "orders.nacos"), UNKNOWN);
            server.kill9();
        }
        if is_dismissed {
            server.restart();
            server.change("DELETE", "/v1/status/empty");
            wait_for_value(LIMIT, "the end of the alert", "", || alert(&server));
            assert!(server.term().success());
        } else {
            restore(&server, &["--yes"]).is(0, &[]);
        }
        server.restart();
        assert_is_sure(&server);
    }
}

#[test]
fn only_an_older_token_of_a_library_raises_it_and_ten_minutes_end_it() {
    let mut site = Site::start_with(&format!("{PROPERTIES}{ON}nacre.dns.namespaces=public"), &[]);
    let token = site.user("app", "the-first-password", &[]);
    assert_eq!(site.server.ask_for_token("app", "mistyped").status, 403);
    refuse(&site.server, &token, LIBRARY);
    site.manage("PUT", "/v1/auth/users?username=app&newPassword=the-second-password");
    [&*token, "null", ""].into_iter().for_each(|token| refuse(&site.server, token, LIBRARY));
    refuse(&site.server, FORGED, ("User-Agent", "curl/8"));
    assert_is_sure(&site.server);

    // The key stays the same, so only its date tells the token from one of the new store.
    let (Some(soon), Some(late)) = (wrong_by(60), wrong_by(700)) else { return };
    lose_disk(&mut site.server);
    soon.iter().for_each(|(name, value)| site.server.set_variable(name, value));
    site.server.restart();
    refuse(&site.server, &token, LIBRARY);
    wait_for_part(LIMIT, "applications have older tokens", || alert(&site.server));
    site.server.term_and_restart();
    assert_eq!(latest_answer(&site.server, "orders.nacos"), UNKNOWN);
    late.iter().for_each(|(name, value)| site.server.set_variable(name, value));
    site.server.term_and_restart();
    let troubles = || site.server.ask_with("GET", "/v1/journal?kind=trouble", &[IDENTITY]).text();
    wait_for_part(LIMIT, "no longer seems to have lost its data", troubles);
    refuse(&site.server, FORGED, LIBRARY);
    assert_is_sure(&site.server);
}

#[test]
fn damage_that_takes_all_rows_counts_as_an_empty_store() {
    let mut server = Server::configured(&[], &format!("{DEFAULTS}{ON}"));
    server.publish("orders", "one");
    assert!(server.term().success());
    generations(&server).for_each(|folder| fs::remove_dir_all(folder).unwrap());
    server.restart();
    wait_for_part(LIMIT, "has older data", || alert(&server));
    assert_eq!(latest_answer(&server, "orders.nacos"), UNKNOWN);
    assert!(server.fetch("/v1/status").text().contains(r#""name":"store""#));
}

#[test]
fn the_stored_notes_of_an_emptied_node_still_count() {
    let archive = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/upgrade/data/level-7/emptied.tar.gz");
    let mut server = Server::prepared(&[], &format!("{PROPERTIES}nacre.backup.dir=mnt"));
    let home = server.home();
    succeed(Command::new("tar").args(["-xzf", archive, "-C"]).arg(&home));
    // The noted disk gets a path of this test, and damage takes the deletion of the user.
    let file = home.join("data/backup-disk.json");
    let mut disk: Value = serde_json::from_slice(&fs::read(&file).unwrap()).unwrap();
    (disk["dir"], disk["mountPoint"]) = (path(&server, "mnt").into(), path(&server, "mnt").into());
    fs::write(&file, disk.to_string()).unwrap();
    fs::remove_dir_all(generations(&server).max().unwrap()).unwrap();
    server.restart();
    wait_for_part(LIMIT, "-000001.jsonl has older data", || alert(&server));
    wait_for_part(LIMIT, "is away", || server.ask_with("GET", "/v1/status", &[IDENTITY]).text());
    let logins = ["nacos", "leaver"].map(|user| server.ask_for_token(user, "correct-horse-battery").status);
    assert_eq!(logins, [200, 403]);
    assert!(server.term().success());
    restore(&server, &["--yes", &path(&server, "backups")]).is(0, &["those of the backup, which are"]);
}

#[test]
fn a_node_that_stores_nothing_is_never_empty() {
    let properties = format!("{PROPERTIES}{ON}nacre.dns.namespaces=public\nnacre.store.durability=off");
    let server = Server::configured(&[], &properties);
    refuse(&server, FORGED, LIBRARY);
    assert_is_sure(&server);
}

#[test]
fn a_cluster_is_only_empty_if_all_its_members_have_lost_their_disks() {
    let folder = tempfile::tempdir().unwrap();
    let mut trio = Trio::start(&format!("{ON}nacre.backup.dir={}\n", folder.path().display()));
    publish_on_all(&trio, &[0, 1, 2], "one");
    assert!(trio.servers[0].term().success());
    lose_disk(&mut trio.servers[0]);
    trio.start_again(&[0]);
    let since = |server: &Server| {
        let origin = fs::read(server.home().join("data/origin.json")).unwrap();
        serde_json::from_slice::<Value>(&origin).unwrap()["emptySinceMs"].clone()
    };
    wait_for_value(LIMIT, "the age of the cluster", true, || since(&trio.servers[0]) == since(&trio.servers[1]));
    trio.servers.iter().for_each(assert_is_sure);

    trio.kill9(&[0, 1, 2]);
    trio.servers.iter_mut().for_each(lose_disk);
    trio.start_again(&[0, 1, 2]);
    trio.servers.iter().for_each(|server| wait_for_part(LIMIT, "has older data", || alert(server)));
    trio.servers[1].change("DELETE", "/v1/status/empty");
    trio.servers.iter().for_each(|server| wait_for_value(LIMIT, "the end of the alert", "", || alert(server)));
}
