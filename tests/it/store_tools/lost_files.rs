//! Tests of data folders that have lost a generation of their log.

use std::fs;
use std::process::Command;

use super::{path, store};
use crate::program::succeed;
use crate::requests::Requests;
use crate::server::Server;

#[test]
fn a_stop_saves_the_rows_of_a_generation_that_has_just_been_removed() {
    let mut server = Server::start(&[]);
    server.publish("kept", "text");
    server.term_and_restart();
    fs::remove_dir_all(path(&server, "data/store-000001")).unwrap();
    server.term_and_restart();
    server.assert_undamaged();
    assert_eq!(server.configuration("kept").text(), "text");
}

/// The program of commit fe4437cb has written this folder in three runs with the durability `written`. Each was killed
/// right after a publication, so only the list in the tail knows that the last generation has a batch.
#[test]
fn a_stored_list_of_generations_opens_whole_and_counts() {
    let archive = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/upgrade/data/listed/killed.tar.gz");
    let unpack =
        || Server::stopped(&[], |home| drop(succeed(Command::new("tar").args(["-xzf", archive, "-C"]).arg(home))));
    let mut whole = unpack();
    whole.restart();
    whole.assert_undamaged();
    (1..=3).for_each(|run| assert_eq!(whole.configuration(&format!("run-{run}")).text(), run.to_string()));

    let damaged = unpack();
    fs::remove_dir_all(path(&damaged, "data/store-000003")).unwrap();
    store(&["verify", &path(&damaged, "data")]).is(1, &["batch 3: missing", "users, passwords and permissions"]);
}
