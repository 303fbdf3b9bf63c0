//! Gives a noun the form that fits its number.

use std::fmt::Display;

/// Returns a number with its noun, such as `1 call` or `2 calls`.
pub(crate) fn counted(count: impl Display, noun: &str) -> String {
    let count = count.to_string();
    format!("{count} {noun}{}", if count == "1" { "" } else { "s" })
}
