//! Says how safely a node stores a change, and what it does while it can't store any.

/// The moment at which a client gets a success for its change. It decides which accidents the change survives.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Durability {
    /// The client gets a success when the change is on the disk. The change survives a power loss.
    Synced,
    /// The client gets a success when the change was passed to the operating system. The change survives a killed
    /// process, but not a power loss.
    Written,
    /// The client gets a success when the change is in memory. The store writes to the disk at a fixed interval, or
    /// earlier when 1,000 rows wait. The change survives a clean stop, but a crash can lose the latest changes.
    Interval,
    /// The client gets a success at once. Nothing is stored on disk, not even a lock file.
    Off,
}

impl Durability {
    /// Each mode with its name in the settings.
    pub(crate) const WORDS: &'static [(&'static str, Self)] =
        &[("synced", Self::Synced), ("written", Self::Written), ("interval", Self::Interval), ("off", Self::Off)];

    /// Returns the name of this durability in the configuration, for example `synced`.
    pub fn as_str(self) -> &'static str {
        Self::WORDS.iter().find(|(_, mode)| *mode == self).map_or("", |(word, _)| word)
    }
}

/// What happens to the changes of clients while nothing can be written to disk.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum OnFailure {
    /// The client gets an error. So a success always means that the change has been stored.
    Refuse,
    /// The change takes effect in memory. It is lost if the node stops before the store works again.
    Memory,
}

impl OnFailure {
    /// Each choice with its name in the settings.
    pub(crate) const WORDS: &'static [(&'static str, Self)] = &[("refuse", Self::Refuse), ("memory", Self::Memory)];

    pub(crate) fn as_str(self) -> &'static str {
        Self::WORDS.iter().find(|(_, choice)| *choice == self).map_or("", |(word, _)| word)
    }
}
