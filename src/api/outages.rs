//! Notices when a service has no usable instance any more.
//!
//! The journal reports each service that loses its last usable instance, and the service gets a `Watch`. If it is still
//! without one after 30 s, an *outage* begins, unless the last instance left in order and nobody subscribes. Watches are
//! memos of the journal, so they outlast a restart.
//!
//! Each member decides for itself, but first asks the others what they see: they may have the subscribers, or know that
//! the process has died. Members adopt each other's outages and dismissals, so all have the same entries for them.
//! A member is *settled* when it has been in touch with most others for 30 s. Until then it begins no outage, and the
//! settled members know better what has happened.

pub(crate) mod metrics;
mod troubles;
mod watch;

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use super::fitness::Trouble;
use super::survey::{self, Question};
use super::{Admitted, App};
use crate::auth::access::{Names, READ, READ_NAMESPACE};
use crate::commit::date_ms;
use crate::error::{Error, Result};
use crate::journal::{Journal, Memo};
use crate::model::ServiceKey;
use crate::model::journal::{Entry, Loss};
use crate::model::member::State;
use watch::Phase;
pub(crate) use watch::{Sight, Watch};

/// The topic of the memos that hold the watches.
const TOPIC: &str = "outage";
const TICK: Duration = Duration::from_millis(500);
/// Members compare their watches once in this many ticks, and also whenever a watch is due.
const COMPARE_TICKS: u64 = 4;
/// At most this many services are watched. From half of that on, a service that was emptied in order gets no watch.
const MAX_WATCHES: usize = 20_000;
/// One comparison is about no more services than this.
const MAX_COMPARED: usize = 2_000;
/// Subscribers are named for at most this many services, because each service needs a search of all subscribers.
const NAMED_SERVICES: usize = 20;

/// The watched services of a node.
#[derive(Default)]
pub(crate) struct Outages {
    watches: Mutex<HashMap<ServiceKey, Watch>>,
    is_settled: AtomicBool,
}

/// What has to go to the journal.
#[derive(Default)]
struct News {
    entries: Vec<Entry>,
    memos: Vec<Memo>,
}

impl News {
    fn note(&mut self, key: &ServiceKey, watch: Option<&Watch>) {
        let value = watch.and_then(|watch| serde_json::to_string(watch).ok());
        self.memos.push(Memo { topic: TOPIC, key: serde_json::to_string(key).unwrap_or_default(), value });
    }
}

fn has_usable(app: &App, key: &ServiceKey) -> bool {
    app.registry.find_service(key).is_some_and(|service| service.has_usable())
}

/// Whether this member misses the clients of most others, so that their instances expire here although they live.
fn is_apart(app: &App) -> bool {
    let (members, trouble) = (app.members.all(), app.unfit().map(|unfit| unfit.trouble));
    matches!(trouble, Some(Trouble::CutOff | Trouble::Refused | Trouble::Unreached))
        || members.iter().filter(|member| member.state != State::Up).count() * 2 > members.len()
}

/// Returns the outages that the caller may see and those that are about to begin, the oldest first.
pub(crate) fn current(app: &App, admitted: &Admitted) -> Vec<Watch> {
    let mut watches: Vec<Watch> =
        app.state().outages.watches.lock().values().filter(|watch| watch.is_alarming()).cloned().collect();
    watches.retain_mut(|watch| {
        let may = |access| admitted.would_have(app, access, || Names::of(&watch.loss.service));
        let is_shown = may(READ) && !has_usable(app, &watch.loss.service);
        // The API names subscribers only to users who may read the whole namespace.
        if !admitted.would_have(app, READ_NAMESPACE, || Names::group(&watch.loss.service.namespace, "*")) {
            watch.waiting.clear();
        }
        is_shown
    });
    watches.sort_by(|a, b| (a.loss.at_ms, &a.loss.service).cmp(&(b.loss.at_ms, &b.loss.service)));
    watches
}

