//! Records in the file `tail` which batch of a log was synced last, and when the node was last alive.
//!
//! A log that has lost its last batches looks like a shorter log without damage. To detect such a loss, nacre writes
//! the number of each batch to this file. It only does so after the batch is on disk, because the system may write this
//! file back first. A power cut would then look like damage.
//!
//! The file has two slots of 80 bytes, which are written alternately. If a crash interrupts a write, the other slot is
//! still valid. The slots never move, so they can be written even when the disk is full. Between them lies the
//! *signature* of the run that has opened the file. It only serves that run to recognize its files after a remount.
//! After them comes the [`list`] of the log's generations.
//!
//! A node at rest seldom writes the file. In between, a [`LivenessMark`] says for how long the newer slot has stayed
//! true.

mod list;

use std::fs::{File, OpenOptions};
use std::io::{self, Read, Seek, SeekFrom};
use std::path::Path;

use parking_lot::Mutex;

use crate::os::files::{AtOffset, is_same_file};
use crate::os::liveness::LivenessMark;
use crate::os::sync::{sync_content, sync_file, sync_folder};
pub(in crate::store) use list::GenerationList;

const MAGIC: &[u8; 8] = b"NACRETL2";
const SLOT_BYTES: usize = 80;
/// The slots are in different sectors of the disk, so an interrupted write damages only one of them.
const SLOT_DISTANCE: u64 = 512;
const SIGNATURE_AT: u64 = 256;
const LIST_AT: u64 = 1_024;
/// These letters follow the checksum of a slot if their flags are set. A release writes zeros for those that it doesn't know.
const RUNNING: u8 = b'R';
const HAS_NOTE: u8 = b'N';
const HAS_LIST: u8 = b'L';

/// The content of the file `tail`. It says where the log ends and when the node was last running.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(in crate::store) struct Checkpoint {
    /// Number of the last batch that was synced.
    pub(in crate::store) batch: u64,
    /// The first batch after the last restart or failed write. Older files may have failed ones from here on.
    pub(in crate::store) cut: u64,
    /// Number of rows in the registry. The next start only uses it as an estimate.
    pub(in crate::store) rows: u64,
    /// Number of rows in the log, including replaced ones. It may be off by the rows of one batch.
    pub(in crate::store) logged_rows: u64,
    /// When the node last noted that it was running, in Unix milliseconds.
    pub(in crate::store) alive_ms: u64,
    /// When the disk last had all rows of the node, in Unix milliseconds. It stays the same while writes fail.
    pub(in crate::store) complete_ms: u64,
    /// The lead of the cluster's clock over that of this machine, in milliseconds.
    pub(in crate::store) ahead_ms: u64,
    /// Whether the node ran on after `alive_ms`, instead of closing the store.
    pub(in crate::store) is_running: bool,
    /// See [`Store::vouch_for_note`](crate::store::Store::vouch_for_note).
    pub(in crate::store) has_note: bool,
    /// Whether the [`GenerationList`] counts. Releases up to 0.5.0 leave it outdated, and clear this flag.
    pub(in crate::store) has_list: bool,
}

/// The result of reading the file `tail`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::store) enum TailState {
    Missing,
    Unreadable,
    Valid(Checkpoint),
}

impl TailState {
    pub(in crate::store) fn valid(self) -> Option<Checkpoint> {
        match self {
            Self::Valid(checkpoint) => Some(checkpoint),
            Self::Missing | Self::Unreadable => None,
        }
    }
}

/// The open file `tail`.
#[derive(Debug)]
pub(in crate::store) struct Tail {
    file: File,
    written: Mutex<Written>,
}

/// What this process has written to the tail.
#[derive(Debug)]
struct Written {
    /// The content of each slot. It is unknown after an error, because the disk may then show an earlier one.
    slots: [Option<(u64, Checkpoint)>; 2],
    /// Number of times that the file was written. Each write stores it, so the slot with the higher number is newer.
    count: u64,
    liveness_mark: LivenessMark,
}

