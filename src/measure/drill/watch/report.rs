//! Creates the report of `nacre drill --watch`, and decides whether the server has passed the test.

use std::cmp::Reverse;
use std::path::PathBuf;

use serde::Serialize;

use super::round::{LostChange, ProbeFigures, Round, ServiceFigures};
use crate::error::Result;
use crate::measure::drill::flags::{DrillFlags, WatchFlags};
use crate::measure::drill::outline::{self, Outline};
use crate::measure::loadgen::report::chart::{Chart, Lane, lane_chart, lane_text};
use crate::measure::loadgen::report::{Report, Section, Table, grouped};
use crate::model::plural;
use crate::model::verdict::Verdict;

/// The chart shows at most this many services of a round, beginning with the worst. The tables have all of them.
const LANES: usize = 12;
/// A sentence names at most this many services.
const NAMES: usize = 5;

const SERVICE_NOTES: &[&str] = &[
    "An instance is missing if the server doesn't list it, or calls it unhealthy although it was healthy before. A list \
     is short while the server answers and an instance is missing.",
    "While the server doesn't answer, applications go on with the lists that they have. A short list can replace these.",
];
const INSTANCE_NOTES: &[&str] = &[
    "An application that registers again sends its own weight, enabled state and metadata. If the server has forgotten \
     what an operator had set, these values differ after the restart.",
];

/// The results of `nacre drill --watch`, as they are written to the JSON report.
#[derive(Debug, Serialize)]
pub(super) struct WatchFigures {
    #[serde(flatten)]
    outline: Outline,
    /// The file to which the server writes, if the drill has left it running.
    server_log: Option<String>,
    good: bool,
    /// The reasons why the server failed the test, as sentences for the report.
    reasons: Vec<String>,
    rounds: Vec<Round>,
}

impl WatchFigures {
    pub(super) fn new(
        outline: Outline,
        flags: &DrillFlags,
        watch: &WatchFlags,
        rounds: Vec<Round>,
        server_log: Option<PathBuf>,
    ) -> Self {
        let mut all = Vec::new();
        for (number, round) in (1..).zip(&rounds) {
            all.extend(reasons(round, flags, watch).iter().map(|reason| format!("Round {number}: {reason}.")));
        }
        let server_log = server_log.map(|path| path.display().to_string());
        Self { outline, server_log, good: all.is_empty(), reasons: all, rounds }
    }

    /// Prints the report and writes its files.
    pub(super) fn publish(&self, flags: &DrillFlags) -> Result<Verdict> {
        self.report().publish(self, flags.target.json.as_deref(), flags.html.as_deref())
    }

    fn report(&self) -> Report {
        let services = self.rounds.first().map_or(&[][..], |round| &round.services);
        let watched = format!(
            "{} in {}; their lists are read every {} ms",
            counted(services.iter().map(|service| service.instances).sum(), "instance"),
            counted(services.len(), "service"),
            self.outline.poll_ms
        );
        let mut facts = self.outline.facts("watched", watched);
        facts.extend(self.server_log.iter().map(|log| ("afterwards", format!("the server runs and writes to {log}"))));
        let (mut sections, mut remarks) = (Vec::new(), self.reasons.clone());
        for (number, round) in (1..).zip(&self.rounds) {
            sections.extend(round_sections(round, &self.suffix(number)));
            if let Some(gap) = round.gap_ms {
                let (away, gap) = (span(round.no_answer_ms), span(gap));
                remarks.push(format!(
                    "In round {number}, the server didn't answer for {away}. All lists were complete {gap} after the \
                     stop."
                ));
            }
        }
        remarks.push(outline::verdict(self.good, "your applications stayed within all limits"));
        let title = format!("Restart drill with your applications: {}", self.outline.label);
        Report { title, overview: self.overview(), facts, sections, is_good: self.good, remarks }
    }

    /// Returns the end of a heading that tells the rounds apart, if there are several.
    fn suffix(&self, number: usize) -> String {
        if self.rounds.len() == 1 { String::new() } else { format!(", round {number}") }
    }

