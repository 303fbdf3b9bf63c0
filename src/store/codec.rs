//! Converts rows (the stored facts, such as an instance or a user) and other values to bytes and back. This is the only
//! file that uses bincode.
//!
//! The format of a row follows from the types in [`crate::model`], because serde derives it. These types may only
//! grow by new variants at the end (see `model::format`). The test `golden_bytes` fails after any other change.

use std::hash::BuildHasher;
use std::sync::Arc;

use bincode::Options;
use foldhash::fast::FixedState;
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::StoreError;
use crate::error::{Error, Result};
use crate::model::configuration::Record;
use crate::model::configuration::value::MAX_VALUE_BYTES;
use crate::model::format;
use crate::model::stored::{Origin, StoredRow};
use crate::model::{Instance, MAX_ROW_BYTES, Row};

/// Each stored row begins with two big-endian `u32` numbers: the length of the row and the length of its key.
const HEAD_BYTES: usize = 8;
/// An instance is stored with a version, which says when and by which node it was last changed. This is the largest
/// size of an encoded version in bytes.
const VERSION_BYTES: usize = 19;
/// A tombstone is a row that remembers a removed instance. It takes this many bytes in addition to the key and the
/// version of the instance.
const TOMBSTONE_BYTES: u64 = 15;
/// The first byte of an encoded [`Row::Instance`].
const INSTANCE_VARIANT: u8 = 0;
/// The first byte of an optional value that is there.
const SOME: u8 = 1;
/// A [`Decoder`] remembers this many instances, of up to this many bytes each.
const RECENT_INSTANCES: usize = 1_024;
const MAX_RECENT_BYTES: usize = 2_048;

fn format() -> impl Options {
    bincode::DefaultOptions::new().reject_trailing_bytes()
}

/// Fails when `row` is larger than [`MAX_ROW_BYTES`]. The version of an instance isn't counted, because it is assigned
/// later. For a removed instance, the size of a tombstone is counted, because the removal may be stored as one.
///
/// # Errors
/// [`Error::Limit`] with the size of the row.
pub(crate) fn check_size(row: &Row) -> Result<()> {
    let bytes = format().serialized_size(row).unwrap_or(u64::MAX);
    let bytes = match row {
        Row::Instance(_, Some(instance)) => bytes - format().serialized_size(&instance.version).unwrap_or_default(),
        Row::Instance(_, None) => bytes.saturating_add(TOMBSTONE_BYTES),
        Row::Service(..) | Row::Cluster(..) | Row::Setting(..) | Row::Subscription(..) => bytes,
        Row::Configuration(..) | Row::Maintenance(..) => bytes.saturating_sub(uncounted(row) as u64),
    };
    if bytes <= MAX_ROW_BYTES as u64 {
        return Ok(());
    }
    Err(Error::Limit(format!("a row of {bytes} bytes is more than the {MAX_ROW_BYTES} that can be stored")))
}

/// Returns the bytes of a row that [`MAX_ROW_BYTES`] leaves out.
fn uncounted(row: &Row) -> usize {
    let Row::Configuration(_, Some(Record::Value(value) | Record::Previous(value))) = row else { return 0 };
    value.size().min(MAX_VALUE_BYTES)
}

/// Like [`check_size`], but for a row that has been stored before, and may have grown into the room for its version.
pub(super) fn check_storable(row: &Row) -> Result<()> {
    if size(row) <= HEAD_BYTES + MAX_ROW_BYTES + VERSION_BYTES { Ok(()) } else { check_size(row) }
}

/// Returns how many bytes `row` takes in a batch.
pub(crate) fn size(row: &Row) -> usize {
    HEAD_BYTES + format().serialized_size(row).unwrap_or_default() as usize
}

/// A stored row that hasn't been decoded yet.
#[derive(Debug, Clone, Copy)]
pub(super) struct Encoded<'b> {
    /// The encoded [`RowKey`](crate::model::RowKey). Rows with equal keys have equal bytes here.
    pub(super) key: &'b [u8],
    /// The encoded row, which begins with the key.
    row: &'b [u8],
}

