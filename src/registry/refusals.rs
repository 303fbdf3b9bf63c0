//! Remembers the machines that this node refuses, because no setting lets them call it.
//!
//! The client of a restored instance on such a machine may well be alive, as after an upgrade. So its silence doesn't
//! count until the refusal ends, or until `nacre.restore.max-downtime-ms` after the start.

use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use foldhash::HashMap;
use parking_lot::RwLock;

use crate::model::address::canonical;

/// Beyond this number, further machines are not remembered.
const MAX_MACHINES: usize = 65_536;

#[derive(Default)]
pub(crate) struct Refusals {
    /// When the refusal of each host has ended, in ms. It is `u64::MAX` while the refusal lasts.
    ends_ms: RwLock<HashMap<Box<str>, u64>>,
    /// No refusal excuses a silence after this time, in ms.
    limit_ms: AtomicU64,
}

impl Refusals {
    pub(crate) fn set_limit(&self, limit_ms: u64) {
        self.limit_ms.store(limit_ms, Relaxed);
    }

    pub(crate) fn note(&self, host: &str) {
        let mut ends_ms = self.ends_ms.write();
        if ends_ms.len() < MAX_MACHINES {
            ends_ms.insert(canonical(host).into(), u64::MAX);
        }
    }

    /// Ends the refusals of the hosts that may call now.
    pub(crate) fn end(&self, may_call: impl Fn(&str) -> bool, now_ms: u64) {
        for (_, end_ms) in self.ends_ms.write().iter_mut().filter(|(host, _)| may_call(host)) {
            *end_ms = now_ms.min(*end_ms);
        }
    }

    /// Returns until when the silence of an unheard client on `host` is excused, or 0.
    pub(super) fn until_ms(&self, host: &str, now_ms: u64) -> u64 {
        let end_ms = self.ends_ms.read().get(&*canonical(host)).copied().unwrap_or_default();
        end_ms.min(now_ms).min(self.limit_ms.load(Relaxed))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_refusal_excuses_until_its_end_or_the_limit() {
        let refusals = Refusals::default();
        refusals.set_limit(300);
        ["10.0.0.1", "FD00::1"].into_iter().for_each(|host| refusals.note(host));
        let until = |now_ms| ["10.0.0.1", "[fd00::1]", "10.0.0.2"].map(|host| refusals.until_ms(host, now_ms));
        assert_eq!(until(50), [50, 50, 0]);
        refusals.end(|host| host == "10.0.0.1", 100);
        refusals.end(|host| host == "10.0.0.1", 150);
        assert_eq!((until(200), until(400)), ([100, 200, 0], [100, 300, 0]));
    }
}
