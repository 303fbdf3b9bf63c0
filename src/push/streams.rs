//! Decides when a connected client gets the list of a service's instances (`spec/grpc.md` 6.1).
//!
//! Clients that use gRPC keep a connection open and get the lists of instances through it. Each connection has an
//! [`Outbox`]. It doesn't hold lists but only the names of the services whose lists the client needs. The list itself
//! is only built when it can be written to the connection. So no lists pile up in memory for a slow client, and it
//! always gets the latest one.
//!
//! ```text
//!  commit ── changes ──> Streams::note ── wakes ──> Streams::tick ── Topic ──> Outbox ──> the client's connection
//!                                                                     Outbox <── acknowledgement ── client
//! ```
//!
//! A client gets the list of a service
//! - when the service has changed. The first change is sent at once, and later ones at most every 0.5 s.
//! - 0.5 s after it has subscribed. A Java client repeats its subscriptions when it has lost its connection, but it
//!   ignores the answers. So only this list tells it of the changes that it has missed. During the 0.5 s, the client
//!   gets no other list of this service. Such a list could arrive at the same time as the answer to the subscription,
//!   and Go clients might then keep the older of the two.
//! - again if it hasn't acknowledged the last one in time.
//! - as soon as it may read a list that was withheld from it. Such a list is put into the outbox again every second.
//!
//! Subscriptions are not stored. A client repeats them when it has lost its connection.

mod rounds;

use std::collections::{BTreeMap, HashMap, HashSet, VecDeque};
use std::net::SocketAddr;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock, Weak};
use std::task::{Context, Poll, Waker};

use parking_lot::Mutex;
use tokio::sync::Notify;

use super::deliveries::{Deliveries, Delivery};
use super::receipt::{Receipt, Recipient};
use super::throttle::Throttle;
use crate::model::{DEFAULT_APP, ServiceKey};
use crate::registry::{Before, Change, DatedList};
use rounds::{Rounds, Turn};

/// Minimum time between two lists of the same service for a client, in ms.
const PAUSE_MS: u64 = 500;
/// A new subscriber gets the list this many ms after its subscription, even if the service hasn't changed.
const FIRST_MS: u64 = 500;
/// If a client doesn't acknowledge a list within this many ms, it gets the list again.
const ANSWER_MS: u64 = 6_000;
/// A withheld list is put into the outbox again after this many ms.
const RETRY_MS: u64 = 1_000;
/// Maximum number of withheld lists that one tick puts back, because each costs a check of rights.
const MAX_RETRIES: usize = 500;
/// Maximum number of subscriptions of one connection. Real clients have one for each service that they call.
const MAX_TOPICS: usize = 10_000;

/// The part of a service that a client has subscribed to.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(crate) struct Topic {
    /// The service. It may be one that doesn't exist yet.
    pub service: ServiceKey,
    /// The names of the clusters that the client wants to see, separated by commas. Empty for all clusters.
    pub clusters: Arc<str>,
}

/// What the API shows about a connected subscriber.
#[derive(Debug, Clone)]
pub(crate) struct ClientInfo {
    /// The address that the connection comes from.
    pub address: SocketAddr,
    /// Name and version of the client, such as `Nacos-Java-Client:v2.5.1`.
    pub agent: Arc<str>,
    /// Name of the client's application, as soon as it has sent one.
    pub app: OnceLock<Box<str>>,
}

impl ClientInfo {
    pub(crate) fn app(&self) -> &str {
        self.app.get().map_or(DEFAULT_APP, |name| name)
    }
}

/// The services whose lists a connected client still has to get.
pub(crate) struct Outbox {
    /// Number of the connection. No other connection of this process has the same one.
    number: u64,
    /// The client at the other end of the connection, as soon as it has introduced itself.
    client: OnceLock<ClientInfo>,
    state: Mutex<OutboxState>,
}

