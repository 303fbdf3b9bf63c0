//! Parses time spans on the command line, such as `250ms` or `2m`.

use std::time::Duration;

use jiff::SignedDuration;

/// The longest time span that a flag accepts: one day.
const MAX: Duration = Duration::from_secs(24 * 60 * 60);

/// Reads a time span such as `250ms`, `30s`, `1.5s`, `2m` or `1h`. A number without a unit means seconds.
pub(crate) fn span(text: &str) -> Result<Duration, String> {
    let unit = if text.contains(char::is_alphabetic) { "" } else { "s" };
    let span = [text, unit].concat().parse::<SignedDuration>().ok().and_then(|span| Duration::try_from(span).ok());
    span.filter(|span| *span <= MAX)
        .ok_or_else(|| format!("`{text}` is not a span of time up to 24h; write 500ms, 30s, 2m or 1h"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn spans_may_have_units() {
        for (text, ms) in [
            ("0", 0),
            ("0.5", 500),
            ("1m 30s", 90_000),
            ("250ms", 250),
            ("30s", 30_000),
            ("1.5s", 1_500),
            ("2m", 120_000),
            ("24h", 86_400_000),
        ] {
            assert_eq!(span(text), Ok(Duration::from_millis(ms)), "{text}");
        }
        for text in ["", "s", "-1s", "1d", "1m30", "1:30", "25h", "1e3", "inf", "1..2", "99999999999999999999h"] {
            assert!(span(text).is_err(), "{text}");
        }
    }
}
