//! Checks passwords against their bcrypt hashes, which are stored in the same format as in Nacos.
//!
//! Comparing a password with a bcrypt hash takes about 50 ms of processor time, and some clients send their password
//! with every request. So earlier results are remembered. A password is only compared if `lockout` has no
//! verdict on it, and if its user has not logged in with it from anywhere else. Equal comparisons run only once.

use std::sync::Arc;

use bcrypt::{HashParts, Version};
use hmac::{Hmac, KeyInit, Mac};
use sha2::Sha256;
use tokio::sync::OnceCell;

use super::checks::SharedChecks;
use super::digests::DigestSet;
use super::lockout::{Guess, Lockout, Source};
use crate::error::{Error, Result};
use crate::model::account::{DEFAULT_PASSWORD, PasswordHash};

/// bcrypt only reads this many bytes of a password.
const MAX_BYTES: usize = 72;
/// The cost of new bcrypt hashes: 2^10 rounds, as in Nacos.
const COST: u32 = 10;
/// Comparing a password with a hash of this cost takes about 3 s.
const MAX_KEPT_COST: u32 = 16;
/// The bcrypt hash of a password that nobody knows. When somebody tries to log in as an unknown user, the password is
/// compared with this hash. So the answer takes the same time as for an existing user, and doesn't reveal which users
/// exist.
const UNKNOWN_USER_HASH: &str = "$2a$10$i83W.Uum4GLRGiObLkWvwO.1q/PxfKHcRp8d0rwQ00FnOYpWLrXJS";

/// The result of a password check.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Verdict {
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
pub(crate) struct Attempt {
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
    /// Whether an application on the caller's machine needs a login.
    pub is_needed: bool,
}

/// Checks passwords and remembers the results, so that a repeated password needs no slow comparison. A result is
/// remembered as a digest, a hash of the user name and the password.
pub(crate) struct Passwords {
    lockout: Lockout,
    /// Remembers successful logins. Each is stored as a hash of the user name and the password. When the same user name
    /// and password arrive again from any network, the slow comparison with the bcrypt hash is not necessary.
    right: DigestSet,
    /// Computes the digests. Its secret key is random and never leaves this process, so nobody can find out a password
    /// from a stolen digest.
    digest: Hmac<Sha256>,
    shared: SharedChecks,
}

impl Passwords {
    /// Creates a password checker without any remembered results. Fails if the system can't provide random numbers.
    pub(crate) fn new() -> Result<Self> {
        let key = random::<32>()?;
        let digest = Hmac::new_from_slice(&key).map_err(|_| Error::Setup("no HMAC".into()))?;
        Ok(Self { lockout: Lockout::default(), right: DigestSet::default(), digest, shared: SharedChecks::default() })
    }

    /// Decides about `attempt` without computing a bcrypt hash, if possible. This works if the result for the same
    /// password is remembered, or if there were too many wrong passwords. Otherwise returns `None`.
    pub(crate) fn recall(&self, attempt: &Attempt, now_ms: u64) -> Option<Verdict> {
        let guess = self.guess(attempt);
        match self.lockout.verdict(&guess, now_ms) {
            Some(Verdict::Wait(_)) if attempt.is_logged_in => {}
            Some(verdict) => return Some(verdict),
            None => {}
        }
        self.right.contains(guess.digest).then(|| self.remember(attempt, true, now_ms))
    }

    /// Decides whether the password of `attempt` is right. If no earlier result is remembered, the password is compared
    /// with its bcrypt hash, which takes about 50 ms of processor time.
    pub(crate) fn check(&self, attempt: &Attempt, now_ms: u64) -> Verdict {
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
        self.shared.result_of(self.guess(attempt).digest, attempt.is_logged_in)
    }

    /// Decides about `attempt` with the result of an equal one.
    pub(crate) fn adopt(&self, attempt: &Attempt, is_right: bool, now_ms: u64) -> Verdict {
        // The source may have used up its guesses while this attempt waited.
        self.recall(attempt, now_ms).unwrap_or_else(|| self.remember(attempt, is_right, now_ms))
    }

    fn remember(&self, attempt: &Attempt, is_right: bool, now_ms: u64) -> Verdict {
        let guess = self.guess(attempt);
        self.lockout.note(&guess, is_right, now_ms);
        if !is_right {
            return Verdict::Wrong;
        }
        self.right.insert(guess.digest);
        Verdict::Right
    }

    /// The digest also depends on the stored bcrypt hash. So when the user gets a new password, the old results are no
    /// longer found.
    fn guess(&self, attempt: &Attempt) -> Guess {
        let stored_hash = attempt.stored_hash.as_deref().unwrap_or(UNKNOWN_USER_HASH);
        let digest = self.digest_of(&[stored_hash, &attempt.user, &attempt.password]);
        Guess { user: attempt.user.clone(), digest, source: attempt.source }
    }