impl Encoded<'_> {
    /// Decodes the row.
    pub(super) fn decode(self) -> Result<Row, StoreError> {
        format().deserialize(self.row).map_err(|error| match *error {
            // serde has no type for this error, only a text.
            bincode::ErrorKind::Custom(text) if text.contains("variant index") => StoreError::UnknownKind,
            other => format!("a row can't be decoded: {other}").into(),
        })
    }
}

/// Decodes the rows of a whole log. Many instances only differ in their key and their version, which is their last
/// field. So the decoder remembers recent instances with the bytes before that field, and copies one that has the same.
pub(super) struct Decoder {
    recent: Vec<Option<Original>>,
    /// The number of instances that were decoded in full.
    count: u64,
}

#[derive(Clone)]
struct Original {
    /// The encoded instance without its version.
    bytes: Box<[u8]>,
    instance: Instance,
    origin: Origin,
}

impl Decoder {
    pub(super) fn new() -> Self {
        Self { recent: vec![None; RECENT_INSTANCES], count: 0 }
    }

    pub(super) fn decode<'b>(&mut self, row: Encoded<'b>) -> Result<StoredRow<'b>, StoreError> {
        match self.decode_instance(row) {
            Some(instance) => Ok(instance),
            None => row.decode().map(StoredRow::Other),
        }
    }

    /// Returns `None` for a removal, for a row of another kind, and for one that can't be decoded.
    fn decode_instance<'b>(&mut self, Encoded { key, row }: Encoded<'b>) -> Option<StoredRow<'b>> {
        let value = row.get(key.len()..)?.strip_prefix(&[SOME])?;
        let key = format().deserialize(key.strip_prefix(&[INSTANCE_VARIANT])?).ok()?;
        // Where the version begins is not known yet, so the hash leaves out the longest one.
        let hash = FixedState::default().hash_one(value.get(..value.len().saturating_sub(VERSION_BYTES))?);
        let place = self.recent.get_mut(hash as usize % RECENT_INSTANCES)?;
        if let Some(Original { bytes, instance, origin }) = place
            && let Some(version) = value.strip_prefix(&**bytes)
        {
            let copy = Instance { version: format().deserialize(version).ok()?, ..instance.clone() };
            return Some(StoredRow::Instance(key, Arc::new(copy), Some(*origin)));
        }
        let instance: Instance = format().deserialize(value).ok()?;
        self.count += 1;
        let origin = Origin(self.count);
        if value.len() <= MAX_RECENT_BYTES {
            let version_bytes = format().serialized_size(&instance.version).ok()? as usize;
            let bytes = value.get(..value.len().checked_sub(version_bytes)?)?.into();
            *place = Some(Original { bytes, instance: instance.clone(), origin });
        }
        Some(StoredRow::Instance(key, Arc::new(instance), Some(origin)))
    }
}

/// Encodes `row` and appends it to `bytes`. Nothing is appended when the row is too large.
pub(super) fn push(bytes: &mut Vec<u8>, row: &Row) -> Result<()> {
    let start = bytes.len();
    bytes.extend([0; HEAD_BYTES]);
    let written = format().serialize_into(&mut *bytes, row);
    let length = bytes.len() - start - HEAD_BYTES;
    let fits = written.is_ok() && length <= MAX_ROW_BYTES + VERSION_BYTES + uncounted(row);
    if !fits {
        bytes.truncate(start);
        written.map_err(|error| Error::Storage(format!("a row can't be encoded: {error}")))?;
        return check_size(row);
    }
    let key_length = format().serialized_size(&row.key()).unwrap_or_default();
    let head = ((length as u64) << 32 | key_length).to_be_bytes();
    bytes.iter_mut().skip(start).zip(head).for_each(|(to, from)| *to = from);
    Ok(())
}

/// Decodes all rows in `bytes` and appends them to `rows`.
pub(super) fn read(bytes: &[u8], rows: &mut Vec<Row>) -> Result<(), StoreError> {
    for row in split(bytes) {
        rows.push(row?.decode()?);
    }
    Ok(())
}

/// Decodes the complete rows at the beginning of `bytes`, which must be at least one. Also returns their size in bytes.
pub(super) fn read_complete(bytes: &[u8]) -> Result<(Vec<Row>, usize), StoreError> {
    let (mut rows, mut rest) = (Vec::new(), bytes);
    while let Some((row, after)) = split_first(rest) {
        rows.push(row.decode()?);
        rest = after;
    }
    if rows.is_empty() { Err("a row is cut off".into()) } else { Ok((rows, bytes.len() - rest.len())) }
}

