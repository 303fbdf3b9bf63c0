//! Keeps a use case from acting on agreed data that have changed since it has read them.
//!
//! ```text
//!  change_with: read -> Guard and command -> change_if -> met: done
//!                ^                                     -> unmet, and given by the caller: refused
//!                +------------------------------------ <- unmet, and made by the node
//! ```
//!
//! An unmet guard means that nothing has changed, so another attempt is safe. No other failure is repeated.

use std::time::Duration;

use tokio::time::{Instant, sleep};

use super::{App, current};
use crate::error::{Error, Refusal, Result};
use crate::model::command::Command;
use crate::model::guard::Expect;

/// How long a change is tried again while others keep changing what it depends on.
const PATIENCE: Duration = Duration::from_secs(10);
/// The pause before another attempt is random, and at most this many ms.
const MAX_PAUSE_MS: u64 = 32;

/// What has to hold when a command is carried out. It should only name what the change depends on, so that other writers
/// don't disturb it.
#[derive(Clone, Default)]
pub(super) struct Guard {
    /// The conditions of the request, such as `casMd5`.
    pub(super) given: Vec<Expect>,
    /// What the use case has read.
    pub(super) read: Vec<Expect>,
}

impl Guard {
    pub(super) fn of_read(read: impl IntoIterator<Item = Expect>) -> Self {
        Self { given: Vec::new(), read: read.into_iter().collect() }
    }

    /// Returns `command` with this guard, and the expectations that are given. These come last in the command, so they
    /// are only reported if all that was read still holds. Otherwise, the request may have another answer by now.
    pub(super) fn around(self, command: Command) -> (Command, Vec<Expect>) {
        let Self { given, mut read } = self;
        read.extend_from_slice(&given);
        (if read.is_empty() { command } else { Command::If(read, Box::new(command)) }, given)
    }
}

/// Returns the error for a command with `unmet` expectations. Unless the first is `given`, [`change_with`] tries again.
pub(super) fn refusal(unmet: &[Expect], given: &[Expect]) -> Error {
    let Some(first) = unmet.first() else { return Refusal::Overtaken.about("the same data") };
    match first {
        Expect::Value(..) | Expect::Uses(..) | Expect::Previous(..) if !given.contains(first) => {
            Refusal::OutdatedValues.about("")
        }
        _ if !given.contains(first) => Refusal::Overtaken.about(&subject(first)),
        Expect::Md5(..) => Refusal::Conflict.about(""),
        Expect::Value(key, 0) => Error::Input(format!("nothing was changed, because the value {key} exists already")),
        Expect::NoPersistent(key) => {
            Error::Input(format!("service {} has persistent instances; deregister them first", key.name))
        }
        _ => Refusal::OutdatedPlan.about(&format!("{} has changed", subject(first))),
    }
}

/// Names the data that `expect` is about.
fn subject(expect: &Expect) -> String {
    match expect {
        Expect::Version(key, _) | Expect::Current(key, _) | Expect::Traits(key, _) | Expect::Md5(key, ..) => {
            key.to_string()
        }
        Expect::Value(key, _) | Expect::Uses(key, _) | Expect::Previous(key, _) => key.to_string(),
        Expect::Service(key) | Expect::NoPersistent(key) | Expect::Spare(key, _) => key.name.to_string(),
        Expect::Cluster(key, _) | Expect::Hosts(key, _) => key.service.name.to_string(),
        Expect::Instance(key, _) => key.service.name.to_string(),
        Expect::Maintenance(key) => key.service.name.to_string(),
        Expect::Password(name, _) | Expect::Role(name) => name.to_string(),
    }
}

/// Whether an attempt has failed because others have changed what it had read.
pub(super) fn is_overtaken(error: &Error) -> bool {
    matches!(Refusal::of(error), Some(Refusal::Overtaken | Refusal::OutdatedValues))
}

/// Repeats an `attempt` that reads and then calls [`change_if`](super::change_if), until nobody overtakes it or its time is
/// up. Before each further attempt, this member has applied the change that has overtaken the last one.
pub(super) async fn change_with<T, F>(app: &App, attempt: impl Fn() -> F) -> Result<T>
where
    F: Future<Output = Result<T>>,
{
    let mut deadline = None;
    let mut pause_ms = 1;
    loop {
        match attempt().await {
            Err(error)
                if is_overtaken(&error) && Instant::now() < *deadline.get_or_insert(Instant::now() + PATIENCE) => {}
            result => return result,
        }
        // Members that wait equally long would keep overtaking each other.
        Box::pin(sleep(Duration::from_millis(fastrand::u64(..pause_ms)))).await;
        pause_ms = MAX_PAUSE_MS.min(2 * pause_ms);
        Box::pin(current::require(app)).await?;
    }
}
