//! Tests of `--preload` on a node that runs alone.

use std::time::Duration;

use super::sources::{DUMP, DUMPED};
use super::*;
use crate::wait::wait_for_part;

#[test]
fn an_empty_node_is_filled_once() {
    let folder = Folder::of(&[("dump.sql", DUMP)]);
    let mut server = Server::start(&["--preload", &folder.file("dump.sql")]);
    assert_eq!(["/G/shop.yml", "dev/G/shop.yml"].map(|key| text(&server, key).unwrap()), [DUMPED, "name: test"]);
    configs(&server, &["undo", "1", "--yes"]).is(0, &["2 removed"]);
    fs::remove_file(folder.file("dump.sql")).unwrap();
    server.crash();
    assert_eq!(text(&server, "/G/shop.yml"), None);
}

#[test]
fn a_node_with_only_an_instance_is_not_touched() {
    let (mut server, folder) = (Server::start(&[]), Folder::of(&[("G/a", "1")]));
    server.register("s", "127.0.0.1", 1, "metadata=preserved.ip.delete.timeout=600000");
    server.kill9();
    server.set_variable("NACRE_PRELOAD", folder.path());
    server.restart();
    assert_eq!(text(&server, "/G/a"), None);
}

#[test]
fn a_bad_source_stops_the_start_and_leaves_the_node_empty() {
    let folder = Folder::of(&[("a.yml", "a: 1"), ("b c.yml", "b: 1")]);
    let mut server = Server::prepared(
        &["--preload", folder.path(), "--preload-namespace", "dev", "--auth"],
        "nacre.auth.admin.password=nacos\n",
    );
    server.spawn();
    assert_eq!(server.wait_end(Duration::from_secs(60)).code(), Some(1));
    assert!(server.log().contains("b c.yml: invalid dataId"), "{}", server.log());
    fs::remove_file(folder.file("b c.yml")).unwrap();
    server.restart();
    let site = Site::of(server);
    assert_eq!(site.manage("GET", "/v1/cs/configs?tenant=dev&group=DEFAULT_GROUP&dataId=a.yml").text(), "a: 1");
}

#[test]
fn what_an_apply_leaves_out_is_taken_or_named() {
    let files = [("a.yml", "a: 1"), ("G/b", "2"), ("G/..data/b", "2"), ("G/old/c", "3"), ("more.sql", DUMP)];
    let folder = Folder::of(&files);
    folder.write(".metadata.yml", "namespace: dev");
    for (flags, group) in [(&[][..], "DEFAULT_GROUP"), (&["--preload-group", "OURS"], "OURS")] {
        let server = Server::start(&[&["--preload", folder.path()], flags].concat());
        assert_eq!([&format!("dev/{group}/a.yml"), "dev/G/b"].map(|key| text(&server, key).unwrap()), ["a: 1", "2"]);
        for name in ["G/old/c", "more.sql"] {
            wait_for_part(Duration::from_secs(20), &format!("{name} is left out"), || server.log());
        }
    }
}
