//! The system under test: the registry, the store and the committer, together with everything that is needed to restart
//! them.

use std::path::Path;
use std::sync::{Arc, Condvar, Mutex};
use std::task::{Context, Poll, Waker};
use std::thread::JoinHandle;
use std::{fs, io};

use nacre::Durability;
use nacre::internals::commit::{self, Commit, Listener, Started};
use nacre::internals::error::Result;
use nacre::internals::model::{AwakeClock, Command, Outcome};
use nacre::internals::registry::Registry;
use nacre::internals::store::{Options, RestoreReport};
use tempfile::TempDir;
use tokio::runtime::Runtime;

pub(crate) struct System {
    dir: TempDir,
    durability: Durability,
    batch_rows: usize,
    clock: AwakeClock,
    runtime: Runtime,
    gate: Arc<Gate>,
    node: Option<Node>,
}

/// A gate that the committer has to pass after each batch. All commands that are sent while the gate is closed end up
/// in the next batch.
#[derive(Default)]
struct Gate {
    state: Mutex<GateState>,
    changed: Condvar,
}

#[derive(Default)]
struct GateState {
    closed: bool,
    waiting: bool,
}

impl Gate {
    fn set(&self, change: impl FnOnce(&mut GateState)) {
        change(&mut self.state.lock().unwrap());
        self.changed.notify_all();
    }

    fn wait_while(&self, condition: impl Fn(&mut GateState) -> bool) {
        drop(self.changed.wait_while(self.state.lock().unwrap(), condition).unwrap());
    }

    fn close(&self) {
        self.set(|state| state.closed = true);
    }

    fn open(&self) {
        self.set(|state| state.closed = false);
    }

    fn await_committer(&self) {
        self.wait_while(|state| !state.waiting);
    }

    /// The committer calls this after each batch, and waits here while the gate is closed.
    fn pass(&self) {
        self.set(|state| state.waiting = true);
        self.wait_while(|state| state.closed);
        self.set(|state| state.waiting = false);
    }
}

/// The parts that end when the node stops.
struct Node {
    registry: Arc<Registry>,
    commit: Commit,
    committer: JoinHandle<nacre::internals::error::Result<()>>,
}

impl Node {
    /// Starts the parts in the same way as nacre does.
    fn start(dir: &Path, parts: (Durability, usize, &AwakeClock, &Arc<Gate>)) -> (Self, RestoreReport) {
        let (durability, batch_rows, clock, gate) = parts;
        let registry = Arc::new(Registry::default());
        let store = Options { durability, ..Options::new(dir) };
        let gate = gate.clone();
        let wait: Listener = Box::new(move |_| gate.pass());
        let options = commit::Options { batch_rows, ..commit::Options::new(store) };
        let started = commit::start(registry.clone(), clock.clone(), options, vec![wait], &|_| {}).unwrap();
        let Started { commit, thread: committer, restored, .. } = started;
        (Self { registry, commit, committer }, restored)
    }

    fn stop(self) {
        self.commit.stop();
        self.committer.join().unwrap().unwrap();
    }
}

impl System {
    /// Starts the system with an empty data folder.
    pub(crate) fn start(durability: Durability, batch_rows: usize) -> Self {
        let dir = tempfile::tempdir().unwrap();
        let clock = AwakeClock::starting_at(1_000);
        let gate = Arc::default();
        let (node, report) = Node::start(dir.path(), (durability, batch_rows, &clock, &gate));
        assert_eq!((report.created, report.rows), (true, 0));
        let runtime = tokio::runtime::Builder::new_current_thread().build().unwrap();
        Self { dir, durability, batch_rows, clock, runtime, gate, node: Some(node) }
    }

    fn node(&self) -> &Node {
        self.node.as_ref().expect("there is a node, except during a restart")
    }

    pub(crate) fn registry(&self) -> &Registry {
        &self.node().registry
    }

    pub(crate) fn durability(&self) -> Durability {
        self.durability
    }

    pub(crate) fn failure(&self) -> Option<Arc<str>> {
        self.node().commit.status().failure()
    }

    pub(crate) fn now_ms(&self) -> u64 {
        self.clock.now_ms()
    }

    /// Moves the clock forward. The time only changes between steps, never during one.
    pub(crate) fn advance(&self) {
        self.clock.advance(10);
    }

    pub(crate) fn run(&self, command: Command) -> Result<Outcome> {
        self.runtime.block_on(self.node().commit.run(command))
    }

    /// Sends all `commands` before the committer looks at the first of them. The command `first` keeps the committer
    /// busy meanwhile, so it must change something.
    pub(crate) fn run_in_one_batch(&self, first: Command, commands: Vec<Command>) -> Vec<Result<Outcome>> {
        self.gate.close();
        self.node().commit.post(first).unwrap();
        self.gate.await_committer();
        let mut context = Context::from_waker(Waker::noop());
        let sent: Vec<_> = commands
            .into_iter()
            .map(|command| {
                let mut run = Box::pin(self.node().commit.run(command));
                // The first poll sends the command. If there is an answer already, the command was refused.
                match run.as_mut().poll(&mut context) {
                    Poll::Ready(answer) => Err(answer),
                    Poll::Pending => Ok(run),
                }
            })
            .collect();
        self.gate.open();
        sent.into_iter().map(|sent| sent.map_or_else(|answer| answer, |run| self.runtime.block_on(run))).collect()
    }

    /// Stops the node and starts it again.
    ///
    /// With `kill`, the new node starts with the files as they were before the stop. This is what a killed process
    /// leaves behind. Some durability modes don't promise to survive that, so the stop is always a clean one for them.
    pub(crate) fn restart(&mut self, kill: bool) -> RestoreReport {
        let node = self.node.take().expect("there is a node, except during a restart");
        if kill && matches!(self.durability, Durability::Synced | Durability::Written) {
            let left = tempfile::tempdir().unwrap();
            copy(self.dir.path(), left.path()).unwrap();
            node.stop();
            self.dir = left;
        } else {
            node.stop();
        }
        let (node, report) = Node::start(self.dir.path(), (self.durability, self.batch_rows, &self.clock, &self.gate));
        self.node = Some(node);
        report
    }
}

impl Drop for System {
    fn drop(&mut self) {
        if let Some(node) = self.node.take() {
            node.stop();
        }
    }
}

/// Copies a folder. The committer is idle, but the store may still rename files in the background. A file that
/// disappears during the copy is therefore not an error.
fn copy(from: &Path, to: &Path) -> io::Result<()> {
    for entry in fs::read_dir(from)? {
        let entry = entry?;
        let target = to.join(entry.file_name());
        if entry.file_type()?.is_dir() {
            fs::create_dir(&target)?;
            copy(&entry.path(), &target)?;
        } else {
            match fs::copy(entry.path(), target) {
                Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
                _ => {}
            }
        }
    }
    Ok(())
}
