//! Tests of `nacre store restore`, and of what a restored node says.

use std::os::unix::fs::MetadataExt;
use std::path::PathBuf;

use super::backups::files;
use super::interims::{DEFAULTS, status, wait_until_saved};
use super::*;
use crate::abilities::skip;
use crate::disk_full::SmallDisk;
use crate::population::noise;
use crate::server::tested_program;

const LIMIT: Duration = Duration::from_secs(60);

pub(super) fn restore(server: &Server, arguments: &[&str]) -> Done {
    execute(nacre().args(["store", "restore", "--home"]).arg(server.home()).args(arguments))
}

pub(super) fn text(path: &Path) -> &str {
    path.to_str().expect("a plain path")
}

fn command(server: &Server, name: &str) -> String {
    succeed(nacre().args([name, "--server", &server.address().to_string()]))
}

pub(super) fn lose_disk(server: &mut Server) {
    server.kill9();
    fs::remove_dir_all(server.home().join("data")).expect("the data folder goes");
}

pub(super) fn generations(server: &Server) -> impl Iterator<Item = PathBuf> {
    let all = fs::read_dir(server.home().join("data")).expect("a folder").map(|entry| entry.expect("an entry").path());
    all.filter(|path| text(path).contains("/store-"))
}

/// Publishes each content and stops the node, which writes a backup. Returns all backups of the home folder.
fn save(server: &mut Server, contents: &[&str]) -> Vec<PathBuf> {
    for content in contents {
        server.restart();
        server.publish("orders", content);
        assert!(server.term().success());
    }
    files(&server.home().join("backups"), "jsonl")
}

/// Starts the node for one read.
fn content(server: &mut Server) -> String {
    server.restart();
    server.assert_undamaged();
    let content = server.configuration("orders").text();
    assert!(server.term().success());
    content
}

fn old_data(server: &Server) -> Vec<PathBuf> {
    let all = fs::read_dir(server.home().join("data")).expect("a folder").map(|entry| entry.expect("an entry").path());
    all.filter(|path| text(path).contains("before-restore-")).collect()
}

#[test]
fn a_lost_disk_comes_back_with_one_command_and_the_node_says_so() {
    let mut server = Server::configured(&[], DEFAULTS);
    server.publish("orders", "one");
    server.register("db", "127.9.0.1", 1, "ephemeral=false");
    succeed(nacre().args(["offline", "127.9.0.1", "--server", &server.address().to_string()]));
    wait_until_saved(&server);
    restore(&server, &["--yes"]).refuses(1, "a node is running");
    lose_disk(&mut server);
    restore(&server, &[]).is(1, &["1 persistent instance", "1 configuration", "nobody has answered"]);
    assert!(!server.home().join("data").exists());
    restore(&server, &["--yes"]).is(0, &["it has no data", "is under maintenance", "Start the node"]);

    for is_first_start in [true, false] {
        server.restart();
        assert_eq!(server.configuration("orders").text(), "one");
        assert_eq!(status(&server)["maintenances"][0]["ip"], "127.9.0.1");
        let said = command(&server, "status");
        assert!(said.contains("the data were restored from the backup of 20"), "{said}");
        assert_eq!((said.contains("from a backup;"), said.contains("after a stop")), (is_first_start, !is_first_start));
        assert_eq!(command(&server, "journal").matches("restored from the backup of 20").count(), 1);
        assert_eq!(server.fetch("/").text().contains("Restored from a backup"), is_first_start);
        assert!(server.fetch("/restart").text().contains("The data were restored from a backup."));
        assert!(server.term().success());
    }
}

