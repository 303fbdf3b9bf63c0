//! Remembers what a directory has said about passwords.
//!
//! Unlike a stored hash, a directory can change its mind unnoticed, so its answers expire. The last confirmed password of
//! a name is kept for a day, as the *fallback* for an outage. It is kept as a keyed digest, and only in memory.
//!
//! Wrong guesses are limited as in `password`: a repeated one counts once, and a client that has had the right password is
//! never locked out. An outage counts as no wrong guess. But it must not let anybody guess at the fallback without a
//! limit, so a second count withholds only the fallback.

use std::collections::HashMap;

use super::Login;
use super::lockout::{Lockout, Source};
use super::password::Verdict;

const FALLBACK_MS: u64 = 24 * 3_600_000;
/// The directory is not asked again about a wrong password within this time.
const WRONG_MS: u64 = 3_000;
/// The limit for the confirmed names, and that for the guesses.
const MAX_REMEMBERED: usize = 20_000;

/// A name and a password from one source.
#[derive(Clone)]
pub(crate) struct Guess {
    pub(crate) name: String,
    /// The form of the name that all its spellings share.
    pub(crate) folded: String,
    /// The digest of the folded name and the password.
    pub(crate) digest: u64,
    pub(crate) source: Source,
}

/// A password that the directory has confirmed.
#[derive(Clone)]
pub(crate) struct Confirmed {
    pub(crate) login: Login,
    pub(crate) at_ms: u64,
    digest: u64,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Answer {
    None,
    Right,
    WrongAt(u64),
}

#[derive(Default)]
pub(crate) struct Confirmations {
    /// The confirmed passwords by the folded name and its spelling. Two spellings can be two users.
    confirmed: HashMap<String, HashMap<String, Confirmed>>,
    answers: HashMap<(u64, Source), Answer>,
    wrong: Lockout,
    /// Counts the passwords that are not the fallback, whether the directory has answered or not.
    unconfirmed: Lockout,
}

impl Confirmations {
    /// Notes that a guess has arrived, and returns whether it may use the fallback.
    pub(crate) fn arrive(&mut self, guess: &Guess, now_ms: u64) -> bool {
        let is_free = |count: &Lockout| count.wait_s(&guess.folded, guess.source, now_ms).is_none();
        let may_guess = is_free(&self.wrong) && is_free(&self.unconfirmed);
        if self.confirmed(guess, now_ms).is_some() {
            return may_guess || self.is_familiar(guess);
        }
        if may_guess && self.answer(guess).is_none() {
            self.note(guess, Answer::None);
            self.unconfirmed.count_failure(&guess.folded, guess.source, now_ms);
        }
        false
    }

    /// Whether this source has logged in with this password.
    pub(crate) fn is_familiar(&self, guess: &Guess) -> bool {
        self.answer(guess) == Some(Answer::Right)
    }

    pub(crate) fn confirmed(&self, guess: &Guess, now_ms: u64) -> Option<Confirmed> {
        let known = self.confirmed.get(&guess.folded)?.get(&guess.name)?;
        (known.digest == guess.digest && now_ms < known.at_ms + FALLBACK_MS).then(|| known.clone())
    }

    /// Returns a refusal for which the directory need not be asked.
    pub(crate) fn refusal(&self, guess: &Guess, now_ms: u64) -> Option<Verdict> {
        match self.answer(guess) {
            Some(Answer::Right) => None,
            Some(Answer::WrongAt(at_ms)) => (now_ms < at_ms + WRONG_MS).then_some(Verdict::Wrong),
            Some(Answer::None) | None => self.wrong.wait_s(&guess.folded, guess.source, now_ms).map(Verdict::Wait),
        }
    }

