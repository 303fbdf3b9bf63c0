//! Turns rows into the lines of an export.
//!
//! The first line is a header, and each following line contains one row, ordered by key. The last line has the number
//! of rows and a checksum, so that an import notices when the file was cut off or edited.

use std::borrow::{Borrow, Cow};
use std::collections::BTreeSet;
use std::io::{self, Write};
use std::path::Path;
use std::sync::Arc;

use data_encoding::HEXLOWER;
use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

use super::kind::{Counts, count};
use super::line::Line;
use crate::model::kind::RowKind;
use crate::model::{HealthChecker, Instance, Row};
use crate::store::codec;
use crate::store::datadir::origin::Origin;

/// Lines are passed on as soon as they have this many bytes together.
const CHUNK_BYTES: usize = 64 << 10;
/// Version of the export format.
pub(super) const FORMAT: u32 = 1;

/// The first line of an export.
#[derive(Clone, Serialize)]
#[serde(rename_all = "camelCase")]
struct Header {
    nacre: &'static str,
    format: u32,
    version: &'static str,
    time: String,
    last_alive_ms: Option<u64>,
    rows: u64,
    kinds: Counts,
    /// The content of the file with the generated key for tokens.
    #[serde(skip_serializing_if = "Option::is_none")]
    token_key: Option<String>,
    /// Why the export may lack changes that a cluster has acknowledged.
    #[serde(skip_serializing_if = "Option::is_none")]
    behind: Option<String>,
    /// The ids of the store, see [`Origin`].
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    origin: BTreeSet<String>,
}

/// The fields that an import reads from the first line of an export. The other fields in that line are only for people.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct HeaderRead {
    pub(super) nacre: String,
    pub(super) format: u32,
    time: Option<String>,
    pub(super) last_alive_ms: Option<u64>,
    pub(super) rows: u64,
    pub(super) token_key: Option<String>,
    pub(super) behind: Option<String>,
    #[serde(default)]
    pub(super) origin: BTreeSet<String>,
}

impl HeaderRead {
    /// Returns when the export was made, in Unix ms.
    pub(super) fn date_ms(&self) -> Option<u64> {
        let time = self.time.as_deref().and_then(|time| time.parse::<Timestamp>().ok());
        time.and_then(|time| u64::try_from(time.as_millisecond()).ok()).or(self.last_alive_ms)
    }
}

/// The last line of an export.
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Trailer {
    pub(super) nacre: String,
    pub(super) rows: u64,
    /// CRC-32 of all lines before this one, as eight hexadecimal digits.
    pub(super) crc32: String,
}

/// The data of an export. Their lines are made while they are written.
pub(crate) struct Export {
    header: Header,
    rows: Vec<Row>,
}

impl Export {
    /// `rows` have different keys, and may be in any order.
    pub(super) fn new(
        mut rows: Vec<Row>,
        last_alive_ms: Option<u64>,
        token_key: Option<String>,
        behind: Option<String>,
    ) -> Self {
        if !rows.is_sorted_by_key(Row::key) {
            rows.sort_by_cached_key(Row::key);
        }
        let mut kinds = Counts::new();
        rows.iter().for_each(|row| count(&mut kinds, row));
        let (version, time) = (crate::model::release::VERSION, Timestamp::now().to_string());
        let header = Header {
            nacre: "export",
            format: FORMAT,
            version,
            time,
            last_alive_ms,
            rows: rows.len() as u64,
            kinds,
            token_key,
            behind,
            origin: BTreeSet::new(),
        };
        Self { header, rows }
    }

    /// Names the store in the data folder `dir` as the one that the rows are from.
    pub(super) fn of_store_in(mut self, dir: Option<&Path>) -> Self {
        self.header.origin = dir.and_then(Origin::read).unwrap_or_default().ids;
        self
    }

    fn data(&self) -> impl Iterator<Item = &Row> {
        self.rows.iter().filter(|row| RowKind::of(row).is_data())
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.data().next().is_none()
    }

    /// Returns the rows that no client would send again. They are those on which a cluster agrees.
    fn lasting_data(&self) -> impl Iterator<Item = &Row> {
        self.rows.iter().filter(|row| RowKind::of(row).is_agreed())
    }