#[test]
fn the_latest_sound_backup_replaces_the_data_which_stay() {
    let mut server = Server::prepared(&[], DEFAULTS);
    let backups = save(&mut server, &["one", "two", "three", "four"]);
    fs::write(&backups[3], "rotten").unwrap();
    succeed(Command::new("gzip").arg(&backups[2]));
    let own = server.home().join("data/notes.txt");
    fs::write(&own, "of the user").unwrap();
    restore(&server, &[text(&backups[3]), "--yes"]).refuses(1, "can't be restored: line 1");
    restore(&server, &["--yes"]).is(0, &["000004.jsonl is skipped", "000003.jsonl.gz", "The old data stay in"]);
    assert_eq!(content(&mut server), "three");
    let first = old_data(&server).remove(0);
    restore(&server, &[text(&backups[0]), "--yes"]).is(0, &[]);
    assert_eq!((content(&mut server), old_data(&server).len()), ("one".to_owned(), 2));
    fs::remove_file(own).expect("a foreign file stays in its place");

    let mut former = Server::stopped(&[], |home| fs::rename(first, home.join("data")).unwrap());
    assert_eq!(content(&mut former), "four");
}

#[test]
fn among_several_series_only_a_name_or_a_time_decides() {
    let mut server = Server::prepared(&[], DEFAULTS);
    restore(&server, &["--yes"]).refuses(1, "can't be read");
    // The clock was set back before the third backup.
    for (backup, day) in save(&mut server, &["one", "two", "three"]).iter().zip([10, 30, 20]) {
        let name = backup.file_name().unwrap().to_str().unwrap().split_once('Z').unwrap().1;
        fs::rename(backup, backup.with_file_name(format!("nacre-202001{day}T120000Z{name}"))).unwrap();
    }
    lose_disk(&mut server);
    let backups = save(&mut server, &["of an empty node"]);
    restore(&server, &["--yes"]).is(1, &["has 2 series", text(&backups[1]), text(&backups[3])]);
    restore(&server, &["--yes", "--at", "2020-01-10T11:59:59Z"]).refuses(1, "has no sound backup up to 2020-01-1");
    restore(&server, &["--yes", "--at", "soon"]).refuses(2, "must be a time");
    assert!(old_data(&server).is_empty());
    for (at, expected) in [("2020-01-10T12:00:00Z", "one"), ("-1h", "three")] {
        restore(&server, &["--yes", "--at", at]).is(0, &[]);
        assert_eq!(content(&mut server), expected);
    }
    // A series that has only damaged backups may still be the right one.
    let folder = tempfile::tempdir().unwrap();
    fs::write(folder.path().join(backups[0].file_name().unwrap()), "rotten").unwrap();
    fs::copy(&backups[3], folder.path().join(backups[3].file_name().unwrap())).unwrap();
    restore(&server, &["--yes", text(folder.path())]).is(1, &["is skipped", "has 2 series"]);
}

#[test]
fn an_import_and_a_merge_are_told_too() {
    let source = Server::start(&[]);
    source.publish("orders", "one");
    let backup = source.home().join("<b>.jsonl");
    transfer(&source, &["export"], &backup);
    let mut server = Server::stopped(&[], |_| {});
    restore(&server, &["--yes"]).refuses(2, "have no nacre.backup.dir");
    for (words, action) in [(&["import"][..], "restored"), (&["import", "--merge"], "merged")] {
        transfer(&server, words, &backup);
        server.restart();
        let status = status(&server);
        assert_eq!([&status["lastRestore"]["action"], &status["lastRestore"]["file"]], [action, "<b>.jsonl"]);
        assert_eq!(status["lastStart"]["fromBackup"], action == "restored");
        assert!(command(&server, "journal").contains(&format!(" {action} ")));
        assert!(server.fetch("/restart").text().contains("&lt;b&gt;.jsonl"));
        assert!(server.term().success());
    }
    restore(&server, &["--yes", text(&source.home())]).is(0, &["<b>.jsonl"]);
}

#[test]
fn a_restore_does_not_end_the_authentication() {
    let mut server = Server::prepared(&[], DEFAULTS);
    let open = save(&mut server, &["one"]).remove(0);
    server.configure("nacos.core.auth.enabled=true\nnacre.auth.admin.password=correct-horse\n");
    server.restart();
    assert!(server.term().success());
    server.configure("");
    restore(&server, &["--yes", text(&open)]).is(0, &[]);
    server.restart();
    assert_eq!(server.configuration("orders").status, 403);
}