/// The subscriptions of a client, and which lists it still has to get or to acknowledge. There may be thousands of
/// subscriptions, and all of them may need a new list at the same moment. So each of them can be found without a
/// search.
#[derive(Default)]
struct OutboxState {
    /// All subscriptions of the client.
    topics: HashMap<Arc<Topic>, TopicState>,
    /// The subscriptions for which the client needs a new list. The keys are numbers that only grow, so the
    /// subscription that has waited longest comes first.
    due: BTreeMap<u64, Arc<Topic>>,
    /// The lists that [`rounds`] have printed for the client.
    handed: VecDeque<(Arc<Topic>, Option<DatedList>)>,
    /// The number that the next entry of `due` gets.
    next_due: u64,
    /// The lists that the client hasn't acknowledged yet, by the numbers of the messages that contained them.
    awaited: HashMap<u64, (Arc<Topic>, Delivery)>,
    /// Wakes the task that writes to the connection.
    waker: Option<Waker>,
    /// Whether the connection has ended. A late request of the client must not create a subscription then.
    is_closed: bool,
}

/// What a client still has to get, or to acknowledge, for one subscription.
#[derive(Default)]
struct TopicState {
    /// The number of the subscription in [`OutboxState::due`], if the client needs a new list.
    due: Option<u64>,
    /// The number of the latest message with the list, until the client acknowledges it.
    awaited: Option<u64>,
    /// While the list is withheld, this is the time of the next attempt.
    retry_ms: Option<u64>,
    /// Whether the client has acknowledged the last list that was sent.
    is_acknowledged: bool,
    receipt: Receipt,
    turn: Turn,
}

impl TopicState {
    /// Whether a list is still to be sent.
    fn lacks_list(&self) -> bool {
        self.due.is_some() || self.retry_ms.is_some() || self.turn != Turn::None
    }
}

impl OutboxState {
    fn make_due(&mut self, topic: &Arc<Topic>) {
        let Some(of_topic) = self.topics.get_mut(topic) else { return };
        match &mut of_topic.turn {
            Turn::None if of_topic.due.is_none() => of_topic.due = Some(self.next_due),
            Turn::Served(is_due_again) => return *is_due_again = true,
            Turn::None | Turn::Waiting => return,
        }
        self.due.insert(self.next_due, topic.clone());
        self.next_due += 1;
        if let Some(waker) = self.waker.take() {
            waker.wake();
        }
    }

    /// Removes a subscription. Returns `false` if the client doesn't have it.
    fn remove(&mut self, topic: &Topic) -> bool {
        let Some(TopicState { due, .. }) = self.topics.remove(topic) else { return false };
        due.and_then(|number| self.due.remove(&number));
        true
    }
}

impl Outbox {
    /// Creates the outbox of a connection that has no subscriptions yet. `number` must be unique in this process.
    pub(crate) fn new(number: u64) -> Self {
        Self { number, client: OnceLock::new(), state: Mutex::default() }
    }

    /// Records who is at the other end of the connection, for the API. Only the first call has an effect.
    pub(crate) fn introduce(&self, client: ClientInfo) {
        // This fails if the client has introduced itself before.
        let _ = self.client.set(client);
    }

    pub(crate) fn client(&self) -> Option<&ClientInfo> {
        self.client.get()
    }

    /// Returns the service of each subscription.
    pub(crate) fn services(&self) -> Vec<ServiceKey> {
        self.state.lock().topics.keys().map(|topic| topic.service.clone()).collect()
    }

    /// Whether the service of a subscription passes `test`, which runs under a lock.
    pub(crate) fn any_service(&self, test: impl Fn(&ServiceKey) -> bool) -> bool {
        self.state.lock().topics.keys().any(|topic| test(&topic.service))
    }

    pub(crate) fn has_subscriptions(&self) -> bool {
        !self.state.lock().topics.is_empty()
    }

    /// Returns the next subscription whose list has to be sent to the client, and that list if a round has printed it.
    /// If there is none, the calling task is woken when there is one.
    pub(crate) fn poll_next(&self, cx: &mut Context<'_>) -> Poll<(Arc<Topic>, Option<DatedList>)> {
        let mut state = self.state.lock();
        if let Some((topic, list)) = state.take_handed() {
            return Poll::Ready((topic, Some(list)));
        }
        let Some((_, topic)) = state.due.pop_first() else {
            state.waker = Some(cx.waker().clone());
            return Poll::Pending;
        };
        if let Some(of_topic) = state.topics.get_mut(&topic) {
            of_topic.due = None;
            of_topic.receipt.note_building();
        }
        Poll::Ready((topic, None))
    }

