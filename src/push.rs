//! Notifies subscribers when a service has changed, by sending them its new list of instances. Subscribers that use
//! HTTP get a datagram by UDP (`spec/push.md`), which this page describes. Those that use gRPC get a message through
//! their connection, see [`streams`].
//!
//! A client subscribes by naming a UDP port when it asks for the list of instances. It still asks for the list from
//! time to time. So a lost datagram only means that the client learns of the change a little later.
//!
//! ```text
//! client ── query with a UDP port ──> Push::subscribe
//! commit ── changes ──> Push::note ── wakes ──> Sender ── datagram ──> client
//!                                               Sender <── acknowledgement ── client
//! ```
//!
//! The [`Sender`] is a thread of its own, so neither writes nor queries wait for it. It builds each datagram once for
//! all subscribers that get the same list. All decisions are made in [`state`], a module that uses neither sockets nor
//! clocks. Times are in ms on the [`AwakeClock`], which stands still while the process is paused.
//!
//! When a service changes, its new list is sent at once. Further changes within the next second are sent together at
//! the end of that second. Nacos always waits for a second.
//!
//! Datagrams only go to the IP address of the client that has asked. Otherwise anybody could direct them at somebody else's
//! machine. Operators can configure networks as exceptions. A client may then name an address in these networks as the
//! destination.
//!
//! Subscriptions are stored on disk. So subscribers also get the changes that happen right after a restart. A few times
//! a second, the sender gives new and ended subscriptions to the committer, the thread that writes to disk. It doesn't
//! wait for the result. Renewed subscriptions change nothing on disk. If the disk fails, datagrams are still sent, and
//! the subscriptions are stored later.

pub(crate) mod audience;
pub(crate) mod costs;
mod deaf;
mod deliveries;
pub(crate) mod list;
pub(crate) mod listeners;
pub(crate) mod packet;
pub(crate) mod pushable;
mod receipt;
pub(crate) mod sender;
pub(crate) mod socket;
pub(crate) mod state;
pub(crate) mod streams;
pub(crate) mod subscriptions;
#[cfg(test)]
mod tests;
pub(crate) mod throttle;
pub(crate) mod unacknowledged;
pub(crate) mod unstored;
pub(crate) mod watches;

use std::any::Any;
use std::collections::HashSet;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

use ipnet::IpNet;
use parking_lot::{Mutex, MutexGuard, RwLock};
use tokio::sync::Notify;

use crate::model::ServiceKey;
use crate::model::address::ip_of;
use crate::model::clock::AwakeClock;
use crate::model::settings::Switches;
use crate::model::subscription::{Subscription, SubscriptionKey};
use crate::registry::Change;
use crate::wire::push::Subscriber;
pub(crate) use costs::Costs;
use receipt::Receipt;
pub(crate) use receipt::Recipient;
pub(crate) use sender::Sender;
use state::{Counters, State};
use streams::Streams;
use subscriptions::{MAX_OF_SOURCE, MAX_TOTAL, NewSubscription, SubscriberKey};

/// Minimum time in ms after which a silent client loses its subscription (`spec/push.md`). Operators can set a longer
/// time.
const LEAST_LIFE_MS: u64 = 10_000;
/// Maximum number of datagrams that the API shows at `push/state`.
const MAX_SHOWN: usize = 100;
/// Maximum number of bytes of each datagram that the API shows at `push/state`.
const MAX_SHOWN_BYTES: usize = 64 << 10;

/// Says who has subscribed. This module only keeps it for the [`Gate`], because it knows nothing about logins.
pub(crate) type Proof = Box<dyn Any + Send + Sync>;
/// Decides whether a subscriber may get a datagram about a service now. The addresses are those of its request and of its
/// datagrams.
pub(crate) type Gate = Box<dyn Fn(&ServiceKey, [IpAddr; 2], Option<&Proof>) -> bool + Send>;

