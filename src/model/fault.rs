//! Says in which way a node fails on purpose, because its kit has asked for that.
//!
//! A *fault* only changes what clients see. The members of a cluster and the kit still reach the node, so a test can
//! change data while its clients can't hear of it. Faults are not stored.

use std::collections::VecDeque;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
use std::time::Duration;

use parking_lot::RwLock;

/// What happens to the traffic of clients.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum Fault {
    #[default]
    None,
    /// Nothing is read or sent, as if the process stood still.
    Hang,
    /// All that is sent arrives this much later.
    Slow(Duration),
    /// Connections end, and datagrams are lost.
    Cut,
    /// Every request gets the error of a Nacos that is starting.
    Fail,
}

impl Fault {
    /// Whether the requests of clients are carried out.
    pub(crate) fn serves(self) -> bool {
        matches!(self, Self::None | Self::Slow(_))
    }
}

/// The faults of one node, which all of its parts share.
#[derive(Debug, Default)]
pub(crate) struct Faults {
    fault: RwLock<Fault>,
    /// Whether registrations are refused.
    is_refusing: AtomicBool,
}

impl Faults {
    pub(crate) fn now(&self) -> Fault {
        *self.fault.read()
    }

    /// Replaces the fault, and returns the former one.
    pub(crate) fn set(&self, fault: Fault) -> Fault {
        std::mem::replace(&mut self.fault.write(), fault)
    }

    pub(crate) fn is_refusing(&self) -> bool {
        self.is_refusing.load(SeqCst)
    }

    pub(crate) fn set_refusing(&self, refuses: bool) {
        self.is_refusing.store(refuses, SeqCst);
    }
}

/// What a fault keeps from being sent, the oldest first. Each item has its own delay, so delays don't add up. All times
/// count from one moment, which the caller chooses.
#[derive(Debug)]
pub(crate) struct Delayed<T>(VecDeque<(Duration, T)>);

impl<T> Default for Delayed<T> {
    fn default() -> Self {
        Self(VecDeque::new())
    }
}

impl<T> Delayed<T> {
    pub(crate) fn len(&self) -> usize {
        self.0.len()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Adds what would have been sent at `now`.
    pub(crate) fn push(&mut self, item: T, now: Duration) {
        self.0.push_back((now, item));
    }

    /// Returns when the oldest item may be sent, or `None` if there is none, or if it has to wait for the end of `fault`.
    pub(crate) fn due(&self, fault: Fault) -> Option<Duration> {
        let (since, _) = self.0.front()?;
        match fault {
            Fault::None | Fault::Fail => Some(*since),
            Fault::Slow(delay) => Some(*since + delay),
            Fault::Hang | Fault::Cut => None,
        }
    }

    pub(crate) fn oldest(&mut self) -> Option<&mut T> {
        self.0.front_mut().map(|(_, item)| item)
    }

    pub(crate) fn pop(&mut self) -> Option<T> {
        self.0.pop_front().map(|(_, item)| item)
    }
}
