//! Tests of the node alert for authentication that has gone missing.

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

/// Waits until the journal has this many beginnings and ends of the alert.
fn wait_for_entries(server: &Server, count: usize) {
    let told = || ["was on before", "as intended again"].map(|words| alerts(server).matches(words).count());
    wait_for_value(PATIENCE, "the entries of the alert", [count.div_ceil(2), count / 2], told);
}

fn restart_with(server: &mut Server, properties: &str) {
    server.term();
    server.configure(&format!("{QUICK}{properties}"));
    server.restart();
}

#[test]
fn the_alert_lasts_until_authentication_is_back_or_switched_off_explicitly() {
    let mut server = Server::configured(&[], ON);
    restart_with(&mut server, "");
    wait_for_entries(&server, 1);
    server.reconfigure(&format!("{QUICK}{OFF}"));
    wait_for_entries(&server, 2);
    restart_with(&mut server, "");
    assert_eq!(fs::read_to_string(server.home().join("data/authentication")).unwrap(), "0\n");
    restart_with(&mut server, ON);
    restart_with(&mut server, "nacos.core.auth.console.enabled=true\n");
    wait_for_entries(&server, 3);
}

#[test]
fn the_stored_file_counts_and_so_does_the_key_of_an_earlier_release() {
    for (name, content) in [("authentication", include_str!("lapses/authentication")), ("token.key", "")] {
        let mut server = Server::configured(&[], QUICK);
        assert!(!server.home().join("data/authentication").exists());
        fs::write(server.home().join("data").join(name), content).unwrap();
        restart_with(&mut server, "");
        wait_for_entries(&server, 1);
    }
}

#[test]
fn a_member_notices_that_only_its_peers_have_authentication() {
    let properties = format!("{QUICK}{PROPERTIES}");
    let mut trio = Trio::stopped(&properties);
    trio.servers[2].configure(&properties.replace(ON, ""));
    trio.start_again(&[0, 1, 2]);
    wait_for_part(PATIENCE, "authentication is off, but is on at", || alerts(&trio.servers[2]));
}

#[test]
fn the_steps_to_a_cluster_name_the_switch_that_is_on() {
    for switch in [ON, "nacos.core.auth.admin.enabled=true\n"] {
        let server = Server::configured(&[], &format!("{QUICK}{switch}"));
        let page = server.fetch(&format!("/cluster?accessToken={}", server.log_in("nacos", "nacos")));
        assert!(page.text().contains(&format!("{switch}nacos.core.auth.default.token.secret.key=")), "{switch}");
    }
}
