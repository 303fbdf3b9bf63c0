//! Collects the latencies, rates and errors of the requests in a load test.

use std::collections::BTreeMap;
use std::time::Duration;

use hdrhistogram::Histogram;
use serde::Serialize;

use super::fleet::RequestKind;
use super::report::{figure, grouped, plain};
use crate::error::{Error, Result};

/// The longest latency that is recorded exactly: one hour.
const MAX_LATENCY_NS: u64 = 3_600_000_000_000;
/// Maximum number of different errors that are counted separately. All further errors are counted together as `others`.
const MAX_FAULTS: usize = 64;
/// Maximum number of characters that are kept from the answer to a failed request.
const EXAMPLE_CHARS: usize = 200;

/// A distribution of latencies. Values are exact to three digits.
#[derive(Debug, Clone, Default)]
pub struct Latencies(Option<Histogram<u64>>);

impl Latencies {
    /// Adds one latency to the distribution.
    pub fn add(&mut self, latency: Duration) {
        if self.0.is_none() {
            self.0 = Histogram::new_with_max(MAX_LATENCY_NS, 3).ok();
        }
        if let Some(histogram) = &mut self.0 {
            histogram.saturating_record(u64::try_from(latency.as_nanos()).unwrap_or(MAX_LATENCY_NS));
        }
    }

    /// Adds all latencies of `other`.
    pub(crate) fn merge(&mut self, other: &Self) {
        match (&mut self.0, &other.0) {
            // Adding can't fail because all histograms have the same bounds.
            (Some(histogram), Some(other)) => histogram.add(other).unwrap_or_default(),
            (None, Some(_)) => self.clone_from(other),
            (_, None) => {}
        }
    }

    /// Returns the mean, the maximum and the usual percentiles.
    pub fn summary(&self) -> LatencySummary {
        let Some(histogram) = &self.0 else { return LatencySummary::default() };
        let ms = |ns: f64| (ns / 1e3).round() / 1e3;
        let percentile = |share: f64| ms(histogram.value_at_quantile(share) as f64);
        LatencySummary {
            mean_ms: ms(histogram.mean()),
            p50_ms: percentile(0.5),
            p90_ms: percentile(0.9),
            p99_ms: percentile(0.99),
            p999_ms: percentile(0.999),
            max_ms: percentile(1.0),
        }
    }
}

/// The mean, the maximum and some percentiles of latencies, in milliseconds. All values are 0 when nothing was
/// measured.
#[derive(Debug, Clone, Copy, PartialEq, Default, Serialize)]
#[allow(missing_docs, reason = "the names of the fields are the names of the percentiles")]
pub struct LatencySummary {
    pub mean_ms: f64,
    pub p50_ms: f64,
    pub p90_ms: f64,
    pub p99_ms: f64,
    pub p999_ms: f64,
    pub max_ms: f64,
}

/// The results of all requests of one type.
#[derive(Debug, Clone, Default)]
pub struct RequestStats {
    /// Latencies of all answers, whatever their status, and of requests that timed out.
    pub latencies: Latencies,
    /// Number of correct answers.
    pub good: u64,
    /// Bytes in the bodies of the correct answers.
    pub(crate) body_bytes: u64,
}

impl RequestStats {
    fn merge(&mut self, other: &Self) {
        self.latencies.merge(&other.latencies);
        self.good += other.good;
        self.body_bytes += other.body_bytes;
    }
}

/// An error of requests about instances, and how often it happened.
pub(crate) type FaultCount = FaultCountOf<RequestKind>;
/// The results of all requests of a load test with instances.
pub(crate) type LoadStats = LoadStatsOf<RequestKind>;

/// An error and how often it happened. `K` is the enum of the request types.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct FaultCountOf<K> {
    /// The type of request that failed.
    pub request: K,
    /// A short description of the error, such as `status 500` or `connection refused`.
    pub fault: String,
    /// Number of requests that failed with this error.
    pub count: u64,
    /// The beginning of the first answer with this error, without control characters.
    pub example: String,
}

