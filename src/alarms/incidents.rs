//! Notices when a service needs an operator, because it is down, unstable or reduced.
//!
//! ```text
//!  commit -> setbacks -> board: look -> the sights of all members -> board: compare -> suspects -> journal
//!  subscribers, minimums -> demands --^
//! ```
//!
//! The `board` has all rules, and this file gives it the time, the peers and the journal. Its state is kept in memos of
//! the journal, so it outlasts a restart. The form *down* is an *outage*, and has that kind in the journal.
//!
//! Each member decides for itself, but first asks the others what they see: they may have the subscribers, or know that
//! the process has died. Members adopt each other's outages and dismissals, so all have the same entries for them.
//! A member is *settled* when it has been in touch with most others for 30 s. Until then it begins no incident, and the
//! settled members know better what has happened.

mod board;
mod demands;
mod failures;
mod series;
mod shortfall;
mod stays;
mod suspects;
#[cfg(test)]
mod tests;
mod watch;

use std::collections::HashMap;
use std::fmt;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use super::{Node, misses, troubles};
use crate::commit::date_ms;
use crate::error::{Error, Result, one_line};
use crate::journal::Journal;
use crate::model::address::ip_of;
use crate::model::journal::{Suspect, Why};
use crate::model::{ServiceKey, is_app_name};
use crate::os::task::spawn_blocking;
use crate::telemetry::targets;
use board::{Board, JOB_TIMES, News, Now, TOPICS};
use stays::{Stays, WEEK_MS};
pub(crate) use watch::Sight;
use watch::{Phase, Subscribers};

const TICK: Duration = Duration::from_millis(500);
/// Members compare their boards once in this many ticks, and also whenever an outage is due.
const COMPARE_TICKS: u64 = 4;
/// The node looks for empty services with subscribers this many times within `outage_ms`, so every 5 s by default.
const DEMAND_CHECKS: u64 = 6;
/// Subscribers are named for at most this many services, because each service needs a search of all subscribers.
const NAMED_SERVICES: usize = 20;

/// The incidents of a node.
#[derive(Default)]
pub(crate) struct Incidents {
    board: Mutex<Board>,
    is_settled: AtomicBool,
    /// Whether a member has asked about an empty service that has no watch here. That member may have an outage for it.
    /// So this one asks back, because an answer has all open outages.
    is_prompted: AtomicBool,
}

/// What is wrong with a service.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Form {
    /// It has no usable instance. That becomes an outage if it lasts.
    Down { is_outage: bool },
    /// Its instances crash again and again, or it loses the last one again and again.
    Unstable { times: usize, has_crashed: bool },
    /// It has too few instances. `size` is its stated minimum, or what it had before half of them crashed.
    Reduced { usable: usize, size: usize, is_stated: bool },
}

impl fmt::Display for Form {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Down { .. } => write!(f, "down"),
            Self::Unstable { times, has_crashed: true } => write!(f, "unstable with {times} crashes"),
            Self::Unstable { times, .. } => write!(f, "unstable with {times} losses of its only usable instance"),
            Self::Reduced { usable, size, is_stated: true } => {
                write!(f, "reduced to {usable} of {size} needed instances")
            }
            Self::Reduced { usable, size, .. } => write!(f, "reduced from {size} instances to {usable}"),
        }
    }
}

/// A service that is in trouble at present.
pub(crate) struct Incident {
    pub(crate) service: ServiceKey,
    pub(crate) form: Form,
    /// When it began, in Unix ms.
    pub(crate) since_ms: u64,
    /// The instance that has failed then, and why. A service can be down or below its minimum without one.
    pub(crate) ended: Option<(String, Why)>,
    pub(crate) subscribers: Subscribers,
    pub(crate) suspects: Vec<Suspect>,
}

/// Returns the incidents, and the outages that are about to begin.
pub(crate) fn all(node: &impl Node) -> Vec<Incident> {
    node.alarms().incidents.board.lock().incidents(node.registry(), date_ms())
}

