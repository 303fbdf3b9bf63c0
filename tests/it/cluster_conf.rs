//! Tests of `conf/cluster.conf`: which members a node has, and what happens when the file changes.

use std::fs;
use std::thread;
use std::time::Duration;

use crate::program::{execute, nacre};
use crate::requests::Requests;
use crate::server::Server;
use crate::wait::{wait_for_count, wait_for_part, wait_for_value};

/// A change of the file must take effect within this time.
const LIMIT: Duration = Duration::from_secs(2);

/// Starts a node with this `conf/cluster.conf`. The word `SELF` stands for the node's own address.
fn server(flags: &[&str], text: &str) -> Server {
    let mut server = Server::stopped(flags, |home| fs::create_dir(home.join("conf")).expect("a folder"));
    write(&server, text);
    server.restart_without_peers();
    server
}

fn write(server: &Server, text: &str) {
    let text = text.replace("SELF", &server.address().to_string());
    fs::write(server.home().join("conf/cluster.conf"), text).expect("a file of members");
}

/// The addresses of the members. The node's own address is shown as `SELF`.
fn nodes(server: &Server) -> Vec<String> {
    let body = server.fetch_json("/v1/core/cluster/nodes");
    let (own, data) = (server.address().to_string(), body["data"].as_array().expect("a list"));
    let addresses = data.iter().map(|member| member["address"].as_str().expect("an address"));
    let mut nodes: Vec<_> = addresses.map(|address| address.replace(&own, "SELF")).collect();
    nodes.sort();
    nodes
}

/// Waits until this many lines of the log contain `text`.
fn wait_for_log(server: &Server, text: &str, times: usize) {
    let count = || server.whole_log().lines().filter(|line| line.contains(text)).count();
    wait_for_count(LIMIT, text, times, count);
}

/// Waits until the node has these members.
fn wait_for_members(server: &Server, wanted: &[&str]) {
    wait_for_value(LIMIT, &format!("the members are {wanted:?}"), wanted, || nodes(server));
}

#[test]
fn a_changed_member_list_takes_effect_at_once_and_an_invalid_one_is_ignored() {
    let mut server = server(&[], "# us\r\nSELF # me\r\n127.0.0.1:1,127.0.0.1:2\r\n");
    assert_eq!(nodes(&server), ["127.0.0.1:1", "127.0.0.1:2", "SELF"]);
    server.wait_for_output("Nacos started successfully in cluster mode");
    let mut all = ["127.0.0.1:1".to_owned(), "127.0.0.1:2".to_owned(), server.address().to_string()];
    all.sort();
    wait_for_log(&server, &format!("[serverlist] updated to : [{}]", all.join(", ")), 1);

    write(&server, "SELF\n127.0.0.1:2\n127.0.0.1:3\n");
    wait_for_members(&server, &["127.0.0.1:2", "127.0.0.1:3", "SELF"]);
    let (before, after) = (server.home().join("conf/cluster.conf.new"), server.home().join("conf/cluster.conf"));
    fs::write(&before, format!("{}\n127.0.0.1:4", server.address())).expect("a new file");
    fs::rename(&before, &after).expect("the new file in its place");
    wait_for_members(&server, &["127.0.0.1:4", "SELF"]);

    let stays = "the members are unchanged";
    write(&server, "SELF\n127.0.0.1:5\n127.0.0.1:x\n");
    wait_for_log(&server, stays, 1);
    server.wait_for_output("cluster.conf line 3: 127.0.0.1:x must be host:port");
    write(&server, "");
    wait_for_log(&server, stays, 2);
    assert_eq!(nodes(&server), ["127.0.0.1:4", "SELF"]);
    thread::sleep(Duration::from_millis(500));
    assert_eq!(server.whole_log().matches(stays).count(), 2, "each wrong file is logged once: {}", server.log());

    // The file doesn't contain the node itself. The node then adds itself to the members and logs this.
    let missing = "is not among the members in conf/cluster.conf";
    assert!(!server.whole_log().contains(missing));
    write(&server, "127.0.0.1:6");
    wait_for_members(&server, &["127.0.0.1:6", "SELF"]);
    wait_for_log(&server, missing, 1);
    // The node must not write to the file, which belongs to the operator.
    write(&server, "# mine\nSELF\n127.0.0.1:7");
    wait_for_members(&server, &["127.0.0.1:7", "SELF"]);
    assert!(fs::read_to_string(after).expect("the file").starts_with("# mine\n"));
    assert!(server.term().success());
}

