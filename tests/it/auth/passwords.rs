//! The same password ends no token, by any way of setting it. Another one ends the tokens for good.

use std::fs;
use std::io::Write as _;
use std::process::Stdio;
use std::time::Duration;

use super::{PROPERTIES, Site};
use crate::cluster::trio::Trio;
use crate::program::nacre;
use crate::requests::Requests;
use crate::server::Server;
use crate::wait::wait_for_value;

const PATIENCE: Duration = Duration::from_secs(30);
const KEY: &str = "nacos.core.auth.default.token.secret.key";

fn works(server: &Server, token: &str) -> bool {
    server.fetch(&format!("/v1/ns/instance/list?serviceName=s&accessToken={token}")).status == 200
}

/// Returns the names and the contents of the files that `nacre user passwd` has left.
fn waiting(server: &Server) -> String {
    let paths = fs::read_dir(server.home().join("data")).unwrap().map(|file| file.unwrap().path());
    let paths = paths.filter(|path| path.to_string_lossy().contains("new-password"));
    paths.map(|path| format!("{} {}", path.display(), fs::read_to_string(&path).unwrap_or_default())).collect()
}

/// Runs `nacre user passwd`, and returns whether it has warned.
fn passwd(server: &Server, user: &str, password: &str) -> bool {
    let mut command = nacre();
    command.args(["user", "passwd", user, "--stdin", "--home"]).arg(server.home());
    let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    writeln!(child.stdin.take().unwrap(), "{password}").unwrap();
    let done = child.wait_with_output().unwrap();
    assert!(done.status.success() && done.stdout.ends_with(b"gets the new password\n"), "{done:?}");
    String::from_utf8_lossy(&done.stderr).contains("running applications")
}

fn take_over(server: &Server) {
    server.signal("HUP");
    wait_for_value(PATIENCE, "the node takes the passwords over", String::new(), || waiting(server));
}

#[test]
fn a_request_only_ends_tokens_with_another_password() {
    let site = Site::start();
    let mut token = site.user("u", "first", &[("*", "r")]);
    for path in ["/v1/auth/users", "/v1/auth", "/v3/auth/user"] {
        let set = |by: &str, password: &str| {
            site.by(by, "PUT", &format!("{path}?username=u&newPassword={password}")).expect_ok(path);
            works(&site.server, &token)
        };
        assert!(set(&site.admin, "first") && set(&token, "first"), "{path}");
        assert!(!set(&site.admin, "second") && !set(&site.admin, "first"), "{path}");
        token = site.log_in("u", "first");
    }
}

#[test]
fn the_command_only_ends_tokens_with_another_password_and_warns_of_that() {
    let site = Site::start();
    let server = &site.server;
    let token = site.user("u", "river-lamp", &[("*", "r")]);
    assert_eq!([passwd(server, "u", "river-lamp"), passwd(server, "nacos", "nacos")], [false, false]);
    assert!(!waiting(server).contains("river-lamp"));
    take_over(server);
    assert!(works(server, &token) && works(server, &site.admin));

    // A request ends the token while the earlier password waits in its file.
    passwd(server, "u", "river-lamp");
    site.manage("PUT", "/v1/auth/users?username=u&newPassword=other");
    take_over(server);
    assert!(!works(server, &token));

    let token = site.log_in("u", "river-lamp");
    assert_eq!(["other", "other", "river-lamp"].map(|password| passwd(server, "u", password)), [true, false, true]);
    take_over(server);
    assert!(!works(server, &token) && works(server, &site.log_in("u", "river-lamp")));
}

#[test]
fn a_node_without_a_store_keeps_the_tokens_of_its_admin_too() {
    let site = Site::start_with(&format!("{PROPERTIES}nacre.store.durability=off\n"), &[]);
    fs::create_dir_all(site.server.home().join("data")).unwrap();
    for (password, keeps_token) in [("nacos", true), ("other", false), ("nacos", false)] {
        passwd(&site.server, "nacos", password);
        take_over(&site.server);
        assert_eq!(works(&site.server, &site.admin), keeps_token, "{password}");
    }
}

#[test]
fn a_replaced_container_accepts_the_tokens_of_its_admin_if_the_key_is_a_secret() {
    const PUBLIC: &str = "SecretKey012345678901234567890123456789012345678901234567890123456789";
    let public = PROPERTIES.replace(KEY, "#") + &format!("{KEY}={PUBLIC}\nnacre.auth.allow-public-secrets=true\n");
    let other_password = PROPERTIES.replace("password=nacos", "password=other");
    for (before, after, keeps_token) in
        [(PROPERTIES, PROPERTIES, true), (PROPERTIES, &other_password, false), (&public, &public, false)]
    {
        let token = Site::start_with(before, &[]).admin;
        assert_eq!(works(&Server::configured(&[], after), &token), keeps_token, "{after}");
    }
}

#[test]
fn members_keep_the_tokens_and_one_without_a_majority_confirms_no_password() {
    let mut trio = Trio::start(PROPERTIES);
    let login = || trio.servers[0].ask_for_token("nacos", "nacos").status;
    wait_for_value(PATIENCE, "the admin exists", 200, login);
    let set = |server: &Server, token: &str| {
        server.ask("PUT", &format!("/v1/auth/users?username=nacos&newPassword=river-lamp&accessToken={token}")).status
    };
    assert_eq!(set(&trio.servers[0], &trio.servers[0].log_in("nacos", "nacos")), 200);
    let token = trio.servers[1].log_in("nacos", "river-lamp");
    for server in &trio.servers {
        assert_eq!(set(server, &token), 200);
        assert!(!passwd(server, "nacos", "river-lamp"));
        take_over(server);
    }
    assert!(trio.servers.iter().all(|server| works(server, &token)));
    trio.kill9(&[1, 2]);
    assert_eq!(set(&trio.servers[0], &token), 503);
}
