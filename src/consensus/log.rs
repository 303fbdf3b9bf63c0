//! Gives openraft access to the Raft log and to the vote of this node. Both are kept in memory, so reading is fast.
//! Every change is written to disk before it is acknowledged.

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::ops::RangeBounds;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use openraft::storage::{LogFlushed, LogState, RaftLogStorage};
use openraft::{EntryPayload, OptionalSend, RaftLogReader, Vote};
use parking_lot::RwLock;
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::async_raft_log::AsyncRaftLog;
use super::entry::{CommandList, EncodedCommand, commands_in};
use super::group::Lineage;
use super::types::{Config, Entry, Fault, Id, Position, read_fault, write_fault};
use crate::error::{Error, Result};
use crate::model::format::{self, Level};
use crate::store::of_later_level;
use crate::store::raft_log::{self, Content, RaftLogUpdate, Shared};

/// Names of the values that are stored beside the Raft log entries: the number of this node, its vote, the lineage that
/// identifies its group, and a position. All entries up to that position have been deleted, because the snapshot
/// contains them.
pub(super) const ID: &str = "id";
pub(super) const VOTE: &str = "vote";
pub(super) const LINEAGE: &str = "lineage";
const PURGED: &str = "purged";
/// The name of the lineage of a group that has gone on without this node.
pub(super) const DISMISSED_BY: &str = "dismissed-by";
/// Approximate maximum size of the log entries in one message, in bytes. A single larger entry is sent alone.
const READ_BYTES: usize = 256 * 1024;

/// The Raft log. Clones share the same log.
#[derive(Clone)]
pub(super) struct Log {
    raft_log: AsyncRaftLog,
    state: Arc<RwLock<State>>,
    writes: Arc<Writes>,
}

/// Shows whether the writes to the Raft log make progress.
#[derive(Default)]
struct Writes {
    /// This lock is held during each write.
    busy: tokio::sync::Mutex<()>,
    begun: AtomicU64,
}

/// An entry of the log. It shares its bytes with the stored log and is decoded when it is read, so it takes memory once.
#[derive(Debug)]
struct CachedEntry {
    position: Position,
    /// The size of its commands.
    bytes: usize,
    json: Shared,
}

impl CachedEntry {
    fn new(entry: &Entry, json: Shared) -> Self {
        Self { position: entry.log_id, bytes: bytes(entry), json }
    }

    fn decode(&self) -> Result<Entry, Fault> {
        serde_json::from_slice(&self.json).map_err(read_fault)
    }
}

/// Encodes entries, and returns them by index.
fn to_cached(entries: &[Entry]) -> Result<BTreeMap<u64, CachedEntry>, Fault> {
    entries.iter().map(|entry| Ok((entry.log_id.index, CachedEntry::new(entry, json(entry)?)))).collect()
}

fn for_raft_log(entries: &BTreeMap<u64, CachedEntry>) -> Vec<(u64, Shared)> {
    entries.iter().map(|(index, cached)| (*index, cached.json.clone())).collect()
}

/// The content of the Raft log.
#[derive(Debug, Default)]
pub(super) struct State {
    pub(super) lineage: Lineage,
    entries: BTreeMap<u64, CachedEntry>,
    pub(super) vote: Option<Vote<Id>>,
    purged: Option<Position>,
    /// The highest format level of the commands that this log has had since it was opened.
    level: Level,
}

/// What a new Raft log contains at the beginning.
pub(super) struct Beginning {
    pub(super) lineage: Lineage,
    /// If this node founds a Raft group, this is the first log entry, and the position directly before it. Everything
    /// up to this position is already part of the node's data. If this node joins a group, this is `None`, because the
    /// leader sends the entries.
    pub(super) first: Option<(Position, Entry)>,
}

/// Encodes a value for the Raft log on disk as JSON. This format can still be read if a later version of openraft adds
/// fields.
pub(super) fn json<T: Serialize>(value: &T) -> Result<Shared, Fault> {
    serde_json::to_vec(value).map(Into::into).map_err(write_fault)
}

/// Decodes one of the values that are stored beside the Raft log entries, such as this node's vote. Returns `None` if
/// it doesn't exist or is null.
///
/// # Errors
/// [`Error::Setup`] if the record was written by an incompatible version.
pub(super) fn record<T: DeserializeOwned>(content: &Content, name: &str) -> Result<Option<T>> {
    let parse = |bytes: &Shared| serde_json::from_slice(bytes).map_err(|fault| unreadable(name, &fault));
    Ok(content.records.get(name).map(parse).transpose()?.flatten())
}

fn unreadable(what: &str, fault: &serde_json::Error) -> Error {
    Error::Setup(format!("can't read {what} in the Raft log: {fault}"))
}

