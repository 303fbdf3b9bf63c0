//! The use cases of configurations.
//!
//! A request can name many keys, and it may name them by numbers or patterns. So a transport only has the caller
//! admitted, and each use case checks the rights for each key that it touches.
//!
//! Clients delete their local copy of a configuration when they hear "not found", and they tell their application of
//! every text that differs from theirs. So a node says either only if it is *sure*:
//!
//! - A member of a cluster must be current (see `current`). One that knows of no current member serves the texts that it
//!   has, so that applications can start. Everything else is "unavailable".
//! - A node whose store was damaged *doubts* every key that has not changed since. The doubt is a row, so it stays with
//!   the data in backups and when the node founds a cluster. It ends when a snapshot of the cluster replaces these
//!   data, or when an operator says so.
//! - No node tells a listener of a deletion that it doesn't know of (see `unknown`).

pub(crate) mod browse;
pub(crate) mod change_sets;
pub(crate) mod copies;
pub(crate) mod details;
mod diff;
mod goals;
mod hotfixes;
mod keep;
pub(crate) mod listen;
mod plan;
pub(crate) mod preload;
mod preview;
pub(crate) mod prune;
pub(crate) mod publish;
pub(super) mod refusals;
mod removals;
pub(crate) mod rollback;
pub(crate) mod search;
pub(crate) mod syntax;
pub(crate) mod texts;
pub(crate) mod transfer;
pub(crate) mod unknown;
pub(crate) mod variants;
pub(crate) mod versions;

use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize};

use tokio::sync::Mutex;

use super::current::Standing;
use super::misses::Asker;
use super::{Admitted, App};
use crate::auth::access::{Access, Action, Names};
use crate::error::{Error, Result};
use crate::model::configuration::variant::Reader;
use crate::model::configuration::{Configuration, Key, Revision};
use crate::net::work_queue::{WorkQueue, spare_threads};
use crate::registry::{Usage, Visible};
use crate::settings::ConfigurationSettings;
use crate::telemetry::daily::DailyCounter;
use texts::Delivery;

/// How many client addresses may wait for a thread that packs or unpacks their large texts.
const MAX_WAITING: usize = 4096;

/// What the use cases of configurations share.
pub(crate) struct Shared {
    pub(crate) settings: ConfigurationSettings,
    /// How often clients have read a configuration at this node, or have heard that it doesn't exist.
    pub(crate) reads: DailyCounter,
    /// How many configurations have been published through this node.
    pub(crate) publications: DailyCounter,
    /// The bytes that publications under way will add.
    promised_bytes: AtomicUsize,
    pruner: prune::Pruner,
    /// This is locked while a large publication is stored, so that only one at a time exceeds the quota.
    storing: Mutex<()>,
    /// This is locked while an archive is imported or a plan is made.
    importing: Mutex<()>,
    /// Whether the node is waiting for the texts of `--preload`.
    awaits_preload: AtomicBool,
    claims: unknown::Claims,
    refused: refusals::Refused,
    unpacked: texts::Unpacked,
    workers: WorkQueue,
}

impl Shared {
    pub(super) fn new(settings: ConfigurationSettings) -> Self {
        Self {
            settings,
            reads: DailyCounter::default(),
            publications: DailyCounter::default(),
            promised_bytes: AtomicUsize::new(0),
            pruner: prune::Pruner::default(),
            storing: Mutex::default(),
            importing: Mutex::default(),
            awaits_preload: AtomicBool::new(false),
            claims: unknown::Claims::default(),
            refused: refusals::Refused::default(),
            unpacked: texts::Unpacked::default(),
            workers: WorkQueue::new(spare_threads(), MAX_WAITING, "too many large texts at once, try again later"),
        }
    }
}

fn shared(app: &App) -> &Shared {
    &app.configurations
}

/// Does slow work with texts on another thread, when it is the turn of the client at `peer`.
pub(super) async fn work<T: Send + 'static>(
    app: &App,
    peer: IpAddr,
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<T> {
    shared(app).workers.run(peer, work).await
}

/// Whether the caller has the right for `action` on a key.
pub(crate) fn may(app: &App, admitted: &Admitted, action: Action, key: &Key) -> bool {
    admitted.would_have(app, Access::Configuration(action), || Names::of_configuration(key))
}

/// Whether the caller may read every configuration of a namespace.
pub(super) fn reads_all(app: &App, admitted: &Admitted, namespace: &str) -> bool {
    admitted.would_have(app, Access::Configuration(Action::Read), || Names::group(namespace, "*"))
}

/// Fails unless the caller has the right for `action` on a key. Only a current node knows that a right is missing.
pub(crate) fn require(app: &App, admitted: &Admitted, action: Action, key: &Key) -> Result<()> {
    require_access(app, admitted, Access::Configuration(action), || Names::of_configuration(key))
}