    /// Notes that the client needs a new list for `topic`, if it is still subscribed.
    fn add(&self, topic: &Arc<Topic>) {
        self.state.lock().make_due(topic);
    }

    /// Notes that the client has to acknowledge the message with this number, which contains a list for `topic`.
    /// The client still has to acknowledge earlier messages for the same subscription in time, but they are not sent
    /// again. Returns `false` if the client is no longer subscribed.
    fn expect(&self, topic: &Arc<Topic>, message: u64, deliveries: &Deliveries) -> bool {
        let mut state = self.state.lock();
        let Some(of_topic) = state.topics.get_mut(topic) else { return false };
        of_topic.retry_ms = None;
        of_topic.is_acknowledged = false;
        of_topic.awaited = Some(message);
        of_topic.receipt.note_sent(message);
        state.awaited.insert(message, (topic.clone(), deliveries.begin()));
        true
    }

    /// Records that the client has acknowledged the message with this number.
    pub(crate) fn acknowledged(&self, message: u64) {
        self.end_wait(message, true);
    }

    /// Whether the client has acknowledged a list for `topic`, and no other one is due or withheld.
    fn has_list(&self, topic: &Topic) -> bool {
        let state = self.state.lock();
        state.topics.get(topic).is_none_or(|one| one.is_acknowledged && !one.lacks_list())
    }

    /// Stops waiting for the acknowledgement of a message. Returns its subscription, if it had the latest list of that.
    fn end_wait(&self, message: u64, is_acknowledged: bool) -> Option<Arc<Topic>> {
        let mut state = self.state.lock();
        let (topic, delivery) = state.awaited.remove(&message)?;
        if is_acknowledged {
            delivery.acknowledge();
            state.topics.get_mut(&topic)?.receipt.note_acknowledged(message);
        }
        let of_topic = state.topics.get_mut(&topic).filter(|of_topic| of_topic.awaited == Some(message))?;
        of_topic.awaited = None;
        of_topic.is_acknowledged = is_acknowledged;
        Some(topic)
    }
}

/// The subscriptions of all connected clients.
pub(crate) struct Streams {
    state: Mutex<State>,
    /// Services that have changed since the last call of [`Streams::tick`].
    changed: Mutex<HashSet<ServiceKey>>,
    /// Wakes the task that calls `tick`, after a service was added to `changed`.
    wake: Notify,
    /// Number of subscriptions. While it is 0, changes of services are ignored.
    count: AtomicUsize,
    pub(super) deliveries: Deliveries,
}

struct State {
    /// The subscribers of each service, by the numbers of their connections.
    services: HashMap<ServiceKey, HashMap<u64, Subscriber>>,
    throttle: Throttle,
    /// New subscriptions, each with the time at which the client gets its first list. The earliest comes first.
    new: VecDeque<(u64, Weak<Outbox>, Arc<Topic>)>,
    /// The numbers of messages with lists, each with the time until which the client has to acknowledge it. The
    /// earliest time comes first.
    sent: VecDeque<(u64, Weak<Outbox>, u64)>,
    /// The withheld lists, each with the time of the next attempt. The earliest comes first.
    withheld: VecDeque<(u64, Weak<Outbox>, Arc<Topic>)>,
    rounds: Rounds,
}

/// A connected client with its subscriptions to one service. There may be several, for different clusters.
struct Subscriber {
    outbox: Arc<Outbox>,
    /// The subscriptions, each with the time at which the client gets its first list, in ms on the `AwakeClock`. It is
    /// only notified of changes from then on.
    topics: Vec<(u64, Arc<Topic>)>,
}

impl Default for Streams {
    fn default() -> Self {
        let (services, new, sent, withheld, rounds) = Default::default();
        let state = State { services, throttle: Throttle::new(PAUSE_MS), new, sent, withheld, rounds };
        let (changed, wake, count, deliveries) = Default::default();
        Self { state: Mutex::new(state), changed, wake, count, deliveries }
    }
}

