//! Logs why a change takes so long that its client may give up.

use std::pin::pin;
use std::time::Duration;

use tokio::time::{Instant, timeout_at};

/// Nacos clients wait this long for an answer.
pub(crate) const LIMIT: Duration = Duration::from_secs(3);
/// A client begins to count before the node does, so it gives up this much earlier at most.
const HEAD_START: Duration = Duration::from_millis(500);

pub(crate) fn report(waited: Duration, reason: &str) {
    tracing::warn!(waited_ms = waited.as_millis() as u64, reason, "a change is slow");
}

/// Waits for `work`, and reports the `reason` of that moment when the change has waited for [`LIMIT`] `since` its arrival.
pub(crate) async fn watched<T>(since: Instant, work: impl Future<Output = T>, reason: impl Fn() -> String) -> T {
    // A change of many steps has already been reported, or is simply large.
    let since = if since.elapsed() < LIMIT { since } else { Instant::now() };
    let mut work = pin!(work);
    let mut wait = Wait { since, reason, is_done: false };
    if let Ok(result) = timeout_at(since + LIMIT, &mut work).await {
        wait.is_done = true;
        return result;
    }
    drop(wait);
    work.await
}

/// Reports when it is dropped, which also happens when the client gives up.
struct Wait<R: Fn() -> String> {
    since: Instant,
    reason: R,
    is_done: bool,
}

impl<R: Fn() -> String> Drop for Wait<R> {
    fn drop(&mut self) {
        if !self.is_done && self.since.elapsed() + HEAD_START >= LIMIT {
            report(self.since.elapsed(), &(self.reason)());
        }
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use tokio::time::{sleep, timeout};

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn only_a_change_that_outlasts_its_client_is_reported() {
        // Each row has the ms before this step, those of the step, those after which the client gives up, and the reports.
        for (earlier_ms, work_ms, patience_ms, expected) in [
            (0, 2_900, 9_000, 0),
            (0, 8_000, 9_000, 1),
            (2_000, 1_500, 9_000, 1),
            (0, 8_000, 2_950, 1),
            (0, 8_000, 1_000, 0),
            (4_000, 1_000, 9_000, 0),
        ] {
            let since = Instant::now();
            sleep(Duration::from_millis(earlier_ms)).await;
            let reports = Cell::new(0);
            let reason = || reports.replace(reports.get() + 1).to_string();
            let work = watched(since, sleep(Duration::from_millis(work_ms)), reason);
            let result = timeout(Duration::from_millis(patience_ms), work).await;
            assert_eq!((reports.get(), result.is_ok()), (expected, work_ms < patience_ms), "{earlier_ms} {work_ms}");
        }
    }
}
