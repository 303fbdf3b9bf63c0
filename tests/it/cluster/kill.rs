//! Kills one, two or all three nodes with `kill -9` and starts them again, for several rounds. Meanwhile, clients send
//! beats, and writers change ephemeral and persistent data.
//!
//! No living instance may ever be missing from a list, no client may have to register again, and every node must have
//! all acknowledged changes at the end.
//!
//! `NACRE_KILL_ROUNDS` sets the number of rounds (default: 4), and `NACRE_KILL_SEED` repeats an earlier run.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use fastrand::Rng;

use super::churn::{self, Churner};
use super::clients::{self, population};
use super::raft::history::{Fate, History};
use super::raft::writer::{Kills, Writer, everything};
use super::raft::{PROPERTIES, leader_of};
use super::trio::Trio;
use super::watch::{self, Ledger};
use crate::population::{say, setting};
use crate::wait::wait_for_ok;

/// One round for each way to choose the killed nodes.
const ROUNDS: u64 = 4;
const CHURNERS: u64 = 3;
const CHURN_PAUSE: Duration = Duration::from_millis(15);
const WRITERS: u64 = 3;
/// The shortest and the longest time that writers write before the kill, in milliseconds.
const LOAD_MS: (u64, u64) = (100, 1_000);
/// The shortest and the longest time that the killed nodes are away, in milliseconds. Peers notice after about 2 s that
/// a node is gone.
const AWAY_MS: (u64, u64) = (0, 3_000);
/// The shortest and the longest time that writers continue after the nodes are back, in milliseconds.
const BACK_MS: (u64, u64) = (0, 500);
/// All nodes must have the same data within this time.
const SAME: Duration = Duration::from_secs(15);
/// The last write of a round must succeed within this time. A write may wait for a leader for up to 5 s.
const FINISH_LIMIT: Duration = Duration::from_secs(15);

/// Chooses the nodes that are killed in this round.
fn victims(round: u64, trio: &Trio, rng: &mut Rng) -> Vec<usize> {
    let any = rng.usize(..3);
    match round % 4 {
        0 => vec![any],
        1 => (0..3).filter(|number| *number != any).collect(),
        2 => vec![0, 1, 2],
        _ => {
            let addresses = trio.addresses();
            let leader = leader_of(addresses[any]);
            vec![addresses.iter().position(|address| Some(*address) == leader).unwrap_or(any)]
        }
    }
}

fn pause(rng: &mut Rng, (from, to): (u64, u64)) {
    thread::sleep(Duration::from_millis(rng.u64(from..to)));
}

/// Kills the `victims` and starts them again while `writers` write. Returns all writes of this round.
fn kill(trio: &mut Trio, victims: &[usize], rng: &mut Rng, writers: &mut [Writer<'_>], kills: &Kills) -> History {
    let stop = AtomicBool::new(false);
    thread::scope(|scope| {
        for writer in writers.iter_mut() {
            let stop = &stop;
            scope.spawn(move || {
                while !stop.load(Ordering::Relaxed) {
                    writer.write();
                }
                writer.finish(FINISH_LIMIT);
            });
        }
        pause(rng, LOAD_MS);
        for number in victims {
            kills[*number].fetch_add(1, Ordering::SeqCst);
        }
        trio.kill9(victims);
        pause(rng, AWAY_MS);
        trio.restart(victims);
        pause(rng, BACK_MS);
        stop.store(true, Ordering::Relaxed);
    });
    let mut history = History::default();
    for writer in writers {
        let (more, faults) = writer.take();
        assert!(faults.is_empty(), "{faults:#?}");
        history.join(more);
    }
    history
}

/// Waits until all nodes have the same data, and checks that these can be the result of the writes in `history`.
fn check_agreed(trio: &Trio, history: &mut History) {
    let seen = wait_for_ok(SAME, "all nodes have the same data", || {
        let all = trio.addresses().map(|address| everything(address, WRITERS));
        let [Some(first), Some(second), Some(third)] = all else { return Err("a node does not answer".to_owned()) };
        if first == second && second == third { Ok(first) } else { Err(format!("{:#?}", [first, second, third])) }
    });
    let faults = history.settle(&seen);
    assert!(faults.is_empty(), "{}", faults.join("\n"));
}

fn conclude(ledgers: &[Ledger], kills: &Kills) {
    for (number, (ledger, kills)) in ledgers.iter().zip(kills).enumerate() {
        let kills = kills.load(Ordering::SeqCst);
        say(&format!("  node {number}: killed {kills} times, {} lists, {} missing", ledger.answers, ledger.missing));
        assert!(ledger.returns >= kills, "node {number} came back {} times", ledger.returns);
        assert!(ledger.is_clean(), "node {number}: {ledger:#?}");
    }
}

#[test]
fn kills_lose_neither_living_instances_nor_acknowledged_writes() {
    let rounds = setting("NACRE_KILL_ROUNDS").unwrap_or(ROUNDS);
    let seed = setting("NACRE_KILL_SEED").unwrap_or_else(|| fastrand::u64(..1 << 40));
    say(&format!("cluster kill test: {rounds} rounds, NACRE_KILL_SEED={seed}"));
    let (began, mut rng) = (Instant::now(), Rng::with_seed(seed));
    let mut trio = Trio::start(PROPERTIES);
    let addresses = trio.addresses();
    let instances = population(2, 6);
    let wanted = watch::wanted(&instances);
    let mut clients = clients::start(addresses, &instances);
    watch::wait_complete(&addresses, &wanted, SAME);
    let watching = watch::start(&addresses, &wanted);

    let kills: Kills = [const { AtomicU64::new(0) }; 3];
    let mut writers: Vec<Writer<'_>> = (0..WRITERS).map(|id| Writer::new(id, addresses, seed, &kills)).collect();
    let mut churners: Vec<Churner> = churn::start(&addresses, CHURNERS, CHURN_PAUSE, seed).stop();
    let (mut history, mut agreed) = (History::default(), 0);
    for round in 0..rounds {
        let victims = victims(round, &trio, &mut rng);
        let churn = churn::resume(churners, CHURN_PAUSE);
        let more = kill(&mut trio, &victims, &mut rng, &mut writers, &kills);
        churners = churn.stop();
        let done = more.count(Fate::Done);
        history.join(more);
        check_agreed(&trio, &mut history);
        let (_, _, took) = churn::compare(&churners, &addresses, SAME);
        println!("round {round}: killed {victims:?}; {done} agreed writes; the same everywhere after {took:?}");
        agreed += done;
    }
    let (writes, acknowledged, _) = churn::compare(&churners, &addresses, SAME);
    let ledgers = watching.stop();
    clients.stop();
    say(&format!(
        "cluster kill test: {rounds} rounds in {:?}; {}; acknowledged: {acknowledged} of {writes} ephemeral writes, {agreed} \
         writes that all agree on",
        began.elapsed(),
        clients.counts.text()
    ));
    conclude(&ledgers, &kills);
    let notes = clients.counts.notes.lock().expect("no client panics with the lock");
    assert_eq!(clients.counts.again(), 0, "clients had to register again: {notes:#?}");
    let enough = 5 * rounds;
    assert!(acknowledged > enough && agreed as u64 > enough, "{acknowledged} and {agreed} writes were acknowledged");
}
