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

/// Names the first `most` of `all`, with an ellipsis if there are more. It has no words, so it fits every language.
pub(crate) fn first_of(all: impl ExactSizeIterator<Item: Display>, most: usize) -> String {
    let more = if all.len() > most { ", …" } else { "" };
    all.take(most).map(|one| one.to_string()).collect::<Vec<_>>().join(", ") + more
}
