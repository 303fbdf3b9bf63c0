//! Slows down clients that guess passwords. Nacos has no such limit, but `spec/auth.md` 2 asks for one.
//!
//! Wrong guesses are counted for each pair of a user name and a source (the network of the client). A pair may make ten
//! guesses at once, and then one every 30 s. This rule is the same for local users and for those of a directory.
//!
//! A password that the source has sent before is no new guess. So a client that repeats an outdated password doesn't lock
//! out others in its network, and an attacker can't lock out a user who has logged in from the same network. But that
//! attacker can go on guessing, because the right password is always accepted. So users need strong passwords.
//!
//! There is deliberately no count for a user alone or for an address alone. An attacker could use up such a count on
//! purpose, and so lock out the user everywhere or all clients at that address. Wrong guesses for users that don't
//! exist are counted in the same way, so nobody can find out by the lock-out which users exist.

use std::collections::HashMap;
use std::hash::BuildHasher;
use std::net::IpAddr;

use foldhash::quality::RandomState;
use parking_lot::Mutex;

use super::digests::DigestSet;
use super::password::Verdict;
use crate::net::connections::network_of;

/// How many wrong passwords a client may try for one user before it has to wait.
const MAX_GUESSES: u64 = 10;
/// When a client has used up its guesses for a user, it may try one more password after this time, in ms.
const GUESS_INTERVAL_MS: u64 = 30_000;
/// The maximum number of pairs (a user name and the network of a client) whose wrong passwords are counted. When there
/// are more pairs, the half with the fewest wrong passwords is forgotten.
const MAX_PAIRS: usize = 10_000;

/// The origin of a login attempt. Wrong passwords are counted separately for each source.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) struct Source {
    /// The network that the client belongs to, as [`network_of`] returns it.
    network: IpAddr,
    /// Whether the login attempt may come from the web page of another website. Such a page can make the browser of a
    /// visitor send wrong passwords to this node. These passwords are counted separately, so that the page can't lock
    /// out its visitors.
    is_foreign_page: bool,
}

impl Source {
    /// Creates the source of a login attempt from the IP address of the client. Clients with the same IPv4 address or
    /// in the same /64 network of IPv6 have the same source. `is_foreign_page` says whether the attempt may come from
    /// the web page of another website.
    pub(crate) fn new(client: IpAddr, is_foreign_page: bool) -> Self {
        Self { network: network_of(client), is_foreign_page }
    }

    /// The network of the client.
    pub(crate) fn network(self) -> IpAddr {
        self.network
    }
}

/// A name and a password from one source.
#[derive(Clone, PartialEq, Eq, Hash)]
pub(crate) struct Guess {
    /// The name, in the form that all its spellings share.
    pub(crate) user: String,
    /// The keyed digest of the password.
    pub(crate) digest: u64,
    pub(crate) source: Source,
}

/// Counts the recent wrong passwords for each pair of a user name and a source (the network of a client).
///
/// Each pair is a leaky bucket: every wrong password raises its count by one, and the count falls by one every
/// [`GUESS_INTERVAL_MS`].
#[derive(Default)]
pub(crate) struct Lockout {
    /// The count of wrong passwords falls with time. For each pair of a user name and a [`Source`], this map contains
    /// the time in ms at which the count will be 0. The map key is the hash of the pair.
    empty_at_ms: Mutex<HashMap<u64, u64>>,
    /// Hashes the pairs of a user name and a [`Source`]. The seed is random, so an attacker can't choose a user name
    /// whose hash equals that of another pair.
    hasher: RandomState,
    /// The hashes of the guesses that were right when they were last checked.
    right: DigestSet,
    /// The hashes of the guesses that have been counted as wrong.
    wrong: DigestSet,
}

impl Lockout {
    /// Returns the last result of a repeated guess, or the wait for a new one. `None` allows a check of a new one.
    pub(super) fn verdict(&self, guess: &Guess, now_ms: u64) -> Option<Verdict> {
        let hash = self.hasher.hash_one(guess);
        if self.right.contains(hash) {
            Some(Verdict::Right)
        } else if self.wrong.contains(hash) {
            Some(Verdict::Wrong)
        } else {
            self.wait_s(&guess.user, guess.source, now_ms).map(Verdict::Wait)
        }
    }

