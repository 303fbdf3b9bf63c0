//! Creates the report of `nacre drill`, and decides whether the server has passed the test.

use std::time::Duration;

use serde::Serialize;

use super::events::{Event, Survey, surveys};
use super::figures::{Figures, Moments};
use super::outline::{Outline, verdict};
use super::round::Round;
use super::timeline::Timeline;
use crate::measure::drill::flags::DrillFlags;
use crate::measure::loadgen::RunInfo;
use crate::measure::loadgen::report::chart::{Chart, Lane, Series, lane_chart, lane_text, time_chart};
use crate::measure::loadgen::report::{Report, Section, Table, figure, grouped};

/// The charts count failed requests per period of this length, in milliseconds.
const PERIOD_MS: u64 = 250;

const NOTES: &[&str] = &[
    "Missing instances are those whose clients beat and that are not in the served lists. Instance-seconds are the number \
     of missing instances multiplied by the time for which they were missing.",
    "The gap is the time from the stop until all lists were complete and stayed so. It includes the time without a \
     server.",
    "Clients behave like nacos-client 1.4.2. They try every request three times, and register again when the server \
     answers a beat with code 20404.",
    "As soon as the restarted server serves a list, one more instance is registered in each subscribed service. A push is \
     lost when no datagram tells the subscriber about this instance during the round.",
];

/// The notes of a drill whose clients use gRPC.
const GRPC_NOTES: &[&str] = &[
    "Missing instances are those whose clients live and that are not in the served lists. Instance-seconds are the number \
     of missing instances multiplied by the time for which they were missing.",
    "The gap is the time from the stop until all lists were complete and stayed so. It includes the time without a \
     server.",
    "Clients behave like nacos-client 2.5. They connect again as soon as they can, and repeat their registrations within \
     3 s. A client only counts as one that had to register again if the server didn't list its instance any more.",
    "As soon as the restarted server serves a list, one more instance is registered in each subscribed service. A push is \
     lost when no message tells the subscriber about this instance during the round.",
];

/// The results of `nacre drill`, as they are written to the JSON report.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub(super) struct DrillFigures {
    #[serde(flatten)]
    outline: Outline,
    /// Whether the clients used gRPC instead of HTTP.
    grpc: bool,
    clients: u32,
    services: u32,
    beat_interval_ms: u64,
    seed: u64,
    good: bool,
    /// The reasons why the server failed the test, as sentences for the report.
    reasons: Vec<String>,
    rounds: Vec<Round>,
    timelines: Vec<Timeline>,
}

impl DrillFigures {
    pub(super) fn new(info: RunInfo, flags: &DrillFlags, rounds: Vec<Round>) -> Self {
        let number = |(index, round)| (index + 1, round);
        let reasons: Vec<String> = (rounds.iter().enumerate().map(number))
            .flat_map(|(number, round)| {
                exceeded_limits(flags, round).into_iter().map(move |reason| format!("Round {number}: {reason}."))
            })
            .collect();
        let outline = Outline::new(info, flags);
        let label = &outline.label;
        let timelines = rounds.iter().enumerate().map(|(index, round)| {
            let name = if rounds.len() == 1 { label.clone() } else { format!("{label}, round {}", index + 1) };
            Timeline::new(name, flags.clients, round)
        });
        Self {
            timelines: timelines.collect(),
            outline,
            grpc: flags.target.grpc,
            clients: flags.clients,
            services: flags.services,
            beat_interval_ms: flags.beat_interval.as_millis() as u64,
            seed: flags.seed,
            good: reasons.is_empty(),
            reasons,
            rounds,
        }
    }

    /// Returns the report. Its first chart shows each restart of the server. For comparison, it also shows the restarts
    /// in `earlier`, which come from the files of earlier runs of `nacre drill`.
    pub(super) fn report(&self, earlier: &[Timeline]) -> Report {
        let mut table = Table { head: vec!["figure".into()], rows: Vec::new() };
        for (index, round) in self.rounds.iter().enumerate() {
            table.column(format!("round {}", index + 1), rows(round, self.grpc));
        }
        let sign_of_life =
            if self.grpc { "connected by gRPC".into() } else { format!("a beat every {} ms", self.beat_interval_ms) };
        let clients = format!(
            "{} in {} services, {sign_of_life}; all lists are read every {} ms",
            grouped(self.clients.into()),
            self.services,
            self.outline.poll_ms
        );
        let has_loss = |round: &Round| {
            let Figures { max_missing, max_missing_in_push, reregistrations, .. } = round.figures;
            max_missing > 0 || max_missing_in_push > Some(0) || reregistrations > 0
        };
        let success = if self.rounds.iter().any(has_loss) {
            "it has lost instances, but no more than the limits allow"
        } else {
            "no instance was missing, and no client had to register again"
        };
        Report {
            title: format!("Restart drill: {}", self.outline.label),
            overview: overview(&[&self.timelines, earlier].concat()),
            facts: self.outline.facts("clients", clients),
            sections: vec![Section {
                heading: "What clients and consumers noticed".into(),
                charts: self
                    .rounds
                    .iter()
                    .enumerate()
                    .flat_map(|(index, round)| charts(index + 1, round, self.grpc))
                    .collect(),
                table,
                notes: if self.grpc { GRPC_NOTES } else { NOTES },
            }],
            is_good: self.good,
            remarks: [&self.reasons[..], &[verdict(self.good, success)]].concat(),
        }
    }
}

