//! Remembers which clients have subscribed to which services, and limits the number of subscriptions.
//!
//! A subscription lives for some seconds after its client has last asked for the list or acknowledged a datagram. There
//! are three occasions on which expired subscriptions are removed: when their service changes, when there are too many
//! subscriptions, and every 20 s.
//!
//! Every subscription takes memory. When a service changes, building and sending the lists takes processor time. So
//! there are three limits: for all subscriptions together, for each client address, and for each service. A client that
//! can't subscribe still learns of changes when it asks for the list again.

use std::collections::{HashMap, HashSet};
use std::hash::Hash;
use std::net::{IpAddr, SocketAddr};
use std::ops::SubAssign;
use std::sync::Arc;

use super::Proof;
use super::receipt::{Receipt, Recipient};
use super::unstored::{SubscriptionChange, Unstored};
use crate::model::ServiceKey;
use crate::model::subscription::{Subscription, SubscriptionKey};

pub(crate) use crate::model::subscription::SubscriberKey;

/// Maximum number of subscriptions from one client address. A gateway needs one for each service that it routes to.
pub(crate) const MAX_OF_SOURCE: usize = 10_000;
/// Maximum number of subscriptions of all services.
pub(crate) const MAX_TOTAL: usize = 100_000;
/// Maximum number of subscriptions to one service whose datagrams go to the same IP address and port. They differ in
/// other parameters, such as `clusters`, so each of them needs a datagram of its own.
pub(crate) const MAX_AT_ADDRESS: u8 = 16;
/// A client can limit its subscription to some clusters of a service with the parameter `clusters`. This is the maximum
/// number of different values of this parameter for one service. After a change, the node has to build a list of
/// instances for each value.
pub(crate) const MAX_CLUSTERS: usize = 64;
/// Maximum total length of the texts in a subscription, in bytes. They are the names of the namespace, the service, the
/// clusters and the application, and the client's `User-Agent`.
pub(crate) const MAX_TEXT_BYTES: usize = 4_096;

/// A subscription that a client asks for.
#[derive(Debug, Clone)]
pub(crate) struct NewSubscription {
    /// The service to subscribe to. It may be a service that doesn't exist yet.
    pub service: ServiceKey,
    /// The address, port and parameters that distinguish this subscriber from other subscribers of the same service.
    pub key: SubscriberKey,
    /// The IP address from which the client sent its request to subscribe.
    pub source: IpAddr,
    /// The name of the client's application, from the parameter `app`.
    pub app: Arc<str>,
    /// Whether the client expects service names that contain the group (`group@@name`).
    pub grouped_names: bool,
}

/// A subscription in memory. It may have expired already, because expired subscriptions are only removed from time to
/// time.
#[derive(Debug)]
pub(crate) struct ActiveSubscription {
    /// The data of the subscription that are also stored on disk.
    pub subscription: Arc<Subscription>,
    /// The number of the last datagram for this subscriber. It is `None` when the client has acknowledged the datagram.
    pub unacknowledged: Option<i64>,
    /// When the client last asked for the list of instances or acknowledged a datagram, in ms.
    heard_ms: u64,
    /// True if the subscription comes from the time before a restart, and its client has sent nothing since then. The
    /// client may no longer exist.
    is_unheard: bool,
    /// True if this subscription has an entry on disk, or if the entry is about to be written. The entry has to be
    /// removed when the subscription ends.
    is_stored: bool,
    /// Whether the last list was too large for a datagram.
    pub(super) is_too_large: bool,
    /// Whether the client has neither acknowledged the last datagram nor asked for the list since.
    pub(super) lacks_list: bool,
    pub(super) receipt: Receipt,
    /// Who has last asked for the list. A restored subscription has no proof, because none is stored.
    pub(super) proof: Option<Proof>,
}

/// The subscriptions of one service.
#[derive(Default)]
struct ServiceSubscriptions {
    all: HashMap<Arc<SubscriberKey>, ActiveSubscription>,
    /// Number of subscriptions for each value of the parameter `clusters`.
    clusters: HashMap<Arc<str>, usize>,
    /// Number of subscriptions for each IP address and port that datagrams are sent to.
    at_address: HashMap<SocketAddr, u8>,
}

impl ServiceSubscriptions {
    /// Returns true if a new subscription with this key would be within the limits for one service.
    fn has_room(&self, key: &SubscriberKey) -> bool {
        let at_address = self.at_address.get(&key.to).copied().unwrap_or_default();
        let is_known = self.clusters.len() < MAX_CLUSTERS || self.clusters.contains_key(&key.clusters);
        is_known && at_address < MAX_AT_ADDRESS
    }

