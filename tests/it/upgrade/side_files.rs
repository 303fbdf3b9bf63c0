//! Opens what releases from 0.3.0 on keep beside their store: a journal of version 2, the ages of the history, timed
//! backups, and the note about unhealthy instances. From 0.4.0 on, the journal of a killed node has its last entries in
//! its backlog, and a series of backups is paused. From 0.5.0 on, a single node has the file `presumed-dead`.
//! `tests/upgrade/side_files.py` lets a node write these files. From 0.8.0 on, a restore leaves `restored.json`.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::process::Command;

use serde_json::{Value, json};

use super::{ARCHIVES, Archive, Expected, LIMIT, YEAR_MS, archives, archives_of, replay, reread, write_new};
use crate::client::encode;
use crate::cluster::trio::Trio;
use crate::files::{contents, copy_folder};
use crate::presumed::LASTING;
use crate::program::succeed;
use crate::requests::Requests;
use crate::server::Server;
use crate::wait::{wait_for_condition, wait_for_value, wait_until};

const SINGLE_NODES: [&str; 2] = ["stopped", "killed"];

/// Unpacks the archives with these names that have such files.
fn with_side_files(names: &[&str]) -> Vec<Archive> {
    let all = names.iter().copied().flat_map(archives);
    let found: Vec<_> = all.filter(|archive| !archive.expected.journal.is_empty()).collect();
    assert!(found.len() >= names.len());
    found
}

/// Returns the name of the latest backup in a folder.
fn latest_backup(folder: &Path) -> PathBuf {
    let names = fs::read_dir(folder).unwrap().map(|entry| PathBuf::from(entry.unwrap().file_name()));
    let whole = names.filter(|name| name.extension().is_some_and(|ending| ending == "jsonl"));
    whole.max_by_key(|name| series_and_number(name).1).expect("a backup")
}

fn series_and_number(backup: &Path) -> (String, u64) {
    let parts: Vec<_> = backup.file_stem().unwrap().to_str().unwrap().split('-').collect();
    (parts[2].to_owned(), parts[3].parse().unwrap())
}

fn assert_has_journal(server: &Server, archive: &Archive) {
    let file = rusqlite::Connection::open(archive.data(0).join("journal.db")).unwrap();
    assert!(file.query_row("PRAGMA user_version", [], |row| row.get::<_, i64>(0)).unwrap() >= 2);
    wait_until(LIMIT, "all recorded entries", || {
        let page = reread(server, &archive.expected.token, "/nacos/v1/journal?pageSize=1000&after=0")?;
        let entries = page["entries"].as_array().unwrap();
        let missing = archive.expected.journal.iter().find(|entry| !entries.contains(entry));
        missing.map_or(Ok(()), |entry| Err(format!("{entry} is missing")))
    });
}

#[test]
fn a_journal_with_an_incident_and_a_miss_keeps_every_entry() {
    for archive in with_side_files(&SINGLE_NODES) {
        assert_has_journal(&archive.start(YEAR_MS, |home| archive.copy_data(0, home)), &archive);
    }
    for archive in with_side_files(&["cluster"]) {
        let mut trio = Trio::stopped(&archive.properties(YEAR_MS));
        for (number, server) in trio.servers.iter().enumerate() {
            archive.copy_data(number, &server.home());
        }
        trio.start_again(&[0, 1, 2]);
        assert_has_journal(&trio.servers[0], &archive);
    }
}

/// A node only shows that it knows the ages when it erases entries. So this test adds the whole retention to each age.
#[test]
fn the_ages_of_the_history_go_on() {
    for archive in with_side_files(&SINGLE_NODES) {
        let file = archive.data(0).join("history.ages");
        let mut bytes = fs::read(&file).unwrap();
        let (entries, sum) = bytes.split_last_chunk_mut().unwrap();
        assert_eq!(*sum, crc32fast::hash(entries).to_le_bytes());
        for [_, age_s] in entries.as_chunks_mut().0.as_chunks_mut().0 {
            *age_s = (u64::from_le_bytes(*age_s) + 100 * YEAR_MS / 1_000).to_le_bytes();
        }
        *sum = crc32fast::hash(entries).to_le_bytes();
        fs::write(&file, bytes).unwrap();

        let server = archive.start(YEAR_MS, |home| archive.copy_data(0, home));
        let mut histories = archive.expected.answers.clone();
        histories.retain(|target, answer| target.contains("/cs/history?") && answer["totalCount"].as_u64() > Some(0));
        assert!(!histories.is_empty());
        for target in histories.keys() {
            wait_until(LIMIT, target, || {
                let left = reread(&server, &archive.expected.token, target)?["totalCount"].take();
                if left == 0 { Ok(()) } else { Err(format!("{left} entries are left")) }
            });
        }
    }
}

#[test]
fn an_instance_that_was_unhealthy_at_an_orderly_stop_stays_so() {
    for archive in with_side_files(&["stopped"]) {
        let server = archive.start(YEAR_MS, |home| archive.copy_data(0, home));
        let target = "/nacos/v1/ns/instance?namespaceId=unwell&serviceName=orders&clusterName=c-1&ip=127.0.0.1&port=1";
        assert_eq!(reread(&server, &archive.expected.token, target).unwrap()["healthy"], false);
    }
}

