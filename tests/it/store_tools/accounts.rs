//! Tests of what a restore or damage does to accounts and secrets.

use super::restores::{generations, lose_disk, restore};
use super::*;
use crate::auth::{PROPERTIES, Site};
use crate::every_day::run;

const OLD: &str = "the-first-password";
const NEW: &str = "the-second-password";
const KEY: &str = "nacre.secrets.key=MDEyMzQ1Njc4OTAxMjM0NTY3ODkwMTIzNDU2Nzg5MDE=\n";

/// Returns a stopped node, and a backup from before it has withdrawn one access of each kind.
fn after_withdrawals() -> (Site, String) {
    let mut site = Site::start();
    for name in ["leaver", "leaked", "demoted", "limited"] {
        site.user(name, OLD, &[("*:*:*", "r")]);
    }
    let backup = path(&site.server, "backup.jsonl");
    transfer(&site.server, &["export"], &backup);
    // The withdrawals get a generation of the log of their own.
    site.server.term_and_restart();
    site.manage("DELETE", "/v1/auth/users?username=leaver");
    site.manage("PUT", &format!("/v1/auth/users?username=leaked&newPassword={NEW}"));
    site.manage("DELETE", "/v1/auth/roles?role=demoted&username=demoted");
    site.manage("DELETE", "/v1/auth/permissions?role=limited&resource=*:*:*&action=r");
    assert!(site.server.term().success());
    (site, backup)
}

/// Starts the node, and returns whether each withdrawn access works, and then whether the new password does.
fn access(site: &mut Site) -> [bool; 5] {
    site.server.restart();
    let works = [("leaver", OLD), ("leaked", OLD), ("demoted", OLD), ("limited", OLD), ("leaked", NEW)].map(
        |(user, password)| {
            let login = site.server.ask_for_token(user, password);
            login.status == 200 && site.by(&login.token(), "GET", "/v1/ns/instance/list?serviceName=a").status == 200
        },
    );
    assert!(site.server.term().success());
    works
}

const WITHDRAWN: [bool; 5] = [false, false, false, false, true];
const AS_IN_BACKUP: [bool; 5] = [true, true, true, true, false];

#[test]
fn a_restore_keeps_the_accounts_of_the_same_node_unless_it_is_asked_not_to() {
    let (mut site, backup) = after_withdrawals();
    let plan = [
        "the present ones stay",
        "the backup has the user leaver",
        "the backup has another password for the user leaked",
        "the backup has the role demoted of demoted",
        "the backup has the permission r on *:*:* for limited",
    ];
    for _ in 0..2 {
        restore(&site.server, &["--yes", &backup]).is(0, &plan);
        assert_eq!(access(&mut site), WITHDRAWN);
    }
    restore(&site.server, &["--yes", "--accounts", &backup]).is(0, &["those of the backup", plan[1]]);
    assert_eq!(access(&mut site), AS_IN_BACKUP);
}

#[test]
fn a_store_that_began_empty_gets_the_accounts_of_the_backup() {
    let (mut site, backup) = after_withdrawals();
    lose_disk(&mut site.server);
    assert_eq!(access(&mut site), [false; 5]);
    restore(&site.server, &["--yes", &backup]).is(0, &["those of the backup, which are", " old"]);
    assert_eq!(access(&mut site), AS_IN_BACKUP);
}

#[test]
fn damage_undoes_no_withdrawal_at_a_start_in_an_export_or_in_a_restore() {
    for way in ["start", "export", "restore"] {
        let (mut site, backup) = after_withdrawals();
        let file = generations(&site.server).max().unwrap().join("db");
        let bytes = fs::read(&file).unwrap();
        fs::write(&file, vec![0; bytes.len()]).unwrap();
        if way == "export" {
            transfer(&site.server, &["export", "--despite-damage"], &backup);
            lose_disk(&mut site.server);
        }
        if way != "start" {
            restore(&site.server, &["--yes", &backup]).is(0, &["those of the backup"]);
        }
        assert_eq!([access(&mut site), access(&mut site)], [WITHDRAWN; 2], "{way}");
    }
}

#[test]
fn a_restore_brings_back_the_accounts_that_damage_has_taken_at_an_earlier_start() {
    let (mut site, backup) = after_withdrawals();
    generations(&site.server).for_each(|folder| fs::remove_dir_all(folder).unwrap());
    assert_eq!([access(&mut site), access(&mut site)], [[false; 5]; 2]);
    restore(&site.server, &["--yes", &backup]).is(0, &["that damage has taken"]);
    assert_eq!(access(&mut site), WITHDRAWN);
}

#[test]
fn every_member_knows_the_backup_of_the_node_from_which_its_cluster_has_grown() {
    let (site, backup) = after_withdrawals();
    let own = site.server.address();
    let mut trio =
        Trio::of([site.server, Server::prepared(&[], PROPERTIES), Server::prepared(&[], PROPERTIES)]).started();
    let new = trio.servers.iter_mut().find(|server| server.address() != own).unwrap();
    let ids = || {
        serde_json::from_slice::<Value>(&fs::read(new.home().join("data/origin.json")).unwrap()).unwrap()["ids"].take()
    };
    wait_for_value(Duration::from_secs(60), "the ids of all stores", Some(3), || ids().as_array().map(Vec::len));
    assert!(new.term().success());
    restore(new, &["--yes", &backup]).is(0, &["the present ones stay", "the backup has the user leaver"]);
}

#[test]
fn no_restore_leaves_a_node_without_its_administrator() {
    let mut server = Server::start(&[]);
    server.publish("orders", "one");
    let backup = path(&server, "backup.jsonl");
    transfer(&server, &["export"], &backup);
    server.configure(PROPERTIES);
    server.term_and_restart();
    let mut site = Site::of(server);
    site.manage("PUT", &format!("/v1/auth/users?username=nacos&newPassword={NEW}"));
    assert!(site.server.term().success());
    restore(&site.server, &["--yes", "--accounts", &backup]).is(0, &["the administrator nacos is added"]);
    site.server.restart();
    assert_eq!(site.server.ask_for_token("nacos", NEW).status, 200);
}

#[test]
fn the_plan_names_secrets_that_go_back_or_lack_their_key_and_a_missing_home_is_created() {
    let mut server = Server::configured(&[], KEY);
    ["db one", "mail one"]
        .into_iter()
        .for_each(|value| _ = run(&server, &format!("values set {value} --secret")).is(0, &[]));
    let backup = path(&server, "backup.jsonl");
    transfer(&server, &["export"], &backup);
    run(&server, "values set db two --secret").is(0, &[]);
    assert!(server.term().success());
    let plan = restore(&server, &["--yes", &backup]).is(0, &["public/db has changed since"]).printed();
    assert!(!plan.contains("mail") && !plan.contains("needs a key"), "{plan}");

    let (plain, linked) = (path(&server, "new/home"), path(&server, "link"));
    std::os::unix::fs::symlink("private", &linked).unwrap();
    for home in [plain, linked] {
        store(&["restore", "--yes", "--home", &home, &backup])
            .is(0, &["public/db needs a key", "public/mail needs a key"]);
        store(&["verify", "--home", &home]).is(0, &[]);
    }
}
