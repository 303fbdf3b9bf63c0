//! Raises the node alert `empty` on a node that has begun with an empty store, if something shows that it had data.
//!
//! | evidence | counts | ends |
//! |---|---|---|
//! | a sound backup with data that is older than the store | always | with a restore or a dismissal |
//! | a [`Sign`] of a client | in the store's first ten minutes, and while the alert lasts | also ten minutes after the last |
//!
//! A cluster is as old as its oldest store. So members tell each other in their pulses since when they are empty, take over
//! the earliest time, and only judge when they have heard all. A dismissal spreads in the same way. A member that has copied
//! its peers takes no signs, because its clients' tokens may be from its own lost disk.

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::{Notify, oneshot};
use tokio::time::sleep;

use super::configurations::preload;
use super::{Admitted, App, backups};
use crate::auth::access::{ADMIN, Names};
use crate::backup::find_older_data;
use crate::cluster::links::Pulse;
use crate::commit::date_ms;
use crate::error::{Error, Result};
use crate::model::Durability;
use crate::os::task::{erased, spawn_blocking};
use crate::settings::Config;
use crate::store::datadir::origin::{Origin, Sign};

pub(super) const ALERT: &str = "empty";
/// For how many ms a store is young, and a sign counts.
const SPAN_MS: u64 = 600_000;
/// A later sign is only stored if it has come this many ms after the stored one.
const SIGN_STEP_MS: u64 = 10_000;
const LOOK: Duration = Duration::from_millis(500);
/// The seconds before each search for backups. It is repeated because their disk may be mounted late.
const SEARCH_PAUSES_S: [u64; 8] = [0, 5, 10, 20, 40, 80, 160, 320];

/// What a node knows about the beginning of its data.
#[derive(Default)]
pub(crate) struct Beginning {
    /// It is `None` on a node that stores nothing.
    dir: Option<PathBuf>,
    origin: Mutex<Origin>,
    /// What the file has.
    saved: Mutex<Origin>,
    /// Whether the node knows since when its cluster is empty. A single node always does.
    can_judge: AtomicBool,
    /// Whether the alert is raised here or at a peer.
    is_raised: AtomicBool,
    /// Is notified of new evidence. A single node without any has nothing to look after.
    raised: Notify,
}

impl Beginning {
    pub(super) fn restore(config: &Config) -> Self {
        let stored = Origin::read(&config.data_dir).filter(|_| config.store.durability != Durability::Off);
        let Some(origin) = stored else { return Self::default() };
        Self {
            dir: Some(config.data_dir.clone()),
            is_raised: evidence(&origin, date_ms()).is_some().into(),
            can_judge: config.standalone.into(),
            raised: Notify::new(),
            saved: origin.clone().into(),
            origin: origin.into(),
        }
    }

    fn save(&self) -> std::io::Result<()> {
        let (mut saved, origin) = (self.saved.lock(), self.origin.lock().clone());
        let Some(dir) = self.dir.as_ref().filter(|_| *saved != origin) else { return Ok(()) };
        origin.write(dir).map(|()| *saved = origin)
    }
}

/// Describes what shows that there were data before, if that still counts.
fn evidence(origin: &Origin, now_ms: u64) -> Option<String> {
    origin.empty_since_ms?;
    let of_backup = origin.older_backup.as_ref().map(|file| format!("the backup {file} has older data"));
    of_backup.or_else(|| match origin.sign.filter(|(_, at_ms)| now_ms.abs_diff(*at_ms) < SPAN_MS)?.0 {
        Sign::Token => Some("applications have older tokens".to_owned()),
        Sign::Configuration => Some("applications have older configurations".to_owned()),
    })
}

/// Returns since when the node is empty, if the signs of clients count now. They never do in a kit, whose node has a roll.
fn open_since_ms(app: &App, origin: &Origin, now_ms: u64) -> Option<u64> {
    let since_ms = origin.empty_since_ms?;
    let may_count = app.beginning.can_judge.load(Relaxed) && !origin.is_copy && app.roll.get().is_none();
    (may_count && (now_ms.abs_diff(since_ms) < SPAN_MS || evidence(origin, now_ms).is_some())).then_some(since_ms)
}

/// Notes that a client has something that this node doesn't know.
pub(super) fn note(app: &App, sign: Sign) {
    let (mut origin, now_ms) = (app.beginning.origin.lock(), date_ms());
    let is_news = origin.sign.is_none_or(|(_, at_ms)| now_ms.abs_diff(at_ms) >= SIGN_STEP_MS);
    if is_news && open_since_ms(app, &origin, now_ms).is_some() {
        origin.sign = Some((sign, now_ms));
        app.beginning.is_raised.store(true, Relaxed);
        app.beginning.raised.notify_one();
    }
}

/// Notes that a request of a client library with this `token` has been refused.
pub(crate) fn note_refused(app: &App, token: &str) {
    let since_ms = open_since_ms(app, &app.beginning.origin.lock(), date_ms());
    if since_ms.is_some_and(|ms| app.auth.is_token_from_before(token, ms / 1_000)) {
        note(app, Sign::Token);
    }
}

/// Whether the node may lack services that exist.
#[inline]
pub(super) fn is_raised(app: &App) -> bool {
    app.beginning.is_raised.load(Relaxed)
}

/// Returns the text of the alert, if there is a reason for one.
pub(super) fn trouble(app: &App) -> Option<String> {
    let evidence = evidence(&app.beginning.origin.lock(), date_ms())?;
    Some(format!(
        "the node began with an empty store, but {evidence}. Stop it, and run `nacre store restore` or start it on the right \
         data directory. If nothing is missing, send DELETE {}/v1/status/empty as an administrator",
        app.context
    ))
}

