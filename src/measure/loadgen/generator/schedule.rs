//! Decides when each connection of a load generator sends its requests.
//!
//! Without a rate, a connection sends its next request as soon as it has an answer (a closed loop). With a rate (an
//! open loop), request `k` is due `k / rate` seconds after the start, however slow the answers are:
//!
//! ```text
//! due         1     2     3     4     5
//! connection  |--1--|---- 2 (slow) ----|3|4|5|
//! latency                 |-- of 3 ----|
//! ```
//!
//! A request is late when its connection is still waiting for an earlier answer. The latency of a late request counts
//! from the time when the request was due. Otherwise one slow answer would hide the delay of all requests behind it.
//! This mistake is known as coordinated omission.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};

/// A connection that waits for its next request checks this often whether the user has interrupted the load test.
const STOP_CHECK_INTERVAL: Duration = Duration::from_millis(200);

/// When a load test ends.
#[derive(Debug, Clone, Copy, PartialEq)]
pub enum Until {
    /// The load test ends when all requests have been sent, for example one registration for each instance.
    Done,
    /// The load test ends after this number of requests. Requests of the warm-up don't count.
    Count(u64),
    /// The load test ends after this time. The warm-up doesn't count.
    After(Duration),
}

/// How long and how fast a load test sends requests.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Pace {
    /// When the test ends.
    pub until: Until,
    /// The time at its start that is not measured.
    pub warm_up: Duration,
    /// Requests per second, or `None` for as many as possible.
    pub rate: Option<f64>,
}

impl From<Until> for Pace {
    fn from(until: Until) -> Self {
        Self { until, warm_up: Duration::ZERO, rate: None }
    }
}

/// The permission for a connection to send its next request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Turn {
    /// The latency of the request is measured from this time. For a late request, this is the time at which the request
    /// should have been sent.
    pub(super) start: Instant,
    /// Whether the request is counted in the results. Requests of the warm-up are not counted.
    pub(super) counts: bool,
    /// Whether the request must not be sent because it is much too late.
    pub(super) is_overdue: bool,
}

/// Decides when each connection of a load test sends its requests. All connections share one schedule.
#[derive(Debug)]
pub(super) struct Schedule {
    pace: Pace,
    /// The start of the load test.
    start: Instant,
    /// The end of the warm-up. Only requests after this time count in the results.
    counts_from: Instant,
    connections: u64,
    /// Slow answers can delay requests until after the planned end of the load test. Requests that are still waiting
    /// this long after the end are not sent any more.
    timeout: Duration,
    /// Number of requests that have been sent after the warm-up. This number is only needed when the load test ends
    /// after a certain number of requests and has no fixed rate. Otherwise it stays 0.
    sent: AtomicU64,
    stop: Arc<AtomicBool>,
}

impl Schedule {
    /// Creates the schedule of a load test that begins now.
    pub(super) fn new(pace: Pace, connections: u32, timeout: Duration, stop: Arc<AtomicBool>) -> Self {
        let start = Instant::now();
        let (connections, sent) = (u64::from(connections), AtomicU64::new(0));
        Self { pace, start, counts_from: start + pace.warm_up, connections, timeout, sent, stop }
    }

    /// Waits until a connection may send its request number `index`, counted from 0. Returns `None` when the load test
    /// has ended.
    pub(super) async fn turn(&self, connection: u32, index: u64) -> Option<Turn> {
        let Some(rate) = self.pace.rate else { return self.closed_loop_turn(Instant::now()) };
        let request = u64::from(connection) + index * self.connections;
        let counted = match self.pace.until {
            Until::Done => f64::INFINITY,
            Until::Count(count) => count as f64,
            Until::After(time) => rate * time.as_secs_f64(),
        };
        let total = rate * self.pace.warm_up.as_secs_f64() + counted;
        if request as f64 >= total.ceil() {
            return None;
        }
        let due = self.start + Duration::from_secs_f64(request as f64 / rate);
        let counts = due >= self.counts_from;
        let mut now = Instant::now();
        if now >= due {
            let end = self.start + Duration::try_from_secs_f64(total / rate).unwrap_or(Duration::MAX / 4);
            return (!self.is_stopped()).then_some(Turn { start: due, counts, is_overdue: now > end + self.timeout });
        }
        while now < due {
            if self.is_stopped() {
                return None;
            }
            tokio::time::sleep((due - now).min(STOP_CHECK_INTERVAL)).await;
            now = Instant::now();
        }
        // This connection has waited until its request was due. The timer may have ended this wait up to a millisecond
        // late. The server can't help that, so measure the latency from now and not from the time when the request was
        // due.
        Some(Turn { start: now, counts, is_overdue: false })
    }

    fn closed_loop_turn(&self, now: Instant) -> Option<Turn> {
        let counts = now >= self.counts_from;
        let is_over = match self.pace.until {
            Until::Done => false,
            Until::After(time) => now >= self.counts_from + time,
            Until::Count(count) => counts && self.sent.fetch_add(1, Ordering::Relaxed) >= count,
        };
        (!is_over && !self.is_stopped()).then_some(Turn { start: now, counts, is_overdue: false })
    }

    /// Returns the time from the start of the load test to `at`.
    pub(super) fn elapsed(&self, at: Instant) -> Duration {
        at.saturating_duration_since(self.start)
    }

    fn is_stopped(&self) -> bool {
        self.stop.load(Ordering::Relaxed)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MS: Duration = Duration::from_millis(1);

    fn schedule(until: Until, warm_up: Duration, rate: Option<f64>) -> Schedule {
        Schedule::new(Pace { until, warm_up, rate }, 2, Duration::from_secs(60), Arc::default())
    }

    #[tokio::test]
    async fn late_requests_count_from_when_they_were_due() {
        let schedule = schedule(Until::Count(5), MS * 20, Some(100.0));
        // The load test has seven requests, numbered from 0. The first two belong to the warm-up. Connection 1 sends
        // the requests 1, 3 and 5.
        let first = schedule.turn(1, 0).await.expect("a turn");
        assert!(first.start >= schedule.start + MS * 10 && !first.counts);
        std::thread::sleep(MS * 60);
        for (index, due) in [(1, MS * 30), (2, MS * 50)] {
            let late = Turn { start: schedule.start + due, counts: true, is_overdue: false };
            assert_eq!(schedule.turn(1, index).await, Some(late));
        }
        assert_eq!(schedule.turn(1, 3).await, None);
        assert!(schedule.turn(0, 3).await.is_some());
    }

    #[tokio::test]
    async fn requests_that_are_much_too_late_are_not_sent() {
        let mut schedule = schedule(Until::After(MS * 10), Duration::ZERO, Some(1_000.0));
        schedule.timeout = MS * 5;
        std::thread::sleep(MS * 20);
        assert!(schedule.turn(0, 0).await.is_some_and(|turn| turn.is_overdue && turn.counts));
    }

    #[test]
    fn a_closed_loop_ends_by_count_or_time_and_when_it_is_stopped() {
        let counted = schedule(Until::Count(2), Duration::ZERO, None);
        let turns = [(); 3].map(|()| counted.closed_loop_turn(Instant::now()).is_some_and(|turn| turn.counts));
        assert_eq!(turns, [true, true, false]);

        let timed = schedule(Until::After(MS * 10), MS * 5, None);
        let counts = |after: Duration| timed.closed_loop_turn(timed.start + after).map(|turn| turn.counts);
        assert_eq!([counts(MS), counts(MS * 5), counts(MS * 15)], [Some(false), Some(true), None]);
        timed.stop.store(true, Ordering::Relaxed);
        assert_eq!(counts(MS), None);
    }
}
