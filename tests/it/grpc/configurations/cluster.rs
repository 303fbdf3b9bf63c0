//! Configurations in a cluster of three nodes.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

use super::*;
use crate::cluster::trio::Trio;
use crate::disk_full::SmallDisk;
use crate::grpc::cluster::Cluster;
use crate::wait::{wait_for_ok, wait_for_part, wait_for_value};

/// The properties of a cluster with logins.
pub(super) const LOGINS: &str = "nacos.core.auth.enabled=true
nacre.auth.admin.password=correct-horse
nacos.core.auth.default.token.secret.key=VGhpcyBrZXkgb25seSBzaWducyB0b2tlbnMgaW4gb25lIHRlc3Qu
nacos.core.auth.server.identity.key=test
nacos.core.auth.server.identity.value=members-of-one-test
";

/// Publishes as soon as the members have told each other their format levels.
pub(super) fn publish_first(server: SocketAddr, name: &str, text: &str) {
    wait_until(PATIENCE, "the first publication", || {
        let answer = patient(server).try_publish(name, text, &[]).map_err(|error| error.to_string())?.text();
        if answer == "true" { Ok(()) } else { Err(answer) }
    });
}

pub(super) fn leader(trio: &Trio) -> usize {
    let leads = |server: SocketAddr| server.fetch("/actuator/prometheus").text().contains("\nnacre_raft_is_leader 1\n");
    wait_for_ok(PATIENCE, "a leader", || trio.addresses().into_iter().position(leads).ok_or_else(String::new))
}

/// The counter is a text with one line for each increase, so it shows which of them were lost or applied twice.
#[test]
fn eight_writers_lose_no_increase_while_leaders_are_killed() {
    let mut trio = Trio::start("management.endpoints.web.exposure.include=*\n");
    let addresses = trio.addresses();
    publish_first(addresses[0], "counter", "start\n");
    let (is_over, count) = (AtomicBool::new(false), AtomicUsize::new(0));
    let write = |writer: usize| {
        let mut acknowledged = Vec::new();
        for attempt in (0..100_000).take_while(|_| !is_over.load(Ordering::Relaxed)) {
            let (server, line) = (addresses[(writer + attempt) % 3], format!("{writer}-{attempt}"));
            let before = server.exchange("GET", &format!("{CONFIGS}?dataId=counter&group=G"), &[], None);
            assert!(!before.as_ref().is_ok_and(|answer| answer.status == 404), "a wrong \"not found\"");
            let text = before.ok().filter(|answer| answer.status == 200).map(|answer| answer.text());
            let publish = |text: String| {
                patient(server).try_publish("counter", &format!("{text}{line}\n"), &[("casMd5", &md5(&text))])
            };
            if text.map(publish).is_some_and(|answer| answer.is_ok_and(|answer| answer.text() == "true")) {
                acknowledged.push(line);
                count.fetch_add(1, Ordering::Relaxed);
            }
            thread::sleep(Duration::from_millis(5));
        }
        acknowledged
    };
    let go_on = || {
        let goal = count.load(Ordering::Relaxed) + 15;
        wait_for_count(2 * PATIENCE, "increases", goal, || count.load(Ordering::Relaxed));
    };
    let acknowledged: Vec<String> = thread::scope(|scope| {
        let writers: Vec<_> = (0..8).map(|writer| scope.spawn(move || write(writer))).collect();
        let killing = scope.spawn(|| {
            for _ in 0..3 {
                go_on();
                let leader = leader(&trio);
                trio.kill9(&[leader]);
                go_on();
                trio.start_again(&[leader]);
            }
        });
        let killed = killing.join();
        is_over.store(true, Ordering::Relaxed);
        killed.unwrap();
        writers.into_iter().flat_map(|writer| writer.join().unwrap()).collect()
    });
    for address in addresses {
        wait_until(PATIENCE, "all increases", || {
            let text = address.configuration("counter").text();
            let lines: BTreeSet<&str> = text.lines().collect();
            assert_eq!(lines.len(), text.lines().count(), "an increase was applied twice");
            let lost = acknowledged.iter().find(|line| !lines.contains(line.as_str()));
            lost.map_or(Ok(()), |line| Err(format!("{line} is lost")))
        });
    }
}

