//! Defines how a command of the program ends if it has met no error.

/// The result of a command that tests, compares or copies something. One that can't finish returns an error instead.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Verdict {
    /// All is as it should be.
    Good,
    /// Something is wrong or left out, for example because the server has lost data.
    Bad,
}

impl Verdict {
    pub(crate) fn of(is_good: bool) -> Self {
        if is_good { Self::Good } else { Self::Bad }
    }
}
