//! The part of the report of `nacre load` that describes the measured requests: their rates, latencies and faults.

use serde::Serialize;

use crate::measure::loadgen::generator::Settings;
use crate::measure::loadgen::report::{Section, Table, grouped};
use crate::measure::loadgen::stats::{FaultCountOf, LatencySummary, LoadStatsOf, RequestStats};

/// The results of all requests of one type, or of all requests together.
#[derive(Debug, Clone, PartialEq, Serialize)]
struct RequestFigures<K> {
    /// The type of the requests; `None` for all requests together.
    request: Option<K>,
    good: u64,
    rate_per_s: f64,
    body_bytes_per_s: f64,
    latency: LatencySummary,
}

/// The conditions and the results of a load test. `K` is the enum of the request types.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub(super) struct Requests<K> {
    connections: u32,
    threads: u32,
    /// The requests per second that the user asked for with `--rate`, if any.
    target_rate_per_s: Option<f64>,
    seed: u64,
    /// Seconds from the first request after the warm-up to the last answer.
    measured_s: f64,
    interrupted: bool,
    total: RequestFigures<K>,
    requests: Vec<RequestFigures<K>>,
    /// How late requests were sent because their connections were still waiting for earlier answers.
    send_delay: LatencySummary,
    fault_count: u64,
    faults: Vec<FaultCountOf<K>>,
}

impl<K: Copy + Ord> Requests<K> {
    pub(super) fn new(settings: Settings, rate: Option<f64>, mut stats: LoadStatsOf<K>, interrupted: bool) -> Self {
        let figures = |request, of: &RequestStats| RequestFigures {
            request,
            good: of.good,
            rate_per_s: stats.per_second(of.good),
            body_bytes_per_s: stats.per_second(of.body_bytes),
            latency: of.latencies.summary(),
        };
        let total = figures(None, &stats.total());
        let requests = stats.requests.iter().map(|(kind, of)| figures(Some(*kind), of)).collect();
        stats.faults.sort_by_key(|fault| std::cmp::Reverse(fault.count));
        Self {
            connections: settings.connections,
            threads: settings.threads,
            target_rate_per_s: rate,
            seed: settings.seed,
            measured_s: stats.seconds(),
            interrupted,
            total,
            requests,
            send_delay: stats.send_delays.summary(),
            fault_count: stats.fault_count(),
            faults: stats.faults,
        }
    }

    /// Returns whether the server has answered any request correctly.
    pub(super) fn has_good_answers(&self) -> bool {
        self.total.good > 0
    }

    /// Describes in a few words how the requests were sent.
    pub(super) fn conditions(&self) -> String {
        let loop_kind = match self.target_rate_per_s {
            Some(rate) => format!("open loop with {} requests/s", grouped(rate)),
            None => "closed loop".into(),
        };
        format!("{loop_kind}, {} connections, {} thread(s)", self.connections, self.threads)
    }

    /// Returns the table of rates and latencies. `name` gives the name of a request type.
    pub(super) fn section(&self, name: fn(K) -> &'static str) -> Section {
        let columns =
            ["request", "good", "per s", "MB/s", "mean ms", "p50 ms", "p90 ms", "p99 ms", "p99.9 ms", "max ms"];
        let mut table = Table::new(&columns);
        for row in self.requests.iter().chain([&self.total]) {
            let LatencySummary { mean_ms, p50_ms, p90_ms, p99_ms, p999_ms, max_ms } = row.latency;
            let name = row.request.map_or("all", name).to_owned();
            let mut cells = vec![name, grouped(row.good as f64), grouped(row.rate_per_s)];
            cells.push(format!("{:.1}", row.body_bytes_per_s / 1e6));
            cells.extend([mean_ms, p50_ms, p90_ms, p99_ms, p999_ms, max_ms].map(|ms| format!("{ms:.2}")));
            table.row(cells);
        }
        let interrupted = if self.interrupted { ", interrupted" } else { "" };
        let heading = format!("Requests within {:.1} s{interrupted}", self.measured_s);
        Section { heading, charts: Vec::new(), table, notes: &[] }
    }

    /// Returns sentences about late and failed requests. `name` gives the name of a request type.
    pub(super) fn remarks(&self, name: fn(K) -> &'static str) -> Vec<String> {
        let mut remarks = Vec::new();
        if self.target_rate_per_s.is_some() {
            let LatencySummary { p50_ms, p99_ms, max_ms, .. } = self.send_delay;
            remarks.push(format!("Sending was late by p50 {p50_ms:.2} ms, p99 {p99_ms:.2} ms, max {max_ms:.2} ms."));
        }
        for FaultCountOf { request, fault, count, example } in &self.faults {
            remarks.push(format!("{} x {}: {fault} {example}", grouped(*count as f64), name(*request)));
        }
        remarks
    }
}
