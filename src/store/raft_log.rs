//! Stores the Raft log of a node on disk, together with one snapshot and a few named records such as the node's vote.
//! This file only stores bytes, and the module `consensus` knows what they mean.
//!
//! The Raft log is a write-ahead log in a folder of its own, so damage to the other data of the node doesn't affect
//! it. Everything except the snapshot is also kept in memory, which keeps recovery simple: after a failed write, the
//! whole content is written to a new file and the older files are removed. A Raft log that grows continues in a new file
//! every few MiB, and removes an older one when Raft has deleted all its entries.
//!
//! When any part of a Raft log is damaged, the whole Raft log is renamed and replaced by an empty one. The node then
//! joins the Raft group as a new member with a new ID. With its old ID it could vote twice in the same election,
//! because the record of its first vote may be lost.

pub(crate) mod snapshot;

use std::collections::{BTreeMap, VecDeque};
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use super::datadir::layout::SNAPSHOT;
use super::datadir::{DataDir, free_name, utc};
use super::wal::{self, Wal};
use super::{StoreError, codec};
use crate::error::{Error, Result};
use crate::model::Durability;
use crate::model::format::Level;
use snapshot::SnapshotStore;

/// The Raft log continues in a new file when the newest one has this many bytes, and a quarter of what the others have.
const ROLL_BYTES: u64 = if cfg!(test) { 1 << 20 } else { 4 << 20 };
/// About how many bytes a batch takes in a file beside its content.
const BATCH_BYTES: usize = 200;
/// In every mode, an update is synced if the last sync was this long ago. Only a sync shows that the disk fails.
const SYNC_INTERVAL: Duration = Duration::from_secs(1);
/// Largest size in bytes that an update of the stored Raft data can have. A larger size can only come from damaged
/// data.
const MAX_BYTES: usize = 1 << 30;

/// Bytes that several values share without copying them.
pub(crate) type Shared = Arc<[u8]>;

/// What one member of a Raft group has stored: its log entries, and a few records such as its vote.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Content {
    /// Raft log entries by index. There are no gaps between the indexes.
    pub entries: BTreeMap<u64, Shared>,
    /// Small values that Raft stores besides the log entries, such as this member's vote. The key is the name of the
    /// value.
    pub records: BTreeMap<String, Shared>,
}

/// Changes to the stored Raft data of this node. They are written as one batch, so either all of them become durable or
/// none.
#[derive(Debug, Clone, Default)]
pub(crate) struct RaftLogUpdate {
    /// The range of log entries to remove: the first index, and the index after the last one. `(4, 9)` removes the
    /// entries 4 to 8. This happens before the entries in `put` are inserted.
    pub remove: Option<(u64, u64)>,
    /// Log entries to insert, with their indexes. An existing entry with the same index is replaced.
    pub put: Vec<(u64, Shared)>,
    /// Small named values to store, such as this member's vote. A stored value with the same name is replaced.
    pub records: Vec<(&'static str, Shared)>,
}

/// The form in which a [`RaftLogUpdate`] is stored: the range of Raft log entries to remove, the new log entries, and
/// other named values, such as this member's vote.
type Stored = (Option<(u64, u64)>, Vec<(u64, Shared)>, Vec<(String, Shared)>);

/// A snapshot of the data that a Raft group shares, taken after a certain log entry.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Snapshot {
    /// Metadata of the snapshot in openraft's format, such as the index of the last log entry in the snapshot.
    pub head: Vec<u8>,
    /// The data in the snapshot, in encoded form.
    pub body: Vec<u8>,
}

/// An open Raft log, which stores the entries and votes of this node. Its methods wait for the disk.
#[derive(Debug)]
pub(crate) struct RaftLog {
    content: Content,
    snapshots: SnapshotStore,
    disk: Option<Disk>,
}

#[derive(Debug)]
struct Disk {
    log: Wal,
    is_synced: bool,
    synced_at: Instant,
    /// Updates that couldn't be written to disk. The next attempt writes them to a new file first, and then a copy of
    /// all data. The older files are removed only after that. So if the copy is interrupted, the older files and these
    /// updates together still contain everything.
    unwritten: Vec<Vec<u8>>,
    /// The files to which nothing is written any more, the oldest first.
    older: VecDeque<OlderFile>,
    /// The size of the updates in the newest file.
    newest_bytes: u64,
}

#[derive(Debug)]
struct OlderFile {
    /// All entries that only this file and those before it contain have an index below this one.
    end: u64,
    /// The number of the first batch after this file.
    next_batch: u64,
    bytes: u64,
}

