//! Remembers whether a single node is *isolated*, which means that it has lost its own network.
//!
//! The node is *quiet* since its start, or since the latest request of a client on another machine. When a remote instance
//! is about to be taken from callers during such a quiet, it waits until `health::isolation` has found out why.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};

use foldhash::HashSet;
use parking_lot::RwLock;

use super::Service;
use crate::model::journal::Ending;

/// What the node knows about a quiet. Each quiet is named by the time of the request before it, in ms.
#[derive(Debug, Default)]
pub(crate) enum Finding {
    /// Nobody looks for an isolation, because the node is a member or that is switched off.
    #[default]
    Unwatched,
    /// This quiet is no isolation. A later one may be.
    RuledOut(u64),
    Suspected,
    /// The set has the numbers of the services that still have a living instance.
    Isolated(u64, HashSet<u64>),
}

#[derive(Default)]
pub(crate) struct Isolation {
    /// When the first quiet of this run began, in ms.
    began_ms: AtomicU64,
    request_ms: AtomicU64,
    /// When a request has last ended an isolation, or 0.
    ended_ms: AtomicU64,
    /// All isolations together excuse at most this many ms of one silence.
    longest_ms: AtomicU64,
    /// Whether the latest isolation has ended because it had lasted for `longest_ms`.
    has_timed_out: AtomicBool,
    /// Whether an instance waits for a finding.
    is_asked: AtomicBool,
    finding: RwLock<Finding>,
}

impl Isolation {
    /// Begins to look for isolations. The first quiet begins at `began_ms`.
    pub(crate) fn begin(&self, began_ms: u64, longest_ms: u64) {
        self.began_ms.store(began_ms, Relaxed);
        self.note_request(began_ms);
        self.longest_ms.store(longest_ms, Relaxed);
        self.set(Finding::RuledOut(0));
    }

    pub(crate) fn longest_ms(&self) -> u64 {
        self.longest_ms.load(Relaxed)
    }

    /// Lets all timeouts begin anew, because the network is back.
    pub(crate) fn note_end(&self, now_ms: u64) {
        self.ended_ms.store(now_ms, Relaxed);
        self.has_timed_out.store(false, Relaxed);
    }

    pub(crate) fn note_time_limit(&self) {
        self.has_timed_out.store(true, Relaxed);
    }

    /// Says how the latest isolation has ended, which may have been in the previous run.
    pub(crate) fn ending(&self) -> Ending {
        if matches!(*self.finding.read(), Finding::Unwatched) {
            Ending::Off
        } else if self.has_timed_out.load(Relaxed) {
            Ending::TimeLimit
        } else if self.has_had_request() {
            Ending::Well
        } else {
            Ending::Restart
        }
    }

    /// Whether another machine has sent a request in this run.
    pub(crate) fn has_had_request(&self) -> bool {
        self.request_ms() > self.began_ms.load(Relaxed)
    }

    pub(crate) fn ended_ms(&self) -> u64 {
        self.ended_ms.load(Relaxed)
    }

    /// Whether the node has been isolated at some time after `since_ms`.
    pub(crate) fn was_isolated(&self, since_ms: u64) -> bool {
        self.is_isolated() || self.ended_ms() > since_ms
    }

    /// Notes a request from another machine.
    #[inline]
    pub(crate) fn note_request(&self, now_ms: u64) {
        // Most requests only read, so that the cores can share the value.
        if self.request_ms() < now_ms {
            self.request_ms.store(now_ms, Relaxed);
        }
    }

    pub(crate) fn request_ms(&self) -> u64 {
        self.request_ms.load(Relaxed)
    }

    pub(super) fn ask(&self) {
        self.is_asked.store(true, Relaxed);
    }

    pub(crate) fn is_asked(&self) -> bool {
        self.is_asked.load(Relaxed)
    }

    pub(crate) fn set(&self, finding: Finding) {
        *self.finding.write() = finding;
        self.is_asked.store(false, Relaxed);
    }

    pub(crate) fn is_suspected(&self) -> bool {
        matches!(*self.finding.read(), Finding::Suspected)
    }

    pub(crate) fn is_isolated(&self) -> bool {
        matches!(*self.finding.read(), Finding::Isolated(..))
    }

    /// Returns for how many ms the node has been quiet, if that may excuse the remote instances of `service`.
    pub(super) fn quiet_ms(&self, service: &Service, now_ms: u64) -> Option<u64> {
        let request_ms = self.request_ms();
        let since_ms = match &*self.finding.read() {
            Finding::Unwatched => None,
            Finding::RuledOut(quiet) => (*quiet != request_ms).then_some(request_ms),
            Finding::Suspected => Some(request_ms),
            // A request doesn't end this at once, because all timeouts have to begin anew first.
            Finding::Isolated(quiet, served) => (!served.contains(&service.number())).then_some(*quiet),
        };
        since_ms.map(|since_ms| now_ms.saturating_sub(since_ms))
    }
}