/// Checks that this program can read the Raft log in the data folder `data`, and changes nothing. Call this before
/// anything in the folder is opened for writing.
///
/// # Errors
/// [`Error::Setup`] if the log or its snapshot has data of a later format level.
pub(crate) fn check_format(data: &Path) -> Result<()> {
    let dir = data.join(super::FOLDER);
    let state = State::read(&raft_log::peek(&dir)?)?;
    let is_readable = |entry: Entry| commands_in([&entry]).all(|command| command.command().is_ok());
    if !state.entries.values().all(|cached| cached.decode().is_ok_and(is_readable)) {
        return Err(of_later_level(&dir, "it has a command of an unknown kind"));
    }
    Ok(())
}

impl State {
    /// Decodes the content of the Raft log.
    ///
    /// # Errors
    /// [`Error::Setup`] if it was written by an incompatible version.
    pub(super) fn read(content: &Content) -> Result<Self> {
        let mut level = format::BASE;
        let parse = |(index, bytes): (&u64, &Shared)| {
            let entry = serde_json::from_slice(bytes).map_err(|fault| unreadable("an entry", &fault))?;
            level = commands_in([&entry]).map(EncodedCommand::level).fold(level, Level::max);
            Ok((*index, CachedEntry::new(&entry, bytes.clone())))
        };
        Ok(Self {
            lineage: record(content, LINEAGE)?.unwrap_or_default(),
            entries: content.entries.iter().map(parse).collect::<Result<_>>()?,
            vote: record(content, VOTE)?,
            purged: record(content, PURGED)?,
            level,
        })
    }

    pub(super) fn last(&self) -> Option<Position> {
        self.entries.last_key_value().map(|(_, cached)| cached.position).or(self.purged)
    }
}

impl Log {
    /// Creates the Raft log from its content on disk.
    ///
    /// # Errors
    /// [`Error::Setup`] if it was written by an incompatible version.
    pub(super) fn open(raft_log: AsyncRaftLog, content: &Content) -> Result<Self> {
        Ok(Self { raft_log, state: Arc::new(RwLock::new(State::read(content)?)), writes: Arc::default() })
    }

    /// Makes sure that the node `own` leads only after a new election. openraft would let a restarted leader go on in its
    /// term. If its disk has lost entries, it would then write different ones at the same positions.
    pub(super) fn resign(&self, own: Id) {
        if let Some(vote) = &mut self.state.write().vote
            && vote.leader_id.voted_for() == Some(own)
        {
            vote.committed = false;
        }
    }

    /// Returns a format level that all members know, because a leader has used it.
    pub(super) fn level(&self) -> Level {
        self.state.read().level
    }

    async fn write(&self, level: Level, update: RaftLogUpdate) -> Result<(), Fault> {
        let _busy = self.writes.busy.lock().await;
        self.writes.begun.fetch_add(1, Ordering::Relaxed);
        self.raft_log.write_at(level, update).await
    }

    /// Returns the serial number of the write that is under way, if there is one.
    pub(super) fn current_write(&self) -> Option<u64> {
        self.writes.busy.try_lock().is_err().then(|| self.writes.begun.load(Ordering::Relaxed))
    }