impl RaftLog {
    /// Opens the Raft log in the folder `dir` or creates an empty one. A damaged Raft log is renamed and replaced by an
    /// empty one, which is logged as an error. With [`Durability::Off`] the Raft log exists only in memory.
    ///
    /// If the disk can't be written now, the Raft log is returned nevertheless, and its writes fail until
    /// [`rewrite`](Self::rewrite) succeeds.
    ///
    /// # Errors
    /// [`Error::Setup`] when the folder can't be used or another version of nacre wrote the Raft log. The files are left
    /// unchanged.
    pub(crate) fn open(dir: &Path, durability: Durability, wall_now_ms: u64) -> Result<Self> {
        if durability == Durability::Off {
            return Ok(Self {
                content: Content::default(),
                snapshots: SnapshotStore::Memory(Arc::default()),
                disk: None,
            });
        }
        let (mut log, mut content, damage) = read(dir)?;
        if let Some(damage) = damage {
            drop(log);
            let aside = move_aside(dir, "damaged", wall_now_ms)?;
            tracing::error!(moved_aside = ?aside, "{} was damaged: {damage}", dir.display());
            (log, content, _) = read(dir)?;
        }
        snapshot::remove_unfinished(&DataDir::at(dir));
        let (is_synced, newest_bytes) = (durability == Durability::Synced, log.size().0);
        let synced_at = Instant::now();
        let mut disk = Disk { log, is_synced, synced_at, unwritten: Vec::new(), older: VecDeque::new(), newest_bytes };
        // The disk keeps no room for the copy of a long log, so that is only made if it frees more than it takes.
        let bytes: u64 = content.entries.values().map(|entry| entry.len() as u64).sum();
        let is_long = bytes > ROLL_BYTES.max(newest_bytes / 2);
        let opened = if is_long { disk.roll(&content) } else { disk.rewrite(&content) };
        let raft_log = Self { content, snapshots: SnapshotStore::Folder(DataDir::at(dir)), disk: Some(disk) };
        if let Err(reason) = opened {
            tracing::error!("{} can't be written: {reason}", dir.display());
        }
        Ok(raft_log)
    }

    /// Returns the stored Raft log entries and other Raft values, such as this member's vote.
    pub(crate) fn content(&self) -> &Content {
        &self.content
    }

    /// Notes that the next update has data of this format level.
    pub(crate) fn raise_level(&mut self, level: Level) {
        if let Some(disk) = &mut self.disk {
            disk.log.raise_level(level);
        }
    }

    /// Applies `update` to the content in memory and writes it to disk. The content in memory changes even when the
    /// write fails.
    ///
    /// # Errors
    /// The reason why the write failed. No later update is durable until [`rewrite`](Self::rewrite) succeeds.
    pub(crate) fn write(&mut self, update: RaftLogUpdate) -> Result<(), StoreError> {
        let has_records = !update.records.is_empty();
        let removed = update.remove;
        let records = update.records.into_iter().map(|(name, record)| (name.to_owned(), record)).collect();
        let stored: Stored = (update.remove, update.put, records);
        let bytes = codec::encode(&stored);
        self.content.apply(stored);
        let Some(disk) = &mut self.disk else { return Ok(()) };
        let bytes = bytes?;
        if let Err(reason) = disk.write(&bytes, has_records) {
            disk.unwritten.push(bytes);
            return Err(reason);
        }
        disk.free_space(&self.content, removed)
    }

    /// Copies all Raft data of this node to a new file and removes the older files. The new file has no outdated
    /// entries. After a failed write, no further update can be stored until this function has succeeded.
    pub(crate) fn rewrite(&mut self) -> Result<(), StoreError> {
        self.disk.as_mut().map_or(Ok(()), |disk| disk.rewrite(&self.content))
    }

    /// Fails like a write if the files have just been found to be gone or replaced.
    pub(crate) fn check_in_place(&mut self) -> Result<(), StoreError> {
        self.disk.as_mut().filter(|disk| disk.log.is_writable()).map_or(Ok(()), |disk| disk.log.check_in_place())
    }

    /// Syncs the updates that the durability mode has left unsynced. This fails like a write.
    pub(crate) fn sync(&mut self) -> Result<(), StoreError> {
        let log = self.disk.as_mut().map(|disk| &mut disk.log);
        log.filter(|log| log.is_writable() && log.has_unsynced()).map_or(Ok(()), |log| log.sync())
    }

