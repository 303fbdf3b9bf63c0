//! Checks the health of persistent instances by TCP, HTTP or MySQL (`spec/health.md` 2).
//!
//! The module [`schedule`] decides when each instance is checked. The code in this file runs the checks in one thread,
//! with at most [`IN_FLIGHT`] of them at the same time. If the health of an instance changes, the module `commit` gets
//! a command to store the new health.

mod http;
mod mysql;
pub(crate) mod params;
pub(crate) mod reach;
pub(crate) mod result;
pub(crate) mod schedule;
mod target;
mod tcp;

use std::collections::{HashMap, VecDeque};
use std::sync::Arc;
use std::thread::JoinHandle;
use std::time::Duration;

use tokio::runtime::Runtime;
use tokio::sync::Notify;
use tokio::task::{Id, JoinSet};
use tokio::time::{Instant, sleep_until};

use super::counters::HealthCounters;
use super::{Inbox, IsOwner, TICK_MS};
use crate::commit::{Commit, date_ms};
use crate::error::{Error, Result};
use crate::model::HealthChecker;
use crate::model::check::{FailedCheck, Reason};
use crate::model::clock::AwakeClock;
use mysql::Handshakes;
use params::{CheckType, SharedParams};
use reach::Reach;
use result::{CheckResult, Finding};
use schedule::{Job, Schedule};

/// Maximum number of health checks that run at the same time. Each health check needs a socket.
pub(crate) const IN_FLIGHT: usize = 512;
/// Maximum number of threads that resolve host names. They only start if an instance is registered with a host name
/// instead of an IP address.
const LOOKUP_THREADS: usize = 16;
/// The time between two looks for new instances while there is nothing to check, in ms.
const IDLE_TICK_MS: u64 = 500;

/// Says whether this member is cut off at a time of the [`AwakeClock`]. A port that doesn't answer proves nothing then.
pub(super) type IsCutOff = Box<dyn Fn(u64) -> bool + Send>;

/// Handle for the thread that runs the health checks.
pub(crate) struct Checks {
    stop: Arc<Notify>,
    thread: JoinHandle<()>,
}

impl Checks {
    /// Starts the thread that checks persistent instances. It only checks services that this node owns. All instances
    /// that the node has read from the disk must already be in `inbox`. Only those that `reach` allows are checked,
    /// `in_flight` at a time.
    ///
    /// # Errors
    /// [`Error::Setup`] if the thread or its runtime can't be started.
    pub(crate) fn start(
        (reach, in_flight): (Reach, usize),
        commit: Commit,
        clock: AwakeClock,
        inbox: Inbox,
        params: SharedParams,
        counters: Arc<HealthCounters>,
        (is_owner, is_cut_off): (IsOwner, IsCutOff),
    ) -> Result<Self> {
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .max_blocking_threads(LOOKUP_THREADS)
            .thread_name("lookup")
            .build()
            .map_err(|e| Error::Setup(format!("can't start the runtime for health checks: {e}")))?;
        let stop = Arc::new(Notify::new());
        let schedule = Schedule::new(clock.now_ms());
        let checker = Checker {
            schedule,
            commit,
            clock,
            inbox,
            params,
            counters,
            is_owner,
            is_cut_off,
            reach: Arc::new(reach),
            handshakes: Arc::new(Handshakes::new(in_flight.div_ceil(4))),
            in_flight,
            waiting: VecDeque::new(),
            running: JoinSet::new(),
            started: HashMap::new(),
        };
        let stopping = stop.clone();
        let thread = std::thread::Builder::new().name("checks".into()).spawn(move || run(runtime, checker, &stopping));
        let thread = thread.map_err(|e| Error::Setup(format!("can't start the thread for health checks: {e}")))?;
        Ok(Self { stop, thread })
    }

    /// Stops the thread and waits until it has ended. Running checks are cancelled.
    pub(crate) fn stop(self) {
        self.stop.notify_one();
        if self.thread.join().is_err() {
            tracing::error!("the thread for health checks has panicked");
        }
    }
}

fn run(runtime: Runtime, checker: Checker, stop: &Notify) {
    runtime.block_on(checker.run(stop));
    // Threads that are resolving a host name can't be cancelled, so don't wait for them.
    runtime.shutdown_background();
}

struct Checker {
    schedule: Schedule,
    commit: Commit,
    clock: AwakeClock,
    inbox: Inbox,
    params: SharedParams,
    in_flight: usize,
    /// Checks that have to wait because the maximum number of checks (`in_flight`) is running. Each instance has at
    /// most one check here.
    waiting: VecDeque<Job>,
    running: JoinSet<Result<Finding, Reason>>,
    reach: Arc<Reach>,
    handshakes: Arc<Handshakes>,
    counters: Arc<HealthCounters>,
    is_owner: IsOwner,
    is_cut_off: IsCutOff,
    /// The running checks, by the id of the tokio task that runs each check. The number says which instance is checked.
    started: HashMap<Id, (u64, CheckType)>,
}

