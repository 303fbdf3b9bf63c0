//! Keeps the spare threads of sled asleep while the store is busy.
//!
//! sled hands each flush to a pool of seven threads, and wakes all of them although one does the work. That takes a
//! third of a node's processor time for a single change, and sled has no setting for it. But a thread of the pool also
//! calls the waker of the future that it completes. So a waker that sleeps takes its thread out of the pool for a *nap*.
//!
//! One thread always stays awake. The others are back after [`NAP`], so a job that hangs, or that waits for another job,
//! holds up the pool for no longer than that.

use std::cell::Cell;
use std::sync::Arc;
use std::task::{Context, Wake, Waker};
use std::time::{Duration, Instant};

use tokio::sync::{Semaphore, SemaphorePermit};

const NAP: Duration = Duration::from_millis(100);
/// A nap costs the pool one more job, so it only pays if flushes follow each other within this time.
const BUSY_PAUSE: Duration = Duration::from_millis(5);
const SPARE_THREADS: usize = 6;

/// Begins the naps for one database.
#[derive(Debug)]
pub(super) struct Naps {
    /// Has a permit for each spare thread that is awake.
    spare: &'static Semaphore,
    last_flush: Cell<Option<Instant>>,
}

impl Default for Naps {
    fn default() -> Self {
        // All databases of a process share the pool.
        static SPARE: Semaphore = Semaphore::const_new(SPARE_THREADS);
        Self { spare: &SPARE, last_flush: Cell::default() }
    }
}

impl Naps {
    /// Call this after each flush. If one more thread should nap, `job` is started and abandoned. It must be a future
    /// that the pool completes.
    pub(super) fn after_flush(&self, now: Instant, job: impl Future) {
        let is_busy = self.last_flush.replace(Some(now)).is_some_and(|last| now - last < BUSY_PAUSE);
        if is_busy && let Ok(permit) = self.spare.try_acquire() {
            let waker = Waker::from(Arc::new(Nap { _permit: permit }));
            // A job that is done at once never calls the waker. Then the next flush tries again.
            let _ = std::pin::pin!(job).poll(&mut Context::from_waker(&waker));
        }
    }
}

struct Nap {
    _permit: SemaphorePermit<'static>,
}

impl Wake for Nap {
    fn wake(self: Arc<Self>) {
        std::thread::sleep(NAP);
    }
}

#[cfg(test)]
mod tests {
    use std::task::Poll;

    use super::*;

    #[test]
    fn only_a_busy_store_sends_threads_to_sleep_and_never_all_of_them() {
        static SPARE: Semaphore = Semaphore::const_new(SPARE_THREADS);
        let naps = Naps { spare: &SPARE, ..Naps::default() };
        let mut now = Instant::now();
        let mut napping_after_flushes = |pause| {
            let mut wakers = Vec::new();
            for _ in 0..20 {
                now += pause;
                let job = std::future::poll_fn(|context| {
                    wakers.push(context.waker().clone());
                    Poll::<()>::Pending
                });
                naps.after_flush(now, job);
            }
            wakers.len()
        };
        assert_eq!([BUSY_PAUSE, BUSY_PAUSE / 2, BUSY_PAUSE / 2].map(&mut napping_after_flushes), [0, 6, 6]);
    }
}
