//! Records everything that the simulated clients observe during `nacre drill`.

use std::time::{Duration, Instant};

use parking_lot::Mutex;

/// The result of reading the instance lists of all services once.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(super) struct Survey {
    /// Number of instance lists that the server returned.
    pub(super) served: u32,
    /// Number of instance lists that the server did not return, because it was down, answered with an error or was too
    /// slow.
    pub(super) refused: u32,
    /// Number of instances that are missing in the instance lists, although their clients send heartbeats.
    pub(super) missing: u32,
    /// Number of instances that the server marked as unhealthy in the instance lists.
    pub(super) unhealthy: u32,
    /// Number of returned instance lists without any instance.
    pub(super) empty: u32,
    /// How long it took to read the lists.
    pub(super) took: Duration,
}

impl Survey {
    /// Returns whether the server returned the instance lists of all services, and no instance was missing in them.
    pub(super) fn is_complete(&self) -> bool {
        self.refused == 0 && self.missing == 0
    }

    /// Returns whether the server returned any instance list after it was started at `start`. The survey has ended at
    /// `end`. If it began before `start`, its lists may still be from before the restart.
    pub(super) fn has_served(&self, end: Duration, start: Duration) -> bool {
        self.served > 0 && end >= start + self.took
    }
}

/// Something that a simulated client observed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Event {
    /// A client has read the instance lists of all services.
    Survey(Survey),
    /// A client has tried to send a heartbeat three times without success. If the client uses gRPC, it was a health
    /// check instead.
    BeatFailed,
    /// A client has noticed that the server did not know its instance any more. The server answered a heartbeat with
    /// code 20404, or it did not list the instance when a gRPC client came back.
    Forgotten,
    /// A client registered again after the server had forgotten it.
    Reregistered,
    /// A client failed three times to register again.
    RegistrationFailed,
    /// The server has pushed a list to the subscriber. Of the instances of this service, `missing` were not in it.
    Pushed { missing: u32 },
}

impl Event {
    /// Returns how many instances were missing in the list that this event is about, if the list was pushed.
    pub(super) fn missing_in_push(self) -> Option<u32> {
        if let Self::Pushed { missing } = self { Some(missing) } else { None }
    }
}

/// An event, and the time at which it happened. The time is counted from the start of the event log.
pub(super) type Entry = (Duration, Event);

/// All events of one run of `nacre drill`, in chronological order.
#[derive(Debug)]
pub(super) struct EventLog {
    start: Instant,
    entries: Mutex<Vec<Entry>>,
}

impl EventLog {
    pub(super) fn new() -> Self {
        Self { start: Instant::now(), entries: Mutex::default() }
    }

    /// Adds an event with the current time.
    pub(super) fn add(&self, event: Event) {
        self.entries.lock().push((self.now(), event));
    }

    /// Returns the time since the start of this log.
    pub(super) fn now(&self) -> Duration {
        self.start.elapsed()
    }

    /// Returns all events that happened at or after `start`.
    pub(super) fn since(&self, start: Duration) -> Vec<Entry> {
        self.entries.lock().iter().filter(|(at, _)| *at >= start).copied().collect()
    }

    /// Returns for how long all instance lists have been complete without interruption. A list is complete when no
    /// instance is missing in it. The time before `start` doesn't count.
    pub(super) fn complete_for(&self, start: Duration) -> Duration {
        let entries = self.entries.lock();
        let surveys = surveys(&entries).rev().take_while(|(at, survey)| *at >= start && survey.is_complete());
        surveys.last().map_or(Duration::ZERO, |(at, _)| self.now().saturating_sub(at))
    }

    /// Returns whether the server has returned any instance list since `start`.
    pub(super) fn has_served(&self, start: Duration) -> bool {
        surveys(&self.entries.lock()).rev().any(|(at, survey)| survey.has_served(at, start))
    }
}

/// Returns the surveys (readings of all instance lists) among the events, in chronological order.
pub(super) fn surveys(entries: &[Entry]) -> impl DoubleEndedIterator<Item = (Duration, Survey)> + '_ {
    entries.iter().filter_map(|(at, event)| match event {
        Event::Survey(survey) => Some((*at, *survey)),
        _ => None,
    })
}