/// strace kills the command, or fails one call, at each place at which it renames, removes or syncs a file.
#[test]
fn an_interrupted_restore_leaves_the_old_data_or_the_new_ones() {
    if !Command::new("strace").args(["-o", "/dev/null", "true"]).status().is_ok_and(|status| status.success()) {
        return skip("interrupted restores", "strace is missing");
    }
    let mut server = Server::prepared(&[], DEFAULTS);
    let backup = save(&mut server, &["restored", "old"]).remove(0);
    server.configure("");
    let [data, original] = ["data", "original"].map(|name| server.home().join(name));
    fs::rename(&data, &original).unwrap();
    let mut outcomes = std::collections::BTreeSet::new();
    for (calls, fault) in [("/^rename", "signal=KILL"), ("/^rename", "error=ENOSPC"), ("fsync", "signal=KILL")] {
        for number in 1.. {
            succeed(Command::new("cp").arg("-a").args([&original, &data]));
            let mut strace = Command::new("strace");
            strace.args(["-o", "/dev/null", "-e", &format!("inject={calls}:{fault}:when={number}")]);
            strace.arg(tested_program()).args(["store", "restore", "--yes", "--data-dir"]).args([&data, &backup]);
            let output = strace.output().unwrap();
            let (found, place) = (content(&mut server), format!("{calls} {number}: {output:?}"));
            match old_data(&server).pop() {
                Some(old) => assert!(found == "restored" && said(&["verify", text(&old)]).contains("sound"), "{place}"),
                None => assert!(found == "old" && !output.status.success(), "{place}"),
            }
            assert!(!data.join("restore.ready").exists() && !data.join("restore.unfinished").exists(), "{place}");
            fs::remove_dir_all(&data).unwrap();
            if output.status.success() && !String::from_utf8_lossy(&output.stdout).contains("won't say") {
                break;
            }
            outcomes.insert((calls, fault, found));
        }
    }
    assert_eq!(outcomes.len(), 6, "{outcomes:?}");
}

#[test]
fn a_restore_on_a_full_disk_changes_nothing() {
    let Some(disk) = SmallDisk::for_test(16, "a restore on a full disk") else { return };
    let mut source = Server::prepared(&[], DEFAULTS);
    let large = noise(2 << 20);
    let backup = save(&mut source, &[&large]).remove(0);
    // The data folder is a mount point here.
    let mut server = Server::stopped(&[], |home| std::os::unix::fs::symlink(disk.path(), home.join("data")).unwrap());
    save(&mut server, &["old"]);
    for free in [0, 8 << 10, 3 << 19] {
        disk.leave(free);
        restore(&server, &["--yes", text(&backup)]).is(1, &["nothing was restored", "is unchanged"]);
        disk.empty();
        assert_eq!(content(&mut server), "old");
    }
    restore(&server, &["--yes", text(&backup)]).is(0, &[]);
    assert!(content(&mut server) == large);
}

