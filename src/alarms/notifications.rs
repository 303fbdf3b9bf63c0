//! Sends chosen entries of the journal to the receiver that the settings name.
//!
//! A task follows the journal. Its cursor is a memo, and only passes an entry that has been delivered, so each is
//! delivered at least once, unless the receiver refuses its text (see `sieve`).
//! Entries that come close together share one message.
//!
//! In a cluster, every member has most entries, and each follows its own journal. Before a member sends, it asks the
//! others. It leaves an entry to a member with a lower address that has it too, and skips those that another one has
//! delivered. So there is no sender to elect, and none to lose.

mod outbox;
mod sieve;
mod unmatched;

use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use parking_lot::{Mutex, RwLock};
use serde::{Deserialize, Serialize};

use super::Node;
use crate::commit::date_ms;
use crate::error::Result;
use crate::journal::{Filter, Journal, MAX_PAGE, Memo, Visible};
use crate::model::journal::Entry;
use crate::model::labels::Labels;
use crate::os::task::spawn_blocking;
use crate::settings::NotifySettings;
use crate::telemetry::targets;
use crate::webhook::{self, Failure, Notification, Obstacle};
use outbox::Outbox;
pub(crate) use outbox::{Progress, Token};
use unmatched::Unmatched;

/// The topic of the memo that holds the cursor.
const TOPIC: &str = "notify";
/// The topic of the memos about delivered outages, of which a member that was away may learn hours later.
const DELIVERED: &str = "delivered";
const TICK: Duration = Duration::from_millis(500);
/// The namespaces of the settings are looked up once in this many ticks.
const MATCH_TICKS: u64 = 4;
/// When notifications are switched on, reading begins this many entries back, so that the entries of the start are sent.
const LOOK_BACK: i64 = 1_000;

/// What the task shares with the rest of the node.
#[derive(Default)]
pub(crate) struct Notifications {
    pub(crate) settings: RwLock<NotifySettings>,
    outbox: Mutex<Outbox>,
    pub(crate) delivered: AtomicU64,
    pub(crate) failed: AtomicU64,
    /// Why the last attempt has failed.
    failure: Mutex<Option<String>>,
    unmatched: Mutex<Vec<Unmatched>>,
}

impl Notifications {
    pub(crate) fn waiting(&self) -> u64 {
        self.outbox.lock().len() as u64
    }

    pub(crate) fn failure(&self) -> Option<String> {
        self.failure.lock().clone()
    }

    pub(crate) fn unmatched(&self) -> Vec<Unmatched> {
        self.unmatched.lock().clone()
    }

