//! With the default settings, a change that no client repeats gets a backup without waiting for the hour.

use super::backups::{files, restored};
use super::*;
use crate::disk_full::SmallDisk;
use crate::population::noise;
use crate::wait::wait_for_condition;

const LIMIT: Duration = Duration::from_secs(60);
pub(super) const DEFAULTS: &str = "nacre.backup.dir=backups\n";

pub(super) fn status(server: &Server) -> Value {
    server.fetch_json("/v1/status")
}

fn has_unsaved_change(server: &Server) -> bool {
    status(server)["backups"]["unsavedForMs"].is_u64()
}

pub(super) fn wait_until_saved(server: &Server) {
    wait_for_condition(2 * LIMIT, "no unsaved change", || !has_unsaved_change(server));
}

fn backups(server: &Server) -> Vec<std::path::PathBuf> {
    files(&server.home().join("backups"), "jsonl")
}

#[test]
fn only_a_change_that_no_client_repeats_is_unsaved_and_a_stop_saves_it() {
    // With an interval of its own, the node writes nothing while the test looks.
    let mut server = Server::configured(&[], &format!("{DEFAULTS}nacre.backup.every-ms=3600000"));
    let persistent = instance_target("db", "127.9.0.1", 1, "ephemeral=false");
    let changes = [
        ("POST", "/v1/cs/configs?dataId=a&group=G&content=text", true),
        ("DELETE", "/v1/cs/configs?dataId=a&group=G", true),
        ("POST", "/v1/console/namespaces?customNamespaceId=test&namespaceName=Test", true),
        ("PUT", "/v1/ns/operator/switches?entry=clientBeatInterval&value=4000", true),
        ("POST", &persistent, true),
        ("POST", &persistent, false),
        (
            "PUT",
            "/v1/ns/cluster?serviceName=db&clusterName=DEFAULT&checkPort=1&useInstancePort4Check=true&healthChecker=%7B%22type%22:%22NONE%22%7D",
            true,
        ),
        ("PUT", "/v1/ns/health/instance?serviceName=db&ip=127.9.0.1&port=1&healthy=false", true),
        ("PUT", "/v1/ns/health/instance?serviceName=db&ip=127.9.0.1&port=1&healthy=true", true),
        ("POST", &instance_target("orders", "127.9.0.1", 2, ""), false),
        ("DELETE", &instance_target("orders", "127.9.0.1", 2, ""), false),
        ("DELETE", &persistent, true),
    ];
    for (method, target, is_lasting) in changes {
        server.change(method, target);
        assert_eq!(has_unsaved_change(&server), is_lasting, "{method} {target}");
        let before = backups(&server);
        assert!(server.term().success());
        assert_eq!(backups(&server).last() != before.last(), is_lasting, "{method} {target}");
        server.restart();
    }
}

#[test]
fn a_change_gets_its_backup_also_if_a_kill_comes_first() {
    let mut server = Server::configured(&[], DEFAULTS);
    let text = |server: &Server| succeed(nacre().args(["status", "--server", &server.address().to_string()]));
    assert!(text(&server).contains("none yet; no unsaved change"), "{}", text(&server));
    server.publish("orders", "one");
    wait_until_saved(&server);
    assert_eq!(backups(&server).len(), 1);
    server.publish("orders", "two");
    assert!(text(&server).contains("; the oldest unsaved change is "), "{}", text(&server));
    server.crash();
    wait_for_value(LIMIT, "the backups", 2, || backups(&server).len());
    assert_eq!(restored(&[], &backups(&server)[1]).configuration("orders").text(), "two");
}

#[test]
fn on_a_small_disk_interim_backups_take_no_room_from_later_ones() {
    let Some(disk) = SmallDisk::for_test(16, "interim backups on a small disk") else { return };
    let folder = format!("nacre.backup.dir={}\n", disk.path().display());
    let mut server = Server::configured(&[], &format!("{folder}nacre.backup.every-ms=3600000"));
    let change_and_restart = |server: &mut Server| {
        server.publish("small", &noise(8));
        server.term_and_restart();
        let number =
            |file: &std::path::PathBuf| file.to_str().unwrap().rsplit(['-', '.']).nth(1).unwrap().parse().unwrap();
        files(disk.path(), "jsonl").iter().map(number).collect::<Vec<u64>>()
    };
    server.publish("large", &noise(1 << 20));
    assert_eq!(change_and_restart(&mut server), [1]);
    let bytes = fs::metadata(&files(disk.path(), "jsonl")[0]).unwrap().len();
    disk.leave(bytes * 3 / 2);
    assert_eq!(change_and_restart(&mut server), [1], "the only free place is that of the next regular backup");
    disk.leave(bytes * 5 / 2);
    for expected in [&[1, 2][..], &[1, 2, 3], &[1, 3, 4]] {
        assert_eq!(change_and_restart(&mut server), expected);
    }
}
