//! Tests what the journal says about requests for names that are nearly right.

use std::fs::{self, File};

use super::{KEEP, PATIENCE, entries, lines, run, wait_for_lines};
use crate::auth::{PROPERTIES, Site};
use crate::program::nacre;
use crate::requests::Requests;
use crate::server::Server;
use crate::wait::{wait_for_value, wait_until};

/// Returns the address at which a service or a configuration is made or read. `name` is such as `ns dev/G/orders`.
fn target(name: &str, is_read: bool) -> String {
    let [area, namespace, group, name] = name.split([' ', '/']).collect::<Vec<_>>()[..] else { panic!("{name}") };
    let service = format!("namespaceId={namespace}&groupName={group}&serviceName={name}");
    match (area, is_read) {
        ("cs", _) => format!("/v1/cs/configs?tenant={namespace}&group={group}&dataId={name}&content=a"),
        (_, true) => format!("/v1/ns/instance/list?{service}"),
        (_, false) => format!("/v1/ns/instance?{service}&ip=10.0.0.1&port=80&{KEEP}"),
    }
}

#[test]
fn a_miss_names_what_exists_and_the_property_once() {
    // What exists, what a client asks for, and the advice if that is a miss. `$` is the end of the text.
    let cases = [
        ("ns 7f/G/a", "ns public/G/a", "service Shop/G/a exists; the client uses the default namespace"),
        ("ns Shop/G/l,ns 00/G/l", "ns 7f/G/l", "the provider needs the id of the namespace"),
        ("ns 7f/I/m", "ns 7f/G/m", "service Shop/I/m exists$"),
        ("ns 7f/G/n,ns 7f/I/n", "ns 7f/H/n", "service Shop/G/n exists$"),
        ("ns 7f/G/b,ns 00/G/b", "ns Shop/G/b", "namespace=7f (the id of the namespace, not its name)"),
        ("ns 7f/G/c", "ns 7f/H/c", "discovery.group=G"),
        ("ns 7f/G/d", "ns 7f/G/D", "ask for d, or change its spring.application.name"),
        ("cs /G/e.yaml", "cs 7f/G/e.yaml", "configuration public/G/e.yaml exists$"),
        ("cs /G/f.yml", "cs /G/f,cs /G/f.properties,cs /G/f-dev.properties", "config.file-extension=yml"),
        ("cs /G/g.yaml", "cs /G/g", "name g.yaml in spring.config.import"),
        ("cs /G/h", "cs /G/h.yaml", "name h in spring.config.import"),
        ("cs /G/i.yaml,cs 7f/G/i-dev.yaml", "cs /G/i,cs /G/i.yaml,cs /G/i-dev.yaml", ""),
        ("cs /G/j", "cs /G/j,cs /G/j.yaml", ""),
        ("cs /G/k", "ns public/G/k,cs /G/unlike", ""),
        ("ns 7f/G/muted", "ns public/G/muted", ""),
    ];
    let mut server = Server::configured(&[], "nacre.incidents.mute=muted");
    server.change("POST", "/v1/console/namespaces?customNamespaceId=7f&namespaceName=Shop");
    for name in cases.iter().flat_map(|case| case.0.split(',')) {
        server.change("POST", &target(name, false));
    }
    let advice: Vec<_> = cases.iter().map(|case| case.2).filter(|advice| !advice.is_empty()).collect();
    for round in 1..=2 {
        for name in cases.iter().flat_map(|case| case.1.split(',')) {
            server.fetch(&target(name, true));
        }
        // The provider may also come after the request.
        server.fetch(&(target(&format!("ns 7f/H/last{round}"), true) + "&app=cart"));
        server.change("POST", &target(&format!("ns 7f/G/last{round}"), false));
        wait_for_lines(&server, &format!("kind=miss&name=last{round}"), "address", &["127.0.0.1"]);
        wait_until(PATIENCE, "all misses", || {
            let found = lines(&entries(&server, "kind=miss"), "detail");
            let has_all = advice.iter().all(|text| found.iter().any(|one| format!("{one}$").contains(text)));
            if has_all && found.len() == advice.len() + round { Ok(()) } else { Err(format!("{found:#?}")) }
        });
        server.term_and_restart();
    }
    let printed = run(&["journal", "--server", &server.address().to_string(), "--service", "last1"]).printed();
    let miss = "miss 7f/H/last1 requested: by cart, not found, but service Shop/G/last1 exists";
    assert!(printed.contains(miss), "{printed}");
}