    /// Notes the result of a check.
    pub(super) fn note(&self, guess: &Guess, is_right: bool, now_ms: u64) {
        let hash = self.hasher.hash_one(guess);
        if is_right {
            return self.right.insert(hash);
        }
        self.right.remove(hash);
        if !self.wrong.contains(hash) {
            self.wrong.insert(hash);
            self.count_failure(&guess.user, guess.source, now_ms);
        }
    }

    /// Returns how many seconds the client has to wait before it may try another password for `user`. Returns `None` if
    /// the client doesn't have to wait.
    fn wait_s(&self, user: &str, source: Source, now_ms: u64) -> Option<u64> {
        let empty_at_ms = *self.empty_at_ms.lock().get(&self.hasher.hash_one((user, source)))?;
        // The count of wrong passwords falls by one every `GUESS_INTERVAL_MS`, and reaches 0 at `empty_at_ms`. At
        // `room_at_ms` it has fallen to `MAX_GUESSES - 1`, so the client may try again.
        let room_at_ms = empty_at_ms.saturating_sub((MAX_GUESSES - 1) * GUESS_INTERVAL_MS);
        let wait_ms = room_at_ms.saturating_sub(now_ms);
        (wait_ms > 0).then(|| wait_ms.div_ceil(1_000))
    }

    /// Counts one more wrong password for `user` from `source`. The count falls by one every `GUESS_INTERVAL_MS`. So
    /// each wrong password postpones the time at which the count is 0 by this interval.
    fn count_failure(&self, user: &str, source: Source, now_ms: u64) {
        let mut empty_at_ms = self.empty_at_ms.lock();
        let at = empty_at_ms.entry(self.hasher.hash_one((user, source))).or_default();
        *at = (*at).max(now_ms) + GUESS_INTERVAL_MS;
        if empty_at_ms.len() > MAX_PAIRS {
            make_room(&mut empty_at_ms, now_ms);
        }
    }
}

/// Keeps the map from growing without limit. Each entry stands for a user name and the network of a client. First
/// removes the entries whose count of wrong passwords has fallen to 0. If more than `MAX_PAIRS / 2` entries are left,
/// also removes those with the fewest wrong passwords.
fn make_room(empty_at_ms: &mut HashMap<u64, u64>, now_ms: u64) {
    empty_at_ms.retain(|_, at| *at > now_ms);
    if empty_at_ms.len() <= MAX_PAIRS / 2 {
        return;
    }
    let mut times: Vec<u64> = empty_at_ms.values().copied().collect();
    let (_, median, _) = times.select_nth_unstable(MAX_PAIRS / 2);
    let median = *median;
    empty_at_ms.retain(|_, at| *at > median);
}

#[cfg(test)]
mod tests {
    use super::*;

    fn source(number: u32) -> Source {
        Source::new(IpAddr::from((0x0a00_0000 + number).to_be_bytes()), false)
    }

    #[test]
    fn ten_guesses_lock_out_one_user_at_one_address() {
        let lockout = Lockout::default();
        for n in 0..10 {
            assert_eq!(lockout.wait_s("u", source(1), 1_000), None, "{n}");
            lockout.count_failure("u", source(1), 1_000);
        }
        assert_eq!(lockout.wait_s("u", source(1), 1_000), Some(30));
        assert_eq!(lockout.wait_s("u", source(2), 1_000), None);
        assert_eq!(lockout.wait_s("v", source(1), 1_000), None);
        assert_eq!(lockout.wait_s("u", source(1), 30_999), Some(1));
        assert_eq!(lockout.wait_s("u", source(1), 31_000), None);
        lockout.count_failure("u", source(1), 31_000);
        assert_eq!(lockout.wait_s("u", source(1), 31_001), Some(30));
    }

    #[test]
    fn memory_is_bounded_and_locked_pairs_stay_locked() {
        let lockout = Lockout::default();
        (0..10).for_each(|_| lockout.count_failure("victim", source(1), 0));
        for n in 0..20_000 {
            lockout.count_failure(&format!("u{n}"), source(n + 2), 0);
            assert!(lockout.empty_at_ms.lock().len() <= MAX_PAIRS);
        }
        assert!(lockout.wait_s("victim", source(1), 0).is_some());
    }
}