impl Tail {
    /// Reads the newer slot of the file at `path`.
    pub(in crate::store) fn read(path: &Path) -> TailState {
        match File::open(path) {
            // An empty file is left behind when the very first start is interrupted.
            Ok(file) if file.metadata().is_ok_and(|file| file.len() == 0) => TailState::Missing,
            Ok(file) => newest(&file).map_or(TailState::Unreadable, |(count, checkpoint)| {
                let later = LivenessMark::read(path, &slot_body(count, &checkpoint));
                TailState::Valid(later.map_or(checkpoint, |ms| Checkpoint {
                    alive_ms: ms,
                    complete_ms: ms,
                    ..checkpoint
                }))
            }),
            Err(error) if error.kind() == io::ErrorKind::NotFound => TailState::Missing,
            Err(_) => TailState::Unreadable,
        }
    }

    /// Reads the list in the file at `path`. Returns `None` if it is missing or damaged.
    pub(in crate::store) fn read_list(path: &Path) -> Option<GenerationList> {
        let mut file = File::open(path).ok()?;
        let mut bytes = Vec::new();
        file.seek(SeekFrom::Start(LIST_AT)).and_then(|_| file.read_to_end(&mut bytes)).ok()?;
        GenerationList::decode(&bytes)
    }

    /// Opens or creates the file at `path`, and returns when both slots have `checkpoint` on the disk.
    pub(in crate::store) fn open(path: &Path, checkpoint: &Checkpoint) -> io::Result<Self> {
        let file = OpenOptions::new().read(true).write(true).create(true).truncate(false).open(path)?;
        let written = Written {
            slots: [None; 2],
            count: newest(&file).map_or(0, |(count, _)| count),
            liveness_mark: LivenessMark::default(),
        };
        let tail = Self { file, written: Mutex::new(written) };
        tail.write(checkpoint)?;
        tail.write(checkpoint)?;
        sync_file(&tail.file)?;
        path.parent().map_or(Ok(()), sync_folder)?;
        Ok(tail)
    }

    pub(in crate::store) fn sign(&self, signature: u128) -> io::Result<()> {
        self.file.write_whole_at(&signature.to_le_bytes(), SIGNATURE_AT)
    }

    /// Returns the signature in the file at `path`.
    pub(super) fn signature(path: &Path) -> Option<u128> {
        let mut bytes = [0; 16];
        File::open(path).ok()?.read_all_at(&mut bytes, SIGNATURE_AT).ok()?;
        Some(u128::from_le_bytes(bytes))
    }

    /// Writes `checkpoint` to the older slot without a sync, unless the file [is overwritten](Self::is_overwritten).
    pub(in crate::store) fn write(&self, checkpoint: &Checkpoint) -> io::Result<()> {
        if self.is_overwritten() {
            return Ok(());
        }
        let mut written = self.written.lock();
        written.count += 1;
        let Written { slots: [even, odd], count, .. } = &mut *written;
        let (slot, at) = if count.is_multiple_of(2) { (even, 0) } else { (odd, SLOT_DISTANCE) };
        let result = self.file.write_whole_at(&encode(*count, checkpoint), at);
        *slot = result.is_ok().then_some((*count, *checkpoint));
        result
    }

    /// Replaces the list, and returns when it is on disk. A file that [is overwritten](Self::is_overwritten) stays as it is.
    pub(in crate::store) fn write_list(&self, list: &GenerationList) -> io::Result<()> {
        let bytes = list.encode();
        let mut found = vec![0; bytes.len()];
        if (self.file.read_all_at(&mut found, LIST_AT).is_ok() && found == bytes) || self.is_overwritten() {
            return Ok(());
        }
        self.file.write_whole_at(&bytes, LIST_AT).and_then(|()| self.sync())
    }

    /// Notes that the last checkpoint is still true and complete at `now_ms`, without writing to the file, whose path is
    /// `path`. Returns `false` if that is not possible.
    pub(in crate::store) fn prolong(&self, path: &Path, now_ms: u64) -> bool {
        let mut written = self.written.lock();
        let last = written.slots.into_iter().flatten().find(|(count, _)| *count == written.count);
        last.is_some_and(|(count, checkpoint)| {
            written.liveness_mark.write(path, &slot_body(count, &checkpoint), now_ms)
        })
    }

