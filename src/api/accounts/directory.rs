//! Logs people and applications in through a directory.
//!
//! ```text
//!  wait for a turn of the network, of the name, and for a connection -> ask -> store the user -> remember the password
//! ```
//!
//! The questions about one name take turns. So wrong guesses are counted exactly, and a fleet with one password shares
//! one answer: whoever has waited takes over an answer or an outage that has come in meanwhile. A question runs in a task
//! of its own, so it ends even if its client has left with a fallback (`auth::confirmed`).

pub(crate) mod claim;
pub(in crate::api) mod grantees;
pub(crate) mod review;

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::Semaphore;
use tokio::time::{Instant, timeout};

use self::grantees::Comparison;
use super::outsiders::{self, author, servers};
use super::{CLIENT_PATIENCE, Checked, Proof, Purpose};
use crate::api::App;
use crate::auth::Login;
use crate::auth::confirmed::{Confirmations, Confirmed};
use crate::auth::lockout::Guess;
use crate::auth::password::{Attempt, Verdict};
use crate::error::{Error, Result};
use crate::model::account::AccountChange;
use crate::model::account::outsider::{LDAP_PREFIX, Outsider};
use crate::net::turns::Turns;
use crate::net::work_queue::{permit, stopping};
use crate::os::task::erased;
use crate::outside::directory::{Directory, check_form, folded};
use crate::outside::{Cause, Failure, Person, Trail, records, user_names};

const MAX_CONNECTIONS: usize = 32;
const CONNECTIONS_PER_NETWORK: usize = 8;
/// A client that has a fallback waits this long for the directory.
const PATIENCE: Duration = Duration::from_secs(1);
/// Any other login waits this long for its turn and its answer.
const MAX_WAIT: Duration = Duration::from_secs(30);
/// The life of a token from a fallback. Java clients look every 5 s, and may only renew in the last 15th of it.
const SHORT_TTL_S: u64 = 300;
/// A password that comes with every request is confirmed again after this many seconds.
const FRESH_S: u64 = 30;

pub(super) struct Shared {
    memory: Mutex<Confirmations>,
    networks: Turns<IpAddr, CONNECTIONS_PER_NETWORK>,
    names: Turns<String>,
    connections: Arc<Semaphore>,
    /// The failure of the latest question and its time, if that was an outage.
    outage: Mutex<Option<(u64, Failure)>>,
    /// How long the directory took for the latest right password.
    latency: Mutex<Duration>,
    rechecks: review::Rechecks,
}

impl Default for Shared {
    fn default() -> Self {
        Self {
            memory: Mutex::default(),
            networks: Turns::default(),
            names: Turns::default(),
            connections: Arc::new(Semaphore::new(MAX_CONNECTIONS)),
            outage: Mutex::default(),
            latency: Mutex::default(),
            rechecks: Mutex::default(),
        }
    }
}

fn shared(app: &App) -> &Shared {
    &app.outsiders.of_directory
}

/// Returns why the directory can't be used, if it can't.
pub(in crate::api) fn outage(app: &App) -> Option<Failure> {
    servers(app).directory.and(shared(app).outage.lock().clone()).map(|(_, failure)| failure)
}

pub(in crate::api) fn is_configured(app: &App) -> bool {
    servers(app).directory.is_some()
}

/// Returns the stored users who have logged in through the directory with this name, here or at Nacos.
pub(super) fn users_named(app: &App, name: &str) -> Vec<Arc<str>> {
    let name = folded(name);
    let users = app.registry.settings().users().into_iter().map(|(user, _)| user);
    users.filter(|user| user.strip_prefix(LDAP_PREFIX).is_some_and(|known| folded(known) == name)).collect()
}

fn guess_of(app: &App, attempt: &Attempt) -> Guess {
    let digest = app.auth.passwords.digest_of(&[&attempt.password]);
    Guess { user: folded(&attempt.user), digest, source: attempt.source }
}

/// One password on its way to the directory.
#[derive(Clone)]
struct Question {
    app: Arc<App>,
    directory: Arc<Directory>,
    name: String,
    guess: Guess,
    password: String,
    address: IpAddr,
    arrived_ms: u64,
}

/// Checks a password.
///
/// # Errors
/// [`Error::Unavailable`] if there is neither an answer nor a fallback, or if the user can't be stored.
pub(super) async fn check(
    app: &Arc<App>,
    directory: Arc<Directory>,
    attempt: &Attempt,
    address: IpAddr,
    purpose: Purpose,
) -> Result<Checked> {
    if check_form(&attempt.user, Some(&attempt.password)).is_err() {
        return Ok(Checked::Wrong);
    }
    let name = directory.spelled(&attempt.user);
    let guess = guess_of(app, attempt);
    let arrived_ms = app.clock.now_ms();
    let has_fallback = shared(app).memory.lock().arrive(&name, &guess, arrived_ms);
    let question =
        Question { app: app.clone(), directory, name, guess, password: attempt.password.clone(), address, arrived_ms };
    let fallback = || question.confirmed().filter(|_| has_fallback);
    let ttl_s = app.auth.policy().tokens.ttl_s();
    let short =
        |known: Confirmed| Checked::Right(Proof { ttl_s: ttl_s.min(SHORT_TTL_S), ..Proof::of(app, known.login) });
    let patience = match (fallback(), purpose) {
        // A session is never renewed, so it is worth the wait for a full lifetime.
        (None, _) | (_, Purpose::Session) => MAX_WAIT,
        (Some(known), Purpose::Request)
            if arrived_ms < known.at_ms + ttl_s.min(FRESH_S) * 1_000 || outage(app).is_some() =>
        {
            return Ok(short(known));
        }
        // A directory that is always slow gets its usual time on top.
        (Some(_), Purpose::Token) => CLIENT_PATIENCE.min(PATIENCE + *shared(app).latency.lock()),
        (Some(_), Purpose::Request) => PATIENCE,
    };
    let answer = timeout(patience, question.clone().take_turn()).await.unwrap_or(Ok(None))?;
    answer.or_else(|| fallback().map(short)).ok_or_else(|| {
        Error::Unavailable("the directory (LDAP) can't be asked; the node's log and nacre user try say why".into())
    })
}

