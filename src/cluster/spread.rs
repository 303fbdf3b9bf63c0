//! Makes sure that most members have a change of ephemeral instances before it is acknowledged.
//!
//! This is for changes that nobody will repeat. A member that dies or is cut off would otherwise be the only one to know
//! of them. A caller who gets an error tells another member.
//!
//! Only one such message to a peer is under way at a time. The changes that arrive meanwhile share the next one.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::mpsc::{UnboundedSender, unbounded_channel};
use tokio::time::{Instant, sleep, timeout, timeout_at};

use super::Cluster;
use super::message::{Failure, Request, Sync};
use crate::error::{Error, Result};
use crate::model::InstanceKey;
use crate::model::command::Facts;
use crate::model::fact::Stamp;
use crate::os::task::erased;

/// A member that has been silent for this long is not waited for. If it runs, it has dropped this node's clients by then.
const LOST: Duration = Duration::from_secs(180);
/// A request is answered this long after its arrival, because clients wait for 3 s.
const PATIENCE: Duration = Duration::from_millis(2_700);
/// The peers get at least this much time, even if the request has already taken long.
const LEAST_PATIENCE: Duration = Duration::from_millis(500);
/// The pause before a peer that has not taken a message gets it again.
const AGAIN: Duration = Duration::from_millis(100);
/// The largest number of instances in one message.
const MAX_INSTANCES: usize = 1_000;

/// Which of the members that may be running must have a change.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Quorum {
    Most,
    /// Half of them are enough after a short wait. No majority goes on without these, so a sender who is refused would
    /// find no better member. This keeps a cluster of two open while one member hangs.
    Half,
}

/// Why a request no longer waits for a peer.
#[derive(Clone, Copy)]
enum Receipt {
    Stored,
    /// Its port refuses, so it doesn't run.
    Absent,
}

/// The changed instances of a request, and the channel for its receipts.
type Parcel = (Arc<[InstanceKey]>, UnboundedSender<Receipt>);

/// What waits for the next message to each peer. A peer has an entry while a task sends to it.
#[derive(Default)]
pub(super) struct Parcels(Mutex<HashMap<String, Vec<Parcel>>>);

impl Cluster {
    /// Sends what this node knows about `keys` to all peers, and waits until a `quorum` has
    /// it. The request has arrived at `stamp`.
    pub(crate) async fn spread(
        self: &Arc<Self>,
        keys: Arc<[InstanceKey]>,
        stamp: Option<Stamp>,
        quorum: Quorum,
    ) -> Result<()> {
        let age_us = stamp.map_or(0, |stamp| self.commit.time().now_us().saturating_sub(stamp.time_us));
        let deadline = Instant::now() + PATIENCE.saturating_sub(Duration::from_micros(age_us)).max(LEAST_PATIENCE);
        let ((sender, mut receipts), mut having, mut lacking) = (unbounded_channel(), 1, 0);
        for to in self.members.counted().iter().filter(|member| !member.is_nacos()).map(|member| member.address()) {
            let silence = self.peers.links.silence(&to);
            lacking += usize::from(silence.is_none_or(|silence| silence < LOST));
            if silence.is_none() {
                self.queue_parcel(to, (keys.clone(), sender.clone()));
            }
        }
        drop(sender);
        let short_deadline = Instant::now() + LEAST_PATIENCE;
        while having <= lacking {
            let why = "this node has made the change, but most members don't answer; tell another one too";
            let is_enough = quorum == Quorum::Half && having == lacking;
            let receipt =
                timeout_at(if is_enough { short_deadline } else { deadline }, receipts.recv()).await.ok().flatten();
            if is_enough && receipt.is_none() {
                break;
            }
            having += usize::from(matches!(receipt.ok_or_else(|| Error::Unavailable(why.into()))?, Receipt::Stored));
            lacking -= 1;
        }
        Ok(())
    }

    fn queue_parcel(self: &Arc<Self>, to: String, parcel: Parcel) {
        let mut queues = self.parcels.0.lock();
        if !queues.contains_key(&to) {
            tokio::spawn(erased(Arc::clone(self).send_parcels(to.clone())));
        }
        queues.entry(to).or_default().push(parcel);
    }

    /// Adds what waits for the peer `to`. Returns false if there are no `parcels` then, so that its task has to end.
    fn take_parcels(&self, to: &str, parcels: &mut Vec<Parcel>) -> bool {
        let mut queues = self.parcels.0.lock();
        parcels.extend(queues.remove(to).into_iter().flatten());
        queues.extend((!parcels.is_empty()).then(|| (to.to_owned(), Vec::new())));
        !parcels.is_empty()
    }

    async fn send_parcels(self: Arc<Self>, to: String) {
        let mut parcels = Vec::new();
        while self.take_parcels(&to, &mut parcels) {
            if let Ok(Some(receipt)) = timeout(PATIENCE, self.deliver(&to, &parcels)).await {
                // Sending fails if the request has its answer already.
                parcels.drain(..).for_each(|(_, receipts)| receipts.send(receipt).unwrap_or_default());
            } else {
                // What no request waits for any more is left to the usual replication.
                sleep(AGAIN).await;
                parcels.retain(|(_, receipts)| !receipts.is_closed());
            }
        }
    }

    async fn deliver(self: &Arc<Self>, to: &str, parcels: &[Parcel]) -> Option<Receipt> {
        let mut seen = HashSet::new();
        let keys: Vec<_> = parcels.iter().flat_map(|(keys, _)| keys.iter()).filter(|key| seen.insert(*key)).collect();
        for keys in keys.chunks(MAX_INSTANCES) {
            let now = super::now(&self.clock, &self.commit);
            let instances = keys.iter().filter_map(|key| self.registry.known(key, now)).collect();
            let request = Request::Sync(Sync::Change(Facts { services: Vec::new(), instances }));
            if let Err(failure) = self.exchange(to, request).await {
                return (failure == Failure::Refused).then_some(Receipt::Absent);
            }
        }
        Some(Receipt::Stored)
    }
}
