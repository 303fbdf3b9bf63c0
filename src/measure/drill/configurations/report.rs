//! Creates the report of `nacre drill --configurations`, and decides whether the server has passed the test.

use std::time::Instant;

use serde::Serialize;

use super::observations::{Answers, Survey};
use crate::error::{Error, Result};
use crate::measure::drill::flags::DrillFlags;
use crate::measure::drill::outline::{self, Outline};
use crate::measure::loadgen::RunInfo;
use crate::measure::loadgen::configurations::TextVerification;
use crate::measure::loadgen::report::chart::{Chart, Series, time_chart};
use crate::measure::loadgen::report::{Report, Section, Table, figure, grouped};
use crate::model::verdict::Verdict;

const NOTES: &[&str] = &[
    "A real client deletes its local copy of a text when the server answers \"not found\". An event is wrong if it tells \
     an application that its text is gone, or gives it an older or a damaged text.",
    "The gap is the time from the stop until the server returned all acknowledged texts and went on to do so. It \
     includes the time without a server.",
    "A stale read returns the previous text just after a publication. A needless notification leads to no event. \
     Neither counts against the server.",
];

/// The results of one restart of the server.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub(super) struct Round {
    /// Number of publications that the server has acknowledged in this round before it was gone.
    publications: u64,
    /// Milliseconds from the attempt to stop the server until its process had ended.
    gone_ms: u64,
    /// Milliseconds from the start of the server until it had answered a read of every configuration.
    start_to_answers_ms: Option<u64>,
    /// Milliseconds from the stop of the server until it returned all acknowledged texts and went on to do so.
    gap_ms: Option<u64>,
    #[serde(flatten)]
    pub(super) answers: Answers,
    /// Whether the restarted server has the texts that it had acknowledged before.
    pub(super) verification: TextVerification,
    /// Number of listeners that could not listen again after the restart.
    pub(super) listeners_away: u32,
    /// The reason why the restarted server did not accept new texts.
    pub(super) publication_fault: Option<String>,
    /// Number of listeners that did not get the new texts. `None` if these could not be published.
    pub(super) listeners_behind: Option<u32>,
    /// Milliseconds from the acknowledgement of the last new text until all listeners had theirs.
    pub(super) informed_ms: Option<u64>,
    /// When the stop began, when the process had ended, and when the server was started again.
    #[serde(skip)]
    moments: [Instant; 3],
    #[serde(skip)]
    surveys: Vec<Survey>,
}

impl Round {
    pub(super) fn new(publications: u64, stop: Instant, gone: Instant, start: Instant) -> Self {
        Self {
            publications,
            gone_ms: ms_between(stop, gone),
            start_to_answers_ms: None,
            gap_ms: None,
            answers: Answers::default(),
            verification: TextVerification::default(),
            listeners_away: 0,
            publication_fault: None,
            listeners_behind: None,
            informed_ms: None,
            moments: [stop, gone, start],
            surveys: Vec::new(),
        }
    }

    /// Calculates the times of the restart. The surveys must end before new texts are published.
    pub(super) fn add_surveys(&mut self, surveys: &[Survey]) {
        let [stop, gone, start] = self.moments;
        let after = || surveys.iter().filter(|survey| survey.ended >= gone);
        let answered = after().find(|survey| survey.began >= gone && !survey.is_refused);
        self.start_to_answers_ms = answered.map(|survey| ms_between(start, survey.ended));
        let complete = after().rev().take_while(|survey| survey.began >= gone && survey.is_complete()).last();
        self.gap_ms = complete.map(|survey| ms_between(stop, survey.ended));
        self.surveys = surveys.to_vec();
    }

    /// Returns the reasons why the server has failed the test.
    fn reasons(&self, flags: &DrillFlags) -> Vec<String> {
        let Answers { not_found, older, foreign, wrong_events, .. } = self.answers;
        let counts = [
            (not_found, "reads got a wrong \"not found\""),
            (older, "reads got an older text than before"),
            (foreign, "reads got a text that was never published"),
            (wrong_events, "events of listeners were wrong"),
            (self.listeners_away.into(), "listeners could not listen again"),
            (self.listeners_behind.unwrap_or_default().into(), "listeners did not get a new text after the restart"),
        ];
        let counts = counts.iter().filter(|(count, _)| *count > 0);
        let mut reasons: Vec<String> = counts.map(|(count, what)| format!("{count} {what}.")).collect();
        if self.start_to_answers_ms.is_none() {
            reasons.push("The server did not answer all reads after its start.".into());
        }
        if !self.verification.is_good() {
            reasons.push(self.verification.sentence());
        }
        reasons.extend(self.publication_fault.as_ref().map(|fault| format!("After the restart, {fault}.")));
        match (flags.max_gap_ms, self.gap_ms) {
            (Some(limit), Some(gap)) if gap > limit => {
                reasons.push(format!("The texts were incomplete for {gap} ms; the limit is {limit} ms."));
            }
            (Some(_), None) => reasons.push("The texts did not become complete again, or did not stay so.".into()),
            _ => {}
        }
        reasons
    }

