//! Logs people and applications in through a directory.
//!
//! ```text
//!  wait for a turn of the network, of the name, and for a connection -> ask -> store the user -> remember the password
//! ```
//!
//! The questions about one name take turns. So wrong guesses are counted exactly, and a fleet with one password shares
//! one answer: whoever has waited takes over an answer or an outage that has come in meanwhile. A question runs in a task
//! of its own, so it ends even if its client has left with a fallback (`auth::confirmed`).
//!
//! A connection keeps its subscriptions without showing a token again. So [`review`] also looks for leavers.

use std::net::{IpAddr, Ipv4Addr};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::Semaphore;
use tokio::time::{Instant, sleep, timeout};

use super::outsiders::{self, author, servers};
use super::{Checked, Proof, Purpose};
use crate::api::App;
use crate::auth::confirmed::{Confirmations, Confirmed, Guess};
use crate::auth::password::{Attempt, Verdict};
use crate::error::{Error, Result};
use crate::model::account::ADMIN_USER;
use crate::model::account::outsider::LDAP_PREFIX;
use crate::net::turns::Turns;
use crate::net::work_queue::{permit, stopping};
use crate::os::task::erased;
use crate::outside::directory::{Directory, check_form, folded};
use crate::outside::{Cause, Failure, Person, Trail, user_names};

const MAX_CONNECTIONS: usize = 32;
const CONNECTIONS_PER_NETWORK: usize = 8;
/// A login that has a fallback waits this long. Clients give up after 3 s.
const PATIENCE: Duration = Duration::from_secs(1);
/// Any other login waits this long for its turn and its answer.
const MAX_WAIT: Duration = Duration::from_secs(30);
/// The life of a token from a fallback. Java clients look every 5 s, and may only renew in the last 15th of it.
const SHORT_TTL_S: u64 = 300;
/// A password that comes with every request is confirmed again after this many seconds.
const FRESH_S: u64 = 30;
/// The longest time between two reviews, and that after one which has met an outage.
const REVIEW: Duration = Duration::from_mins(10);
const RETRY: Duration = Duration::from_secs(10);

pub(super) struct Shared {
    memory: Mutex<Confirmations>,
    networks: Turns<IpAddr, CONNECTIONS_PER_NETWORK>,
    names: Turns<String>,
    connections: Arc<Semaphore>,
    /// The failure of the latest question and its time, if that was an outage.
    outage: Mutex<Option<(u64, Failure)>>,
}

impl Default for Shared {
    fn default() -> Self {
        Self {
            memory: Mutex::default(),
            networks: Turns::default(),
            names: Turns::default(),
            connections: Arc::new(Semaphore::new(MAX_CONNECTIONS)),
            outage: Mutex::default(),
        }
    }
}

fn shared(app: &App) -> &Shared {
    &app.state().outsiders.of_directory
}

/// Returns why the directory can't be used, if it can't.
pub(in crate::api) fn outage(app: &App) -> Option<Failure> {
    servers(app).directory.and(shared(app).outage.lock().clone()).map(|(_, failure)| failure)
}

/// Whether somebody has logged in through the directory with this name, here or at Nacos.
pub(super) fn has_user(app: &App, name: &str) -> bool {
    let name = folded(name);
    let users = app.registry.settings().users();
    users.iter().any(|(user, _)| user.strip_prefix(LDAP_PREFIX).is_some_and(|known| folded(known) == name))
}

/// One password on its way to the directory.
#[derive(Clone)]
struct Question {
    app: Arc<App>,
    directory: Arc<Directory>,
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
    let folded = folded(&attempt.user);
    let digest =
        app.auth.passwords.digest_of(&Attempt { user: folded.clone(), stored_hash: None, ..attempt.clone() }, None);
    let guess = Guess { name: directory.spelled(&attempt.user), folded, digest, source: attempt.source };
    let arrived_ms = app.clock.now_ms();
    let has_fallback = shared(app).memory.lock().arrive(&guess, arrived_ms);
    let question =
        Question { app: app.clone(), directory, guess, password: attempt.password.clone(), address, arrived_ms };
    let fallback = || question.confirmed().filter(|_| has_fallback);
    let ttl_s = app.auth.policy().tokens.ttl_s();
    let short = |known: Confirmed| Checked::Right(Proof { login: known.login, ttl_s: ttl_s.min(SHORT_TTL_S) });
    let patience = match (fallback(), purpose) {
        (None, _) => MAX_WAIT,
        (Some(known), Purpose::Request)
            if arrived_ms < known.at_ms + ttl_s.min(FRESH_S) * 1_000 || outage(app).is_some() =>
        {
            return Ok(short(known));
        }
        (Some(_), _) => PATIENCE,
    };
    let answer = timeout(patience, question.clone().take_turn()).await.unwrap_or(Ok(None))?;
    answer.or_else(|| fallback().map(short)).ok_or_else(|| {
        Error::Unavailable("the directory (LDAP) can't be asked; the node's log and nacre user try say why".into())
    })
}

impl Question {
    fn confirmed(&self) -> Option<Confirmed> {
        let known = shared(&self.app).memory.lock().confirmed(&self.guess, self.app.clock.now_ms());
        known.filter(|known| known.login.is_current(self.app.registry.settings()))
    }