#[test]
fn sighup_reloads_members_from_properties() {
    let mut server = Server::stopped(&[], |_| {});
    let own = server.address();
    server.configure(&format!("nacos.member.list={own},127.0.0.1:1\n"));
    server.restart_without_peers();
    assert_eq!(nodes(&server), ["127.0.0.1:1", "SELF"]);
    server.reconfigure(&format!("nacos.member.list={own},127.0.0.1:2\n"));
    wait_for_members(&server, &["127.0.0.1:2", "SELF"]);
    wait_for_log(&server, "now in effect changed=\"nacos.member.list\"", 1);
    server.reconfigure("");
    wait_for_log(&server, "at the next start changed=\"nacos.member.list\"", 1);
    assert_eq!(nodes(&server), ["127.0.0.1:2", "SELF"], "an empty list must be ignored");
    // When the file exists, it takes precedence over the property.
    write(&server, "SELF\n127.0.0.1:3");
    wait_for_members(&server, &["127.0.0.1:3", "SELF"]);
    server.signal("HUP");
    wait_for_log(&server, "has not changed", 1);
    write(&server, "127.0.0.1:x");
    server.signal("HUP");
    wait_for_log(&server, "SIGHUP: the configuration is unchanged: ", 1);
    assert_eq!(nodes(&server), ["127.0.0.1:3", "SELF"]);
    assert!(server.term().success());
}

#[test]
fn members_from_flags_take_precedence_over_the_file() {
    let mut server = Server::stopped(&[], |_| {});
    let own = server.address().to_string();
    for member in [own.as_str(), "127.0.0.1:1"] {
        server.add_flag("--member");
        server.add_flag(member);
    }
    server.restart_without_peers();
    fs::create_dir_all(server.home().join("conf")).expect("a folder");
    write(&server, "SELF\n127.0.0.1:2\n127.0.0.1:x");
    thread::sleep(Duration::from_secs(1));
    server.signal("HUP");
    wait_for_log(&server, "has not changed", 1);
    assert_eq!(nodes(&server), ["127.0.0.1:1", "SELF"]);
    assert!(server.term().success());
}

#[test]
fn a_standalone_node_with_data_ignores_a_new_member_list_and_logs_this() {
    let mut server = server(&[], "SELF");
    server.wait_for_output("Nacos started successfully in stand alone mode");
    assert_eq!(server.ask("POST", "/v1/cs/configs?dataId=a&group=g&content=c").text(), "true");
    write(&server, "SELF\n127.0.0.1:1");
    wait_for_log(&server, "conf/cluster.conf now names 127.0.0.1:1, but this node was started alone", 1);
    assert_eq!(nodes(&server), ["SELF"]);
    assert!(server.term().success());
    server.restart_without_peers();
    assert_eq!(nodes(&server), ["127.0.0.1:1", "SELF"]);
    // A node doesn't start with an invalid line in the file.
    assert!(server.term().success());
    write(&server, "SELF\n127.0.0.1:y");
    server.spawn();
    let status = server.wait_end(Duration::from_secs(10));
    assert_eq!(status.code(), Some(2), "{}", server.log());
    assert!(server.log().contains("cluster.conf line 2: 127.0.0.1:y must be host:port"), "{}", server.log());
}

#[test]
fn a_node_that_is_meant_for_a_cluster_only_runs_alone_if_it_has_a_store() {
    let check = |server: &Server, variables: &[(&str, &str)]| {
        execute(nacre().arg("--check-config").arg("--home").arg(server.home()).envs(variables.iter().copied()))
    };
    let mut server = Server::stopped(&[], |_| {});
    let chart = [("SERVICE_NAME", "nacos-hs"), ("POD_NAMESPACE", "default")];
    for variables in [&[("NACOS_REPLICAS", "3")][..], &[("MODE", "cluster")], &chart] {
        check(&server, variables).refuses(2, "asks for a cluster, but nothing names its members");
        let decisions = [("NACOS_STANDALONE", "true"), ("MODE", "standalone"), ("NACOS_REPLICAS", "1")];
        for decision in decisions.into_iter().chain([("NACOS_SERVERS", "127.0.0.1:1 127.0.0.1:2")]) {
            check(&server, &[variables, &[decision]].concat()).is(0, &["configuration is good"]);
        }
    }
    server.set_variable("NACOS_REPLICAS", "3");
    for _ in 0..2 {
        server.spawn();
        assert_eq!(server.wait_end(10 * LIMIT).code(), Some(2));
    }

    server.set_variable("NACOS_REPLICAS", "1");
    server.restart();
    server.set_variable("NACOS_REPLICAS", "3");
    server.crash();
    check(&server, &chart).is(0, &["but the node runs alone"]);
    let alerts = || server.fetch_json("/v1/status")["nodeAlerts"].to_string();
    wait_for_part(10 * LIMIT, "NACOS_REPLICAS asks for a cluster", alerts);
}