impl Streams {
    /// Subscribes a client. Returns `false` if it has too many subscriptions or if its connection has ended. Call this
    /// method before reading the list for the answer. Then every change is either in that list or sent later.
    pub(crate) fn subscribe(&self, outbox: &Arc<Outbox>, topic: Topic, now_ms: u64) -> bool {
        let topic = Arc::new(topic);
        let mut state = self.state.lock();
        let mut of_client = outbox.state.lock();
        if of_client.is_closed {
            return false;
        }
        if of_client.topics.len() >= MAX_TOPICS && !of_client.topics.contains_key(&topic) {
            self.deliveries.note_refusal();
            return false;
        }
        let first_ms = now_ms + FIRST_MS;
        state.new.push_back((first_ms, Arc::downgrade(outbox), topic.clone()));
        // If the client repeats a subscription, the new one replaces the old one.
        if !of_client.remove(&topic) {
            self.count.fetch_add(1, Ordering::SeqCst);
        }
        of_client.topics.insert(topic.clone(), TopicState::default());
        let subscribers = state.services.entry(topic.service.clone()).or_default();
        let new = || Subscriber { outbox: outbox.clone(), topics: Vec::new() };
        let subscriber = subscribers.entry(outbox.number).or_insert_with(new);
        subscriber.topics.retain(|(_, known)| *known != topic);
        subscriber.topics.push((first_ms, topic));
        true
    }

    /// Ends a subscription of a client.
    pub(crate) fn unsubscribe(&self, outbox: &Outbox, topic: &Topic) {
        let mut state = self.state.lock();
        if outbox.state.lock().remove(topic) {
            state.remove(outbox.number, topic);
            self.count.fetch_sub(1, Ordering::SeqCst);
        }
    }

    /// Ends all subscriptions of a client, because its connection has ended.
    pub(crate) fn remove(&self, outbox: &Outbox) {
        let mut state = self.state.lock();
        let closed = OutboxState { is_closed: true, ..OutboxState::default() };
        let topics = std::mem::replace(&mut *outbox.state.lock(), closed).topics;
        self.count.fetch_sub(topics.len(), Ordering::SeqCst);
        topics.keys().for_each(|topic| state.remove_all(outbox.number, &topic.service));
    }

    /// Notes which services have changed. If a client has only repeated its registration, subscribers need no new list.
    pub(crate) fn note(&self, changes: &[Change]) {
        if self.count.load(Ordering::SeqCst) == 0 {
            return;
        }
        let mut changed = HashSet::new();
        for change in changes {
            if let Some(service) = change.withdrawal() {
                self.note_withdrawal(service.key());
            }
            let service = match change {
                Change::Put { before: Before::Same, .. } => continue,
                Change::Put { slot, before: Before::Other(before), .. } if slot.with(|now| now.looks_like(before)) => {
                    continue;
                }
                Change::Put { service, .. }
                | Change::Removed { service, .. }
                | Change::Settings { service, .. }
                | Change::Maintenance { service, .. }
                | Change::Presumption { service } => service,
                Change::Unchanged { .. }
                | Change::Unlisted(_)
                | Change::Configuration(_)
                | Change::Filled(_)
                | Change::ServiceCreated { .. }
                | Change::ServiceRemoved { .. } => continue,
            };
            if !changed.contains(service.key()) {
                changed.insert(service.key().clone());
            }
        }
        if !changed.is_empty() {
            self.changed.lock().extend(changed);
            self.wake.notify_one();
        }
    }

    /// Notes that an instance of `service` has been taken offline.
    fn note_withdrawal(&self, service: &ServiceKey) {
        for subscriber in self.state.lock().services.get(service).into_iter().flat_map(HashMap::values) {
            let mut of_client = subscriber.outbox.state.lock();
            for (_, topic) in &subscriber.topics {
                of_client.topics.get_mut(topic).into_iter().for_each(|one| one.receipt = Receipt::Due);
            }
        }
    }