/// The results of all requests of a load test. `K` is the enum of the request types.
#[derive(Debug, Clone)]
pub struct LoadStatsOf<K> {
    /// The results for each type of request.
    pub(crate) requests: BTreeMap<K, RequestStats>,
    /// All different errors, and how often each of them happened.
    pub faults: Vec<FaultCountOf<K>>,
    /// How late requests were sent, because their connection was still waiting for an earlier answer.
    pub(crate) send_delays: Latencies,
    /// Number of heartbeats that the server answered with code 20404 (unknown instance), although the instance was
    /// registered. Over gRPC, the number of registered instances that were missing when their connection returned.
    pub(crate) forgotten: u64,
    /// The times of the first request and of the last answer, counted from the start of the load test.
    span: Option<(Duration, Duration)>,
}

impl<K> Default for LoadStatsOf<K> {
    fn default() -> Self {
        let (requests, send_delays) = (BTreeMap::new(), Latencies::default());
        Self { requests, faults: Vec::new(), send_delays, forgotten: 0, span: None }
    }
}

impl<K: Copy + Ord> LoadStatsOf<K> {
    /// Counts a correct answer.
    pub(crate) fn add_good(&mut self, kind: K, latency: Duration, body_bytes: usize) {
        let stats = self.requests.entry(kind).or_default();
        stats.latencies.add(latency);
        stats.good += 1;
        stats.body_bytes += body_bytes as u64;
    }

    /// Counts a failed request. `latency` is `None` when there is nothing to measure, for example because the
    /// connection was refused. `answer` is the body of the answer.
    pub(crate) fn add_fault(&mut self, kind: K, fault: &str, latency: Option<Duration>, answer: &[u8]) {
        if let Some(latency) = latency {
            self.requests.entry(kind).or_default().latencies.add(latency);
        }
        let example = String::from_utf8_lossy(answer.get(..EXAMPLE_CHARS * 4).unwrap_or(answer));
        let example = plain(&example).chars().take(EXAMPLE_CHARS).collect();
        self.merge_fault(&FaultCountOf { request: kind, fault: fault.to_owned(), count: 1, example });
    }

    fn merge_fault(&mut self, other: &FaultCountOf<K>) {
        let others = FaultCountOf { fault: "others".to_owned(), ..other.clone() };
        let is_full = self.faults.len() >= MAX_FAULTS;
        let mut known = self.faults.iter_mut();
        if let Some(fault) = known.find(|fault| fault.request == other.request && fault.fault == other.fault) {
            fault.count += other.count;
        } else if !is_full {
            self.faults.push(other.clone());
        } else if let Some(fault) =
            self.faults.iter_mut().find(|fault| fault.request == others.request && fault.fault == others.fault)
        {
            fault.count += other.count;
        } else {
            self.faults.push(others);
        }
    }

    /// Extends the measured time so that it includes a request that lasted from `start` to `end`. Both times are
    /// counted from the start of the load test.
    pub(crate) fn extend_span(&mut self, start: Duration, end: Duration) {
        let (first, last) = self.span.unwrap_or((start, end));
        self.span = Some((first.min(start), last.max(end)));
    }

    /// Returns the results of all types of requests together.
    pub fn total(&self) -> RequestStats {
        let mut total = RequestStats::default();
        self.requests.values().for_each(|stats| total.merge(stats));
        total
    }

    /// Returns the number of failed requests.
    pub(crate) fn fault_count(&self) -> u64 {
        self.faults.iter().map(|fault| fault.count).sum()
    }

    /// Returns the seconds from the first request to the last answer.
    pub(crate) fn seconds(&self) -> f64 {
        self.span.map_or(0.0, |(first, last)| (last - first).as_secs_f64())
    }

    /// Divides `count` by the measured time in seconds.
    pub fn per_second(&self, count: u64) -> f64 {
        count as f64 / self.seconds().max(1e-6)
    }

    /// Fails if any request of the load `name` has failed, because that would distort a benchmark.
    pub fn faultless(self, name: &str) -> Result<Self> {
        let Some(FaultCountOf { fault, example, .. }) = self.faults.first() else { return Ok(self) };
        Err(Error::Unavailable(format!("{name} failed: {fault} {example}")))
    }
}