    fn right(&self, known: Confirmed) -> Option<Checked> {
        Some(Checked::Right(Proof { login: known.login, ttl_s: self.app.auth.policy().tokens.ttl_s() }))
    }

    /// Returns `None` if the directory has not decided.
    async fn take_turn(self) -> Result<Option<Checked>> {
        let shared = shared(&self.app);
        let guess = &self.guess;
        // A client must not be able to reach its fallback by filling the queue of its own network.
        let is_familiar = shared.memory.lock().is_familiar(guess);
        let network = if is_familiar { None } else { Some(permit(shared.networks.of(guess.source.network())).await?) };
        let name = permit(shared.names.of(guess.folded.clone())).await?;
        match shared.memory.lock().refusal(guess, self.app.clock.now_ms()) {
            Some(Verdict::Wait(wait_s)) => return Ok(Some(Checked::Wait(wait_s))),
            Some(_) => return Ok(Some(Checked::Wrong)),
            None => {}
        }
        if let Some(known) = self.confirmed().filter(|known| known.at_ms > self.arrived_ms) {
            return Ok(self.right(shared.memory.lock().confirm(guess, known.login, known.at_ms)));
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
        let Self { app, guess, address, .. } = self;
        let memory = &shared(app).memory;
        let person = match ask(app, &self.directory, &guess.name, Some(&self.password)).await {
            Ok(person) => person,
            Err(failure) => {
                tracing::info!(user = guess.name, %address, "a login through LDAP has failed at {failure}");
                if matches!(failure.cause, Cause::Outage | Cause::Undecided) {
                    return Ok(None);
                }
                memory.lock().refuse(guess, app.clock.now_ms());
                return Ok(Some(Checked::Wrong));
            }
        };
        let settings = app.registry.settings();
        let choose = || user_names::of_directory(settings, &guess.name, &person);
        let before = settings.outsider(&choose()).and_then(|record| record.roles);
        // While the loss of a role can't be stored, a fallback would prolong that role.
        if before.is_some_and(|roles| !roles.is_subset(&person.roles)) {
            memory.lock().forget(&guess.folded);
        }
        let login = outsiders::store(app, &author("LDAP", *address), choose, "", Some(person.roles.clone())).await?;
        Ok(self.right(memory.lock().confirm(guess, login, app.clock.now_ms())))
    }
}

/// Asks the directory, and notes whether it works.
async fn ask(app: &App, directory: &Directory, name: &str, password: Option<&str>) -> Result<Person, Failure> {
    let answer = directory.ask(name, password, &mut Trail::new()).await;
    let failure = answer.as_ref().err().filter(|failure| failure.cause == Cause::Outage);
    let mut outage = shared(app).outage.lock();
    match (&*outage, failure) {
        (Some((_, before)), Some(failure)) if before.step == failure.step => {}
        (_, Some(failure)) => tracing::warn!("the directory can't be asked: {failure}"),
        (Some(_), None) => tracing::info!("the directory answers again"),
        (None, None) => {}
    }
    *outage = failure.map(|failure| (app.clock.now_ms(), failure.clone()));
    answer
}

/// Looks up the users of the directory twice in the life of a token, and stores what has changed. This never ends.
pub(crate) async fn review(app: Arc<App>) {
    let mut last: Option<(Instant, Arc<Directory>)> = None;
    loop {
        let interval = REVIEW.min(Duration::from_secs(app.auth.policy().tokens.ttl_s()) / 2);
        if let Some(directory) = servers(&app).directory {
            let is_recent =
                last.as_ref().is_some_and(|(at, asked)| at.elapsed() < interval && Arc::ptr_eq(asked, &directory));
            if !is_recent || outage(&app).is_some() {
                let begun = Instant::now();
                last = Box::pin(review_users(&app, &directory)).await.map(|()| (begun, directory));
            }
        }
        sleep(RETRY.min(interval / 2)).await;
    }
}

/// Returns `None` if the review could not be finished.
async fn review_users(app: &App, directory: &Directory) -> Option<()> {
    // Any name shows whether the directory works, also before the first login.
    drop(ask(app, directory, ADMIN_USER, None).await);
    let settings = app.registry.settings();
    for (user, _) in settings.users().into_iter().filter(|_| directory.settings.pattern.is_none()) {
        let Some(name) = user.strip_prefix(LDAP_PREFIX).filter(|_| settings.outsider(&user).is_some()) else {
            continue;
        };
        if outage(app).is_some() {
            return None;
        }
        let _turn = permit(shared(app).names.of(folded(name))).await.ok()?;
        let roles = match ask(app, directory, name, None).await {
            Ok(person) => Some(person.roles),
            Err(Failure { cause: Cause::Absent, .. }) => None,
            Err(_) => continue,
        };
        if roles.is_none() {
            shared(app).memory.lock().forget(&folded(name));
        }
        // An admin may have deleted the user meanwhile.
        if settings.outsider(&user).is_some() {
            let author = author("LDAP", Ipv4Addr::LOCALHOST.into());
            let stored = outsiders::store(app, &author, || user.to_string(), "", roles).await;
            stored.inspect_err(|error| tracing::warn!(%error, "a change in the directory has no effect yet")).ok()?;
        }
    }
    Some(())
}
