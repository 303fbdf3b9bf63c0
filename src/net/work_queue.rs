//! Runs slow work, such as checking a password or building a page, on separate threads. So the threads that answer
//! heartbeats stay free.
//!
//! ```text
//!  request -> wait until its client network has no other work -> enter the queue -> wait for a thread -> run
//! ```
//!
//! Each client network (an IPv4 address or a /64 network of IPv6) may have only one piece of work in the queue. Its
//! other requests wait until that work is done. So a client that sends thousands of slow requests only delays its own
//! requests, and everybody else waits for at most one of them.
//!
//! Nobody knows beforehand how long an answer takes. So work that [steps aside](WorkQueue::run_or_step_aside) leaves
//! the queue after a moment, and goes on beside it. A quick request then needn't wait for the end of a slow one.
//!
//! Any number of requests may wait before they enter the queue. Each of them occupies a connection, and the number of
//! connections is limited.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::sleep;

use super::connections::network_of;
use super::turns::Turns;
use crate::error::{Error, Result};
use crate::os::task::spawn_blocking;

/// The maximum number of threads for slow work.
const MAX_THREADS: usize = 4;
/// Work steps aside after this time, unless so many pieces of work have done that and still run.
const MOMENT: Duration = Duration::from_millis(10);
const MAX_ASIDE: usize = 3;

/// Runs slow work for many clients on a few threads. Every client network (an IPv4 address or a /64 network of IPv6)
/// gets the same share of the threads' time.
pub(crate) struct WorkQueue {
    /// One semaphore for each client network with open requests. It has a single permit, which a request needs to enter
    /// the queue for slow work. So each network has at most one request in the queue.
    turns: Turns<IpAddr>,
    /// Limits how many requests may be in the queue. This includes the requests whose work is already running.
    places: Arc<Semaphore>,
    /// Limits how many pieces of work may run at the same time. There is one permit for each thread.
    threads: Arc<Semaphore>,
    /// Has a permit for each piece of work that can step aside.
    aside: Arc<Semaphore>,
    /// Lets the equal requests of a client network take turns, because each of them is as slow as the first.
    twins: Turns<(IpAddr, String)>,
    /// The error message for clients while too many requests wait for a thread.
    refusal: &'static str,
}

/// Returns how many threads may do slow work. If the machine has several processors, at least one of them stays free
/// for heartbeats and instance lists.
pub(crate) fn spare_threads() -> usize {
    let processors = std::thread::available_parallelism().map_or(1, usize::from);
    processors.saturating_sub(1).clamp(1, MAX_THREADS)
}

impl WorkQueue {
    /// Creates a queue that runs up to `threads` pieces of work at the same time, while up to `max_waiting` more wait
    /// for a thread. `refusal` is the error message when the queue is full.
    pub(crate) fn new(threads: usize, max_waiting: usize, refusal: &'static str) -> Self {
        let [places, threads, aside] =
            [threads + max_waiting, threads, MAX_ASIDE].map(|permits| Arc::new(Semaphore::new(permits)));
        Self { turns: Turns::default(), places, threads, aside, twins: Turns::default(), refusal }
    }

    /// Runs `work` for `client` on another thread and returns its result. Fails with [`Error::Limit`] if the queue is
    /// full.
    ///
    /// Work that has begun is always finished, even if the client closes its connection. Until then, other work of the
    /// same client has to wait.
    pub(crate) async fn run<T: Send + 'static>(
        &self,
        client: IpAddr,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T> {
        let permits = self.enter(client).await?;
        let work = move || {
            let _until_finished = permits;
            work()
        };
        spawn_blocking(work).await.map_err(|_| stopping())
    }

    /// Like [`run`](Self::run), but after a moment only the client's work for the same `request` still has to wait.
    pub(crate) async fn run_or_step_aside<T: Send + 'static>(
        &self,
        (client, request): (IpAddr, String),
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T> {
        let twin = permit(self.twins.of((network_of(client), request))).await?;
        // The work owns the permits, so they end with it, whether or not its client still waits.
        let permits = Arc::new(Mutex::new(self.enter(client).await?));
        let while_running = Arc::downgrade(&permits);
        let mut task = spawn_blocking(move || {
            let _until_finished = (permits, twin);
            work()
        });
        let step_aside = async {
            sleep(MOMENT).await;
            if let (Ok(aside), Some(permits)) = (permit(self.aside.clone()).await, while_running.upgrade()) {
                *permits.lock() = vec![aside];
            }
        };
        tokio::select! {
            result = &mut task => result,
            () = step_aside => task.await,
        }
        .map_err(|_| stopping())
    }

