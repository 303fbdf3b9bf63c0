//! Tests of the backups that a node makes by itself, and of those that it hands out.

use std::io::{Read, Write};
use std::os::unix::fs::PermissionsExt;
use std::path::PathBuf;

use super::configurations::history;
use super::*;
use crate::disk_full::SmallDisk;
use crate::metrics::{OPENED, Page};
use crate::population::noise;
use crate::requests::{FORM, read_rest, send_raw};
use crate::wait::wait_for_ok;

const LIMIT: Duration = Duration::from_secs(60);

fn properties(dir: &Path, keep: usize) -> String {
    format!("{OPENED}\nnacre.backup.dir={}\nnacre.backup.every-ms=100\nnacre.backup.keep={keep}\n", dir.display())
}

pub(super) fn files(dir: &Path, extension: &str) -> Vec<PathBuf> {
    let all = fs::read_dir(dir).into_iter().flatten().map(|entry| entry.expect("an entry").path());
    let mut files: Vec<_> = all.filter(|file| file.extension().is_some_and(|found| found == extension)).collect();
    files.sort();
    files
}

/// Publishes a text, and returns the backup that this causes.
fn backup_after(server: &Server, dir: &Path, name: &str, text: &str) -> PathBuf {
    let before = files(dir, "jsonl");
    server.publish(name, text);
    let new = || files(dir, "jsonl").into_iter().find(|file| !before.contains(file));
    wait_for_ok(LIMIT, "a new backup", || new().ok_or_else(|| server.log()))
}

pub(super) fn restored(flags: &[&str], backup: &Path) -> Server {
    let mut server = Server::stopped(flags, |_| {});
    transfer(&server, &["import"], backup);
    server.restart();
    server
}

#[test]
fn a_kill_during_a_backup_leaves_the_good_one_with_its_history() {
    let folder = tempfile::tempdir().unwrap();
    let dir = folder.path();
    let mut server = Server::configured(&[], &properties(dir, 1));
    backup_after(&server, dir, "large", &noise(2 << 20));
    backup_after(&server, dir, "orders", "one");
    backup_after(&server, dir, "orders", "two");
    // The node only runs in short steps, so it can be caught while it writes.
    wait_until(LIMIT, "an unfinished backup", || {
        server.publish("other", &noise(8));
        server.signal("STOP");
        if !files(dir, "unfinished").is_empty() {
            server.kill9();
            if !files(dir, "unfinished").is_empty() {
                return Ok(());
            }
            server.restart();
        }
        server.signal("CONT");
        Err("the node is between two backups".into())
    });
    let (good, left) = (files(dir, "jsonl").pop().unwrap(), files(dir, "unfinished").remove(0));
    let copy = restored(&[], &good);
    assert_eq!(copy.configuration("orders").text(), "two");
    assert_eq!(copy.configuration("large").text().len(), 2 << 20);
    assert_eq!(history(&copy, "orders"), ["U one", "I one"]);

    server.restart();
    wait_until(LIMIT, "the backup is repeated", || {
        (!left.exists() && files(dir, "jsonl").last() > Some(&good)).then_some(()).ok_or_else(|| server.log())
    });
}

#[test]
fn a_start_on_an_empty_volume_rotates_no_good_backup_away() {
    let mut server = Server::configured(&[], &properties(Path::new("backups"), 2));
    let dir = server.home().join("backups");
    let good = ["one", "two", "three"].map(|text| backup_after(&server, &dir, "orders", text));
    server.wait_for_output("nacre.backup.dir is on the same disk as the data");
    assert_eq!([&dir, &good[2]].map(|path| fs::metadata(path).unwrap().permissions().mode() & 0o777), [0o700, 0o600]);
    server.kill9();
    fs::remove_dir_all(server.home().join("data")).unwrap();
    server.restart();
    let later = ["a", "b", "c", "d", "e"].map(|text| backup_after(&server, &dir, "other", text));
    // One of the two may be the last of a day.
    assert!(!later[0].exists() || !later[1].exists());
    assert!(good[1].exists());
    let copy = restored(&[], &good[2]);
    assert_eq!(copy.configuration("orders").text(), "three");
    assert_eq!(history(&copy, "orders"), ["U two", "U one", "I one"]);
}

#[test]
fn a_full_disk_for_backups_is_a_trouble_and_harms_nothing_else() {
    let Some(disk) = SmallDisk::for_test(16, "backups on a small disk") else { return };
    let server = Server::configured(&[], &properties(disk.path(), 1));
    let good = backup_after(&server, disk.path(), "orders", "one");
    disk.fill();
    server.publish("orders", "two");
    wait_for_value(LIMIT, "the health of backups", 0.0, || Page::of(&server).get("nacre_backup_healthy"));
    wait_until(LIMIT, "the trouble", || {
        let entries = server.fetch("/v1/journal?kind=trouble").text();
        (entries.contains("\"backup\"") && entries.contains("no space left")).then_some(()).ok_or(entries)
    });
    server.publish("orders", "three");
    assert_eq!(server.fetch("/v1/console/health/readiness").status, 200);
    assert_eq!((files(disk.path(), "jsonl"), files(disk.path(), "unfinished")), (vec![good], vec![]));
    assert!(!server.whole_log().contains("same disk"));
    disk.empty();
    wait_for_value(LIMIT, "the health of backups", 1.0, || Page::of(&server).get("nacre_backup_healthy"));
}