impl<K: Copy + Ord> std::fmt::Display for LoadStatsOf<K> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let (total, faults) = (self.total(), self.fault_count());
        let LatencySummary { p50_ms, p99_ms, max_ms, .. } = total.latencies.summary();
        write!(f, "{} requests, {}/s, ", grouped(total.good as f64), grouped(self.per_second(total.good)))?;
        write!(f, "{faults} faults, p50 {p50_ms:.2} ms, p99 {p99_ms:.2} ms, max {max_ms:.2} ms")
    }
}

/// Returns the median of `values`, or 0 when there are none.
pub fn median(values: impl IntoIterator<Item = f64>) -> f64 {
    let mut values: Vec<f64> = values.into_iter().collect();
    values.sort_unstable_by(f64::total_cmp);
    let value = |index: usize| values.get(index).copied().unwrap_or_default();
    f64::midpoint(value(values.len() / 2), value(values.len().saturating_sub(1) / 2))
}

/// A figure that was measured in several rounds.
#[derive(Debug, Clone, Copy, PartialEq, Serialize)]
pub(crate) struct Spread {
    pub(crate) median: f64,
    pub(crate) lowest: f64,
    pub(crate) highest: f64,
}

impl Spread {
    pub(crate) fn of(rounds: impl Iterator<Item = f64> + Clone) -> Self {
        let extreme = |choose: fn(f64, f64) -> f64| rounds.clone().fold(f64::NAN, choose);
        Self { median: median(rounds.clone()), lowest: extreme(f64::min), highest: extreme(f64::max) }
    }

    /// Returns the median, the lowest and the highest value with two decimals.
    pub(crate) fn cells(self) -> [String; 3] {
        [self.median, self.lowest, self.highest].map(|value| figure(value, 2))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MS: Duration = Duration::from_millis(1);

    #[test]
    fn percentiles_are_those_of_the_values() {
        let mut latencies = Latencies::default();
        for ms in 1..=1_000 {
            latencies.add(MS * ms);
        }
        let summary = latencies.summary();
        for (actual, expected) in [
            (summary.p50_ms, 500.0),
            (summary.p90_ms, 900.0),
            (summary.p99_ms, 990.0),
            (summary.p999_ms, 999.0),
            (summary.max_ms, 1_000.0),
            (summary.mean_ms, 500.5),
        ] {
            assert!((actual - expected).abs() <= expected * 0.001, "{actual} {expected}");
        }
        assert_eq!(Latencies::default().summary(), LatencySummary::default());
    }

    #[test]
    fn results_add_up_and_faults_stay_few() {
        let mut one = LoadStats::default();
        one.add_good(RequestKind::List, MS, 10);
        one.add_fault(RequestKind::List, "status 500", Some(MS * 9), b"\x1b[31mred\nline");
        one.add_good(RequestKind::Register, MS * 3, 2);
        one.add_fault(RequestKind::List, "status 500", None, b"later");
        one.extend_span(MS * 5, MS * 6);
        one.extend_span(MS, MS * 2);
        let total = one.total();
        assert_eq!((total.good, total.body_bytes), (2, 12));
        assert!((total.latencies.summary().max_ms - 9.0).abs() < 0.1);
        assert!((one.seconds() - 0.005).abs() < 1e-9);
        assert_eq!((one.faults.len(), one.faults[0].count), (1, 2));
        assert!(!one.faults[0].example.contains(['\x1b', '\n']), "{:?}", one.faults[0].example);
        for status in 0..1_000 {
            one.add_fault(RequestKind::List, &format!("status {status}"), None, b"");
        }
        assert!(one.faults.len() <= MAX_FAULTS + 1);
        assert_eq!(one.fault_count(), 1_002);
    }

    #[test]
    fn the_median_is_in_the_middle() {
        for (values, expected) in [(&[][..], 0.0), (&[3.0], 3.0), (&[9.0, 1.0], 5.0), (&[7.0, 1.0, 2.0], 2.0)] {
            assert!((median(values.iter().copied()) - expected).abs() < 1e-9, "{values:?}");
        }
    }
}
