//! Remembers the heartbeats whose credentials could not be checked, because the directory (LDAP) was down.
//!
//! Such a heartbeat only keeps the timeout of its instance from running. It is no sign of life, so it heals nothing and
//! is never replicated as one. A member lists those that it has received in its pulse, because each member expires
//! instances by itself.

use foldhash::HashMap;
use parking_lot::RwLock;

/// Unchecked heartbeats pause a timeout for at most this many ms.
pub(crate) const MAX_PAUSE_MS: u64 = 24 * 3_600_000;
/// A heartbeat stays in the pulse for this many ms, so that a peer may miss some pulses.
const IN_PULSE_MS: u64 = 5_000;
const MAX_IN_PULSE: usize = 10_000;

/// The time of the latest unchecked heartbeat of each instance, by the [hash](super::digest::of_key) of its key.
#[derive(Default)]
pub(crate) struct Unchecked {
    at_any_member: RwLock<HashMap<u64, u64>>,
    /// Only these go into the pulse. Two members would otherwise tell each other of the same heartbeat for ever.
    at_this_node: RwLock<HashMap<u64, u64>>,
}

fn note_in(times: &mut HashMap<u64, u64>, hash: u64, at_ms: u64) {
    if times.len() == times.capacity() {
        times.retain(|_, known_ms| at_ms < *known_ms + MAX_PAUSE_MS);
    }
    let known_ms = times.entry(hash).or_default();
    *known_ms = at_ms.max(*known_ms);
}

impl Unchecked {
    pub(crate) fn note(&self, hash: u64, now_ms: u64) {
        note_in(&mut self.at_any_member.write(), hash, now_ms);
        note_in(&mut self.at_this_node.write(), hash, now_ms);
    }

    /// Returns the hashes for this member's pulse, each with the age of its heartbeat in ms.
    pub(crate) fn for_pulse(&self, now_ms: u64) -> Vec<(u64, u64)> {
        let mut own = self.at_this_node.write();
        own.retain(|_, at_ms| now_ms < *at_ms + IN_PULSE_MS);
        own.iter().take(MAX_IN_PULSE).map(|(hash, at_ms)| (*hash, now_ms.saturating_sub(*at_ms))).collect()
    }

    pub(crate) fn note_pulse(&self, listed: &[(u64, u64)], now_ms: u64) {
        for (hash, age_ms) in listed {
            note_in(&mut self.at_any_member.write(), *hash, now_ms.saturating_sub(*age_ms));
        }
    }

    /// Returns the time from which the timeout of an instance runs, if it would otherwise run from `silent_from_ms`.
    pub(super) fn paused_until_ms(&self, hash: impl FnOnce() -> u64, silent_from_ms: u64) -> u64 {
        let times = self.at_any_member.read();
        let at_ms = if times.is_empty() { None } else { times.get(&hash()).copied() };
        at_ms.unwrap_or(0).clamp(silent_from_ms, silent_from_ms.saturating_add(MAX_PAUSE_MS))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pause_is_for_one_instance_lasts_a_day_and_is_not_passed_on_twice() {
        let member = Unchecked::default();
        let peer = Unchecked::default();
        member.note(1, 500);
        peer.note_pulse(&member.for_pulse(600), 9_000);
        assert_eq!([1, 2].map(|hash| peer.paused_until_ms(|| hash, 100)), [8_900, 100]);
        assert_eq!(peer.for_pulse(9_000), []);
        assert_eq!(member.for_pulse(500 + IN_PULSE_MS), []);
        assert_eq!(member.paused_until_ms(|| 1, 700), 700);
        member.note(1, 2 * MAX_PAUSE_MS);
        assert_eq!(member.paused_until_ms(|| 1, 100), 100 + MAX_PAUSE_MS);
    }
}