#[tokio::test]
async fn no_member_says_not_found_unless_it_is_sure() {
    let mut cluster = Cluster::start();
    let (addresses, large) = (cluster.trio.addresses(), seeded_noise(1, 400_000));
    addresses[2].wait_for_status(PATIENCE, "GET", "/v1/cs/configs?group=G&dataId=a", 404);
    let mut client = Client::connect_lively(cluster.port(2)).await;
    client.succeed("ConfigBatchListenRequest", listening("", "a", "")).await;
    publish_first(addresses[0], "a", &large);
    assert_eq!(notified(&mut client).await, ["", "a"]);
    let listeners = addresses[0].fetch("/v1/cs/listener?ip=127.0.0.1").json();
    assert_eq!(listeners["lisentersGroupkeyStatus"], json!({"a+G": ""}));
    for number in 0..6 {
        patient(addresses[number % 3]).publish(&number.to_string(), "new");
        assert_ne!(addresses[(number + 1) % 3].configuration(&number.to_string()).status, 404);
    }

    let trio = &mut cluster.trio;
    let wait_for_text = |number: usize| {
        wait_until(2 * PATIENCE, "the text", || {
            let answer = addresses[number].exchange("GET", &format!("{CONFIGS}?dataId=a&group=G"), &[], None);
            let answer = answer.map_err(|error| error.to_string())?;
            assert_ne!(answer.status, 404);
            assert_ne!(compare(addresses[number], "a", &md5(&large)).text(), "a%02G%01\n");
            if answer.text() == large { Ok(()) } else { Err(answer.status.to_string()) }
        })
    };
    trio.kill9(&[0, 1, 2]);
    trio.servers[0].spawn();
    wait_for_text(0);
    assert_eq!(addresses[0].configuration("never").status, 503, "without a majority, a missing key may exist");

    // One member has lost its rows, and the other one is still down.
    destroy_rows(&trio.servers[1].home());
    trio.servers[1].spawn();
    wait_for_text(1);
    publish_first(addresses[1], "b", "1");
    fs::remove_dir_all(trio.servers[2].home().join("data")).unwrap();
    trio.servers[2].spawn();
    wait_for_text(2);
    for address in addresses {
        address.wait_for_status(PATIENCE, "GET", "/v1/cs/configs?group=G&dataId=never", 404);
    }
}

#[test]
fn a_member_that_has_missed_a_rollback_causes_no_event() {
    let mut trio = Trio::start("");
    let addresses = trio.addresses();
    publish_first(addresses[0], "a", "good");
    patient(addresses[0]).publish("a", "bad");
    trio.kill9(&[0]);
    publish_first(addresses[1], "a", "good");
    trio.kill9(&[1, 2]);
    trio.servers[0].restart_without_peers();
    addresses[0].wait_for_status(PATIENCE, "GET", "/v1/cs/configs?group=G&dataId=a", 200);
    assert_eq!(compare(addresses[0], "a", &md5("good")).status, 503);
}