    /// Writes a liveness mark that prolongs no checkpoint. If the next start finds it, the machine has not gone down.
    pub(in crate::store) fn begin_liveness_mark(&self, path: &Path) {
        self.written.lock().liveness_mark.write(path, &[], 0);
    }

    /// Waits until everything that was written to the file is on disk.
    pub(in crate::store) fn sync(&self) -> io::Result<()> {
        sync_content(&self.file).inspect_err(|_| self.written.lock().slots = [None; 2])
    }

    /// Whether `path` leads to this file.
    pub(in crate::store) fn is_at(&self, path: &Path) -> bool {
        is_same_file(&self.file, path)
    }

    /// Whether the tail of another store has been copied into this file. Mere damage doesn't count.
    pub(in crate::store) fn is_overwritten(&self) -> bool {
        let written = self.written.lock();
        let mut pairs = written.slots.into_iter().zip(slots(&self.file));
        drop(written);
        // The checksum doesn't cover the flags, so damage can change them.
        let checked = |(count, checkpoint)| {
            (count, Checkpoint { is_running: false, has_note: false, has_list: false, ..checkpoint })
        };
        // A disk that has lost a write also shows other content, but then it fails the sync.
        pairs.any(|(own, found)| own.zip(found).is_some_and(|(own, found)| checked(own) != checked(found)))
            && self.sync().is_ok()
    }
}

/// Reads both slots with one system call, because every batch does this.
fn slots(file: &File) -> [Option<(u64, Checkpoint)>; 2] {
    let mut both = [0; SLOT_DISTANCE as usize + SLOT_BYTES];
    let is_whole = file.read_all_at(&mut both, 0).is_ok();
    [0, SLOT_DISTANCE].map(|at| {
        let slot = both.get_mut(at as usize..)?.first_chunk_mut()?;
        if !is_whole {
            // The file is cut off or has a bad sector, which may have spared this slot.
            file.read_all_at(slot, at).ok()?;
        }
        decode(slot)
    })
}

fn newest(file: &File) -> Option<(u64, Checkpoint)> {
    slots(file).into_iter().flatten().max_by_key(|(count, _)| *count)
}

fn slot_body(count: u64, checkpoint: &Checkpoint) -> Vec<u8> {
    let mut slot = MAGIC.to_vec();
    let Checkpoint { batch, cut, rows, logged_rows, alive_ms, complete_ms, ahead_ms, .. } = *checkpoint;
    for number in [count, batch, cut, rows, logged_rows, alive_ms, complete_ms, ahead_ms] {
        slot.extend(number.to_be_bytes());
    }
    slot
}

fn encode(count: u64, checkpoint: &Checkpoint) -> Vec<u8> {
    let mut slot = slot_body(count, checkpoint);
    slot.extend(crc32fast::hash(&slot).to_be_bytes());
    let flags = [(RUNNING, checkpoint.is_running), (HAS_NOTE, checkpoint.has_note), (HAS_LIST, checkpoint.has_list)];
    slot.extend(flags.map(|(letter, is_set)| letter * u8::from(is_set)));
    slot.resize(SLOT_BYTES, 0);
    slot
}

fn decode(slot: &[u8; SLOT_BYTES]) -> Option<(u64, Checkpoint)> {
    let (body, rest) = slot.split_first_chunk::<72>()?;
    let (crc, flags) = rest.split_first_chunk::<4>()?;
    if crc32fast::hash(body) != u32::from_be_bytes(*crc) {
        return None;
    }
    let mut numbers = body.strip_prefix(MAGIC)?.as_chunks::<8>().0.iter().map(|chunk| u64::from_be_bytes(*chunk));
    let count = numbers.next()?;
    let checkpoint = Checkpoint {
        batch: numbers.next()?,
        cut: numbers.next()?,
        rows: numbers.next()?,
        logged_rows: numbers.next()?,
        alive_ms: numbers.next()?,
        complete_ms: numbers.next()?,
        ahead_ms: numbers.next()?,
        is_running: flags.first() == Some(&RUNNING),
        has_note: flags.get(1) == Some(&HAS_NOTE),
        has_list: flags.get(2) == Some(&HAS_LIST),
    };
    Some((count, checkpoint))
}