/// Returns after how many ms a silent client loses its subscription. The time begins again whenever the client asks for
/// the list of instances or acknowledges a datagram.
pub(crate) fn life_ms(switches: &Switches) -> u64 {
    u64::try_from(switches.default_push_cache_millis).unwrap_or_default().max(LEAST_LIFE_MS)
}

/// The subscribers of all services, and the datagrams that they have not acknowledged yet. Clones share the same state.
#[derive(Clone)]
pub(crate) struct Push(Arc<Shared>);

struct Shared {
    state: Mutex<State>,
    /// The subscribers that keep a connection open. They get no datagrams.
    streams: Streams,
    listeners: Arc<listeners::Listeners>,
    watchers: watches::Watchers,
    /// Services that have changed since the sender thread last took them from here.
    changed: Mutex<HashSet<ServiceKey>>,
    /// Wakes the thread that sends the datagrams, after a service was added to `changed`.
    wake: Notify,
    /// Number of subscriptions. While it is 0, changes of services are ignored.
    count: AtomicUsize,
    /// Whether the sender has to ask the gate about all subscriptions.
    needs_review: AtomicBool,
    /// Whether a warning about too many subscriptions has already been logged.
    warned: AtomicBool,
    clock: AwakeClock,
    /// Usually datagrams are only sent to the IP address of the client that has subscribed. A client may name another
    /// address for its datagrams if that address is in one of these networks.
    allow_client_ip: RwLock<Vec<IpNet>>,
}

/// A client subscribes to a service when it asks for the list of instances. These are the parts of its request that
/// matter for the subscription.
#[derive(Debug, Clone, Copy)]
pub(crate) struct SubscribeRequest<'a> {
    /// The parameter `clientIP`, the address to which datagrams should be sent. It is empty if the client didn't send
    /// it.
    pub client_ip: &'a str,
    /// The parameter `udpPort`.
    pub udp_port: i32,
    /// The IP address from which the client sent this request.
    pub peer: IpAddr,
    /// The parameter `clusters`, which names the clusters that the client wants to see.
    pub clusters: &'a str,
    /// The header `User-Agent`.
    pub agent: &'a str,
    /// The parameter `app`, the name of the client's application.
    pub app: &'a str,
    /// Whether the client expects service names that contain the group (`group@@name`).
    pub grouped_names: bool,
}

impl Push {
    /// Creates a `Push` without subscribers. A client may ask this node to send datagrams to another IP address than
    /// its own, but only to addresses in the networks `allow_client_ip`.
    pub(crate) fn new(clock: AwakeClock, allow_client_ip: Vec<IpNet>) -> Self {
        Self(Arc::new(Shared {
            state: Mutex::default(),
            streams: Streams::default(),
            listeners: Arc::default(),
            watchers: watches::Watchers::default(),
            changed: Mutex::default(),
            wake: Notify::new(),
            count: AtomicUsize::new(0),
            needs_review: AtomicBool::new(false),
            warned: AtomicBool::new(false),
            clock,
            allow_client_ip: RwLock::new(allow_client_ip),
        }))
    }

    /// Clients are notified of changed services by UDP datagrams. A client may ask this node to send them to another IP
    /// address than its own. This method sets the networks in which such an address must be. Existing subscriptions
    /// keep their destinations.
    pub(crate) fn set_allow_client_ip(&self, networks: Vec<IpNet>) {
        *self.0.allow_client_ip.write() = networks;
    }

