//! Calculates the results of one round of `nacre drill` from the log of events. In each round, the server is stopped
//! and started again.

use std::time::Duration;

use serde::Serialize;

use super::events::{Entry, Event, surveys};

/// The times at which `nacre drill` stopped the server and started it again. This happens in several rounds, and each
/// round has its own times.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(super) struct Moments {
    /// Time from the start of the simulated clients until `nacre drill` began to stop the server.
    pub(super) stop: Duration,
    /// Time from the start of the simulated clients until the server process had ended.
    pub(super) gone: Duration,
    /// Time from the start of the simulated clients until `nacre drill` started the server again.
    pub(super) start: Duration,
}

/// What the simulated clients noticed when the server was stopped and started again.
#[derive(Debug, Clone, PartialEq, Default, Serialize)]
pub(super) struct Figures {
    /// Milliseconds from the attempt to stop the server until the server process had ended.
    pub(super) gone_ms: u64,
    /// Milliseconds from the start of the server until it returned an instance list.
    pub(super) start_to_first_list_ms: Option<u64>,
    /// Milliseconds from the start of the server until all instance lists were complete and stayed complete.
    pub(super) start_to_complete_ms: Option<u64>,
    /// Milliseconds from the stop of the server until all instance lists were complete again and stayed complete.
    pub(super) gap_ms: Option<u64>,
    /// Number of instances that were missing when the restarted server returned instance lists for the first time.
    pub(super) first_missing: Option<u32>,
    /// Largest number of instances that were missing in the returned instance lists at the same time.
    pub(super) max_missing: u32,
    /// For how long instances were missing in the instance lists, added up over all instances. For example, 10
    /// instances that are missing for 3 s result in 30 s.
    pub(super) missing_instance_s: f64,
    /// Largest number of instances that were shown as unhealthy at the same time.
    pub(super) max_unhealthy: u32,
    /// Number of returned instance lists without any instance.
    pub(super) empty_lists: u64,
    /// Number of failed requests for an instance list.
    pub(super) refused_lists: u64,
    /// Number of heartbeats that failed, each after three attempts. With gRPC, these are health checks.
    pub(super) failed_beats: u64,
    /// Number of heartbeats for instances that the server did not know. With gRPC, this is the number of clients whose
    /// instance was not listed when they came back.
    pub(super) unknown_beats: u64,
    /// Number of times that a client registered its instance again, because the server did not know it any more. Every
    /// gRPC client repeats its registration after a restart. It is only counted if the server had lost the instance.
    pub(super) reregistrations: u64,
    /// Number of times that a client could not register its instance again after the server had forgotten it.
    pub(super) failed_registrations: u64,
    /// Largest number of instances that were missing in a list that the server pushed to the subscriber. `None` if the
    /// server pushed no list.
    pub(super) max_missing_in_push: Option<u32>,
}

