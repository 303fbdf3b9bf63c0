//! Reads and prints the times that `--at` and similar flags take. A time without a zone is in that of this machine.

use jiff::civil::{DateTime, Time};
use jiff::{Span, Timestamp, ZonedDateTime};

use crate::error::{Error, Result};
use crate::os::clock::local_time;

/// A number counts as Unix ms from here on, and as Unix seconds from a thousandth of it. Smaller ones are mistakes.
const LEAST_UNIX_MS: i64 = 100_000_000_000;

/// Returns the Unix time in ms that the value of a `flag` names.
pub(super) fn parse(flag: &str, text: &str, now: &ZonedDateTime) -> Result<u64> {
    let ms = timestamp(text.trim(), now).and_then(|time| u64::try_from(time.as_millisecond()).ok());
    ms.ok_or_else(|| {
        Error::Input(format!("{flag} {text}: must be a time such as \"2026-12-26 03:12\", 03:12, -2h or now"))
    })
}

fn timestamp(text: &str, now: &ZonedDateTime) -> Option<Timestamp> {
    if text == "now" {
        return Some(now.timestamp());
    }
    if let Ok(number) = text.parse::<i64>() {
        let ms = if number < LEAST_UNIX_MS { number.checked_mul(1_000)? } else { number };
        return Timestamp::from_millisecond(ms).ok().filter(|_| ms >= LEAST_UNIX_MS);
    }
    if let Ok(time) = text.parse::<Timestamp>() {
        return Some(time);
    }
    let zoned = if let Ok(time) = text.parse::<DateTime>() {
        time.to_zoned_datetime(now.time_zone().clone()).ok()?
    } else if let Ok(time) = text.parse::<Time>().or_else(|_| format!("0{text}").parse()) {
        // A time of day is the last one that has passed.
        let today = now.with().time(time).build().ok()?;
        if today > *now { today.yesterday().ok()? } else { today }
    } else {
        let span: Span = text.parse().ok()?;
        now.checked_add(if text.starts_with('+') { span } else { span.abs().negate() }).ok()?
    };
    Some(zoned.timestamp())
}

/// Formats a Unix time in ms, so that `--at` takes it.
pub(super) fn shown(ms: u64) -> String {
    local_time(ms).strftime("%Y-%m-%d %H:%M:%S%.3f").to_string()
}

#[cfg(test)]
mod tests {
    use jiff::tz::TimeZone;

    use super::*;

    #[test]
    fn a_time_can_be_written_in_the_usual_ways() {
        let now = "2026-12-26T04:00:00Z"
            .parse::<Timestamp>()
            .unwrap()
            .to_zoned_datetime(TimeZone::fixed(jiff::tz::offset(8)));
        let cases = [
            ("now", Some("2026-12-26T04:00:00Z")),
            ("-2h", Some("2026-12-26T02:00:00Z")),
            ("1d 30m ago", Some("2026-12-25T03:30:00Z")),
            ("2026-12-26 03:12", Some("2026-12-25T19:12:00Z")),
            ("2026-12-26 03:12:05.250", Some("2026-12-25T19:12:05.25Z")),
            ("2026-12-26T03:12:00Z", Some("2026-12-26T03:12:00Z")),
            ("2026-12-26", Some("2026-12-25T16:00:00Z")),
            ("3:12", Some("2026-12-25T19:12:00Z")),
            ("23:00", Some("2026-12-25T15:00:00Z")),
            ("1798257600", Some("2026-12-26T04:00:00Z")),
            ("1798257600000", Some("2026-12-26T04:00:00Z")),
            ("-2", None),
            ("312", None),
            ("2026-13-01 00:00", None),
            ("", None),
        ];
        for (text, expected) in cases {
            assert_eq!(timestamp(text, &now).map(|time| time.to_string()).as_deref(), expected, "{text}");
        }
    }
}
