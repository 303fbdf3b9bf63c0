//! Notices when a service needs an operator, because it is down, unstable or reduced.
//!
//! ```text
//!  commit -> swings ------> board: look -> the sights of all members -> board: compare -> suspects -> journal
//!  subscribers, minimums ---^
//! ```
//!
//! The rules only count usable instances, and never match a crash with its replacement. They are in `state`, which the
//! `board` keeps for each service. This file gives them the time, the peers and the journal, whose memos outlast a
//! restart. The form *down* is an *outage*, and has that kind in the journal.
//!
//! Each member decides for itself, but first asks the others what they see: they may have the subscribers, or know that
//! the process has died. Members adopt each other's outages and dismissals, so all have the same entries for them.
//! A member is *settled* when it has been in touch with most others for 30 s. Until then it begins no incident, and the
//! settled members know better what has happened.

mod board;
mod count;
mod memos;
mod sight;
mod state;
mod suspects;
#[cfg(test)]
mod tests;
mod watch;

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use super::troubles::Troubles;
use super::{Node, misses};
use crate::commit::date_ms;
use crate::error::{Error, Result, one_line};
use crate::journal::{Database, Journal};
use crate::model::journal::{Action, Entry, MARKED_UNHEALTHY, Suspect, Why};
use crate::model::rejection::Rejection;
use crate::model::{ServiceKey, is_app_name};
use crate::os::task::spawn_blocking;
use crate::settings::JournalSettings;
use crate::telemetry::targets;
use board::Board;
use count::{Count, WEEK_MS};
pub(crate) use sight::Sight;
use sight::{NAMED_SUBSCRIBERS, Subscribers, Week};
use watch::Phase;

const TICK: Duration = Duration::from_millis(500);
/// Members compare their boards once in this many ticks, and also whenever an outage is due.
const COMPARE_TICKS: u64 = 4;
/// The node looks for empty services with subscribers this many times within `outage_ms`, so every 5 s by default.
const DEMAND_CHECKS: u64 = 6;
/// Subscribers are named for at most this many services, because each of them may have thousands.
const NAMED_SERVICES: usize = 20;
/// Applications have this many times `outage_ms` to start in any order.
const PATIENCE_TIMES: u64 = 10;
/// The journal has room for one state at rest in this many bytes of its size limit. A memo takes a tenth of that.
const ROOM_BYTES: u64 = 6_000;

/// The situation of this member at one look, with the durations of its settings.
#[derive(Debug, Clone, Copy)]
struct Now {
    /// Unix time in ms.
    ms: u64,
    is_settled: bool,
    /// Whether it misses the clients of most others, so that their instances expire here although they live.
    is_apart: bool,
    /// How many ms are left of the time that applications have to start together with the node.
    patience_ms: u64,
    outage_ms: u64,
    unstable_ms: u64,
    reduced_ms: u64,
}

/// The incidents of a node.
#[derive(Default)]
pub(crate) struct Incidents {
    board: Mutex<Board>,
    is_settled: AtomicBool,
    /// When the node began to watch, on the clock for heartbeats.
    began_ms: AtomicU64,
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
    /// It has too few instances. `size` is its stated minimum, or its usual number.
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
    /// A service can be down or below its minimum although no instance has failed.
    pub(crate) ended: Option<Ended>,
    pub(crate) subscribers: Subscribers,
    pub(crate) suspects: Vec<Suspect>,
}

/// The instance with whose failure an incident began.
pub(crate) struct Ended {
    pub(crate) instance: String,
    pub(crate) cause: Why,
    pub(crate) rejection: Option<Rejection>,
    is_orderly: bool,
}

impl Ended {
    /// Whether a request has set its health. Every other request that ends an instance is orderly.
    pub(crate) fn is_marked(&self) -> bool {
        self.cause == Why::Request && !self.is_orderly
    }

    /// Returns why it has ended, as the end of a sentence.
    pub(crate) fn explained(&self) -> &'static str {
        let cause = if self.is_marked() { MARKED_UNHEALTHY } else { self.cause.explained() };
        self.rejection.map_or(cause, Rejection::explained)
    }
}

/// Completes the `entry` about the beginning of an incident.
fn explained(entry: Entry, detail: String, ended: Option<Ended>) -> Entry {
    let Some(ended) = ended else { return Entry { detail, ..entry } };
    let is_exact = ended.is_marked() || ended.rejection.is_some();
    let detail = if is_exact { format!("{detail}, {}", ended.explained()) } else { detail };
    Entry { instance: Some(ended.instance), cause: Some(ended.cause), detail, ..entry }
}