    /// Returns the digest under which a password is remembered.
    pub(crate) fn digest_of(&self, parts: &[&str]) -> u64 {
        let mut digest = self.digest.clone();
        for part in parts {
            digest.update(&(part.len() as u64).to_le_bytes());
            digest.update(part.as_bytes());
        }
        let digest: [u8; 32] = digest.finalize().into_bytes().into();
        digest.first_chunk().map_or(0, |first| u64::from_le_bytes(*first))
    }
}

/// Whether `password` may fit the hash of Nacos' default password. bcrypt repeats a password with a zero byte in between,
/// so such repetitions fit too.
pub(crate) fn is_default(password: &str) -> bool {
    password.split('\0').next() == Some(DEFAULT_PASSWORD)
}

/// Compares `password` with a bcrypt hash. This takes about 50 ms of processor time.
pub(crate) fn fits(password: &str, hash: &str) -> bool {
    let verified = bcrypt::verify(password, hash);
    #[cfg(test)]
    tests::count_rounds(hash, verified.is_ok());
    verified.unwrap_or(false)
}

/// Whether setting `password` leaves the `stored` hash as it is, and with it the user's tokens. An imported hash can take
/// days to compare, and such a one must stay replaceable.
pub(crate) fn keeps(password: &str, stored: &str) -> bool {
    stored.parse::<HashParts>().is_ok_and(|parts| parts.get_cost() <= MAX_KEPT_COST) && fits(password, stored)
}

/// Refuses a new password that is longer than bcrypt can read, because its beginning alone would open the account.
pub(crate) fn check_length(password: &str) -> Result<()> {
    if password.len() <= MAX_BYTES {
        return Ok(());
    }
    Err(Error::Input(format!("a new password may have at most {MAX_BYTES} bytes, because only those count")))
}

/// Returns the bcrypt hash of a new `password`. This takes about 50 ms of processor time.
pub(crate) fn hash(password: &str) -> Result<PasswordHash> {
    salted(password, random()?)
}

/// Returns the hash for the first admin of a node with this secret token key. It is the same at every first start, so the
/// admin's tokens survive a container that is replaced without a volume.
///
/// A token has a digest of the hash. The salt is as secret as the key, so the token doesn't help to guess the password.
pub(crate) fn hash_of_first_admin(password: &str, token_key: &[u8]) -> Result<PasswordHash> {
    let no_hmac = || Error::Setup("no HMAC".into());
    let mac = Hmac::<Sha256>::new_from_slice(token_key).map_err(|_| no_hmac())?;
    // The text has no dot, so its signature is not that of any token.
    let signature: [u8; 32] = mac.chain_update("the salt of the first admin").finalize().into_bytes().into();
    salted(password, *signature.first_chunk().ok_or_else(no_hmac)?)
}

fn salted(password: &str, salt: [u8; 16]) -> Result<PasswordHash> {
    check_length(password)?;
    let parts = bcrypt::hash_with_salt(password, COST, salt);
    let parts = parts.map_err(|_| Error::Refused("the password could not be hashed".into()))?;
    Ok(PasswordHash(parts.format_for_version(Version::TwoA)))
}

/// Returns `N` random bytes that nobody can guess. Fails if the system can't provide them.
pub(crate) fn random<const N: usize>() -> Result<[u8; N]> {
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
        Attempt {
            user,
            password,
            stored_hash: stored_hash.map(Into::into),
            source,
            is_logged_in: false,
            is_needed: true,
        }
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
    fn only_the_same_password_keeps_a_hash_and_a_costly_one_is_not_compared() {
        let of_another_bcrypt = "$2y$04$abcdefghijklmnopqrstuuyvPXIbu7xe6/CED2DzX8z6Si09MlzlW";
        assert!(keeps("pw", of_another_bcrypt) && !keeps("pW", of_another_bcrypt));
        assert!(!keeps("pw", &of_another_bcrypt.replace("$04$", "$31$")));
        assert!(!keeps("", "") && !keeps("pw", "!outside s u\tmember"));
    }

    /// Tokens of one release must fit the first admin of the next, so the hash must never change.
    #[test]
    fn the_hash_of_the_first_admin_depends_on_the_key() {
        let PasswordHash(hash) = hash_of_first_admin("pw", &[1; 32]).unwrap();
        assert_eq!(hash, "$2a$10$8b.MitjUmE4gZaOUW1G5iexlTRRTXttdGnAA.oCfX6jeDwSWoK3yu");
        assert_ne!(hash_of_first_admin("pw", &[2; 32]).unwrap().0[..29], hash[..29]);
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
