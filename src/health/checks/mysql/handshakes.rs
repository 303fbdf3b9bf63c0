//! Keeps the checks from getting this machine blocked by a database.
//!
//! MySQL counts the handshakes that an address breaks off, until its next successful login. At `max_connect_errors`, 100
//! by default, it refuses the address, and so every application there. A wrong password doesn't count, and neither does
//! leaving when the server asks for a login method that the check lacks.
//!
//! - A login that is too slow for its check goes on in the background. Meanwhile, checks fail without a connection.
//! - After a failed TLS handshake, checks go without TLS for a time that doubles with each further one.

use std::collections::HashMap;
use std::io::ErrorKind;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::Semaphore;
use tokio::task::JoinHandle;
use tokio::time::{Instant, timeout, timeout_at};

use super::connection::{Connection, Fault};
use super::login::{self, Account};

/// A check waits this long for its connection and its login.
const LOGIN_LIMIT: Duration = Duration::from_millis(1_500);
/// A slow login gets this much more time, and as much again for each one that was given up before it.
const PATIENCE: Duration = Duration::from_secs(10);
/// The time without TLS after the first failed handshake.
const FIRST_PAUSE: Duration = Duration::from_secs(10);
/// While logins succeed, the server keeps no count, so that time needs to grow no longer than this.
const HARMLESS_PAUSE: Duration = Duration::from_secs(600);
/// At this interval, the accounts that no check has used since the last time are forgotten.
const FORGET: Duration = Duration::from_secs(600);

/// What the checks of a node remember of their logins.
pub(in crate::health::checks) struct Handshakes {
    accounts: Mutex<Accounts>,
    /// Each login in the background holds a permit, because it needs a socket.
    background: Arc<Semaphore>,
}

struct Accounts {
    since: Instant,
    recent: HashMap<Account, Arc<Mutex<Past>>>,
    earlier: HashMap<Account, Arc<Mutex<Past>>>,
}

/// The broken handshakes of one account at one server.
#[derive(Default)]
struct Past {
    /// When TLS has last failed, and for how long it is not tried.
    tls_pause: Option<(Instant, Duration)>,
    slow_login: Option<JoinHandle<()>>,
    given_up: u32,
}

impl Past {
    fn tries_tls(&self) -> bool {
        self.tls_pause.is_none_or(|(failed, pause)| failed.elapsed() >= pause)
    }

    fn note_tls_failure(&mut self) {
        // Checks of several services can fail together, and that doubles the pause only once.
        if self.tries_tls() {
            self.tls_pause = Some((Instant::now(), self.tls_pause.map_or(FIRST_PAUSE, |(_, pause)| pause * 2)));
        }
    }

    fn note_success(&mut self, is_encrypted: bool) {
        self.tls_pause = self.tls_pause.filter(|_| !is_encrypted).map(|(at, pause)| (at, pause.min(HARMLESS_PAUSE)));
        self.given_up = 0;
    }
}

impl Handshakes {
    pub(in crate::health::checks) fn new(max_in_background: usize) -> Self {
        let accounts = Accounts { since: Instant::now(), recent: HashMap::new(), earlier: HashMap::new() };
        Self { accounts: Mutex::new(accounts), background: Arc::new(Semaphore::new(max_in_background)) }
    }

    fn past(&self, account: &Account) -> Arc<Mutex<Past>> {
        let Accounts { since, recent, earlier } = &mut *self.accounts.lock();
        if since.elapsed() >= FORGET {
            *earlier = std::mem::take(recent);
            *since = Instant::now();
        }
        recent.entry(account.clone()).or_insert_with(|| earlier.remove(account).unwrap_or_default()).clone()
    }

    /// Returns a connection that is ready for a command.
    pub(super) async fn open(&self, account: Account) -> Result<Connection, Fault> {
        let deadline = Instant::now() + LOGIN_LIMIT;
        match self.attempt(account.clone(), deadline).await {
            // Old servers only offer versions of TLS that rustls lacks.
            Err(Fault::Tls) => self.attempt(account, deadline).await,
            opened => opened,
        }
    }

    async fn attempt(&self, account: Account, deadline: Instant) -> Result<Connection, Fault> {
        let past = self.past(&account);
        if past.lock().slow_login.as_ref().is_some_and(|task| !task.is_finished()) {
            return Err(Fault::Timeout);
        }
        let connection = timeout_at(deadline, connect(account.server, &past)).await.map_err(|_| Fault::Timeout)??;
        let mut login = Box::pin(log_in(connection, account, past.clone()));
        if let Ok(opened) = timeout_at(deadline, &mut login).await {
            return opened;
        }
        let permit = self.background.clone().try_acquire_owned().map_err(|_| Fault::Timeout)?;
        let patience = PATIENCE * (past.lock().given_up + 1);
        let shared = past.clone();
        past.lock().slow_login = Some(tokio::spawn(async move {
            match timeout(patience, login).await {
                Ok(Ok(connection)) => connection.leave().await,
                Ok(Err(_)) => {}
                Err(_) => shared.lock().given_up += 1,
            }
            drop(permit);
        }));
        Err(Fault::Timeout)
    }
}

async fn connect(server: SocketAddr, past: &Mutex<Past>) -> Result<Connection, Fault> {
    let connected = Connection::open(server).await;
    // A server that has stopped has lost its count, and may come back with another TLS.
    if matches!(&connected, Err(Fault::Io(error)) if error.kind() == ErrorKind::ConnectionRefused) {
        *past.lock() = Past::default();
    }
    connected
}

async fn log_in(connection: Connection, account: Account, past: Arc<Mutex<Past>>) -> Result<Connection, Fault> {
    let tries_tls = past.lock().tries_tls();
    let opened = login::run(connection, &account, tries_tls).await;
    match &opened {
        Ok(connection) => past.lock().note_success(connection.is_encrypted),
        Err(Fault::Tls) => past.lock().note_tls_failure(),
        Err(_) => {}
    }
    opened
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_year_with_a_wrong_password_stays_far_below_the_limit() {
        let mut past = Past::default();
        let mut broken = 0;
        for _ in 0..365 * 24 {
            broken += u32::from(past.tries_tls());
            past.note_tls_failure();
            tokio::time::advance(Duration::from_secs(3_600)).await;
        }
        assert_eq!((broken, past.tries_tls()), (22, false));
        past.note_success(false);
        assert!(past.tries_tls());
    }
}
