//! Rules about users, roles and permissions that the recorded cases don't cover.

use std::io::{Read as _, Write as _};
use std::process::Stdio;

use super::{Site, refusal};
use crate::program::{execute, nacre};
use crate::requests::Requests;
use crate::server::Server;

#[test]
fn users_roles_and_permissions_survive_a_kill() {
    let mut site = Site::start_with(&super::PROPERTIES.replace("nacos.core.auth.default.token.secret.key", "#x"), &[]);
    site.user("u", "pw", &[("dev:*:*", "r"), ("*", "rw")]);
    site.admin("DELETE", "/v1/auth/permissions?role=u&resource=*&action=rw");
    site.admin("PUT", "/v1/auth/users?username=u&newPassword=pw2");
    let token = site.log_in("u", "pw2");
    let everything = |site: &Site| {
        ["users", "roles", "permissions"].map(|list| site.admin("GET", &format!("/v1/auth/{list}?pageNo=1&pageSize=9")))
    };
    let before = everything(&site);
    assert_eq!(before[0]["pageItems"].as_array().expect("a list").len(), 2);
    site.server.crash();
    // This request uses the administrator's old token. It is still valid because the signing key was stored at the
    // first start.
    assert_eq!(everything(&site), before);
    assert_eq!(refusal(&site.by(&token, "GET", "/v1/ns/instance/list?namespaceId=dev&serviceName=s")), None);
    assert!(refusal(&site.by(&token, "PUT", "/v1/ns/instance/beat?namespaceId=dev&serviceName=s")).is_some());
    site.log_in("u", "pw2");
    assert_eq!(site.ask_for_token("u", "pw").status, 403);
}

#[test]
fn changes_of_permissions_take_effect_at_once() {
    let site = Site::start();
    let token = site.user("u", "pw", &[("dev:*:*", "r")]);
    let list = || refusal(&site.by(&token, "GET", "/v1/ns/instance/list?namespaceId=dev&serviceName=s"));
    let failed = Some("authorization failed!".to_owned());
    assert_eq!(list(), None);
    site.admin("DELETE", "/v1/auth/permissions?role=u&resource=dev:*:*&action=r");
    assert_eq!(list(), failed);
    site.admin("POST", "/v1/auth/permissions?role=u&resource=dev:*:*&action=rw");
    assert_eq!(list(), None);
    site.admin("DELETE", "/v1/auth/roles?role=u&username=u");
    assert_eq!(list(), failed);
    // A new role with the name of a deleted one must not get the permissions of the deleted role.
    site.admin("POST", "/v1/auth/roles?role=u&username=u");
    assert_eq!(list(), failed);
    site.admin("POST", "/v1/auth/permissions?role=u&resource=*&action=r");
    assert_eq!(list(), None);
    site.admin("DELETE", "/v1/auth/users?username=u");
    assert_eq!(list(), failed);
}

#[test]
fn invalid_users_roles_and_permissions_are_refused() {
    let site = Site::start();
    site.user("u", "pw", &[("x:*:*", "r")]);
    let long = "x".repeat(51);
    for target in [
        "POST /v1/auth/users?username=&password=p".to_owned(),
        "POST /v1/auth/users?username=+&password=p".to_owned(),
        "POST /v1/auth/users?username=a%0Ab&password=p".to_owned(),
        "POST /v1/auth/users?username=a&password=".to_owned(),
        format!("POST /v1/auth/users?username={long}&password=p"),
        "PUT /v1/auth/users?username=u&newPassword=+".to_owned(),
        format!("POST /v1/auth/roles?role={long}&username=u"),
        "POST /v1/auth/permissions?role=u&resource=*&action=x".to_owned(),
        "POST /v1/auth/permissions?role=u&resource=*&action=wr".to_owned(),
        "POST /v1/auth/permissions?role=u&resource=&action=r".to_owned(),
        format!("POST /v1/auth/permissions?role=u&resource={}&action=r", "x".repeat(513)),
        "DELETE /v1/auth/roles?role=ROLE_ADMIN".to_owned(),
        "GET /v1/auth/users?pageNo=0&pageSize=1".to_owned(),
        "GET /v1/auth/roles?pageNo=1&pageSize=-1".to_owned(),
    ] {
        let (method, target) = target.split_once(' ').expect("two words");
        let answer = site.by(&site.admin, method, target);
        assert_eq!(answer.status, 400, "{method} {target}: {}", answer.text());
    }
    let page = site.admin("GET", "/v1/auth/users?pageNo=2147483647&pageSize=2147483647");
    assert_eq!((page["totalCount"].as_u64(), page["pageItems"].as_array().map(Vec::len)), (Some(2), Some(0)));
    let second = site.admin("GET", "/v1/auth/users?pageNo=2&pageSize=1");
    assert_eq!(second["pageItems"][0]["username"], "u");
    assert_eq!(second["pagesAvailable"], 2);
    assert_eq!(site.admin("GET", "/v1/auth/users/search?username=%25"), serde_json::json!([]));
    assert_eq!(site.by(&site.admin, "PUT", "/v1/auth/users/password?oldPassword=a&newPassword=b").status, 404);
}

