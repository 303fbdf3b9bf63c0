//! Checks passwords against their bcrypt hashes, which are stored in the same format as in Nacos.
//!
//! Comparing a password with a bcrypt hash takes about 50 ms of processor time, and some clients send their password
//! with every request. So earlier results are remembered. These rules are tried in order, and the first one that
//! applies decides. The *source* is the network that a request comes from:
//!
//! 1. The user logged in with this password from this source before: accept it.
//! 2. The same password was wrong from this source before: reject it.
//! 3. The source has made too many wrong guesses for this user: make it wait.
//! 4. The user logged in with this password from any other source before: accept it.
//! 5. Otherwise compare the password with the hash, or wait for an equal comparison. A wrong password counts as a guess.
//!
//! Rule 1 comes before rule 3, so an attacker can't lock out a user who has logged in from the same network. But the
//! attacker can go on guessing this user's password without waiting, because the right one is always accepted. So users
//! need strong passwords.
//!
//! A client may repeat an outdated password for ever. Because of rule 2 this counts as one guess only, so the client
//! doesn't lock out others in its network.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};

use bcrypt::Version;
use hmac::{Hmac, KeyInit, Mac};
use sha2::Sha256;
use tokio::sync::OnceCell;

use super::checks::SharedChecks;
use super::lockout::{Lockout, Source};
use crate::error::{Error, Result};
use crate::model::account::{DEFAULT_PASSWORD, PasswordHash};

/// The cost of new bcrypt hashes: 2^10 rounds, as in Nacos.
const COST: u32 = 10;
/// The bcrypt hash of a password that nobody knows. When somebody tries to log in as an unknown user, the password is
/// compared with this hash. So the answer takes the same time as for an existing user, and doesn't reveal which users
/// exist.
const UNKNOWN_USER_HASH: &str = "$2a$10$i83W.Uum4GLRGiObLkWvwO.1q/PxfKHcRp8d0rwQ00FnOYpWLrXJS";
/// The number of digests that a [`DigestSet`] can hold. Each digest stands for one checked password and takes 8 bytes,
/// so a set takes 256 KiB.
const SET_SLOTS: usize = 1 << 15;

/// The result of a password check.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Verdict {
    /// The password is right for this user.
    Right,
    /// The password is wrong, or the user doesn't exist. The caller of the API must not be able to tell these two cases
    /// apart.
    Wrong,
    /// There were too many wrong passwords before, so this one was not checked. The client may try again after this
    /// many seconds.
    Wait(u64),
}

/// A login attempt: a user name and a password, together with what is needed to check them.
#[derive(Clone)]
pub struct Attempt {
    /// The user name in the request.
    pub user: String,
    /// The password in the request.
    pub password: String,
    /// The bcrypt hash that is stored for the user, or `None` if there is no such user.
    pub stored_hash: Option<String>,
    /// The network that the request comes from. Wrong passwords are counted separately for each network.
    pub source: Source,
    /// Whether the request also contains a valid token of the same user. Such a request is never refused because of
    /// earlier wrong passwords: somebody with a token has no need to guess a password.
    pub is_logged_in: bool,
}

/// Checks passwords and remembers the results, so that a repeated password needs no slow comparison. A result is
/// remembered as a digest, a hash of the user name and the password.
pub struct Passwords {
    lockout: Lockout,
    /// Remembers successful logins. Each is stored as a hash of the user name and the password. When the same user name
    /// and password arrive again from any network, the slow comparison with the bcrypt hash is not necessary.
    right: DigestSet,
    /// Remembers successful logins together with the network of the client. The same login from the same network is
    /// accepted even after too many wrong passwords.
    right_from_source: DigestSet,
    /// Remembers logins with a wrong password together with the network of the client. The same login from the same
    /// network is refused without the slow comparison with the bcrypt hash.
    wrong_from_source: DigestSet,
    /// Computes the digests. Its secret key is random and never leaves this process, so nobody can find out a password
    /// from a stolen digest.
    digest: Hmac<Sha256>,
    shared: SharedChecks,
}

impl Passwords {
    /// Creates a password checker without any remembered results. Fails if the system can't provide random numbers.
    pub fn new() -> Result<Self> {
        let key = random::<32>()?;
        let digest = Hmac::new_from_slice(&key).map_err(|_| Error::Setup("no HMAC".into()))?;
        Ok(Self {
            lockout: Lockout::default(),
            right: DigestSet::new(),
            right_from_source: DigestSet::new(),
            wrong_from_source: DigestSet::new(),
            digest,
            shared: SharedChecks::default(),
        })
    }

    /// Decides about `attempt` without computing a bcrypt hash, if possible. This works if the result for the same
    /// password is remembered, or if there were too many wrong passwords (rules 1 to 4 of the [module](self)).
    /// Otherwise returns `None`.
    pub fn recall(&self, attempt: &Attempt, now_ms: u64) -> Option<Verdict> {
        let from_source = self.digest_of(attempt, Some(attempt.source));
        if self.right_from_source.contains(from_source) {
            return Some(Verdict::Right);
        }
        if self.wrong_from_source.contains(from_source) {
            return Some(Verdict::Wrong);
        }
        if !attempt.is_logged_in
            && let Some(wait_s) = self.lockout.wait_s(&attempt.user, attempt.source, now_ms)
        {
            return Some(Verdict::Wait(wait_s));
        }
        if self.right.contains(self.digest_of(attempt, None)) {
            self.right_from_source.insert(from_source);
            return Some(Verdict::Right);
        }
        None
    }

