//! A node that is cut off from its peers must quickly refuse writes to persistent data, but accept all ephemeral
//! instances.

use std::net::SocketAddr;
use std::time::{Duration, Instant};

use super::{PROPERTIES, leader};
use crate::client::Answer;
use crate::cluster::lan::{self, Lan, tell, ways_of};
use crate::requests::Requests;
use crate::wait::{require, wait_until};

/// The refusal must come within this time. The node waits for a leader for 5 s.
const REFUSED: Duration = Duration::from_secs(7);
const RECOVERY_LIMIT: Duration = Duration::from_secs(15);
const NO_LEADER: &str = "caused: com.alibaba.nacos.consistency.exception.ConsistencyException: Could not find leader : \
                         naming_persistent_service (persistent data can only be changed while a majority of the members \
                         is running);";
/// The answer to a write that was in progress when the peers were lost. Nobody knows whether it took effect.
const UNKNOWN: &str = "caused: com.alibaba.nacos.consistency.exception.ConsistencyException: operation failure (no \
                       majority of the members has confirmed the change in time, but it may still take effect);";
const PERSISTENT: &str = "agreed";
const EPHEMERAL: &str = "spread";

fn timed_registration(server: SocketAddr, service: &str, ip: &str, ephemeral: bool) -> (Answer, Duration) {
    let (ephemeral, began) = (ephemeral.to_string(), Instant::now());
    let long = r#"{"preserved.heart.beat.timeout":"600000","preserved.ip.delete.timeout":"600000"}"#;
    let pairs = [("serviceName", service), ("ip", ip), ("port", "80"), ("ephemeral", &*ephemeral), ("metadata", long)];
    (server.call("POST", "/v1/ns/instance", &pairs), began.elapsed())
}

/// Cuts the node `alone` off, writes on both sides, and connects it again. The number `round` makes the addresses
/// unique. The expected instances are added to `agreed` and `spread`.
fn cut_off(lan: &Lan, alone: usize, round: usize, agreed: &mut Vec<String>, spread: &mut Vec<String>) {
    let addresses = lan.trio.addresses();
    let others: Vec<usize> = (0..3).filter(|other| *other != alone).collect();
    lan.cut(&ways_of(alone));
    let mut outcomes = Vec::new();
    let mut refused = 0;
    for number in 0..3 {
        let ip = format!("10.6.{round}.{number}");
        let (answer, took) = timed_registration(addresses[alone], PERSISTENT, &ip, false);
        let text = answer.text();
        assert!(took < REFUSED, "after {took:?}: {text}");
        assert!(answer.status == 500 && (text == NO_LEADER || text == UNKNOWN), "{} {text}", answer.status);
        // A write with an unknown result may or may not have taken effect.
        if text == NO_LEADER {
            refused += 1;
            assert!(!addresses[alone].listed(PERSISTENT).unwrap().contains(&ip), "{ip} was refused but is listed");
        }
        outcomes.push(took);
        let ip = format!("10.6.{round}.{}", 100 + number);
        let (answer, took) = timed_registration(addresses[alone], EPHEMERAL, &ip, true);
        assert_eq!((answer.status, answer.text().as_str()), (200, "ok"), "ephemeral, after {took:?}");
        assert!(addresses[alone].listed(EPHEMERAL).unwrap().contains(&ip), "{ip} was accepted but is not listed");
        outcomes.push(took);
        spread.push(ip);
    }
    assert!(refused > 0, "no write was refused because of a missing leader");
    leader(&lan.trio, &others);
    for (number, other) in others.iter().enumerate() {
        let ip = format!("10.6.{round}.{}", 200 + number);
        let (answer, took) = timed_registration(addresses[*other], PERSISTENT, &ip, false);
        assert_eq!((answer.status, answer.text().as_str()), (200, "ok"), "through the majority, after {took:?}");
        agreed.push(ip);
    }
    tell(&format!("raft: server {alone} is cut off: persistent, ephemeral writes there in turn took {outcomes:?}"));
    lan.reconnect(&ways_of(alone));
}

fn all_agree(lan: &Lan, agreed: &[String], spread: &[String]) -> Duration {
    wait_until(RECOVERY_LIMIT, "all agree", || {
        let persistent = lan.trio.addresses().map(|address| address.listed(PERSISTENT).unwrap());
        let ephemeral = lan.trio.addresses().map(|address| address.listed(EPHEMERAL).unwrap());
        let same = |lists: &[Vec<String>; 3]| lists[0] == lists[1] && lists[1] == lists[2];
        let complete = agreed.iter().all(|ip| persistent[0].contains(ip)) && ephemeral[0].len() == spread.len();
        let seen = format!("{persistent:?}, {ephemeral:?}, expected {agreed:?}, {spread:?}");
        require(same(&persistent) && same(&ephemeral) && complete, seen)
    })
}

#[test]
fn an_isolated_node_refuses_persistent_writes_and_accepts_ephemeral_ones() {
    if lan::scene().is_none() {
        let own = "cluster::raft::minority::an_isolated_node_refuses_persistent_writes_and_accepts_ephemeral_ones";
        return lan::run(own, &["minority"]);
    }
    let lan = Lan::start(PROPERTIES);
    let first = leader(&lan.trio, &[0, 1, 2]);
    let (mut agreed, mut spread) = (vec!["10.6.9.9".to_owned()], Vec::new());
    let (answer, _) = timed_registration(lan.trio.addresses()[first], PERSISTENT, "10.6.9.9", false);
    assert_eq!(answer.text(), "ok");
    // First the leader is cut off, and then another node.
    cut_off(&lan, first, 0, &mut agreed, &mut spread);
    let took = all_agree(&lan, &agreed, &spread);
    lan.trio.settled();
    let second = (leader(&lan.trio, &[0, 1, 2]) + 1) % 3;
    cut_off(&lan, second, 1, &mut agreed, &mut spread);
    let again = all_agree(&lan, &agreed, &spread);
    tell(&format!("raft: all agree {took:?} and {again:?} after healing"));
}