fn now(node: &impl Node) -> Now {
    let Incidents { is_settled, began_ms, .. } = &node.alarms().incidents;
    let JournalSettings { outage_ms, unstable_ms, reduced_ms, .. } = *node.rules();
    let patience_ms = (began_ms.load(Relaxed) + PATIENCE_TIMES * outage_ms).saturating_sub(node.awake_ms());
    let is_apart = node.is_apart();
    let is_settled = is_settled.load(Relaxed) && !is_apart;
    Now { ms: date_ms(), is_settled, is_apart, patience_ms, outage_ms, unstable_ms, reduced_ms }
}

/// Returns the incidents, and the outages that are about to begin.
pub(crate) fn all(node: &impl Node) -> Vec<Incident> {
    let now = now(node);
    node.alarms().incidents.board.lock().incidents(now)
}

/// Ends the incident of a service although it is not well. The other members follow within seconds.
pub(crate) fn dismiss(node: &impl Node, key: &ServiceKey, user: Option<String>, address: Option<String>) -> Result<()> {
    let (journal, mut board) = (node.journal(), node.alarms().incidents.board.lock());
    let entries = board.dismiss(key, Phase::Dismissed { at_ms: date_ms(), user, address });
    publish(journal, &mut board, entries.ok_or_else(|| Error::Input(format!("{} has no outage", key.name)))?);
    Ok(())
}

/// Says what this node sees of the given services, and of those that have an incident here.
pub(crate) fn sights(node: &impl Node, keys: &[ServiceKey]) -> Vec<Sight> {
    let incidents = &node.alarms().incidents;
    let now = now(node);
    let mut sights = incidents.board.lock().sights(node.registry(), keys, now);
    let mut named = 0;
    for Sight { service: key, subscribers, waiting, state, listened, .. } in &mut sights {
        *subscribers = node.push().count_of(key);
        named += usize::from(*subscribers > 0);
        if *subscribers > 0 && named <= NAMED_SERVICES {
            let all = node.push().subscribers_of(key).into_iter();
            waiting.extend(
                all.take(NAMED_SUBSCRIBERS)
                    .map(|one| if is_app_name(&one.app) { format!("{:.60} ({})", one.app, one.ip) } else { one.ip }),
            );
        }
        *listened = suspects::listened(state, node.push().listeners(), now.ms);
    }
    for sight in sights.iter_mut().filter(|sight| !sight.has_usable && sight.watch().is_none()) {
        incidents.is_prompted.store(true, Relaxed);
        if sight.state.counted_ms.is_none() {
            let key = sight.service.clone();
            let read = move |database: &Database| database.timeline(&key, now.ms.saturating_sub(WEEK_MS), now.ms);
            let Ok(past) = node.journal().read(read) else { break };
            sight.week = Week::of(&Count::of_past(past, now), now.ms);
        }
    }
    sights
}

/// Reads the memos. It also lets the listeners that come back after the start count for the latest publications.
async fn restore(node: &Arc<impl Node>, journal: &Journal) {
    let (stored, changes) = journal
        .ask_until_answered(|database| {
            let [states, watches, series, written_off] = memos::TOPICS.map(|topic| database.memos(topic));
            let changes = database.deliberate_changes(date_ms().saturating_sub(suspects::SPAN_MS)).unwrap_or_default();
            Ok(([states?, watches?, series?, written_off?], changes))
        })
        .await;
    for subject in changes.iter().rev().map(|change| &change.subject) {
        let users = subject.value().map(|value| node.registry().configurations().users_of(&value)).unwrap_or_default();
        let keys = users.into_iter().map(|(key, _)| key).chain(subject.configuration());
        keys.for_each(|key| node.push().listeners().note_audience(&key));
    }
    let node = node.clone();
    let journal = journal.clone();
    let restore = move || {
        let now = now(&*node);
        let (states, migration) = memos::read(stored, now.unstable_ms);
        journal.record(Vec::new(), migration);
        let reports = journal.take_reports();
        let mut board = Board::with(states);
        board.resume(node.registry(), &reports, node.downtime_ms(), now);
        let entries = board.look(node.registry(), reports, now);
        publish(&journal, &mut board, entries);
        *node.alarms().incidents.board.lock() = board;
    };
    // A panic has been logged, and the board begins empty.
    let _ = spawn_blocking(restore).await;
}