/// The program of commit 9712873c has written these folders, as `tests/upgrade/make_data.py` describes.
#[test]
fn a_stored_restore_opens_whole_and_its_interim_backups_stay_such() {
    let archive = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/upgrade/data/restored/stopped.tar.gz");
    let mut server = Server::prepared(&[], &format!("{DEFAULTS}nacre.backup.every-ms=2592000000"));
    let home = server.home();
    succeed(Command::new("tar").args(["-xzf", archive, "-C"]).arg(&home));
    // An upgrade keeps the inode of this file. Unpacking changes it, which would make the folder a copy.
    let file = home.join("data/backup-series");
    let mut series: Value = serde_json::from_slice(&fs::read(&file).unwrap()).unwrap();
    series["inode"] = fs::metadata(&file).unwrap().ino().into();
    fs::write(&file, series.to_string()).unwrap();
    let before = files(&home.join("backups"), "jsonl");
    server.restart();
    assert_eq!(server.configuration("orders").text(), "version 4");
    assert_eq!(status(&server)["lastRestore"]["action"], "restored");
    assert!(server.term().success());
    save(&mut server, &["version 5"]);
    assert_eq!(before.iter().map(|file| file.exists()).collect::<Vec<_>>(), [true, false, true, true, true, true]);

    let mut server = Server::stopped(&[], |new| fs::rename(home.join("interrupted"), new.join("data")).unwrap());
    store(&["verify", &path(&server, "data")]).refuses(1, "the next start of the node finishes it");
    assert_eq!((content(&mut server), old_data(&server).len()), ("version 4".to_owned(), 2));
}

pub(super) fn publish_on_all(trio: &Trio, members: &[usize], content: &str) {
    wait_until(LIMIT, "a publication", || {
        trio.servers[members[0]].try_publish("orders", content, &[]).expect("an answer").require_ok().map(drop)
    });
    wait_for_content(trio, members, content);
}

pub(super) fn wait_for_content(trio: &Trio, members: &[usize], content: &str) {
    for member in members {
        wait_for_value(LIMIT, "the content", content, || trio.servers[*member].configuration("orders").text());
    }
}

#[test]
fn three_members_come_back_with_the_highest_raft_entry() {
    let folder = tempfile::tempdir().unwrap();
    let mut trio = Trio::start(&format!("nacre.backup.dir={}\n", folder.path().display()));
    publish_on_all(&trio, &[0, 1, 2], "one");
    assert!(trio.servers[2].term().success());
    let behind = files(folder.path(), "jsonl");
    publish_on_all(&trio, &[0, 1], "two");
    trio.servers[..2].iter().for_each(wait_until_saved);
    // The member that is behind has the latest date.
    for backup in behind {
        let name = backup.file_name().unwrap().to_str().unwrap().split_once('Z').unwrap().1;
        fs::copy(&backup, backup.with_file_name(format!("nacre-20900101T000000Z{name}"))).unwrap();
    }
    trio.servers[..2].iter_mut().for_each(lose_disk);

    restore(&trio.servers[1], &["--yes"]).is(0, &["Raft entry", "--empty"]);
    restore(&trio.servers[0], &["--yes", "--empty"]).is(0, &["it has no data"]);
    restore(&trio.servers[2], &["--yes", "--empty"]).is(0, &["The old data stay"]);
    trio.start_again(&[0, 1, 2]);
    wait_for_content(&trio, &[0, 1, 2], "two");
    let told = trio.servers.each_ref().map(|server| status(server)["lastRestore"]["action"].clone());
    assert_eq!(told, ["emptied", "restored", "emptied"]);

    // The entries of the restored cluster can't be compared with the earlier ones.
    publish_on_all(&trio, &[0, 1, 2], "three");
    assert!(trio.servers[0].term().success());
    restore(&trio.servers[0], &["--yes"]).is(1, &["series of backups"]);
}

#[test]
fn a_restored_member_that_loses_nothing_joins_and_says_that_the_cluster_has_replaced_its_data() {
    let mut trio = Trio::start("");
    publish_on_all(&trio, &[0, 1, 2], "one");
    let backup = trio.servers[0].home().join("backup.jsonl");
    transfer(&trio.servers[0], &["export"], &backup);
    trio.servers[1].publish("later", "two");
    assert!(trio.servers[0].term().success());
    restore(&trio.servers[0], &["--yes", text(&backup)]).is(0, &["--empty"]);
    for _ in 0..2 {
        trio.restart(&[0]);
        wait_for_value(LIMIT, "the later content", "two", || trio.servers[0].configuration("later").text());
        assert_eq!(status(&trio.servers[0])["lastRestore"]["replaced"], true);
        assert!(trio.servers[0].term().success());
    }
}