#[test]
fn users_can_not_be_changed_while_authentication_is_off() {
    let server = Server::start(&[]);
    let mut client = server.client();
    for target in [
        "POST /v1/auth/users?username=u&password=p",
        "PUT /v1/auth/users?username=nacos&newPassword=p",
        "DELETE /v1/auth/users?username=u",
        "POST /v1/auth/roles?role=r&username=u",
        "DELETE /v1/auth/roles?role=r",
        "POST /v1/auth/permissions?role=r&resource=*&action=rw",
        "DELETE /v1/auth/permissions?role=r&resource=*&action=rw",
    ] {
        let (method, target) = target.split_once(' ').expect("two words");
        let answer = client.ask(method, target);
        let message = refusal(&answer).unwrap_or_else(|| panic!("{method} {target}: {}", answer.text()));
        assert!(message.starts_with("authentication is off"), "{message}");
    }
    let users = client.fetch("/v1/auth/users?pageNo=1&pageSize=9");
    assert_eq!(users.json()["totalCount"], 0);
}

#[test]
fn tokens_from_before_authentication_was_turned_on_are_invalid() {
    let mut server = Server::start(&[]);
    let token = server.log_in("nacos", "nacos");
    server.term();
    server.configure(super::PROPERTIES);
    server.restart();
    let site = Site { server, admin: token.clone() };
    let refused = refusal(&site.by(&token, "GET", "/v1/auth/users?pageNo=1&pageSize=9"));
    assert_eq!(refused.as_deref(), Some("token invalid!"));
    site.log_in("nacos", "nacos");
}

/// Runs `nacre user passwd` for the data of a node. The password is `given` or a random one.
/// Returns what the command has printed.
fn passwd(server: &Server, user: &str, given: Option<&str>) -> String {
    let mut command = nacre();
    command.args(["user", "passwd", user, "--home"]).arg(server.home()).args(given.map(|_| "--stdin"));
    let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().expect("the binary starts");
    let mut input = child.stdin.take().expect("a pipe");
    // The pipe stays open until the command has ended. So the command must not wait for more than one line.
    given.map(|password| writeln!(input, "{password}")).transpose().expect("the password is read");
    let mut said = String::new();
    child.stdout.take().expect("a pipe").read_to_string(&mut said).expect("text");
    assert!(child.wait().expect("an end").success());
    said
}

#[test]
fn a_lost_password_is_replaced_without_a_login() {
    let mut site = Site::start();
    site.user("u", "old", &[]);
    let said = passwd(&site.server, "nacos", None);
    let random = said.trim_end().rsplit(' ').next().expect("a password").to_owned();
    assert_eq!(random.len(), 20, "{said}");
    for password in ["first", "new"] {
        let said = passwd(&site.server, "u", Some(password));
        assert!(said.ends_with("gets the new password\n"), "{said}");
    }
    let unknown = execute(nacre().args(["user", "passwd", "nobody", "--home"]).arg(site.server.home()));
    assert!(unknown.is(1, &[]).err.contains("there is no user nobody"));
    site.server.term_and_restart();
    let logins = [("nacos", "nacos"), ("nacos", &random), ("u", "old"), ("u", "first"), ("u", "new")];
    assert_eq!(logins.map(|(user, password)| site.ask_for_token(user, password).status), [403, 200, 403, 403, 200]);
    let mut files = std::fs::read_dir(site.server.home().join("data")).unwrap();
    assert!(!files.any(|file| file.unwrap().file_name().to_string_lossy().starts_with("new-password")));
}

