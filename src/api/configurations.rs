//! The use cases of configurations.
//!
//! A request can name many keys, and it may name them by numbers or patterns. So a transport only has the caller
//! admitted, and each use case checks the rights for each key that it touches.
//!
//! Clients delete their local copy of a configuration when they hear "not found", and they tell their application of
//! every text that differs from theirs. So a node says either only if it is *sure*:
//!
//! - A member of a cluster first catches up with the leader. If that fails, it serves the texts that it has, and
//!   answers "unavailable" for the others.
//! - A node whose store was damaged *doubts* every key that has not changed since. The doubt is a row, so it stays with
//!   the data in backups and when the node founds a cluster. It ends when a snapshot of the cluster replaces these
//!   data, or when an operator says so.

pub(crate) mod browse;
pub(crate) mod listen;
pub(crate) mod prune;
pub(crate) mod publish;
pub(crate) mod search;
pub(crate) mod texts;
pub(crate) mod transfer;

use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::AtomicUsize;
use std::time::Duration;

use tokio::sync::Mutex;
use tokio::time::{Instant, sleep, timeout};

use super::fitness::Trouble;
use super::{Admitted, App};
use crate::auth::access::{Access, Action, Names};
use crate::config::ConfigurationSettings;
use crate::error::{Error, Result};
use crate::model::configuration::{Configuration, Key, Revision};
use crate::net::work_queue::{WorkQueue, spare_threads};

/// How long a member waits for the leader before it serves what it has.
const CATCH_UP: Duration = Duration::from_millis(700);
/// How long a member waits for a new leader before it gives up on a missing key. Clients wait for 3 s.
const ELECTION: Duration = Duration::from_millis(1_800);
const ELECTION_PAUSE: Duration = Duration::from_millis(50);
/// How many client addresses may wait for a thread that packs or unpacks their large texts.
const MAX_WAITING: usize = 4096;

const NO_MAJORITY: &str = "it can't reach a majority of the members";

/// What the use cases of configurations share.
pub(crate) struct Shared {
    pub(crate) settings: ConfigurationSettings,
    /// When the latest attempt to catch up with the leader began, and whether it succeeded.
    caught_up: Mutex<Option<(Instant, bool)>>,
    /// The bytes that publications under way will add.
    promised_bytes: AtomicUsize,
    /// This is locked while history is removed, so that many publishers don't make room at once.
    pruning: Mutex<()>,
    /// This is locked while a large publication is stored, so that only one at a time exceeds the quota.
    storing: Mutex<()>,
    /// This is locked while an archive is imported.
    importing: Mutex<()>,
    unpacked: texts::Unpacked,
    workers: WorkQueue,
}

impl Shared {
    pub(super) fn new(settings: ConfigurationSettings) -> Self {
        Self {
            settings,
            caught_up: Mutex::default(),
            promised_bytes: AtomicUsize::new(0),
            pruning: Mutex::default(),
            storing: Mutex::default(),
            importing: Mutex::default(),
            unpacked: texts::Unpacked::default(),
            workers: WorkQueue::new(spare_threads(), MAX_WAITING, "too many large texts at once, try again later"),
        }
    }
}

fn shared(app: &App) -> &Shared {
    &app.console.configurations
}

/// Whether the caller has the right for `action` on a key.
pub(crate) fn may(app: &App, admitted: &Admitted, action: Action, key: &Key) -> bool {
    admitted.would_have(app, Access::Configuration(action), || Names::of_configuration(key))
}

/// Fails unless the caller has the right for `action` on a key.
pub(crate) fn require(app: &App, admitted: &Admitted, action: Action, key: &Key) -> Result<()> {
    Ok(admitted.require(app, Access::Configuration(action), || Names::of_configuration(key))?)
}

/// Fails if clients should ask another node, because the configurations of this one may be far behind.
fn check_serving(app: &App) -> Result<()> {
    let Some(group) = &app.consensus else { return Ok(()) };
    // A member whose store has failed still follows the log in memory.
    let trouble = app.sends_away().filter(|trouble| !matches!(trouble, Trouble::Store(_)));
    // Until it has caught up, a member only serves its own intact store, and only while nobody offers it a later state.
    let report = &app.console.restart.report;
    let is_intact = || !report.created && report.damage.is_none() && app.registry.configurations().doubt_us().is_none();
    let is_behind = !group.has_caught_up() && (group.obstacle().is_some() || group.has_leader() || !is_intact());
    let reason = match trouble {
        Some(trouble) => trouble.to_string(),
        None if is_behind => "it has not caught up with the cluster".to_owned(),
        None => return Ok(()),
    };
    Err(Error::Unavailable(format!("this node serves no configurations at present: {reason}")))
}