    /// Says how far this member has come with each of the entries that another one asks about.
    pub(crate) fn progress(&self, tokens: &[Token]) -> Vec<Progress> {
        self.outbox.lock().progress(tokens)
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
struct Cursor {
    /// All entries up to this id are done.
    id: i64,
    /// When notifications were switched on, in Unix ms. Nothing earlier is sent.
    since_ms: u64,
}

struct Sender<'a, N> {
    node: &'a N,
    journal: &'a Journal,
    shared: &'a Notifications,
    /// How far the journal has been read. It is `None` while notifications are off.
    read: Option<Cursor>,
    stored: Option<Cursor>,
}

/// Sends notifications until the node stops.
pub(crate) async fn run(node: Arc<impl Node>) {
    let journal = node.journal();
    let (stored, delivered) =
        journal.ask_until_answered(|database| Ok((database.memo(TOPIC, "cursor")?, database.memos(DELIVERED)?))).await;
    let (shared, stored) = (&node.alarms().notifications, stored.and_then(|json| serde_json::from_str(&json).ok()));
    shared.outbox.lock().remember(delivered.iter().filter_map(|(json, _)| serde_json::from_str(json).ok()));
    let mut sender = Sender { node: &*node, journal, shared, read: stored, stored };
    let (mut off_ms, mut last) = (node.started_ms(), NotifySettings::default());
    for tick in 0..=u64::MAX {
        let settings = shared.settings.read().clone();
        if std::mem::replace(&mut last, settings.clone()) != settings {
            shared.outbox.lock().forget_failures();
        }
        if tick % MATCH_TICKS == 0 {
            unmatched::check(&*node, &settings);
        }
        if settings.url.is_empty() {
            (sender.read, off_ms, *shared.failure.lock()) = (None, date_ms(), None);
            shared.outbox.lock().clear();
        } else {
            if let Err(error) = sender.read_on(&settings, off_ms).await {
                tracing::debug!(target: targets::NOTIFICATIONS, %error, "the journal is read for notifications later");
            }
            sender.deliver(settings).await;
        }
        sender.store_cursor();
        tokio::time::sleep(TICK).await;
    }
}

/// Leaves out the entries and suspects of other `namespaces`. A near name stays, because it explains its entry.
fn keep_chosen(entries: &mut Vec<Entry>, namespaces: &[String], labels: &Labels) {
    let is_chosen = |entry: &Entry| {
        let id = &entry.subject.namespace;
        namespaces.is_empty()
            || id.is_empty()
            || labels.spellings(id).any(|text| namespaces.iter().any(|one| one == text))
    };
    entries.retain(is_chosen);
    for entry in entries {
        entry.hints.suspects.retain(|suspect| is_chosen(&suspect.change));
    }
}

impl<N: Node> Sender<'_, N> {
    /// Moves new entries from the journal to the outbox.
    async fn read_on(&mut self, settings: &NotifySettings, off_ms: u64) -> Result<()> {
        let last_id = self.journal.condition().last_id;
        let cursor = self.read.get_or_insert(Cursor { id: (last_id - LOOK_BACK).max(0), since_ms: off_ms });
        cursor.since_ms = cursor.since_ms.min(date_ms());
        while cursor.id != last_id && self.shared.outbox.lock().has_room() {
            let (after, from_ms) = (Some(cursor.id), Some(cursor.since_ms));
            let filter = Filter { kinds: settings.kinds.clone(), after, from_ms, size: MAX_PAGE, ..Filter::default() };
            let visible: Visible = Box::new(|_| true);
            let mut page = self.journal.ask(move |database| database.page(&filter, &visible)).await?;
            keep_chosen(&mut page.entries, &settings.namespaces, &self.node.registry().settings().labels());
            self.shared.outbox.lock().add(page.entries, self.node.awake_ms());
            cursor.id = page.last;
            if page.last >= last_id {
                break;
            }
        }
        Ok(())
    }

    /// Sends one message, if one is due and no other member sends it.
    async fn deliver(&mut self, settings: NotifySettings) {
        let (node, shared) = (self.node, self.shared);
        let Some(tokens) = shared.outbox.lock().due(node.awake_ms()) else { return };
        let peers = node.ask_progress(tokens).await;
        let own = node.address();
        let peers: Vec<_> = peers.into_iter().map(|(address, progress)| (*address < *own, progress)).collect();
        let entries = shared.outbox.lock().claim(&peers);
        if entries.is_empty() {
            shared.failure.lock().take_if(|_| shared.waiting() == 0);
            return;
        }
        let telling = shared.outbox.lock().telling();
        let notification = Notification { node: own, entries, telling, labels: node.registry().settings().labels() };
        let sent = spawn_blocking(move || webhook::send(&settings, &notification)).await;
        let stopping = |_| Err(Failure { reason: "the node is stopping".into(), obstacle: Obstacle::Receiver });
        let failure = sent.unwrap_or_else(stopping).err();
        let is_done = shared.outbox.lock().finish(failure.as_ref().map(|one| one.obstacle), node.awake_ms());
        if let Some(Failure { reason, .. }) = &failure {
            let next = if is_done { "a notice has taken its place" } else { "will be sent again" };
            tracing::warn!(
                target: targets::NOTIFICATIONS,
                "a notification could not be delivered, and {next}: {reason}"
            );
        }
        (if failure.is_some() { &shared.failed } else { &shared.delivered }).fetch_add(1, Relaxed);
        *shared.failure.lock() = failure.filter(|_| !is_done).map(|failure| failure.reason);
    }

    fn store_cursor(&mut self) {
        let mut outbox = self.shared.outbox.lock();
        let cursor = self.read.map(|read| Cursor { id: outbox.first_id().map_or(read.id, |first| first - 1), ..read });
        let memo = |(token, is_kept): (Token, bool)| {
            let key = serde_json::to_string(&token).unwrap_or_default();
            Memo { topic: DELIVERED, key, value: is_kept.then(String::new) }
        };
        let mut memos: Vec<_> = outbox.take_lasting(date_ms()).into_iter().map(memo).collect();
        if cursor != std::mem::replace(&mut self.stored, cursor) {
            let value = cursor.and_then(|cursor| serde_json::to_string(&cursor).ok());
            memos.push(Memo { topic: TOPIC, key: "cursor".into(), value });
        }
        self.journal.record(Vec::new(), memos);
    }
}
