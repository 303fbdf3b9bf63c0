//! What members answer while they are not current.

use std::net::Ipv4Addr;

use super::cluster::{LOGINS, leader, publish_first};
use super::*;
use crate::cluster::trio::{Trio, states};
use crate::disk_full::SmallDisk;
use crate::server::{free_port, name_members};
use crate::wait::{wait_for_condition, wait_for_value};

const METRICS: &str = "management.endpoints.web.exposure.include=*\n";
const ADMIN: &str = "username=nacos&password=correct-horse";

/// Starts a cluster whose members have small disks.
fn on_small_disks(properties: &str, test: &str) -> Option<([SmallDisk; 3], Trio)> {
    let disk = || SmallDisk::for_test(16, test);
    let disks = [disk()?, disk()?, disk()?];
    let mut trio = Trio::stopped(properties);
    for (server, disk) in trio.servers.iter_mut().zip(&disks) {
        disk.hold_data_of(server);
    }
    Some((disks, trio.started()))
}

/// Fills a disk, and publishes at another member until the member of that disk has fallen behind.
fn leave_behind(disk: &SmallDisk, full: SocketAddr, other: SocketAddr, login: &str) {
    let (target, mut seed) = (format!("/v1/cs/configs?dataId=filler&group=G&{login}"), 0);
    wait_until(PATIENCE, "a member that is behind", || {
        disk.fill();
        seed += 1;
        patient(other).try_post_form(&target, &[("content", &seeded_noise(seed, 100_000))], &[]).unwrap();
        let answer = full.fetch(&target);
        (answer.status == 503).then_some(()).ok_or(answer.status.to_string())
    });
}

/// Returns a token of the administrator that has the right signature, but is too old.
fn expired_token() -> String {
    nacre::internals::auth::Tokens::new(b"This key only signs tokens in one test.", 60).issue("nacos", None, 1).unwrap()
}

#[test]
fn a_member_that_is_behind_denies_nothing() {
    let Some((disks, trio)) = on_small_disks(LOGINS, "the denials of a full member") else { return };
    let [other, _, full] = trio.addresses();
    let log_in = |login: &str| format!("accessToken={}", other.ask("POST", &format!("/v1/auth/login?{login}")).token());
    let admin = log_in(ADMIN);
    let succeed = |server: SocketAddr, method: &str, target: &str| {
        server.wait_for_status(PATIENCE, method, &format!("{target}&{admin}"), 200);
    };
    let ephemeral = "/v1/ns/instance?serviceName=e&ip=127.9.0.1&port=1";
    succeed(full, "POST", &format!("{ephemeral}&metadata=preserved.ip.delete.timeout=900000"));
    leave_behind(&disks[2], full, other, &admin);
    let (persistent, new_user) = ("instance?serviceName=s&ip=127.9.0.1&port=1", "username=new&password=correct-horse");
    succeed(other, "POST", "/v1/ns/service?serviceName=s");
    succeed(other, "POST", &format!("/v1/ns/{persistent}&ephemeral=false"));
    succeed(other, "POST", &format!("/v1/auth/users?{new_user}"));
    succeed(other, "POST", "/v1/auth/roles?username=new&role=r");
    succeed(other, "POST", "/v1/auth/permissions?role=r&resource=*:*:*&action=r");
    let list = "/v1/ns/instance/list?serviceName=e";
    let unavailable = [
        ("POST", format!("/v1/auth/login?{new_user}")),
        ("POST", format!("/v1/auth/login?{ADMIN}")),
        ("GET", format!("{list}&{new_user}")),
        ("GET", format!("{list}&{}", log_in(new_user))),
        ("GET", format!("/v1/ns/{persistent}&{admin}")),
        ("GET", format!("/v2/ns/{persistent}&{admin}")),
        ("GET", format!("/v3/admin/ns/{persistent}&{admin}")),
        ("PUT", format!("/v1/ns/service?serviceName=s&protectThreshold=0.5&{admin}")),
        ("PUT", format!("/v1/auth/users?username=new&newPassword=another-horse&{admin}")),
        ("POST", format!("/v1/auth/roles?username=new&role=another&{admin}")),
    ];
    for (method, target) in unavailable {
        let answer = full.ask(method, &target);
        assert_eq!(answer.status, 503, "{target}: {}", answer.text());
    }
    succeed(full, "GET", ephemeral);
    assert_eq!(full.fetch(&format!("{list}&{ADMIN}")).status, 200);
    assert_eq!(full.fetch(&format!("{ephemeral}&{ADMIN}")).status, 200);
    for login in ["", "accessToken=forged", &format!("accessToken={}", expired_token())] {
        assert_eq!(full.fetch(&format!("{list}&{login}")).status, 403, "{login}");
    }
    let services = full.fetch(&format!("/v1/ns/service/list?pageNo=1&pageSize=9&{admin}"));
    assert_eq!((services.status, services.header("Nacre-Stale")), (200, Some("true")));
}

/// The pulses then carry no position in the Raft log, because the group is no majority of the list.
#[test]
fn a_full_member_serves_no_old_text_while_further_members_are_only_listed() {
    let Some((disks, trio)) = on_small_disks(METRICS, "a full member among listed ones") else { return };
    let (addresses, leader) = (trio.addresses(), leader(&trio));
    let full = (leader + 1) % 3;
    publish_first(addresses[full], "filler", "old");
    let listed = [addresses, [(); 3].map(|()| (Ipv4Addr::LOCALHOST, free_port()).into())].concat();
    trio.servers.iter().for_each(|server| name_members(server, &listed));
    let knows_all = |address: &SocketAddr| states(*address).is_some_and(|all| all.len() == 6);
    wait_for_condition(PATIENCE, "six members", || addresses.iter().all(knows_all));
    leave_behind(&disks[full], addresses[full], addresses[leader], "");
    for _ in 0..10 {
        thread::sleep(Duration::from_millis(200));
        assert_eq!(addresses[full].configuration("filler").status, 503);
    }
}

/// The full member still hears the leader, but the leader has no majority that could confirm it.
#[test]
fn applications_can_start_while_one_follower_is_full_and_the_other_is_down() {
    let Some((disks, mut trio)) = on_small_disks(METRICS, "a full and a dead follower") else { return };
    let (addresses, leader) = (trio.addresses(), leader(&trio));
    let (full, dead) = ((leader + 1) % 3, (leader + 2) % 3);
    publish_first(addresses[full], "a", "1");
    leave_behind(&disks[full], addresses[full], addresses[leader], "");
    trio.kill9(&[dead]);
    wait_for_value(PATIENCE, "the text", "1", || addresses[leader].configuration("a").text());
}

#[test]
fn logins_can_be_switched_on_member_by_member() {
    let mut trio = Trio::start(&[METRICS, &LOGINS.replace("enabled=true", "enabled=false")].concat());
    let follower = (leader(&trio) + 1) % 3;
    trio.kill9(&[follower]);
    let server = &mut trio.servers[follower];
    server.configure(LOGINS);
    server.restart();
    server.change("POST", &format!("/v1/auth/login?{ADMIN}"));
}
