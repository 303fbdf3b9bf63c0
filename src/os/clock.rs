//! Reads the system clock, which may be wrong and may jump. `model::clock` says what the other clocks are for.

use std::time::{Duration, UNIX_EPOCH};

/// Returns the time of the system clock as Unix time. It is zero before 1970.
pub(crate) fn wall_now() -> Duration {
    UNIX_EPOCH.elapsed().unwrap_or_default()
}

/// Returns the time of the system clock as Unix time in ms.
pub(crate) fn wall_now_ms() -> u64 {
    wall_now().as_millis() as u64
}

pub(crate) fn wall_now_us() -> u64 {
    wall_now().as_micros() as u64
}
