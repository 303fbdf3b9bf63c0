//! Decides when a node that starts has enough data to serve clients.
//!
//! A node with usable data on its disk first compares these data with those of a peer. It waits only a short time for
//! the comparison and then begins to serve clients in any case. A node without data has to wait until a peer has sent
//! its data. If all other members answer that they have no data either, the cluster is new, and all members start
//! empty.

use std::sync::Arc;

use super::{Core, Peer};
use crate::cluster::ownership::hash;
use crate::model::clock::Now;

/// A node that awaits clients searches for their instances at this interval, in ms.
const SEARCH_MS: u64 = 1_000;

/// The state of the comparison of all data that begins whenever a peer comes up.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum FirstComparison {
    /// The peer has not answered yet.
    #[default]
    Pending,
    /// The peer can't be reached.
    Unreachable,
    /// The peer has no data and waits for other members itself.
    Empty,
    /// This node and the peer have compared all their data. Both now have the same data.
    Done,
}

/// The progress of the start of this node.
pub(super) struct Start {
    /// True if the node can serve clients: it has data, or no member of the cluster has any.
    has_data: bool,
    /// True when the start is complete, so that the node no longer waits for the data of other members.
    is_over: bool,
    /// The address of the peer from which this node copied its first data.
    loaded_from: Option<Arc<str>>,
    /// When the next search for awaited clients is due, in ms on the monotonic `AwakeClock`.
    search_ms: u64,
}

impl Start {
    pub(super) fn new(has_data: bool) -> Self {
        Self { has_data, is_over: false, loaded_from: None, search_ms: 0 }
    }

    /// Whether the start still waits for a peer, whose comparison with this node has got as far as `comparison`.
    pub(super) fn waits_for(&self, comparison: FirstComparison) -> bool {
        !self.is_over && comparison != FirstComparison::Done
    }

    /// Marks this node as completely started, because it now has the same data as the peer at `address`.
    pub(super) fn note_compared(&mut self, address: &Arc<str>, has_instances: bool) {
        if self.is_over {
            return;
        }
        if !self.has_data && has_instances {
            self.loaded_from = Some(address.clone());
        }
        tracing::info!(member = &**address, "this node and a member now have the same data");
        self.has_data = true;
        self.is_over = true;
    }
}

impl Core {
    /// Returns true if this node can serve clients: it has data, or no member of the cluster has any.
    pub fn has_data(&self) -> bool {
        self.start.has_data
    }

    /// Returns true when the start of this node is complete. It has then compared its data with those of a peer, or
    /// found out that no peer can provide any.
    pub(crate) fn has_started(&self) -> bool {
        self.start.is_over
    }

    /// Returns the address of the peer from which this node has copied its data, if it has started without any.
    pub(crate) fn loaded_from(&self) -> Option<Arc<str>> {
        self.start.loaded_from.clone()
    }

    /// Finds out whether this node can vouch for its clients. Before the start is over, it may lack rows that name it.
    pub(super) fn check_clients(&mut self, now: Now) {
        if self.start.is_over && self.registry.awaits_clients() && now.awake_ms >= self.start.search_ms {
            self.start.search_ms = now.awake_ms + SEARCH_MS;
            self.registry.review_awaited(hash(&self.members.own().address()), now.awake_ms);
        }
    }

    /// Marks this node as completely started if there is no peer from which it could still get data.
    pub(super) fn check_start(&mut self) {
        if self.start.is_over {
            return;
        }
        // A peer that can't be reached might have data. If this node has no data itself, it waits for this peer. If it
        // has data, it doesn't wait and treats the peer as empty.
        let has_data = self.start.has_data;
        let has_nothing = |peer: &Peer| match peer.first_comparison {
            FirstComparison::Empty => true,
            FirstComparison::Unreachable => has_data,
            FirstComparison::Pending | FirstComparison::Done => false,
        };
        if self.peers.values().all(has_nothing) {
            tracing::info!(has_data = self.start.has_data, "no other member has more data than this node");
            self.start.has_data = true;
            self.start.is_over = true;
        }
    }
}
