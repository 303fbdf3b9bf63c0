//! Sends the requests of `nacre load` and `nacre bench` over many connections.
//!
//! A [`Generator`] sends requests about one [`Fleet`] (a set of services and instances). It remembers which changes the
//! server acknowledged. Then [`lists::verify`](super::lists::verify) can check whether the instance lists of the server
//! contain these changes.
//!
//! The connections are divided among several threads, and each thread has its own single-threaded runtime. So a request
//! never moves between threads. This saves processor time, which matters when the generator and the server share the
//! cores of one machine. Connections over gRPC have to outlive a load test, so they share one runtime that the generator
//! keeps.

mod link;
mod schedule;
mod worker;

use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::thread;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use tokio::runtime::Runtime;
use tokio::task::JoinSet;

use self::link::{GrpcLink, Link};
pub use self::schedule::Until;
pub(super) use self::schedule::{Pace, Schedule};
use self::worker::{AnswerChecker, Worker};
use super::client::{Connection, Request, Session};
use super::fleet::Fleet;
use super::stats::LoadStats;
use super::workload::{Expected, Script, Workload};
use crate::config::flags::Scenario;
use crate::error::{Error, Result};

/// Time between two reports about the progress of a load test.
const PROGRESS_INTERVAL: Duration = Duration::from_millis(200);

/// The settings of a load generator.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Settings {
    /// Number of connections, at least 1.
    pub connections: u32,
    /// Number of threads, at least 1.
    pub threads: u32,
    /// Longest time to wait for one answer.
    pub timeout: Duration,
    /// The random seed. The same seed sends the same requests.
    pub seed: u64,
}

/// A load test: which requests to send, for how long, and how fast.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Load {
    /// The requests to send.
    pub workload: Workload,
    /// When the load test ends.
    pub until: Until,
    /// Length of the warm-up at the beginning of the load test. Requests during the warm-up are not counted in the
    /// results.
    pub warm_up: Duration,
    /// Requests per second of all connections together. With `None`, every connection sends its next request as soon
    /// as it has an answer.
    pub rate: Option<f64>,
}

impl Load {
    /// Creates a load test that has no warm-up and sends requests as fast as possible.
    pub fn new(workload: Workload, until: Until) -> Self {
        Self { workload, until, warm_up: Duration::ZERO, rate: None }
    }
}

/// Sends requests about a set of services and instances to one server.
pub struct Generator {
    /// The services and instances that the load generator registers on the server.
    pub fleet: Arc<Fleet>,
    /// The state that each instance should have on the server, according to the server's answers so far. The index is
    /// the number of the instance.
    pub expected: Vec<Expected>,
    session: Arc<Session>,
    settings: Settings,
    stop: Arc<AtomicBool>,
    /// `None` if the requests are sent over HTTP.
    grpc: Option<GrpcClients>,
}

/// The connections of a generator that uses gRPC, and the runtime that keeps them alive.
struct GrpcClients {
    /// The connections by their numbers. During a load test, the workers have them.
    links: Vec<Option<Link>>,
    runtime: Runtime,
}

impl Generator {
    /// Creates a load generator without sending any request. Setting `stop` to true ends a running load test early.
    pub fn new(session: &Arc<Session>, fleet: Fleet, settings: Settings, stop: &Arc<AtomicBool>) -> Self {
        let expected = vec![Expected::default(); fleet.instances as usize];
        let (session, stop) = (Arc::clone(session), Arc::clone(stop));
        Self { fleet: Arc::new(fleet), expected, session, settings, stop, grpc: None }
    }

    /// Opens the connections over gRPC, which then carry all requests. A generator that registers instances needs at
    /// least as many connections as a service has instances.
    ///
    /// # Errors
    /// [`Error::Unavailable`] when a connection can't be opened.
    pub(super) fn over_grpc(mut self) -> Result<Self> {
        /// Number of connections that are opened at the same time.
        const AT_ONCE: u32 = 128;
        let Settings { connections, threads, timeout, .. } = self.settings;
        let (runtime, mut links) = (super::runtime(threads)?, Vec::new());
        for first in (0..connections).step_by(AT_ONCE as usize) {
            let opening =
                (first..connections.min(first + AT_ONCE)).map(|_| GrpcLink::open(self.session.clone(), timeout));
            for opened in runtime.block_on(async { opening.collect::<JoinSet<_>>().join_all().await }) {
                let port = self.session.server.grpc_port;
                let failed = |fault| Error::Unavailable(format!("port {port} can't be reached over gRPC: {fault}"));
                links.push(Some(Link::Grpc(opened.map_err(failed)?)));
            }
        }
        self.grpc = Some(GrpcClients { links, runtime });
        Ok(self)
    }

