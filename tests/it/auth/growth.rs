//! Tests of the tokens of a node that has made its own key and then grows to a cluster.

use std::fs;
use std::time::Duration;

use crate::cluster::trio::Trio;
use crate::requests::Requests;
use crate::server::{Server, name_members};
use crate::wait::{wait_for_part, wait_for_value};

const LOGINS: &str = "nacos.core.auth.enabled=true\nnacre.auth.admin.password=correct-horse\n";
const IDENTITY: &str =
    "nacos.core.auth.server.identity.key=x-member\nnacos.core.auth.server.identity.value=maple-river-stone-42\n";
const KEY: &str = "nacos.core.auth.default.token.secret.key";
const PATIENCE: Duration = Duration::from_secs(30);

fn with_key(name: &str, letters: &str) -> String {
    format!("{LOGINS}{IDENTITY}{name}={}\n", letters.repeat(11))
}

fn status(server: &Server, token: &str) -> u16 {
    server.fetch(&format!("/v1/auth/users?pageNo=1&pageSize=1&accessToken={token}")).status
}

fn wait_for_status(trio: &Trio, token: &str, wanted: u16) {
    let statuses = || trio.servers.each_ref().map(|server| status(server, token));
    wait_for_value(PATIENCE, "all members judge the token alike", [wanted; 3], statuses);
}

/// Returns a cluster with these properties, and a token from the time when its first member stood alone.
fn grown(properties: &str) -> (Trio, String) {
    grown_after(properties, |_| {})
}

fn grown_after(properties: &str, meanwhile: impl FnOnce(&Server)) -> (Trio, String) {
    let mut trio = Trio::stopped(properties);
    let (addresses, first) = (trio.addresses(), &mut trio.servers[0]);
    name_members(first, &[]);
    first.configure(LOGINS);
    first.restart();
    let token = first.log_in("nacos", "correct-horse");
    meanwhile(first);
    first.term();
    name_members(first, &addresses);
    first.configure(properties);
    trio.start_again(&[0, 1, 2]);
    (trio, token)
}

#[test]
fn tokens_outlast_the_growth_and_end_with_a_later_key() {
    let later_name = "nacos.core.auth.plugin.nacos.token.secret.key";
    for properties in [format!("{LOGINS}{IDENTITY}"), with_key(KEY, "YWJj"), with_key(later_name, "YWJj")] {
        let (mut trio, token) = grown(&properties);
        assert_eq!(trio.servers.each_ref().map(|server| status(server, &token)), [200; 3], "{properties}");
        trio.servers.iter().for_each(|server| wait_for_status(&trio, &server.log_in("nacos", "correct-horse"), 200));

        let loans = || fs::read_to_string(trio.servers[1].home().join("data/token.loans")).unwrap_or_default();
        wait_for_part(PATIENCE, &trio.addresses()[0].to_string(), loans);
        trio.kill9(&[0, 1]);
        trio.servers[1].restart();
        assert_eq!(status(&trio.servers[1], &token), 200, "the lender is down: {properties}");
        trio.servers[0].restart();

        for server in &trio.servers {
            server.reconfigure(&with_key(KEY, "ZGVm"));
        }
        wait_for_status(&trio, &token, 403);
    }
}

#[test]
fn the_address_of_a_member_is_not_enough_to_get_or_lend_a_key() {
    let (trio, _) = grown(&format!("{LOGINS}{IDENTITY}nacre.cluster.check-peers=false\n"));
    let offer = format!(r#"{{"from":"{}","loan":null}}"#, trio.addresses()[1]);
    let answer = trio.servers[0].post("/v1/core/cluster/token-keys", "application/json", offer.as_bytes());
    assert!(answer.text().contains("only exchanged with the server identity"), "{}", answer.text());
}

#[test]
fn a_key_that_was_replaced_before_the_growth_is_not_lent() {
    // A backup has the replaced key, but not the record of which key signs.
    for is_restored in [false, true] {
        let (trio, token) = grown_after(&with_key(KEY, "YWJj"), |alone| {
            alone.reconfigure(&with_key(KEY, "YWJj"));
            alone.wait_for_output("changed settings are now in effect");
            if is_restored {
                fs::remove_file(alone.home().join("data/token.loans")).unwrap();
            }
        });
        assert_eq!(trio.servers.each_ref().map(|server| status(server, &token)), [403; 3]);
    }
}

#[test]
fn a_key_under_a_later_name_ends_the_tokens_of_a_generated_one() {
    for name in ["nacos.core.auth.plugin.nacos.token.secret.key", "nacos.plugin.auth.nacos.token.secret.key"] {
        let mut server = Server::configured(&[], LOGINS);
        let token = server.log_in("nacos", "correct-horse");
        server.configure(&with_key(name, "abcd"));
        server.crash();
        assert_eq!([status(&server, &token), status(&server, &server.log_in("nacos", "correct-horse"))], [403, 200]);
    }
}