    /// Draws the services and the probes of all rounds on one time axis, which ends soon after the last trouble.
    fn overview(&self) -> (Chart, String) {
        let mut lanes = Vec::new();
        for (number, round) in (1..).zip(&self.rounds) {
            let of_round = worst_first(round).into_iter().take(LANES).map(service_lane);
            let of_round = of_round.chain(round.probes.iter().map(probe_lane));
            lanes.extend(of_round.map(|lane| Lane { name: lane.name + &self.suffix(number), ..lane }));
        }
        let periods = || lanes.iter().flat_map(|lane| &lane.periods);
        let trouble = periods().filter(|(.., share)| *share != Some(1.0)).map(|(_, to, _)| *to).fold(1.0, f64::max);
        let end = periods().map(|(_, to, _)| *to).fold(0.0, f64::max).min(2.0 * trouble);
        let begin = periods().map(|(from, ..)| *from).fold(0.0, f64::min).max(-0.1 * end);
        let mut text = lane_text((begin, end), &lanes);
        let mut title = "The lists of your services";
        if self.rounds.iter().any(|round| !round.probes.is_empty()) {
            title = "Your services and probes (a probe is red while its calls fail)";
            text += "  For a probe, ░ stands for failed calls.\n";
        }
        (lane_chart(title, (begin, end), &lanes), text)
    }
}

/// Returns the reasons why the server failed the test in this round.
fn reasons(round: &Round, flags: &DrillFlags, watch: &WatchFlags) -> Vec<String> {
    let sum = |count: fn(&ServiceFigures) -> usize| round.services.iter().map(count).sum::<usize>();
    let (never_back, changed) = (sum(|one| one.never_back.len()), sum(ServiceFigures::changed));
    let mut reasons = Vec::new();
    if let Some(fault) = &round.fault {
        reasons.push(format!("the server didn't answer at the end: {fault}"));
    } else if never_back > 0 {
        let names = names(round, |one| one.never_back.len());
        reasons.push(format!("{} never came back: {names}", counted(never_back, "instance")));
    } else if !round.settled {
        reasons.push("the lists did not become complete in time, or did not stay so".into());
    }
    if round.max_missing > flags.max_missing as usize {
        let (most, names) = (counted(round.max_missing, "instance"), names(round, |one| one.max_missing));
        reasons.push(format!("the lists lacked {most} at the same time: {names}; the limit is {}", flags.max_missing));
    }
    if changed > watch.max_changed as usize {
        let (changed, names) = (counted(changed, "instance"), names(round, ServiceFigures::changed));
        reasons.push(format!("{changed} lost an operator's change: {names}; the limit is {}", watch.max_changed));
    }
    if let Some((gap, limit)) = round.gap_ms.zip(flags.max_gap_ms).filter(|(gap, limit)| gap > limit) {
        reasons.push(format!("lists were incomplete for {gap} ms; the limit is {limit} ms"));
    }
    for probe in round.probes.iter().filter(|probe| probe.failed > watch.max_failed_calls as usize) {
        let (failed, limit) = (counted(probe.failed, "call"), watch.max_failed_calls);
        reasons.push(format!("{failed} to {} failed: {}; the limit is {limit}", probe.url, faults(probe)));
    }
    reasons
}

/// Names the services for which `count` is not 0, such as `2 of orders, 1 of stock`.
fn names(round: &Round, count: fn(&ServiceFigures) -> usize) -> String {
    let affected: Vec<_> = worst_first(round).into_iter().filter(|one| count(one) > 0).collect();
    let mut names: Vec<_> =
        affected.iter().take(NAMES).map(|one| format!("{} of {}", count(one), one.name())).collect();
    if affected.len() > NAMES {
        names.push(format!("and those of {}", counted(affected.len() - NAMES, "more service")));
    }
    names.join(", ")
}

fn worst_first(round: &Round) -> Vec<&ServiceFigures> {
    let mut services: Vec<_> = round.services.iter().collect();
    services.sort_by_key(|one| Reverse((one.never_back.len(), one.changed(), one.short_ms)));
    services
}

