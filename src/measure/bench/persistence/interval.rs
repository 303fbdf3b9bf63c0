//! Estimates the ratio of two rates from paired slices, with a confidence interval.
//!
//! The estimate is the ratio of the sums, so rare stalls count as they do for users. Pairing cancels what slows both
//! sides. A slow spell of the disk hits only one, for several pairs in a row. So the pairs are also joined into a few
//! blocks (batch means), and the larger error counts. Spells nearly as long as a block still make intervals too narrow.

use serde::Serialize;

use crate::measure::loadgen::report::figure;

/// The share of all intervals that should hold the true ratio.
pub(super) const CONFIDENCE: f64 = 0.95;
/// An interval is sharp if it reaches no further than this to each side.
pub(super) const GOAL: f64 = 0.05;
/// No interval reaches less far, because a disk also drifts from one run to the next, which a single run can't see.
const DRIFT: f64 = 0.02;
const BLOCKS: usize = 6;
/// The quantile of Student's distribution for [`CONFIDENCE`] and [`BLOCKS`].
const QUANTILE: f64 = 2.571;
/// Fewer pairs can agree by chance, or because all of them have missed the stalls.
pub(super) const MIN_PAIRS: usize = 100;

/// With fewer pairs than blocks, the bounds are `NaN`.
#[derive(Debug, Clone, Copy, PartialEq, Serialize)]
pub(super) struct Interval {
    pub(super) estimate: f64,
    pub(super) low: f64,
    pub(super) high: f64,
    pub(super) is_sharp: bool,
}

impl Interval {
    /// The name of the column with the bounds, for [`CONFIDENCE`].
    pub(super) const HEAD: &str = "95 % interval";

    /// Returns the estimate and the bounds for a table. The row that others are compared with has no `ratio`.
    pub(super) fn cells(ratio: Option<Self>) -> [String; 2] {
        let bounds =
            ratio.filter(|ratio| !ratio.low.is_nan()).map(|ratio| format!("{:.2} to {:.2}", ratio.low, ratio.high));
        [figure(ratio.map_or(f64::NAN, |ratio| ratio.estimate), 2), bounds.unwrap_or("-".into())]
    }

    /// Compares `own` with `base`, whose slices are in the order of time.
    pub(super) fn of(own: &[f64], base: &[f64]) -> Self {
        let (pairs, total) = (base.len(), base.iter().sum::<f64>());
        let estimate = own.iter().sum::<f64>() / total;
        let residuals: Vec<f64> = own.iter().zip(base).map(|(own, base)| own - estimate * base).collect();
        let error = |blocks: usize| {
            let parts = (0..blocks).filter_map(|at| residuals.get(at * pairs / blocks..(at + 1) * pairs / blocks));
            let squares: f64 = parts.map(|part| part.iter().sum::<f64>().powi(2)).sum();
            (squares * blocks as f64 / (blocks - 1) as f64).sqrt() / total
        };
        let margin = if pairs < BLOCKS { f64::NAN } else { DRIFT.max(QUANTILE * error(BLOCKS).max(error(pairs))) };
        let is_sharp = pairs >= MIN_PAIRS && margin <= GOAL;
        // No ratio of rates is negative. Unlike `max`, `clamp` keeps a `NaN`.
        Self { estimate, low: (estimate - margin).clamp(0.0, f64::INFINITY), high: estimate + margin, is_sharp }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_wide_interval_ends_at_zero() {
        let wide = Interval::of(&[0.1, 0.1, 0.1, 0.1, 0.1, 6.0], &[1.0; 6]);
        assert_eq!(Interval::cells(Some(wide)), ["1.08", "0.00 to 3.61"]);
        assert!(Interval::of(&[1.0], &[1.0]).low.is_nan());
    }

    #[test]
    fn intervals_hold_the_true_ratio_as_often_as_they_claim() {
        let mut rng = fastrand::Rng::with_seed(1);
        // The noise of each slice, the chance of a stall, and the strength of slow spells that only hit one side.
        for (noise, stalls, spells) in [(0.3, 0.0, 0.0), (0.6, 0.0, 0.0), (0.3, 0.05, 0.0), (0.2, 0.0, 0.3)] {
            let (truth, mut covering) = (0.7 * (1.0 - stalls), 0.0);
            for _ in 0..1_000 {
                let (mut own, mut base, mut spell) = (Vec::new(), Vec::new(), 0.0);
                // A run ends as a real one does, which favours intervals that are narrow by chance.
                while own.len() < MIN_PAIRS || own.len() < 200 && !Interval::of(&own, &base).is_sharp {
                    let [machine, first, second, third] = [(); 4].map(|()| rng.f64() - rng.f64());
                    spell = 0.5 * spell + spells * third;
                    own.push((2.0 + machine) * (1.0 + noise * first + spell) * 0.7 * f64::from(rng.f64() >= stalls));
                    base.push((2.0 + machine) * (1.0 + noise * second));
                }
                let Interval { low, high, .. } = Interval::of(&own, &base);
                covering += f64::from((low..=high).contains(&truth));
            }
            assert!((CONFIDENCE..1.0).contains(&(covering / 1e3)), "{covering} with {noise}, {stalls}, {spells}");
        }
    }
}
