//! Tests of `nacre store` with the data of a real node.

mod accounts;
mod ages;
mod backups;
pub(crate) mod configurations;
mod empty;
mod full_disk;
mod interims;
mod lost_files;
mod members;
mod restores;

use std::fs;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use serde_json::Value;

use crate::client::Answer;
use crate::cluster::trio::Trio;
use crate::program::{Done, execute, nacre, succeed};
use crate::requests::{Requests, instance_target};
use crate::server::{Server, free_port, name_members};
use crate::wait::{wait_for_value, wait_until};

pub(crate) fn store(arguments: &[&str]) -> Done {
    execute(nacre().arg("store").args(arguments))
}

/// Runs a command that must succeed, and returns all that it has printed.
#[track_caller]
fn said(arguments: &[&str]) -> String {
    store(arguments).is(0, &[]).printed()
}

/// Exports the data of a node to a backup, or imports them from one. Returns the standard output.
#[track_caller]
pub(crate) fn transfer(server: &Server, command: &[&str], backup: impl AsRef<Path>) -> String {
    succeed(nacre().arg("store").args(command).arg(server.home().join("data")).arg(backup.as_ref()))
}

fn path(server: &Server, name: &str) -> String {
    server.home().join(name).to_str().expect("a plain path").to_owned()
}

fn hosts(server: &Server, service: &str) -> Vec<Value> {
    let mut hosts = server.fetch(&format!("/v1/ns/instance/list?serviceName={service}")).hosts();
    hosts.sort_by_key(|host| host["port"].as_i64());
    hosts
}

#[test]
fn an_imported_backup_contains_the_same_instances() {
    let mut server = Server::start(&[]);
    let mut client = server.client();
    for (service, count) in [("orders", 30), ("stock", 5)] {
        for port in 1..=count {
            let more = if port % 3 == 0 { "&ephemeral=false" } else { "&metadata=zone=a,x=%C3%A4" };
            let target = format!("serviceName={service}&ip=10.0.0.1&port={port}&weight=0.{port}{more}");
            client.change("POST", &format!("/v1/ns/instance?{target}"));
        }
    }
    let before = [hosts(&server, "orders"), hosts(&server, "stock")];
    assert_eq!((before[0].len(), before[1].len()), (30, 5));
    let [data, file] = ["data", "all.jsonl"].map(|name| path(&server, name));
    let read_and_export = || {
        said(&["verify", &data]);
        said(&["inspect", &data]);
        said(&["export", &data, &file]);
    };
    // A backup is possible while the node runs. Commands that write to the store are refused.
    read_and_export();
    let backup = fs::read_to_string(&file).expect("an export");
    assert_eq!(backup.lines().filter(|line| line.contains("\"kind\":\"instance\"")).count(), 35);
    store(&["compact", &data]).refuses(1, &format!("in use by another process (process {})", server.pid()));
    assert!(server.term().success());
    read_and_export();
    fs::remove_dir_all(&data).expect("the data folder goes");
    said(&["import", &data, &file]);
    server.restart();
    assert_eq!([hosts(&server, "orders"), hosts(&server, "stock")], before);
    assert_eq!(server.assert_undamaged()["created"], false);
    assert!(server.term().success());
    said(&["compact", &data]);
    server.restart();
    assert_eq!([hosts(&server, "orders"), hosts(&server, "stock")], before);
}

#[test]
fn a_member_refuses_a_merge_and_names_the_way_that_works() {
    let patience = Duration::from_secs(60);
    let register = |server: &Server, port: u16| {
        server.wait_for_status(patience, "POST", &instance_target("db", "127.9.0.1", port, "ephemeral=false"), 200);
    };
    let all_list = |trio: &Trio, count: usize| {
        let counts = || trio.servers.each_ref().map(|server| hosts(server, "db").len());
        wait_for_value(patience, "complete lists", [count; 3], counts);
    };
    let (other, mut trio) = (Server::start(&[]), Trio::start(""));
    let [data, backup, current] = ["data", "backup", "current"].map(|name| path(&trio.servers[0], name));
    register(&other, 1);
    assert!(!said(&["export", &path(&other, "data"), &backup]).contains("behind"));
    register(&trio.servers[0], 2);
    all_list(&trio, 1);
    for server in &mut trio.servers {
        server.term();
    }
    let refused = store(&["import", "--merge", &data, &backup]);
    assert!(refused.code != 0 && refused.err.contains("nacre store restore --empty"), "{}", refused.printed());

    let is_noted = |text: String| text.contains("may be behind the others: it has the Raft log up to entry ");
    assert!(is_noted(said(&["export", &data, &current])) && is_noted(said(&["verify", &current])));
    for server in &trio.servers {
        fs::remove_dir_all(path(server, "data")).expect("a removed folder");
    }
    assert!(is_noted(said(&["import", &data, &current])));
    said(&["import", "--merge", &data, &backup]);
    trio.start_again(&[0, 1, 2]);
    all_list(&trio, 2);
}

#[test]
fn the_raft_folder_of_a_former_nacos_is_no_raft_log() {
    let mut server = Server::stopped(&[], |home| {
        for name in ["log/CURRENT", "meta-data/raft_meta", "snapshot/snapshot_12/__raft_snapshot_meta"] {
            let file = home.join("data").join(nacre::internals::consensus::FOLDER).join(name);
            fs::create_dir_all(file.parent().unwrap()).unwrap();
            fs::write(file, "of Nacos").unwrap();
        }
    });
    let data = path(&server, "data");
    let of_nacos = Path::new(&data).join(nacre::internals::consensus::FOLDER);
    server.restart();
    server.publish("a", "saved");
    said(&["verify", &data]);
    assert!(server.term().success());
    said(&["verify", &data]);

    // A member needs the name for its own snapshot. Its failed start is no damage either.
    name_members(&server, &[server.address(), ([127, 0, 0, 1], free_port()).into()]);
    server.spawn();
    assert!(!server.wait_end(Duration::from_secs(60)).success());
    assert!(server.whole_log().contains("snapshot is a directory, such as Nacos leaves behind"));
    said(&["verify", &data]);
    name_members(&server, &[server.address()]);
    server.restart();
    server.assert_undamaged();
    assert_eq!(server.configuration("a").text(), "saved");
    assert!(server.term().success());

    // Nacos has no file there, so this one is the rest of a member's Raft log.
    fs::remove_dir_all(of_nacos.join("snapshot")).unwrap();
    fs::write(of_nacos.join("snapshot"), "half a snapshot").unwrap();
    store(&["verify", &data]).is(1, &["its snapshot is damaged"]);
    fs::remove_dir_all(of_nacos).unwrap();
}

#[test]
fn the_single_path_of_an_export_is_a_file_unless_it_looks_like_a_directory() {
    let server = Server::start(&[]);
    let home = server.home();
    let export = |line: &str| {
        execute(nacre().env_remove("NACOS_HOME").current_dir(&home).args(["store", "export"]).args(line.split(' ')))
    };
    for mistyped in ["missing", "missing.d", "missing.d/", "conf/missing.v2.d"] {
        export(mistyped).refuses(1, mistyped);
        assert!(!home.join(mistyped).exists(), "{mistyped}");
    }
    fs::write(home.join("old.d"), "").unwrap();
    for line in
        ["new.jsonl", "new.bak", "new.dd", "old.d", "data named.d", "--home . of-home.d", "--data-dir data dir.d"]
    {
        export(line).is(0, &["exported"]);
        said(&["verify", &path(&server, line.rsplit(' ').next().unwrap())]);
    }
}
