//! Calculates the results of one restart from the history of the catalog and from the calls of the probes.
//!
//! A state counts from the reading that first shows it until the reading that shows another one.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Instant;

use serde::Serialize;

use super::history::History;
use super::inventory::{Change, Difference, Differences, Inventory};
use super::probe::Probe;
use crate::client::reader::catalog::Summary;
use crate::model::GROUP_SEPARATOR;

/// A period in which a list or a probe didn't change. Its times are seconds after the stop of the server.
#[derive(Debug, Clone, Copy, PartialEq, Serialize)]
pub(super) struct Period<T> {
    pub(super) from_s: f64,
    pub(super) to_s: f64,
    #[serde(flatten)]
    pub(super) state: T,
}

/// The state of a list.
#[derive(Debug, Clone, Copy, PartialEq, Serialize)]
pub(super) struct Shortage {
    /// The number of missing instances, or `None` while the server doesn't answer.
    pub(super) missing: Option<usize>,
}

/// The state of a probe.
#[derive(Debug, Clone, Copy, PartialEq, Serialize)]
pub(super) struct Outcome {
    pub(super) failed: bool,
}

/// A weight, an enabled state or a metadata value that was different after the restart.
#[derive(Debug, Serialize)]
pub(super) struct LostChange {
    #[serde(flatten)]
    pub(super) change: Change,
    /// Whether the instance had its old value again at the end of the round.
    pub(super) restored: bool,
}

/// What a restart did to one service.
#[derive(Debug, Serialize)]
pub(super) struct ServiceFigures {
    namespace: String,
    group: String,
    service: String,
    /// The number of instances before the restart.
    pub(super) instances: usize,
    /// The largest number of them that were missing at the same time.
    pub(super) max_missing: usize,
    /// For how long the server answered with a list in which instances were missing.
    pub(super) short_ms: u64,
    /// The instances that were missing in the last list of the round.
    pub(super) never_back: Vec<String>,
    pub(super) lost_changes: Vec<LostChange>,
    pub(super) periods: Vec<Period<Shortage>>,
}

/// What a restart did to the calls of one probe.
#[derive(Debug, Serialize)]
pub(super) struct ProbeFigures {
    pub(super) url: String,
    /// The number of calls that ended after the stop.
    pub(super) calls: usize,
    pub(super) failed: usize,
    /// The number of failed calls for each cause, such as `status 500`.
    pub(super) faults: BTreeMap<String, usize>,
    pub(super) slowest_ms: u64,
    pub(super) periods: Vec<Period<Outcome>>,
}

/// The results of one restart of the server.
#[derive(Debug, Serialize)]
pub(super) struct Round {
    /// Whether all lists were complete again and stayed so for the time `--settle`.
    pub(super) settled: bool,
    /// Why the server didn't answer at the end of the round, if it didn't.
    pub(super) fault: Option<String>,
    /// For how long the server didn't answer.
    pub(super) no_answer_ms: u64,
    /// The time from the stop until all lists were complete and stayed so.
    pub(super) gap_ms: Option<u64>,
    /// The largest number of instances that were missing at the same time, in all services together.
    pub(super) max_missing: usize,
    pub(super) services: Vec<ServiceFigures>,
    pub(super) probes: Vec<ProbeFigures>,
}

impl Round {
    pub(super) fn new(
        inventory: &Inventory,
        history: &History,
        probes: &[Arc<Probe>],
        stop: Instant,
        settled: bool,
    ) -> Self {
        let missing = |differences: &Differences| differences.values().map(|one| one.missing.len()).sum();
        let all = shortages(history, stop, missing);
        let since = history.states.first().map_or(stop, |(at, _)| *at);
        let services = inventory.services().enumerate();
        Self {
            settled,
            fault: history.fault.clone().filter(|_| !settled),
            no_answer_ms: total_ms(&all, |missing| missing.is_none()),
            gap_ms: history.complete_since().map(|at| at.saturating_duration_since(stop).as_millis() as u64),
            max_missing: most_missing(&all),
            services: services.map(|(index, service)| ServiceFigures::new(index, service, history, stop)).collect(),
            probes: probes.iter().map(|probe| ProbeFigures::new(probe, since, stop)).collect(),
        }
    }
}