    /// Waits until work of `client` may run, and returns the permits for that.
    async fn enter(&self, client: IpAddr) -> Result<Vec<OwnedSemaphorePermit>> {
        let turn = permit(self.turns.of(network_of(client))).await?;
        let place = self.places.clone().try_acquire_owned().map_err(|_| Error::Limit(self.refusal.into()))?;
        let thread = permit(self.threads.clone()).await?;
        // They are given back in this order. If the turn came first, the client's next work could find its place still
        // taken, and would be refused.
        Ok(vec![thread, place, turn])
    }
}

pub(crate) async fn permit(semaphore: Arc<Semaphore>) -> Result<OwnedSemaphorePermit> {
    semaphore.acquire_owned().await.map_err(|_| stopping())
}

pub(crate) fn stopping() -> Error {
    Error::Unavailable("this node is stopping".into())
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc;

    use super::*;

    fn client(last: u8) -> IpAddr {
        IpAddr::from([10, 0, 0, last])
    }

    #[tokio::test]
    async fn a_client_with_much_work_leaves_room_for_the_others() {
        let queue = Arc::new(WorkQueue::new(1, 1, "full"));
        let (go, wait) = mpsc::channel::<()>();
        let (began, begun) = mpsc::channel();
        let own = queue.clone();
        let first = tokio::spawn(async move {
            let slow = move || {
                began.send(()).unwrap();
                wait.recv().unwrap();
            };
            own.run(client(1), slow).await
        });
        spawn_blocking(move || begun.recv().unwrap()).await.unwrap();
        let start = |last: u8| {
            let own = queue.clone();
            tokio::spawn(async move { own.run(client(last), move || last).await })
        };
        let more: Vec<_> = (0..20).map(|_| start(1)).collect();
        tokio::task::yield_now().await;
        assert_eq!(queue.places.available_permits(), 1, "only one piece of work of the first client is in the queue");
        let second = start(2);
        while queue.places.available_permits() > 0 {
            tokio::task::yield_now().await;
        }
        assert_eq!(queue.run(client(3), || 3).await, Err(Error::Limit("full".into())));
        go.send(()).unwrap();
        assert_eq!((first.await.unwrap(), second.await.unwrap()), (Ok(()), Ok(2)));
        for work in more {
            assert_eq!(work.await.unwrap(), Ok(1));
        }
        assert_eq!(queue.run(client(3), || 3).await, Ok(3));
    }

    #[tokio::test]
    async fn quick_work_passes_slow_work_but_twins_take_turns() {
        let queue = Arc::new(WorkQueue::new(1, 1, "full"));
        let (began, mut begun) = tokio::sync::mpsc::unbounded_channel();
        let start = |request: &'static str| {
            let ((go, wait), began, own) = (mpsc::channel::<()>(), began.clone(), queue.clone());
            let slow = move || began.send(request).map(|()| wait.recv().is_err()).unwrap();
            (go, tokio::spawn(async move { own.run_or_step_aside((client(1), request.into()), slow).await }))
        };
        let slow = ["a", "a", "a", "b"].map(start);
        assert_eq!([begun.recv().await, begun.recv().await], [Some("a"), Some("b")]);
        assert_eq!(queue.run_or_step_aside((client(1), "quick".into()), || 1).await, Ok(1));
        let more = ["c", "d", "e"].map(start);
        assert_eq!([begun.recv().await, begun.recv().await], [Some("c"), Some("d")]);
        sleep(5 * MOMENT).await;
        assert!(begun.is_empty(), "three have stepped aside, and the fourth keeps the thread");
        let (ends, tasks): (Vec<_>, Vec<_>) = slow.into_iter().chain(more).unzip();
        drop(ends);
        for task in tasks {
            assert_eq!(task.await.unwrap(), Ok(true));
        }
        assert_eq!((queue.aside.available_permits(), queue.threads.available_permits()), (MAX_ASIDE, 1));
    }

    #[tokio::test]
    async fn networks_without_work_are_forgotten() {
        let queue = WorkQueue::new(1, 1, "full");
        for last in 0..=255 {
            assert_eq!(queue.run(client(last), || ()).await, Ok(()));
        }
        assert!(queue.turns.0.lock().len() < 10);
    }
}
