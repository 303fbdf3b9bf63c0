//! Decides which subscriber gets a datagram at what time. This module uses no sockets, threads or clocks.
//!
//! The [`Sender`](super::Sender) passes in changes, acknowledgements and times, and gets back the datagrams to send.
//! The state consists of three parts: the subscriptions, the services whose subscribers were notified less than a
//! second ago, and the datagrams that wait for their acknowledgements.

use std::collections::HashMap;
use std::net::SocketAddr;
use std::sync::Arc;

use bytes::Bytes;
use jiff::civil::Date;

use super::costs::Periods;
use super::deaf::Deaf;
use super::subscriptions::{NewSubscription, SubscriberKey, Subscriptions};
use super::throttle::Throttle;
use super::unacknowledged::{Overdue, SentPush, Unacknowledged};
use super::unstored::SubscriptionChange;
use super::{Gate, LEAST_LIFE_MS};
use crate::model::ServiceKey;

/// Time between two searches for expired subscriptions, in ms (`spec/push.md`).
const SWEEP_MS: u64 = 20_000;

/// When there are too many subscriptions, the expired ones are removed to make room for new ones. This is done at most
/// once in this many ms, because it takes a search through all subscriptions.
const ROOM_MS: u64 = 1_000;

/// A running node regularly stores the current time on disk. When the process ends, the stored time is at most this
/// many ms old.
const STALE_MS: u64 = 2_000;

/// Returns the Unix time in ms from which the numbers of datagrams are computed. These numbers must always grow, even
/// if the wall clock was set back during a restart. A running node therefore stores the time regularly, and `floor_ms`
/// is the last stored time. If `wall_ms` is earlier, the result is a time shortly after `floor_ms`.
pub(crate) fn numbering_ms(wall_ms: u64, floor_ms: u64) -> u64 {
    if wall_ms < floor_ms { floor_ms + STALE_MS } else { wall_ms }
}

/// A subscriber that gets a datagram.
#[derive(Debug, Clone)]
pub(crate) struct Target {
    /// The address, port and parameters by which the subscriber is known.
    pub key: Arc<SubscriberKey>,
    /// Whether the subscriber expects service names that contain the group (`group@@name`).
    pub grouped_names: bool,
    /// The number in the datagram. The subscriber sends it back as an acknowledgement. Subscribers at different
    /// addresses get the same number. Subscribers at the same address get different numbers, such as 7 and 8, because
    /// their acknowledgements could not be told apart otherwise.
    pub number: i64,
}

/// The numbers that the API and the metrics show about pushes (`spec/push.md` 5). A push is one message, which tells
/// one subscriber that a service has changed. `total`, `given_up` and `awaited` only count the pushes of the current
/// day.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Counters {
    /// Number of datagrams about changed services. If a change is sent to ten subscribers, these are ten datagrams. A
    /// datagram that is sent a second time counts only once.
    pub total: u64,
    /// Number of datagrams that failed: they were never acknowledged, were replaced by a newer one, or were too large
    /// to be sent.
    pub given_up: u64,
    /// Number of datagrams that may still be acknowledged.
    pub awaited: u64,
    /// Number of subscriptions. Expired subscriptions count until they are removed.
    pub subscriptions: u64,
    /// Number of requests to subscribe that were refused, because a limit for subscriptions was reached.
    pub refused: u64,
}

impl Counters {
    /// Returns the number of datagrams that were acknowledged.
    pub(crate) fn succeeded(&self) -> u64 {
        self.total.saturating_sub(self.given_up + self.awaited)
    }
}

/// Everything that this node has to remember in order to decide which subscriber gets a datagram.
#[derive(Default)]
pub(crate) struct State {
    /// The subscriptions of all services.
    pub subscriptions: Subscriptions,
    unacknowledged: Unacknowledged,
    pub(super) deaf: Deaf,
    throttle: Throttle,
    /// Number of datagrams that were created today, see [`Counters::total`].
    total: u64,
    /// Number of refused subscriptions, see [`Counters::refused`].
    refused: u64,
    /// Each datagram contains a number that identifies it. This is the greatest number so far. The next one has to be
    /// greater.
    last_number: i64,
    /// When expired subscriptions were last removed, in ms.
    swept_ms: u64,
    /// A subscription ends if its client has sent nothing for this time, in ms.
    life_ms: u64,
    /// When expired subscriptions were last removed to make room for new ones, in ms.
    room_made_ms: Option<u64>,
    pub(super) periods: Periods,
    today: Option<Date>,
}

impl State {
    /// Creates or renews a subscription. Returns `false` if there are too many subscriptions.
    pub(crate) fn subscribe(&mut self, new: NewSubscription, now_ms: u64) -> bool {
        let mut subscribed = self.subscriptions.subscribe(&new, now_ms);
        if !subscribed && self.room_made_ms.is_none_or(|made_ms| now_ms >= made_ms + ROOM_MS) {
            self.room_made_ms = Some(now_ms);
            let ended = |to, number| self.unacknowledged.give_up(to, number);
            self.subscriptions.make_room(now_ms, self.life_ms.max(LEAST_LIFE_MS), ended);
            subscribed = self.subscriptions.subscribe(&new, now_ms);
        }
        self.refused += u64::from(!subscribed);
        subscribed
    }