    fn add(&mut self, key: Arc<SubscriberKey>, new: ActiveSubscription) {
        *self.clusters.entry(key.clusters.clone()).or_default() += 1;
        *self.at_address.entry(key.to).or_default() += 1;
        self.all.insert(key, new);
    }

    /// Removes the subscriptions for which `is_over` returns `true`, and calls `ended` with each of them.
    fn remove(
        &mut self,
        is_over: impl Fn(&SubscriberKey, &ActiveSubscription) -> bool,
        mut ended: impl FnMut(&Arc<SubscriberKey>, &ActiveSubscription),
    ) {
        self.all.retain(|key, subscription| {
            if !is_over(key, subscription) {
                return true;
            }
            ended(key, subscription);
            take_one(&mut self.clusters, &key.clusters, 1);
            take_one(&mut self.at_address, &key.to, 1);
            false
        });
    }
}

/// Decreases the counter of `key` by 1. When the counter reaches 0, it is removed from the map. The parameter `one` is
/// always the number 1, in the type of the counter.
fn take_one<K: Eq + Hash, N: Copy + PartialOrd + SubAssign>(counts: &mut HashMap<K, N>, key: &K, one: N) {
    match counts.get_mut(key) {
        Some(count) if *count > one => *count -= one,
        _ => {
            counts.remove(key);
        }
    }
}

/// The numbers of subscriptions to all services together, and the subscriptions that still have to be written to disk.
#[derive(Default)]
struct Totals {
    /// Number of subscriptions from each client IP address.
    of_source: HashMap<IpAddr, usize>,
    /// Number of all subscriptions.
    total: usize,
    unstored: Unstored,
}

impl Totals {
    /// Returns true if there may be one more subscription from this client address.
    fn has_room(&self, source: &IpAddr) -> bool {
        self.total < MAX_TOTAL && self.of_source.get(source).is_none_or(|of_source| *of_source < MAX_OF_SOURCE)
    }

    fn count(&mut self, source: IpAddr) {
        *self.of_source.entry(source).or_default() += 1;
        self.total += 1;
    }

    /// Updates the counters after a subscription has ended, and notes that it has to be removed from disk.
    fn end(&mut self, service: &ServiceKey, subscriber: &Arc<SubscriberKey>, ended: &ActiveSubscription) {
        take_one(&mut self.of_source, &ended.subscription.source, 1);
        self.total -= 1;
        let key = SubscriptionKey { service: service.clone(), subscriber: subscriber.clone() };
        self.unstored.end(key, ended.is_stored);
    }
}

/// The subscriptions of all services.
#[derive(Default)]
pub(crate) struct Subscriptions {
    services: HashMap<ServiceKey, ServiceSubscriptions>,
    totals: Totals,
}

impl Subscriptions {
    /// Creates or renews a subscription. Returns `false` if there are too many subscriptions.
    pub(crate) fn subscribe(&mut self, new: &NewSubscription, now_ms: u64) -> bool {
        let NewSubscription { service, key, source, app, grouped_names } = new;
        if self.renew(service, key, now_ms) {
            return true;
        }
        let subscription = Subscription { source: *source, app: app.clone(), grouped_names: *grouped_names };
        if !self.has_room(service, key, &subscription) {
            return false;
        }
        let key = SubscriptionKey { service: service.clone(), subscriber: Arc::new(key.clone()) };
        let is_stored = self.totals.unstored.begin(key.clone());
        let subscription = subscription.into();
        self.add(
            key,
            ActiveSubscription {
                subscription,
                unacknowledged: None,
                heard_ms: now_ms,
                is_unheard: false,
                is_stored,
                is_too_large: false,
                lacks_list: false,
                receipt: Receipt::Confirmed,
                proof: None,
            },
        );
        true
    }

    /// Restores a subscription that was stored before a restart. Its full lifetime begins again. If there are too many
    /// subscriptions, this one is removed from disk instead, and the result is `false`.
    pub(crate) fn restore(&mut self, key: SubscriptionKey, subscription: Arc<Subscription>, now_ms: u64) -> bool {
        let has_room = self.has_room(&key.service, &key.subscriber, &subscription);
        if has_room {
            self.add(
                key,
                ActiveSubscription {
                    subscription,
                    unacknowledged: None,
                    heard_ms: now_ms,
                    is_unheard: true,
                    is_stored: true,
                    is_too_large: false,
                    lacks_list: false,
                    receipt: Receipt::Due,
                    proof: None,
                },
            );
        } else {
            self.forget(key);
        }
        has_room
    }

    /// Notes that a subscription has to be removed from disk. It was stored before a restart and can't be restored, for
    /// example because it is too old.
    pub(crate) fn forget(&mut self, key: SubscriptionKey) {
        self.totals.unstored.end(key, true);
    }

