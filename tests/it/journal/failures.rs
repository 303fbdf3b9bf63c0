//! Tests a journal whose file can't be used.

use std::fs;
use std::path::Path;

use rusqlite::Connection;

use super::{KEEP, PATIENCE, entries, lines, now_ms, run, wait_for_lines};
use crate::abilities::lacks_proc;
use crate::requests::Requests;
use crate::server::Server;
use crate::wait::{wait_for_condition, wait_for_part};

/// Starts a node, and keeps it from writing its journal until the connection is dropped.
fn with_held_journal() -> (Server, Connection) {
    let server = Server::start(&["--durability", "written"]);
    wait_for_lines(&server, "kind=node", "action", &["started"]);
    let writer = Connection::open(server.home().join("data/journal.db")).unwrap();
    writer.execute_batch("BEGIN IMMEDIATE").unwrap();
    server.change("POST", "/v1/console/namespaces?customNamespaceId=dev&namespaceName=Dev");
    wait_for_part(PATIENCE, "kept in memory", || server.whole_log());
    (server, writer)
}

fn has_gap(server: &Server, text: &str) -> bool {
    lines(&entries(server, "kind=node"), "action detail")
        .iter()
        .any(|line| line.starts_with("gap") && line.contains(text))
}

#[test]
fn a_file_that_cannot_be_used_is_set_aside_whatever_the_error() {
    let faults: [fn(&Path); 4] = [
        |file| fs::remove_file(file).and_then(|()| fs::create_dir(file)).unwrap(),
        |file| fs::remove_file(file).and_then(|()| std::os::unix::fs::symlink(file, file)).unwrap(),
        |file| Connection::open(file).unwrap().execute_batch("ALTER TABLE gaps RENAME cause TO other").unwrap(),
        // This byte of the header makes the file read-only for SQLite.
        |file| {
            std::os::unix::fs::FileExt::write_all_at(&fs::File::options().write(true).open(file).unwrap(), &[9], 18)
                .unwrap()
        },
    ];
    for fault in faults {
        let mut server = Server::start(&[]);
        server.term();
        fault(&server.home().join("data/journal.db"));
        server.restart();
        server.wait_for_output("a new journal was begun");
        server.term_and_restart();
        assert_eq!(lines(&entries(&server, "kind=trouble"), "name action"), ["journal began"]);
        assert!(fs::symlink_metadata(server.home().join("data/journal.db-damaged")).is_ok());
    }
}

#[test]
fn a_journal_with_a_write_ahead_log_opens_whole_and_no_file_is_mapped() {
    let mut server = Server::start(&[]);
    server.term();
    let killed = Connection::open(server.home().join("data/journal.db")).unwrap();
    killed.set_db_config(rusqlite::config::DbConfig::SQLITE_DBCONFIG_NO_CKPT_ON_CLOSE, true).unwrap();
    killed.execute_batch("PRAGMA journal_mode = WAL; UPDATE entries SET detail = 'only in the log'").unwrap();
    drop(killed);
    let home = server.home().display().to_string();
    let printed = || run(&["journal", "--home", &home]).printed();
    assert!(printed().contains("only in the log"), "{}", printed());
    server.restart();
    wait_for_lines(&server, "kind=node,trouble", "action", &["started", "stopped", "started"]);
    assert!(printed().contains("only in the log"), "{}", printed());
    if lacks_proc() {
        return;
    }
    assert!(!fs::read_to_string(format!("/proc/{}/maps", server.pid())).unwrap().contains("journal.db"));
}

#[test]
fn entries_that_the_memory_has_dropped_make_a_gap() {
    let ((mut server, writer), filler) = (with_held_journal(), "x".repeat(10_000));
    server.wait_for_status(PATIENCE, "GET", "/v1/journal/instances?serviceName=s", 200);
    for number in 0..500 {
        server.change("POST", &format!("/v1/ns/instance?serviceName=s&ip=10.0.0.1&port=1&{KEEP},a={number}{filler}"));
    }
    wait_for_condition(PATIENCE, "a full memory", || entries(&server, "kind=instance").len() < 500);
    drop(writer);
    server.term_and_restart();
    assert!(has_gap(&server, "entries were dropped"), "{:#?}", entries(&server, "kind=node"));
    let all = ["namespace created", "trouble began", "trouble ended"];
    assert_eq!(lines(&entries(&server, "kind=trouble,namespace"), "kind action"), all);
    assert_eq!(entries(&server, "kind=trouble")[1]["detail"], "the journal is written to its file again");
}

#[test]
fn entries_that_a_stop_has_found_in_memory_make_a_gap() {
    let ((mut server, writer), failed_ms) = (with_held_journal(), now_ms());
    wait_for_condition(PATIENCE, "some time in memory", || now_ms() > failed_ms + 2_000);
    server.term();
    drop(writer);
    server.restart();
    assert!(has_gap(&server, "entries may be missing"), "{:#?}", entries(&server, "kind=node"));
}
