//! Gives a noun the form that fits its number.

use std::fmt::Display;

/// Returns a number with its noun, such as `1 call` or `2 calls`.
pub(crate) fn counted(count: impl Display, noun: &str) -> String {
    format!("{count} {noun}{}", if is_one(&count) { "" } else { "s" })
}

/// Whether a number needs the singular. It may be printed already, with its digits in groups.
pub(crate) fn is_one(count: impl Display) -> bool {
    count.to_string().parse() == Ok(1_u8)
}

/// Names the first few of `all`, and counts the rest.
pub(crate) fn some_of(all: &[impl Display]) -> String {
    const NAMED: usize = 3;
    let named: Vec<_> = all.iter().take(NAMED).map(ToString::to_string).collect();
    match all.len() - named.len() {
        0 => named.join(", "),
        more => format!("{} and {more} more", named.join(", ")),
    }
}
