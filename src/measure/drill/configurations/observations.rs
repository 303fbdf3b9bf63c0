//! Records what the reader and the listeners of a drill get from the server, and decides which answers are wrong.
//!
//! All configurations exist during the whole drill, so "not found" is always wrong. An old text is only wrong for a
//! client that already had a newer one.

use std::sync::Arc;
use std::time::Instant;

use serde::Serialize;

use crate::measure::loadgen::configurations::{Catalog, Notice, Reading, Wrong};

/// Maximum number of wrong answers that the report of a round names.
const MAX_EXAMPLES: usize = 5;

/// One attempt of the reader to read all texts.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Survey {
    pub(super) began: Instant,
    pub(super) ended: Instant,
    /// Whether a request has failed, which ends a survey early.
    pub(super) is_refused: bool,
    /// Number of configurations for which the server did not return the last acknowledged text.
    pub(super) behind: u32,
}

impl Survey {
    pub(super) fn begin() -> Self {
        let now = Instant::now();
        Self { began: now, ended: now, is_refused: false, behind: 0 }
    }

    /// Returns whether the server has returned the last acknowledged text of every configuration.
    pub(super) fn is_complete(&self) -> bool {
        !self.is_refused && self.behind == 0
    }
}

/// The remarkable answers of one round.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
pub(super) struct Answers {
    /// Number of reads that got "not found".
    pub(super) not_found: u64,
    /// Number of reads that got an older text than an earlier read.
    pub(super) older: u64,
    /// Number of reads that got a text that was never published.
    pub(super) foreign: u64,
    /// Number of times that a listener has passed one of these three answers on to its application.
    pub(super) wrong_events: u64,
    /// Number of reads that got the previous text although a newer one was acknowledged. This is no fault.
    pub(super) stale_reads: u64,
    /// Number of notifications after which a listener got the text that it already had. This is no fault.
    pub(super) needless_notifications: u64,
    /// The first wrong answers.
    pub(super) examples: Vec<String>,
}

#[derive(Debug, Clone, Copy, Default)]
struct ListenerState {
    /// The version that the application has, or 0 if it has no intact text.
    version: u64,
    /// When the listener sent the last request by which the server has confirmed its text.
    confirmed: Option<Instant>,
}

/// What all clients of a drill have noticed so far.
pub(super) struct Observations {
    catalog: Arc<Catalog>,
    /// The newest version that the reader has got. The index is the key.
    read: Vec<u64>,
    /// The listener with the index `n` listens to the key `n % catalog.count`.
    listeners: Vec<ListenerState>,
    answers: Answers,
    /// The surveys of the present round. Those that have failed in a row are merged into one.
    pub(super) surveys: Vec<Survey>,
    /// The last reason why a request of a listener has failed.
    pub(super) fault: Option<String>,
}

impl Observations {
    pub(super) fn new(catalog: &Arc<Catalog>, listeners: u32) -> Self {
        Self {
            catalog: Arc::clone(catalog),
            read: vec![0; catalog.count as usize],
            listeners: vec![ListenerState::default(); listeners as usize],
            answers: Answers::default(),
            surveys: Vec::new(),
            fault: None,
        }
    }

    /// Takes note of an answer that the reader has got. `acknowledged` is the last version that the server had
    /// acknowledged when the request was sent.
    pub(super) fn add_reading(&mut self, key: u32, reading: Reading, acknowledged: u64) {
        let Some(newest) = self.read.get_mut(key as usize) else { return };
        match self.catalog.check(key, reading, *newest) {
            Ok(version) => {
                *newest = version;
                self.answers.stale_reads += u64::from(version < acknowledged);
            }
            Err(wrong) => {
                match wrong {
                    Wrong::NotFound => self.answers.not_found += 1,
                    Wrong::Older => self.answers.older += 1,
                    Wrong::Foreign => self.answers.foreign += 1,
                }
                self.add_example("a read", key, wrong);
            }
        }
    }

    pub(super) fn add_survey(&mut self, survey: Survey) {
        match self.surveys.last_mut() {
            Some(last) if last.is_refused && survey.is_refused => {
                (last.ended, last.behind) = (survey.ended, last.behind.max(survey.behind));
            }
            _ => self.surveys.push(survey),
        }
    }