    /// Returns true if there is room for a new subscription. Its texts must not be too long. There must not be too many
    /// subscriptions already: from the same client address, to the same service, or in total.
    fn has_room(&self, service: &ServiceKey, key: &SubscriberKey, subscription: &Subscription) -> bool {
        let texts = [&service.namespace, &service.name, &key.clusters, &key.agent, &subscription.app];
        texts.into_iter().map(|text| text.len()).sum::<usize>() <= MAX_TEXT_BYTES
            && self.totals.has_room(&subscription.source)
            && self.services.get(service).is_none_or(|of| of.has_room(key))
    }

    fn add(&mut self, key: SubscriptionKey, new: ActiveSubscription) {
        self.totals.count(new.subscription.source);
        self.services.entry(key.service).or_default().add(key.subscriber, new);
    }

    /// Number of subscriptions. Expired subscriptions count until they are removed.
    pub(crate) fn count(&self) -> usize {
        self.totals.total
    }

    /// Returns all services that have subscriptions, each with the number of its subscriptions.
    pub(crate) fn counts(&self) -> Vec<(ServiceKey, usize)> {
        self.services.iter().map(|(service, of_service)| (service.clone(), of_service.all.len())).collect()
    }

    pub(super) fn services(&self) -> impl Iterator<Item = &ServiceKey> {
        self.services.keys()
    }

    /// Returns the subscriptions of one service with their keys.
    pub(super) fn keyed(&self, service: &ServiceKey) -> impl Iterator<Item = (&SubscriberKey, &ActiveSubscription)> {
        self.services.get(service).into_iter().flat_map(|of| &of.all).map(|(key, one)| (&**key, one))
    }

    /// Whether a service has at least one subscription.
    pub(crate) fn has(&self, service: &ServiceKey) -> bool {
        self.services.contains_key(service)
    }

    /// Returns the subscriptions of one service.
    pub(super) fn of(&self, service: &ServiceKey) -> impl Iterator<Item = &ActiveSubscription> {
        self.services.get(service).into_iter().flat_map(|of| of.all.values())
    }

    /// Notes that an instance of `service` has been taken offline.
    pub(super) fn note_withdrawal(&mut self, service: &ServiceKey) {
        let all = self.services.get_mut(service).into_iter().flat_map(|of| of.all.values_mut());
        all.for_each(|one| one.receipt = Receipt::Due);
    }

    pub(super) fn recipients(&self, service: &ServiceKey) -> impl Iterator<Item = Recipient> {
        self.services.get(service).into_iter().flat_map(|of| &of.all).map(|(key, one)| Recipient {
            ip: key.to.ip(),
            app: one.subscription.app.to_string(),
            agent: key.agent.to_string(),
            is_connected: false,
            clusters: vec![key.clusters.to_string()],
            has_list: one.receipt == Receipt::Confirmed,
        })
    }

    /// Iterates over the subscriptions of all services.
    pub(crate) fn iter(&self) -> impl Iterator<Item = (&ServiceKey, &SubscriberKey, &ActiveSubscription)> {
        self.services.iter().flat_map(|(service, of)| of.all.iter().map(move |(key, one)| (service, &**key, one)))
    }

    /// Finds a subscription by its service and its key.
    pub(crate) fn get_mut(&mut self, service: &ServiceKey, key: &SubscriberKey) -> Option<&mut ActiveSubscription> {
        self.services.get_mut(service)?.all.get_mut(key)
    }

    /// Renews a subscription, because its client has asked for the list of instances or acknowledged a datagram.
    /// Returns `false` if there is no such subscription.
    pub(crate) fn renew(&mut self, service: &ServiceKey, key: &SubscriberKey, now_ms: u64) -> bool {
        self.renewed(service, key, now_ms).is_some()
    }

    /// Like [`renew`](Self::renew), but returns the subscription.
    pub(super) fn renewed(
        &mut self,
        service: &ServiceKey,
        key: &SubscriberKey,
        now_ms: u64,
    ) -> Option<&mut ActiveSubscription> {
        let one = self.get_mut(service, key)?;
        one.heard_ms = now_ms;
        one.is_unheard = false;
        one.lacks_list = false;
        Some(one)
    }