    /// Notes that the directory has confirmed this password at `at_ms`. Any other password of the name is outdated.
    pub(crate) fn confirm(&mut self, guess: &Guess, login: Login, at_ms: u64) -> Confirmed {
        /// People spell their names in few ways.
        const MAX_SPELLINGS: usize = 8;
        self.note(guess, Answer::Right);
        if self.confirmed.len() >= MAX_REMEMBERED {
            self.confirmed.retain(|_, spellings| spellings.values().any(|known| at_ms < known.at_ms + FALLBACK_MS));
        }
        let confirmed = Confirmed { login, at_ms, digest: guess.digest };
        let mut spellings = self.confirmed.remove(&guess.folded).unwrap_or_default();
        let has_room = spellings.len() < MAX_SPELLINGS;
        spellings.retain(|_, known| has_room && known.digest == guess.digest);
        spellings.insert(guess.name.clone(), confirmed.clone());
        if self.confirmed.len() < MAX_REMEMBERED {
            self.confirmed.insert(guess.folded.clone(), spellings);
        }
        confirmed
    }

    /// Notes that the directory has refused this password.
    pub(crate) fn refuse(&mut self, guess: &Guess, now_ms: u64) {
        if !matches!(self.answer(guess), Some(Answer::WrongAt(_))) {
            self.wrong.count_failure(&guess.folded, guess.source, now_ms);
        }
        self.note(guess, Answer::WrongAt(now_ms));
        if let Some(spellings) = self.confirmed.get_mut(&guess.folded) {
            spellings.retain(|_, known| known.digest != guess.digest);
        }
    }

    /// Removes the fallback of a folded name.
    pub(crate) fn forget(&mut self, folded: &str) {
        self.confirmed.remove(folded);
    }

    fn answer(&self, guess: &Guess) -> Option<Answer> {
        self.answers.get(&(guess.digest, guess.source)).copied()
    }

    fn note(&mut self, guess: &Guess, answer: Answer) {
        if self.answers.len() >= MAX_REMEMBERED {
            let right = self.answers.drain().filter(|(_, answer)| *answer == Answer::Right);
            self.answers = right.take(MAX_REMEMBERED / 2).collect();
        }
        self.answers.insert((guess.digest, guess.source), answer);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const RIGHT: u64 = 1_000;

    fn guess(digest: u64, address: u8) -> Guess {
        Guess {
            name: "ann".into(),
            folded: "ann".into(),
            digest,
            source: Source::new([10, 0, 0, address].into(), false),
        }
    }

    fn with_ann() -> Confirmations {
        let mut memory = Confirmations::default();
        memory.confirm(&guess(RIGHT, 1), Login::with("LDAP_ann", "hash"), 0);
        memory
    }

    #[test]
    fn the_fallback_ends_after_a_day_or_when_the_directory_contradicts_it() {
        assert!(with_ann().arrive(&guess(RIGHT, 2), FALLBACK_MS - 1));
        assert!(!with_ann().arrive(&guess(RIGHT, 1), FALLBACK_MS));
        let lasts = |event: fn(&mut Confirmations)| {
            let mut memory = with_ann();
            event(&mut memory);
            memory.arrive(&guess(RIGHT, 1), 2)
        };
        assert!(lasts(|memory| memory.refuse(&guess(7, 1), 1)));
        assert!(!lasts(|memory| memory.refuse(&guess(RIGHT, 2), 1)));
        assert!(!lasts(|memory| memory.forget("ann")));
        assert!(!lasts(|memory| {
            memory.confirm(&Guess { name: "Ann".into(), ..guess(7, 2) }, Login::with("LDAP_ann", "hash"), 1);
        }));
    }

    #[test]
    fn guesses_in_an_outage_lock_nobody_out_and_do_not_find_the_fallback() {
        let mut memory = with_ann();
        for digest in 0..100 {
            for tried in [guess(digest, 1), guess(digest, 2), guess(0, 3)] {
                assert!(!memory.arrive(&tried, 1));
                assert_eq!(memory.refusal(&tried, 1), None);
            }
        }
        assert_eq!([1, 2, 3].map(|address| memory.arrive(&guess(RIGHT, address), 1)), [true, false, true]);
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
