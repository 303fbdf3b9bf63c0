//! Reads the Raft log of format 1 and translates it to level 2.
//!
//! The log is a sled database with the keys `e` + index for entries and `r` + name for records. Both are JSON as they
//! are today. The member keeps its number, its vote and every entry. So the group goes on where it stopped, and also
//! applies entries that were acknowledged but had not reached the store of every member.

use std::fs;
use std::io::ErrorKind;
use std::path::Path;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD_NO_PAD;
use serde_json::Value;

use super::rows::{self, OldInstance};
use super::{decode, read_copy, take, unreadable, unseal};
use crate::error::Result;
use crate::model::{Instance, InstanceKey, format};
use crate::store::codec;
use crate::store::datadir::layout::RAFT_LOG;
use crate::store::datadir::{Current, DataDir};
use crate::store::raft_log::{RaftLogUpdate, Snapshot};

/// The translated Raft data of one member.
#[derive(Default)]
pub(in crate::store) struct OldRaftLog {
    pub(in crate::store) content: RaftLogUpdate,
    pub(in crate::store) snapshot: Option<Snapshot>,
    /// The number of the member.
    id: Option<u64>,
}

/// Reads the Raft log in the data folder `data`, or returns `None` if there is none. A copy is made in `scratch`.
pub(in crate::store) fn read(data: &Path, scratch: &Path) -> Result<Option<OldRaftLog>> {
    let dir = data.join(RAFT_LOG);
    if DataDir::at(&dir).current() == Current::Missing {
        return Ok(None);
    }
    let mut raft_log = OldRaftLog::default();
    read_copy(&dir, None, scratch, |key, value| raft_log.add(key, value).ok_or_else(|| "an entry is damaged".into()))?;
    if raft_log.id.is_none() {
        tracing::error!(
            "the Raft log in {} is empty or damaged; this node joins its group as a new node",
            dir.display()
        );
        return Ok(None);
    }
    match fs::read(dir.join("snapshot")) {
        Ok(bytes) => {
            raft_log.snapshot = snapshot(&bytes);
            if raft_log.snapshot.is_none() {
                tracing::error!("the snapshot in {} is damaged; it is not used", dir.display());
            }
        }
        Err(error) if error.kind() == ErrorKind::NotFound => {}
        Err(error) => return Err(unreadable(&dir, format!("its snapshot can't be read: {error}"))),
    }
    Ok(Some(raft_log))
}

impl OldRaftLog {
    /// Whether a position from the store refers to this log. Format 1 keeps the position when it gives up a log.
    pub(in crate::store) fn has_position(&self, position: &str) -> bool {
        serde_json::from_str::<Value>(position).is_ok_and(|json| json.get("id").and_then(Value::as_u64) == self.id)
    }

    fn add(&mut self, key: &[u8], value: &[u8]) -> Option<()> {
        let (_, _, json) = unseal(key, value)?;
        let RaftLogUpdate { put, records, .. } = &mut self.content;
        match key {
            [b'e', index @ ..] => put.push((u64::from_be_bytes(index.try_into().ok()?), entry(json)?.into())),
            b"rid" => {
                self.id = serde_json::from_slice(json).ok()?;
                records.push(("id", json.into()));
            }
            b"rvote" => records.push(("vote", json.into())),
            b"rpurged" => records.push(("purged", json.into())),
            b"rfounding" => {
                let group: Option<u64> = serde_json::from_slice(json).ok()?;
                records.push(("lineage", serde_json::to_vec(group.as_slice()).ok()?.into()));
            }
            // The next leader finds out again which entries are committed.
            b"rcommitted" => {}
            _ => return None,
        }
        Some(())
    }
}

fn entry(json: &[u8]) -> Option<Vec<u8>> {
    let mut entry: Value = serde_json::from_slice(json).ok()?;
    for text in entry.pointer_mut("/payload/Normal").and_then(Value::as_array_mut).into_iter().flatten() {
        let old = STANDARD_NO_PAD.decode(text.as_str()?).ok()?;
        *text = STANDARD_NO_PAD.encode(command(&old)?).into();
    }
    serde_json::to_vec(&entry).ok()
}

/// Translates a command. Only the two commands that contain an instance differ between the levels.
fn command(old: &[u8]) -> Option<Vec<u8>> {
    const REGISTER: u8 = 0;
    const REPLACE: u8 = 2;
    let [1, variant, fields @ ..] = old else { return None };
    let fields = match *variant {
        REGISTER => {
            let (key, instance): (InstanceKey, OldInstance) = decode(fields)?;
            codec::encode(&(key, Instance::from(instance))).ok()?
        }
        REPLACE => {
            let (key, instance, text): (InstanceKey, OldInstance, String) = decode(fields)?;
            codec::encode(&(key, Instance::from(instance), text)).ok()?
        }
        _ => fields.to_vec(),
    };
    Some([&[format::BASE, *variant], &*fields].concat())
}

/// Translates a snapshot, whose payload is `head length u64 | head | 2 versions u8 | count u64 | rows | crc32`. Each
/// row begins with the lengths of its key and its payload as `u32`.
fn snapshot(file: &[u8]) -> Option<Snapshot> {
    let (_, _, mut rest) = unseal(b"snapshot", file)?;
    let head_bytes = usize::try_from(u64::from_be_bytes(take(&mut rest)?)).ok()?;
    let head = rest.split_off(..head_bytes)?.to_vec();
    let [_, schema] = take(&mut rest)?;
    (schema <= super::SCHEMA).then_some(())?;
    let mut rows = Vec::new();
    for _ in 0..u64::from_be_bytes(take(&mut rest)?) {
        let [key, payload] = [take(&mut rest)?, take(&mut rest)?].map(|length| u32::from_be_bytes(length) as usize);
        rows.push(rows::row(rest.split_off(..key)?, Some(rest.split_off(..payload)?))?);
    }
    Some(Snapshot { head, body: codec::pack(&rows).ok()? })
}
