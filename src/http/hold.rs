//! Delays the answers to long polls. Configuration clients send a long poll to learn of changes, and expect the answer
//! after up to 30 seconds.
//!
//! Each delayed answer occupies a connection. So at most half of all connections may wait for a delayed answer, and a
//! single client address may use at most half of these. When the server stops, it sends all delayed answers at
//! once.

use std::collections::HashMap;
use std::future::Future;
use std::net::IpAddr;
use std::pin::pin;
use std::task::Poll;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::{Semaphore, SemaphorePermit};
use tokio::time::sleep;

use super::reply::Reply;
use crate::error::Error;
use crate::net::conn::Conn;
use crate::net::connections::network_of;

/// The number of connections divided by this value is the maximum number of long polls at the same time.
const SHARE_OF_CONNECTIONS: usize = 2;
/// The maximum number of long polls divided by this value is the maximum for one client address. A Dubbo application
/// has about three long polls at a time, and all applications behind a proxy share an address.
const SHARE_OF_ADDRESS: usize = 2;

/// Limits how many long polls may wait at the same time, in total and for each client address.
#[derive(Debug)]
pub(crate) struct Holds {
    places: Semaphore,
    of_address: usize,
    /// How many long polls of each client address are waiting. Addresses without a waiting one are not in the map.
    taken: Mutex<HashMap<IpAddr, usize>>,
}

/// Permission for one long poll to wait. Dropping it makes room for another long poll.
struct Place<'h> {
    taken: &'h Mutex<HashMap<IpAddr, usize>>,
    address: IpAddr,
    _one_of_all: SemaphorePermit<'h>,
}

impl Drop for Place<'_> {
    fn drop(&mut self) {
        let mut taken = self.taken.lock();
        if let Some(count) = taken.get_mut(&self.address) {
            *count -= 1;
            if *count == 0 {
                taken.remove(&self.address);
            }
        }
    }
}

impl Holds {
    /// Creates the limits on long polls for a server that accepts at most `max_connections` connections.
    pub(crate) fn of(max_connections: usize) -> Self {
        let places = (max_connections / SHARE_OF_CONNECTIONS).max(1);
        Self::new(places, (places / SHARE_OF_ADDRESS).max(1))
    }

    fn new(places: usize, of_address: usize) -> Self {
        Self { places: Semaphore::new(places), of_address, taken: Mutex::default() }
    }

    fn take(&self, address: IpAddr) -> Option<Place<'_>> {
        let one_of_all = self.places.try_acquire().ok()?;
        let mut taken = self.taken.lock();
        let count = taken.entry(address).or_default();
        if *count >= self.of_address {
            return None;
        }
        *count += 1;
        Some(Place { taken: &self.taken, address, _one_of_all: one_of_all })
    }

    /// Delays the answer to a long poll: returns `reply` after the time `wait`, or at once when the server stops. If
    /// too many long polls are waiting already, returns an error with status 503 without waiting.
    /// The result of `earlier` is returned instead if that comes first.
    pub(super) async fn delay(
        &self,
        wait: Duration,
        conn: &Conn,
        earlier: impl Future<Output = Result<Reply, Error>>,
        reply: Reply,
    ) -> Result<Reply, Error> {
        let full = || Error::Limit("too many requests are waiting, try again later".into());
        let _place = self.take(network_of(conn.peer().ip())).ok_or_else(full)?;
        let mut over = pin!(sleep(wait));
        // Wait until the time is over or one side wants to close this connection. In the second case the server wakes
        // the task that runs this code, so the closure is called again at once.
        let is_closing = || conn.is_ending() || conn.is_abandoned();
        let end = std::future::poll_fn(|cx| if is_closing() { Poll::Ready(()) } else { over.as_mut().poll(cx) });
        tokio::select! {
            answer = earlier => answer,
            () = end => Ok(reply),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::task::{Context, Waker};
    use std::time::Instant;

    use hyper::Method;
    use hyper::header::HeaderMap;

    use super::*;
    use crate::net::budget::Budget;
    use crate::net::conn::Order;
    use crate::net::connections::Connections;

    const LONG: Duration = Duration::from_secs(3600);

    fn conn() -> Arc<Conn> {
        conn_from([127, 0, 0, 1])
    }

    fn conn_from(address: [u8; 4]) -> Arc<Conn> {
        Conn::new((address, 1).into(), Arc::new(Connections::new(Budget::new(100))))
    }

    fn status(reply: Reply) -> u16 {
        reply.into_response(&Method::POST, &HeaderMap::new()).status().as_u16()
    }

    #[test]
    fn places_are_a_share_of_the_connections() {
        for (connections, places, of_address) in [(8192, 4096, 2048), (1000, 500, 250), (1, 1, 1), (0, 1, 1)] {
            let polls = Holds::of(connections);
            assert_eq!((polls.places.available_permits(), polls.of_address), (places, of_address), "{connections}");
        }
    }

    /// Holds a long poll that nothing ends early.
    async fn hold(polls: &Holds, wait: Duration, conn: &Conn) -> Reply {
        let answer = polls.delay(wait, conn, std::future::pending(), Reply::text("")).await;
        answer.unwrap_or_else(|error| Reply::error(&error))
    }

    #[tokio::test]
    async fn an_answer_comes_when_its_time_is_over() {
        let started = Instant::now();
        let reply = hold(&Holds::of(8192), Duration::from_millis(50), &conn()).await;
        assert_eq!(status(reply), 200);
        assert!(started.elapsed() >= Duration::from_millis(50));
    }

    #[tokio::test]
    async fn an_ending_connection_is_answered_at_once() {
        for order in [Order::Drain, Order::Cut] {
            let (polls, conn) = (Holds::of(8192), conn());
            let mut delayed = pin!(hold(&polls, LONG, &conn));
            let mut cx = Context::from_waker(Waker::noop());
            assert!(delayed.as_mut().poll(&mut cx).is_pending());
            conn.give(order);
            assert!(delayed.as_mut().poll(&mut cx).is_ready(), "{order:?}");
        }
    }

    #[tokio::test]
    async fn more_than_there_are_places_are_refused_and_places_come_back() {
        let (polls, conn) = (Holds::new(1, 1), conn());
        let mut cx = Context::from_waker(Waker::noop());
        {
            let mut delayed = pin!(hold(&polls, LONG, &conn));
            assert!(delayed.as_mut().poll(&mut cx).is_pending());
            assert_eq!(status(hold(&polls, LONG, &conn).await), 503);
        }
        assert_eq!(status(hold(&polls, Duration::ZERO, &conn).await), 200);
    }

    #[tokio::test]
    async fn one_address_does_not_take_all_places() {
        let (polls, one, other) = (Holds::new(4, 2), conn(), conn_from([127, 0, 0, 2]));
        let mut cx = Context::from_waker(Waker::noop());
        let mut delay = |conn| {
            let mut delayed = Box::pin(hold(&polls, LONG, conn));
            assert!(delayed.as_mut().poll(&mut cx).is_pending());
            delayed
        };
        let delayed = [delay(&one), delay(&one)];
        assert_eq!(status(hold(&polls, LONG, &one).await), 503);
        let of_other = delay(&other);
        drop(delayed);
        let again = delay(&one);
        assert_eq!(polls.taken.lock().len(), 2);
        drop((of_other, again));
        assert!(polls.taken.lock().is_empty(), "addresses without a long poll are forgotten");
    }
}
