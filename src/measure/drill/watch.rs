//! Runs `nacre drill --watch`, which restarts a server and measures what that does to the user's own applications.
//!
//! ```text
//! server    run .................... stop | down | start ... run until all lists stay complete
//! catalog   note it until it rests |  compare it with the notes, again and again ............|
//! probes    call, must succeed ... |  call, count the failures ..............................|
//! ```
//!
//! Each round takes its own notes. A thread reads the catalog and a task calls each probe, while the main thread stops
//! and starts the server.
//!
//! These rules always hold:
//! - Apart from the login, the server and the applications only get GET requests.
//! - The server is not stopped unless there is something to watch and all probes succeed.
//! - A server that ran before the drill is started again and left running, however the drill ends.

mod history;
mod inventory;
mod probe;
mod report;
mod round;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use tokio::runtime::Runtime;

use self::history::History;
use self::inventory::Inventory;
use self::probe::Probe;
use self::report::WatchFigures;
use self::round::Round;
use super::outline::Outline;
use super::process::ServerProcess;
use super::round::CHECK_INTERVAL;
use super::with_log;
use crate::client::Login;
use crate::client::reader::Reader;
use crate::error::{Error, Result};
use crate::measure::drill::flags::{DrillFlags, WatchFlags};
use crate::measure::loadgen::client::Session;
use crate::measure::loadgen::report::Progress;
use crate::measure::loadgen::{RunInfo, runtime, stop_on_signal};
use crate::model::verdict::Verdict;
use crate::os::task::erased;

/// The default of `--warm` for a server that runs already.
const WARM: Duration = Duration::from_secs(2);
/// The default of `--warm` for a server that the drill starts, to which the applications come one after the other.
const ARRIVAL: Duration = Duration::from_secs(10);
/// The default of `--settle`. A server may list an instance at first and give it up when its client stays away. This
/// takes 15 to 20 s for most clients.
const SETTLE: Duration = Duration::from_secs(30);
/// How long the drill waits for the server to end after `--stop` has reported a failure, because it may end anyway.
const LATE_END: Duration = Duration::from_secs(10);

pub(super) fn run(flags: &DrillFlags, watch: &WatchFlags) -> Result<Verdict> {
    let session = Session::from_flags(&flags.target)?;
    let runtime = runtime(1)?;
    let probes = watch.probe.iter().map(|url| Probe::new(url, flags.target.allow_remote)).collect::<Result<_>>()?;
    let server = ServerProcess::new(flags, session.server.address)?;
    let (interrupted, progress) = (stop_on_signal(&runtime), Progress::new());
    let mut drill = Drill { flags, watch, server, probes, interrupted, progress, runtime };
    let result = drill.run_rounds(&session);
    let Drill { mut server, runtime, progress, .. } = drill;
    drop(progress);
    let is_started = server.is_started();
    let is_left_running = is_started && (server.was_running || (flags.leave_running && result.is_ok()));
    let log = is_left_running.then(|| server.release());
    // The log is empty unless the drill has run a command. `Error::Setup` says that one has failed.
    let has_log = is_started || matches!(result, Err(Error::Setup(_)));
    let (info, rounds) = result.map_err(|error| if has_log { with_log(error, &mut server) } else { error })?;
    if !is_left_running {
        runtime.block_on(server.finish(flags.patience)).map_err(|error| with_log(error, &mut server))?;
    }
    WatchFigures::new(Outline::new(info, flags), flags, watch, rounds, log).publish(flags)
}

/// A running drill with the user's own applications.
struct Drill<'a> {
    flags: &'a DrillFlags,
    watch: &'a WatchFlags,
    server: ServerProcess,
    probes: Vec<Arc<Probe>>,
    interrupted: Arc<AtomicBool>,
    progress: Progress,
    runtime: Runtime,
}