    /// Passes up to `limit` new and ended subscriptions to the function `post`, which queues them for writing to disk.
    /// `post` returns `false` if its queue is full. The subscriptions then wait for a later call. Returns `true` if the
    /// caller should call this method again at once, because more subscriptions may be waiting.
    pub(crate) fn hand_over(&mut self, limit: usize, post: impl FnOnce(Vec<SubscriptionChange>) -> bool) -> bool {
        let changes = self.subscriptions.unstored(limit);
        if changes.is_empty() || !post(changes.clone()) {
            return false;
        }
        self.subscriptions.stored(&changes);
        changes.len() == limit
    }

    /// Resets the counters of datagrams when a new day begins, because they only count the current day. Every 15 s,
    /// this method also begins a new period for measuring how long acknowledgements take. `wall_ms` is the current Unix
    /// time in ms.
    pub(crate) fn tick(&mut self, wall_ms: u64, today: Date) {
        self.periods.tick(wall_ms);
        if self.today.replace(today).is_some_and(|before| before != today) {
            self.total = 0;
            self.unacknowledged.begin_day();
        }
    }

    /// Renews the subscription of a client that has acknowledged a datagram. The Go client needs this. After a
    /// datagram, it waits for 10 to 11 s before it asks for the list of instances again. Without the renewal, its
    /// subscription would expire in the meantime.
    pub(crate) fn renew(&mut self, from: SocketAddr, number: i64, now_ms: u64) {
        if let Some(sent) = self.unacknowledged.get(from, number) {
            self.subscriptions.renew(&sent.service, &sent.key, now_ms);
        }
    }

    /// Notes that `services` have changed. Returns the services whose subscribers have to be notified now. A service
    /// has to wait if its subscribers were notified less than a second ago.
    pub(crate) fn changed(&mut self, services: impl IntoIterator<Item = ServiceKey>, now_ms: u64) -> Vec<ServiceKey> {
        let (subscriptions, throttle) = (&self.subscriptions, &mut self.throttle);
        let wanted = services.into_iter().filter(|service| subscriptions.has(service));
        wanted.filter(|service| throttle.changed(service.clone(), now_ms)).collect()
    }

    /// The subscribers of a service are notified at most once a second, so a change may have to wait. Returns the
    /// changed services that have waited long enough. Their subscribers have to be notified now.
    pub(crate) fn due(&mut self, now_ms: u64) -> Vec<ServiceKey> {
        self.throttle.due(now_ms)
    }

    /// Returns the subscribers of a service that have to be notified, each with the number of its datagram. The numbers
    /// are computed from the time `numbering_ms`, so that they grow even after a restart. Their unit is a microsecond.
    /// Nanoseconds would be too large for Node.js clients, which can only represent integers up to 2^53 exactly.
    pub(crate) fn begin(&mut self, service: &ServiceKey, now_ms: u64, life_ms: u64, numbering_ms: u64) -> Vec<Target> {
        let ended = |to, number| self.unacknowledged.give_up(to, number);
        let living = self.subscriptions.living(service, now_ms, life_ms, ended);
        let first = (self.last_number + 1).max(numbering_ms.saturating_mul(1_000) as i64);
        self.last_number = first;
        let mut of_address: HashMap<SocketAddr, i64> = HashMap::with_capacity(living.len());
        let mut targets = Vec::with_capacity(living.len());
        for (key, grouped_names) in living {
            let next = of_address.entry(key.to).or_insert(first);
            self.last_number = self.last_number.max(*next);
            targets.push(Target { number: *next, key, grouped_names });
            *next += 1;
        }
        targets
    }

    /// Records that a datagram is sent to `target`. An earlier datagram that this subscriber hasn't acknowledged is
    /// given up. `bytes` is `None` if the new datagram is too large to be sent.
    ///
    /// `now_ms` is the time of the `AwakeClock` and decides when the datagram is sent again. `ready_ms` comes from a
    /// finer clock, which measures how long the acknowledgement takes.
    pub(crate) fn sent(
        &mut self,
        service: &ServiceKey,
        target: &Target,
        bytes: Option<Bytes>,
        now_ms: u64,
        ready_ms: u64,
    ) {
        self.total += 1;
        let number = bytes.as_ref().map(|_| target.number);
        let before = match self.subscriptions.get_mut(service, &target.key) {
            Some(subscription) => {
                subscription.is_too_large = bytes.is_none();
                subscription.lacks_list = true;
                subscription.receipt.note_sent(target.number.cast_unsigned());
                std::mem::replace(&mut subscription.unacknowledged, number)
            }
            None => None,
        };
        self.unacknowledged.give_up(target.key.to, before);
        match bytes {
            Some(bytes) => {
                let sent = SentPush::new(service.clone(), target.key.clone(), bytes, ready_ms);
                self.unacknowledged.add(target.number, sent, now_ms);
                self.deaf.sent(target.key.to, now_ms);
            }
            None => self.unacknowledged.given_up += 1,
        }
    }

