//! Opens what limits access from 0.8.0 on. `tests/upgrade/access.py` lets a node write it.

use super::{Archive, LIMIT, YEAR_MS, archives_of, reread};
use crate::requests::Requests;
use crate::server::Server;
use crate::wait::wait_for_value;

fn archives() -> impl Iterator<Item = Archive> {
    archives_of(["access 5"].into_iter(), "killed").chain(archives_of(["9293003 6"].into_iter(), "access"))
}

#[test]
fn an_ended_session_stays_ended() {
    for archive in archives() {
        let server = archive.start(YEAR_MS, |home| archive.copy_data(0, home));
        let status = |cookie: &String| {
            let headers = [("Host", "localhost:8848"), ("Nacre-Console", "1"), ("Cookie", cookie)];
            server.ask_with("GET", "/v1/console/namespaces", &headers).status
        };
        assert_eq!(archive.expected.cookies.iter().map(status).collect::<Vec<_>>(), [403, 200]);
    }
}

#[test]
fn a_mysql_password_stays_with_its_addresses() {
    for archive in archives() {
        let server = archive.start(YEAR_MS, |home| archive.copy_data(0, home));
        let health = |port: u16| {
            let target = format!("/nacos/v1/ns/instance?serviceName=db&ip=127.0.0.1&port={port}&ephemeral=false");
            reread(&server, &archive.expected.token, &target).unwrap()["healthy"].as_bool()
        };
        server.wait_for_output("it is newer than the MySQL password");
        // Nobody listens at either port, but only the first is checked.
        wait_for_value(LIMIT, "the health", [Some(false), Some(true)], || [10_105, 10_106].map(health));
    }
}

#[test]
fn a_generated_key_counts_for_one_more_lifetime_if_a_configured_one_was_ignored() {
    let archive = archives().last().unwrap();
    let later = "nacos.core.auth.plugin.nacos.token.secret.key";
    for (name, was_ignored) in [(later, true), ("nacos.core.auth.default.token.secret.key", false)] {
        let mut server = Server::stopped(&[], |home| archive.copy_data(0, home));
        let lifetime = "nacos.core.auth.default.token.expire.seconds=8";
        server.configure(&format!("{}{lifetime}\n{name}={}", archive.properties(YEAR_MS), "abcd".repeat(11)));
        server.restart();
        let counts = |server: &Server| reread(server, &archive.expected.token, "/nacos/v1/console/namespaces").is_ok();
        assert_eq!(counts(&server), was_ignored, "{name}");
        server.crash();
        wait_for_value(LIMIT, "the end of the old key", false, || counts(&server));
    }
}