    /// Whether the Raft data of this node are stored on disk and not only in memory.
    pub(crate) fn is_on_disk(&self) -> bool {
        self.disk.is_some()
    }

    /// Makes all writes fail until [`rewrite`](Self::rewrite) is called.
    #[cfg(test)]
    pub(crate) fn break_disk(&mut self) {
        self.disk.as_mut().unwrap().log.fail();
    }

    /// Keeps the tasks of a killed node from changing a snapshot in memory.
    #[cfg(test)]
    pub(crate) fn detached(self) -> Self {
        Self { snapshots: SnapshotStore::Memory(Arc::new(self.snapshots.open().unwrap().into())), ..self }
    }

    /// Stores `snapshot` durably and replaces the previous one. If this fails, the previous snapshot remains.
    pub(crate) fn save_snapshot(&mut self, snapshot: Snapshot) -> Result<(), StoreError> {
        let saved = self.snapshots.save(&snapshot.head, |sink| sink(&snapshot.body));
        saved.map(drop).map_err(|error| StoreError::because(format_args!("{SNAPSHOT} can't be written"), &error))
    }

    /// Gives access to the snapshot in pieces.
    pub(crate) fn snapshots(&self) -> &SnapshotStore {
        &self.snapshots
    }
}

/// Returns an unused path beside the folder `dir`. Its name consists of the folder's name, the reason `why` and the
/// current time, for example `raft.damaged-20260921T141320Z`.
pub(crate) fn name_beside(dir: &Path, why: &str, wall_now_ms: u64) -> PathBuf {
    let name = dir.file_name().unwrap_or_default().to_string_lossy();
    free_name(dir.parent().unwrap_or(Path::new("")), &format!("{name}.{why}-{}", utc(wall_now_ms)))
}

/// Renames the folder `dir`, so that the next [`RaftLog::open`] creates an empty Raft log. Returns the new path, or
/// `None` when the folder doesn't exist. [`name_beside`] chooses the new name.
///
/// # Errors
/// [`Error::Setup`] when the folder can't be renamed.
pub(crate) fn move_aside(dir: &Path, why: &str, wall_now_ms: u64) -> Result<Option<PathBuf>> {
    let aside = name_beside(dir, why, wall_now_ms);
    match DataDir::at(dir).move_to(&aside) {
        Ok(()) => Ok(Some(aside)),
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        Err(error) => Err(Error::Setup(format!("{} can't be moved aside: {error}", dir.display()))),
    }
}

/// Returns what can be read of the Raft log in `dir`, and changes nothing. A Raft log of format 1 looks empty.
///
/// # Errors
/// [`Error::Setup`] when the files can't be read, or when they or the snapshot have a later format level.
pub(crate) fn peek(dir: &Path) -> Result<Content> {
    let mut content = Content::default();
    if !dir.is_dir() {
        return Ok(content);
    }
    content.replay(&DataDir::at(dir))?;
    match SnapshotStore::Folder(DataDir::at(dir)).open() {
        Ok(Some((_, body))) if body.is_of_later_level() => {
            Err(wal::of_later_level(dir, "its snapshot has rows of an unknown kind"))
        }
        _ => Ok(content),
    }
}

/// Reads the stored Raft data in the folder `dir`. Returns the open log, its content, and a description of the damage
/// if there is any.
fn read(dir: &Path) -> Result<(Wal, Content, Option<String>)> {
    DataDir::at(dir).check().map_err(|error| Error::Setup(error.to_string()))?;
    let mut content = Content::default();
    let (log, found) = Wal::open(dir, |folder| content.replay(folder))?;
    Ok((log, content, (!found.damage.is_empty()).then(|| found.damage.join("; "))))
}

/// Describes the damage that a start would find in the Raft log in `dir` and in its snapshot. This changes nothing.
pub(super) fn damage(dir: &Path) -> Result<Vec<String>> {
    let folder = DataDir::at(dir);
    let mut content = Content::default();
    let mut damage = content.replay(&folder)?.damage;
    // A former Nacos leaves a folder where nacre keeps its snapshot file. That is no damage, because a single node with
    // an empty Raft log starts without reading the snapshot.
    if content.entries.is_empty() && dir.join(SNAPSHOT).is_dir() {
        return Ok(damage);
    }
    let had_snapshot = dir.join(SNAPSHOT).exists();
    match SnapshotStore::Folder(folder).open() {
        Ok(None) if had_snapshot => damage.push(format!("its {SNAPSHOT} is damaged")),
        Ok(_) => {}
        Err(error) => damage.push(format!("its {SNAPSHOT} can't be read: {error}")),
    }
    Ok(damage)
}