/// Splits `bytes` into encoded rows without decoding them. The iterator ends after the first error.
pub(super) fn split(mut bytes: &[u8]) -> impl Iterator<Item = Result<Encoded<'_>, StoreError>> {
    std::iter::from_fn(move || {
        if bytes.is_empty() {
            return None;
        }
        let first = split_first(bytes);
        bytes = first.map_or(&[], |(_, rest)| rest);
        Some(first.map(|(row, _)| row).ok_or_else(|| "a row is cut off".into()))
    })
}

fn split_first(bytes: &[u8]) -> Option<(Encoded<'_>, &[u8])> {
    let (length, rest) = bytes.split_first_chunk::<4>()?;
    let (key_length, rest) = rest.split_first_chunk::<4>()?;
    let (row, rest) = rest.split_at_checked(u32::from_be_bytes(*length) as usize)?;
    let key = row.get(..u32::from_be_bytes(*key_length) as usize)?;
    Some((Encoded { key, row }, rest))
}

/// Encodes `rows` so that they can be sent to other nodes. The bytes begin with their format level and end with
/// a checksum.
///
/// # Errors
/// [`Error::Limit`] when a row is too large.
pub fn pack(rows: &[Row]) -> Result<Vec<u8>> {
    Ok(pack_in_pieces(rows).collect::<Result<Vec<_>>>()?.concat())
}

/// Returns the bytes of [`pack`] in pieces, each of which is encoded when it is asked for.
pub(crate) fn pack_in_pieces(rows: &[Row]) -> impl Iterator<Item = Result<Vec<u8>>> {
    let mut next = Some(vec![rows.iter().map(|row| row.level()).fold(format::BASE, Ord::max)]);
    let (mut rows, mut crc) = (rows.iter(), crc32fast::Hasher::new());
    std::iter::from_fn(move || {
        let mut bytes = next.take()?;
        while bytes.len() < MAX_ROW_BYTES
            && let Some(row) = rows.next()
        {
            if let Err(error) = push(&mut bytes, row) {
                return Some(Err(error));
            }
        }
        crc.update(&bytes);
        if rows.as_slice().is_empty() {
            bytes.extend(crc.clone().finalize().to_be_bytes());
        } else {
            next = Some(Vec::new());
        }
        Some(Ok(bytes))
    })
}

/// Decodes rows that another node encoded with [`pack`].
///
/// # Errors
/// [`Error::Storage`] when the bytes are damaged or come from another version of nacre.
pub fn unpack(bytes: &[u8]) -> Result<Vec<Row>> {
    let damaged = || Error::Storage("the received rows are damaged".to_owned());
    let (body, crc) = bytes.split_last_chunk::<4>().ok_or_else(damaged)?;
    if crc32fast::hash(body) != u32::from_be_bytes(*crc) {
        return Err(damaged());
    }
    let (version, body) = body.split_first().ok_or_else(damaged)?;
    if !format::is_readable(*version) {
        return Err(Error::Storage(format!(
            "the received rows have version {version}, so another version of nacre sent them"
        )));
    }
    let mut rows = Vec::new();
    read(body, &mut rows).map_err(StoreError::into_error)?;
    Ok(rows)
}

/// Encodes any value in the binary format that is also used for rows. The bytes contain no version number, so the
/// caller must store one in front of them.
///
/// # Errors
/// [`Error::Storage`] when the value can't be represented in this format.
pub(crate) fn encode<T: Serialize>(value: &T) -> Result<Vec<u8>> {
    format().serialize(value).map_err(|error| Error::Storage(format!("a value can't be encoded: {error}")))
}

/// Decodes a value that was encoded with [`encode`]. `limit` is the largest size in bytes that is accepted.
///
/// # Errors
/// [`Error::Storage`] when the bytes don't represent such a value.
pub(crate) fn decode<T: DeserializeOwned>(bytes: &[u8], limit: usize) -> Result<T> {
    let decoded = format().with_limit(limit as u64).deserialize(bytes);
    decoded.map_err(|_| Error::Storage("the bytes can't be decoded".to_owned()))
}
