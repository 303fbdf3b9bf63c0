//! Remembers the addresses at which datagrams don't arrive, for example because of a firewall or a proxy.
//!
//! This outlasts the subscriptions, because a client that only asks every 10 s often loses its subscription in between.

use std::collections::HashMap;
use std::net::SocketAddr;

/// A datagram counts as lost if no acknowledgement has come for this many ms.
const LOST_MS: u64 = 2_000;
/// An address is forgotten when its client has not asked for this many ms.
const KEPT_MS: u64 = 60_000;

/// The addresses that have not acknowledged anything since they were sent a datagram.
#[derive(Default)]
pub(super) struct Deaf(HashMap<SocketAddr, Times>);

struct Times {
    first_sent_ms: u64,
    asked_ms: u64,
}

impl Deaf {
    pub(super) fn sent(&mut self, to: SocketAddr, now_ms: u64) {
        self.0.entry(to).or_insert(Times { first_sent_ms: now_ms, asked_ms: now_ms });
    }

    pub(super) fn acknowledged(&mut self, from: SocketAddr) {
        self.0.remove(&from);
    }

    /// Records that the client at `to` has asked for a list, and returns whether datagrams seem to reach it.
    #[inline]
    pub(super) fn asked(&mut self, to: SocketAddr, now_ms: u64) -> bool {
        let Some(times) = self.0.get_mut(&to) else { return true };
        times.asked_ms = now_ms;
        now_ms < times.first_sent_ms + LOST_MS
    }

    pub(super) fn sweep(&mut self, now_ms: u64) {
        self.0.retain(|_, times| now_ms < times.asked_ms + KEPT_MS);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_address_is_deaf_until_it_acknowledges_or_stops_asking() {
        let (mut deaf, [one, other]) = (Deaf::default(), [1, 2].map(|port| SocketAddr::from(([127, 0, 0, 1], port))));
        for (to, now_ms) in [(one, 0), (other, 0), (one, LOST_MS - 1)] {
            deaf.sent(to, now_ms);
        }
        assert!(deaf.asked(one, LOST_MS - 1) && !deaf.asked(one, LOST_MS));
        deaf.sweep(KEPT_MS);
        assert!(!deaf.asked(one, KEPT_MS) && deaf.asked(other, KEPT_MS));
        deaf.acknowledged(one);
        assert!(deaf.asked(one, KEPT_MS));
    }
}