/// Draws a chart with one row for each restart of a server. The row shows how many instances were missing in the
/// server's instance lists, moment by moment. Returns the chart as HTML and as text for a terminal.
fn overview(timelines: &[Timeline]) -> (Chart, String) {
    let end = timelines.iter().map(Timeline::end_s).fold(1.0, f64::max);
    let range = (-0.1 * end, 1.2 * end);
    let lanes: Vec<Lane> = timelines.iter().map(Timeline::lane).collect();
    (
        lane_chart("What callers find in the seconds after the server goes down and restarts", range, &lanes),
        lane_text(range, &lanes),
    )
}

/// Returns the names and values of the results for one restart of the server. Clients that use gRPC have no heartbeats,
/// so some results have other names.
fn rows(round: &Round, grpc: bool) -> Vec<(&'static str, String)> {
    let Figures { missing_instance_s, .. } = round.figures;
    let figures = &round.figures;
    let count = |number: u64| grouped(number as f64);
    let ms = |time: Option<u64>| figure(time.map_or(f64::NAN, |ms| ms as f64), 0);
    let lost_pushes = match round.push_before_ms {
        Some(_) => format!("{} of {}", round.lost_pushes(), round.changes.len()),
        None => "not measured".into(),
    };
    let (failed_beats, unknown_beats, reregistrations) = if grpc {
        ("failed health checks", "instances that the server had lost", "clients that had to register again")
    } else {
        ("beats that failed", "beats answered with 20404", "clients that registered again")
    };
    vec![
        ("stop to end of the process, ms", count(figures.gone_ms)),
        ("start to first list, ms", ms(figures.start_to_first_list_ms)),
        ("start to complete lists, ms", ms(figures.start_to_complete_ms)),
        ("stop to complete lists (gap), ms", ms(figures.gap_ms)),
        ("missing in the first lists", ms(figures.first_missing.map(u64::from))),
        ("most missing at once", count(figures.max_missing.into())),
        ("instance-seconds missing", format!("{missing_instance_s:.1}")),
        ("most unhealthy at once", count(figures.max_unhealthy.into())),
        ("empty lists served", count(figures.empty_lists)),
        ("lists not served", count(figures.refused_lists)),
        (failed_beats, count(figures.failed_beats)),
        (unknown_beats, count(figures.unknown_beats)),
        (reregistrations, count(figures.reregistrations)),
        ("registrations that failed", count(figures.failed_registrations)),
        ("lost pushes", lost_pushes),
        ("most missing in a pushed list", ms(figures.max_missing_in_push.map(u64::from))),
        ("slowest push, ms", ms(round.changes.iter().filter_map(|change| change.pushed_ms).max())),
    ]
}

/// Checks the results of one server restart. Returns the reasons why the server failed the test, such as a limit from
/// the command line that was exceeded.
fn exceeded_limits(flags: &DrillFlags, round: &Round) -> Vec<String> {
    let Figures { max_missing, max_missing_in_push, reregistrations, gap_ms, .. } = round.figures;
    let mut exceeded = Vec::new();
    let mut check = |is_exceeded: bool, text: String| {
        if is_exceeded {
            exceeded.push(text);
        }
    };
    let has_returned = round.figures.start_to_first_list_ms.is_some();
    check(!has_returned, "the server returned no list after its start".into());
    check(has_returned && !round.settled, "the lists did not become complete again, or did not stay so".into());
    let (limit, text) = (flags.max_missing, "instances were missing at the same time");
    check(max_missing > limit, format!("{max_missing} {text}; the limit is {limit}"));
    // An application can only use what it is notified of, even if better lists can be read. Don't report the same loss
    // twice.
    let missing_in_push = max_missing_in_push.unwrap_or_default();
    check(
        max_missing <= limit && missing_in_push > limit,
        format!("{missing_in_push} instances were missing in a pushed list; the limit is {limit}"),
    );
    let limit = flags.max_reregistrations;
    check(
        reregistrations > u64::from(limit),
        format!("{reregistrations} clients registered again; the limit is {limit}"),
    );
    if let (Some(limit), Some(gap)) = (flags.max_gap_ms, gap_ms) {
        check(gap > limit, format!("lists were incomplete for {gap} ms; the limit is {limit} ms"));
    }
    if let Some(limit) = flags.max_lost_pushes {
        let (lost, can_push) = (round.lost_pushes(), round.push_before_ms.is_some());
        check(!can_push, "no push arrived even before the stop, so lost pushes can't be counted".into());
        check(can_push && lost > limit as usize, format!("{lost} pushes were lost; the limit is {limit}"));
    }
    exceeded
}