    pub(super) fn recipients(&self, service: &ServiceKey) -> Vec<Recipient> {
        let describe = |Subscriber { outbox, topics }: &Subscriber| {
            let (client, of_client) = (outbox.client()?, outbox.state.lock());
            let mut own = topics.iter().filter_map(|(_, topic)| of_client.topics.get(topic));
            Some(Recipient {
                ip: client.address.ip().to_canonical(),
                app: client.app().to_owned(),
                agent: client.agent.to_string(),
                is_connected: true,
                clusters: topics.iter().map(|(_, topic)| topic.clusters.to_string()).collect(),
                has_list: own.all(|one| one.receipt == Receipt::Confirmed),
            })
        };
        self.state.lock().services.get(service).into_iter().flat_map(HashMap::values).filter_map(describe).collect()
    }

    /// Waits until a service has changed.
    pub(crate) async fn service_changed(&self) {
        self.wake.notified().await;
    }

    /// Whether no list waits for its time. Repetitions of unacknowledged lists don't count, because they may be late.
    pub(crate) fn is_idle(&self) -> bool {
        let has_changes = !self.changed.lock().is_empty();
        let state = self.state.lock();
        let has_waiting = !state.new.is_empty() || !state.withheld.is_empty() || !state.rounds.is_empty();
        !has_changes && state.throttle.is_empty() && !has_waiting
    }

    /// Returns the services whose latest change is not in the outboxes yet.
    pub(super) fn pending(&self) -> HashSet<ServiceKey> {
        let mut pending = self.changed.lock().clone();
        pending.extend(self.state.lock().throttle.deferred());
        pending
    }

    /// Whether all subscribers of `service` have acknowledged a list with its latest change. The answer to a
    /// subscription doesn't count, because a Java client may ignore it.
    pub(super) fn has_delivered(&self, service: &ServiceKey) -> bool {
        let has_changed = self.changed.lock().contains(service);
        let state = self.state.lock();
        let Some(subscribers) = state.services.get(service) else { return true };
        let has_list = |one: &Subscriber| one.topics.iter().all(|(_, topic)| one.outbox.has_list(topic));
        !has_changed && !state.throttle.defers(service) && subscribers.values().all(has_list)
    }

    /// Returns the service of each subscription of a client, and whether the client has its latest list. The answer to a
    /// new subscription counts until a list is due.
    pub(crate) fn subscriptions_of(&self, outbox: &Outbox) -> Vec<(ServiceKey, bool)> {
        let is_settled = |one: &TopicState| one.awaited.is_none() && !one.lacks_list();
        let mut all: Vec<_> =
            outbox.state.lock().topics.iter().map(|(topic, one)| (topic.service.clone(), is_settled(one))).collect();
        // Changes wait here while an operator has switched the pushes off.
        let changed = self.changed.lock();
        all.iter_mut().for_each(|(service, is_current)| *is_current &= !changed.contains(service));
        all
    }

    /// Fills the outboxes with everything that is due at `now_ms`.
    pub(crate) fn tick(&self, now_ms: u64) {
        let changed = std::mem::take(&mut *self.changed.lock());
        let mut state = self.state.lock();
        let mut due = state.throttle.due(now_ms);
        for service in changed {
            if state.services.contains_key(&service) && state.throttle.changed(service.clone(), now_ms) {
                due.push(service);
            }
        }
        for service in due {
            let subscribers = state.services.get(&service).into_iter().flat_map(HashMap::values);
            for subscriber in subscribers {
                let started = subscriber.topics.iter().filter(|(first_ms, _)| *first_ms <= now_ms);
                started.for_each(|(_, topic)| subscriber.outbox.add(topic));
            }
        }
        while let Some((_, outbox, topic)) = state.new.pop_front_if(|(at_ms, ..)| *at_ms <= now_ms) {
            outbox.upgrade().iter().for_each(|outbox| outbox.add(&topic));
        }
        while let Some((_, outbox, message)) = state.sent.pop_front_if(|(until_ms, ..)| *until_ms <= now_ms) {
            let Some(outbox) = outbox.upgrade() else { continue };
            if let Some(topic) = outbox.end_wait(message, false) {
                outbox.add(&topic);
            }
        }
        let mut retries = 0;
        while retries < MAX_RETRIES
            && let Some((at_ms, outbox, topic)) = state.withheld.pop_front_if(|(at_ms, ..)| *at_ms <= now_ms)
        {
            let Some(outbox) = outbox.upgrade() else { continue };
            // In the meantime, the list may have been sent, or withheld once more.
            let retry_ms = outbox.state.lock().topics.get(&topic).and_then(|of_topic| of_topic.retry_ms);
            if retry_ms == Some(at_ms) {
                outbox.add(&topic);
                retries += 1;
            }
        }
    }

