//! Knows who a caller is and what they may do: tokens, passwords and rights (`spec/auth.md`).
//!
//! This module decides nothing by itself; `api::admit` asks it for every request. Users, roles and permissions are read
//! from the registry each time, so a change takes effect at once. A token names the password with which its user logged
//! in, so it ends with that password.
//!
//! Nacos can be told to trust every request whose `User-Agent` is `Nacos-Server`. nacre never does, because anybody can
//! send this header.

pub(crate) mod access;
mod checks;
pub(crate) mod confirmed;
mod digests;
pub(crate) mod filler;
pub(crate) mod keyring;
pub(crate) mod lockout;
pub(crate) mod logouts;
pub(crate) mod password;
pub(crate) mod patterns;
mod signature;
pub(crate) mod token;
mod trace;

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU8, Ordering};

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use hyper::header::{HeaderMap, HeaderName};
use parking_lot::RwLock;
use sha2::{Digest, Sha256};
use subtle::ConstantTimeEq;

use crate::error::{Error, Result};
use crate::model::account::outsider::credential;
use crate::net::work_queue::WorkQueue;
use crate::os::clock::wall_now;
use crate::registry::Settings;
use filler::Fillers;
use keyring::{Keyring, Loan};
use logouts::Logouts;
use password::{Attempt, Passwords};
use token::{Claims, TokenError, Tokens};
use trace::Trace;

/// How many password checks may wait for a free thread. Each client address has at most one check in the queue, and
/// equal checks count once. A check takes about 50 ms, so the last one waits for about 3 s.
const MAX_WAITING_LOGINS: usize = 64;

/// When this many tokens are remembered as verified, all of them are forgotten.
const MAX_VERIFIED: usize = 10_000;
/// Longer tokens are verified each time, so that the remembered ones take little memory.
const MAX_VERIFIED_BYTES: usize = 512;

/// A part of the node for which logins can be required. Each value is one bit of a set. Such sets are stored and sent
/// to peers, so the values must not change.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Area {
    /// What applications use. If it needs logins, so do the other areas.
    Clients = 1,
    /// The rest of the API.
    Admin = 2,
    /// The web pages, and the requests that they send.
    Console = 4,
}

pub(crate) const ALL_AREAS: u8 = Area::Clients as u8 | Area::Admin as u8 | Area::Console as u8;

/// A user who has proven their identity. The proof lasts as long as the user has the same password.
#[derive(Clone, PartialEq, Eq)]
pub(crate) struct Login {
    pub(crate) user: Arc<str>,
    /// The stored hash at the time of the proof. Its salt also tells a later user of the same name apart. It is `None`
    /// if the user doesn't exist.
    password_hash: Option<Arc<str>>,
    /// When the proof ends even on an open connection, in seconds since 1970. This is for the session of an outsider,
    /// because a provider doesn't tell who has left.
    ends_s: Option<u64>,
}

impl Login {
    /// Returns the login of `user` with the password that the user has now.
    pub(crate) fn of(settings: &Settings, user: &str) -> Self {
        let password_hash = settings.user(user).map(|user| credential(&user.password_hash).into());
        Self { user: user.into(), password_hash, ends_s: None }
    }

    /// Returns the login of `user` with this stored hash.
    pub(crate) fn with(user: &str, stored: &str) -> Self {
        Self { user: user.into(), password_hash: Some(credential(stored).into()), ends_s: None }
    }

    /// Returns a login that names no password. Its digest is empty, so its token is never accepted.
    pub(crate) fn unproven(user: &str) -> Self {
        Self { user: user.into(), password_hash: None, ends_s: None }
    }

    /// Whether the user still has the same password.
    pub(crate) fn is_current(&self, settings: &Settings) -> bool {
        let stored = settings.user(&self.user);
        self.password_hash.as_deref() == stored.as_ref().map(|user| credential(&user.password_hash))
            && self.ends_s.is_none_or(|ends_s| now_s() < ends_s)
    }

    /// Returns the text by which a token names this login's password.
    pub(crate) fn digest(&self) -> String {
        self.password_hash.as_deref().map(digest).unwrap_or_default()
    }
}

impl std::fmt::Debug for Login {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Login").field("user", &self.user).finish_non_exhaustive()
    }
}

/// The settings for logins and for requests between members. They can change while the node runs.
pub(crate) struct Options {
    /// Whether clients have to log in.
    pub enabled: bool,
    /// The secret key that signs tokens, at least 32 bytes.
    pub token_key: Vec<u8>,
    /// The lifetime of a token in seconds.
    pub token_ttl_s: u64,
    /// The header name and the secret value by which the members of a cluster recognize each other. `None` if they are
    /// not configured.
    pub identity: Option<(String, String)>,
    /// Some routes are only for members of the cluster, for example to replicate data. This setting says whether the
    /// node checks that requests to these routes really come from a member.
    pub check_peers: bool,
}