    /// Makes all writes wait until the guard is dropped.
    #[cfg(test)]
    pub(super) async fn hang(&self) -> tokio::sync::MutexGuard<'_, ()> {
        self.writes.busy.lock().await
    }

    /// Returns the position of the first entry after `after` that consists of `commands`.
    pub(super) fn find(&self, commands: &CommandList, after: Option<Position>) -> Option<Position> {
        let state = self.state.read();
        let later = state.entries.range(after.map_or(0, |at| at.index + 1)..).map(|(_, cached)| cached);
        later
            .filter(|cached| cached.bytes == commands.bytes())
            .filter_map(|cached| cached.decode().ok())
            .find(|entry| matches!(&entry.payload, EntryPayload::Normal(cached) if cached == commands))
            .map(|entry| entry.log_id)
    }

    /// Returns whether a log with this content has never contained any entry.
    pub(super) fn is_blank(content: &Content) -> Result<bool> {
        Ok(content.entries.is_empty() && record::<Position>(content, PURGED)?.is_none())
    }

    /// Returns the position of the last entry, or `None` if the log is empty.
    pub(super) fn last(&self) -> Option<Position> {
        self.state.read().last()
    }

    pub(super) fn lineage(&self) -> Lineage {
        self.state.read().lineage.clone()
    }

    /// Deletes all entries and the vote of this node, and starts a new log.
    pub(super) async fn begin(&self, Beginning { lineage, first }: Beginning) -> Result<(), Fault> {
        let (purged, entry) = first.unzip();
        let records = vec![(LINEAGE, json(&lineage)?), (PURGED, json(&purged)?), (VOTE, json(&None::<Vote<Id>>)?)];
        let entries = to_cached(entry.as_slice())?;
        let put = for_raft_log(&entries);
        self.write(format::BASE, RaftLogUpdate { remove: Some((0, u64::MAX)), put, records }).await?;
        *self.state.write() = State { lineage, entries, purged, ..State::default() };
        Ok(())
    }

    pub(super) async fn store_dismissal(&self, by: Option<&Lineage>) -> Result<(), Fault> {
        let records = vec![(DISMISSED_BY, json(&by)?)];
        self.write(format::BASE, RaftLogUpdate { records, ..RaftLogUpdate::default() }).await
    }

    /// Returns the index of each entry, and the size of its commands in bytes.
    pub(super) fn sizes(&self) -> Vec<(u64, usize)> {
        self.state.read().entries.iter().map(|(index, cached)| (*index, cached.bytes)).collect()
    }

    async fn remove(&self, from: u64, to: u64, purged: Option<Position>) -> Result<(), Fault> {
        let mut records = Vec::new();
        if let Some(position) = &purged {
            records.push((PURGED, json(position)?));
        }
        self.write(format::BASE, RaftLogUpdate { remove: Some((from, to)), records, ..RaftLogUpdate::default() })
            .await?;
        let removed: Vec<_> = {
            let mut state = self.state.write();
            state.purged = purged.or(state.purged);
            state.entries.extract_if(from..to, |_, _| true).collect()
        };
        // Freeing much memory would hold up the requests that share this thread.
        self.raft_log.snapshots().run(move || drop(removed)).await
    }
}

/// Returns the size of the commands in `entry`.
pub(super) fn bytes(entry: &Entry) -> usize {
    match &entry.payload {
        EntryPayload::Normal(commands) => commands.bytes(),
        EntryPayload::Blank | EntryPayload::Membership(_) => 0,
    }
}

impl RaftLogReader<Config> for Log {
    async fn try_get_log_entries<R: RangeBounds<u64> + Clone + Debug + OptionalSend>(
        &mut self,
        range: R,
    ) -> Result<Vec<Entry>, Fault> {
        self.state.read().entries.range(range).map(|(_, cached)| cached.decode()).collect()
    }

    async fn limited_get_log_entries(&mut self, start: u64, end: u64) -> Result<Vec<Entry>, Fault> {
        let state = self.state.read();
        let mut left = READ_BYTES;
        let fits = |(_, cached): &(&u64, &CachedEntry)| {
            let is_first = left == READ_BYTES;
            left = left.saturating_sub(cached.bytes + 1);
            is_first || left > 0
        };
        state.entries.range(start..end.max(start)).take_while(fits).map(|(_, cached)| cached.decode()).collect()
    }
}

impl RaftLogStorage<Config> for Log {
    type LogReader = Self;

    async fn get_log_state(&mut self) -> Result<LogState<Config>, Fault> {
        let state = self.state.read();
        Ok(LogState { last_purged_log_id: state.purged, last_log_id: state.last() })
    }

    async fn get_log_reader(&mut self) -> Self {
        self.clone()
    }

    async fn save_vote(&mut self, vote: &Vote<Id>) -> Result<(), Fault> {
        self.write(format::BASE, RaftLogUpdate { records: vec![(VOTE, json(vote)?)], ..RaftLogUpdate::default() })
            .await?;
        self.state.write().vote = Some(*vote);
        Ok(())
    }

    async fn read_vote(&mut self) -> Result<Option<Vote<Id>>, Fault> {
        Ok(self.state.read().vote)
    }

    async fn append<I>(&mut self, entries: I, callback: LogFlushed<Config>) -> Result<(), Fault>
    where
        I: IntoIterator<Item = Entry> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        let entries: Vec<Entry> = entries.into_iter().collect();
        let cached = to_cached(&entries)?;
        let put = for_raft_log(&cached);
        let level = commands_in(&entries).map(EncodedCommand::level).max().unwrap_or_default();
        self.write(level, RaftLogUpdate { put, ..RaftLogUpdate::default() }).await?;
        let mut state = self.state.write();
        state.entries.extend(cached);
        state.level = state.level.max(level);
        drop(state);
        callback.log_io_completed(Ok(()));
        Ok(())
    }

    async fn truncate(&mut self, from: Position) -> Result<(), Fault> {
        self.remove(from.index, u64::MAX, None).await
    }

    async fn purge(&mut self, upto: Position) -> Result<(), Fault> {
        self.raft_log.snapshots().wait_until_stored(upto).await?;
        let upto = self.state.read().purged.map_or(upto, |purged| purged.max(upto));
        self.remove(0, upto.index.saturating_add(1), Some(upto)).await
    }
}
