//! Decides when a node must not drop an address (rule 8), and when the nodes must be quiet about it (rule 9).
//!
//! A member keeps the address of a connected client while it is in touch with that client's member. When another client
//! at the address leaves, there are three exceptions (`spec/replication.md` 8):
//!
//! - The member of the client that stays is out of touch.
//! - That client is between two connections.
//! - A question gets lost before the members have had [`LEARNING_MS`] to learn of the sharing.

use super::NEVER;
use super::history::{History, Registration, Request};
use super::oracle::{LAG_MS, Oracle};

/// Members that are in touch know after this time which of them hold an address.
const LEARNING_MS: u64 = 12_000;
/// A member counts as in touch after this time, because it has had a pulse by then.
const TOUCH_MS: u64 = 2 * LAG_MS;
/// An instance is idle when nothing has happened for this time.
const IDLE_MS: u64 = 15_000;

impl Oracle {
    /// Notes that a holder has not got the question about an address, although the two members may be linked.
    pub(super) fn note_lost_question(&mut self, history: &History, address: usize, holder: usize, is_linked: bool) {
        if history.places[address].removals.iter().any(|removal| !self.knows(holder, *removal)) {
            self.overtaken_ms[address] = self.now_ms;
        }
        self.unanswered_ms[address] = self.now_ms;
        let registered_ms = history.places[address].registrations.iter().map(|one| one.request.done_ms);
        let changed_ms = registered_ms.chain(self.broken_ms.into_iter().flatten()).max().unwrap();
        if is_linked && self.now_ms < changed_ms + LEARNING_MS {
            self.excepted_ms[address] = self.now_ms;
        }
    }

    /// Whether `node` has to keep an address that it lists.
    pub(super) fn must_keep(&self, history: &History, node: usize, address: usize) -> bool {
        let place = &history.places[address];
        // A client that sends heartbeats replaces the instance, and takes it along when it leaves.
        let mut clients = place.tenures.iter().flat_map(|tenure| &tenure.clients).map(|one| &history.clients[*one]);
        let is_mixed = clients.any(|client| client.is_beating && client.ended_ms > self.settled_ms);
        let stands = |one: &Registration| {
            let Some(connection) = one.connection.map(|number| &history.connections[number]) else { return false };
            let is_in_touch = self.now_ms > self.broken_ms[connection.node][node] + TOUCH_MS;
            let is_removed = place.removals.iter().any(|removal| removal.stamp > one.request.stamp);
            // A later registration and its end may both have been held up, and now arrive together.
            let is_news = |later: &Registration| {
                let Request { stamp, done_ms } = later.request;
                let told_ms = done_ms.max(self.broken_ms[stamp.node as usize][connection.node]);
                stamp > one.request.stamp
                    && stamp.wall_ms() <= self.unanswered_ms[address]
                    && self.now_ms < told_ms + TOUCH_MS
            };
            let is_known = self.knows(node, one.request) && !place.registrations.iter().any(is_news);
            connection.cut_ms == NEVER && is_in_touch && is_known && !is_removed
        };
        !is_mixed && self.excepted_ms[address] <= self.settled_ms && place.registrations.iter().any(stands)
    }

    /// Whether an address only has connected clients, and nothing has happened to it or to the cluster lately.
    pub(super) fn is_idle(&self, history: &History, address: usize) -> bool {
        let place = &history.places[address];
        let mut times = vec![self.disturbed_ms, self.deleted_ms, place.tenures.last().unwrap().listens_ms];
        times.extend(place.registrations.iter().map(|one| one.request.done_ms));
        times.extend(place.edits.iter().flatten().map(|edit| edit.request.done_ms));
        times.extend(place.removals.iter().map(|removal| removal.done_ms));
        for connection in place.connections.iter().map(|number| &history.connections[*number]) {
            times.push(if connection.cut_ms == NEVER { connection.registered_ms } else { connection.closed_ms });
        }
        for client in place.tenures.iter().flat_map(|tenure| &tenure.clients).map(|one| &history.clients[*one]) {
            times.extend(client.connection.is_none().then_some(client.ended_ms));
        }
        history.living(address).next().is_some() && times.into_iter().all(|ms| ms + IDLE_MS < self.now_ms)
    }
}