    fn rows(&self) -> [(&'static str, Option<u64>); 15] {
        let (answers, found) = (&self.answers, &self.verification);
        [
            ("publications before the stop", Some(self.publications)),
            ("stop to end of the process, ms", Some(self.gone_ms)),
            ("start to all reads answered, ms", self.start_to_answers_ms),
            ("stop to complete texts (gap), ms", self.gap_ms),
            ("acknowledged texts lost", Some(found.missing + found.older + found.foreign)),
            ("texts that can't be read", Some(found.unread)),
            ("reads with a wrong \"not found\"", Some(answers.not_found)),
            ("reads with an older text", Some(answers.older)),
            ("reads with a damaged text", Some(answers.foreign)),
            ("wrong events of listeners", Some(answers.wrong_events)),
            ("listeners that did not return", Some(self.listeners_away.into())),
            ("listeners without the next text", self.listeners_behind.map(u64::from)),
            ("next text to all listeners, ms", self.informed_ms),
            ("stale reads (no fault)", Some(answers.stale_reads)),
            ("needless notifications (no fault)", Some(answers.needless_notifications)),
        ]
    }

    /// Draws what the reader has got of `count` configurations. On the time axis, 0 is the stop of the server.
    fn chart(&self, number: usize, count: u32) -> Chart {
        let [stop, _, start] = self.moments;
        let seconds = |at: Instant| (at.max(stop) - stop).as_secs_f64() - (stop - at.min(stop)).as_secs_f64();
        let end = self.surveys.last().map_or(1.0, |last| seconds(last.ended));
        let begin = self.surveys.first().map_or(0.0, |first| seconds(first.began)).min(0.0);
        let periods = |value: &dyn Fn(&Survey) -> u32| {
            let ends = self.surveys.iter().skip(1).map(|next| seconds(next.began)).chain([end]);
            self.surveys
                .iter()
                .zip(ends)
                .map(|(survey, end)| (seconds(survey.began), end, value(survey).into()))
                .collect()
        };
        let series = [
            Series { name: "not the acknowledged text", periods: periods(&|survey| survey.behind) },
            Series {
                name: "no answer",
                periods: periods(&|survey| u32::from(survey.is_refused) * (count - survey.behind)),
            },
        ];
        let marks = [(0.0, "stop".to_owned()), (seconds(start), "start".to_owned())];
        time_chart(&format!("Round {number}: configurations that the reader missed"), (begin, end), &series, &marks)
    }
}

fn ms_between(earlier: Instant, later: Instant) -> u64 {
    later.saturating_duration_since(earlier).as_millis() as u64
}

/// The results of `nacre drill --configurations`, as they are written to the JSON report.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub(in crate::measure::drill) struct DrillFigures {
    #[serde(flatten)]
    outline: Outline,
    /// Whether the clients used gRPC instead of HTTP.
    grpc: bool,
    /// Number of listeners.
    clients: u32,
    configurations: u32,
    seed: u64,
    good: bool,
    /// The reasons why the server failed the test, as sentences for the report.
    reasons: Vec<String>,
    rounds: Vec<Round>,
    /// The reason why configurations of the drill are left on the server.
    removal_fault: Option<String>,
}

impl DrillFigures {
    pub(super) fn new(info: RunInfo, flags: &DrillFlags, count: u32, rounds: Vec<Round>, removed: Result<()>) -> Self {
        let mut reasons = Vec::new();
        for (number, round) in (1..).zip(&rounds) {
            reasons.extend(round.reasons(flags).iter().map(|reason| format!("Round {number}: {reason}")));
        }
        Self {
            outline: Outline::new(info, flags),
            grpc: flags.target.grpc,
            clients: flags.clients,
            configurations: count,
            seed: flags.seed,
            good: reasons.is_empty(),
            reasons,
            rounds,
            removal_fault: removed.err().map(|error| error.to_string()),
        }
    }