/// Ends the incident of a service although it is not well. The other members follow within seconds.
pub(crate) fn dismiss(node: &impl Node, key: &ServiceKey, user: Option<String>, address: Option<String>) -> Result<()> {
    let (journal, mut board) = (node.journal()?, node.alarms().incidents.board.lock());
    let news = board.dismiss(node.registry(), key, &Phase::Dismissed { at_ms: date_ms(), user, address });
    publish(journal, &board, news.ok_or_else(|| Error::Input(format!("{} has no outage", key.name)))?);
    Ok(())
}

/// Says what this node sees of the given services, and of those that have an incident here.
pub(crate) fn sights(node: &impl Node, keys: &[ServiceKey]) -> Vec<Sight> {
    let incidents = &node.alarms().incidents;
    let mut sights = incidents.board.lock().sights(node.registry(), keys, incidents.is_settled.load(Relaxed));
    let (counts, mut named): (HashMap<ServiceKey, usize>, _) = (node.push().counts().into_iter().collect(), 0);
    for Sight { service: key, subscribers, waiting, watch, series, listened, .. } in &mut sights {
        *subscribers = counts.get(key).copied().unwrap_or_default();
        named += usize::from(*subscribers > 0);
        if *subscribers > 0 && named <= NAMED_SERVICES {
            let all = node.push().subscribers(&key.namespace, key.group(), key.plain_name()).into_iter();
            waiting.extend(
                all.filter(|one| one.service == *key.name)
                    .take(watch::NAMED_SUBSCRIBERS)
                    .map(|one| if is_app_name(&one.app) { format!("{:.60} ({})", one.app, one.ip) } else { one.ip }),
            );
        }
        let crashed = series.iter().flat_map(|series| series.failures().chain(series.first()));
        let lost = crashed.map(|crash| &crash.instance).chain(watch.iter().map(|watch| &watch.loss.instance));
        let addresses = lost.filter_map(|instance| ip_of(instance.rsplit_once(':')?.0));
        listened.extend(addresses.flat_map(|address| node.push().listeners().changed_keys_at(address.to_canonical())));
    }
    for sight in sights.iter_mut().filter(|sight| !sight.has_usable && sight.watch.is_none()) {
        incidents.is_prompted.store(true, Relaxed);
        let Ok(stays) = read_stays(node, sight.service.clone()) else { break };
        sight.week = stays.week(JOB_TIMES * node.rules().outage_ms);
    }
    sights
}

/// Reads the last week of a service from the journal. This may take seconds, so the board must not be locked.
fn read_stays(node: &impl Node, key: ServiceKey) -> Result<Stays> {
    let now_ms = date_ms();
    node.journal()?
        .read(move |database| database.timeline(&key, now_ms.saturating_sub(WEEK_MS), now_ms))
        .map(Stays::from)
}

/// Reads the memos. It also lets the listeners that come back after the start count for the latest publications.
async fn restore(node: &impl Node, journal: &Journal) -> troubles::Troubles {
    let (stored, open, changes) = journal
        .ask_until_answered(|database| {
            let [watches, series, written_off] = TOPICS.map(|topic| database.memos(topic));
            let changes = database.deliberate_changes(date_ms().saturating_sub(suspects::SPAN_MS)).unwrap_or_default();
            Ok(([watches?, series?, written_off?], database.memos(troubles::TOPIC)?, changes))
        })
        .await;
    let (board, news) = Board::restored(node.rules().clone(), node.registry(), stored, date_ms());
    publish(journal, &board, news);
    *node.alarms().incidents.board.lock() = board;
    for key in changes.iter().rev().filter_map(|change| change.subject.configuration()) {
        node.push().listeners().note_audience(&key);
    }
    troubles::Troubles::new(open)
}

