//! Reads the system clock, which may be wrong and may jump. `model::clock` says what the other clocks are for.

use std::time::{Duration, UNIX_EPOCH};

use jiff::tz::TimeZone;
use jiff::{Timestamp, ZonedDateTime};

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

/// Turns a Unix time in ms into a date. One beyond the year 9999 becomes the beginning of 1970.
pub(crate) fn timestamp(unix_ms: u64) -> Timestamp {
    i64::try_from(unix_ms).ok().and_then(|ms| Timestamp::from_millisecond(ms).ok()).unwrap_or_default()
}

/// Like [`timestamp`], in the zone of this machine.
pub(crate) fn local_time(unix_ms: u64) -> ZonedDateTime {
    timestamp(unix_ms).to_zoned_datetime(TimeZone::system())
}