impl Content {
    fn replay(&mut self, folder: &DataDir) -> Result<wal::WalReport> {
        let mut found = wal::read(folder, &mut |_, bytes| {
            self.apply(codec::decode(bytes, MAX_BYTES)?);
            Ok(())
        })?;
        let gap = self.entries.keys().zip(self.entries.keys().skip(1)).find(|(one, next)| **one + 1 != **next);
        found.damage.extend(gap.map(|(one, next)| format!("the entries between {one} and {next} are missing")));
        Ok(found)
    }

    fn apply(&mut self, (remove, put, records): Stored) {
        if let Some((from, to)) = remove {
            self.entries.retain(|number, _| *number < from || *number >= to);
        }
        self.entries.extend(put);
        self.records.extend(records);
    }

    /// Returns a batch with all records.
    fn encoded_records(&self) -> Result<Vec<u8>, StoreError> {
        encode((None, vec![], self.records.clone().into_iter().collect()))
    }
}

fn encode(stored: Stored) -> Result<Vec<u8>, StoreError> {
    Ok(codec::encode(&stored)?)
}

impl Disk {
    /// Removes the older files in which nothing is needed any more, and begins a new file after a large one. The latest
    /// update has `removed` this range of entries.
    fn free_space(&mut self, content: &Content, removed: Option<(u64, u64)>) -> Result<(), StoreError> {
        if let Some((from, to)) = removed {
            // Later entries with these indexes go to newer files.
            self.older.iter_mut().filter(|file| file.end <= to).for_each(|file| file.end = file.end.min(from));
            let unneeded = self.older.iter().take_while(|file| content.entries.range(..file.end).next().is_none());
            if let Some((last, file)) = unneeded.enumerate().last() {
                self.log.sync()?;
                self.log.drop_older(file.next_batch, 0)?;
                self.older.drain(..=last);
            }
        }
        if self.newest_bytes > ROLL_BYTES.max(self.older.iter().map(|file| file.bytes).sum::<u64>() / 4) {
            self.log.sync()?;
            self.roll(content)?;
        }
        Ok(())
    }

    /// Continues in a new file, which begins with all records.
    fn roll(&mut self, content: &Content) -> Result<(), StoreError> {
        self.log.begin_generation()?;
        let (next_batch, bytes) = (self.log.written_generation().first(), std::mem::take(&mut self.newest_bytes));
        self.write(&content.encoded_records()?, true)?;
        let end = content.entries.last_key_value().map_or(0, |(index, _)| index + 1);
        self.older.push_back(OlderFile { end, next_batch, bytes });
        Ok(())
    }

    fn rewrite(&mut self, content: &Content) -> Result<(), StoreError> {
        self.log.begin_generation()?;
        self.copy(content).inspect_err(|_| self.log.abandon_generation())?;
        self.older.clear();
        self.newest_bytes = self.log.written_generation().file_bytes();
        Ok(())
    }

    fn write(&mut self, bytes: &[u8], has_records: bool) -> Result<(), StoreError> {
        self.log.append([bytes])?;
        self.newest_bytes += (bytes.len() + BATCH_BYTES) as u64;
        // Records are synced in every mode, because a member that forgets its vote could vote twice in one election.
        let is_synced = self.is_synced || has_records || self.synced_at.elapsed() >= SYNC_INTERVAL;
        if is_synced {
            self.log.sync()?;
            self.synced_at = Instant::now();
        } else {
            self.log.flush_in_place()?;
        }
        if has_records {
            // These data may contain this member's vote in a Raft election. So also sync the file `tail`, which holds
            // the number of the last write. If a damaged disk loses the vote later, the next start notices that a write
            // is missing.
            self.log.sync_tail();
        }
        Ok(())
    }

    fn copy(&mut self, content: &Content) -> Result<(), StoreError> {
        self.log.append(self.unwritten.iter().map(Vec::as_slice))?;
        // Write each log entry as a batch of its own, because all of them together may exceed the largest size of a
        // batch.
        let entries =
            content.entries.iter().map(|(number, entry)| encode((None, vec![(*number, entry.clone())], vec![])));
        for batch in std::iter::once(content.encoded_records()).chain(entries) {
            self.log.append([&*batch?])?;
        }
        // The copy replaces the file that holds the vote, so it is synced in every mode too.
        self.log.sync()?;
        let copy = self.log.written_generation();
        copy.verify()?;
        // `drop_older` would use the time in its second argument only to rename damaged files. There are none here, so
        // any time will do.
        self.log.drop_older(copy.first(), 0)?;
        self.unwritten.clear();
        Ok(())
    }
}

