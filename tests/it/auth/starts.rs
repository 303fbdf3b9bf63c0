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
        ("server.ssl.enabled=true\n".to_owned(), "line 1): this forbids plain text", "nacre.tls.required=false\n"),
        ("server.ssl.client-auth=need\n".to_owned(), "line 1): nacre asks no client for a certificate", ON),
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

#[test]
fn a_new_password_has_at_most_the_bytes_that_count() {
    let (longest, too_long) = ("ü".repeat(36), "ü".repeat(37));
    let mut server = Server::prepared(&[], &format!("{ON}nacre.auth.admin.password={too_long}"));
    assert!(refusal(&mut server).contains("nacre.auth.admin.password: a new password may have at most 72 bytes"));
    server.configure(&format!("{ON}nacre.auth.admin.password={longest}"));
    server.restart();
    server.configure(&format!("{ON}nacre.auth.admin.password={too_long}"));
    server.crash();
    let token = server.log_in("nacos", &too_long);
    let send = |method, fields: &[(&str, &str)]| {
        server.call(method, "/v1/auth/users", &[fields, &[("accessToken", &token)]].concat())
    };
    send("POST", &[("username", "shop"), ("password", &too_long)]).expect_refusal(400, "at most 72 bytes");
    send("PUT", &[("username", "nacos"), ("newPassword", &"x".repeat(73))]).expect_refusal(400, "at most 72 bytes");
    send("PUT", &[("username", "nacos"), ("newPassword", &too_long)]).expect_ok("the present password");
}

#[test]
fn a_reload_that_would_drop_a_protection_keeps_the_old_settings() {
    let certificates = "nacos.remote.server.rpc.tls.mutualAuthEnable=true\n";
    let server = Server::configured(&[], &format!("{ON}{certificates}"));
    server.reconfigure(&format!("nacos.core.auth.enabled=false\n{certificates}"));
    server.wait_for_output("line 2): nacre asks no client for a certificate");
    assert_eq!(server.fetch("/v1/ns/instance/list?serviceName=s").status, 403);
}
