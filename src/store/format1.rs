//! Reads a data folder of format 1, and changes nothing in it. [`super::upgrade`] converts such a folder.
//!
//! The file `CURRENT` names one sled database, and the file `sidecar` says which batch was acknowledged last. sled
//! repairs what it opens, so it only gets a copy. Numbers are big endian:
//!
//! ```text
//!  key:    00 schema | 01 base row | 02 or F0, number u64, part u32: a pack of the base or of the journal
//!  value:  version u8 | number u64 | payload | crc32 of the key and of all before
//!  pack:   position u64 | owed u32 | frames
//!  frame:  key length u16 | payload length u16, FFFF for a removal | key | payload
//! ```
//!
//! The *base* holds the rows that were valid at the last compaction, and the *journal* holds all later batches. So the
//! order of the keys is the order of a replay. A large frame continues in the next packs, and `owed` is the number of
//! its bytes that are still to come. `position` counts the rows of the journal, so that a missing one is noticed.

pub(super) mod raft;
mod rows;

use std::fs::{self, File};
use std::io;
use std::path::Path;

use super::datadir::layout::{DB_FILE, SIDECAR};
use super::datadir::tail::Checkpoint;
use super::datadir::{Current, DataDir};
use super::wal::WalReport;
use super::wal::sled::read_pairs;
use super::{StoreError, codec};
use crate::error::{Error, Result};
use crate::model::Row;

/// The version that format 1 gives to the values of its store.
const SCHEMA: u8 = 4;
const SCHEMA_KEY: &[u8] = &[0];
const BASE_PACK: u8 = 0x02;
const JOURNAL_PACK: u8 = 0xF0;

/// A callback that receives each row. Its error ends the reading.
pub(super) type OnRow<'a> = dyn FnMut(Row) -> Result<(), StoreError> + 'a;

/// Whether `dir` holds a store of format 1. One that has lost its sidecar is recognized by its schema.
pub(super) fn is_in(dir: &Path) -> bool {
    let folder = DataDir::at(dir);
    let has_schema = |bytes: Vec<u8>| memchr::memmem::find(&bytes, &schema_value(SCHEMA)).is_some();
    let newest = || folder.sources().ok()?.pop();
    dir.join(SIDECAR).exists()
        || !folder.tail().exists() && newest().is_some_and(|source| fs::read(source.path).is_ok_and(has_schema))
}

/// Returns a key and a value that make the program of format 1 refuse a database as too new. Without them, it would
/// take a converted folder for a damaged one, remove files, and start without data.
pub(super) fn later_schema() -> (&'static [u8], Vec<u8>) {
    (SCHEMA_KEY, schema_value(SCHEMA + 1))
}

fn schema_value(schema: u8) -> Vec<u8> {
    let mut value = vec![schema, 0, 0, 0, 0, 0, 0, 0, 0];
    value.extend(checksum(SCHEMA_KEY, &value));
    value
}

fn checksum(key: &[u8], body: &[u8]) -> [u8; 4] {
    let mut hasher = crc32fast::Hasher::new();
    hasher.update(key);
    hasher.update(body);
    hasher.finalize().to_be_bytes()
}

/// Returns the version, the number and the payload of a value, or `None` if it is damaged.
fn unseal<'v>(key: &[u8], value: &'v [u8]) -> Option<(u8, u64, &'v [u8])> {
    let (mut body, crc) = value.split_last_chunk()?;
    (checksum(key, body) == *crc).then_some(())?;
    Some((u8::from_be_bytes(take(&mut body)?), u64::from_be_bytes(take(&mut body)?), body))
}

/// Takes `N` bytes from the front of `bytes`.
fn take<const N: usize>(bytes: &mut &[u8]) -> Option<[u8; N]> {
    bytes.split_off(..N)?.try_into().ok()
}

fn decode<T: serde::de::DeserializeOwned>(bytes: &[u8]) -> Option<T> {
    codec::decode(bytes, bytes.len()).ok()
}