#[test]
fn a_miss_is_only_shown_to_those_who_may_read_both_names() {
    let site = Site::start();
    let ann = site.user("ann", "secret-password", &[("dev:*:*", "r")]);
    for (made, asked, names) in
        [("cs prod/G/a", "cs dev/G/a", &["a ann"][..]), ("cs dev/H/b", "cs dev/G/b", &["a ann", "b ann"])]
    {
        site.manage("POST", &target(made, false));
        assert_eq!(site.by(&ann, "GET", &target(asked, true)).status, 404);
        wait_for_lines(&site.server, &format!("kind=miss&accessToken={}", site.admin), "name user", names);
    }
    assert_eq!(lines(&entries(&site.server, &format!("kind=miss&accessToken={ann}")), "name"), ["b"]);
    assert!(site.by(&ann, "GET", "/v1/journal?kind=miss&pageSize=1").text().contains(r#""next":null"#));
}

#[test]
fn an_outage_says_where_its_provider_has_moved_to_those_who_may_read_that() {
    let site = Site::start_with(&format!("{PROPERTIES}\nnacre.journal.outage-ms=3000"), &[]);
    let ann = site.user("ann", "secret-password", &[("prod:*:*", "r")]);
    let admin = format!("accessToken={}", site.admin);
    let change = |method, name: &str| site.server.change(method, &format!("{}&{admin}", target(name, false)));
    for name in ["down", "early", "late"] {
        change("POST", &format!("ns dev/G/{name}"));
        let name = format!("ns prod/G/{name}");
        change("POST", &name);
        let subscription = format!("{}&udpPort=9&clientIP=127.0.0.1&{admin}", target(&name, true));
        site.server.ask_with("GET", &subscription, &[("User-Agent", "Nacos-Java-Client:v1.4.2")]);
        // The entries of the journal need different times.
        std::thread::sleep(std::time::Duration::from_millis(2));
        change("DELETE", &name);
    }
    change("POST", "ns public/G/early");
    wait_for_lines(&site.server, &format!("kind=outage&{admin}"), "action", &["began"; 3]);
    wait_for_lines(&site.server, &format!("kind=miss&{admin}"), "name", &["early"]);
    change("POST", "ns public/G/late");
    wait_for_lines(&site.server, &format!("kind=miss&{admin}"), "name", &["early", "late"]);
    for (token, count) in [(&site.admin, 1), (&ann, 0)] {
        let text = site.by(token, "GET", "/v1/journal?kind=outage").text();
        assert_eq!((text.matches("\"near\"").count(), text.matches("public").count()), (count, count), "{text}");
    }
}

#[test]
fn the_command_finds_the_entries_of_a_namespace_and_the_misses_under_its_name() {
    let mut server = Server::start(&[]);
    let address = server.address().to_string();
    let home = server.home().display().to_string();
    let listed = |printed: &str| {
        let entries = printed.lines().filter_map(|line| serde_json::from_str::<serde_json::Value>(line).ok());
        entries.map(|entry| format!("{}/{}", entry["namespaceId"], entry["name"]).replace('"', "")).collect::<Vec<_>>()
    };
    let command = ["journal", "--json", "--kind", "miss,configuration", "--namespace"];
    let found = |flags: &[&str]| listed(&run(&[&command, flags].concat()).is(0, &[]).out);
    server.change("POST", "/v1/console/namespaces?customNamespaceId=7f&namespaceName=dev");
    server.change("POST", &target("cs 7f/G/a", false));
    let output = server.home().join("followed");
    let mut follower = nacre();
    follower.args(command).args(["dev", "--follow", "--server", &address]).stdout(File::create(&output).unwrap());
    let _follower = Follower(follower.spawn().unwrap());
    let followed = || listed(&fs::read_to_string(&output).unwrap());
    let all = ["7f/a", "dev/a", "7f/b"];
    wait_for_value(PATIENCE, "the first entry", &all[..1], followed);
    server.fetch(&target("cs dev/G/a", true));
    wait_for_value(PATIENCE, "the miss", &all[..2], followed);
    server.change("POST", &target("cs /G/other", false));
    server.change("POST", &target("cs 7f/G/b", false));
    wait_for_value(PATIENCE, "all entries", &all[..], followed);

    assert_eq!(found(&["dev", "--server", &address]), all);
    assert_eq!(found(&["dev", "--server", &address, "--limit", "2"]), all[1..]);
    assert_eq!(found(&["7f", "--server", &address]), ["7f/a", "7f/b"]);
    assert!(server.term().success());
    assert_eq!(found(&["dev", "--home", &home]), all);
    server.restart();
    server.change("POST", "/v1/console/namespaces?customNamespaceId=8a&namespaceName=dev");
    assert_eq!(found(&["dev", "--server", &server.address().to_string()]), ["dev/a"]);
}

/// A process of `nacre journal --follow` that ends with its test.
struct Follower(std::process::Child);

impl Drop for Follower {
    fn drop(&mut self) {
        let _ = self.0.kill().and_then(|()| self.0.wait());
    }
}