    /// Creates or renews a subscription. Returns `false` if the client gets no datagrams, because its address can't be
    /// used, because there are too many subscriptions, or because the last datagrams have not arrived. Then the client
    /// only learns of changes when it asks for the list again. `proof` is kept with the subscription.
    ///
    /// Call this method before reading the list for the answer. Then every change is either in that list or sent in a
    /// datagram.
    pub(crate) fn subscribe(&self, service: ServiceKey, request: &SubscribeRequest<'_>, proof: Option<Proof>) -> bool {
        let Some(key) = self.subscriber(request) else { return false };
        let (mut state, now_ms) = (self.state(), self.now_ms());
        let is_reached = state.deaf.asked(key.to, now_ms);
        if let Some(known) = state.subscriptions.renewed(&service, &key, now_ms) {
            known.proof = proof;
            known.receipt = Receipt::Confirmed;
            return is_reached && !known.is_too_large;
        }
        let source = request.peer.to_canonical();
        let (app, grouped_names) = (request.app.into(), request.grouped_names);
        let new = NewSubscription { service: service.clone(), key: key.clone(), source, app, grouped_names };
        let subscribed = state.subscribe(new, now_ms);
        if let Some(added) = state.subscriptions.get_mut(&service, &key) {
            added.proof = proof;
        }
        let is_first = self.subscription_count() == 0;
        self.update_count(&state);
        drop(state);
        if is_first {
            // Without subscriptions the sender sleeps for a second, which is too long to wait for storing this one.
            self.0.wake.notify_one();
        }
        if !subscribed && !self.0.warned.swap(true, Ordering::Relaxed) {
            tracing::warn!(%source, MAX_OF_SOURCE, MAX_TOTAL, "too many subscriptions: further clients have to poll");
        }
        subscribed && is_reached
    }

    /// Restores the subscriptions that were stored on disk before a restart, and returns how many were restored. Their
    /// full lifetime begins again. A subscription is deleted from disk instead if there are too many of them, or if
    /// datagrams may no longer be sent to its address. Call this method before any client subscribes.
    pub(crate) fn restore(&self, stored: Vec<(SubscriptionKey, Arc<Subscription>)>) -> usize {
        let now_ms = self.now_ms();
        let mut state = self.state();
        for (key, subscription) in stored {
            let to = key.subscriber.to.ip();
            if to == subscription.source || self.is_allowed(&to) {
                state.subscriptions.restore(key, subscription, now_ms);
            } else {
                state.subscriptions.forget(key);
            }
        }
        self.update_count(&state);
        state.subscriptions.count()
    }

    /// Ends subscriptions that were stored before a restart but are too old to continue. They are removed from disk.
    pub(crate) fn forget(&self, stored: Vec<(SubscriptionKey, Arc<Subscription>)>) {
        let mut state = self.state();
        stored.into_iter().for_each(|(key, _)| state.subscriptions.forget(key));
    }

    /// Ends the subscriptions that new settings don't allow, so that none of them is restored after a restart.
    pub(crate) fn review(&self) {
        self.0.needs_review.store(true, Ordering::SeqCst);
    }

    fn is_allowed(&self, ip: &IpAddr) -> bool {
        self.0.allow_client_ip.read().iter().any(|network| network.contains(ip))
    }

    /// Returns the address, port and parameters that identify the subscriber who sent this request. Returns `None` if
    /// the request has no valid UDP port, or if its parameter `clientIP` is not an IP address.
    fn subscriber(&self, request: &SubscribeRequest<'_>) -> Option<SubscriberKey> {
        let port = u16::try_from(request.udp_port).ok().filter(|port| *port > 0)?;
        let peer = request.peer.to_canonical();
        let named = if request.client_ip.is_empty() { peer } else { address(request.client_ip)? };
        let to = if self.is_allowed(&named) { named } else { peer };
        Some(SubscriberKey {
            listed: SocketAddr::new(named, port),
            to: SocketAddr::new(to, port),
            clusters: request.clusters.into(),
            agent: request.agent.into(),
        })
    }

    /// The subscribers that keep a connection open and are notified through it.
    pub(crate) fn streams(&self) -> &Streams {
        &self.0.streams
    }

    /// The clients that listen to configurations.
    pub(crate) fn listeners(&self) -> &Arc<listeners::Listeners> {
        &self.0.listeners
    }

    /// The clients that watch patterns.
    pub(crate) fn watchers(&self) -> &watches::Watchers {
        &self.0.watchers
    }

