//! Opens what limits access from 0.8.0 on. `tests/upgrade/access.py` lets a node write it.

use super::{Archive, LIMIT, YEAR_MS, archives_of, reread};
use crate::requests::Requests;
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