/// Adds to a `pulse` what this member tells its peers of its beginning.
pub(super) fn tell(app: &App, pulse: Pulse) -> Pulse {
    let origin = app.beginning.origin.lock();
    let seems_empty = evidence(&origin, date_ms()).is_some();
    Pulse { empty_since_ms: origin.empty_since_ms, seems_empty, origin: origin.ids.clone(), ..pulse }
}

/// Ends the alert for good, also at the other members.
pub(crate) async fn dismiss(app: &Arc<App>, admitted: &Admitted) -> Result<()> {
    admitted.require(app, ADMIN, || Names::group("*", "*"))?;
    if app.beginning.origin.lock().empty_since_ms.take().is_some() {
        tracing::info!(user = admitted.user().map(|user| &**user), "the node alert {ALERT} has been dismissed");
    }
    look(app);
    save(app).await.map_err(|error| Error::Storage(format!("the dismissal can't be stored: {error}")))
}

async fn save(app: &Arc<App>) -> std::io::Result<()> {
    let app = app.clone();
    spawn_blocking(move || app.beginning.save()).await.map_err(std::io::Error::other)?
}

/// Starts the tasks that keep the alert up to date. The timer for backups must have started.
pub(crate) fn start(app: &Arc<App>) {
    if app.beginning.dir.is_none() {
        return;
    }
    if let Some(timer) = backups::timer(app).filter(|_| app.roll.get().is_none()) {
        tokio::spawn(erased(search(app.clone(), timer.options.dir.clone())));
    }
    let app = app.clone();
    tokio::spawn(erased(async move {
        loop {
            look(&app);
            let origin = app.beginning.origin.lock().clone();
            let is_saved = app.beginning.saved.try_lock().is_some_and(|saved| *saved == origin);
            // The store reports why its folder can't be written.
            let is_saved = is_saved || save(&app).await.is_ok();
            if is_saved && !app.has_group() && !is_raised(&app) {
                app.beginning.raised.notified().await;
                continue;
            }
            // A member notes its cluster soon after it has joined, because it may lose its log at any time.
            let is_joining = app.has_group() && origin.cluster.is_none();
            sleep(if is_joining { LOOK / 10 } else { LOOK }).await;
        }
    }));
}

fn look(app: &App) {
    let pulses = follow_cluster(app);
    app.beginning.can_judge.store(pulses.iter().all(Option::is_some), Relaxed);
    let origin = app.beginning.origin.lock();
    let is_at_peer = origin.empty_since_ms.is_some() && pulses.iter().flatten().any(|pulse| pulse.seems_empty);
    app.beginning.is_raised.store(is_at_peer || evidence(&origin, date_ms()).is_some(), Relaxed);
}

/// Takes over what the cluster says. Returns the pulse of each peer, or `None` for one that is not in a working group with
/// this node.
fn follow_cluster(app: &App) -> Vec<Option<Pulse>> {
    let Some(group) = &app.consensus else { return Vec::new() };
    let Some(cluster) = app.members.identity().filter(|_| group.has_caught_up()) else { return vec![None] };
    let pulse = |address: String| app.cluster.as_ref()?.peers().links.get(&address)?.pulse().cloned();
    let peers = app.members.counted().into_iter().filter(|peer| !peer.is_nacos());
    let pulses: Vec<_> = peers.map(|peer| pulse(peer.address()).filter(|pulse| pulse.applied.is_some())).collect();
    let is_new = app.beginning.origin.lock().cluster != Some(cluster);
    let is_copy = is_new && (group.has_joined_late() || preload::has_data(app));
    let mut origin = app.beginning.origin.lock();
    origin.cluster = Some(cluster);
    origin.is_copy |= is_copy;
    for pulse in pulses.iter().flatten() {
        origin.empty_since_ms = origin.empty_since_ms.min(pulse.empty_since_ms);
        origin.relate(&pulse.origin);
    }
    pulses
}

/// Looks in `dir` for a backup with older data.
async fn search(app: Arc<App>, dir: PathBuf) {
    for pause_s in SEARCH_PAUSES_S {
        sleep(Duration::from_secs(pause_s)).await;
        while !app.beginning.can_judge.load(Relaxed) {
            sleep(LOOK).await;
        }
        let Origin { empty_since_ms: Some(since_ms), older_backup: None, .. } = *app.beginning.origin.lock() else {
            return;
        };
        // A stop would wait for a blocking task, and the disk may hang.
        let ((reply, found), dir) = (oneshot::channel(), dir.clone());
        drop(
            std::thread::Builder::new()
                .name("backup".into())
                .spawn(move || reply.send(find_older_data(&dir, since_ms))),
        );
        if let Ok(Some(file)) = found.await {
            app.beginning.origin.lock().older_backup = Some(file.display().to_string());
            return app.beginning.raised.notify_one();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_backup_counts_until_a_dismissal_and_a_sign_for_ten_minutes() {
        let signed = Origin { empty_since_ms: Some(0), sign: Some((Sign::Token, 5_000)), ..Origin::default() };
        let saved = Origin { older_backup: Some("old.jsonl".into()), ..signed.clone() };
        let dismissed = Origin { empty_since_ms: None, ..saved.clone() };
        let counts = |origin| [604_999, 605_000].map(|now_ms| evidence(origin, now_ms).is_some());
        assert_eq!([&signed, &saved, &dismissed].map(counts), [[true, false], [true, true], [false, false]]);
    }
}
