//! Commands that talk to a node find it alike, and tell the truth about it.

use std::fs;
use std::path::Path;

use super::PATIENCE;
use crate::client::encode;
use crate::cluster::trio::Trio;
use crate::program::{Done, execute, nacre};
use crate::requests::Requests;
use crate::server::{Server, free_port, name_members};
use crate::wait::wait_for_part;

pub(super) fn at(server: &Server, line: &str) -> Done {
    execute(nacre().args(line.split(' ')).args(["--server", &server.address().to_string()]))
}

#[test]
fn all_commands_find_the_node_in_the_same_way() {
    let mut server = Server::start(&[]);
    server.register("orders", "127.0.0.2", 1, "ephemeral=false");
    server.publish("a", "text of a");
    server.configure(&format!("server.port={}\n", server.address().port()));
    let (home, url, elsewhere) = (server.home(), server.address().to_string(), tempfile::tempdir().unwrap());
    let absent = format!("127.0.0.1:{}", free_port());
    let (home, other) = (home.to_str().unwrap(), elsewhere.path());
    let commands = [
        ("status", "ready"),
        ("services", "orders"),
        ("online 127.0.0.2", "Already"),
        ("configs get G/a", "text of a"),
    ];
    for (line, said) in commands.into_iter().chain([("journal", "orders")]) {
        let run = |dir: &Path, variables: &[(&str, &str)], flags: &[&str]| {
            wait_for_part(PATIENCE, said, || {
                execute(nacre().current_dir(dir).envs(variables.iter().copied()).args(line.split(' ')).args(flags)).out
            });
        };
        run(other, &[("NACRE_SERVER", &url)], &[]);
        run(other, &[("NACRE_SERVER", &absent)], &["--server", &url]);
        run(other, &[("NACRE_SERVER", &absent)], &["--home", home]);
        run(other, &[("NACOS_HOME", home)], &[]);
        run(Path::new(home), &[], &[]);
        let overruled = execute(nacre().current_dir(home).env("NACRE_SERVER", &absent).args(line.split(' ')));
        assert!(overruled.err.contains(&absent), "{line}: {}", overruled.printed());
    }
    server.term();
    execute(nacre().current_dir(home).arg("load")).is(3, &[&url]);
    // The settings of an application are not those of a node.
    fs::create_dir(other.join("conf")).unwrap();
    fs::copy(server.home().join("conf/application.properties"), other.join("conf/application.properties")).unwrap();
    assert!(!execute(nacre().current_dir(other).arg("status")).printed().contains(&url));
}

#[test]
fn a_slip_gets_an_answer_that_leads_on() {
    let server = Server::start(&[]);
    server.change("POST", "/v1/cs/configs?tenant=prod&group=G&dataId=a&content=limit");
    server.register("orders", "127.0.0.2", 1, "namespaceId=prod&ephemeral=false&healthy=false&enabled=false");
    server.register("mail", "127.0.0.3", 1, &format!("namespaceId={}&weight=0", encode("a;b")));
    for line in ["configs get G/a -n prod", "configs get prod/G/a", "configs get G/a --group G -n prod"] {
        assert_eq!(at(&server, line).out, "limit", "{line}");
    }
    at(&server, "configs get G/a --group H").refuses(2, "doesn't agree with --group H");
    at(&server, "configs get a,b").refuses(2, "a,b: ");
    for line in ["services", "status", "configs get a", "journal"] {
        at(&server, &format!("{line} --namespace *")).refuses(2, "`*` is no namespace; name one of public");
    }
    at(&server, "offline 127.0.0.2:1").refuses(1, "but prod/DEFAULT_GROUP/orders has one; use --namespace prod");
    at(&server, "offline 127.0.0.2 -n prod --group G").refuses(1, "use --group DEFAULT_GROUP");
    at(&server, "offline 127.0.0.3").refuses(1, "use --namespace 'a;b'");
    at(&server, "online 127.0.0.2 -n prod").is(0, &["is online, but is unhealthy"]);
    at(&server, "online 127.0.0.3 -n a;b").is(0, &["is online, but has the weight 0"]);
}

#[test]
fn no_text_of_a_client_steers_the_terminal() {
    const STEERING: [char; 4] = ['\u{1b}', '\u{9b}', '\u{202e}', '\u{2028}'];
    let (server, text) = (Server::start(&[]), encode(&format!("x{}", String::from_iter(STEERING))));
    server.register("s", "127.0.0.2", 1, &format!("ephemeral=false&metadata=mark={text}y"));
    server.change("POST", &format!("/v2/ns/instance?serviceName=mark{}&ip=127.0.0.2&port=1", encode("\u{202e}")));
    let import = format!("/v1/cs/configs?import=true&src_user=mark{text}y");
    server.upload(&import, b"INSERT INTO config_info (data_id, group_id, content) VALUES ('a', 'G', '1');");
    for line in
        ["services", "services s", "journal", "journal --service s --at now", "configs log", "offline 127.0.0.2"]
    {
        for line in [line.to_owned(), format!("{line} --json")] {
            wait_for_part(PATIENCE, "mark", || {
                let printed = at(&server, &line).printed();
                assert!(!printed.contains(STEERING), "{line}: {printed:?}");
                server.change(
                    "PUT",
                    &format!("/v2/ns/instance?serviceName=mark{}&ip=127.0.0.2&port=1&enabled=true", encode("\u{202e}")),
                );
                printed
            });
        }
    }
}

#[test]
fn status_fails_while_an_operator_has_closed_the_node() {
    let server = Server::start(&[]);
    for (status, code, said) in [("DOWN", 1, "refuses changes"), ("READ_ONLY", 1, "READ_ONLY"), ("null", 0, "ready")] {
        server.change("PUT", &format!("/v1/ns/operator/switches?entry=overriddenServerStatus&value={status}"));
        at(&server, "status").is(code, &[said]);
    }
}

#[test]
fn in_a_cluster_status_needs_a_majority_and_settled_the_latest_list() {
    let mut trio = Trio::start("");
    let (first, addresses) = (&trio.servers[0], trio.addresses());
    name_members(first, &addresses[..1]);
    assert_ne!(first.fetch("/v1/core/cluster/settled").status, 200);
    fs::write(first.home().join("conf/cluster.conf"), "a:b\n").unwrap();
    assert_ne!(first.fetch("/v1/core/cluster/settled").status, 200);
    name_members(first, &addresses);
    trio.settled();

    trio.kill9(&[2]);
    let first = &trio.servers[0];
    first.wait_for_status(PATIENCE, "POST", "/v1/cs/configs?group=G&dataId=a&content=1", 200);
    at(first, "status").is(0, &["ready"]);
    trio.kill9(&[1]);
    wait_for_part(PATIENCE, "reaches no leader", || at(&trio.servers[0], "status").out);
    assert_eq!(at(&trio.servers[0], "status --json").is(1, &["reaches no leader"]).json()["ready"], true);
}