/// Ends the outage of a service although it has no usable instance. The other members follow within seconds.
pub(crate) fn dismiss(app: &App, admitted: &Admitted, key: &ServiceKey) -> Result<()> {
    let (journal, mut watches) = (app.journal()?, app.state().outages.watches.lock());
    let watch = watches.get_mut(key).ok_or_else(|| Error::Input(format!("{} has no outage", key.name)))?;
    let author = admitted.author(app);
    let (user, address) = (admitted.user().map(|user| user.to_string()), author.map(|by| by.address.to_string()));
    let mut news = News::default();
    news.entries.extend(watch.enter(Phase::Dismissed { at_ms: date_ms(), user, address }));
    news.note(key, Some(watch));
    journal.record(news.entries, news.memos);
    Ok(())
}

/// Says what this node sees of the given services, and of those that have an outage here.
pub(super) fn sights(app: &App, keys: &[ServiceKey]) -> Vec<Sight> {
    let outages = &app.state().outages;
    let (asked, is_settled) = (keys.iter().take(MAX_COMPARED), outages.is_settled.load(Relaxed));
    let open: Vec<_> = outages
        .watches
        .lock()
        .values()
        .filter(|watch| watch.is_open())
        .take(MAX_COMPARED)
        .map(|watch| watch.loss.service.clone())
        .collect();
    let keys: BTreeSet<&ServiceKey> = asked.chain(&open).collect();
    let counts: HashMap<ServiceKey, usize> = app.push.counts().into_iter().collect();
    let mut named = 0;
    let sight = |key: &ServiceKey| {
        let subscribers = counts.get(key).copied().unwrap_or_default();
        named += usize::from(subscribers > 0);
        let mut waiting = Vec::new();
        if subscribers > 0 && named <= NAMED_SERVICES {
            let all = app.push.subscribers(&key.namespace, key.group(), key.plain_name()).into_iter();
            waiting.extend(all.filter(|one| one.service == *key.name).take(watch::NAMED_SUBSCRIBERS).map(|one| {
                if matches!(&*one.app, "" | "unknown" | "-") { one.ip } else { format!("{:.60} ({})", one.app, one.ip) }
            }));
        }
        let watch = outages.watches.lock().get(key).cloned();
        Sight { service: key.clone(), is_settled, has_usable: has_usable(app, key), subscribers, waiting, watch }
    };
    keys.into_iter().map(sight).collect()
}

/// Watches for outages, and for troubles of the node, until it stops.
pub(crate) async fn run(app: Arc<App>) {
    let Ok(journal) = app.journal() else { return };
    let (stored, open) =
        journal.ask_until_answered(|database| Ok((database.memos(TOPIC)?, database.memos(troubles::TOPIC)?))).await;
    let stored = stored.iter().filter_map(|(_, json)| serde_json::from_str::<Watch>(json).ok());
    app.state()
        .outages
        .watches
        .lock()
        .extend(stored.map(|watch| (watch.loss.service.clone(), Watch { is_hearsay: true, ..watch })));
    let (mut troubles, grace_ms) = (troubles::Troubles::new(open), app.state().journal_settings.outage_ms);
    let (mut apart_ms, mut last_date) = (app.clock.now_ms(), (date_ms(), Instant::now()));
    for tick in 0_u64.. {
        tokio::time::sleep(TICK).await;
        if is_apart(&app) {
            apart_ms = app.clock.now_ms();
        }
        // After a start or a separation, clients get the same time to come back.
        let (now_ms, is_settled) = (date_ms(), app.clock.now_ms() >= apart_ms + grace_ms);
        discount_jump(&app, std::mem::replace(&mut last_date, (now_ms, Instant::now())), now_ms);
        let was_settled = app.state().outages.is_settled.swap(is_settled, Relaxed);
        let is_due = move |watch: &Watch| is_settled && watch.is_due(now_ms, grace_ms);
        let (looking, wants_all) = (app.clone(), tick % COMPARE_TICKS == 0 || is_settled != was_settled);
        let look = move || look(&looking, now_ms, is_due, wants_all);
        // An idle node keeps no thread for this.
        let is_idle = !journal.may_have_losses() && app.state().outages.watches.lock().is_empty();
        let keys = if is_idle { Vec::new() } else { tokio::task::spawn_blocking(look).await.unwrap_or_default() };
        if !keys.is_empty() || (wants_all && !was_settled && app.is_member()) {
            let (replies, app) = (survey::ask_peers(&app, Question::Outages(keys)).await, app.clone());
            let compare = move || compare(&app, replies.join(&app).sights, now_ms, is_due);
            // A panic has been logged, and the next tick tries again.
            let _ = tokio::task::spawn_blocking(compare).await;
        }
        troubles.look(&app, journal, grace_ms);
    }
}