/// Watches for incidents, and for troubles of the node, until it stops.
pub(crate) async fn run(node: Arc<impl Node>) {
    let Ok(journal) = node.journal() else { return };
    let (mut troubles, grace_ms) = (restore(&*node, journal).await, node.rules().outage_ms);
    let (mut apart_ms, mut last_date) = (node.awake_ms(), (date_ms(), Instant::now()));
    let incidents = &node.alarms().incidents;
    let demand_ticks = (grace_ms / DEMAND_CHECKS).div_ceil(TICK.as_millis() as u64).max(1);
    for tick in 0_u64.. {
        tokio::time::sleep(TICK).await;
        let is_apart = node.is_apart();
        if is_apart {
            apart_ms = node.awake_ms();
        }
        // After a start or a separation, clients get the same time to come back.
        let now = Now { ms: date_ms(), is_settled: node.awake_ms() >= apart_ms + grace_ms, is_apart };
        discount_jump(&*node, std::mem::replace(&mut last_date, (now.ms, Instant::now())), now.ms);
        incidents.board.lock().mutes.clone_from(&node.alarms().notifications.settings.read().mutes);
        let was_settled = incidents.is_settled.swap(now.is_settled, Relaxed);
        let (looking, wants_all) = (node.clone(), tick % COMPARE_TICKS == 0 || now.is_settled != was_settled);
        let checks_demands = tick % demand_ticks == 0;
        let look = move || look(&*looking, now, wants_all, checks_demands).unwrap_or_default();
        // An idle node keeps no thread for this.
        let may_have_demands = checks_demands && node.push().subscription_count() + node.push().streams().count() > 0;
        let is_idle = !may_have_demands && !journal.may_have_setbacks() && incidents.board.lock().is_empty();
        let keys = if is_idle { Vec::new() } else { spawn_blocking(look).await.unwrap_or_default() };
        let may_lack_outage = wants_all && (incidents.is_prompted.swap(false, Relaxed) || !was_settled);
        if !keys.is_empty() || (may_lack_outage && node.is_member()) {
            let sights = node.ask_sights(keys).await;
            let node = node.clone();
            // A panic has been logged, and the next tick tries again.
            let _ = spawn_blocking(move || compare(&*node, sights, now)).await;
        }
        if tick % (suspects::SPAN_MS / TICK.as_millis() as u64) == 0 {
            node.push().listeners().age_audience();
        }
        troubles.look(&*node, journal, grace_ms);
    }
}

/// Tells the board if the date has jumped since its last reading.
fn discount_jump(node: &impl Node, (last_ms, read): (u64, Instant), now_ms: u64) {
    let jump_ms = now_ms.wrapping_sub(last_ms + read.elapsed().as_millis() as u64).cast_signed();
    if Duration::from_millis(jump_ms.unsigned_abs()) > TICK {
        node.alarms().incidents.board.lock().shift(jump_ms);
    }
}

/// Returns the services that have to be compared with the other members.
fn look(node: &impl Node, now: Now, wants_all: bool, checks_demands: bool) -> Result<Vec<ServiceKey>> {
    let journal = node.journal()?;
    let board = &node.alarms().incidents.board;
    let unexamined = board.lock().unexamined(now.ms);
    for key in unexamined {
        let Ok(stays) = read_stays(node, key.clone()) else { break };
        board.lock().examine(&key, &stays);
    }
    let subscribed = checks_demands.then(|| node.push().counts().into_iter().map(|(key, _)| key).collect());
    let setbacks = journal.take_setbacks();
    let mut board = board.lock();
    let news = board.look(node.registry(), setbacks, now);
    let demanded = subscribed.map(|keys| board.check_demands(node.registry(), keys, now)).unwrap_or_default();
    // A milder form may follow an outage, and then belongs into the same message.
    let keys = board.to_compare(&demanded, now, wants_all || !news.entries.is_empty());
    publish(journal, &board, news);
    Ok(keys)
}

fn compare(node: &impl Node, sights: Vec<Sight>, now: Now) -> Result<()> {
    let (journal, board) = (node.journal()?, &node.alarms().incidents.board);
    let mut news = board.lock().compare(node.registry(), sights, now);
    let from_ms = board.lock().suspects_from_ms(&news);
    // The journal may take seconds, so the board isn't locked meanwhile. An alarm without suspects beats none.
    let changes = from_ms.and_then(|ms| journal.read(move |database| database.deliberate_changes(ms)).ok());
    misses::explain_outages(node, &mut news.entries);
    let mut board = board.lock();
    board.name_suspects(&mut news, &changes.unwrap_or_default());
    publish(journal, &board, news);
    Ok(())
}

fn publish(journal: &Journal, board: &Board, news: News) {
    for entry in &news.entries {
        tracing::warn!(target: targets::INCIDENTS, "{}", one_line(&entry.to_string()));
    }
    let memos = board.memos(&news);
    journal.record(news.entries, memos);
}