/// The member has followed the group up to the bad text, and has seen the good one before.
#[tokio::test]
async fn a_member_without_a_majority_marks_its_answers_and_leads_nobody_back() {
    let mut cluster = Cluster::start();
    let address = cluster.trio.addresses()[0];
    publish_first(address, "a", "good");
    patient(address).publish("a", "bad");
    assert_eq!(address.configuration("a").header("Nacre-Stale"), None);
    cluster.trio.kill9(&[1, 2]);
    wait_until(PATIENCE, "a stale text", || {
        let answer = address.configuration("a");
        assert!(answer.status == 503 || answer.header("Nacre-Stale") == Some("true"), "{}", answer.text());
        (answer.text() == "bad").then_some(()).ok_or_else(|| answer.text())
    });
    for (held, status) in [(md5("good"), 503), (String::new(), 503), (md5("bad"), 200)] {
        assert_eq!(compare(address, "a", &held).status, status, "{held}");
    }
    assert_eq!(address.fetch("/v1/console/namespaces").header("Nacre-Stale"), Some("true"));
    assert!(address.fetch("/v1/cs/configs?dataId=a").text().contains("'group'"));
    for missing in [
        "/v1/ns/service?serviceName=a",
        "/v1/cs/configs?dataId=a&group=G&beta=true",
        "/v1/console/namespaces?checkNamespaceIdExist=true&customNamespaceId=n",
        "/v3/admin/core/namespace/check?namespaceId=n",
    ] {
        assert_eq!(address.fetch(missing).status, 503, "{missing}");
    }
    let mut client = Client::connect_lively(cluster.port(0)).await;
    assert_eq!(client.succeed("ConfigQueryRequest", key("a")).await["content"], "bad");
    client.fail("ConfigBatchListenRequest", listening("", "a", &md5("good"))).await;
    client.fail("ConfigQueryRequest", key("a")).await;

    // Another member has told this client of a change, and has failed before the client could read the text.
    let mut moved = Client::connect_lively(cluster.port(0)).await;
    moved.add_header("notify", "true");
    moved.fail("ConfigQueryRequest", key("a")).await;
}

#[test]
fn a_member_with_a_full_disk_serves_no_old_text() {
    let Some(disk) = SmallDisk::for_test(16, "the texts of a full member") else { return };
    let mut trio = Trio::stopped("");
    disk.hold_data_of(&mut trio.servers[2]);
    let trio = trio.started();
    let [other, _, full] = trio.addresses();
    publish_first(other, "a", "old");
    disk.fill();
    for seed in 0..3 {
        publish_first(other, "filler", &seeded_noise(seed, 100_000));
    }
    publish_first(other, "a", "new");
    for _ in 0..2 {
        let (text, changes) = (full.configuration("a"), compare(full, "a", &md5("old")));
        assert!(text.status == 503 && changes.status == 503, "{} {}", text.text(), changes.text());
    }
    disk.empty();
    wait_for_value(PATIENCE, "the new text", "new", || full.configuration("a").text());
}

#[test]
fn the_next_request_sees_the_last_one_on_any_member() {
    let servers = Trio::start(LOGINS).servers;
    let mut members = servers.iter().map(|server| server.address()).cycle();
    let mut next = |method: &str, target: String| members.next().unwrap().change(method, &target);
    let token = next("POST", "/v1/auth/login?username=nacos&password=correct-horse".into()).token();
    for round in 0..10 {
        next("POST", format!("/v1/console/namespaces?customNamespaceId=n{round}&namespaceName=n&accessToken={token}"));
        let namespaces = next("GET", format!("/v1/console/namespaces?accessToken={token}")).text();
        assert!(namespaces.contains(&format!("\"n{round}\"")));
        next("POST", format!("/v1/ns/service?serviceName=s{round}&accessToken={token}"));
        next("GET", format!("/v1/ns/service?serviceName=s{round}&accessToken={token}"));
        next("POST", format!("/v1/auth/users?username=u{round}&password=correct-horse&accessToken={token}"));
        let own = next("POST", format!("/v1/auth/login?username=u{round}&password=correct-horse")).token();
        next("POST", format!("/v1/auth/roles?username=u{round}&role=r{round}&accessToken={token}"));
        next("POST", format!("/v1/auth/permissions?role=r{round}&resource=n{round}:*:*&action=r&accessToken={token}"));
        next("GET", format!("/v1/ns/instance/list?serviceName=s&namespaceId=n{round}&accessToken={own}"));
    }
}

#[test]
fn the_level_of_a_member_counts_while_it_is_down() {
    let mut trio = Trio::start("");
    for server in &trio.servers {
        let levels = || fs::read_to_string(server.home().join("data/member-levels.json")).unwrap_or_default();
        // A comma shows that the levels of both peers are on the disk.
        wait_for_part(PATIENCE, ",", levels);
    }
    trio.kill9(&[0, 1, 2]);
    trio.servers[..2].iter_mut().for_each(|server| server.spawn());
    trio.servers[0].wait_ready().unwrap();
    publish_first(trio.addresses()[0], "a", "1");
}
