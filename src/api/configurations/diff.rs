//! Shows the difference between two texts in the unified format of `diff -u`.
//!
//! The crate `similar` finds the changes. Its `TextDiff` could print them too, but it lets the caller choose among five
//! algorithms at run time, and compiles each for many types. That would add a twentieth to the time of a build.

use std::collections::HashMap;
use std::fmt::Write as _;
use std::ops::Range;
use std::time::{Duration, Instant};

use similar::algorithms::{Capture, Compact, Replace, myers};
use similar::group_diff_ops;

/// A hunk shows this many unchanged lines around its changes.
const CONTEXT_LINES: usize = 3;
/// The size of one diff in bytes.
const MAX_BYTES: usize = 256 << 10;
/// After this time, the diffs of a plan are still right, but may be longer than they need to be.
pub(super) const TIME: Duration = Duration::from_secs(3);

/// Like [`unified`], but a long diff is cut off, and then says so.
pub(super) fn bounded(old: &str, new: &str, deadline: Instant) -> String {
    let mut diff = unified(old, new, deadline);
    if diff.len() > MAX_BYTES {
        diff.truncate(diff.floor_char_boundary(MAX_BYTES));
        diff.push_str("\n\\ The rest of this diff is left out.\n");
    }
    diff
}

/// Returns the hunks that turn `old` into `new`. After the `deadline`, they are still right, but may be longer than needed.
fn unified(old: &str, new: &str, deadline: Instant) -> String {
    let [old, new] = [old, new].map(lines);
    // Equal lines get the same number, because numbers are compared faster.
    let mut numbers = HashMap::new();
    let mut number = |line| {
        let next = numbers.len();
        *numbers.entry(line).or_insert(next)
    };
    let [from, to] = [&old, &new].map(|lines| lines.iter().map(|line| number(*line)).collect::<Vec<_>>());
    let mut found = Compact::new(Replace::new(Capture::new()), &from, &to);
    let Ok(()) = myers::diff_deadline(&mut found, &from, 0..from.len(), &to, 0..to.len(), Some(deadline));
    let hunks = group_diff_ops(found.into_inner().into_inner().into_ops(), CONTEXT_LINES);
    let mut diff = String::new();
    for hunk in &hunks {
        let Some((first, last)) = hunk.first().zip(hunk.last()) else { continue };
        let before = span(first.old_range().start..last.old_range().end);
        let after = span(first.new_range().start..last.new_range().end);
        // Writing to a string never fails.
        let _ = writeln!(diff, "@@ -{before} +{after} @@");
        for change in hunk.iter().flat_map(|part| part.iter_changes(&old, &new)) {
            let line = change.value();
            let end = if line.ends_with(['\n', '\r']) { "" } else { "\n\\ No newline at end of file\n" };
            let _ = write!(diff, "{}{line}{end}", change.tag());
        }
    }
    diff
}

/// Returns the lines of a text with their ends. A lone CR ends a line too.
fn lines(text: &str) -> Vec<&str> {
    let mut lines = Vec::new();
    let mut start = 0;
    for at in memchr::memchr2_iter(b'\n', b'\r', text.as_bytes()) {
        if text.get(at..at + 2) != Some("\r\n") {
            lines.extend(text.get(start..=at));
            start = at + 1;
        }
    }
    lines.extend(text.get(start..).filter(|rest| !rest.is_empty()));
    lines
}

/// Names the lines with these indexes as the head of a hunk does.
fn span(indexes: Range<usize>) -> String {
    match indexes.len() {
        0 => format!("{},0", indexes.start),
        1 => indexes.end.to_string(),
        count => format!("{},{count}", indexes.start + 1),
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn a_diff_reads_as_the_library_would_print_it() {
        let (mut rng, deadline) = (fastrand::Rng::with_seed(1), Instant::now() + Duration::from_secs(3_600));
        for _ in 0..300 {
            let line = |number: usize| format!("line {number}{}", ["\n", "\n", "\r\n", "\r"][number % 4]);
            let count = [0, 1, 12, 150][rng.usize(..4)];
            let [old, new] = [(); 2].map(|()| {
                let text: String = (0..count).filter(|_| rng.u8(..10) > 0).map(line).collect();
                if rng.bool() { text } else { text.trim_end().to_owned() }
            });
            assert_eq!(
                unified(&old, &new, deadline),
                similar::TextDiff::from_lines(&old, &new).unified_diff().to_string()
            );
        }
    }
}
