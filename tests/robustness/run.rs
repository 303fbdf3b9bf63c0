//! Plays one schedule: starts the node and its clients, and causes the faults.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::thread;
use std::time::Duration;

use fastrand::Rng;

use crate::history::{Complaint, End, Fault, History, MAX_DOWNTIME_MS, Span};
use crate::machine::Machine;
use crate::schedule::{CALM_MS, RETURN_MS, Schedule};
use crate::server::Server;
use crate::stage::{SERVICE, Stage};
use crate::transports::Http;
use crate::wait::wait_until;
use crate::{readers, writers};

/// A start or a stop that takes longer than this hangs.
const PATIENCE: Duration = Duration::from_secs(20);
/// The first fault waits this many ms, so that the set-up is durable in every mode.
const WARM_UP_MS: u64 = 2_000;

pub(crate) struct Run {
    pub(crate) history: History,
    /// The longest time for which a thread of the test got no processor, in ms.
    pub(crate) longest_stall_ms: u64,
    /// The output of the node.
    pub(crate) log: String,
}

/// The node with its machine.
struct Node {
    server: Server,
    machine: Machine,
    clock_offset_s: i64,
    rng: Rng,
}

fn properties(schedule: &Schedule) -> String {
    let durability = format!("{:?}", schedule.durability).to_lowercase();
    let compaction =
        if schedule.compacts { "nacre.store.compact-min-bytes=4096\nnacre.store.compact-factor=2" } else { "" };
    format!(
        "nacre.store.durability={durability}\nnacre.restore.max-downtime-ms={MAX_DOWNTIME_MS}\n\
         nacre.grpc.return-ms={RETURN_MS}\n{compaction}\n"
    )
}

pub(crate) fn play(schedule: &Schedule) -> Run {
    let machine = Machine::new().expect("a machine");
    let mut server = Server::prepared(&[], &properties(schedule));
    machine.host(&mut server);
    let stage = &Stage::new(schedule, server.address(), server.enable_grpc());
    let mut node = Node { server, machine, clock_offset_s: 0, rng: Rng::with_seed(schedule.seed) };
    node.suffer(stage, Fault::Start);
    // Without one healthy instance, the protect threshold would show all others as healthy.
    let anchor = [
        ("serviceName", format!("G@@{SERVICE}")),
        ("ip", "127.0.0.1".into()),
        ("port", stage.http.port().to_string()),
        ("ephemeral", "false".into()),
    ];
    Http::of_operator(stage).call("POST", "/ns/instance", &anchor).expect("a first instance");
    let longest_stall_ms = thread::scope(|scope| {
        for subject in 0..schedule.roles.len() {
            scope.spawn(move || writers::own(stage, subject));
        }
        for reader in readers::READERS {
            scope.spawn(move || readers::repeat(stage, reader));
        }
        scope.spawn(|| writers::operate(stage));
        let stalls = scope.spawn(|| longest_stall_ms(stage));
        // The harness panics if the node doesn't start or stop. The other threads have to end then too.
        if let Err(panic) = catch_unwind(AssertUnwindSafe(|| node.follow(stage))) {
            stage.complain(stage.now_ms(), Complaint::Broken(panic.downcast_ref().cloned().unwrap_or_default()));
            stage.begin_calm(0);
        }
        node.server.kill9();
        stalls.join().expect("a time")
    });
    let history = stage.history.lock().clone();
    Run { history, longest_stall_ms, log: node.server.whole_log() }
}

fn longest_stall_ms(stage: &Stage<'_>) -> u64 {
    let mut longest_ms = 0;
    let mut last_ms = stage.now_ms();
    while stage.wait(50) {
        let now_ms = stage.now_ms();
        longest_ms = longest_ms.max(now_ms - last_ms);
        last_ms = now_ms;
    }
    longest_ms
}

impl Node {
    fn follow(&mut self, stage: &Stage<'_>) {
        stage.wait(WARM_UP_MS);
        for (wait_ms, fault) in &stage.schedule.faults {
            stage.wait(*wait_ms);
            self.suffer(stage, *fault);
        }
        stage.begin_calm(CALM_MS);
        stage.wait(CALM_MS);
    }

    fn suffer(&mut self, stage: &Stage<'_>, fault: Fault) {
        assert_eq!(self.server.ended(), None, "the node has ended by itself");
        let from = stage.now_ms();
        match fault {
            Fault::Start => {
                self.server.spawn();
                // On a full disk, the node serves without being ready.
                wait_until(PATIENCE, "the first list", || {
                    readers::list_by_http(stage, &mut Http::of_library(stage)).map_err(|why| format!("{why:?}"))
                });
            }
            Fault::FailedStart(ms) => {
                self.server.spawn();
                stage.wait(ms);
                stage.history.lock().faults.push((Span::new(from, stage.now_ms()), fault));
                return self.suffer(stage, Fault::End(End::Kill));
            }
            Fault::End(End::Stop) => {
                // Like systemd, this also wakes a node that is paused.
                self.server.signal("TERM");
                self.server.signal("CONT");
                self.server.wait_end(PATIENCE);
            }
            Fault::End(End::BrokenStop(ms)) => {
                self.server.signal("TERM");
                stage.wait(ms);
                self.server.kill9();
            }
            Fault::End(End::Kill) => self.server.kill9(),
            Fault::End(End::PowerCut) => {
                self.server.kill9();
                self.machine.write_back_some(self.rng.u64(..));
                self.machine.cut_power();
            }
            Fault::Pause => self.server.signal("STOP"),
            Fault::Resume => self.server.signal("CONT"),
            Fault::FillDisk => self.machine.fill_disk(stage.schedule.left_kib),
            Fault::FreeDisk => self.machine.free_disk(),
            Fault::FreshShm => self.machine.renew_shm(),
            Fault::Clock(step_s) => {
                self.clock_offset_s += step_s;
                self.machine.set_clock(self.clock_offset_s);
            }
        }
        stage.history.lock().faults.push((Span::new(from, stage.now_ms()), fault));
        if fault == Fault::Start {
            self.server.assert_undamaged();
        }
    }
}