fn service_lane(service: &ServiceFigures) -> Lane {
    let mut verdict = match service.max_missing {
        0 => "no instance was missing".to_owned(),
        most => format!("short for {}, at worst {most} of {} missing", span(service.short_ms), service.instances),
    };
    for (count, what) in [(service.never_back.len(), "never came back"), (service.changed(), "lost a change")] {
        if count > 0 {
            verdict += &format!(", {count} {what}");
        }
    }
    if service.periods.last().is_some_and(|last| last.state.missing.is_none()) {
        verdict = "the server returned no more lists".to_owned();
    }
    let share = |missing: usize| 1.0 - missing as f64 / service.instances as f64;
    let periods = service.periods.iter().map(|period| (period.from_s, period.to_s, period.state.missing.map(share)));
    Lane { name: service.name(), verdict, periods: periods.collect() }
}

fn probe_lane(probe: &ProbeFigures) -> Lane {
    let share = |failed| Some(if failed { 0.0 } else { 1.0 });
    let failed = if probe.failed == 0 { "none".to_owned() } else { grouped(probe.failed as f64) };
    Lane {
        name: format!("probe {}", probe.url),
        verdict: format!("{failed} of {} failed", counted(probe.calls, "call")),
        periods: probe.periods.iter().map(|period| (period.from_s, period.to_s, share(period.state.failed))).collect(),
    }
}

/// Returns the tables of one round. Those without rows are left out.
fn round_sections(round: &Round, suffix: &str) -> Vec<Section> {
    let number = |count: usize| grouped(count as f64);
    let mut services =
        Table::new(&["service", "instances", "most missing", "list short, ms", "never came back", "lost a change"]);
    let mut instances = Table::new(&["instance", "what", "before", "after"]);
    for service in worst_first(round) {
        let ServiceFigures { max_missing, short_ms, never_back, .. } = service;
        let counts = [service.instances, *max_missing, *short_ms as usize, never_back.len(), service.changed()];
        services.row([service.name()].into_iter().chain(counts.map(number)).collect());
        let name = |instance: &str| format!("{instance} of {}", service.name());
        for instance in never_back {
            instances.row(vec![name(instance), "never came back".into(), "listed".into(), "missing".into()]);
        }
        for LostChange { change, restored } in &service.lost_changes {
            let [before, after] = [&change.before, &change.after].map(|value| value.as_deref().unwrap_or("(not set)"));
            let after = if *restored { format!("{after}, for a while") } else { after.to_owned() };
            instances.row(vec![name(&change.instance), change.field.clone(), before.to_owned(), after]);
        }
    }
    let mut probes = Table::new(&["probe", "calls", "failed", "slowest, ms", "failures"]);
    for probe in &round.probes {
        let counts = [probe.calls, probe.failed, probe.slowest_ms as usize].map(number);
        probes.row([probe.url.clone()].into_iter().chain(counts).chain([faults(probe)]).collect());
    }
    let tables = [
        ("Instances that are not as before", instances, INSTANCE_NOTES),
        ("Probes", probes, &[]),
        ("Services", services, SERVICE_NOTES),
    ];
    let filled = tables.into_iter().filter(|(_, table, _)| !table.rows.is_empty());
    let section =
        |(name, table, notes)| Section { heading: format!("{name}{suffix}"), charts: Vec::new(), table, notes };
    filled.map(section).collect()
}

fn faults(probe: &ProbeFigures) -> String {
    let faults: Vec<_> = probe.faults.iter().map(|(fault, count)| format!("{count} × {fault}")).collect();
    if faults.is_empty() { "-".into() } else { faults.join(", ") }
}

/// Returns a number with its noun, such as `1 call` or `2 calls`.
fn counted(count: usize, noun: &str) -> String {
    plural::counted(grouped(count as f64), noun)
}

fn span(ms: u64) -> String {
    if ms < 1_000 { format!("{ms} ms") } else { format!("{:.1} s", ms as f64 / 1e3) }
}