#[test]
fn outside_of_a_home_the_command_for_a_password_names_the_flag() {
    let elsewhere = tempfile::tempdir().expect("a folder");
    for words in [&[][..], &["joe"], &["--home", "."]] {
        let mut command = nacre();
        command.env_remove("NACOS_HOME").current_dir(elsewhere.path()).args(["user", "passwd"]).args(words);
        execute(&mut command).refuses(1, "doesn't exist; name the node's home directory with --home");
    }
    assert_eq!(std::fs::read_dir(elsewhere.path()).unwrap().count(), 0);
}

#[test]
fn the_password_of_an_ldap_user_is_only_refused_if_logins_are_on() {
    let site = Site::start();
    site.user("LDAP_eve", "old", &[]);
    for (logins, code, remark) in [("true", 1, "has no password here"), ("false", 0, "runs with --auth")] {
        let mut command = nacre();
        command.args(["user", "passwd", "LDAP_eve", "--home"]).arg(site.server.home());
        command.env("NACOS_CORE_AUTH_SYSTEM_TYPE", "ldap").env("NACOS_CORE_AUTH_ENABLED", logins);
        let done = command.output().expect("the binary starts");
        assert_eq!(done.status.code(), Some(code));
        assert!(String::from_utf8_lossy(&done.stderr).contains(remark), "{done:?}");
    }
}

#[test]
fn a_password_may_come_in_the_header_of_basic_authentication() {
    let site = Site::start();
    site.user("u", "p:w", &[("*", "r")]);
    // The Base64 texts are `u:p:w`, `u:pw` and `u`.
    for (text, is_accepted) in [("dTpwOnc=", true), ("dTpwdw==", false), ("dQ==", false), ("?", false)] {
        let answer = site.ask_with("GET", "/prometheus", &[("Authorization", &format!("Basic {text}"))]);
        assert_eq!(refusal(&answer), (!is_accepted).then(|| "unknown user!".to_owned()), "{text}");
    }
}

#[test]
fn a_refusal_names_the_right_that_is_missing() {
    let site = Site::start();
    let token = site.user("u", "pw", &[("dev:*:*", "r")]);
    for (method, target, right) in [
        ("PUT", "/v1/ns/service?namespaceId=dev&serviceName=s", "permission w for dev:DEFAULT_GROUP:naming/s"),
        ("GET", "/v1/ns/instance/list?serviceName=s", "permission r for :DEFAULT_GROUP:naming/s"),
        ("GET", "/v1/auth/users?pageNo=1&pageSize=1", "role ROLE_ADMIN"),
    ] {
        let answer = site.by(&token, method, target);
        assert_eq!(answer.header("Nacre-Needed-Right"), Some(right), "{method} {target}");
    }
}

#[test]
fn a_permission_for_ai_or_locks_is_stored_and_grants_nothing() {
    let site = Site::start();
    site.manage("POST", "/v1/console/namespaces?customNamespaceId=prod&namespaceName=name-of-prod");
    let token = site.user("assistant", "pw", &[("prod:*:ai/*", "rw"), ("prod:*:lock/*", "rw")]);
    assert!(site.manage("GET", "/v1/auth/permissions?pageNo=1&pageSize=9").text().contains("prod:*:lock/*"));
    let target = "/v1/ns/instance/list?namespaceId=prod&serviceName=a:ai/b";
    assert_eq!(site.by(&token, "GET", target).status, 403);
    assert!(!site.by(&token, "GET", "/v1/console/namespaces").text().contains("name-of-prod"));
}
