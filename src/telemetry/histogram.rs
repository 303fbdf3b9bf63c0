//! Counts how often measured values, such as durations, fall into each bucket of a histogram. All threads can add
//! values without a lock.

use std::sync::atomic::{AtomicU64, Ordering};

/// Bucket bounds for durations, such as the time to write to a disk. They are in microseconds and go from 50 µs to 5 s.
pub(crate) const TIMES_US: &[u64] = &[
    50, 100, 200, 500, 1_000, 2_000, 5_000, 10_000, 20_000, 50_000, 100_000, 200_000, 500_000, 1_000_000, 2_000_000,
    5_000_000,
];
/// Bucket bounds for batch sizes, that is for the number of changes that are written or processed together.
pub(crate) const SIZES: &[u64] = &[1, 2, 4, 8, 16, 32, 64, 128, 256, 512, 1_024, 2_048, 4_096];

/// A histogram: it counts values in buckets. Adding a value costs two relaxed atomic additions.
#[derive(Debug)]
pub(crate) struct Histogram {
    bounds: &'static [u64],
    /// One count for each bucket. The last bucket holds the values above all bounds.
    counts: Box<[AtomicU64]>,
    sum: AtomicU64,
}

impl Histogram {
    /// Creates an empty histogram. `bounds` are the upper bounds of the buckets in rising order; a value that equals a
    /// bound belongs to its bucket.
    pub(crate) fn new(bounds: &'static [u64]) -> Self {
        Self { bounds, counts: (0..=bounds.len()).map(|_| AtomicU64::new(0)).collect(), sum: AtomicU64::new(0) }
    }

    /// Adds a value.
    pub(crate) fn note(&self, value: u64) {
        let bucket = self.bounds.partition_point(|bound| *bound < value);
        if let Some(count) = self.counts.get(bucket) {
            count.fetch_add(1, Ordering::Relaxed);
            self.sum.fetch_add(value, Ordering::Relaxed);
        }
    }

    /// Returns a copy of the counts. A value that another thread is adding at this moment may be missing in the sum.
    pub(crate) fn spread(&self) -> Spread {
        let counts = self.counts.iter().map(|count| count.load(Ordering::Relaxed)).collect();
        Spread { bounds: self.bounds, counts, sum: self.sum.load(Ordering::Relaxed) }
    }
}

/// The counts of a [`Histogram`] at one moment.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Spread {
    /// Upper bounds of the buckets.
    pub bounds: &'static [u64],
    /// Number of values in each bucket. The last bucket has no bound and holds the values above all bounds.
    pub counts: Vec<u64>,
    /// Sum of all values.
    pub sum: u64,
}

impl Spread {
    /// Returns the number of values.
    pub(crate) fn count(&self) -> u64 {
        self.counts.iter().sum()
    }

    /// Returns the values that were added after `earlier`, an earlier copy of the same histogram.
    pub(crate) fn since(&self, earlier: &Spread) -> Spread {
        let counts = self.counts.iter().zip(&earlier.counts).map(|(now, then)| now.saturating_sub(*then));
        Spread { bounds: self.bounds, counts: counts.collect(), sum: self.sum.saturating_sub(earlier.sum) }
    }

    /// Estimates a quantile. For example, a `share` of 0.99 returns the value that 99% of all values do not exceed.
    /// Assumes that the values of a bucket are spread evenly. A value above all bounds counts as the highest bound.
    /// Returns `None` for an empty histogram.
    pub(crate) fn quantile(&self, share: f64) -> Option<f64> {
        let wanted = self.count() as f64 * share;
        let (mut seen, mut lower) = (0.0, 0.0);
        for (count, upper) in self.counts.iter().zip(self.bounds) {
            let (count, upper) = (*count as f64, *upper as f64);
            if count > 0.0 && seen + count >= wanted {
                return Some(lower + (upper - lower) * ((wanted - seen) / count).clamp(0.0, 1.0));
            }
            (seen, lower) = (seen + count, upper);
        }
        (self.count() > 0).then_some(lower)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bounds_are_part_of_their_bucket_and_nothing_is_lost() {
        let histogram = Histogram::new(&[1, 10]);
        [0, 1, 2, 10, 11, 1_000].into_iter().for_each(|value| histogram.note(value));
        let spread = histogram.spread();
        assert_eq!((spread.counts.as_slice(), spread.sum, spread.count()), (&[2, 2, 2][..], 1_024, 6));
    }

    #[test]
    fn quantiles_lie_within_their_bucket() {
        let histogram = Histogram::new(&[100, 200, 400]);
        assert_eq!(histogram.spread().quantile(0.5), None);
        [150, 150, 150, 300].into_iter().for_each(|value| histogram.note(value));
        let before = histogram.spread();
        assert_eq!(before.quantile(0.0), Some(100.0));
        assert_eq!(before.quantile(0.75), Some(200.0));
        assert_eq!(before.quantile(1.0), Some(400.0));
        histogram.note(9_999);
        let since = histogram.spread().since(&before);
        assert_eq!((since.count(), since.sum, since.quantile(0.5)), (1, 9_999, Some(400.0)));
    }

    #[test]
    fn bounds_rise() {
        for bounds in [TIMES_US, SIZES] {
            assert!(bounds.is_sorted_by(|a, b| a < b));
        }
    }
}
