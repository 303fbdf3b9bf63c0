//! Remembers the node's counters of the last hour, for the charts of the web console.
//!
//! Every 2 s, the module `node` adds a [`Sample`] with the values of all counters. Because counters only grow, the
//! difference between two samples shows what happened in the time between them. A chart of 5 minutes uses every sample,
//! and a chart of an hour every 15th. All samples together take about 600 KiB.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;

use super::histogram::Spread;

/// Time between two samples.
pub(crate) const EVERY: Duration = Duration::from_secs(2);
/// Number of samples that are kept. An hour has 1,800 intervals of 2 s, and one more sample marks its beginning.
const KEPT: usize = 1_801;

/// Rates are averages over this time in ms, or over the time between two samples if that is longer. Clients send a
/// heartbeat every 5 s, so averages over a shorter time would go up and down.
const RATE_MS: u64 = 10_000;

/// The counters of a node at one moment.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Sample {
    /// Time of the sample in ms on the [`AwakeClock`](crate::model::clock::AwakeClock). This clock stands still while
    /// the process is suspended, for example by SIGSTOP.
    pub at_ms: u64,
    /// Number of registered instances.
    pub instances: u64,
    /// Number of heartbeats for registered instances since the start of the node.
    pub beats: u64,
    /// Number of heartbeats for unknown instances since the start of the node. They are answered with code 20404, so
    /// that the client registers its instance again.
    pub unknown_beats: u64,
    /// Number of changes of services and instances since the start of the node.
    pub changes: u64,
    /// Number of messages to subscribers since midnight. Each message tells one subscriber that a service has changed.
    pub pushes: u64,
    /// Number of messages to subscribers since midnight that failed, usually because no acknowledgement came.
    pub lost_pushes: u64,
    /// Durations of all disk syncs since the start of the node, in microseconds.
    pub syncs: Spread,
}

/// The sums over the requests of one transport since the start of the node.
#[derive(Debug, Default)]
pub(crate) struct RequestSample {
    /// Time of the sample, on the same clock as [`Sample::at_ms`].
    pub(crate) at_ms: u64,
    pub(crate) count: u64,
    pub(crate) refused: u64,
    /// The time that all answers took together.
    pub(crate) sum_ns: u64,
}

/// The time that a chart covers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Span {
    /// The last 5 minutes.
    Minutes,
    /// The last hour.
    Hour,
}

impl Span {
    /// Returns the length of the time span in ms.
    pub(crate) fn ms(self) -> u64 {
        match self {
            Span::Minutes => 5 * 60_000,
            Span::Hour => 60 * 60_000,
        }
    }
}

/// A point of a chart.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) struct Point {
    /// Time of the point in ms, on the same clock as [`Sample::at_ms`].
    pub at_ms: u64,
    /// The value that the chart shows for the time `at_ms`.
    pub value: f64,
}

/// The samples of the last hour.
#[derive(Debug, Default)]
pub(crate) struct History {
    node: Series<Sample>,
    pub(crate) grpc: Series<RequestSample>,
    /// The number of open connections for gRPC.
    pub(crate) connections: Series<Point>,
}

impl History {
    /// Adds a sample. Must be called every 2 s ([`EVERY`]).
    pub(crate) fn add(&self, sample: Sample) {
        self.node.add(sample);
    }

    /// Returns the samples for a chart of `span`, oldest first. The newest sample is always included.
    pub(crate) fn samples(&self, span: Span) -> Vec<Arc<Sample>> {
        self.node.samples(span)
    }
}

/// The samples of one type in a [`History`].
#[derive(Debug)]
pub(crate) struct Series<S>(Mutex<VecDeque<Arc<S>>>);

impl<S> Default for Series<S> {
    fn default() -> Self {
        Self(Mutex::default())
    }
}

impl<S> Series<S> {
    pub(crate) fn add(&self, sample: S) {
        let mut samples = self.0.lock();
        samples.push_back(Arc::new(sample));
        if samples.len() > KEPT {
            samples.pop_front();
        }
    }

    pub(crate) fn samples(&self, span: Span) -> Vec<Arc<S>> {
        let (count, step) = match span {
            Span::Minutes => (151, 1),
            Span::Hour => (KEPT, 15),
        };
        let mut samples: Vec<_> = self.0.lock().iter().rev().take(count).step_by(step).cloned().collect();
        samples.reverse();
        samples
    }
}

/// Returns by how much a counter has grown. If it is smaller than before, it was reset to 0 in the meantime.
fn growth(before: u64, after: u64) -> u64 {
    if after < before { after } else { after - before }
}

/// Returns by how much `counter` has grown from the first to the last sample.
pub(crate) fn total(samples: &[Arc<Sample>], counter: impl Fn(&Sample) -> u64) -> u64 {
    samples.iter().zip(samples.iter().skip(1)).map(|(before, after)| growth(counter(before), counter(after))).sum()
}

/// Returns how fast `counter` was growing at each sample, in events per second.
pub(crate) fn rates(samples: &[Arc<Sample>], counter: impl Fn(&Sample) -> u64) -> Vec<Point> {
    rates_of(samples, |sample| sample.at_ms, counter)
}

