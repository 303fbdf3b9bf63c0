//! Mixes faults at random in a cluster of three processes that serves HTTP and gRPC clients.
//!
//! A *round* starts a new cluster and plays a few *episodes*, which its seed determines. In an episode, faults overlap
//! while the clients make changes. Then the faults and the changes end, and the cluster has to settle. Four things are
//! checked:
//!
//! 1. No acknowledged change is lost.
//! 2. No member that says it is ready has a wrong list for more than 30 s while a fit majority exists.
//! 3. All members, subscribers and listeners agree within 15 s after the faults have ended.
//! 4. The writes of configurations and the reads without `Nacre-Stale` are linearizable, and no listener goes back.
//!
//! By default, one short round has each kind of fault once. It shares the machine with other tests, so it allows
//! [`PATIENCE`] instead of both times. With `NACRE_CHAOS_SECONDS`, long rounds with the exact limits begin until that
//! time is over, also after a finding. `NACRE_CHAOS_SEED` is the seed of the first round, and `NACRE_CHAOS_PROGRAM` names
//! another program than that of this build.

mod faults;
mod grpc;
mod history;
mod http;
mod record;
mod texts;

use std::panic::catch_unwind;
use std::thread;
use std::time::{Duration, Instant};

use fastrand::Rng;

use self::faults::{Episode, Machines};
use self::history::Kind;
use self::record::{Record, record};
use super::lan;
use crate::abilities::skip;
use crate::population::{say, setting};

const TEST: &str = "cluster::chaos::mixed_faults_lose_nothing_and_leave_no_wrong_list";
const MAX_WRONG: Duration = Duration::from_secs(30);
const MAX_SETTLING: Duration = Duration::from_secs(15);
/// A change that is still missing after this time without faults counts as lost.
const PATIENCE: Duration = Duration::from_secs(60);
/// The clients give up a request after this time, as the Java client does.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(3);
/// The time between two beats or health checks of a client.
const BEAT: Duration = Duration::from_secs(5);
/// A report shows at most this many warnings of each member, besides the end of its log.
const MAX_WARNINGS: usize = 30;

#[test]
fn mixed_faults_lose_nothing_and_leave_no_wrong_list() {
    let duration = setting("NACRE_CHAOS_SECONDS").map(Duration::from_secs);
    if let Some(seed) = lan::scene() {
        return round(seed.parse().expect("a seed"), duration.is_some());
    }
    if let Err(why) = faults::check_tools() {
        return skip(TEST, &why);
    }
    let (began, mut failed) = (Instant::now(), Vec::new());
    for seed in setting("NACRE_CHAOS_SEED").unwrap_or(1).. {
        if catch_unwind(|| lan::run(TEST, &[&seed.to_string()])).is_err() {
            failed.push(seed);
        }
        if began.elapsed() >= duration.unwrap_or_default() {
            break;
        }
    }
    assert!(failed.is_empty(), "the rounds with these seeds have findings: {failed:?}");
}

/// Plays one round. It has a process of its own, whose end also ends the threads of the clients.
fn round(seed: u64, is_long: bool) {
    let mut rng = Rng::with_seed(seed);
    let episodes = if is_long { Episode::long_round(&mut rng) } else { Episode::short_round(&mut rng) };
    let (max_wrong, max_settling) = if is_long { (MAX_WRONG, MAX_SETTLING) } else { (PATIENCE, PATIENCE) };
    let mut machines = Machines::start();
    let members = machines.lan.trio.addresses();
    let mut clients = http::start(members, max_wrong, &mut rng);
    clients.extend(grpc::start(members, &mut rng));
    clients.extend(texts::start(members, &mut rng));
    for episode in &episodes {
        machines.play(episode);
        let took = settle(if episode.faults().is_empty() { PATIENCE } else { max_settling });
        say(&format!("chaos test: seed {seed}: {:?}, agreed after {took:.1?}", episode.faults()));
        if took.is_none() {
            break;
        }
    }
    assert!(!clients.iter().any(thread::JoinHandle::is_finished), "seed {seed}: a client has panicked");
    for server in &machines.lan.trio.servers {
        if is_long && server.whole_log().contains("panicked at") {
            record().find("a member has panicked", &[server.address().to_string()]);
        }
    }
    let texts = record().texts.clone();
    texts.check().iter().for_each(|(finding, operations)| record().find(finding, operations));
    let (counts, stale_reads) = (texts.counts(), texts.stale_reads);
    say(&format!("chaos test: seed {seed}: configurations: {counts:?}, and {stale_reads} stale reads"));
    if ![Kind::Write, Kind::Read, Kind::Taken].iter().all(|kind| counts.contains_key(kind)) {
        record().find("the clients of configurations have done too little", &[]);
    }
    let report = record().report();
    if let Some(report) = report {
        for (number, server) in machines.lan.trio.servers.iter().enumerate() {
            say(&format!("--- seed {seed}: warnings of member {number} at {} ---", server.address()));
            let log = server.whole_log();
            let is_warning = |line: &&str| ["WARN", "ERROR", "panicked"].iter().any(|word| line.contains(word));
            log.lines().filter(is_warning).take(MAX_WARNINGS).for_each(say);
        }
        panic!("the round with seed {seed} has findings:\n{report}");
    }
    let acknowledged = record().acknowledged;
    say(&format!("chaos test: seed {seed}: no finding in {acknowledged} acknowledged changes"));
}

/// Waits until all agree and are ready. Returns how long the agreement took, or `None` if the cluster stays broken.
fn settle(limit: Duration) -> Option<Duration> {
    let began = Instant::now();
    let holds = |limit: Duration, finding: &str, problems: fn(&Record) -> Vec<String>| loop {
        let problems = problems(&record());
        if problems.is_empty() {
            return true;
        }
        if began.elapsed() > limit {
            record().find(&format!("{finding} {limit:?} after the faults"), &problems);
            return false;
        }
        thread::sleep(Duration::from_millis(250));
    };
    if !holds(limit, "no agreement", Record::disagreements) && !holds(PATIENCE, "no agreement", Record::disagreements) {
        holds(PATIENCE, "acknowledged changes are lost", Record::losses);
        return None;
    }
    let took = began.elapsed();
    holds(PATIENCE, "not at rest", Record::unrest).then_some(took)
}
