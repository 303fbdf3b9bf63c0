//! Reads from the metadata of a service how many usable instances it needs.

use super::ServiceSettings;

/// The key in the metadata of a service.
pub(crate) const KEY: &str = "nacre.min-instances";
pub(crate) const MAX: usize = 1_000_000;

impl ServiceSettings {
    /// Returns 0 if the service states no valid minimum.
    pub(crate) fn minimum(&self) -> usize {
        self.checked_minimum().unwrap_or_default()
    }

    /// The error says what is allowed.
    pub(crate) fn checked_minimum(&self) -> Result<usize, String> {
        let number = self.metadata.get(KEY).unwrap_or("0").trim().parse().ok().filter(|number| *number <= MAX);
        number.ok_or_else(|| format!("{KEY} must be a whole number from 0 to {MAX}"))
    }
}
