//! Remembers what a directory has said about passwords.
//!
//! Unlike a stored hash, a directory can change its mind unnoticed, so its answers expire. The last confirmed password of
//! a name is kept for a day, as the *fallback* for an outage. It is kept as a keyed digest, and only in memory.
//!
//! An outage counts as no wrong guess. But it must not let anybody guess at the fallback without a limit, so a second
//! [`Lockout`] withholds only the fallback.

use std::collections::HashMap;

use super::Login;
use super::lockout::{Guess, Lockout};
use super::password::Verdict;

const FALLBACK_MS: u64 = 24 * 3_600_000;
/// The directory is not asked again about a wrong password within this time.
const WRONG_MS: u64 = 3_000;
/// The limit for the confirmed names, and that for the refused guesses.
const MAX_REMEMBERED: usize = 20_000;

/// A password that the directory has confirmed.
#[derive(Clone)]
pub(crate) struct Confirmed {
    pub(crate) login: Login,
    pub(crate) at_ms: u64,
    /// The name in the form that all its spellings share.
    folded: String,
    digest: u64,
}

impl Confirmed {
    fn fits(&self, guess: &Guess, now_ms: u64) -> bool {
        self.digest == guess.digest && now_ms < self.at_ms + FALLBACK_MS
    }
}

#[derive(Default)]
pub(crate) struct Confirmations {
    /// The confirmed passwords by the name as it was typed. Two spellings can be two users, and two names one user.
    confirmed: HashMap<String, Confirmed>,
    /// When the directory has last refused each guess.
    refused_ms: HashMap<Guess, u64>,
    wrong: Lockout,
    /// Counts the passwords that are not the fallback, whether the directory has answered or not.
    unconfirmed: Lockout,
}

impl Confirmations {
    /// Notes that a guess has arrived, and returns whether it may use the fallback.
    pub(crate) fn arrive(&self, name: &str, guess: &Guess, now_ms: u64) -> bool {
        let is_free = |count: &Lockout| !matches!(count.verdict(guess, now_ms), Some(Verdict::Wait(_)));
        let may_guess = is_free(&self.wrong) && is_free(&self.unconfirmed);
        let is_fallback = self.confirmed(name, guess, now_ms).is_some();
        if may_guess {
            self.unconfirmed.note(guess, is_fallback, now_ms);
        }
        may_guess && is_fallback
    }

    /// Whether this source has logged in with this password.
    pub(crate) fn is_familiar(&self, guess: &Guess, now_ms: u64) -> bool {
        self.wrong.verdict(guess, now_ms) == Some(Verdict::Right)
    }

    pub(crate) fn confirmed(&self, name: &str, guess: &Guess, now_ms: u64) -> Option<Confirmed> {
        self.confirmed.get(name).filter(|known| known.fits(guess, now_ms)).cloned()
    }

    /// Returns the login that this password has last given to a stored user, by any spelling of the name.
    pub(crate) fn login_with(&self, user: &str, guess: &Guess, now_ms: u64) -> Option<Login> {
        let fitting = self.confirmed.values().filter(|known| *known.login.user == *user && known.fits(guess, now_ms));
        fitting.max_by_key(|known| known.at_ms).map(|known| known.login.clone())
    }

    /// Whether the directory's latest answer to this guess was a refusal, however long ago.
    pub(crate) fn was_refused(&self, guess: &Guess, now_ms: u64) -> bool {
        self.wrong.verdict(guess, now_ms) == Some(Verdict::Wrong)
    }

    /// Returns a refusal for which the directory need not be asked.
    pub(crate) fn refusal(&self, guess: &Guess, now_ms: u64) -> Option<Verdict> {
        self.wrong.verdict(guess, now_ms).filter(|verdict| match verdict {
            Verdict::Right => false,
            Verdict::Wrong => self.refused_ms.get(guess).is_some_and(|at_ms| now_ms < at_ms + WRONG_MS),
            Verdict::Wait(_) => true,
        })
    }

