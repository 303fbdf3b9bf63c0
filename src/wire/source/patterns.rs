//! Compares keys with the patterns of `--only` and `ignore`, in which `*` is any text.

use crate::error::{Error, Result};
use crate::model::pattern::matches;

/// The largest number of patterns in a list, and their length in bytes.
const MAX_PATTERNS: usize = 1_000;
const MAX_PATTERN_BYTES: usize = 1_024;

/// Whether a pattern for `DATAID` or `GROUP/DATAID` matches.
pub(crate) fn fits(pattern: &str, group: &str, data_id: &str) -> bool {
    match pattern.split_once('/') {
        Some((of_group, of_id)) => matches(of_group, group) && matches(of_id, data_id),
        None => matches(pattern, data_id),
    }
}

/// Splits off the namespace of a pattern for `NAMESPACE/GROUP/DATAID`, which is how a plan prints keys. Any other pattern
/// is for all namespaces.
pub(crate) fn split(pattern: &str) -> (&str, &str) {
    pattern.split_once('/').filter(|(_, rest)| rest.contains('/')).unwrap_or(("*", pattern))
}

/// Fails if comparing many keys with these patterns would take too long.
pub(crate) fn check(patterns: &[impl AsRef<str>]) -> Result<()> {
    if patterns.len() > MAX_PATTERNS || patterns.iter().any(|pattern| pattern.as_ref().len() > MAX_PATTERN_BYTES) {
        return Err(Error::Input(format!("there may be {MAX_PATTERNS} patterns of {MAX_PATTERN_BYTES} bytes each")));
    }
    Ok(())
}