impl Checker {
    async fn run(mut self, stop: &Notify) {
        let mut due = Instant::now();
        loop {
            tokio::select! {
                () = stop.notified() => return,
                () = sleep_until(due) => {
                    self.tick();
                    let pause_ms = if self.schedule.is_empty() { IDLE_TICK_MS } else { TICK_MS };
                    due = Instant::now() + Duration::from_millis(pause_ms);
                }
                Some(done) = self.running.join_next_with_id() => {
                    let (id, result) = done.unwrap_or_else(|error| {
                        tracing::error!(%error, "a health check has panicked");
                        // An answer that a parser can't take is no sign of health.
                        (error.id(), Ok(CheckResult::Fail.into()))
                    });
                    self.finish(id, result);
                }
            }
            self.fill();
        }
    }

    fn tick(&mut self) {
        let (now_ms, params) = (self.clock.now_ms(), self.params.get());
        for (service, slot) in self.inbox.take_persistent() {
            self.schedule.watch(service, slot, now_ms, &params);
        }
        self.waiting.extend(self.schedule.tick(now_ms, &params, &*self.is_owner));
    }

    fn fill(&mut self) {
        while self.running.len() < self.in_flight
            && let Some(job) = self.waiting.pop_front()
        {
            let given = (job.number, job.kind);
            let reach = self.reach.clone();
            let handshakes = self.handshakes.clone();
            let task = self.running.spawn(async move { check(&job, &reach, &handshakes).await });
            self.started.insert(task.id(), given);
        }
    }

    fn finish(&mut self, id: Id, finding: Result<Finding, Reason>) {
        let Some((number, kind)) = self.started.remove(&id) else { return };
        let reason = finding.map_or_else(Some, |finding| finding.reason);
        let failure = reason.map(|reason| FailedCheck { at_ms: date_ms(), reason });
        self.schedule.explain(number, failure.map_or(Ok(self.clock.now_ms()), Err));
        let result = match finding {
            Ok(finding) => finding.result,
            Err(reason) => return self.skip(number, reason),
        };
        self.counters.count_check(kind);
        tracing::debug!(target: "nacre::rt", number, ?result, ?reason, "a health check has ended");
        let is_silent = matches!(reason, Some(Reason::Timeout | Reason::Broken | Reason::BadAddress));
        let result = if is_silent && (self.is_cut_off)(self.clock.now_ms()) { CheckResult::Unknown } else { result };
        // The port goes first, so that no list calls the instance healthy after it has turned unhealthy.
        let port = self.schedule.note_port(number, reason);
        for command in port.into_iter().chain(self.schedule.finish(number, result, &self.params.get())) {
            // If the queue is full, this result is lost. That does no harm, because one of the next checks reports it
            // again.
            if self.commit.post(command).is_err() {
                tracing::debug!("the commit queue is full; the result of a health check is dropped");
            }
        }
    }

    /// Reports a check that was not allowed. The metrics count every such check, and the log names each instance once.
    fn skip(&mut self, number: u64, reason: Reason) {
        let advice = match reason {
            Reason::NotBound => "because it is newer than the MySQL password of its cluster; enter that again",
            _ => {
                "because nacre.health.allow-networks doesn't allow its address; a host name that leads to loopback or a \
                 link-local address needs an entry there"
            }
        };
        self.counters.count_skipped_check();
        if let Some(key) = self.schedule.skip(number) {
            tracing::warn!(
                namespace = &*key.service.namespace,
                service = &*key.service.name,
                ip = &*key.ip,
                port = key.port,
                "an instance is not checked and keeps its health, {advice}"
            );
        }
    }
}

/// Runs one health check. The error says why it isn't allowed.
async fn check(job: &Job, reach: &Reach, handshakes: &Handshakes) -> Result<Finding, Reason> {
    let (ip, port) = (job.slot.ip(), job.slot.port());
    let settings = job.settings.as_deref();
    if settings.is_some_and(|settings| !settings.may_check(ip, port)) {
        return Err(Reason::NotBound);
    }
    let address = match target::address(ip, job.port(), reach).await {
        Ok(allowed) => allowed.ok_or(Reason::NotAllowed)?,
        Err(CheckResult::Unknown) => return Ok(CheckResult::Unknown.into()),
        Err(result) => return Ok(Finding::new(result, Reason::BadAddress)),
    };
    let result = match (job.kind, settings.map(|settings| &settings.checker)) {
        (CheckType::Http, Some(HealthChecker::Http { path, headers, expected_code })) => {
            Box::pin(http::check(address, ip, path, headers, *expected_code)).await
        }
        (CheckType::Mysql, Some(HealthChecker::Mysql { user, pwd, cmd })) => {
            let login = mysql::Login { user: user.as_deref(), password: pwd.as_deref(), command: cmd.as_deref() };
            Box::pin(mysql::check(address, login, handshakes)).await
        }
        _ => tcp::check(address).await.into(),
    };
    Ok(result)
}

#[cfg(test)]
mod tests;