    /// Notes that the directory has confirmed this password at `at_ms`. Any other password of the person is outdated.
    pub(crate) fn confirm(&mut self, name: &str, guess: &Guess, login: &Login, at_ms: u64) {
        /// People spell their names in few ways.
        const MAX_SPELLINGS: usize = 8;
        self.wrong.note(guess, true, at_ms);
        self.unconfirmed.note(guess, true, at_ms);
        let is_own = |known: &Confirmed| known.folded == guess.user || known.login.user == login.user;
        let has_room = self.confirmed.values().filter(|known| is_own(known)).count() < MAX_SPELLINGS;
        self.confirmed.retain(|_, known| match is_own(known) {
            true => has_room && known.digest == guess.digest,
            false => at_ms < known.at_ms + FALLBACK_MS,
        });
        if self.confirmed.len() < MAX_REMEMBERED {
            let confirmed = Confirmed { login: login.clone(), at_ms, folded: guess.user.clone(), digest: guess.digest };
            self.confirmed.insert(name.to_owned(), confirmed);
        }
    }

    /// Notes that the directory has refused this password.
    pub(crate) fn refuse(&mut self, guess: &Guess, now_ms: u64) {
        self.wrong.note(guess, false, now_ms);
        if self.refused_ms.len() >= MAX_REMEMBERED {
            self.refused_ms.clear();
        }
        self.refused_ms.insert(guess.clone(), now_ms);
        self.confirmed.retain(|_, known| known.digest != guess.digest || known.folded != guess.user);
    }

    /// Removes the fallbacks that lead to a stored user.
    pub(crate) fn forget(&mut self, user: &str) {
        self.confirmed.retain(|_, known| *known.login.user != *user);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::auth::lockout::Source;

    const RIGHT: u64 = 1_000;

    fn guess(digest: u64, address: u8) -> Guess {
        Guess { user: "ann".into(), digest, source: Source::new([10, 0, 0, address].into(), false) }
    }

    fn with_ann() -> Confirmations {
        let mut memory = Confirmations::default();
        memory.confirm("ann", &guess(RIGHT, 1), &Login::with("LDAP_ann", "hash"), 0);
        memory
    }

    #[test]
    fn the_fallback_ends_after_a_day_or_when_the_directory_contradicts_it() {
        assert!(with_ann().arrive("ann", &guess(RIGHT, 2), FALLBACK_MS - 1));
        assert!(!with_ann().arrive("ann", &guess(RIGHT, 1), FALLBACK_MS));
        let lasts = |event: fn(&mut Confirmations)| {
            let mut memory = with_ann();
            event(&mut memory);
            memory.arrive("ann", &guess(RIGHT, 1), 2)
        };
        assert!(lasts(|memory| memory.refuse(&guess(7, 1), 1)));
        assert!(!lasts(|memory| memory.refuse(&guess(RIGHT, 2), 1)));
        assert!(!lasts(|memory| memory.forget("LDAP_ann")));
        assert!(!lasts(|memory| {
            memory.confirm(
                "ann@a",
                &Guess { user: "ann@a".into(), ..guess(7, 2) },
                &Login::with("LDAP_ann", "hash"),
                1,
            );
        }));
    }

    #[test]
    fn guesses_in_an_outage_lock_nobody_out_and_do_not_find_the_fallback() {
        let memory = with_ann();
        for digest in 0..100 {
            for tried in [guess(digest, 1), guess(digest, 2), guess(0, 3)] {
                assert!(!memory.arrive("ann", &tried, 1));
                assert_eq!(memory.refusal(&tried, 1), None);
            }
        }
        assert_eq!([1, 2, 3].map(|address| memory.arrive("ann", &guess(RIGHT, address), 1)), [true, false, true]);
    }

    #[test]
    fn only_different_wrong_passwords_lock_out_and_a_refusal_expires() {
        let mut memory = with_ann();
        for digest in 0..10 {
            for tried in [guess(digest, 1), guess(digest, 2), guess(0, 3)] {
                memory.refuse(&tried, 0);
            }
        }
        assert_eq!(
            [1, 2, 3].map(|address| memory.refusal(&guess(RIGHT, address), 0)),
            [None, Some(Verdict::Wait(30)), None]
        );
        assert_eq!([0, WRONG_MS].map(|now_ms| memory.refusal(&guess(0, 3), now_ms)), [Some(Verdict::Wrong), None]);
    }
}
