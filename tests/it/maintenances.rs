//! Tests of what a maintenance covers, what ends it, and where it shows.

mod waits;

use serde_json::{Value, json};

use crate::auth::Site;
use crate::client::encode;
use crate::cluster::trio::Trio;
use crate::every_day::{LASTING, PATIENCE, lines, run};
use crate::grpc::client::Client;
use crate::metrics::OPENED;
use crate::program::{Done, execute, nacre};
use crate::requests::{Requests, instance_target};
use crate::server::Server;
use crate::wait::{wait_for_part, wait_for_value};

/// Returns the addresses that callers get of `G@@name`.
fn offered(server: &Server, name: &str) -> Vec<String> {
    let seen = server.instances(&format!("G@@{name}")).unwrap().unwrap_or_default();
    seen.into_keys().map(|(ip, port)| format!("{ip}:{port}")).collect()
}

/// Returns the service and the port of each maintenance.
fn maintenances(server: &Server) -> Vec<String> {
    let all = server.fetch_json("/v1/maintenances");
    all.as_array().unwrap().iter().map(|one| format!("{} {}", one["name"].as_str().unwrap(), one["port"])).collect()
}

fn store(server: &Server, words: &[&str]) -> Done {
    execute(nacre().current_dir(server.home()).arg("store").args(words))
}

#[tokio::test(flavor = "multi_thread")]
async fn a_maintenance_covers_each_new_registration_of_its_service_and_changes_none() {
    let (mut server, port) = Server::with_grpc(&[], "");
    let kinds = [("beating", LASTING), ("kept", "ephemeral=false")];
    let register = |server: &Server| {
        kinds.iter().for_each(|(name, kind)| server.register(&format!("G@@{name}"), "127.0.0.2", 80, kind));
    };
    register(&server);
    let mut client = Client::connect_lively(port).await;
    client.register("connected", "127.0.0.2").await;
    server.change("PATCH", &instance_target("G@@connected", "127.0.0.2", 80, "weight=3"));
    client.subscribe("connected").await;
    run(&server, "offline 127.0.0.2:80").is(0, &["beating", "connected", "kept", "no usable instance is left of"]);
    assert!(client.next_list_not_of_size(1).await.is_empty());

    for (name, kind) in kinds {
        server.change("DELETE", &instance_target(&format!("G@@{name}"), "127.0.0.2", 80, kind));
        server.change("DELETE", &format!("/v1/ns/service?serviceName=G@@{name}"));
    }
    server.crash();
    register(&server);
    let mut client = Client::connect_lively(port).await;
    client.register("connected", "127.0.0.2").await;
    server.register("G@@kept", "127.0.0.2", 81, "ephemeral=false");
    server.register("G@@tenant", "127.0.0.2", 80, LASTING);
    for name in ["beating", "connected"] {
        assert_eq!((offered(&server, name), client.list(name).await), (vec![], vec![]), "{name}");
        let catalog = format!("/v1/ns/catalog/instances?serviceName=G@@{name}&clusterName=DEFAULT&pageNo=1&pageSize=9");
        assert_eq!(server.fetch_json(&catalog)["list"][0]["enabled"], false);
    }
    assert_eq!([offered(&server, "kept"), offered(&server, "tenant")], [["127.0.0.2:81"], ["127.0.0.2:80"]]);

    run(&server, "online 127.0.0.2:80").is(0, &["Already online: 1 instance."]);
    assert_eq!(["beating", "connected", "kept"].map(|name| offered(&server, name).len()), [1, 1, 2]);
    assert_eq!(server.fetch_json(&instance_target("G@@connected", "127.0.0.2", 80, ""))["weight"], 3.0);
}

#[tokio::test(flavor = "multi_thread")]
async fn only_an_update_that_names_nothing_but_enabled_ends_a_maintenance() {
    let (server, port) = Server::with_grpc(&[], "");
    let mut client = Client::connect_lively(port).await;
    client.register("connected", "127.0.0.2").await;
    server.register("G@@beating", "127.0.0.2", 80, LASTING);
    server.register("G@@kept", "127.0.0.2", 80, "ephemeral=false");
    let routes = [("PUT", "/v1/ns/instance"), ("PATCH", "/v1/ns/instance"), ("PUT", "/v3/admin/ns/instance/partial")];
    for (name, is_ephemeral) in [("connected", true), ("beating", true), ("kept", false)] {
        for (method, path) in routes {
            let target = format!("{path}?serviceName={name}&groupName=G&ip=127.0.0.2&port=80&ephemeral={is_ephemeral}");
            run(&server, "offline 127.0.0.2").is(0, &[]);
            for fields in ["enabled=true&weight=2", "weight=3"] {
                server.change(method, &format!("{target}&{fields}"));
                assert!(offered(&server, name).is_empty(), "{method} {target} {fields}");
            }
            server.change(method, &format!("{target}&enabled=true"));
            assert_eq!((offered(&server, name).len(), maintenances(&server).len()), (1, 2), "{method} {target}");
        }
    }
}