    /// Prints the report and writes its files.
    ///
    /// # Errors
    /// [`Error::Unavailable`] when the server has passed the test, but the drill has left configurations on it.
    pub(in crate::measure::drill) fn publish(&self, flags: &DrillFlags) -> Result<Verdict> {
        let verdict = self.report().publish(self, flags.target.json.as_deref(), flags.html.as_deref())?;
        match &self.removal_fault {
            Some(fault) if self.good => Err(Error::Unavailable(fault.clone())),
            _ => Ok(verdict),
        }
    }

    fn report(&self) -> Report {
        let mut table = Table::new(&["figure"]);
        let (mut charts, mut remarks) = (Vec::new(), self.reasons.clone());
        for (number, round) in (1..).zip(&self.rounds) {
            let values = round.rows().map(|(name, value)| (name, figure(value.map_or(f64::NAN, |n| n as f64), 0)));
            table.column(format!("round {number}"), values);
            charts.push(round.chart(number, self.configurations));
            remarks.extend(round.answers.examples.iter().map(|example| format!("In round {number}, {example}.")));
        }
        remarks.extend(self.removal_fault.as_ref().map(|fault| format!("At the end, {fault}.")));
        remarks.push(outline::verdict(self.good, "no configuration was lost, missing or outdated"));
        let clients = format!(
            "{} listen to {} configurations over {}; all texts are read every {} ms",
            grouped(self.clients.into()),
            grouped(self.configurations.min(self.clients).into()),
            if self.grpc { "gRPC" } else { "HTTP" },
            self.outline.poll_ms
        );
        Report {
            title: format!(
                "Restart drill with {} configurations: {}",
                grouped(self.configurations.into()),
                self.outline.label
            ),
            overview: Default::default(),
            facts: self.outline.facts("clients", clients),
            sections: vec![Section {
                heading: "What readers and listeners noticed".into(),
                charts,
                table,
                notes: NOTES,
            }],
            is_good: self.good,
            remarks,
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    /// Returns a round in which the server is stopped at 100 ms, gone at 110 ms and started at 200 ms. Each survey is
    /// given as its beginning in milliseconds, whether it was refused, and the number of texts that were behind.
    fn round(surveys: &[(u64, bool, u32)]) -> Round {
        let zero = Instant::now();
        let at = |ms| zero + Duration::from_millis(ms);
        let survey = |&(ms, is_refused, behind)| Survey { began: at(ms), ended: at(ms + 5), is_refused, behind };
        let mut round = Round::new(1, at(100), at(110), at(200));
        round.add_surveys(&surveys.iter().map(survey).collect::<Vec<_>>());
        round
    }

    #[test]
    fn the_gap_ends_when_the_texts_stay_complete() {
        let times = |round: Round| (round.start_to_answers_ms, round.gap_ms);
        let (before, down) = ((50, false, 0), (120, true, 0));
        assert_eq!(times(round(&[before, down, (300, false, 0), (400, false, 0)])), (Some(105), Some(205)));
        assert_eq!(times(round(&[before, (300, false, 0), (400, false, 1), (500, false, 0)])), (Some(105), Some(405)));
        assert_eq!(times(round(&[before, down, (300, false, 2)])), (Some(105), None));
        assert_eq!(times(round(&[before, down])), (None, None));
    }

    #[test]
    fn every_wrong_answer_is_a_reason_for_a_bad_verdict() {
        let (good, flags) = (round(&[(300, false, 0)]), DrillFlags { max_gap_ms: Some(205), ..DrillFlags::default() });
        let reasons = |change: fn(&mut Round)| {
            let mut round = good.clone();
            change(&mut round);
            round.reasons(&flags).len()
        };
        assert_eq!(reasons(|round| (round.answers.stale_reads, round.answers.needless_notifications) = (9, 9)), 0);
        let faults: [fn(&mut Round); 11] = [
            |round| round.answers.not_found = 1,
            |round| round.answers.older = 1,
            |round| round.answers.foreign = 1,
            |round| round.answers.wrong_events = 1,
            |round| round.verification.missing = 1,
            |round| round.verification.older = 1,
            |round| round.listeners_away = 1,
            |round| round.listeners_behind = Some(1),
            |round| round.publication_fault = Some("status 503".into()),
            |round| round.start_to_answers_ms = None,
            |round| round.gap_ms = Some(206),
        ];
        assert_eq!(faults.map(reasons), [1; 11]);
    }
}