/// Keeps a jump of the date since its last reading from beginning or ending an outage.
fn discount_jump(app: &App, (last_ms, read): (u64, Instant), now_ms: u64) {
    let jump_ms = now_ms.wrapping_sub(last_ms + read.elapsed().as_millis() as u64).cast_signed();
    if Duration::from_millis(jump_ms.unsigned_abs()) > TICK {
        app.state().outages.watches.lock().values_mut().for_each(|watch| watch.jumped_ms += jump_ms);
    }
}

/// Begins and ends watches. Returns the services that have to be compared with the other members.
fn look(app: &App, now_ms: u64, is_due: impl Fn(&Watch) -> bool, wants_all: bool) -> Vec<ServiceKey> {
    let (mut news, losses) = (News::default(), app.journal().map(Journal::take_losses).unwrap_or_default());
    let outages = &app.state().outages;
    let (mut watches, is_hearsay) = (outages.watches.lock(), !outages.is_settled.load(Relaxed));
    for loss in losses {
        let Loss { service, is_orderly, .. } = &loss;
        // An instance that has come and gone between two looks doesn't end an outage.
        let is_open = watches.get(service).is_some_and(Watch::is_open);
        if !is_open && watches.len() < if *is_orderly { MAX_WATCHES / 2 } else { MAX_WATCHES } {
            let (key, watch) = (service.clone(), Watch::new(loss, is_hearsay));
            news.note(&key, Some(&watch));
            watches.insert(key, watch);
        }
    }
    watches.retain(|key, watch| {
        let is_back = has_usable(app, key);
        let is_over = is_back || watch.is_outdated(now_ms);
        if is_over {
            news.entries.extend(watch.end(now_ms, is_back));
            news.note(key, None);
        }
        !is_over
    });
    let mut compared: Vec<_> = watches.values().filter(|watch| wants_all || is_due(watch)).collect();
    compared.sort_by_key(|watch| (!is_due(watch), watch.loss.at_ms));
    publish(app, news);
    compared.into_iter().take(MAX_COMPARED).map(|watch| watch.loss.service.clone()).collect()
}

/// Decides about the watches with what all members see.
fn compare(app: &App, sights: Vec<Sight>, now_ms: u64, is_due: impl Fn(&Watch) -> bool) {
    let mut by_service = HashMap::<ServiceKey, Vec<Sight>>::new();
    for sight in sights {
        by_service.entry(sight.service.clone()).or_default().push(sight);
    }
    let (mut news, mut watches) = (News::default(), app.state().outages.watches.lock());
    let is_settled = app.state().outages.is_settled.load(Relaxed);
    for (key, sights) in by_service {
        // This member may never have known the service.
        let open =
            sights.iter().filter_map(|sight| sight.watch.as_ref()).find(|watch| watch.is_open() && !watch.is_hearsay);
        if let Some(open) = open.filter(|open| !open.is_outdated(now_ms) && !is_settled && !has_usable(app, &key)) {
            watches.entry(key.clone()).or_insert_with(|| Watch::new(open.loss.clone(), true));
        }
        let Some(watch) = watches.get_mut(&key) else { continue };
        let before = (watch.loss.clone(), watch.phase.clone());
        let is_kept = watch.compare(&sights, now_ms, is_due(watch), &mut news.entries);
        watch.is_hearsay &= !is_settled;
        if !is_kept {
            watches.remove(&key);
            news.note(&key, None);
        } else if (&before.0, &before.1) != (&watch.loss, &watch.phase) {
            news.note(&key, Some(watch));
        }
    }
    publish(app, news);
}

fn publish(app: &App, News { entries, memos }: News) {
    for entry in &entries {
        tracing::warn!("{}", crate::error::one_line(&entry.to_string()));
    }
    if let Ok(journal) = app.journal() {
        journal.record(entries, memos);
    }
}