/// Watches for incidents, and for troubles of the node, until it stops.
pub(crate) async fn run(node: Arc<impl Node>) {
    let journal = node.journal();
    let incidents = &node.alarms().incidents;
    incidents.began_ms.store(node.awake_ms(), Relaxed);
    let mut troubles = Troubles::restored(&*node, journal).await;
    restore(&node, journal).await;
    let grace_ms = node.rules().outage_ms;
    let (mut apart_ms, mut last_date) = (node.awake_ms(), (date_ms(), Instant::now()));
    let demand_ticks = (grace_ms / DEMAND_CHECKS).div_ceil(TICK.as_millis() as u64).max(1);
    for tick in 0..=u64::MAX {
        tokio::time::sleep(TICK).await;
        if node.is_apart() {
            apart_ms = node.awake_ms();
        }
        // After a start or a separation, clients get the same time to come back.
        let is_settled = node.awake_ms() >= apart_ms + grace_ms;
        let was_settled = incidents.is_settled.swap(is_settled, Relaxed);
        discount_jump(&*node, &mut last_date);
        incidents.board.lock().mutes.clone_from(&node.alarms().notifications.settings.read().mutes);
        let (looking, wants_all) = (node.clone(), tick % COMPARE_TICKS == 0 || is_settled != was_settled);
        let checks_demands = tick % demand_ticks == 0;
        let look = move || look(&*looking, wants_all, checks_demands).unwrap_or_default();
        // An idle node keeps no thread for this.
        let may_have_demands = checks_demands && node.push().subscription_count() + node.push().streams().count() > 0;
        let is_idle = !may_have_demands && !journal.has_reports() && !incidents.board.lock().is_busy();
        let keys = if is_idle { Vec::new() } else { spawn_blocking(look).await.unwrap_or_default() };
        let may_lack_outage = wants_all && (incidents.is_prompted.swap(false, Relaxed) || !was_settled);
        if !keys.is_empty() || (may_lack_outage && node.is_member()) {
            let sights = node.ask_sights(keys.clone()).await;
            discount_jump(&*node, &mut last_date);
            let node = node.clone();
            // A panic has been logged, and the next tick tries again.
            let _ = spawn_blocking(move || compare(&*node, &keys, sights)).await;
        }
        if tick % (suspects::SPAN_MS / TICK.as_millis() as u64) == 0 {
            node.push().listeners().age_audience();
        }
        troubles.look(&*node, journal, grace_ms);
    }
}

/// Tells the board if the date has jumped since its `last` reading.
fn discount_jump(node: &impl Node, last: &mut (u64, Instant)) {
    let (last_ms, read) = std::mem::replace(last, (date_ms(), Instant::now()));
    let jump_ms = last.0.wrapping_sub(last_ms + read.elapsed().as_millis() as u64).cast_signed();
    if Duration::from_millis(jump_ms.unsigned_abs()) > TICK {
        node.alarms().incidents.board.lock().states.values_mut().for_each(|state| state.shift(jump_ms));
    }
}

/// Returns the services that have to be compared with the other members.
fn look(node: &impl Node, wants_all: bool, checks_demands: bool) -> Result<Vec<ServiceKey>> {
    let journal = node.journal();
    let subscribed = checks_demands.then(|| node.push().counts().into_iter().map(|(key, _)| key).collect());
    let reports = journal.take_reports();
    let now = now(node);
    let mut board = node.alarms().incidents.board.lock();
    let entries = board.look(node.registry(), reports, now);
    subscribed.into_iter().for_each(|keys| board.ask(node.registry(), keys, now));
    // A milder form may follow an outage, and then belongs into the same message.
    let keys = board.to_compare(now, wants_all || !entries.is_empty(), checks_demands);
    publish(journal, &mut board, entries);
    Ok(keys)
}

fn compare(node: &impl Node, asked: &[ServiceKey], mut sights: Vec<Sight>) -> Result<()> {
    let (journal, board) = (node.journal(), &node.alarms().incidents.board);
    let mut listened = suspects::Listened::new();
    for sight in &mut sights {
        listened.entry(sight.service.clone()).or_default().append(&mut sight.listened);
    }
    let now = now(node);
    let mut entries = board.lock().compare(node.registry(), asked, sights, now);
    let begun =
        entries.iter().filter(|entry| entry.action == Action::Began).filter_map(|entry| entry.subject.service());
    let from_ms = begun.filter_map(|key| suspects::failures_ms(board.lock().states.get(&key)?).into_iter().min()).min();
    // The journal may take seconds, so the board isn't locked meanwhile. An alarm without suspects beats none.
    let read =
        |ms: u64| journal.read(move |database| database.deliberate_changes(ms.saturating_sub(suspects::SPAN_MS)));
    let changes = from_ms.and_then(|ms| read(ms).ok()).unwrap_or_default();
    misses::explain_outages(node, &mut entries);
    let mut board = board.lock();
    suspects::name(&mut board, &mut entries, &listened, &changes, node.registry());
    publish(journal, &mut board, entries);
    Ok(())
}

fn publish(journal: &Journal, board: &mut Board, entries: Vec<Entry>) {
    for entry in &entries {
        tracing::warn!(target: targets::INCIDENTS, "{}", one_line(&entry.to_string()));
    }
    let room = journal.condition().limit_bytes.max(1 << 20) / ROOM_BYTES;
    let memos = board.take_memos(&entries, room as usize, date_ms());
    journal.record(entries, memos);
}