    /// Runs a load test to its end and returns the results. `progress` regularly receives the results so far. Failed
    /// requests are not errors but part of the results.
    pub fn run(&mut self, load: Load, progress: &mut dyn FnMut(&LoadStats)) -> Result<LoadStats> {
        let Settings { connections, threads, timeout, .. } = self.settings;
        let pace = Pace { until: load.until, warm_up: load.warm_up, rate: load.rate };
        let schedule = Arc::new(Schedule::new(pace, connections, timeout, Arc::clone(&self.stop)));
        let (mut all_stats, mut running) = (Vec::new(), Vec::new());
        for thread in 0..threads.clamp(1, connections) {
            let stats = Arc::new(Mutex::new(LoadStats::default()));
            let workers: Vec<Worker> = (thread..connections)
                .step_by(threads as usize)
                .map(|connection| self.worker(load.workload, connection, &schedule, &stats))
                .collect();
            all_stats.push(stats);
            let kept = self.grpc.as_ref().map(|grpc| grpc.runtime.handle().clone());
            running.push(thread::spawn(move || match kept {
                Some(runtime) => Ok(runtime.block_on(run_workers(workers))),
                None => Ok(own_runtime()?.block_on(run_workers(workers))),
            }));
        }
        let sum = || {
            let mut sum = LoadStats::default();
            all_stats.iter().for_each(|stats| sum.merge(&stats.lock()));
            sum
        };
        let mut last_progress = Instant::now();
        while !running.iter().all(thread::JoinHandle::is_finished) {
            thread::sleep(Duration::from_millis(2));
            if last_progress.elapsed() >= PROGRESS_INTERVAL {
                last_progress = Instant::now();
                progress(&sum());
            }
        }
        for thread in running {
            let workers: Result<_> = thread.join().map_err(|_| Error::Setup("a thread of the load panicked".into()))?;
            for worker in workers? {
                if let Some(kept) = self.kept_link(worker.number) {
                    *kept = Some(worker.link);
                }
                for (instance, state) in worker.script.instances().zip(worker.expected) {
                    if let Some(expected) = self.expected.get_mut(instance as usize) {
                        *expected = state;
                    }
                }
            }
        }
        Ok(sum())
    }

    /// Returns the place of a gRPC connection between two load tests.
    fn kept_link(&mut self, connection: u32) -> Option<&mut Option<Link>> {
        self.grpc.as_mut()?.links.get_mut(connection as usize)
    }

    fn worker(
        &mut self,
        workload: Workload,
        connection: u32,
        schedule: &Arc<Schedule>,
        stats: &Arc<Mutex<LoadStats>>,
    ) -> Worker {
        let Settings { connections, timeout, seed, .. } = self.settings;
        let script = if self.grpc.is_some() { Script::consecutive } else { Script::new };
        let script = script(workload, &self.fleet, connection, connections, seed);
        let link = self.kept_link(connection).and_then(Option::take);
        let state = |instance: u32| self.expected.get(instance as usize).copied().unwrap_or_default();
        Worker {
            expected: script.instances().map(state).collect(),
            script,
            number: connection,
            link: link.unwrap_or_else(|| Link::Http(Connection::new(&self.session, timeout), Request::default())),
            fleet: Arc::clone(&self.fleet),
            schedule: Arc::clone(schedule),
            stats: Arc::clone(stats),
            // In the scenario `list`, all instances stay registered, so every list must contain all instances of its
            // service.
            checker: AnswerChecker::new(workload == Workload::Scenario(Scenario::List)),
        }
    }
}

/// Creates a runtime whose tasks run on the current thread.
fn own_runtime() -> Result<Runtime> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    runtime.map_err(|error| Error::Setup(format!("a thread of the load can't start: {error}")))
}

/// Sends the requests of several connections until the load test ends.
async fn run_workers(workers: Vec<Worker>) -> Vec<Worker> {
    workers.into_iter().map(Worker::run).collect::<JoinSet<Worker>>().join_all().await
}

#[cfg(test)]
mod tests;
