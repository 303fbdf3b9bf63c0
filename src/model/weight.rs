//! Defines which weights an instance can have.

/// The smallest weight above 0 that an instance can have. Smaller positive weights are raised to this value. Clients
/// send more requests to instances with a greater weight.
const MIN_WEIGHT: f64 = 0.01;
/// The greatest weight that an instance can have.
pub(crate) const MAX_WEIGHT: f64 = 10_000.0;

/// Changes a weight outside of the allowed range to the nearest allowed value (`spec/instance-api.md` 2).
pub(crate) fn bounded_weight(weight: f64) -> f64 {
    if weight > 0.0 && weight < MIN_WEIGHT { MIN_WEIGHT } else { weight.clamp(0.0, MAX_WEIGHT) }
}

/// Whether a caller may ask for this weight.
pub(crate) fn is_weight(weight: f64) -> bool {
    (0.0..=MAX_WEIGHT).contains(&weight)
}