#[cfg(test)]
impl RaftLog {
    /// Reads the whole snapshot. A damaged one counts as missing.
    pub(super) fn snapshot(&self) -> Option<Snapshot> {
        let (head, body) = self.snapshots().open().unwrap()?;
        Some(Snapshot { head, body: body.read(0, usize::MAX).unwrap() })
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    fn raft_log(dir: &Path) -> RaftLog {
        RaftLog::open(dir, Durability::Synced, 1_790_000_000_000).unwrap()
    }

    fn put(numbers: std::ops::Range<u64>) -> RaftLogUpdate {
        let entry = |number: u64| (number, format!("entry {number}").into_bytes().into());
        RaftLogUpdate { put: numbers.map(entry).collect(), ..RaftLogUpdate::default() }
    }

    fn numbers(raft_log: &RaftLog) -> Vec<u64> {
        raft_log.content().entries.keys().copied().collect()
    }

    #[test]
    fn what_is_written_is_there_after_an_open() {
        let dir = tempfile::tempdir().unwrap();
        let at = dir.path().join("a/b");
        let mut first = raft_log(&at);
        first.write(put(1..6)).unwrap();
        first.write(RaftLogUpdate { remove: Some((4, 9)), records: vec![("vote", [7].into())], ..put(4..5) }).unwrap();
        first.write(RaftLogUpdate { remove: Some((0, 2)), ..RaftLogUpdate::default() }).unwrap();
        let snapshot = Snapshot { head: b"head".to_vec(), body: vec![1; 300_000] };
        first.save_snapshot(snapshot.clone()).unwrap();
        let content = first.content().clone();
        drop(first);
        let again = raft_log(&at);
        assert_eq!((again.content(), numbers(&again)), (&content, vec![2, 3, 4]));
        assert_eq!(again.content().records.get("vote").map(|value| value.to_vec()), Some(vec![7]));
        assert_eq!(again.snapshot(), Some(snapshot));
    }

    #[test]
    fn deleted_entries_free_their_files_and_the_others_stay() {
        let dir = tempfile::tempdir().unwrap();
        let mut raft_log = raft_log(dir.path());
        raft_log.write(RaftLogUpdate { records: vec![("vote", [7].into())], ..RaftLogUpdate::default() }).unwrap();
        for index in 0..60_u64 {
            let (put, remove) = (vec![(index, vec![1; 100_000].into())], Some((0, index.saturating_sub(3))));
            raft_log.write(RaftLogUpdate { put, remove, ..RaftLogUpdate::default() }).unwrap();
        }
        let (content, (bytes, files)) = (raft_log.content().clone(), raft_log.disk.as_ref().unwrap().log.size());
        assert!(bytes < 6_000_000 && files <= 2, "{bytes} bytes in {files} files");
        drop(raft_log);
        assert!(*self::raft_log(dir.path()).content() == content);
    }

    #[test]
    fn a_long_log_is_not_copied_at_a_start_and_a_new_log_frees_it() {
        let dir = tempfile::tempdir().unwrap();
        let entry = |index| RaftLogUpdate { put: vec![(index, vec![1; 200_000].into())], ..RaftLogUpdate::default() };
        let mut first = raft_log(dir.path());
        (1_000..1_020).for_each(|index| first.write(entry(index)).unwrap());
        let oldest = file(dir.path());
        drop(first);
        let mut again = raft_log(dir.path());
        assert!(oldest.exists() && numbers(&again).len() == 20);
        again.write(RaftLogUpdate { remove: Some((0, u64::MAX)), ..entry(1) }).unwrap();
        assert!(!oldest.exists());
        drop(again);
        assert_eq!(numbers(&raft_log(dir.path())), [1]);
    }

    #[test]
    fn a_vote_waits_for_the_disk_in_every_mode() {
        for durability in [Durability::Synced, Durability::Written, Durability::Interval] {
            let dir = tempfile::tempdir().unwrap();
            let mut raft_log = RaftLog::open(dir.path(), durability, 0).unwrap();
            raft_log.disk.as_ref().unwrap().log.faults().sync.set(true);
            let vote = RaftLogUpdate { records: vec![("vote", [7].into())], ..RaftLogUpdate::default() };
            assert_eq!(raft_log.write(vote), Err("sync failed as asked".into()), "{durability:?}");
        }
    }

    #[test]
    fn a_failing_disk_is_soon_noticed_in_every_mode() {
        for durability in [Durability::Written, Durability::Interval] {
            let dir = tempfile::tempdir().unwrap();
            let mut raft_log = RaftLog::open(dir.path(), durability, 0).unwrap();
            let disk = raft_log.disk.as_mut().unwrap();
            disk.log.faults().sync.set(true);
            disk.synced_at -= SYNC_INTERVAL;
            assert_eq!(raft_log.write(put(1..2)), Err("sync failed as asked".into()), "{durability:?}");
        }
    }

    #[test]
    fn a_log_at_rest_is_synced_once() {
        let dir = tempfile::tempdir().unwrap();
        let mut raft_log = RaftLog::open(dir.path(), Durability::Written, 0).unwrap();
        for (index, is_synced_first) in [(1, true), (2, false)] {
            let disk = raft_log.disk.as_mut().unwrap();
            disk.log.faults().sync.set(false);
            disk.synced_at += 3_600 * SYNC_INTERVAL;
            raft_log.write(put(index..index + 1)).unwrap();
            if is_synced_first {
                raft_log.sync().unwrap();
            }
            raft_log.disk.as_mut().unwrap().log.faults().sync.set(true);
            assert_eq!(raft_log.sync().is_ok(), is_synced_first);
        }
    }

    #[test]
    fn a_failed_write_is_healed_from_memory() {
        let dir = tempfile::tempdir().unwrap();
        let mut first = raft_log(dir.path());
        first.write(put(1..3)).unwrap();
        first.break_disk();
        assert!(first.write(put(3..4)).is_err());
        assert!(first.write(put(4..5)).is_err());
        first.rewrite().unwrap();
        first.write(put(5..6)).unwrap();
        drop(first);
        assert_eq!(numbers(&raft_log(dir.path())), [1, 2, 3, 4, 5]);
    }

    /// Raft log entries are removed while the disk can't be written. Later, a rewrite stores the remaining entries in a
    /// new file. If the process is killed before it deletes the older file, that file still contains the removed
    /// entries. They must not come back at the next start.
    #[test]
    fn what_a_failed_write_removed_does_not_come_back_with_an_older_file() {
        let dir = tempfile::tempdir().unwrap();
        let mut first = raft_log(dir.path());
        first.write(put(1..9)).unwrap();
        first.break_disk();
        assert!(first.write(RaftLogUpdate { remove: Some((4, 9)), ..RaftLogUpdate::default() }).is_err());
        let (older, kept) = (file(dir.path()), fs::read(file(dir.path())).unwrap());
        first.rewrite().unwrap();
        drop(first);
        fs::create_dir(older.parent().unwrap()).unwrap();
        fs::write(older, kept).unwrap();
        assert_eq!(numbers(&raft_log(dir.path())), [1, 2, 3]);
    }

    /// Returns the path of the file with the Raft data. It is in the folder that the file `CURRENT` names.
    fn file(dir: &Path) -> PathBuf {
        dir.join(fs::read_to_string(dir.join("CURRENT")).unwrap().trim()).join("db")
    }

    #[test]
    fn a_raft_log_with_damage_is_moved_aside_also_when_only_its_end_is_gone() {
        let dir = tempfile::tempdir().unwrap();
        let at = dir.path().join("group");
        let mut first = raft_log(&at);
        first.write(put(1..3)).unwrap();
        let before = fs::read(file(&at)).unwrap();
        first.write(put(3..4)).unwrap();
        let path = file(&at);
        drop(first);
        fs::write(path, before).unwrap();
        assert!(numbers(&raft_log(&at)).is_empty());
        let names: Vec<String> =
            fs::read_dir(dir.path()).unwrap().map(|entry| entry.unwrap().file_name().into_string().unwrap()).collect();
        assert!(names.iter().any(|name| name.starts_with("group.damaged-2026")), "{names:?}");
    }

    #[test]
    fn a_damaged_snapshot_is_none() {
        let dir = tempfile::tempdir().unwrap();
        let mut first = raft_log(dir.path());
        first.save_snapshot(Snapshot { head: vec![1], body: vec![2; 100] }).unwrap();
        let path = dir.path().join(SNAPSHOT);
        let mut bytes = fs::read(&path).unwrap();
        bytes[50] ^= 1;
        fs::write(&path, bytes).unwrap();
        assert_eq!(first.snapshot(), None);
    }
}