    /// Decides whether the password of `attempt` is right. If no earlier result is remembered, the password is compared
    /// with its bcrypt hash, which takes about 50 ms of processor time.
    pub fn check(&self, attempt: &Attempt, now_ms: u64) -> Verdict {
        // While this attempt waited for a thread, the same password may have been checked for another request. So look
        // for a remembered result again.
        if let Some(verdict) = self.recall(attempt, now_ms) {
            return verdict;
        }
        let fits = fits(&attempt.password, attempt.stored_hash.as_deref().unwrap_or(UNKNOWN_USER_HASH));
        self.remember(attempt, fits && attempt.stored_hash.is_some(), now_ms)
    }

    /// Returns the place where the attempts that are equal to this one share whether their password is right.
    pub(crate) fn shared_result(&self, attempt: &Attempt) -> Arc<OnceCell<bool>> {
        self.shared.result_of(self.digest_of(attempt, None), attempt.is_logged_in)
    }

    /// Decides about `attempt` with the result of an equal one.
    pub(crate) fn adopt(&self, attempt: &Attempt, is_right: bool, now_ms: u64) -> Verdict {
        // The source may have used up its guesses while this attempt waited.
        self.recall(attempt, now_ms).unwrap_or_else(|| self.remember(attempt, is_right, now_ms))
    }

    fn remember(&self, attempt: &Attempt, is_right: bool, now_ms: u64) -> Verdict {
        let from_source = self.digest_of(attempt, Some(attempt.source));
        if is_right {
            self.right.insert(self.digest_of(attempt, None));
            self.right_from_source.insert(from_source);
            return Verdict::Right;
        }
        self.wrong_from_source.insert(from_source);
        self.lockout.count_failure(&attempt.user, attempt.source, now_ms);
        Verdict::Wrong
    }

    /// Returns the digest under which the result of a login is remembered. The digest also depends on the bcrypt hash
    /// that is stored for the user. When the user gets a new password, the bcrypt hash changes, so the old results are
    /// no longer found.
    pub(crate) fn digest_of(&self, attempt: &Attempt, source: Option<Source>) -> u64 {
        let stored_hash = attempt.stored_hash.as_deref().unwrap_or(UNKNOWN_USER_HASH);
        let source = source.map(|source| format!("{source:?}")).unwrap_or_default();
        let mut digest = self.digest.clone();
        for part in [stored_hash, &attempt.user, &attempt.password, &source] {
            digest.update(&(part.len() as u64).to_le_bytes());
            digest.update(part.as_bytes());
        }
        let digest: [u8; 32] = digest.finalize().into_bytes().into();
        digest.first_chunk().map_or(0, |first| u64::from_le_bytes(*first))
    }
}

/// Remembers checked passwords as digests, in a table of fixed size. Each digest has one possible slot, and overwrites
/// an older digest in the same slot. So the table can't grow, however many passwords clients send. A password whose
/// digest was overwritten is compared with its bcrypt hash again.
///
/// The table is only created for the first digest, because most nodes have no logins.
struct DigestSet(OnceLock<Box<[AtomicU64]>>);

impl DigestSet {
    fn new() -> Self {
        Self(OnceLock::new())
    }

    fn slot(&self, digest: u64) -> Option<&AtomicU64> {
        self.0.get()?.get(digest as usize % SET_SLOTS)
    }

    fn contains(&self, digest: u64) -> bool {
        // An empty slot holds 0.
        digest != 0 && self.slot(digest).is_some_and(|slot| slot.load(Ordering::Relaxed) == digest)
    }

    fn insert(&self, digest: u64) {
        self.0.get_or_init(|| (0..SET_SLOTS).map(|_| AtomicU64::new(0)).collect());
        if let Some(slot) = self.slot(digest) {
            slot.store(digest, Ordering::Relaxed);
        }
    }
}

/// Whether `password` may fit the hash of Nacos' default password. bcrypt repeats a password with a zero byte in between,
/// so such repetitions fit too.
pub(crate) fn is_default(password: &str) -> bool {
    password.split('\0').next() == Some(DEFAULT_PASSWORD)
}

/// Compares `password` with a bcrypt hash. This takes about 50 ms of processor time.
pub fn fits(password: &str, hash: &str) -> bool {
    let verified = bcrypt::verify(password, hash);
    #[cfg(test)]
    tests::count_rounds(hash, verified.is_ok());
    verified.unwrap_or(false)
}

/// Returns the bcrypt hash of `password`. Only the first 72 bytes of a password count. This takes about 50 ms of
/// processor time.
pub fn hash(password: &str) -> Result<PasswordHash> {
    let parts = bcrypt::hash_with_result(password, COST);
    let parts = parts.map_err(|_| Error::Refused("the password could not be hashed".into()))?;
    Ok(PasswordHash(parts.format_for_version(Version::TwoA)))
}