    /// Removes the subscribers of a service that have sent nothing within the last `life_ms` milliseconds, and returns
    /// the others. The `bool` of each returned subscriber is true if it expects service names that contain the group
    /// (`group@@name`).
    ///
    /// Calls `ended` for each removed subscriber. The arguments are its address and the number of its unacknowledged
    /// datagram, or `None` if there is no such datagram.
    pub(crate) fn living(
        &mut self,
        service: &ServiceKey,
        now_ms: u64,
        life_ms: u64,
        ended: impl FnMut(SocketAddr, Option<i64>),
    ) -> Vec<(Arc<SubscriberKey>, bool)> {
        let since_ms = now_ms.saturating_sub(life_ms);
        self.remove_of(service, |_, subscription| subscription.heard_ms < since_ms, ended);
        let Some(of) = self.services.get_mut(service) else { return Vec::new() };
        of.all.values_mut().for_each(|one| one.receipt.note_building());
        of.all.iter().map(|(key, one)| (key.clone(), one.subscription.grouped_names)).collect()
    }

    /// Like [`remove`](Self::remove), for the subscriptions of one service.
    pub(super) fn remove_of(
        &mut self,
        service: &ServiceKey,
        is_over: impl Fn(&SubscriberKey, &ActiveSubscription) -> bool,
        mut ended: impl FnMut(SocketAddr, Option<i64>),
    ) {
        let Some(of) = self.services.get_mut(service) else { return };
        of.remove(is_over, |key, subscription| {
            ended(key.to, subscription.unacknowledged);
            self.totals.end(service, key, subscription);
        });
        if of.all.is_empty() {
            self.services.remove(service);
        }
    }

    /// Removes all subscriptions whose clients have sent nothing within the last `life_ms` milliseconds. Calls `ended`
    /// for each of them. The arguments are the address of the subscriber and the number of its unacknowledged datagram,
    /// or `None` if there is no such datagram.
    pub(crate) fn sweep(&mut self, now_ms: u64, life_ms: u64, ended: impl FnMut(SocketAddr, Option<i64>)) {
        let since_ms = now_ms.saturating_sub(life_ms);
        self.remove(|subscription| subscription.heard_ms < since_ms, ended);
    }

    /// Removes expired subscriptions to make room for new ones. If a client address or the whole node has reached its
    /// limit, this also removes subscriptions that were restored after a restart and have not been renewed since. Their
    /// clients may no longer exist.
    pub(crate) fn make_room(&mut self, now_ms: u64, life_ms: u64, ended: impl FnMut(SocketAddr, Option<i64>)) {
        let (since_ms, is_full) = (now_ms.saturating_sub(life_ms), self.totals.total >= MAX_TOTAL);
        let of_source = self.totals.of_source.iter().filter(|(_, count)| **count >= MAX_OF_SOURCE);
        let full: HashSet<IpAddr> = of_source.map(|(source, _)| *source).collect();
        self.remove(
            |one| {
                let is_in_the_way = one.is_unheard && (is_full || full.contains(&one.subscription.source));
                one.heard_ms < since_ms || is_in_the_way
            },
            ended,
        );
    }

    /// Removes the subscriptions for which `is_over` returns `true`, and calls `ended` for each of them. The arguments
    /// are the address of the subscriber and the number of its unacknowledged datagram, or `None` if there is no such
    /// datagram.
    fn remove(
        &mut self,
        is_over: impl Fn(&ActiveSubscription) -> bool,
        mut ended: impl FnMut(SocketAddr, Option<i64>),
    ) {
        self.services.retain(|service, of| {
            of.remove(
                |_, one| is_over(one),
                |key, subscription| {
                    ended(key.to, subscription.unacknowledged);
                    self.totals.end(service, key, subscription);
                },
            );
            !of.all.is_empty()
        });
    }

    /// Notes that all subscriptions have to be written to disk again.
    pub(super) fn store_again(&mut self) {
        for (service, of) in &self.services {
            for subscriber in of.all.keys() {
                self.totals
                    .unstored
                    .begin(SubscriptionKey { service: service.clone(), subscriber: subscriber.clone() });
            }
        }
    }

    /// Returns up to `limit` changes of subscriptions that have to be written to disk.
    pub(crate) fn unstored(&self, limit: usize) -> Vec<SubscriptionChange> {
        let look_up = |key: &SubscriptionKey| {
            let one = self.services.get(&key.service)?.all.get(&key.subscriber)?;
            Some(one.subscription.clone())
        };
        self.totals.unstored.next(limit, look_up)
    }

    /// Marks `changes` as stored, because the thread that writes to disk has accepted them. After that,
    /// [`unstored`](Self::unstored) no longer returns them.
    pub(crate) fn stored(&mut self, changes: &[SubscriptionChange]) {
        self.totals.unstored.stored(changes);
        for (key, _) in changes.iter().filter(|(_, one)| one.is_some()) {
            if let Some(one) = self.get_mut(&key.service, &key.subscriber) {
                one.is_stored = true;
            }
        }
    }
}