    /// Notes which services have changed, and wakes the threads that notify their subscribers (`spec/push.md` 2).
    pub(crate) fn note(&self, changes: &[Change]) {
        self.0.streams.note(changes);
        self.0.listeners.note(changes);
        self.0.watchers.note(changes);
        if self.0.count.load(Ordering::SeqCst) == 0 {
            return;
        }
        let mut changed = HashSet::new();
        for change in changes {
            if let Some(service) = change.withdrawal() {
                self.state().subscriptions.note_withdrawal(service.key());
            }
            match change {
                Change::Put { service, .. }
                | Change::Removed { service, .. }
                | Change::Unchanged { service }
                | Change::Maintenance { service, .. }
                | Change::Presumption { service } => {
                    if !changed.contains(service.key()) {
                        changed.insert(service.key().clone());
                    }
                }
                // When a service is removed, its subscribers get no datagram. Nacos doesn't send one either.
                Change::ServiceRemoved { service, .. } => {
                    changed.remove(service.key());
                }
                Change::ServiceCreated { .. } | Change::Unlisted(_) | Change::Settings { .. } => {}
                Change::Configuration(_) | Change::Filled(_) => {}
            }
        }
        if !changed.is_empty() {
            self.0.changed.lock().extend(changed);
            self.0.wake.notify_one();
        }
    }

    /// Finds the subscribers of services in a namespace. Only those services count whose group contains the text
    /// `group` and whose name contains the text `plain_name`. The order of the subscribers is always the same, so the
    /// API can show them page by page (`spec/service-api.md` 2.7).
    pub(crate) fn subscribers(&self, namespace: &str, group: &str, plain_name: &str) -> Vec<Subscriber> {
        let finder = memchr::memmem::Finder::new(plain_name);
        let wanted = |service: &ServiceKey| {
            // The first test rules most names out, without splitting them.
            finder.find(service.name.as_bytes()).is_some()
                && *service.namespace == *namespace
                && service.plain_name().contains(plain_name)
                && service.group().contains(group)
        };
        let mut services = self.0.streams.services(wanted);
        services.extend(self.state().subscriptions.services().filter(|service| wanted(service)).cloned());
        services.sort_unstable();
        services.dedup();
        services.iter().flat_map(|service| self.subscribers_of(service)).collect()
    }

    /// Returns the subscribers of exactly one service, in the same order.
    pub(crate) fn subscribers_of(&self, service: &ServiceKey) -> Vec<Subscriber> {
        let describe = |address: SocketAddr, agent: &str, app: &str| Subscriber {
            ip: address.ip().to_string(),
            port: address.port(),
            agent: agent.to_owned(),
            app: app.to_owned(),
            service: service.name.to_string(),
        };
        let mut found = Vec::new();
        for (key, one) in self.state().subscriptions.keyed(service) {
            found.push(describe(key.listed, &key.agent, &one.subscription.app));
        }
        self.0.streams.subscribers(service, |client| {
            let address = SocketAddr::new(client.address.ip().to_canonical(), client.address.port());
            found.push(describe(address, &client.agent, client.app()));
        });
        found.sort_by(|a, b| (&a.ip, a.port, &a.agent).cmp(&(&b.ip, b.port, &b.agent)));
        found
    }

    /// Returns the number of subscribers of a service, over UDP and gRPC.
    pub(crate) fn count_of(&self, service: &ServiceKey) -> usize {
        self.0.streams.count_of(service) + self.state().subscriptions.keyed(service).count()
    }

    /// Like [`visit_udp_subscribers`](Self::visit_udp_subscribers), for one service.
    pub(crate) fn visit_udp_subscribers_of(
        &self,
        service: &ServiceKey,
        mut visit: impl FnMut(&SubscriberKey, &Subscription),
    ) {
        self.state().subscriptions.keyed(service).for_each(|(key, one)| visit(key, &one.subscription));
    }

    /// Calls `visit` with each subscription over UDP, and with whether its client has the latest list.
    pub(crate) fn visit_udp_subscribers(
        &self,
        mut visit: impl FnMut(&ServiceKey, &SubscriberKey, &Subscription, bool),
    ) {
        for (service, key, one) in self.state().subscriptions.iter() {
            visit(service, key, &one.subscription, !one.lacks_list);
        }
    }