    /// Records that the client may not get the list for `topic` now. Returns `true` only for the first time since the
    /// client's last list.
    pub(crate) fn withhold(&self, outbox: &Arc<Outbox>, topic: &Arc<Topic>, now_ms: u64) -> bool {
        let mut state = self.state.lock();
        let mut of_client = outbox.state.lock();
        let Some(of_topic) = of_client.topics.get_mut(topic) else { return false };
        state.withheld.push_back((now_ms + RETRY_MS, Arc::downgrade(outbox), topic.clone()));
        of_topic.retry_ms.replace(now_ms + RETRY_MS).is_none()
    }

    /// Returns the number of connected subscribers of each service that has some.
    pub(super) fn counts(&self) -> HashMap<ServiceKey, usize> {
        self.state.lock().services.iter().map(|(service, subscribers)| (service.clone(), subscribers.len())).collect()
    }

    /// Records that a list for `topic` is being sent to a client in the message with this number. If the client doesn't
    /// acknowledge it in time, it gets the list again.
    pub(crate) fn sent(&self, outbox: &Arc<Outbox>, topic: &Arc<Topic>, message: u64, now_ms: u64) {
        let mut state = self.state.lock();
        if outbox.expect(topic, message, &self.deliveries) {
            state.sent.push_back((now_ms + ANSWER_MS, Arc::downgrade(outbox), message));
        }
    }

    /// Number of subscriptions of connected clients.
    pub(crate) fn count(&self) -> usize {
        self.count.load(Ordering::Relaxed)
    }

    /// Returns the numbers of the connections that have subscribed to a service.
    pub(crate) fn connections_of(&self, service: &ServiceKey) -> Vec<u64> {
        self.state.lock().services.get(service).into_iter().flat_map(HashMap::keys).copied().collect()
    }

    pub(super) fn count_of(&self, service: &ServiceKey) -> usize {
        self.state.lock().services.get(service).map_or(0, HashMap::len)
    }

    /// Returns the services that have a connected subscriber and pass `test`.
    pub(crate) fn services(&self, test: impl Fn(&ServiceKey) -> bool) -> Vec<ServiceKey> {
        self.state.lock().services.keys().filter(|service| test(service)).cloned().collect()
    }

    /// Calls `visit` for each connected subscriber of a service.
    pub(super) fn subscribers(&self, service: &ServiceKey, visit: impl FnMut(&ClientInfo)) {
        let state = self.state.lock();
        let subscribers = state.services.get(service).into_iter().flat_map(HashMap::values);
        subscribers.filter_map(|one| one.outbox.client.get()).for_each(visit);
    }
}

impl State {
    /// Removes one subscription of the connection with this number.
    fn remove(&mut self, number: u64, topic: &Topic) {
        let subscribers = self.services.get_mut(&topic.service);
        let Some(subscriber) = subscribers.and_then(|subscribers| subscribers.get_mut(&number)) else { return };
        subscriber.topics.retain(|(_, known)| **known != *topic);
        if subscriber.topics.is_empty() {
            self.remove_all(number, &topic.service);
        }
    }

    /// Removes all subscriptions of the connection with this number to one service.
    fn remove_all(&mut self, number: u64, service: &ServiceKey) {
        let Some(subscribers) = self.services.get_mut(service) else { return };
        subscribers.remove(&number);
        if subscribers.is_empty() {
            self.services.remove(service);
        }
    }
}

#[cfg(test)]
mod tests;
