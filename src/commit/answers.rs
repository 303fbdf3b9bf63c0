//! Brings the outcomes of a batch back to the callers that wait for them.
//!
//! Waking a task from a thread outside its runtime takes a lock, and often a system call. So the outcomes of a batch go
//! to the node's runtime together, as one task, which wakes the callers from within. Callers elsewhere are woken one by
//! one, because their runtime may be blocked until they have their outcomes.

use std::cell::Cell;
use std::time::Instant;

use tokio::runtime::Handle;
use tokio::sync::oneshot;

use super::{Status, stopping};
use crate::error::Result;
use crate::model::command::Outcome;
use crate::telemetry::slow;

thread_local! {
    static TAKES_PARCELS: Cell<bool> = const { Cell::new(false) };
}

/// Lets callers on this thread get their outcomes through a task in their runtime. No worker of that runtime may ever
/// block while it waits for an outcome.
pub(crate) fn take_outcomes_together() {
    TAKES_PARCELS.set(true);
}

/// A caller that waits for the outcome of a command.
pub(super) struct Waiter {
    reply: oneshot::Sender<Result<Outcome>>,
    since: Instant,
    /// The runtime in which the command was queued, if it takes outcomes together.
    runtime: Option<Handle>,
}

impl Waiter {
    /// Returns a waiter, and the future that gets its outcome.
    pub(super) fn new() -> (Self, impl Future<Output = Result<Outcome>> + Send + use<>) {
        let (reply, answer) = oneshot::channel();
        let runtime = TAKES_PARCELS.get().then(Handle::try_current).and_then(std::result::Result::ok);
        (Self { reply, since: Instant::now(), runtime }, async { answer.await.unwrap_or_else(|_| Err(stopping())) })
    }
}

/// Outcomes that are sent when this value is dropped. So they also arrive if their runtime is shutting down.
struct Parcel(Vec<(Waiter, Result<Outcome>)>);

impl Drop for Parcel {
    fn drop(&mut self) {
        for (waiter, outcome) in self.0.drain(..) {
            // Sending fails if the caller has stopped waiting. The change takes effect nevertheless.
            let _ = waiter.reply.send(outcome);
        }
    }
}

/// Sends each outcome to its waiter, and counts the waiting times in `status`.
pub(super) fn deliver(mut answers: Vec<(Waiter, Result<Outcome>)>, status: &Status) {
    let now = Instant::now();
    answers.iter().for_each(|(waiter, _)| status.count_wait(now.duration_since(waiter.since)));
    if let Some(longest) = answers.iter().map(|(waiter, _)| now.duration_since(waiter.since)).max()
        && longest >= slow::LIMIT
    {
        slow::report(longest, "the store of this node was slow to write it or earlier ones, or the process was paused");
    }
    // The first waiter is skipped in this search, because a single outcome is sent faster without a task.
    let runtime = answers.iter().skip(1).find_map(|(waiter, _)| waiter.runtime.clone());
    let id = runtime.as_ref().map(Handle::id);
    let others = answers.extract_if(.., |(waiter, _)| waiter.runtime.as_ref().map(Handle::id) != id);
    // Callers outside the chosen runtime get their outcomes from this thread.
    drop(Parcel(others.collect()));
    let parcel = Parcel(answers);
    if let Some(runtime) = runtime {
        runtime.spawn(async move { drop(parcel) });
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;
    use tokio::runtime::{Builder, Runtime};

    use super::*;

    fn runtime() -> Runtime {
        Builder::new_multi_thread().worker_threads(1).build().unwrap()
    }

    /// Delivers numbered outcomes to callers in `homes`, and returns the futures of the callers.
    fn delivered(homes: &[Option<&Handle>]) -> Vec<impl Future<Output = Result<Outcome>> + use<>> {
        let wait_in = |home: &Option<&Handle>| {
            let _entered = home.map(Handle::enter);
            Waiter::new()
        };
        let (waiters, answers): (Vec<_>, Vec<_>) = homes.iter().map(wait_in).unzip();
        deliver(waiters.into_iter().zip((0..).map(|at| Ok(Outcome::Applied(at)))).collect(), &Status::default());
        answers
    }

    #[test]
    fn each_caller_gets_its_own_outcome_wherever_it_waits() {
        take_outcomes_together();
        let one = runtime();
        let other = runtime();
        let [first, second] = [&one, &other].map(|runtime| Some(runtime.handle()));
        for homes in [&[first][..], &[None, None], &[first, first, second, None, first]] {
            for (at, answer) in (0..).zip(delivered(homes)) {
                assert_eq!(one.block_on(answer), Ok(Outcome::Applied(at)));
            }
        }
    }

    #[test]
    fn only_a_runtime_that_asks_for_it_has_to_run_a_task_for_its_outcomes() {
        let arrived_at_once = |callers: Runtime| {
            let blocking = async { delivered(&[None; 3]).into_iter().filter_map(FutureExt::now_or_never).count() };
            callers.block_on(callers.spawn(blocking)).unwrap()
        };
        let asking = Builder::new_multi_thread().worker_threads(1).on_thread_start(take_outcomes_together).build();
        assert_eq!([runtime(), asking.unwrap()].map(arrived_at_once), [3, 0]);
    }

    #[test]
    fn outcomes_arrive_although_their_runtime_has_ended() {
        take_outcomes_together();
        let ended = runtime().handle().clone();
        for (at, answer) in (0..).zip(delivered(&[Some(&ended); 3])) {
            assert_eq!(answer.now_or_never(), Some(Ok(Outcome::Applied(at))));
        }
    }
}
