//! Sends the requests of `nacre load` and `nacre bench` over many connections.
//!
//! A [`Generator`] sends requests about one [`Fleet`] (a set of services and instances). It remembers which changes the
//! server acknowledged. Then [`lists::verify`](super::lists::verify) can check whether the instance lists of the server
//! contain these changes.

pub(crate) mod engine;
mod link;
mod schedule;
mod worker;

use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use tokio::task::JoinSet;

use self::engine::Engine;
use self::link::{GrpcLink, Link};
pub(crate) use self::schedule::Pace;
pub use self::schedule::Until;
use self::worker::Worker;
use super::client::{Connection, Request, Session};
use super::fleet::Fleet;
use super::stats::LoadStats;
use super::workload::{Expected, Workload};
use crate::error::{Error, Result};

/// The settings of a load generator.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) struct Settings {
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
pub(crate) struct Load {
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
    pub(crate) fn new(workload: Workload, until: Until) -> Self {
        Self { workload, until, warm_up: Duration::ZERO, rate: None }
    }
}

/// Sends requests about a set of services and instances to one server.
pub(crate) struct Generator {
    /// The services and instances that the load generator registers on the server.
    pub fleet: Arc<Fleet>,
    /// The state that each instance should have on the server, according to the server's answers so far. The index is
    /// the number of the instance.
    pub expected: Vec<Expected>,
    session: Arc<Session>,
    settings: Settings,
    /// The connections by their numbers. Those over HTTP are added by the first load test.
    links: Vec<Link>,
    engine: Engine,
}

impl Generator {
    /// Creates a load generator without sending any request. Setting `stop` to true ends a running load test early.
    pub(crate) fn new(session: &Arc<Session>, fleet: Fleet, settings: Settings, stop: &Arc<AtomicBool>) -> Self {
        let expected = vec![Expected::default(); fleet.instances as usize];
        let engine = Engine::new(settings.threads.min(settings.connections), settings.timeout, stop);
        Self { fleet: Arc::new(fleet), expected, session: Arc::clone(session), settings, links: Vec::new(), engine }
    }

    /// Opens the connections over gRPC, which then carry all requests. A generator that registers instances needs at
    /// least as many connections as a service has instances.
    ///
    /// # Errors
    /// [`Error::Unavailable`] when a connection can't be opened.
    pub(crate) fn over_grpc(mut self) -> Result<Self> {
        /// Number of connections that are opened at the same time.
        const AT_ONCE: u32 = 128;
        let Settings { connections, timeout, .. } = self.settings;
        let runtime = self.engine.runtime()?;
        for first in (0..connections).step_by(AT_ONCE as usize) {
            let opening =
                (first..connections.min(first + AT_ONCE)).map(|_| GrpcLink::open(self.session.clone(), timeout));
            for opened in runtime.block_on(async { opening.collect::<JoinSet<_>>().join_all().await }) {
                let port = self.session.server.grpc_port;
                let failed = |fault| Error::Unavailable(format!("port {port} can't be reached over gRPC: {fault}"));
                self.links.push(Link::Grpc(opened.map_err(failed)?));
            }
        }
        Ok(self)
    }

    /// Runs a load test to its end and returns the results. `progress` regularly receives the results so far. Failed
    /// requests are not errors but part of the results.
    pub(crate) fn run(&mut self, load: Load, progress: &mut dyn FnMut(&LoadStats)) -> Result<LoadStats> {
        let connect = || Link::Http(Connection::new(&self.session, self.settings.timeout), Request::default());
        let links = std::mem::take(&mut self.links).into_iter().chain(std::iter::repeat_with(connect));
        let numbered = (0..self.settings.connections).zip(links);
        let workers = numbered.map(|(number, link)| Worker::new(self, load.workload, number, link)).collect();
        let pace = Pace { until: load.until, warm_up: load.warm_up, rate: load.rate };
        let (workers, mut stats) = self.engine.run(workers, pace, progress)?;
        for Worker { script, expected, link, forgotten, .. } in workers {
            for (instance, state) in script.instances().zip(expected) {
                if let Some(expected) = self.expected.get_mut(instance as usize) {
                    *expected = state;
                }
            }
            stats.forgotten += forgotten;
            self.links.push(link);
        }
        Ok(stats)
    }
}

#[cfg(test)]
mod tests;