/// Fails unless the caller may read a key, and this node serves configurations.
fn check_readable(app: &App, admitted: &Admitted, key: &Key) -> Result<()> {
    require(app, admitted, Action::Read, key)?;
    check_serving(app)
}

/// Waits until this node has every change that was acknowledged before the call. Returns `false` if that fails.
/// Callers that arrive together share one question to the leader.
pub(crate) async fn catch_up(app: &App) -> bool {
    let Some(group) = &app.consensus else { return true };
    let asked = Instant::now();
    let attempt = async {
        let mut latest = shared(app).caught_up.lock().await;
        if let Some((_, has_succeeded)) = latest.filter(|(began, _)| *began > asked) {
            return has_succeeded;
        }
        let began = Instant::now();
        latest.insert((began, group.catch_up(CATCH_UP).await)).1
    };
    timeout(CATCH_UP, attempt).await.unwrap_or(false)
}

/// Looks for something that belongs to `key`. Returns `None` only if this node is sure that there is no such thing.
async fn find<T>(app: &App, admitted: &Admitted, key: &Key, look: impl Fn() -> Option<T>) -> Result<Option<T>> {
    check_readable(app, admitted, key)?;
    let deadline = Instant::now() + ELECTION;
    loop {
        let is_current = catch_up(app).await;
        match look() {
            Some(found) => return Ok(Some(found)),
            None if is_current => break,
            None if Instant::now() < deadline && app.consensus.as_ref().is_some_and(|group| group.takes_commands()) => {
                sleep(ELECTION_PAUSE).await;
            }
            None => return Err(unsure(NO_MAJORITY)),
        }
    }
    if app.registry.configurations().doubts(key) {
        return Err(unsure("a store was damaged; publish the text again, or end the doubt with DELETE /v1/cs/doubt"));
    }
    Ok(None)
}

fn unsure(why: &str) -> Error {
    Error::Unavailable(format!("this node can't be sure about the configuration, because {why}"))
}

/// Returns what the client at `address` reads under a key.
pub(crate) async fn read(
    app: &App,
    admitted: &Admitted,
    key: &Key,
    address: IpAddr,
) -> Result<Option<Arc<Configuration>>> {
    find(app, admitted, key, || app.registry.configurations().visible(key, address)).await
}

/// Returns the same as [`read`] if that wouldn't wait, fail or find nothing.
#[inline]
pub(crate) fn read_at_once(app: &App, admitted: &Admitted, key: &Key, address: IpAddr) -> Option<Arc<Configuration>> {
    let is_at_once = app.consensus.is_none() && may(app, admitted, Action::Read, key);
    is_at_once.then(|| app.registry.configurations().visible(key, address))?
}

/// Returns the current text of a key, whatever beta text it has.
pub(crate) async fn current(app: &App, admitted: &Admitted, key: &Key) -> Result<Option<Arc<Configuration>>> {
    find(app, admitted, key, || app.registry.configurations().current(key)).await
}

/// Returns the beta text of a key, as far as this node knows.
pub(crate) fn beta(app: &App, admitted: &Admitted, key: &Key) -> Result<Option<Arc<Configuration>>> {
    check_readable(app, admitted, key)?;
    Ok(app.registry.configurations().beta(key))
}

/// Returns the history of a key with the numbers of its entries, the newest first.
pub(crate) fn history(app: &App, admitted: &Admitted, key: &Key) -> Result<Vec<(u64, Arc<Revision>)>> {
    check_readable(app, admitted, key)?;
    Ok(app.registry.configurations().history(key))
}

/// Returns one entry of the history of a key.
///
/// # Errors
/// [`Error::Denied`] if the entry belongs to another key, as in Nacos.
pub(crate) fn revision(app: &App, admitted: &Admitted, key: &Key, number: u64) -> Result<Option<Arc<Revision>>> {
    check_readable(app, admitted, key)?;
    match app.registry.configurations().revision(key, number) {
        None if app.registry.configurations().has_number(number) => {
            Err(Error::Denied("Please check dataId and group.".into()))
        }
        found => Ok(found),
    }
}