    /// Returns the subscribers of one service, over UDP and gRPC.
    pub(crate) fn recipients(&self, service: &ServiceKey) -> Vec<Recipient> {
        let mut all = self.0.streams.recipients(service);
        all.extend(self.state().subscriptions.recipients(service));
        all
    }

    /// Returns all services that have subscriptions, each with the number of its subscribers over UDP and gRPC.
    pub(crate) fn counts(&self) -> Vec<(ServiceKey, usize)> {
        let mut counts = self.0.streams.counts();
        let of_udp = self.state().subscriptions.counts();
        for (service, count) in of_udp {
            *counts.entry(service).or_default() += count;
        }
        counts.into_iter().collect()
    }

    /// Whether all subscribers of `service` have its latest list. A change passes several threads on its way, and
    /// this may miss it for a moment between two of them.
    pub(crate) fn has_delivered(&self, service: &ServiceKey) -> bool {
        let has_changed = self.0.changed.lock().contains(service);
        !has_changed && self.0.streams.has_delivered(service) && self.state().has_delivered(service)
    }

    /// Returns the number of services whose latest change is still to be sent to subscribers.
    pub(crate) fn pending_count(&self) -> usize {
        let mut pending = self.0.streams.pending();
        pending.extend(self.0.changed.lock().iter().cloned());
        pending.extend(self.state().deferred());
        pending.len()
    }

    /// Returns the numbers that the API and the metrics show about pushes. Only `subscriptions` leaves out gRPC.
    pub(crate) fn counters(&self) -> Counters {
        self.0.streams.deliveries.counters_with(self.state().counters())
    }

    /// Returns how long subscribers took to acknowledge pushes in the last complete period of 15 s.
    pub(crate) fn costs(&self) -> Costs {
        self.0.streams.deliveries.costs_with(&self.state().periods)
    }

    /// Number of subscriptions. Expired subscriptions count until they are removed.
    pub(crate) fn subscription_count(&self) -> usize {
        self.0.count.load(Ordering::Relaxed)
    }

    /// Number of services that have at least one subscriber.
    pub(crate) fn services_subscribed(&self) -> usize {
        self.counts().len()
    }

    /// Returns the JSON texts of datagrams that subscribers still have to acknowledge. There are at most 100 texts. A
    /// text that was sent to several subscribers occurs only once.
    pub(crate) fn awaited(&self) -> Vec<String> {
        let awaited = self.state().awaited(MAX_SHOWN);
        awaited.iter().map(|bytes| packet::decode(bytes, MAX_SHOWN_BYTES)).collect()
    }

    /// Stops waiting for subscribers to acknowledge datagrams, so that no datagram is sent a second time.
    pub(crate) fn forget_awaited(&self) {
        self.state().forget_awaited();
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.state.lock()
    }

    fn now_ms(&self) -> u64 {
        self.0.clock.now_ms()
    }

    /// Copies the number of subscriptions to a counter that can be read without a lock. Call this after every change of
    /// `state`.
    fn update_count(&self, state: &State) {
        self.0.count.store(state.subscriptions.count(), Ordering::SeqCst);
    }

    /// Waits until a service has changed.
    async fn service_changed(&self) {
        self.0.wake.notified().await;
    }

    /// Takes the services that have changed since the last call. Returns those whose subscribers have to be notified
    /// now. A service has to wait if its subscribers were notified less than a second ago.
    fn take_changed(&self) -> Vec<ServiceKey> {
        let changed = std::mem::take(&mut *self.0.changed.lock());
        if changed.is_empty() {
            return Vec::new();
        }
        let now_ms = self.now_ms();
        self.state().changed(changed, now_ms)
    }
}

/// Parses an IP address as clients write it. It may have brackets and a zone, as in `[fe80::1%eth0]`. Host names are
/// not resolved, because otherwise anybody could make this node send DNS queries.
fn address(text: &str) -> Option<IpAddr> {
    if text.eq_ignore_ascii_case("localhost") {
        return Some(Ipv4Addr::LOCALHOST.into());
    }
    ip_of(text)
}