/// Reads the newer one of the sidecar's two slots. Returns the generation that it describes, and its content.
pub(super) fn sidecar(dir: &Path) -> Option<(u64, Checkpoint)> {
    let bytes = fs::read(dir.join(SIDECAR)).ok()?;
    let slots = bytes.chunks(512).filter_map(|slot| {
        let (body, crc) = slot.get(..60)?.split_last_chunk()?;
        let numbers: [[u8; 8]; 6] = body.strip_prefix(b"NACRESC1")?.as_chunks().0.try_into().ok()?;
        (checksum(&[], body) == *crc).then(|| numbers.map(u64::from_be_bytes))
    });
    let [_writes, generation, batch, rows, _sum, alive_ms] = slots.max()?;
    Some((generation, Checkpoint { batch, rows, alive_ms, complete_ms: alive_ms, ..Checkpoint::default() }))
}

/// Passes all rows in `dir` to `on_row`, in the order in which they were written. A temporary copy is made in
/// `scratch`. Missing rows are no error: the report describes them.
///
/// # Errors
/// [`Error::Setup`] when the copy can't be made, sled can't read it, or `on_row` fails.
pub(super) fn read(dir: &Path, scratch: &Path, on_row: &mut OnRow<'_>) -> Result<WalReport> {
    // Read the sidecar first, so that a running node has written every batch that it mentions.
    let (generation, checkpoint) = sidecar(dir).unzip();
    let mut replay = Replay::default();
    read_copy(dir, generation, scratch, |key, value| replay.add(key, value, on_row))?;
    if replay.base.is_none() && replay.rows == 0 {
        return Err(unreadable(dir, "it is damaged, and no row can be read"));
    }
    let mut damage = Vec::new();
    if !matches!(DataDir::at(dir).current(), Current::Names(_)) {
        damage.push("CURRENT is missing or unreadable".to_owned());
    }
    match replay.base.map(|(rows, position)| rows + replay.position.saturating_sub(position)) {
        Some(written) if written == replay.rows && replay.damaged == 0 => {}
        Some(written) => damage.push(format!("{} of at least {written} stored rows can be read", replay.rows)),
        None => damage.push("the base row is missing, so missing rows can't be noticed".to_owned()),
    }
    match checkpoint {
        Some(Checkpoint { batch, .. }) if batch <= replay.batch => {}
        Some(Checkpoint { batch, .. }) => damage.push(format!("batches {} to {batch}: missing", replay.batch + 1)),
        None => damage.push("the sidecar is unreadable, so missing batches at the end can't be noticed".to_owned()),
    }
    Ok(WalReport { damage, checkpoint, last: replay.batch, level: 1, ..WalReport::default() })
}

fn unreadable(dir: &Path, why: impl Into<StoreError>) -> Error {
    let why = why.into();
    let advice = if matches!(why, StoreError::NoSpace(_)) {
        "Free some space and try again"
    } else {
        "If they are damaged, start the release that wrote them once, which saves what it can"
    };
    Error::Setup(format!(
        "the data of format 1 in {} can't be converted: {why}. They are untouched. {advice}",
        dir.display()
    ))
}

/// Copies the database that is in use in `dir`, and passes its keys and values to `on_pair`. If `CURRENT` names no
/// database, `fallback` is used, or else the newest one.
fn read_copy(
    dir: &Path,
    fallback: Option<u64>,
    scratch: &Path,
    mut on_pair: impl FnMut(&[u8], &[u8]) -> Result<(), StoreError>,
) -> Result<()> {
    let folder = DataDir::at(dir);
    let all = folder.generations()?;
    let current = if let Current::Names(generation) = folder.current() { Some(generation) } else { None };
    let generation = [current, fallback, all.last().copied()].into_iter().flatten().find(|one| all.contains(one));
    let from = folder.generation(generation.ok_or_else(|| unreadable(dir, "its database is missing"))?);
    let mut result = Ok(());
    // sled's snapshot only saves time. If it is damaged, the database opens without it.
    for with_snapshot in [true, false] {
        let copy = tempfile::tempdir_in(scratch).and_then(|to| copy(&from, to.path(), with_snapshot).map(|()| to));
        let copy = copy.map_err(|error| {
            unreadable(dir, StoreError::because(format!("no copy in {}", scratch.display()), &error))
        })?;
        let mut has_opened = false;
        result = read_pairs(copy.path(), |key, value| {
            has_opened = true;
            on_pair(key, value)
        });
        if has_opened {
            break;
        }
    }
    result.map_err(|why| unreadable(dir, why))
}