/// Decides which users and nodes may send which requests to this node.
pub(crate) struct Auth {
    /// The set of the [areas](Area) that need logins. Every request reads it, so it is not behind the lock.
    guarded: AtomicU8,
    policy: RwLock<Arc<Policy>>,
    pub(crate) passwords: Passwords,
    pub(crate) logouts: Logouts,
    fillers: Fillers,
    pub(crate) trace: Trace,
    /// Whether the default password of Nacos is refused for the first administrator.
    pub(crate) bars_default_password: AtomicBool,
    /// Checks the passwords of clients that are not logged in. One thread is enough, because the node remembers a right
    /// password and doesn't check it again. The single thread also limits attackers to about 20 guesses a second in
    /// total, from however many addresses they come.
    logins: WorkQueue,
    /// Checks the passwords of users who also send a valid token. These checks have a queue of their own, so a flood of
    /// wrong logins can't delay them.
    renewed_logins: WorkQueue,
}

/// The current [`Options`], prepared for checking requests. For example, the secret that the members of the cluster
/// share is replaced by its digest.
pub(crate) struct Policy {
    pub(crate) identity: Option<ServerIdentity>,
    pub(crate) check_peers: bool,
    pub(crate) tokens: Tokens,
    pub(crate) keyring: Arc<Keyring>,
    /// Tokens that have been verified with this key, each with its expiry time in seconds since 1970. Verifying a token
    /// costs more than all the rest of a beat.
    verified: RwLock<HashMap<Box<str>, Verified>>,
}

type Verified = (u64, Arc<Login>);

impl Policy {
    /// The keyring `before` stays unless the key has changed.
    fn new(options: Options, before: Option<Arc<Keyring>>) -> Result<Self> {
        let identity = options.identity.map(|(header, value)| {
            let header = HeaderName::try_from(&header);
            let header = header.map_err(|_| Error::Setup("the server identity is no header name".into()))?;
            Ok::<_, Error>(ServerIdentity { header, digest: Sha256::digest(value.as_bytes()).into() })
        });
        let tokens = Tokens::new(&options.token_key, options.token_ttl_s);
        let kept = before.filter(|keyring| keyring.signing == options.token_key);
        Ok(Self {
            identity: identity.transpose()?,
            check_peers: options.check_peers,
            tokens,
            keyring: kept.unwrap_or_else(|| Arc::new(Keyring::new(options.token_key))),
            verified: RwLock::default(),
        })
    }

    /// Accepts the tokens of the key that `lender` lends, instead of those of its earlier one.
    pub(crate) fn borrow_key(&self, lender: &str, loan: Option<Loan>) {
        if self.keyring.set(lender, loan, now_s()) {
            self.verified.write().clear();
        }
    }
}

/// The secret header by which the members of a cluster recognize each other (`spec/auth.md` 5).
pub(crate) struct ServerIdentity {
    header: HeaderName,
    /// Members send a secret value in the header `header`. This is the SHA-256 digest of that value.
    digest: [u8; 32],
}

impl ServerIdentity {
    /// Whether the headers contain the secret. This compares digests and not the texts themselves, so that the time of
    /// the comparison doesn't reveal how much of a guess is right.
    pub(crate) fn is_in(&self, headers: &HeaderMap) -> bool {
        let sent = headers.get(&self.header).map(|value| Sha256::digest(value.as_bytes()));
        sent.is_some_and(|digest| bool::from(digest.as_slice().ct_eq(&self.digest)))
    }
}

impl Auth {
    /// Creates the part of this node that checks logins and rights. Fails if the name of the server identity is no
    /// valid header name, or if the system can't provide random numbers. `areas` need logins even if the options switch
    /// them off.
    pub(crate) fn new(options: Options, areas: &[Area]) -> Result<Self> {
        let queue = || WorkQueue::new(1, MAX_WAITING_LOGINS, "too many logins at once, try again later");
        Ok(Self {
            guarded: AtomicU8::new(guarded(&options, areas)),
            policy: RwLock::new(Arc::new(Policy::new(options, None)?)),
            passwords: Passwords::new()?,
            logouts: Logouts::default(),
            fillers: Fillers::default(),
            trace: Trace::default(),
            bars_default_password: AtomicBool::new(false),
            logins: queue(),
            renewed_logins: queue(),
        })
    }

    /// Replaces the options for all requests that arrive from now on. Tokens that were already issued stay valid if the
    /// secret key stays the same. If this function fails, the old options stay in force. `areas` need logins even if
    /// the options switch them off.
    pub(crate) fn replace(&self, options: Options, areas: &[Area]) -> Result<()> {
        let guarded = guarded(&options, areas);
        let policy = Policy::new(options, Some(self.policy().keyring.clone()))?;
        *self.policy.write() = Arc::new(policy);
        self.guarded.store(guarded, Ordering::Release);
        Ok(())
    }

