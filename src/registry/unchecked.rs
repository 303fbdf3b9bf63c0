//! Remembers the heartbeats whose credentials could not be checked, because the directory (LDAP) was down.
//!
//! Such a heartbeat only keeps the timeout of its instance from running. It is no sign of life, so it heals nothing and
//! is never replicated as one. A member lists those that it has received in its pulse, because each member expires
//! instances by itself.
//!
//! While a slow directory is still asked, a heartbeat is *pending*. It pauses the timeout only until the answer comes, so
//! one whose password is refused has paused nothing. Each pulse lists all that are pending, and replaces the earlier list.

use foldhash::HashMap;
use parking_lot::RwLock;

/// Unchecked heartbeats pause a timeout for at most this many ms.
pub(crate) const MAX_PAUSE_MS: u64 = 24 * 3_600_000;
/// A heartbeat stays in the pulse for this many ms, so that a peer may miss some pulses.
const IN_PULSE_MS: u64 = 5_000;
const MAX_IN_PULSE: usize = 10_000;

/// Unchecked heartbeats, by the [hash](super::digest::of_key) of their instance's key.
#[derive(Default)]
pub(crate) struct Unchecked {
    /// The time of each instance's latest one.
    at_any_member: RwLock<HashMap<u64, u64>>,
    /// Only these go into the pulse. Two members would otherwise tell each other of the same heartbeat for ever. Each has
    /// its time, and the time at which it was noted.
    at_this_node: RwLock<HashMap<u64, (u64, u64)>>,
    /// The times of each instance's pending ones.
    pending_here: RwLock<HashMap<u64, Vec<u64>>>,
    /// The time of each instance's latest pending one, by the address of the member that has it.
    pending_at_peers: RwLock<HashMap<String, HashMap<u64, u64>>>,
}

fn note_in(times: &mut HashMap<u64, u64>, hash: u64, at_ms: u64) {
    if times.len() == times.capacity() {
        times.retain(|_, known_ms| at_ms < *known_ms + MAX_PAUSE_MS);
    }
    let known_ms = times.entry(hash).or_default();
    *known_ms = at_ms.max(*known_ms);
}

impl Unchecked {
    /// Notes a heartbeat that has come at `at_ms`.
    pub(crate) fn note(&self, hash: u64, at_ms: u64, now_ms: u64) {
        note_in(&mut self.at_any_member.write(), hash, at_ms);
        let mut own = self.at_this_node.write();
        // A single node sends no pulse, so nothing else would remove these.
        if own.len() == own.capacity() {
            own.retain(|_, (_, noted_ms)| now_ms < *noted_ms + IN_PULSE_MS);
        }
        let latest_ms = own.get(&hash).map_or(at_ms, |(known_ms, _)| at_ms.max(*known_ms));
        own.insert(hash, (latest_ms, now_ms));
    }

    pub(crate) fn add_pending(&self, hash: u64, at_ms: u64) {
        self.pending_here.write().entry(hash).or_default().push(at_ms);
    }

    pub(crate) fn remove_pending(&self, hash: u64, at_ms: u64) {
        let mut pending = self.pending_here.write();
        let Some(times) = pending.get_mut(&hash) else { return };
        if let Some(index) = times.iter().position(|known_ms| *known_ms == at_ms) {
            times.swap_remove(index);
        }
        if times.is_empty() {
            pending.remove(&hash);
        }
    }

    /// Returns the hashes for this member's pulse, each with the age of its heartbeat in ms.
    pub(crate) fn for_pulse(&self, now_ms: u64) -> Vec<(u64, u64)> {
        let mut own = self.at_this_node.write();
        own.retain(|_, (_, noted_ms)| now_ms < *noted_ms + IN_PULSE_MS);
        own.iter().take(MAX_IN_PULSE).map(|(hash, (at_ms, _))| (*hash, now_ms.saturating_sub(*at_ms))).collect()
    }

    /// Like [`for_pulse`](Self::for_pulse), for the pending heartbeats. Call this first, so that one which is noted
    /// meanwhile is in either list.
    pub(crate) fn pending_for_pulse(&self, now_ms: u64) -> Vec<(u64, u64)> {
        let pending = self.pending_here.read();
        let latest =
            pending.iter().filter_map(|(hash, times)| Some((*hash, now_ms.saturating_sub(*times.iter().max()?))));
        latest.take(MAX_IN_PULSE).collect()
    }