impl Drill<'_> {
    fn run_rounds(&mut self, session: &Arc<Session>) -> Result<(RunInfo, Vec<Round>)> {
        self.server.start_unless_running(&session.url(), &self.progress)?;
        let source = self.open()?;
        let info = self.runtime.block_on(RunInfo::new("nacre drill", session))?;
        for probe in &self.probes {
            self.runtime.spawn(erased(Arc::clone(probe).run(self.flags.poll)));
        }
        let mut rounds: Vec<Round> = Vec::new();
        // After a round from which the lists have not recovered, a further one would test something else.
        while rounds.len() < self.flags.rounds as usize && rounds.last().is_none_or(|round| round.settled) {
            let name = format!("round {} of {}", rounds.len() + 1, self.flags.rounds);
            let (inventory, since) = self.take_notes(&source, rounds.is_empty())?;
            rounds.push(self.round(&name, &source, &inventory, since)?);
        }
        Ok((info, rounds))
    }

    /// Waits for this time. Fails if the user has interrupted the drill, or if the server has ended.
    fn pause(&mut self, time: Duration) -> Result<()> {
        let end = Instant::now() + time;
        loop {
            if self.interrupted.load(Ordering::Relaxed) {
                return Err(Error::Unavailable("interrupted".into()));
            }
            if let Some(status) = self.server.failure() {
                return Err(Error::Unavailable(format!("the server has ended: {status}")));
            }
            let Some(left) = end.checked_duration_since(Instant::now()) else { return Ok(()) };
            thread::sleep(left.min(CHECK_INTERVAL));
        }
    }

    /// Logs in to the server. If the drill has started it, this waits until it answers.
    fn open(&mut self) -> Result<Reader<'static>> {
        let end = Instant::now() + self.flags.patience;
        let target = &self.flags.target;
        let login = Login::named("--username", target.username.as_deref(), target.password.as_deref())?;
        loop {
            match Reader::watch(&target.server, target.allow_remote, login.clone()) {
                Err(Error::Unavailable(_)) if !self.server.was_running && Instant::now() < end => {
                    self.pause(self.flags.poll)?;
                }
                opened => return opened,
            }
        }
    }

    /// Notes what is registered, as soon as that has not changed and no probe has failed for the time `--warm`. Also
    /// returns when this time began.
    fn take_notes(&mut self, source: &Reader<'_>, is_first: bool) -> Result<(Inventory, Instant)> {
        // Applications need time to find a server that the drill has started. Otherwise there is no reason to wait.
        let (may_wait, are_arriving) = (self.server.is_started(), is_first && !self.server.was_running);
        let warm = self.flags.warm.unwrap_or(if are_arriving { ARRIVAL } else { WARM });
        let (mut noted, mut since) = (Inventory::default(), Instant::now());
        let end = since + self.flags.patience;
        loop {
            let is_late = Instant::now() >= end;
            let taken = Inventory::take(source, self.watch);
            match taken.and_then(|now| self.probes.iter().try_for_each(|probe| probe.check(since)).map(|()| now)) {
                Ok(now) => {
                    self.progress.show(format!("found {} instances, waiting until no more come", now.instance_count()));
                    // A probe can't have been called since a change that is only noted now.
                    let probes_work = self.probes.iter().all(|probe| probe.has_succeeded(since));
                    if now != noted {
                        (noted, since) = (now, Instant::now());
                    }
                    // A large registry may never rest. Then the latest notes have to do.
                    let rests = since.elapsed() >= warm || Instant::now() >= end + warm;
                    if rests && probes_work {
                        return Ok((noted, since));
                    }
                }
                Err(error @ Error::Denied(_)) => return Err(error),
                Err(error) if may_wait && !is_late => {
                    self.progress.show(format!("waiting for the applications: {error}"));
                    (noted, since) = (Inventory::default(), Instant::now());
                }
                Err(error) if is_first => return Err(Error::Unavailable(format!("nothing was restarted: {error}"))),
                Err(error) => return Err(error),
            }
            self.pause(self.flags.poll)?;
        }
    }

    /// Restarts the server while another thread compares its catalog with the `inventory`, which has been valid
    /// `since` that time.
    fn round(&mut self, name: &str, source: &Reader<'_>, inventory: &Inventory, since: Instant) -> Result<Round> {
        let (history, poll) = (Mutex::new(History::new(since)), self.flags.poll);
        let (keep_surveying, ended) = std::sync::mpsc::channel::<()>();
        let stop = Instant::now();
        let settled = thread::scope(|scope| {
            let history = &history;
            scope.spawn(move || history::survey(history, || inventory.compare(source), poll, &ended));
            let settled = self.restart(name, history);
            drop(keep_surveying);
            settled
        })?;
        Ok(Round::new(inventory, &history.into_inner(), &self.probes, stop, settled))
    }

    /// Stops and starts the server. Returns whether all lists became complete in time and stayed so.
    fn restart(&mut self, name: &str, history: &Mutex<History>) -> Result<bool> {
        self.progress.show(format!("{name}: stopping the server"));
        if self.server.was_running {
            self.server.guard(self.flags.patience)?;
        }
        let began = Instant::now();
        if let Err(error) = self.runtime.block_on(self.server.stop(self.flags.patience)) {
            let is_slow = began.elapsed() >= self.flags.patience;
            if self.server.was_running && self.server.ends_within(self.flags.patience.min(LATE_END)) {
                self.server.start()?;
                return Err(Error::Setup(format!("{error}; it has ended all the same, and was started again")));
            }
            // A server that is only slow to end still needs its start, which the guard sees to.
            if self.server.was_running && is_slow {
                let patience = self.flags.patience;
                return Err(Error::Setup(format!("{error}; if it ends within {patience:?}, it is started again")));
            }
            self.server.dismiss_guard();
            return Err(error);
        }
        self.server.tell_guard_of_end();
        history.lock().server_is_gone();
        // The applications need their server, so it is also started after an interruption.
        let waited = self.pause(self.flags.down);
        self.server.start()?;
        waited?;
        let (end, settle) = (Instant::now() + self.flags.patience, self.flags.settle.unwrap_or(SETTLE));
        loop {
            let complete_for = history.lock().complete_for();
            match complete_for {
                Some(time) if time >= settle => return Ok(true),
                Some(_) => self.progress.show(format!("{name}: all lists are complete, watching whether they stay so")),
                None if Instant::now() >= end => return Ok(false),
                None => self.progress.show(format!("{name}: waiting until all lists are complete")),
            }
            self.pause(CHECK_INTERVAL)?;
        }
    }
}