#[test]
fn one_port_of_a_machine_goes_online_alone() {
    let server = Server::start(&[]);
    [80, 81, 82].into_iter().for_each(|port| server.register("G@@a", "::1", port, LASTING));
    run(&server, "offline 0:0:0:0:0:0:0:1").is(0, &[]);
    server.change("DELETE", &instance_target("G@@a", "::1", 82, ""));
    server.register("G@@a", "::1", 83, LASTING);
    assert!(offered(&server, "a").is_empty());
    run(&server, "online [::1]:80").is(0, &[]);
    assert_eq!(offered(&server, "a").len(), 1);
    assert_eq!(maintenances(&server), ["a 81", "a 82", "a 83"]);
    run(&server, "online [::1]:82").is(0, &["no instance, no maintenance"]);
    run(&server, "online ::1").is(0, &[]);
    assert_eq!((offered(&server, "a").len(), maintenances(&server).len()), (3, 0));
}

#[test]
fn other_namespaces_are_named_as_far_as_the_user_may_read_them() {
    let site = Site::start();
    for namespace in ["", "dev", "hidden"] {
        site.manage("POST", &instance_target("G@@a", "127.0.0.2", 80, &format!("{LASTING}&namespaceId={namespace}")));
    }
    let token = site.user("ann", "ann-password", &[(":*:*", "rw"), ("dev:*:*", "rw")]);
    let by_ann = |line: &str| run(&site.server, &format!("{line} --username ann --password ann-password"));
    let all = || site.manage("GET", "/v1/maintenances").json().as_array().unwrap().len();

    let done = by_ann("offline 127.0.0.2").is(1, &["were not changed: dev;"]);
    assert_eq!((&*lines(&done)[1], all()), ("a G 127.0.0.2:80 offline", 1));
    assert!(!by_ann("offline 127.0.0.2 --namespace *").is(0, &["dev/a"]).printed().contains("hidden"));
    assert_eq!(site.manage("GET", "/v1/maintenances").json()[1]["user"], "ann");

    let hidden = "/v1/maintenances?ip=127.0.0.2&namespaceId=hidden";
    for (method, more) in [("POST", ""), ("DELETE", ""), ("POST", "&serviceName=G@@a")] {
        assert_eq!(site.by(&token, method, &format!("{hidden}{more}")).status, 403);
    }
    site.manage("POST", hidden);
    assert_eq!(site.by(&token, "GET", "/v1/maintenances").json().as_array().unwrap().len(), 2);
    assert!(!by_ann("status").is(0, &["dev/G/a"]).out.contains("hidden"));
    by_ann("online 127.0.0.2").is(1, &["were not changed: dev;"]);
    by_ann("online 127.0.0.2 --namespace *").is(0, &[]);
    assert_eq!(all(), 1);
}