    /// Takes note of something that the listener `number` has noticed.
    pub(super) fn add_notice(&mut self, number: u32, notice: Notice) {
        let Some(listener) = self.listeners.get_mut(number as usize) else { return };
        let key = number % self.catalog.count;
        match notice {
            Notice::Confirmed(asked) => listener.confirmed = Some(asked),
            Notice::Event { reading, .. } => {
                let checked = self.catalog.check(key, reading, listener.version);
                listener.version = if let Reading::Version(version) = reading { version } else { 0 };
                if let Err(wrong) = checked {
                    self.answers.wrong_events += 1;
                    self.add_example("a listener", key, wrong);
                }
            }
            Notice::Needless => self.answers.needless_notifications += 1,
            Notice::Failed(failure) => self.fault = Some(failure.to_string()),
        }
    }

    fn add_example(&mut self, client: &str, key: u32, wrong: Wrong) {
        if self.answers.examples.len() < MAX_EXAMPLES {
            self.answers.examples.push(format!("{client} of {} got {}", self.catalog.data_id(key), wrong.name()));
        }
    }

    /// Returns whether the server has answered all requests of a survey that began at `since` or later.
    pub(super) fn has_served_all(&self, since: Instant) -> bool {
        self.surveys.iter().any(|survey| survey.began >= since && !survey.is_refused)
    }

    /// Returns the number of listeners whose texts the server has not confirmed since the time `since`.
    pub(super) fn listeners_away(&self, since: Instant) -> u32 {
        self.listeners.iter().filter(|listener| listener.confirmed < Some(since)).count() as u32
    }

    /// Returns the number of listeners that don't have the last acknowledged text.
    pub(super) fn listeners_behind(&self) -> u32 {
        let keys = (0..self.catalog.count).cycle();
        let listeners = self.listeners.iter().zip(keys);
        listeners.filter(|(listener, key)| listener.version < self.catalog.acknowledged(*key)).count() as u32
    }

    /// Returns the answers of the present round, and begins the next one.
    pub(super) fn end_round(&mut self) -> Answers {
        self.surveys.clear();
        std::mem::take(&mut self.answers)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn observations() -> Observations {
        Observations::new(&Arc::new(Catalog::new(2, "p", ("public", "G"), 64)), 3)
    }

    #[test]
    fn an_old_text_is_only_wrong_after_a_newer_one() {
        let mut seen = observations();
        for reading in [1, 1, 2, 1].map(Reading::Version) {
            seen.add_reading(0, reading, 2);
        }
        seen.add_reading(1, Reading::NotFound, 1);
        seen.add_reading(1, Reading::Foreign, 1);
        let answers = seen.end_round();
        assert_eq!([answers.stale_reads, answers.older, answers.not_found, answers.foreign], [2, 1, 1, 1]);
        assert_eq!(answers.examples[0], "a read of p-00000.yaml got an older text");
        assert_eq!(seen.end_round(), Answers::default());
    }

    #[test]
    fn an_event_is_wrong_unless_it_brings_a_newer_text() {
        let (mut seen, notified) = (observations(), Instant::now());
        for (reading, wrong_events) in [
            (Reading::Version(1), 0),
            (Reading::Version(3), 0),
            (Reading::Version(2), 1),
            (Reading::NotFound, 1),
            (Reading::Foreign, 1),
            (Reading::Version(4), 0),
        ] {
            seen.add_notice(2, Notice::Event { reading, notified });
            assert_eq!(seen.end_round().wrong_events, wrong_events, "{reading:?}");
        }
    }

    #[test]
    fn a_listener_is_away_until_the_restarted_server_confirms_its_text() {
        let (mut seen, before) = (observations(), Instant::now());
        let gone = before + std::time::Duration::from_secs(1);
        seen.add_notice(0, Notice::Confirmed(before));
        seen.add_notice(1, Notice::Confirmed(gone));
        assert_eq!([seen.listeners_away(before), seen.listeners_away(gone)], [1, 2]);
    }
}