    pub(crate) fn has_lasting_data(&self) -> bool {
        self.lasting_data().next().is_some()
    }

    /// Returns a text that is equal for two exports of the same data.
    pub(crate) fn digest(&self) -> String {
        self.digest_of(self.data())
    }

    /// Like [`digest`](Self::digest), but ephemeral instances don't count, nor does health that a check would find again.
    pub(crate) fn lasting_digest(&self) -> String {
        let unchecked = self.rows.iter().filter_map(|row| match row {
            Row::Cluster(key, Some(settings)) if settings.checker == HealthChecker::None => {
                Some((&key.service, &key.name))
            }
            _ => None,
        });
        let unchecked: BTreeSet<_> = unchecked.collect();
        self.digest_of(self.lasting_data().map(|row| match row {
            Row::Instance(key, Some(instance))
                if !instance.healthy && !unchecked.contains(&(&key.service, &key.cluster)) =>
            {
                let healthy = Instance { healthy: true, ..Instance::clone(instance) };
                Cow::Owned(Row::Instance(key.clone(), Some(Arc::new(healthy))))
            }
            row => Cow::Borrowed(row),
        }))
    }

    fn digest_of(&self, rows: impl Iterator<Item: Borrow<Row>>) -> String {
        let mut hash = Sha256::new_with_prefix(self.header.token_key.as_deref().unwrap_or_default());
        for row in rows {
            let row: &Row = row.borrow();
            // The key of a piece names its content. Encoding can't fail, because the store has done it before.
            let is_piece = RowKind::of(row) == RowKind::TextPieces;
            hash.update(if is_piece { codec::encode(&row.key()) } else { codec::encode(row) }.unwrap_or_default());
        }
        HEXLOWER.encode(&hash.finalize())
    }

    /// Returns the size of all lines in bytes. That takes as long as making them.
    pub(crate) fn size(&self) -> io::Result<u64> {
        chunks(self.header.clone(), self.rows.iter()).map(|chunk| Ok(chunk?.len() as u64)).sum()
    }

    pub(crate) fn write(&self, to: &mut dyn Write) -> io::Result<()> {
        self.write_counting(to, &|_| {})
    }

    /// Like [`write`](Self::write), but calls `on_row` with the index of each row.
    pub(super) fn write_counting(&self, to: &mut dyn Write, on_row: &dyn Fn(usize)) -> io::Result<()> {
        let rows = self.rows.iter().enumerate().inspect(|(index, _)| on_row(*index)).map(|(_, row)| row);
        chunks(self.header.clone(), rows).try_for_each(|chunk| to.write_all(&chunk?))?;
        to.flush()
    }

    pub(crate) fn into_chunks(self) -> impl Iterator<Item = io::Result<Vec<u8>>> + Send {
        chunks(self.header, self.rows.into_iter())
    }
}

/// Returns the lines of an export, several at a time.
fn chunks(header: Header, mut rows: impl Iterator<Item: Borrow<Row>>) -> impl Iterator<Item = io::Result<Vec<u8>>> {
    let (count, mut header, mut crc) = (header.rows, Some(header), Some(crc32fast::Hasher::new()));
    let mut next = move || {
        let Some(mut sum) = crc.take() else { return Ok(None) };
        let mut chunk = Vec::with_capacity(2 * CHUNK_BYTES);
        header.take().map_or(Ok(()), |header| push_line(&mut chunk, &header))?;
        while chunk.len() < CHUNK_BYTES
            && let Some(row) = rows.next()
        {
            push_line(&mut chunk, &Line::of(row.borrow()).ok_or_else(|| io::Error::other("a row can't be exported"))?)?;
        }
        sum.update(&chunk);
        if chunk.len() < CHUNK_BYTES {
            let crc32 = format!("{:08x}", sum.finalize());
            push_line(&mut chunk, &Trailer { nacre: "end".to_owned(), rows: count, crc32 })?;
        } else {
            crc = Some(sum);
        }
        Ok(Some(chunk))
    };
    std::iter::from_fn(move || next().transpose())
}

fn push_line(chunk: &mut Vec<u8>, content: &impl Serialize) -> io::Result<()> {
    serde_json::to_writer(&mut *chunk, content)?;
    chunk.push(b'\n');
    Ok(())
}
