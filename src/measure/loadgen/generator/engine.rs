//! The loop that sends and times the requests of a load, for the tools and for the programs in `benches/`.
//!
//! A load is one [`Work`] for each connection, which chooses the requests and judges the answers. The engine decides
//! when they are sent, and reports the results of all connections as one [`LoadStatsOf`].

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::sync::mpsc::{RecvTimeoutError, channel};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use tokio::runtime::Runtime;

pub use super::schedule::Pace;
use super::schedule::Schedule;
use crate::error::{Error, Result};
use crate::measure::loadgen::client::{Answer, Connection, Fault, GrpcFault, Request};
use crate::measure::loadgen::stats::LoadStatsOf;

const PROGRESS_INTERVAL: Duration = Duration::from_millis(200);
/// Pause after a lost connection. Without it, a load would use a whole processor core while the server is down.
pub(crate) const PAUSE: Duration = Duration::from_millis(20);

/// The workload of one connection.
pub trait Work: Send + 'static {
    /// The results of each kind of request are counted separately.
    type Kind: Copy + Ord + Send;
    /// What [`send`](Self::send) needs to know about one request.
    type Request: Send;

    /// Chooses the next request. `None` ends the work of this connection.
    fn next(&mut self) -> Option<(Self::Kind, Self::Request)>;

    /// Sends a request and checks its answer. Returns the size of the content in bytes.
    fn send(&mut self, request: Self::Request) -> impl Future<Output = Result<usize, Failure>> + Send;
}

/// HTTP requests that must be answered with status 200. The first failure ends them.
pub struct Calls<I>(Connection, Option<I>);

impl<I> Calls<I> {
    /// Creates the work that sends `requests` over `connection`.
    pub fn new(connection: Connection, requests: I) -> Self {
        Self(connection, Some(requests))
    }
}

impl<K: Copy + Ord + Send, I: Iterator<Item = (K, Request)> + Send + 'static> Work for Calls<I> {
    type Kind = K;
    type Request = Request;

    fn next(&mut self) -> Option<(K, Request)> {
        self.1.as_mut()?.next()
    }

    async fn send(&mut self, request: Request) -> Result<usize, Failure> {
        let body = self.0.send(&request).await.map_err(Failure::from).and_then(Failure::unless_ok);
        body.map(<[u8]>::len).inspect_err(|_| self.1 = None)
    }
}

/// The threads of a load. Its connections stay open from one run to the next.
pub struct Engine {
    runtime: Option<Runtime>,
    threads: u32,
    timeout: Duration,
    stop: Arc<AtomicBool>,
}

/// The connections of a load in their order, and their results.
type Done<W> = (Vec<W>, LoadStatsOf<<W as Work>::Kind>);

impl Engine {
    /// Requests that still wait `timeout` after the planned end aren't sent. Setting `stop` ends a run early.
    pub fn new(threads: u32, timeout: Duration, stop: &Arc<AtomicBool>) -> Self {
        Self { runtime: None, threads, timeout, stop: Arc::clone(stop) }
    }

    pub(super) fn runtime(&mut self) -> Result<&Runtime> {
        let runtime = self.runtime.take().map_or_else(|| crate::measure::loadgen::runtime(self.threads.max(1)), Ok)?;
        Ok(self.runtime.insert(runtime))
    }

    /// Runs a load to its end. `show` regularly gets the results so far. Failed requests are part of the results.
    pub fn run<W: Work>(
        &mut self,
        works: Vec<W>,
        pace: Pace,
        mut show: impl FnMut(&LoadStatsOf<W::Kind>),
    ) -> Result<Done<W>> {
        let (stats, (ending, ended)) = (Arc::default(), channel());
        let driving = drive(works, pace, (self.timeout, Arc::clone(&self.stop)), Arc::clone(&stats));
        self.runtime()?.spawn(async move { ending.send(driving.await) });
        loop {
            let works = ended.recv_timeout(PROGRESS_INTERVAL);
            let so_far = stats.lock().clone();
            match works {
                Ok(works) => return Ok((works, so_far)),
                Err(RecvTimeoutError::Timeout) => show(&so_far),
                Err(RecvTimeoutError::Disconnected) => return Err(Error::Setup("a task of the load panicked".into())),
            }
        }
    }
}