#[test]
fn a_maintenance_shows_everywhere_also_without_an_instance() {
    let mut server = Server::configured(&[], &format!("{OPENED}nacre.journal.outage-ms=1000\n"));
    let reason = "<b>disk\u{1b}";
    for ip in ["127.0.0.2", "127.0.0.3"] {
        server.register("G@@a", ip, 80, LASTING);
    }
    server.change("PUT", "/v1/ns/service?serviceName=G@@a&protectThreshold=0&metadata=nacre.min-instances=1");
    run(&server, &format!("offline 127.0.0.2:80 --reason {}", "x".repeat(201))).is(2, &["200 characters"]);
    server.change("POST", &format!("/v1/maintenances?ip=127.0.0.2&port=80&reason={}", encode(reason)));
    server.change("DELETE", &instance_target("G@@a", "127.0.0.2", 80, ""));
    for line in ["status", "services", "services G@@a"] {
        assert!(!run(&server, line).is(0, &["127.0.0.2:80", "<b>disk"]).out.contains('\u{1b}'));
    }
    let metrics = server.fetch("/actuator/prometheus").text();
    assert!(metrics.contains("nacre_maintenances 1") && metrics.contains("address=\"127.0.0.2:80\""), "{metrics}");

    let count = |part: &str| run(&server, "journal --json").out.matches(part).count();
    wait_for_value(PATIENCE, "the entry of the maintenance", 1, || count("drained"));
    // The second process finds the record of the first one.
    for number in 1..=2 {
        server.register("G@@a", "127.0.0.2", 80, LASTING);
        wait_for_value(PATIENCE, "the new process", number, || count("under maintenance"));
    }
    server.change("DELETE", &instance_target("G@@a", "127.0.0.3", 80, ""));
    wait_for_part(PATIENCE, "suspects", || run(&server, "journal --json").out);
    let entries = run(&server, "journal --json").out;
    let incident: Value =
        serde_json::from_str(entries.lines().find(|line| line.contains("suspects")).unwrap()).unwrap();
    assert!(incident["suspects"][0].to_string().contains("maintenance: <b>disk"), "{incident}");

    server.term();
    store(&server, &["export", "backup.jsonl"]).is(0, &[]);
    let backup = server.home().join("backup.jsonl");
    let mut restored = Server::stopped(&[], |_| {});
    store(&restored, &["import", backup.to_str().unwrap()])
        .is(0, &["127.0.0.2:80 of public/G@@a is under maintenance"]);
    restored.restart();
    assert_eq!((maintenances(&restored), offered(&restored, "a")), (vec!["a 80".to_owned()], vec![]));
}

#[test]
fn only_a_maintenance_raises_the_format_level() {
    let server = Server::start(&[]);
    let level = || store(&server, &["inspect", "--json"]).json()["version"].take();
    server.register("G@@a", "127.0.0.2", 80, LASTING);
    run(&server, "offline 127.0.0.2 --wait").is(1, &["last usable instance"]);
    run(&server, "offline 127.0.0.9").is(1, &["no instance"]);
    run(&server, "offline 127.0.0.2 --until-restart").is(0, &[]);
    run(&server, "online 127.0.0.2").is(0, &[]);
    server.change("DELETE", "/v1/maintenances?ip=127.0.0.2");
    assert_eq!(level(), json!(2));
    run(&server, "offline 127.0.0.2").is(0, &[]);
    assert_eq!(level(), json!(6));
}

#[test]
fn a_cluster_keeps_a_maintenance_through_the_loss_of_members() {
    let mut trio = Trio::start("");
    trio.servers[0].register("G@@a", "127.0.0.2", 80, LASTING);
    wait_for_value(PATIENCE, "the instance", 1, || offered(&trio.servers[1], "a").len());
    trio.kill9(&[2]);
    wait_for_part(PATIENCE, "a null", || {
        run(&trio.servers[1], "offline 127.0.0.2");
        maintenances(&trio.servers[1]).concat()
    });
    trio.start_again(&[2]);
    trio.settled();
    trio.servers[2].register("G@@a", "127.0.0.2", 80, LASTING);
    trio.kill9(&[0, 1]);
    assert!(offered(&trio.servers[2], "a").is_empty());
    run(&trio.servers[2], "online 127.0.0.2").is(1, &["can't set 127.0.0.2:80 of public/G/a online"]);
    assert_eq!(trio.servers[2].ask("DELETE", "/v1/maintenances?ip=127.0.0.9").status, 503);

    trio.start_again(&[0, 1]);
    trio.settled();
    run(&trio.servers[0], "online 127.0.0.2").is(0, &[]);
    trio.servers.iter().for_each(|server| wait_for_value(PATIENCE, "the instance", 1, || offered(server, "a").len()));
}

#[test]
#[cfg(unix)]
fn a_member_that_is_cut_off_does_not_vouch_for_an_address() {
    let trio = Trio::start("");
    trio.servers[0].register("G@@a", "127.0.0.2", 80, LASTING);
    trio.servers[1..].iter().for_each(|server| server.signal("STOP"));
    for line in ["online 127.0.0.2", "online 127.0.0.2 --wait --timeout 1s"] {
        run(&trio.servers[0], line).is(1, &["others may keep the address offline"]);
    }
}