/// Returns `N` random bytes that nobody can guess. Fails if the system can't provide them.
pub fn random<const N: usize>() -> Result<[u8; N]> {
    let mut bytes = [0; N];
    getrandom::fill(&mut bytes).map_err(|e| Error::Setup(format!("no random numbers: {e}")))?;
    Ok(bytes)
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;
    use std::net::IpAddr;

    use super::*;

    thread_local! {
        static ROUNDS: Cell<u64> = const { Cell::new(0) };
    }

    /// Adds the bcrypt rounds of one comparison to the count. An unreadable hash is never compared, so it adds no
    /// rounds.
    pub(crate) fn count_rounds(hash: &str, readable: bool) {
        let cost = hash.split('$').nth(2).and_then(|cost| cost.parse().ok()).filter(|_| readable);
        ROUNDS.set(ROUNDS.get() + cost.map_or(0, |cost: u32| 1 << cost));
    }

    fn attempt(password: &str, stored_hash: Option<&str>) -> Attempt {
        from(1, password, stored_hash)
    }

    fn from(address: u8, password: &str, stored_hash: Option<&str>) -> Attempt {
        let source = Source::new(IpAddr::from([10, 0, 0, address]), false);
        let (user, password) = ("u".into(), password.into());
        Attempt { user, password, stored_hash: stored_hash.map(Into::into), source, is_logged_in: false }
    }

    #[test]
    fn hashes_have_the_form_of_the_reference_and_only_72_bytes_count() {
        let PasswordHash(hash) = super::hash(&"x".repeat(72)).unwrap();
        assert!(hash.starts_with("$2a$10$") && hash.len() == 60, "{hash}");
        assert!(fits(&"x".repeat(80), &hash) && !fits(&"x".repeat(71), &hash));
        assert!(fits("\u{e9}", &super::hash("\u{e9}").unwrap().0));
        assert!(!fits("x", "not a hash") && !fits("x", "$2a$99$"));
        assert_eq!(format!("{:?}", PasswordHash(hash)), "PasswordHash(..)");
    }

    #[test]
    fn hashes_of_other_bcrypts_are_read() {
        // This is the hash of the password `pw`, computed by the C library libxcrypt.
        let rest = "04$abcdefghijklmnopqrstuuyvPXIbu7xe6/CED2DzX8z6Si09MlzlW";
        for prefix in ["$2a$", "$2b$", "$2y$"] {
            let hash = [prefix, rest].concat();
            assert!(fits("pw", &hash) && !fits("pW", &hash), "{hash}");
        }
    }

    #[test]
    fn a_right_password_is_remembered_until_it_changes() {
        let passwords = Passwords::new().unwrap();
        let (old, new) = (super::hash("old").unwrap().0, super::hash("new").unwrap().0);
        let right = attempt("old", Some(&old));
        assert_eq!(passwords.recall(&right, 0), None);
        assert_eq!(passwords.check(&right, 0), Verdict::Right);
        assert_eq!(passwords.recall(&right, 0), Some(Verdict::Right));
        assert_eq!(passwords.recall(&from(2, "old", Some(&old)), 0), Some(Verdict::Right), "from another address");
        assert_eq!(passwords.recall(&attempt("new", Some(&old)), 0), None);
        assert_eq!(passwords.recall(&attempt("old", Some(&new)), 0), None);
        assert_eq!(passwords.recall(&attempt("old", None), 0), None);
        assert_eq!(passwords.check(&attempt("old", Some(&new)), 0), Verdict::Wrong);
        assert_eq!(passwords.recall(&attempt("old", Some(&new)), 0), Some(Verdict::Wrong), "without any work");
    }

    #[test]
    fn unknown_users_cost_the_same_work_and_are_locked_out_alike() {
        let stored = super::hash("pw").unwrap().0;
        // The test counts bcrypt rounds instead of measuring time, because times vary too much on a busy machine.
        let rounds = |stored: Option<&str>| {
            ROUNDS.set(0);
            assert_eq!(Passwords::new().unwrap().check(&attempt("x", stored), 0), Verdict::Wrong);
            ROUNDS.get()
        };
        assert_eq!((rounds(Some(&stored)), rounds(None)), (1 << COST, 1 << COST));
        assert_eq!(rounds(Some("not a hash")), 0);
        for stored in [Some(&*stored), None] {
            let passwords = Passwords::new().unwrap();
            for guess in 0..10 {
                assert_eq!(passwords.check(&attempt(&format!("x{guess}"), stored), 0), Verdict::Wrong);
            }
            assert_eq!(passwords.check(&attempt("pw", stored), 0), Verdict::Wait(30));
            let expected = if stored.is_some() { Verdict::Right } else { Verdict::Wrong };
            assert_eq!(passwords.check(&Attempt { is_logged_in: true, ..attempt("pw", stored) }, 0), expected);
            assert_eq!(passwords.check(&attempt("pw", stored), 30_000), expected);
        }
    }
}
