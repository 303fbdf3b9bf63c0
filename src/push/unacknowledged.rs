//! Remembers the datagrams that subscribers have not acknowledged yet.
//!
//! If no acknowledgement comes within 10 s, a datagram is sent a second time. After another 10 s it is given up. A
//! newer datagram for the same subscription replaces the older one, so each subscription has at most one of them here.

use std::collections::{HashMap, VecDeque};
use std::net::SocketAddr;
use std::sync::Arc;

use bytes::Bytes;

use super::subscriptions::SubscriberKey;
use crate::model::ServiceKey;

/// How many ms to wait for the acknowledgement of a datagram. After the first wait, the datagram is sent again. After
/// the second one, it is given up (`spec/push.md`).
pub(crate) const ACK_MS: u64 = 10_000;

/// A datagram to one subscriber. It has been sent or is about to be sent.
#[derive(Debug, Clone)]
pub(crate) struct SentPush {
    /// The service whose instances the datagram lists.
    pub service: ServiceKey,
    /// The subscriber that has to acknowledge the datagram.
    pub key: Arc<SubscriberKey>,
    /// The content of the datagram. Subscribers that get the same content share these bytes.
    pub bytes: Bytes,
    /// When the datagram was ready to be sent, in ms of the monotonic clock.
    pub ready_ms: u64,
    /// True if the datagram was created today. The API only counts the datagrams of the current day.
    pub is_counted: bool,
    /// Whether the datagram has been sent a second time.
    retried: bool,
    /// True if an operator has cleared the list of unacknowledged datagrams while this datagram was in it. The datagram
    /// is then neither sent a second time nor counted as failed.
    forgotten: bool,
}

impl SentPush {
    /// Creates a `SentPush` for a datagram that is about to be sent for the first time.
    pub(crate) fn new(service: ServiceKey, key: Arc<SubscriberKey>, bytes: Bytes, ready_ms: u64) -> Self {
        Self { service, key, bytes, ready_ms, is_counted: true, retried: false, forgotten: false }
    }
}

/// The destination and the number of a datagram. They identify it when its acknowledgement arrives.
type PushId = (SocketAddr, i64);

/// Datagrams that have not been acknowledged in time.
#[derive(Debug, Default)]
pub(crate) struct Overdue {
    /// Datagrams to be sent once more, with their destinations and numbers.
    pub resend: Vec<(SocketAddr, i64, Bytes)>,
    /// Datagrams that were sent twice and are given up now, with their numbers.
    pub given_up: Vec<(i64, SentPush)>,
}

/// All datagrams that still have to be acknowledged.
#[derive(Default)]
pub(crate) struct Unacknowledged {
    pushes: HashMap<PushId, SentPush>,
    /// When to check whether a datagram has been acknowledged, in ms. The earliest time comes first. All datagrams wait
    /// equally long, so new entries are simply added at the end.
    due: VecDeque<(u64, PushId)>,
    /// Number of today's datagrams that have failed: they were not acknowledged, were replaced by a newer one, or were
    /// too large to be sent. The API only shows numbers for the current day.
    pub given_up: u64,
}

impl Unacknowledged {
    /// Adds a datagram that is about to be sent and has to be acknowledged.
    pub(crate) fn add(&mut self, number: i64, sent: SentPush, now_ms: u64) {
        let id = (sent.key.to, number);
        self.pushes.insert(id, sent);
        self.due.push_back((now_ms + ACK_MS, id));
    }

    /// Stops waiting for the acknowledgement of a datagram, and returns the datagram. Returns `None` if there is no
    /// such datagram, or if an operator has cleared the list of unacknowledged datagrams.
    pub(crate) fn remove(&mut self, to: SocketAddr, number: i64) -> Option<SentPush> {
        let removed = self.pushes.remove(&(to, number));
        if self.pushes.is_empty() {
            self.due.clear();
        }
        removed.filter(|sent| !sent.forgotten)
    }

    /// Gives up the datagram with this number: stops waiting for its acknowledgement, and counts it as failed. Does
    /// nothing if `number` is `None`, because the subscriber then has no unacknowledged datagram.
    pub(crate) fn give_up(&mut self, to: SocketAddr, number: Option<i64>) {
        let push = number.and_then(|number| self.remove(to, number));
        self.given_up += push.map_or(0, |push| u64::from(push.is_counted));
    }

    /// Finds a datagram that still has to be acknowledged.
    pub(crate) fn get(&self, to: SocketAddr, number: i64) -> Option<&SentPush> {
        self.pushes.get(&(to, number))
    }

    /// Whether a datagram still has to be acknowledged.
    pub(crate) fn has(&self, to: SocketAddr, number: i64) -> bool {
        self.pushes.contains_key(&(to, number))
    }

    /// Number of datagrams that still have to be acknowledged. The statistics start again every day, so datagrams from
    /// before midnight are not counted.
    pub(crate) fn count(&self) -> usize {
        self.pushes.values().filter(|sent| !sent.forgotten && sent.is_counted).count()
    }

    /// Resets the statistics, which only count the datagrams of the current day. Older datagrams still wait for their
    /// acknowledgements.
    pub(crate) fn begin_day(&mut self) {
        self.given_up = 0;
        self.pushes.values_mut().for_each(|sent| sent.is_counted = false);
    }

    /// The bytes of all datagrams that still have to be acknowledged.
    pub(crate) fn datagrams(&self) -> impl Iterator<Item = &Bytes> {
        self.pushes.values().filter(|sent| !sent.forgotten).map(|sent| &sent.bytes)
    }

    /// Stops waiting for acknowledgements. Datagrams that have not been sent yet are still sent, but only once.
    pub(crate) fn reset(&mut self) {
        self.pushes.values_mut().for_each(|sent| sent.forgotten = true);
    }

    /// Returns the datagrams that were not acknowledged within [`ACK_MS`]. A datagram that was sent once has to be sent
    /// again. A datagram that was sent twice is given up.
    pub(crate) fn overdue(&mut self, now_ms: u64) -> Overdue {
        let mut overdue = Overdue::default();
        while let Some((_, id)) = self.due.pop_front_if(|(due_ms, _)| *due_ms <= now_ms) {
            let Some(sent) = self.pushes.get_mut(&id) else { continue };
            if sent.forgotten {
                self.pushes.remove(&id);
            } else if sent.retried {
                overdue.given_up.extend(self.pushes.remove(&id).map(|sent| (id.1, sent)));
            } else {
                sent.retried = true;
                overdue.resend.push((id.0, id.1, sent.bytes.clone()));
                self.due.push_back((now_ms + ACK_MS, id));
            }
        }
        self.given_up += overdue.given_up.iter().filter(|(_, sent)| sent.is_counted).count() as u64;
        overdue
    }
}
