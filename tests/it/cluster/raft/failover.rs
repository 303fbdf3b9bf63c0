//! Measures how long the cluster accepts no writes after its leader was killed.
//!
//! `NACRE_FAILOVER_KILLS` sets the number of kills (default: 3).

use std::time::{Duration, Instant};

use super::{PROPERTIES, leader, quantiles};
use crate::cluster::trio::Trio;
use crate::population::{say, setting};
use crate::requests::{Requests, instance_target};

const KILLS: u64 = 3;
/// With at least this many kills, the 99th percentile must be within the goal. With fewer kills, only the median must
/// be, because other tests keep the machine busy.
const MEASURED: u64 = 20;
const GOAL: Duration = Duration::from_secs(3);
/// The limit for each single kill when there are only a few.
const WORST: Duration = Duration::from_secs(8);

/// Returns the target for a persistent instance that no other number has.
fn persistent(number: u64) -> String {
    instance_target("failover", "10.7.1.1", u16::try_from(number + 1).expect("a port"), "ephemeral=false")
}

#[test]
fn writes_are_soon_accepted_again_after_the_leader_was_killed() {
    let kills = setting("NACRE_FAILOVER_KILLS").unwrap_or(KILLS);
    let mut trio = Trio::start(PROPERTIES);
    let mut times = Vec::new();
    for number in 0..kills {
        let victim = leader(&trio, &[0, 1, 2]);
        trio.servers[victim].change("POST", &persistent(2 * number));
        let survivors: Vec<_> = (0..3).filter(|other| *other != victim).map(|other| trio.addresses()[other]).collect();
        trio.kill9(&[victim]);
        let began = Instant::now();
        let mut refusals = Vec::new();
        // The client tries the nodes one after the other, as real clients do.
        for server in survivors.iter().cycle() {
            match server.try_change("POST", &persistent(2 * number + 1)) {
                Ok(()) => break,
                Err(refusal) => refusals.push(refusal),
            }
            assert!(began.elapsed() < Duration::from_secs(30), "no node accepts a write: {refusals:#?}");
        }
        let took = began.elapsed();
        println!("kill {number}: {took:?}, {} refusals", refusals.len());
        times.push(took);
        trio.start_again(&[victim]);
    }
    let (middle, worst) = quantiles(times);
    say(&format!(
        "raft failover: {kills} kills of the leader; next accepted write after {middle:?} (p50), {worst:?} (p99)"
    ));
    let (usual, limit) = if kills < MEASURED { (middle, WORST) } else { (worst, GOAL) };
    assert!(usual < GOAL && worst < limit, "the next write was accepted after {middle:?} (p50), {worst:?} (p99)");
}
