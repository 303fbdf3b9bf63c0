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
//! Any number of requests may wait before they enter the queue. Each of them occupies a connection, and the number of
//! connections is limited.

use std::net::IpAddr;
use std::sync::Arc;

use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use super::connections::network_of;
use super::turns::Turns;
use crate::error::{Error, Result};
use crate::os::task::spawn_blocking;

/// The maximum number of threads for slow work.
const MAX_THREADS: usize = 4;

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
        let (places, threads) = (Semaphore::new(threads + max_waiting), Semaphore::new(threads));
        Self { turns: Turns::default(), places: Arc::new(places), threads: Arc::new(threads), refusal }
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
        let turn = permit(self.turns.of(network_of(client))).await?;
        let place = self.places.clone().try_acquire_owned().map_err(|_| Error::Limit(self.refusal.into()))?;
        let thread = permit(self.threads.clone()).await?;
        let work = move || {
            // They are given back in this order. If the turn came first, the client's next work could find its place
            // still taken, and would be refused.
            let _until_finished = (thread, place, turn);
            work()
        };
        spawn_blocking(work).await.map_err(|_| stopping())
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
    async fn networks_without_work_are_forgotten() {
        let queue = WorkQueue::new(1, 1, "full");
        for last in 0..=255 {
            assert_eq!(queue.run(client(last), || ()).await, Ok(()));
        }
        assert!(queue.turns.0.lock().len() < 10);
    }
}