    pub(crate) fn note_pulse(&self, peer: &str, listed: &[(u64, u64)], pending: &[(u64, u64)], now_ms: u64) {
        for (hash, age_ms) in listed {
            note_in(&mut self.at_any_member.write(), *hash, now_ms.saturating_sub(*age_ms));
        }
        let mut at_peers = self.pending_at_peers.write();
        if pending.is_empty() {
            at_peers.remove(peer);
        } else {
            let times = pending.iter().map(|(hash, age_ms)| (*hash, now_ms.saturating_sub(*age_ms)));
            at_peers.insert(peer.to_owned(), times.collect());
        }
    }

    /// Returns the time of an instance's latest pending heartbeat at any member.
    pub(super) fn pending_ms(&self, hash: impl Fn() -> u64) -> Option<u64> {
        let here = self.pending_here.read();
        let own_ms = if here.is_empty() { None } else { here.get(&hash()).and_then(|times| times.iter().max()) };
        self.pending_at_peers.read().values().filter_map(|times| times.get(&hash())).chain(own_ms).max().copied()
    }

    /// Returns the time from which the timeout of an instance runs, if it would otherwise run from `silent_from_ms`. The
    /// caller gets [`pending_ms`](Self::pending_ms) first, so that it can't miss a heartbeat that is noted meanwhile.
    pub(super) fn paused_until_ms(
        &self,
        hash: impl FnOnce() -> u64,
        pending_ms: Option<u64>,
        silent_from_ms: u64,
    ) -> u64 {
        let times = self.at_any_member.read();
        let at_ms = if times.is_empty() { None } else { times.get(&hash()).copied() };
        at_ms.max(pending_ms).unwrap_or(0).clamp(silent_from_ms, silent_from_ms.saturating_add(MAX_PAUSE_MS))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pause_is_for_one_instance_lasts_a_day_and_is_not_passed_on_twice() {
        let member = Unchecked::default();
        let peer = Unchecked::default();
        member.note(1, 500, 500);
        peer.note_pulse("a", &member.for_pulse(600), &[], 9_000);
        assert_eq!([1, 2].map(|hash| peer.paused_until_ms(|| hash, None, 100)), [8_900, 100]);
        assert_eq!(peer.for_pulse(9_000), []);
        assert_eq!(member.for_pulse(500 + IN_PULSE_MS), []);
        assert_eq!(member.paused_until_ms(|| 1, None, 700), 700);
        member.note(1, 2 * MAX_PAUSE_MS, 2 * MAX_PAUSE_MS);
        assert_eq!(member.paused_until_ms(|| 1, None, 100), 100 + MAX_PAUSE_MS);
    }

    #[test]
    fn a_node_without_a_pulse_forgets_old_heartbeats_too() {
        let node = Unchecked::default();
        for day in 0..1_000 {
            node.note(day, day * MAX_PAUSE_MS, day * MAX_PAUSE_MS);
        }
        assert!(node.at_this_node.read().len() < 10 && node.at_any_member.read().len() < 10);
    }

    #[test]
    fn a_pending_heartbeat_pauses_at_all_members_until_it_is_removed_or_noted() {
        let member = Unchecked::default();
        let peer = Unchecked::default();
        let paused_until_ms = || {
            peer.note_pulse("a", &member.for_pulse(20_000), &member.pending_for_pulse(20_000), 20_000);
            peer.note_pulse("b", &[], &[], 20_000);
            [&member, &peer].map(|node| node.paused_until_ms(|| 1, node.pending_ms(|| 1), 100))
        };
        for at_ms in [500, 900, 900] {
            member.add_pending(1, at_ms);
        }
        for (at_ms, left_ms) in [(900, 900), (900, 500), (500, 100)] {
            member.remove_pending(1, at_ms);
            assert_eq!(paused_until_ms(), [left_ms; 2]);
        }
        member.note(1, 700, 20_000);
        assert_eq!(paused_until_ms(), [700; 2], "the answer came late, and the time is that of the heartbeat");
    }
}
