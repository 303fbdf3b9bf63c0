//! Changes of logins must not lock out the applications that are running.

use std::fs;
use std::time::Duration;

use super::Site;
use crate::requests::Requests;
use crate::server::Server;
use crate::store_tools::transfer;

const PASSWORD: &str = "nacre.auth.admin.password=nacos\n";
const CONSOLE: &str = "nacos.core.auth.console.enabled=true\n";
const ADMIN: &str = "nacos.core.auth.admin.enabled=true\n";
const REGISTER: &str = "/v1/ns/instance?serviceName=s&ip=127.0.0.1&port=1";
const SWITCH: &str = "/v1/ns/operator/switches?entry=pushEnabled&value=true";

impl Site {
    fn without_login(properties: &str) -> Self {
        Self { server: Server::configured(&[], properties), admin: String::new() }
    }

    /// Reloads the node with these properties, and waits until it refuses this request of an anonymous caller.
    fn close(&self, properties: &[&str], method: &str, target: &str) {
        self.server.reconfigure(&properties.concat());
        self.wait_for_status(Duration::from_secs(30), method, target, 403);
    }
}

/// These are the steps of the guide on logins (`src/guide/logins.md`).
#[test]
fn logins_are_switched_on_under_a_running_client() {
    let mut site = Site::without_login("");
    let stand_in = |site: &Site| {
        let login = site.ask_for_token("shop", "secret").json();
        assert_eq!((login["tokenTtl"].as_u64(), login["globalAdmin"].as_bool()), (Some(10), Some(false)));
        let token = login["accessToken"].as_str().unwrap().to_owned();
        assert_eq!(site.by(&token, "POST", REGISTER).status, 200);
        assert_eq!(site.by(&token, "POST", "/v1/auth/users?username=shop&password=mine").status, 403);
        token
    };
    stand_in(&site);

    site.close(&[PASSWORD, CONSOLE, ADMIN], "PUT", SWITCH);
    site.admin = site.log_in("nacos", "nacos");
    let early = stand_in(&site);
    let token = site.user("shop", "secret", &[(":*:*", "rw")]);
    assert_eq!(site.by(&early, "POST", REGISTER).status, 200);
    assert_eq!(site.by(&early, "PUT", "/v1/auth/users?username=shop&newPassword=mine").status, 403);

    site.close(&[PASSWORD, "nacos.core.auth.enabled=true"], "POST", REGISTER);
    assert_eq!([&token, &early].map(|token| site.by(token, "POST", REGISTER).status), [200, 403]);
    assert_eq!(site.ask_for_token("other", "secret").status, 403);

    assert!(!site.server.whole_log().contains("this node has users"));
    site.server.configure("nacos.core.auth.enabled=false\n");
    site.server.term_and_restart();
    assert_eq!(site.ask_for_token("shop", "secret").json()["tokenTtl"], 10);
    site.server.term();
    site.server.wait_for_output("this node has users, but logins are off");
}

#[test]
fn without_logins_any_password_will_do_and_gains_no_right() {
    // With a key of its own, a node signs alike before and after the switch.
    const KEY: &str = "nacos.core.auth.default.token.secret.key=b25lIGtleSBmb3IgYWxsIHRva2VucyBvZiB0aGlzIHRlc3Q=\n";
    let mut site = Site::without_login(KEY);
    // The second round is on a node whose admin has a password.
    for _ in 0..2 {
        let logins = ["river-lamp-seven", "nacos"].map(|password| site.ask_for_token("nacos", password));
        assert_eq!(logins[0].json()["tokenTtl"], 10);
        site.close(&[KEY, PASSWORD, "nacos.core.auth.enabled=true"], "POST", REGISTER);
        site.log_in("nacos", "nacos");
        assert_eq!(logins.map(|login| site.by(&login.token(), "POST", REGISTER).status), [403; 2]);
        assert_eq!(site.ask_for_token("nacos", "river-lamp-seven").status, 403);
        site.server.configure(&format!("{KEY}nacos.core.auth.enabled=false\n"));
        site.server.term_and_restart();
    }
}

#[test]
fn the_console_and_the_administration_need_logins_on_their_own() {
    for (console, admin) in [(CONSOLE, ""), ("", ADMIN), (CONSOLE, ADMIN)] {
        let site = Site::start_with(&[PASSWORD, console, admin].concat(), &[]);
        site.change("POST", REGISTER);
        assert_eq!(site.fetch("/services").text().contains("current-password"), console == CONSOLE);
        assert_eq!(site.ask_with("POST", REGISTER, &[("Nacre-Console", "1")]).status == 403, console == CONSOLE);
        assert_eq!(site.ask("PUT", SWITCH).status == 403, admin == ADMIN);
        assert_eq!(site.fetch("/v1/auth/users?pageNo=1&pageSize=9").status, 403);
        site.manage("PUT", SWITCH);
    }
}

#[test]
fn tokens_outlast_a_restore_and_a_merge() {
    let [mut first, mut second] = [(); 2].map(|()| Site::start_with(PASSWORD, &["--auth"]));
    let backup = first.server.home().join("backup");
    transfer(&first.server, &["export"], &backup);
    first.server.term();
    fs::remove_dir_all(first.server.home().join("data")).unwrap();
    transfer(&first.server, &["import"], &backup);
    first.server.restart();
    assert_eq!(first.by(&first.admin, "POST", REGISTER).status, 200);

    let token = second.user("shop", "secret", &[(":*:*", "w")]);
    second.server.term();
    assert!(transfer(&second.server, &["import", "--merge"], &backup).contains("keeps its own key"));
    second.server.restart();
    assert_eq!(second.by(&token, "POST", REGISTER).status, 200);
}

#[test]
fn browsers_only_use_the_allowed_host_names() {
    let site = Site::without_login("nacre.http.allowed-hosts=Nacre.example, *.ops.example");
    let status = |host, agent| site.ask_with("GET", "/services", &[("Host", host), ("User-Agent", agent)]).status;
    for host in ["nacre.example", "NACRE.example.:80", "a.ops.example:1", "localhost:1", "127.0.0.2:1", "[::1]:1"] {
        assert_eq!(status(host, "Mozilla/5.0"), 200, "{host}");
    }
    for host in ["other.example", "nacre.example.other.example", "ops.example", "127.0.0.1.other.example"] {
        assert_eq!([status(host, "Mozilla/5.0"), status(host, "Nacos-Go-Client:v1")], [403, 200], "{host}");
        let origin = format!("http://{host}");
        assert_eq!(site.ask_with("POST", REGISTER, &[("Host", host), ("Origin", &origin)]).status, 403);
    }
}