/// Like [`rates`], for samples of any type.
pub(crate) fn rates_of<S>(samples: &[Arc<S>], at_ms: fn(&S) -> u64, counter: impl Fn(&S) -> u64) -> Vec<Point> {
    let rate_at = |(number, after): (usize, &Arc<S>)| {
        let earlier = samples.get(..number)?;
        let before = earlier.iter().find(|before| at_ms(before) + RATE_MS >= at_ms(after)).or(earlier.last())?;
        let seconds = at_ms(after).saturating_sub(at_ms(before)) as f64 / 1e3;
        let value = growth(counter(before), counter(after)) as f64 / seconds;
        (seconds > 0.0).then_some(Point { at_ms: at_ms(after), value })
    };
    samples.iter().enumerate().filter_map(rate_at).collect()
}

/// Returns how long disk syncs took, in microseconds. There is one point for each pair of consecutive samples. Its
/// value is a quantile: with a `share` of 0.5, half of the syncs between the two samples were faster. Pairs without any
/// sync have no point.
pub(crate) fn sync_times(samples: &[Arc<Sample>], share: f64) -> Vec<Point> {
    let pairs = samples.iter().zip(samples.iter().skip(1));
    let points = pairs.filter_map(|(before, after)| {
        let value = after.syncs.since(&before.syncs).quantile(share)?;
        Some(Point { at_ms: after.at_ms, value })
    });
    points.collect()
}

/// Returns how long disk syncs took between the first and the last sample, in microseconds. The result is a quantile:
/// with a `share` of 0.5, half of the syncs were faster.
pub(crate) fn sync_time(samples: &[Arc<Sample>], share: f64) -> Option<f64> {
    let (first, last) = (samples.first()?, samples.last()?);
    last.syncs.since(&first.syncs).quantile(share)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::telemetry::histogram::{Histogram, TIMES_US};

    fn sample(at_ms: u64, beats: u64) -> Sample {
        let syncs = Histogram::new(TIMES_US).spread();
        Sample { at_ms, instances: 0, beats, unknown_beats: 0, changes: 0, pushes: 0, lost_pushes: 0, syncs }
    }

    #[test]
    fn five_minutes_have_more_samples_than_an_hour() {
        let history = History::default();
        assert!(history.samples(Span::Hour).is_empty());
        for number in 0..10_000 {
            history.add(sample(number * 2_000, number));
        }
        let newest_ms = 9_999 * 2_000;
        for (span, count, step_ms) in [(Span::Minutes, 151, 2_000), (Span::Hour, 121, 30_000)] {
            let samples = history.samples(span);
            assert_eq!((samples.len(), samples.last().unwrap().at_ms), (count, newest_ms));
            assert_eq!(samples[1].at_ms - samples[0].at_ms, step_ms);
            assert!(newest_ms - samples[0].at_ms <= span.ms());
            assert_eq!(total(&samples, |sample| sample.beats), (newest_ms - samples[0].at_ms) / 2_000);
        }
    }

    fn rates_of(samples: &[(u64, u64)]) -> Vec<f64> {
        let samples: Vec<_> = samples.iter().map(|(at_ms, beats)| Arc::new(sample(*at_ms, *beats))).collect();
        rates(&samples, |sample| sample.beats).iter().map(|point| point.value).collect()
    }

    #[test]
    fn rates_are_averages_of_ten_seconds() {
        assert_eq!(
            rates_of(&[(0, 0), (2_000, 20), (4_000, 20), (10_000, 20), (12_000, 20), (14_000, 20)]),
            [10.0, 5.0, 2.0, 0.0, 0.0]
        );
        assert_eq!(rates_of(&[(0, 0), (30_000, 300), (60_000, 300)]), [10.0, 0.0]);
        assert!(rates_of(&[(0, 9)]).is_empty() && rates_of(&[(5, 9), (5, 10)]).is_empty());
    }

    #[test]
    fn a_counter_that_begins_anew_has_grown_from_nothing() {
        assert_eq!(rates_of(&[(0, 100), (20_000, 120), (40_000, 6)]), [1.0, 0.3]);
        let samples = [(0, 100), (2_000, 120), (4_000, 6)].map(|(at_ms, beats)| Arc::new(sample(at_ms, beats)));
        assert_eq!(total(&samples, |sample| sample.beats), 26);
    }

    #[test]
    fn syncs_count_for_the_time_in_which_they_were() {
        let (histogram, mut samples) = (Histogram::new(TIMES_US), Vec::new());
        for (at_ms, sync_us) in [(0, Some(4_000_000)), (2_000, Some(100)), (4_000, None), (6_000, Some(5_000))] {
            sync_us.into_iter().for_each(|us| histogram.note(us));
            samples.push(Arc::new(Sample { syncs: histogram.spread(), ..sample(at_ms, 0) }));
        }
        let times = sync_times(&samples, 1.0);
        assert_eq!(times, [Point { at_ms: 2_000, value: 100.0 }, Point { at_ms: 6_000, value: 5_000.0 }]);
        assert_eq!(sync_time(&samples, 0.5), Some(100.0), "the first one was before");
        assert_eq!(sync_time(&samples[1..3], 0.5), None);
    }
}
