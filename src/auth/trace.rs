//! Logs who has logged in from where.
//!
//! Some clients log in every few seconds, or send their password with every request. So each pair of a user and an address
//! gets one line an hour. Beyond that, the limit of the log applies, which counts the lines that it drops.

use std::collections::HashSet;
use std::net::IpAddr;

use parking_lot::Mutex;

const HOUR_MS: u64 = 3_600_000;
/// When this many pairs have been logged within an hour, all are forgotten.
const MAX_PAIRS: usize = 20_000;
/// The lines go to the log of accounts.
const TARGET: &str = "nacre::account";

/// The logins that have been logged lately.
#[derive(Default)]
pub(crate) struct Trace(Mutex<Logged>);

#[derive(Default)]
struct Logged {
    since_ms: u64,
    pairs: HashSet<(Box<str>, IpAddr)>,
}

impl Trace {
    /// Logs a successful login, unless the same one has been logged within this hour.
    pub(crate) fn note(&self, user: &str, address: IpAddr, is_admin: bool, now_ms: u64) {
        // Each statement has a limit of its own, so the applications can't crowd the admins out.
        match (self.is_news(user, address, now_ms), is_admin) {
            (true, true) => tracing::info!(target: TARGET, user, %address, "an admin has logged in"),
            (true, false) => tracing::info!(target: TARGET, user, %address, "a user has logged in"),
            (false, _) => {}
        }
    }

    fn is_news(&self, user: &str, address: IpAddr, now_ms: u64) -> bool {
        let mut logged = self.0.lock();
        if now_ms >= logged.since_ms + HOUR_MS || logged.pairs.len() >= MAX_PAIRS {
            *logged = Logged { since_ms: now_ms, pairs: HashSet::new() };
        }
        logged.pairs.insert((user.into(), address))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_user_and_address_is_news_once_an_hour() {
        let trace = Trace::default();
        for (user, last, minute, is_news) in [
            ("a", 1, 60, true),
            ("a", 1, 61, false),
            ("a", 2, 61, true),
            ("b", 1, 61, true),
            ("a", 1, 119, false),
            ("a", 1, 120, true),
        ] {
            assert_eq!(
                trace.is_news(user, [10, 0, 0, last].into(), minute * 60_000),
                is_news,
                "{user} {last} {minute}"
            );
        }
        for number in 0..2 * MAX_PAIRS as u32 {
            assert!(trace.is_news("c", number.to_be_bytes().into(), 2 * HOUR_MS));
        }
        assert!(trace.0.lock().pairs.len() <= MAX_PAIRS);
    }
}