impl ServiceFigures {
    fn new(index: usize, (summary, instances): (&Summary, usize), history: &History, stop: Instant) -> Self {
        let periods = shortages(history, stop, |all| all.get(&index).map_or(0, |one| one.missing.len()));
        let (no_difference, answers) = (Difference::default(), history.states.iter().filter_map(|(_, s)| s.as_ref()));
        let answers: Vec<&Difference> = answers.map(|all| all.get(&index).unwrap_or(&no_difference)).collect();
        let last = answers.last().copied().unwrap_or(&no_difference);
        // Of several values of one field, the latest is kept.
        let changes = answers.iter().flat_map(|difference| &difference.changes);
        let changes: BTreeMap<_, _> = changes.map(|change| ((&change.instance, &change.field), change)).collect();
        let (lasting, absent): (BTreeSet<_>, BTreeSet<_>) =
            (last.changes.iter().collect(), last.missing.iter().collect());
        let lost = |change: &Change| LostChange {
            change: change.clone(),
            restored: !lasting.contains(change) && !absent.contains(&change.instance),
        };
        Self {
            namespace: summary.namespace.clone(),
            group: summary.group.clone(),
            service: summary.name.clone(),
            instances,
            max_missing: most_missing(&periods),
            short_ms: total_ms(&periods, |missing| missing > Some(0)),
            never_back: last.missing.clone(),
            lost_changes: changes.into_values().map(lost).collect(),
            periods,
        }
    }

    /// Returns the name of the service, with its namespace and group unless they are the defaults.
    pub(super) fn name(&self) -> String {
        let Self { namespace, group, service, .. } = self;
        match (namespace.as_str(), group.as_str()) {
            ("public", "DEFAULT_GROUP") => service.clone(),
            ("public", _) => format!("{group}{GROUP_SEPARATOR}{service}"),
            (_, "DEFAULT_GROUP") => format!("{service} in namespace {namespace}"),
            _ => format!("{group}{GROUP_SEPARATOR}{service} in namespace {namespace}"),
        }
    }

    /// Returns the number of instances that have lost a change.
    pub(super) fn changed(&self) -> usize {
        self.lost_changes.chunk_by(|one, other| one.change.instance == other.change.instance).count()
    }
}

impl ProbeFigures {
    fn new(probe: &Probe, since: Instant, stop: Instant) -> Self {
        let (shown, counted) = (probe.calls(since), probe.calls(stop));
        let mut faults = BTreeMap::new();
        for fault in counted.iter().filter_map(|call| call.fault.clone()) {
            *faults.entry(fault).or_default() += 1;
        }
        let states = shown.iter().map(|call| (call.began, Outcome { failed: call.fault.is_some() }));
        Self {
            url: probe.name.clone(),
            calls: counted.len(),
            failed: faults.values().sum(),
            faults,
            slowest_ms: counted.iter().map(|call| (call.ended - call.began).as_millis() as u64).max().unwrap_or(0),
            periods: periods(states, stop, Instant::now()),
        }
    }
}

/// Joins equal states that follow each other to periods. The last one lasts until `end`.
fn periods<T: PartialEq>(states: impl Iterator<Item = (Instant, T)>, stop: Instant, end: Instant) -> Vec<Period<T>> {
    let seconds = |at: Instant| at.duration_since(stop).as_secs_f64() - stop.duration_since(at).as_secs_f64();
    let mut periods: Vec<Period<T>> = Vec::new();
    for (at, state) in states {
        match periods.last_mut() {
            Some(last) if last.state == state => continue,
            Some(last) => last.to_s = seconds(at),
            None => {}
        }
        periods.push(Period { from_s: seconds(at), to_s: seconds(end), state });
    }
    periods
}

fn shortages(history: &History, stop: Instant, missing: impl Fn(&Differences) -> usize) -> Vec<Period<Shortage>> {
    let states = history.states.iter().map(|(at, state)| (*at, Shortage { missing: state.as_ref().map(&missing) }));
    periods(states, stop, history.end)
}

fn most_missing(periods: &[Period<Shortage>]) -> usize {
    periods.iter().filter_map(|period| period.state.missing).max().unwrap_or(0)
}

fn total_ms(periods: &[Period<Shortage>], counts: impl Fn(Option<usize>) -> bool) -> u64 {
    let counted = periods.iter().filter(|period| counts(period.state.missing));
    (1e3 * counted.map(|period| period.to_s - period.from_s).sum::<f64>()).round() as u64
}
