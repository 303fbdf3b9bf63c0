//! Remembers the console sessions that their users have ended, until their last tokens have expired.
//!
//! All tokens of a session name its id, which begins with the time of its login. Any user can log in and out without end,
//! so only the latest sessions of each are kept. Once these are [`MAX_OF_USER`], every earlier one counts as ended too.

use std::collections::BTreeMap;

use parking_lot::RwLock;

const MAX_OF_USER: usize = 64;

/// For each user, the ids of the ended sessions, each with the time at which it may be forgotten, in seconds since 1970.
pub(crate) type Ended = BTreeMap<String, BTreeMap<String, u64>>;

#[derive(Default)]
pub(crate) struct Logouts(RwLock<Ended>);

impl Logouts {
    pub(crate) fn all(&self) -> Ended {
        self.0.read().clone()
    }

    pub(super) fn has(&self, user: &str, session: &str) -> bool {
        let all = self.0.read();
        let Some(ended) = all.get(user) else { return false };
        let is_before_all =
            || ended.len() == MAX_OF_USER && ended.keys().next().is_some_and(|first| session < &**first);
        ended.contains_key(session) || is_before_all()
    }

    /// Adds `more` sessions, and forgets the expired ones.
    pub(crate) fn add(&self, more: Ended, now_s: u64) {
        let mut all = self.0.write();
        for (user, sessions) in more {
            let ended = all.entry(user).or_default();
            for (session, until_s) in sessions {
                ended.entry(session).and_modify(|known| *known = until_s.max(*known)).or_insert(until_s);
            }
        }
        all.retain(|_, ended| {
            ended.retain(|_, until_s| now_s < *until_s);
            while ended.len() > MAX_OF_USER
                && let Some((_, dropped_s)) = ended.pop_first()
            {
                // The list has to stay full for as long as it stands for the dropped session.
                ended.values_mut().for_each(|until_s| *until_s = dropped_s.max(*until_s));
            }
            !ended.is_empty()
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_flood_of_logouts_takes_little_memory_and_revives_no_session() {
        let logouts = Logouts::default();
        let end = |number: u64, until_s| {
            logouts.add([("joe".into(), [(format!("{number:04}"), until_s)].into())].into(), 0);
        };
        end(1, 900);
        assert_eq!(
            [("joe", "0001"), ("joe", "0000"), ("ann", "0001")].map(|(u, s)| logouts.has(u, s)),
            [true, false, false]
        );
        (2..1_000).for_each(|number| end(number, 100));
        logouts.add(Ended::new(), 899);
        assert_eq!(["0001", "0999", "1000"].map(|session| logouts.has("joe", session)), [true, true, false]);
        assert_eq!(logouts.all()["joe"].len(), MAX_OF_USER);
        logouts.add(Ended::new(), 900);
        assert!(logouts.all().is_empty());
    }
}