impl Figures {
    /// Calculates what the simulated clients noticed of one server restart. Ignores events from before the server was
    /// stopped.
    pub(super) fn new(moments: Moments, entries: &[Entry]) -> Self {
        let Moments { stop, gone, start } = moments;
        let entries: Vec<Entry> = entries.iter().filter(|(at, _)| *at >= stop).copied().collect();
        let since = |begin: Duration, end: Option<Duration>| Some(end?.saturating_sub(begin).as_millis() as u64);
        let first_served = surveys(&entries).find(|(at, survey)| survey.has_served(*at, start));
        let last_incomplete = surveys(&entries).rev().find(|(_, survey)| !survey.is_complete()).map(|(at, _)| at);
        let complete = surveys(&entries).map(|(at, _)| at).find(|at| *at >= start && Some(*at) > last_incomplete);
        let count = |event: Event| entries.iter().filter(|(_, other)| *other == event).count() as u64;
        let mut figures = Self {
            gone_ms: (gone - stop).as_millis() as u64,
            start_to_first_list_ms: since(start, first_served.map(|(at, _)| at)),
            start_to_complete_ms: since(start, complete),
            gap_ms: since(stop, complete),
            first_missing: first_served.map(|(_, survey)| survey.missing),
            failed_beats: count(Event::BeatFailed),
            unknown_beats: count(Event::Forgotten),
            reregistrations: count(Event::Reregistered),
            failed_registrations: count(Event::RegistrationFailed),
            max_missing_in_push: entries.iter().filter_map(|(_, event)| event.missing_in_push()).max(),
            ..Self::default()
        };
        // An instance that is missing in one survey (a reading of all lists) counts as missing until the next survey.
        let ends = surveys(&entries).skip(1).map(|(at, _)| Some(at)).chain([None]);
        for ((at, survey), end) in surveys(&entries).zip(ends) {
            let seconds = end.map_or(0.0, |end| (end - at).as_secs_f64());
            figures.missing_instance_s += f64::from(survey.missing) * seconds;
            figures.max_missing = figures.max_missing.max(survey.missing);
            figures.max_unhealthy = figures.max_unhealthy.max(survey.unhealthy);
            figures.empty_lists += u64::from(survey.empty);
            figures.refused_lists += u64::from(survey.refused);
        }
        figures
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::measure::drill::events::Survey;

    const MOMENTS: Moments = Moments {
        stop: Duration::from_millis(1_000),
        gone: Duration::from_millis(1_010),
        start: Duration::from_millis(1_500),
    };

    fn at(ms: u64, event: Event) -> Entry {
        (Duration::from_millis(ms), event)
    }

    fn survey(served: u32, refused: u32, missing: u32) -> Event {
        let (unhealthy, empty, took) = (missing / 2, u32::from(missing == 10), Duration::from_millis(1));
        Event::Survey(Survey { served, refused, missing, unhealthy, empty, took })
    }

    /// Returns the events of one server restart. The instance lists lack 10 instances at 2.0 s, 4 at 2.5 s, and none at
    /// 3.0 s.
    fn entries() -> Vec<Entry> {
        vec![
            at(500, survey(2, 0, 0)),
            at(900, Event::Forgotten),
            at(1_100, survey(0, 2, 0)),
            at(1_200, Event::BeatFailed),
            at(2_000, survey(2, 0, 10)),
            at(2_100, Event::Pushed { missing: 3 }),
            at(2_200, Event::Forgotten),
            at(2_201, Event::Reregistered),
            at(2_500, survey(2, 0, 4)),
            at(3_000, survey(2, 0, 0)),
            at(3_500, survey(2, 0, 0)),
        ]
    }

    #[test]
    fn a_round_is_summed_up() {
        let expected = Figures {
            gone_ms: 10,
            start_to_first_list_ms: Some(500),
            start_to_complete_ms: Some(1_500),
            gap_ms: Some(2_000),
            first_missing: Some(10),
            max_missing: 10,
            // 10 instances are missing for half a second, and 4 for another half.
            missing_instance_s: 7.0,
            max_unhealthy: 5,
            empty_lists: 1,
            refused_lists: 2,
            failed_beats: 1,
            unknown_beats: 1,
            reregistrations: 1,
            failed_registrations: 0,
            max_missing_in_push: Some(3),
        };
        assert_eq!(Figures::new(MOMENTS, &entries()), expected);
    }

    #[test]
    fn a_list_from_before_the_stop_is_not_the_first_one_after_the_start() {
        let mut entries = entries();
        let old = Survey { served: 1, refused: 1, took: Duration::from_millis(600), ..Survey::default() };
        entries.insert(4, at(1_510, Event::Survey(old)));
        assert_eq!(Figures::new(MOMENTS, &entries).start_to_first_list_ms, Some(500));
    }

    #[test]
    fn lists_must_stay_complete() {
        let mut entries = entries();
        entries.push(at(4_000, survey(2, 0, 1)));
        assert_eq!(Figures::new(MOMENTS, &entries).gap_ms, None);
        entries.push(at(4_500, survey(1, 1, 0)));
        entries.push(at(5_000, survey(2, 0, 0)));
        let figures = Figures::new(MOMENTS, &entries);
        assert_eq!((figures.gap_ms, figures.missing_instance_s), (Some(4_000), 7.5));
    }

    #[test]
    fn a_server_that_never_comes_back_has_no_times() {
        let figures = Figures::new(MOMENTS, &entries()[..4]);
        assert_eq!((figures.start_to_first_list_ms, figures.gap_ms, figures.first_missing), (None, None, None));
    }
}
