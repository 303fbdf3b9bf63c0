//! The storage of simulated nodes: a fake disk with a fake committer, and the real committer for tests on real files.
//!
//! Real files work in virtual time too, because tokio doesn't advance its clock while a blocking task runs. The Raft log
//! does all its work in such tasks. The committer has a thread of its own, so [`Committer`] stops the clock for it. A slow
//! disk therefore causes no timeout and no election.

use std::future::ready;

use super::*;
use crate::commit::direct::{carry_out, carry_out_agreed};
use crate::consensus::log::{ID, json};
use crate::consensus::state_machine::Applying;
use crate::model::Row;
use crate::model::fact::Stamp;
use crate::model::settings::{Setting, SettingKey};

/// The data of a node that survive when it is killed.
pub(super) struct Disk {
    pub(super) raft_log: Option<RaftLog>,
    pub(super) registry: Arc<Registry>,
}

impl Disk {
    pub(super) fn new(id: Id) -> Self {
        let mut raft_log = RaftLog::open(Path::new(""), Durability::Off, 0).unwrap();
        let records = vec![(ID, json(&id).unwrap())];
        raft_log.write(crate::store::raft_log::RaftLogUpdate { records, ..Default::default() }).unwrap();
        Self { raft_log: Some(raft_log), registry: Arc::default() }
    }
}

/// Carries out commands in place of the separate thread that a real node has for this. It does nothing after its node
/// has been killed.
#[derive(Default)]
pub(super) struct Direct {
    pub(super) registry: Arc<Registry>,
    pub(super) dead: Arc<AtomicBool>,
    /// If set, the next command panics.
    pub(super) trap: Arc<AtomicBool>,
    pub(super) store: Arc<Store>,
    /// The number of local commands so far. Each needs a later stamp than the one before, or it has no effect.
    pub(super) stamps: AtomicU64,
}

/// The faults of a node's store.
#[derive(Default)]
pub(super) struct Store {
    /// The store hangs while a test holds this lock.
    pub(super) busy: tokio::sync::Mutex<()>,
    pub(super) is_full: AtomicBool,
}

/// The time at which all commands are applied. It doesn't matter, because no instance expires in these tests.
pub(super) const NOW_MS: u64 = 1_000;

impl Apply for Direct {
    fn turns(&self) -> Option<u64> {
        self.store.busy.try_lock().is_err().then_some(0)
    }

    fn has_failed(&self) -> bool {
        self.store.is_full.load(Ordering::Relaxed)
    }

    fn run(&self, command: Command) -> Applying {
        let stamp = Stamp { time_us: NOW_MS * 1_000 + self.stamps.fetch_add(1, Ordering::Relaxed), node: 1 };
        Box::pin(ready(carry_out(&self.registry, command, stamp, NOW_MS).outcome))
    }

    #[allow(clippy::async_yields_async, reason = "as it is for the real one")]
    fn run_agreed(&self, command: Command, position: Arc<str>) -> Pin<Box<dyn Future<Output = Applying> + Send>> {
        let (registry, dead, store) = (self.registry.clone(), self.dead.clone(), self.store.clone());
        assert!(!self.trap.swap(false, Ordering::Relaxed), "this panic is part of the story");
        Box::pin(async move {
            drop(store.busy.lock().await);
            // The node may be killed during this pause.
            tokio::time::sleep(Duration::from_millis(1)).await;
            if dead.load(Ordering::Relaxed) {
                return Box::pin(ready(Err(crate::error::Error::Unavailable("dead".into())))) as Applying;
            }
            let outcome = carry_out_agreed(&registry, command, NOW_MS).outcome;
            let position = Row::Setting(SettingKey::RaftPosition, Some(Arc::new(Setting::RaftPosition(position))));
            registry.apply(position, 0, false);
            Box::pin(ready(outcome)) as Applying
        })
    }
}

/// The real committer of a node, whose commands take no virtual time.
pub(super) struct Committer(pub(super) Commit);

impl Apply for Committer {
    fn run(&self, command: Command) -> Applying {
        Box::pin(with_stopped_clock(Apply::run(&self.0, command)))
    }

    #[allow(clippy::async_yields_async, reason = "the outcome comes later than the place in the queue")]
    fn run_agreed(&self, command: Command, position: Arc<str>) -> Pin<Box<dyn Future<Output = Applying> + Send>> {
        let queueing = with_stopped_clock(Apply::run_agreed(&self.0, command, position));
        Box::pin(async move { Box::pin(with_stopped_clock(queueing.await)) as Applying })
    }
}

/// Keeps virtual time from advancing until `work` has ended. `work` must not wait for a timer.
async fn with_stopped_clock<T>(work: impl Future<Output = T>) -> T {
    let (_working, ended) = std::sync::mpsc::channel::<()>();
    tokio::task::spawn_blocking(move || ended.recv());
    work.await
}

/// Runs `commands` on the real store in `dir`, whose node is not running. Returns the data after that.
pub(super) async fn change_store(dir: &Path, commands: impl IntoIterator<Item = Command>) -> Arc<Registry> {
    let (registry, commit, committer) = start_store(dir, Durability::Synced);
    for command in commands {
        with_stopped_clock(commit.run(command)).await.unwrap();
    }
    commit.stop();
    committer.join().unwrap().unwrap();
    registry
}
