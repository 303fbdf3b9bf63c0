//! Tests of the starts and reloads that are refused, because nobody could use the node, or anybody could.

use std::time::Duration;

use crate::requests::Requests;
use crate::server::{Server, write_members};

const PATIENCE: Duration = Duration::from_secs(30);
const ON: &str = "nacos.core.auth.enabled=true\n";

fn refusal(server: &mut Server) -> String {
    server.spawn();
    assert!(!server.wait_end(PATIENCE).success());
    server.log().lines().last().unwrap().to_owned()
}

#[test]
fn a_node_says_what_it_lacks_before_it_runs() {
    let (near, far) = ("nacos.member.list=127.0.0.1:1,127.0.0.1:2\n", "nacos.member.list=127.0.0.1:1,192.0.2.77:1\n");
    let identity = "nacos.core.auth.server.identity.key=key\nnacos.core.auth.server.identity.value=0123456789abcdef\n";
    let networks = "nacre.auth.anonymous-from=10.0.0.0/8\n";
    for (settings, lack, remedy) in [
        ("nacre.auth.require-decision=true\n".to_owned(), "--auth", networks),
        (far.to_owned(), "192.0.2.77 is on another machine", ""),
        (format!("{near}{ON}"), "server identity", identity),
        (
            format!("{near}nacos.core.auth.admin.enabled=true\nnacre.cluster.check-peers=false\n"),
            "server identity",
            identity,
        ),
    ] {
        let mut server = Server::prepared(&[], &settings);
        let line = refusal(&mut server);
        assert!(line.contains(lack), "{line}");
        assert!(!server.home().join("data").exists(), "{settings}");
        if !remedy.is_empty() {
            server.configure(&format!("{settings}{remedy}"));
            server.restart_without_peers();
        }
    }
}

#[test]
fn a_running_node_does_not_end_for_a_list_that_it_could_not_join() {
    let server = Server::configured(&[], ON);
    write_members(&server, [server.address().to_string(), "127.0.0.1:1".to_owned()].into_iter());
    server.wait_for_output("it can't join: a member with authentication needs a server identity");
    server.change("GET", "/v1/console/health/readiness");
}

#[test]
fn the_public_password_needs_a_replacement_or_consent() {
    let mut server = Server::configured(&[], &format!("{ON}nacre.auth.admin.password=nacos"));
    let token = server.log_in("nacos", "nacos");
    server.reconfigure(ON);
    server.wait_for_output("nacre.auth.allow-public-secrets=true");
    server.term();
    assert!(refusal(&mut server).contains("NACRE_AUTH_ADMIN_PASSWORD"));

    server.configure(&format!("{ON}nacre.auth.allow-public-secrets=true"));
    server.restart();
    server.change("GET", &format!("/v1/auth/users?pageNo=1&pageSize=1&accessToken={token}"));
    server.log_in("nacos", "nacos");

    server.configure(&format!("{ON}nacre.auth.admin.password=correct-horse"));
    server.crash();
    assert_eq!(server.ask_for_token("nacos", "nacos").status, 403);
    let token = server.log_in("nacos", "correct-horse");
    let back = server.ask("PUT", &format!("/v1/auth/users?username=nacos&newPassword=nacos&accessToken={token}"));
    back.expect_refusal(400, "everybody knows");
}