#[test]
fn an_instance_that_was_presumed_dead_is_not_offered_until_it_beats() {
    let mut archives = with_side_files(&SINGLE_NODES);
    archives.retain(|archive| archive.data(0).join("presumed-dead").exists());
    assert!(!archives.is_empty());
    for archive in archives {
        let server = archive.start(YEAR_MS, |home| archive.copy_data(0, home));
        let token = &archive.expected.token;
        let query = "namespaceId=reused&serviceName=former&ip=127.0.0.1&port=77";
        let host =
            || reread(&server, token, &format!("/nacos/v1/ns/instance/list?{query}")).unwrap()["hosts"].get(0).cloned();
        assert_eq!(host(), None);
        replay(&server, token, "PUT", &format!("/nacos/v1/ns/instance/beat?{query}")).unwrap();
        wait_for_condition(LIMIT, "the instance is offered", || host().is_some());
    }
}

/// The service that is below its minimum, and the address of its only instance.
const SCARCE: &str = "namespaceId=scarce&serviceName=orders&clusterName=c-1&ip=127.0.0.1";

/// Unpacks the single nodes of the releases that store their incidents, and whose values an instance has.
fn since_release_0_6() -> impl Iterator<Item = Archive> {
    SINGLE_NODES.into_iter().flat_map(|name| archives_of(["474a746 5", "59e1c34 5", "9293003 6"].into_iter(), name))
}

#[test]
fn an_open_incident_goes_on_and_ends() {
    for archive in since_release_0_6() {
        let Expected { token, journal, .. } = &archive.expected;
        let began =
            journal.iter().find(|entry| entry["kind"] == "incident" && entry["namespaceId"] == "scarce").unwrap();
        let mut server = Server::stopped(&[], |home| archive.copy_data(0, home));
        server.configure(&(archive.properties(YEAR_MS) + "nacre.journal.outage-ms=1000"));
        server.restart();
        for port in [1, 2] {
            replay(&server, token, "POST", &format!("/nacos/v1/ns/instance?{SCARCE}&port={port}&{LASTING}")).unwrap();
        }
        let expected = ["began", "ended"].map(|action| json!([action, began["reference"]])).to_vec();
        wait_for_value(LIMIT, "the entries of the incident", expected, || {
            let page = reread(&server, token, "/nacos/v1/journal?kind=incident&namespaceId=scarce&after=0").unwrap();
            page["entries"]
                .as_array()
                .unwrap()
                .iter()
                .map(|entry| json!([entry["action"], entry["reference"]]))
                .collect::<Vec<_>>()
        });
    }
}

#[test]
fn the_values_of_a_client_give_way_to_those_of_its_next_process() {
    for archive in since_release_0_6() {
        let server = archive.start(YEAR_MS, |home| archive.copy_data(0, home));
        let token = &archive.expected.token;
        let beat = json!({"cluster": "c-1", "ip": "127.0.0.1", "port": 1, "weight": 5, "metadata": {"version": "2"}});
        let target = format!("/nacos/v1/ns/instance/beat?{SCARCE}&port=1&beat={}", encode(&beat.to_string()));
        replay(&server, token, "PUT", &target).unwrap();
        let host = reread(&server, token, &format!("/nacos/v1/ns/instance?{SCARCE}&port=1")).unwrap();
        assert!(host["weight"] == 5.0 && host["metadata"]["version"] == "2", "{host}");
    }
}

#[test]
fn a_timed_backup_imports_whole() {
    for mut archive in with_side_files(&ARCHIVES) {
        // The node has ended right after these writes.
        archive.expected.answers.retain(|target, _| !target.contains("namespaceId=last"));
        let folder = archive.path("backups");
        archive.assert_imports_whole(&folder.join(latest_backup(&folder)));
    }
}

#[test]
fn the_series_of_timed_backups_goes_on() {
    assert_series_goes_on("backups");
}

#[test]
fn a_paused_series_of_backups_goes_on_when_its_files_are_back() {
    assert_series_goes_on("paused-backups");
}

/// In the folder `interrupted`, the restore was killed, so the start has to finish it.
#[test]
fn a_restored_node_says_so_and_has_its_data() {
    let archive = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/upgrade/data/9293003/restored.tar.gz");
    let folder = tempfile::tempdir().expect("a temporary folder");
    succeed(Command::new("tar").args(["-xzf", archive, "-C"]).arg(folder.path()));
    for name in ["data", "interrupted"] {
        let server = Server::start_with(&[], |home| copy_folder(&folder.path().join(name), &home.join("data")));
        assert_eq!(server.configuration("orders").text(), "version 4", "{name}");
        assert_eq!(server.fetch_json("/v1/status")["lastRestore"]["action"], "restored", "{name}");
    }
}

/// Checks each archive that has a folder of backups with this name.
fn assert_series_goes_on(name: &str) {
    let mut archives = with_side_files(&SINGLE_NODES);
    archives.retain(|archive| archive.path(name).exists());
    assert!(!archives.is_empty());
    for archive in archives {
        let folder = archive.path(name);
        let latest = latest_backup(&folder);
        let before = contents(&folder);
        let mut server = Server::stopped(&[], |home| archive.copy_data(0, home));
        // An upgrade keeps the inode of this file. Unpacking changes it, which would make the folder a copy.
        let file = server.home().join("data/backup-series");
        let mut note: Value = serde_json::from_slice(&fs::read(&file).unwrap()).unwrap();
        note["inode"] = fs::metadata(&file).unwrap().ino().into();
        fs::write(&file, note.to_string()).unwrap();

        let timer = format!("nacre.backup.dir={}\nnacre.backup.every-ms=500", folder.display());
        server.configure(&(archive.properties(YEAR_MS) + &timer));
        server.restart();
        write_new(&server, &archive.expected.token, 1);
        wait_for_condition(LIMIT, "a backup with a higher number", || latest_backup(&folder) != latest);
        assert_eq!(series_and_number(&latest_backup(&folder)).0, series_and_number(&latest).0);
        assert!(fs::read(folder.join(&latest)).unwrap() == before[&latest]);
    }
}