/// Draws the charts for one restart of the server. On their time axis, 0 is the moment when the server was stopped.
fn charts(number: usize, round: &Round, grpc: bool) -> [Chart; 2] {
    let Moments { stop, start, .. } = round.moments;
    let seconds = |at: Duration| at.as_secs_f64() - stop.as_secs_f64();
    let end = round.entries.last().map_or(1.0, |(at, _)| seconds(*at));
    let begin = round.entries.first().map_or(0.0, |(at, _)| seconds(*at)).min(0.0);
    let surveyed = |value: fn(&Survey) -> u32| {
        // The chart shows the result of each survey (a reading of all instance lists) until the next one.
        let ends = surveys(&round.entries).skip(1).map(|(at, _)| seconds(at)).chain([end]);
        surveys(&round.entries)
            .zip(ends)
            .map(|((at, survey), end)| (seconds(at), end, f64::from(value(&survey))))
            .collect()
    };
    let counted = |count: fn(&Event) -> u32| {
        let period = |(at, _): &&super::events::Entry| at.as_millis() as u64 / PERIOD_MS;
        let mut periods = Vec::new();
        for events in round.entries.chunk_by(|one, other| period(&one) == period(&other)) {
            let from = events.first().map_or(0, |entry| period(&entry)) * PERIOD_MS;
            let value: u32 = events.iter().map(|(_, event)| count(event)).sum();
            let at = |ms: u64| seconds(Duration::from_millis(ms));
            periods.push((at(from), at(from + PERIOD_MS), f64::from(value)));
        }
        periods
    };
    let mut marks = vec![(0.0, "stop".to_owned()), (seconds(start), "start".to_owned())];
    marks.extend(round.figures.gap_ms.map(|ms| (ms as f64 / 1e3, format!("complete after {ms} ms"))));
    let lists = [
        Series { name: "missing", periods: surveyed(|survey| survey.missing) },
        Series { name: "shown as unhealthy", periods: surveyed(|survey| survey.unhealthy) },
    ];
    let failures = [
        Series {
            name: "lists not served",
            periods: counted(|event| if let Event::Survey(survey) = event { survey.refused } else { 0 }),
        },
        Series {
            name: if grpc { "failed health checks" } else { "beats without an answer" },
            periods: counted(|event| (*event == Event::BeatFailed).into()),
        },
        Series { name: "forgotten clients", periods: counted(|event| (*event == Event::Forgotten).into()) },
    ];
    [
        time_chart(&format!("Round {number}: instances in the served lists"), (begin, end), &lists, &marks),
        time_chart(&format!("Round {number}: failures within {PERIOD_MS} ms"), (begin, end), &failures, &marks),
    ]
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::measure::drill::changes::Change;

    #[test]
    fn each_limit_is_checked() {
        let returned = Figures { start_to_first_list_ms: Some(1), ..Figures::default() };
        let figures = Figures { max_missing: 3, reregistrations: 2, gap_ms: Some(700), ..returned.clone() };
        let changes = vec![Change { pushed_ms: Some(1), polled_ms: None }, Change::default()];
        let (moments, entries) = (Moments::default(), Vec::new());
        let round = Round { figures, settled: true, changes, push_before_ms: Some(5), moments, entries };
        let flags = |max_missing, max_reregistrations, max_gap_ms, max_lost_pushes| DrillFlags {
            max_missing,
            max_reregistrations,
            max_gap_ms,
            max_lost_pushes,
            ..DrillFlags::default()
        };
        for (flags, exceeded) in [
            (flags(3, 2, Some(700), Some(1)), 0),
            (flags(3, 2, None, None), 0),
            (flags(2, 2, None, None), 1),
            (flags(3, 1, None, None), 1),
            (flags(3, 2, Some(699), None), 1),
            (flags(3, 2, None, Some(0)), 1),
            (flags(0, 0, Some(0), Some(0)), 4),
        ] {
            assert_eq!(exceeded_limits(&flags, &round).len(), exceeded, "{flags:?}");
        }
        let figures = Figures { max_missing_in_push: Some(1), ..returned };
        let pushed = Round { figures, ..round.clone() };
        assert_eq!([0, 1].map(|limit| exceeded_limits(&flags(limit, 0, None, None), &pushed).len()), [1, 0]);
        let unsettled = Round { settled: false, push_before_ms: None, ..round };
        assert_eq!(exceeded_limits(&flags(9, 9, None, Some(9)), &unsettled).len(), 2);
        let gone = Round { figures: Figures::default(), ..unsettled };
        let reasons = exceeded_limits(&flags(9, 9, None, None), &gone);
        assert_eq!(reasons, ["the server returned no list after its start"]);
    }
}
