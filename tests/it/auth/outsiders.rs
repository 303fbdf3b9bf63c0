//! Opens the users that a real node has stored for the people of `tests/logins`. Their tokens last for 95 years.

use std::collections::BTreeMap;

use super::{PROPERTIES, Site};
use crate::program::{nacre, succeed};
use crate::requests::Requests;
use crate::server::Server;

#[test]
fn stored_outsiders_keep_their_tokens_and_roles_while_the_directory_is_down() {
    open("export.jsonl", include_str!("outsiders/tokens.json"));
    open("export-with-ids.jsonl", include_str!("outsiders/tokens-with-ids.json"));
}

fn open(export: &str, tokens: &str) {
    let tokens: BTreeMap<&str, &str> = serde_json::from_str(tokens).unwrap();
    let export = format!("{}/tests/it/auth/outsiders/{export}", env!("CARGO_MANIFEST_DIR"));
    let mut server = Server::stopped(&[], |home| {
        succeed(nacre().args(["store", "import"]).arg(home.join("data")).arg(export));
    });
    server.configure(&PROPERTIES.replace("type=nacos", "type=ldap\nnacos.core.auth.ldap.url=ldap://127.0.0.1:1"));
    server.restart();
    let site = Site { admin: server.log_in("nacos", "correct-horse-battery"), server };
    let targets = ["/v1/auth/users/search?username=a", "/v1/ns/instance/list?serviceName=a"];
    for (user, statuses) in [
        ("LDAP_ann", [200, 200]),
        ("LDAP_bob", [403, 200]),
        ("OIDC_bob", [403, 200]),
        ("LDAP_eve", [403, 403]),
        // This person has a granted role, but has left the directory.
        ("LDAP_joe", [403, 403]),
    ] {
        assert_eq!(targets.map(|target| site.by(tokens[user], "GET", target).status), statuses, "{user}");
    }
    for (login, status) in [("bob&password=x", 503), ("bob&password=", 403), ("LDAP_bob&password=x", 403)] {
        assert_eq!(site.ask("POST", &format!("/v1/auth/login?username={login}")).status, status, "{login}");
    }
}