impl Question {
    fn confirmed(&self) -> Option<Confirmed> {
        let known = shared(&self.app).memory.lock().confirmed(&self.name, &self.guess, self.app.clock.now_ms());
        known.filter(|known| known.login.is_current(self.app.registry.settings()))
    }

    /// Remembers that the directory has confirmed the password at `at_ms`.
    fn right(&self, login: Login, at_ms: u64) -> Option<Checked> {
        shared(&self.app).memory.lock().confirm(&self.name, &self.guess, &login, at_ms);
        Some(Checked::Right(Proof::of(&self.app, login)))
    }

    /// Returns `None` if the directory has not decided.
    async fn take_turn(self) -> Result<Option<Checked>> {
        let shared = shared(&self.app);
        let guess = &self.guess;
        // A client must not be able to reach its fallback by filling the queue of its own network.
        let is_familiar = shared.memory.lock().is_familiar(guess, self.arrived_ms);
        let network = if is_familiar { None } else { Some(permit(shared.networks.of(guess.source.network())).await?) };
        let name = permit(shared.names.of(guess.user.clone())).await?;
        match shared.memory.lock().refusal(guess, self.app.clock.now_ms()) {
            Some(Verdict::Wait(wait_s)) => return Ok(Some(Checked::Wait(wait_s))),
            Some(_) => return Ok(Some(Checked::Wrong)),
            None => {}
        }
        if let Some(known) = self.confirmed().filter(|known| known.at_ms > self.arrived_ms) {
            return Ok(self.right(known.login, known.at_ms));
        }
        let connection = permit(shared.connections.clone()).await?;
        if shared.outage.lock().as_ref().is_some_and(|(at_ms, _)| *at_ms > self.arrived_ms) {
            return Ok(None);
        }
        let task = tokio::spawn(erased(async move {
            let _turns = (connection, name, network);
            self.decide().await
        }));
        task.await.map_err(|_| stopping())?
    }

    async fn decide(&self) -> Result<Option<Checked>> {
        let Self { app, name, guess, address, .. } = self;
        let memory = &shared(app).memory;
        let begun = Instant::now();
        let person = match ask(app, &self.directory, name, Some(&self.password)).await {
            Ok(person) => person,
            Err(failure) => {
                tracing::info!(user = name, %address, "a login through LDAP has failed at {failure}");
                if matches!(failure.cause, Cause::Outage | Cause::Undecided) {
                    return Ok(None);
                }
                memory.lock().refuse(guess, app.clock.now_ms());
                return Ok(Some(Checked::Wrong));
            }
        };
        *shared(app).latency.lock() = begun.elapsed();
        let settings = app.registry.settings();
        let choose = || user_names::of_directory(settings, name, &person);
        let user = choose();
        let author = author("LDAP", *address);
        let earlier = memory.lock().login_with(&user, guess, app.clock.now_ms());
        let comparison = grantees::compare(app, &author, &user, &self.password).await?;
        let has_same_password = |record: &Outsider| {
            matches!(comparison, Comparison::Same) || earlier == Some(Login::with(&user, &record.stored().0))
        };
        let update = |record: Outsider| {
            let is_confirmed = has_same_password(&record);
            records::after_login(record, &person, is_confirmed)
        };
        let is_newcomer =
            |record: &Outsider| records::other_entry(record, &person).is_some() && !has_same_password(record);
        if let Some(before) = settings.outsider(&user) {
            let after = update(before.clone());
            if after.salt != before.salt {
                tracing::warn!(user, "another entry has this name now, so earlier tokens end");
            } else if records::other_entry(&before, &person).is_some() {
                tracing::info!(user, "this entry has another id now, but the same password; its tokens stay valid");
            }
            // While the loss of a right can't be stored, a fallback would prolong that right.
            if !before.loses_nothing_in(&after) {
                memory.lock().forget(&user);
            }
        }
        let hash = if let Comparison::Other(hash) = &comparison { Some(hash) } else { None };
        let change = |user, before: Option<&Outsider>, record| {
            let hash = hash?.clone();
            Some(AccountChange::NoteGrantee { user, record, hash, is_newcomer: before.is_some_and(is_newcomer) })
        };
        let login = outsiders::store_with(app, &author, choose, "", update, change).await?;
        Ok(self.right(login, app.clock.now_ms()))
    }
}

/// Asks the directory, and notes whether it works.
async fn ask(app: &App, directory: &Directory, name: &str, password: Option<&str>) -> Result<Person, Failure> {
    let answer = directory.ask(name, password, &mut Trail::new()).await;
    let failure = answer.as_ref().err().filter(|failure| failure.cause == Cause::Outage);
    let mut outage = shared(app).outage.lock();
    match (&*outage, failure) {
        (_, None) if directory.is_down() => return answer,
        (Some((_, before)), Some(failure)) if before.step == failure.step => {}
        (_, Some(failure)) => tracing::warn!("the directory can't be asked: {failure}"),
        (Some(_), None) => tracing::info!("the directory answers again"),
        (None, None) => {}
    }
    *outage = failure.map(|failure| (app.clock.now_ms(), failure.clone()));
    answer
}