    /// Whether all subscribers of `service` have acknowledged its latest change, or have asked for the list since.
    pub(super) fn has_delivered(&self, service: &ServiceKey) -> bool {
        !self.throttle.defers(service) && self.subscriptions.of(service).all(|one| !one.lacks_list)
    }

    /// Returns true if this node still waits for the acknowledgement of a datagram. The result is false if the datagram
    /// was acknowledged, given up or replaced by a newer one. It then must not be sent any more.
    pub(crate) fn is_awaited(&self, to: SocketAddr, number: i64) -> bool {
        self.unacknowledged.has(to, number)
    }

    /// Handles an acknowledgement from the client at `from` for the datagram with this number. `at_ms` is the current
    /// time of the same clock as `ready_ms` in [`sent`](Self::sent). Returns `false` if no such datagram is waiting for
    /// its acknowledgement.
    pub(crate) fn acknowledged(&mut self, from: SocketAddr, number: i64, at_ms: u64) -> bool {
        self.deaf.acknowledged(from);
        let Some(sent) = self.unacknowledged.remove(from, number) else { return false };
        self.periods.add(at_ms.saturating_sub(sent.ready_ms));
        if let Some(subscription) = self.subscriptions.get_mut(&sent.service, &sent.key) {
            subscription.receipt.note_acknowledged(number.cast_unsigned());
        }
        self.settle(&sent, number);
        true
    }

    /// Returns the datagrams that have to be sent a second time, because no acknowledgement has come. Datagrams that
    /// have already been sent twice are given up.
    pub(crate) fn overdue(&mut self, now_ms: u64) -> Vec<(SocketAddr, i64, Bytes)> {
        let Overdue { resend, given_up } = self.unacknowledged.overdue(now_ms);
        for (number, sent) in &given_up {
            self.settle(sent, *number);
        }
        resend
    }

    /// Ends the subscriptions to `service` that `gate` doesn't let pass, and returns their addresses.
    pub(super) fn end_forbidden(&mut self, service: &ServiceKey, gate: &Gate) -> Vec<SocketAddr> {
        let mut ended = Vec::new();
        self.subscriptions.remove_of(
            service,
            |key, one| !gate(service, [one.subscription.source, key.to.ip()], one.proof.as_ref()),
            |to, number| {
                self.unacknowledged.give_up(to, number);
                ended.push(to);
            },
        );
        ended
    }

    /// Removes expired subscriptions, at most once every 20 s.
    pub(crate) fn sweep(&mut self, now_ms: u64, life_ms: u64) {
        self.life_ms = life_ms;
        if now_ms < self.swept_ms + SWEEP_MS {
            return;
        }
        self.swept_ms = now_ms;
        self.deaf.sweep(now_ms);
        let ended = |to, number| self.unacknowledged.give_up(to, number);
        self.subscriptions.sweep(now_ms, life_ms, ended);
    }

    /// Returns the services whose latest change waits for the end of a pause.
    pub(super) fn deferred(&self) -> impl Iterator<Item = ServiceKey> {
        self.throttle.deferred()
    }

    /// Returns the numbers that the API and the metrics show about datagrams and subscriptions.
    pub(crate) fn counters(&self) -> Counters {
        Counters {
            total: self.total,
            given_up: self.unacknowledged.given_up,
            awaited: self.unacknowledged.count() as u64,
            subscriptions: self.subscriptions.count() as u64,
            refused: self.refused,
        }
    }

    /// Returns up to `limit` datagrams that still have to be acknowledged. If several subscribers got the same
    /// datagram, it is returned only once.
    pub(crate) fn awaited(&self, limit: usize) -> Vec<Bytes> {
        let mut seen = std::collections::HashSet::new();
        let different = self.unacknowledged.datagrams().filter(|bytes| seen.insert(bytes.as_ptr()));
        different.take(limit).cloned().collect()
    }

    /// Stops waiting for acknowledgements. The datagrams are neither sent again nor counted as failed.
    pub(crate) fn forget_awaited(&mut self) {
        self.unacknowledged.reset();
    }

    /// Each subscription remembers the number of its unacknowledged datagram. Removes this number, because the datagram
    /// was acknowledged or given up.
    fn settle(&mut self, sent: &SentPush, number: i64) {
        if let Some(subscription) = self.subscriptions.get_mut(&sent.service, &sent.key)
            && subscription.unacknowledged == Some(number)
        {
            subscription.unacknowledged = None;
        }
    }
}
