//! Parses time spans on the command line, such as `250ms` or `2m`.

use std::time::Duration;

/// The longest time span that a flag accepts: one day.
const MAX: Duration = Duration::from_secs(24 * 60 * 60);

/// Reads a time span such as `250ms`, `30s`, `1.5s`, `2m` or `1h`. A number without a unit means seconds.
pub(crate) fn span(text: &str) -> Result<Duration, String> {
    let invalid = || format!("`{text}` is not a span of time up to 24h; write 500ms, 30s, 2m or 1h");
    let digits = text.trim_end_matches(|c: char| c.is_ascii_alphabetic());
    let unit = match text.strip_prefix(digits) {
        Some("ms") => 0.001,
        Some("s" | "") => 1.0,
        Some("m") => 60.0,
        Some("h") => 3_600.0,
        _ => return Err(invalid()),
    };
    // Rust's number parser also accepts texts such as `1e3` and `inf`. Here they are typing errors.
    let is_plain = digits.bytes().all(|byte| byte.is_ascii_digit() || byte == b'.');
    let number: f64 = digits.parse().ok().filter(|_| is_plain).ok_or_else(invalid)?;
    Duration::try_from_secs_f64(number * unit).ok().filter(|span| *span <= MAX).ok_or_else(invalid)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn spans_may_have_units() {
        for (text, ms) in
            [("0", 0), ("250ms", 250), ("30s", 30_000), ("1.5s", 1_500), ("2m", 120_000), ("24h", 86_400_000)]
        {
            assert_eq!(span(text), Ok(Duration::from_millis(ms)), "{text}");
        }
        for text in ["", "s", "-1s", "1d", "1 s", "25h", "1e3", "inf", "1..2", "99999999999999999999h"] {
            assert!(span(text).is_err(), "{text}");
        }
    }
}