/// Like [`require`], for any right.
pub(super) fn require_access<'n>(
    app: &App,
    admitted: &Admitted,
    access: Access,
    names: impl FnOnce() -> Names<'n>,
) -> Result<()> {
    let Err(denial) = admitted.require(app, access, names) else { return Ok(()) };
    if denial.depends_on_accounts() {
        admitted.require_current()?;
    }
    Err(denial.into())
}

/// Fails unless this node is current, or may give a stale answer from its own store.
pub(super) fn check_serving(app: &App, admitted: &Admitted) -> Result<()> {
    preload::obstacle(app).map_or(Ok(()), |reason| Err(Error::Unavailable(reason)))?;
    let has_own_data = || {
        let (report, table) = (&app.console.restart.report, app.registry.configurations());
        let is_intact = !report.created && report.damage.is_none() && table.doubt_us().is_none();
        app.consensus.as_ref().is_none_or(|group| (group.has_caught_up() || is_intact) && group.obstacle().is_none())
    };
    if admitted.standing() == Standing::Unsure && has_own_data() { Ok(()) } else { admitted.require_current() }
}

/// Fails unless the caller may read a key, and this node serves configurations.
fn check_readable(app: &App, admitted: &Admitted, key: &Key) -> Result<()> {
    require(app, admitted, Action::Read, key)?;
    check_serving(app, admitted)
}

/// Looks for something that belongs to `key`. Returns `None` only if this node is sure that there is no such thing.
fn find<T>(app: &App, admitted: &Admitted, key: &Key, look: impl Fn() -> Option<T>) -> Result<Option<T>> {
    check_readable(app, admitted, key)?;
    if let Some(found) = look() {
        return Ok(Some(found));
    }
    admitted.require_current()?;
    if app.registry.configurations().doubts(key) {
        return Err(Error::Unavailable(
            "this node can't be sure about the configuration, because a store was damaged; publish the text again, or \
             end the doubt with DELETE /v1/cs/doubt"
                .into(),
        ));
    }
    Ok(None)
}

/// Returns what a client reads under a key. As in Nacos, one that asks for a `tag` never gets the current text, and its
/// labels don't count.
pub(crate) fn read(
    app: &App,
    (admitted, asker): (&Admitted, Asker<'_>),
    own: unknown::Own<'_>,
    key: &Key,
    tag: Option<&str>,
    reader: impl Fn() -> Reader,
) -> Result<Option<Delivery>> {
    let table = app.registry.configurations();
    let reader = || if tag.is_some() { Reader::with_tag(reader().address, tag) } else { reader() };
    let note_denial = |error: &Error| {
        if matches!(error, Error::Denied(_)) {
            refusals::note(app, admitted, asker, key, reader());
        }
    };
    let is_meant = |found: &Visible| tag.is_none() || found.source().content.variant().is_some();
    let found = find(app, admitted, key, || table.visible(key, reader).filter(is_meant)).inspect_err(note_denial)?;
    if found.is_none() && tag.is_none() {
        unknown::check_read(app, key, own)?;
    }
    note_read(app, admitted, asker, key, found.is_some());
    found.map(|found| Delivery::of(app, admitted, key, found)).transpose().inspect_err(note_denial)
}

#[inline]
fn note_read(app: &App, admitted: &Admitted, asker: Asker<'_>, key: &Key, is_found: bool) {
    shared(app).reads.add(1);
    app.alarms.misses.note_read(key, asker, admitted.user(), is_found);
}

/// Returns the same as [`read`] without a tag if the node is current, and that would find a small text.
#[inline]
pub(crate) fn read_at_once(
    app: &App,
    (admitted, address): (&Admitted, IpAddr),
    key: &Key,
    reader: impl FnOnce() -> Reader,
) -> Option<Delivery> {
    let is_at_once = admitted.standing() == Standing::Current && may(app, admitted, Action::Read, key);
    let found = is_at_once.then(|| app.registry.configurations().visible(key, reader))?;
    let small = found.and_then(|found| Delivery::if_small(app, admitted, key, found));
    small.inspect(|_| note_read(app, admitted, Asker { address, app: "" }, key, true))
}

/// Returns the current text of a key, whatever variants it has.
pub(crate) fn current(app: &App, admitted: &Admitted, key: &Key) -> Result<Option<Arc<Configuration>>> {
    find(app, admitted, key, || app.registry.configurations().current(key))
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
        None => admitted.require_current().map(|()| None),
        found => Ok(found),
    }
}

/// Whether this node has a current text or a variant under a key. The caller has checked the rights.
pub(crate) fn exists(app: &App, key: &Key) -> bool {
    let table = app.registry.configurations();
    table.current(key).is_some() || !table.variants(key).is_empty()
}

/// Returns how many configurations there are, and what they take.
pub(crate) fn usage(app: &App) -> Usage {
    app.registry.configurations().usage()
}

/// Whether configurations may have been lost by damage to the store.
pub(crate) fn has_doubt(app: &App) -> bool {
    app.registry.configurations().doubt_us().is_some()
}