impl Drop for Engine {
    fn drop(&mut self) {
        // Simply dropping the runtime would panic in asynchronous code.
        self.runtime.take().into_iter().for_each(Runtime::shutdown_background);
    }
}

/// Does the same as [`Engine::run`] with tasks of the current runtime. `stats` has the results even after a cancellation.
pub(crate) async fn drive<W: Work>(
    works: Vec<W>,
    pace: Pace,
    (timeout, stop): (Duration, Arc<AtomicBool>),
    stats: Arc<Mutex<LoadStatsOf<W::Kind>>>,
) -> Vec<W> {
    let schedule = Arc::new(Schedule::new(pace, works.len() as u32, timeout, stop));
    let tasks = (0..).zip(works).map(|numbered| send_all(numbered, Arc::clone(&schedule), Arc::clone(&stats)));
    let mut ended = tasks.collect::<tokio::task::JoinSet<_>>().join_all().await;
    ended.sort_unstable_by_key(|(number, _)| *number);
    ended.into_iter().map(|(_, work)| work).collect()
}

async fn send_all<W: Work>(
    (number, mut work): (u32, W),
    schedule: Arc<Schedule>,
    stats: Arc<Mutex<LoadStatsOf<W::Kind>>>,
) -> (u32, W) {
    for index in 0.. {
        let Some(turn) = schedule.turn(number, index).await else { break };
        let Some((kind, request)) = work.next() else { break };
        let delay = turn.start.elapsed();
        if turn.is_overdue {
            stats.lock().add_fault(kind, "not sent in time", Some(delay), b"");
            continue;
        }
        let outcome = work.send(request).await;
        if turn.counts {
            let (end, mut stats) = (Instant::now(), stats.lock());
            let latency = end - turn.start;
            stats.send_delays.add(delay);
            stats.extend_span(schedule.elapsed(turn.start), schedule.elapsed(end));
            match &outcome {
                Ok(bytes) => stats.add_good(kind, latency, *bytes),
                Err(Failure::Timeout) => stats.add_fault(kind, "timeout", Some(latency), b""),
                Err(Failure::NoAnswer(why, details)) => stats.add_fault(kind, why, None, details.as_bytes()),
                Err(Failure::Refused(error, answer)) => stats.add_fault(kind, error, Some(latency), answer.as_bytes()),
            }
        }
        if let Err(Failure::NoAnswer(..)) = outcome {
            tokio::time::sleep(PAUSE).await;
        }
    }
    (number, work)
}

/// The reason why a request has failed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Failure {
    /// The answer did not arrive in time. The server may still carry out the request.
    Timeout,
    /// The connection could not be opened, or it has ended. The second text has details, if there are any.
    NoAnswer(String, String),
    /// The server has answered with an error, such as `status 500`, and with this explanation.
    Refused(String, String),
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Timeout => f.write_str("timeout"),
            Self::NoAnswer(why, _) => f.write_str(why),
            Self::Refused(error, explanation) => f.write_str(format!("{error} {explanation:.200}").trim_end()),
        }
    }
}

impl From<Fault> for Failure {
    fn from(fault: Fault) -> Self {
        if fault == Fault::Timeout { Self::Timeout } else { Self::NoAnswer(fault.to_string(), String::new()) }
    }
}

impl From<GrpcFault> for Failure {
    fn from(fault: GrpcFault) -> Self {
        match fault {
            GrpcFault::Timeout => Self::Timeout,
            GrpcFault::NoAnswer(why) => Self::NoAnswer(why, String::new()),
            GrpcFault::Refused { code, message } => Self::Refused(format!("error {code}"), message),
        }
    }
}

impl From<Answer<'_>> for Failure {
    fn from(answer: Answer<'_>) -> Self {
        Self::Refused(format!("status {}", answer.status), String::from_utf8_lossy(answer.body).into_owned())
    }
}

impl Failure {
    /// Returns the body of an answer with status 200.
    pub(crate) fn unless_ok(answer: Answer<'_>) -> Result<&[u8], Self> {
        if answer.status == 200 { Ok(answer.body) } else { Err(answer.into()) }
    }
}