    /// Whether clients have to log in.
    pub(crate) fn is_enabled(&self) -> bool {
        self.guards(Area::Clients)
    }

    /// Whether `area` needs logins.
    pub(crate) fn guards(&self, area: Area) -> bool {
        self.guarded() & area as u8 != 0
    }

    /// Whether any area needs logins.
    pub(crate) fn has_logins(&self) -> bool {
        self.guarded() != 0
    }

    /// Returns the set of the [areas](Area) that need logins.
    pub(crate) fn guarded(&self) -> u8 {
        self.guarded.load(Ordering::Acquire)
    }

    pub(crate) fn policy(&self) -> Arc<Policy> {
        self.policy.read().clone()
    }

    /// Returns the queue in which the password of `attempt` is compared with its hash.
    pub(crate) fn queue_for(&self, attempt: &Attempt) -> &WorkQueue {
        if attempt.is_logged_in { &self.renewed_logins } else { &self.logins }
    }

    /// Returns the login that `token` proves.
    pub(crate) fn login_of(&self, settings: &Settings, token: &str) -> Result<Arc<Login>, TokenError> {
        let policy = self.policy();
        let known = policy.verified.read().get(token).cloned();
        if let Some((_, login)) = known.filter(|(expires_s, login)| now_s() < *expires_s && login.is_current(settings))
        {
            return Ok(login);
        }
        let (claims, login) = self.read_token(settings, token)?;
        let (login, mut verified) = (Arc::new(login), policy.verified.write());
        if verified.len() >= MAX_VERIFIED {
            verified.clear();
        }
        // A session can end at any time, and sends few requests.
        if token.len() <= MAX_VERIFIED_BYTES && claims.session.is_none() {
            verified.insert(token.into(), (claims.expires_s, login.clone()));
        }
        Ok(login)
    }

    /// Verifies `token`. Tokens of Nacos and of earlier releases name no password, so they count until they expire.
    pub(crate) fn read_token(&self, settings: &Settings, token: &str) -> Result<(Claims, Login), TokenError> {
        self.read_token_at(settings, token, now_s())
    }

    /// Whether `token` was issued before the Unix time `time_s`, or with a key that this node doesn't know.
    pub(crate) fn is_token_from_before(&self, token: &str, time_s: u64) -> bool {
        let policy = self.policy();
        match policy.tokens.read(token, 0).or_else(|_| policy.keyring.read(token, 0)) {
            Ok((claims, _)) => claims.expires_s.saturating_sub(policy.tokens.ttl_s()) < time_s,
            // After a failed login, a library may send a word such as `null`.
            Err(_) => token.split('.').count() == 3,
        }
    }

    /// Like [`read_token`](Self::read_token), but accepts a token that had not expired at `at_s`.
    pub(crate) fn read_token_at(
        &self,
        settings: &Settings,
        token: &str,
        at_s: u64,
    ) -> Result<(Claims, Login), TokenError> {
        let policy = self.policy();
        let (claims, password) = match policy.tokens.read(token, at_s) {
            Err(TokenError::Invalid) => policy.keyring.read(token, at_s)?,
            read => read?,
        };
        if claims.session.as_ref().is_some_and(|session| self.logouts.has(&claims.user, session)) {
            return Err(TokenError::Expired);
        }
        let is_outside_session = claims.password.is_some() && settings.outsider(&claims.user).is_some();
        let login =
            Login { ends_s: is_outside_session.then_some(claims.expires_s), ..Login::of(settings, &claims.user) };
        let is_void = match (password, &login.password_hash) {
            (None, _) => false,
            // Releases up to 0.4.0 accept a filler password, and a session of the console would be renewed for ever.
            (Some(named), Some(hash)) => named != digest(hash) || self.fillers.has(&claims.user, hash),
            // The session of a deleted user ends, and an empty digest names nobody. For any other token of a deleted user,
            // clients expect the refusal that the check of rights gives.
            (Some(named), None) => claims.password.is_some() || named.is_empty(),
        };
        if is_void { Err(TokenError::OtherPassword) } else { Ok((claims, login)) }
    }
}

/// Returns the set of the areas that need logins.
fn guarded(options: &Options, areas: &[Area]) -> u8 {
    if options.enabled { ALL_AREAS } else { areas.iter().fold(0, |set, area| set | *area as u8) }
}

/// Returns the text by which a token names a stored password hash without revealing it.
pub(crate) fn digest(password_hash: &str) -> String {
    let digest: [u8; 32] = Sha256::digest(password_hash.as_bytes()).into();
    URL_SAFE_NO_PAD.encode(digest)
}

/// Returns the current time in seconds since 1970. Tokens store their expiry time in the same unit.
pub(crate) fn now_s() -> u64 {
    wall_now().as_secs()
}