#[test]
fn backups_on_the_disk_of_the_data_leave_the_store_its_room() {
    let Some(disk) = SmallDisk::for_test(32, "backups on a small disk") else { return };
    let mut server = Server::stopped_in(disk.path(), &[], |_| {});
    server.configure(&properties(Path::new("backups"), 1_000));
    server.restart();
    server.publish("large", &noise(1 << 20));
    wait_until(LIMIT, "the backups stop", || {
        server.publish("small", &noise(8));
        server.whole_log().contains("the disk of the data can spare").then_some(()).ok_or_else(|| server.log())
    });
    assert!(files(&server.home().join("backups"), "jsonl").len() > 3);
    server.publish("further", &noise(1 << 20));
    assert_eq!(Page::of(&server).get("nacre_disk_too_full"), 0.0);
}

#[test]
fn a_download_restores_with_its_tokens_and_is_refused_once_logins_are_off() {
    let mut server = Server::configured(&[], "nacos.core.auth.enabled=true\nnacre.auth.admin.password=correct-horse\n");
    let token = server.post("/v1/auth/login", FORM, b"username=nacos&password=correct-horse").token();
    let (target, text) = (format!("/v1/cs/configs?group=G&dataId=orders&accessToken={token}"), noise(300_000));
    assert_eq!(server.try_post_form(&target, &[("content", &text)], &[]).unwrap().text(), "true");
    assert_eq!(server.fetch("/v1/backup").status, 403);
    let answer = server.fetch(&format!("/v1/backup?accessToken={token}"));
    assert!(answer.header("Content-Disposition").unwrap().starts_with("attachment;filename=nacre-20"));
    let file = server.home().join("download");
    fs::write(&file, &answer.body).unwrap();
    assert!(restored(&["--auth"], &file).fetch(&target).text() == text);

    server.kill9();
    server.configure("nacos.core.auth.enabled=false\n");
    server.restart();
    server.fetch("/v1/backup").expect_refusal(403, "logins are off");
}

#[test]
fn stalled_downloads_are_limited_and_keep_their_moment() {
    let server = Server::start(&[]);
    fs::write(server.home().join("data/token.key"), "secret").unwrap();
    // This is more than the buffers of a connection take.
    for name in ["a", "b", "c"] {
        server.publish(name, &noise(2 << 20));
    }
    let begin = |_| {
        let mut stream = send_raw(server.address(), None, "GET /nacos/v1/backup HTTP/1.0\r\n\r\n");
        stream.read_exact(&mut [0; 1]).unwrap();
        stream
    };
    let mut stalled: Vec<_> = (0..4).map(begin).collect();
    assert_eq!(server.fetch("/v1/backup").status, 503);
    server.publish("later.yaml", "text");
    let file = path(&server, "download");
    let answer = read_rest(stalled.remove(0));
    assert!(!answer.contains("later.yaml") && !answer.contains("\"tokenKey\""));
    fs::write(&file, answer.split_once("\r\n\r\n").unwrap().1).unwrap();
    said(&["verify", &file]);
    assert!(server.fetch("/v1/backup").text().contains("later.yaml"));
}

#[test]
fn a_backup_of_gzip_is_read_and_other_compressions_are_named() {
    let folder = tempfile::tempdir().unwrap();
    let server = Server::configured(&[], &properties(folder.path(), 1));
    let backup = backup_after(&server, folder.path(), "orders", "quince");
    let mut packing = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::default());
    packing.write_all(&fs::read(backup).unwrap()).unwrap();
    let (packed, file) = (packing.finish().unwrap(), path(&server, "backup.gz"));
    fs::write(&file, &packed).unwrap();
    assert!(said(&["verify", &file]).contains("sound"));
    assert_eq!(restored(&[], file.as_ref()).configuration("orders").text(), "quince");
    assert_eq!(Server::start(&["--preload", &file]).configuration("orders").text(), "quince");
    for (bytes, expected) in [
        (&packed[..packed.len() - 4], "damaged"),
        (b"\x28\xb5\x2f\xfd...", "compressed with zstd"),
        (b"\xfd7zXZ\0...", "compressed with xz"),
        (b"BZh91AY&SY...", "compressed with bzip2"),
        (b"PK\x03\x04...", "compressed with ZIP"),
    ] {
        fs::write(&file, bytes).unwrap();
        let text = store(&["verify", &file]).is(1, &[expected]).printed();
        assert_eq!(text.contains("damaged"), expected == "damaged", "{text}");
    }
}
