//! Polls the instances of the server during a restart, and records how they differ from those before the restart.

use std::sync::mpsc::{Receiver, RecvTimeoutError};
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use super::inventory::Differences;
use crate::error::Result;
use crate::measure::drill::round::CHECK_INTERVAL;

/// The states of the catalog in one round.
pub(super) struct History {
    /// Each state with the time at which it was first seen. The state is `None` while the server doesn't answer.
    pub(super) states: Vec<(Instant, Option<Differences>)>,
    /// The time of the latest reading.
    pub(super) end: Instant,
    /// When the process of the stopped server had ended.
    gone: Option<Instant>,
    /// Why the latest reading has failed, if it has.
    pub(super) fault: Option<String>,
}

impl History {
    /// Begins with a catalog that has been as noted `since` this time.
    pub(super) fn new(since: Instant) -> Self {
        Self { states: vec![(since, Some(Differences::new()))], end: since, gone: None, fault: None }
    }

    fn add(&mut self, state: Option<Differences>) {
        self.end = Instant::now();
        if self.states.last().is_none_or(|(_, last)| *last != state) {
            self.states.push((self.end, state));
        }
    }

    /// Records the end of the server's process. A quick restart could otherwise fall between two readings.
    pub(super) fn server_is_gone(&mut self) {
        self.add(None);
        self.gone = Some(self.end);
    }

    /// Returns since when no instance has been missing, or `None` if one is missing or the server doesn't answer.
    pub(super) fn complete_since(&self) -> Option<Instant> {
        let is_complete = |differences: &Differences| differences.values().all(|one| one.missing.is_empty());
        let complete = self.states.iter().rev().take_while(|(_, state)| state.as_ref().is_some_and(is_complete));
        complete.last().map(|(at, _)| *at)
    }

    /// Returns for how long the readings have shown all instances.
    pub(super) fn complete_for(&self) -> Option<Duration> {
        self.complete_since().map(|since| self.end - since)
    }
}

/// Calls `compare` at intervals of `poll` and records the results, until the sender of `ended` is dropped.
pub(super) fn survey(
    history: &Mutex<History>,
    compare: impl Fn() -> Result<Differences>,
    poll: Duration,
    ended: &Receiver<()>,
) {
    loop {
        let began = Instant::now();
        let compared = compare();
        // The very first answers of a restarted server are the worst, so they must not be missed.
        let interval = if compared.is_ok() { poll } else { CHECK_INTERVAL };
        let mut history = history.lock();
        // A reading that began before the end of the old process may have its answers.
        if history.gone.is_none_or(|gone| gone <= began) {
            history.fault = compared.as_ref().err().map(ToString::to_string);
            history.add(compared.ok());
        }
        drop(history);
        if ended.recv_timeout(interval.saturating_sub(began.elapsed())) != Err(RecvTimeoutError::Timeout) {
            return;
        }
    }
}