fn copy(from: &Path, to: &Path, with_snapshot: bool) -> io::Result<()> {
    for entry in fs::read_dir(from)? {
        let name = entry?.file_name().to_string_lossy().into_owned();
        let is_snapshot = name.starts_with("snap.") && !name.ends_with(".generating");
        if name == "blobs" {
            fs::create_dir(to.join(&name))?;
            copy(&from.join(&name), &to.join(&name), false)?;
        } else if name == DB_FILE || from.ends_with("blobs") || is_snapshot && with_snapshot {
            // `fs::copy` would also copy the permissions, and sled can't open a read-only file.
            io::copy(&mut File::open(from.join(&name))?, &mut File::create(to.join(&name))?)?;
        }
    }
    Ok(())
}

/// What has been read of a store so far.
#[derive(Default)]
struct Replay {
    /// The number of rows in the base, and the position after which the journal begins.
    base: Option<(u64, u64)>,
    rows: u64,
    /// Number of values with a wrong checksum.
    damaged: u64,
    /// Number of the last batch.
    batch: u64,
    /// Position of the last row in the journal.
    position: u64,
    /// The beginning of a frame that continues in the next pack.
    begun: Vec<u8>,
}

impl Replay {
    fn add(&mut self, key: &[u8], value: &[u8], on_row: &mut OnRow<'_>) -> Result<(), StoreError> {
        let Some((version, number, payload)) = unseal(key, value) else {
            self.damaged += 1;
            self.begun.clear();
            return Ok(());
        };
        if version != SCHEMA {
            return Err(format!("it has schema {version}, but format 1 has schema {SCHEMA}").into());
        }
        match key {
            [1] => {
                self.base = decode::<[u64; 3]>(payload).map(|[rows, _sum, position]| (rows, position));
                self.batch = number;
            }
            [kind @ (BASE_PACK | JOURNAL_PACK), ..] => {
                if *kind == JOURNAL_PACK {
                    self.batch = number;
                }
                for row in self.unpack(payload).unwrap_or_default() {
                    self.rows += 1;
                    on_row(row)?;
                }
            }
            _ => {}
        }
        Ok(())
    }

    /// Returns the rows whose frames end in this pack.
    fn unpack(&mut self, mut pack: &[u8]) -> Option<Vec<Row>> {
        let position = u64::from_be_bytes(take(&mut pack)?);
        let owed = u32::from_be_bytes(take(&mut pack)?) as usize;
        let (continued, mut frames) = pack.split_at(owed.min(pack.len()));
        let mut rows = Vec::new();
        let mut begun = std::mem::take(&mut self.begun);
        if frame_bytes(&begun) == Some(begun.len() + owed) {
            begun.extend(continued);
            self.add_frame(&begun, &mut rows);
        }
        let mut count = 0;
        while let Some(length) = frame_bytes(frames) {
            self.add_frame(frames.split_off(..length.min(frames.len()))?, &mut rows);
            count += 1;
        }
        // The packs of the base have no position.
        if position > 0 {
            self.position = position + count - 1;
        }
        Some(rows)
    }

    fn add_frame(&mut self, frame: &[u8], rows: &mut Vec<Row>) {
        if frame_bytes(frame) == Some(frame.len()) {
            rows.extend(decode_frame(frame));
        } else {
            self.begun = frame.to_vec();
        }
    }
}

/// Takes the lengths of the key and the payload from the front of `frame`. A removal has no payload.
fn take_lengths(frame: &mut &[u8]) -> Option<(usize, Option<usize>)> {
    let (key, payload) = (u16::from_be_bytes(take(frame)?), u16::from_be_bytes(take(frame)?));
    Some((key.into(), (payload != u16::MAX).then_some(payload.into())))
}

/// Returns the full size of the frame with which `bytes` begin.
fn frame_bytes(mut bytes: &[u8]) -> Option<usize> {
    take_lengths(&mut bytes).map(|(key, payload)| 4 + key + payload.unwrap_or(0))
}

fn decode_frame(mut frame: &[u8]) -> Option<Row> {
    let (key, payload) = take_lengths(&mut frame)?;
    rows::row(frame.split_off(..key)?, payload.map(|_| frame))
}
