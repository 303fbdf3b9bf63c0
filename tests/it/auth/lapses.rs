//! Tests of authentication whose setting has gone missing.

use std::fs;
use std::time::Duration;

use super::PROPERTIES;
use crate::cluster::trio::Trio;
use crate::requests::Requests;
use crate::server::Server;
use crate::wait::{wait_for_part, wait_for_value};

const QUICK: &str = "nacre.journal.outage-ms=1000\nnacre.auth.admin.password=nacos\n";
const ON: &str = "nacos.core.auth.enabled=true\n";
const OFF: &str = "nacos.core.auth.enabled=false\n";
const PATIENCE: Duration = Duration::from_secs(30);

fn alerts(server: &Server) -> String {
    server.fetch("/v1/journal?kind=trouble&username=nacos&password=nacos").json().to_string()
}

/// Returns whether clients, the admin API and the console need a login.
fn guarded(server: &Server) -> [bool; 3] {
    ["/v1/ns/instance/list?serviceName=s", "/v1/console/namespaces", "/services"].map(|target| {
        let answer = server.fetch(target);
        answer.status == 403 || answer.text().contains("data-api=\"POST login\"")
    })
}

fn restart_with(server: &mut Server, properties: &str) {
    server.term();
    server.configure(&format!("{QUICK}{properties}"));
    server.restart();
}

#[test]
fn a_store_keeps_its_areas_until_a_setting_says_false() {
    let mut server = Server::configured(&[], &format!("{QUICK}{ON}"));
    let token = server.log_in("nacos", "nacos");
    server.reconfigure(QUICK);
    server.wait_for_output("authentication stays on");
    restart_with(&mut server, "");
    assert_eq!(guarded(&server), [true; 3]);
    server.change("GET", &format!("/v1/console/namespaces?accessToken={token}"));
    server.reconfigure(&format!("{QUICK}{OFF}"));
    wait_for_value(PATIENCE, "the areas", [false; 3], || guarded(&server));
    for (properties, areas) in [
        ("", [false; 3]),
        ("nacos.core.auth.console.enabled=true\nnacos.core.auth.admin.enabled=true\n", [false, true, true]),
        ("", [false, true, true]),
        ("nacos.core.auth.admin.enabled=false\n", [false, false, true]),
    ] {
        restart_with(&mut server, properties);
        assert_eq!(guarded(&server), areas, "{properties}");
    }
}

#[test]
fn the_stored_file_counts_and_so_does_the_key_of_an_earlier_release() {
    for (name, content) in [("authentication", include_str!("lapses/authentication")), ("token.key", &"A".repeat(44))] {
        let mut server = Server::configured(&[], QUICK);
        assert!(!server.home().join("data/authentication").exists());
        fs::write(server.home().join("data").join(name), content).unwrap();
        restart_with(&mut server, "");
        assert_eq!(guarded(&server), [true; 3], "{name}");
    }
}

#[test]
fn only_a_member_with_an_empty_store_follows_its_peers() {
    let properties = format!("{QUICK}{PROPERTIES}");
    let mut trio = Trio::start(&properties.replace(ON, ""));
    trio.servers[0].publish("secret", "sesame");
    trio.servers[..2].iter().for_each(|server| server.reconfigure(&properties));
    let member = &mut trio.servers[2];
    wait_for_part(PATIENCE, "authentication is off, but is on at", || alerts(member));
    member.crash();
    assert_eq!(guarded(member), [false; 3]);

    member.kill9();
    fs::remove_dir_all(member.home().join("data")).unwrap();
    member.restart_without_peers();
    wait_for_value(PATIENCE, "the status of a read", 403, || {
        let answer = member.configuration("secret");
        assert_ne!(answer.status, 200, "{}", answer.text());
        answer.status
    });
    member.crash();
    assert_eq!(guarded(member), [true; 3]);
}

#[test]
fn the_steps_to_a_cluster_name_the_switch_that_is_on() {
    for switch in [ON, "nacos.core.auth.admin.enabled=true\n"] {
        let server = Server::configured(&[], &format!("{QUICK}{switch}"));
        let page = server.fetch(&format!("/cluster?accessToken={}", server.log_in("nacos", "nacos")));
        assert!(page.text().contains(&format!("{switch}nacos.core.auth.default.token.secret.key=")), "{switch}");
    }
}
