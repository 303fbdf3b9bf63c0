//! Writes the file of a snapshot piece by piece, whether this node makes the snapshot or receives it.

use std::io;
use std::time::Instant;

use super::{Body, Medium, SnapshotStore, VERSION, remove_unfinished, rest_after};
use crate::os::files::AtOffset;
use crate::os::rights::WithMode;
use crate::os::sync::{sync_content, sync_file};
use crate::store::datadir::layout::{DRAFT, SNAPSHOT};
use crate::store::wal::free_bytes;

/// The file is synced after this many bytes, because one large sync would hold up the syncs of registrations.
const SYNC_BYTES: usize = 128 << 10;

/// A snapshot that is being written. If it is dropped before its end, its file is removed.
#[derive(Debug)]
pub(crate) struct Draft {
    store: SnapshotStore,
    head: Vec<u8>,
    body: Body,
    /// This covers all bytes of the file so far.
    checksum: crc32fast::Hasher,
    /// How many bytes have been written since the last sync, and when that was.
    unsynced: (usize, Instant),
}

impl SnapshotStore {
    /// Begins a snapshot. There must be only one draft at a time.
    pub(crate) fn draft(&self, head: &[u8]) -> io::Result<Draft> {
        let (checksum, unsynced) = (crc32fast::Hasher::new(), (0, Instant::now()));
        let mut draft = Draft { store: self.clone(), head: head.to_vec(), body: Body::default(), checksum, unsynced };
        if let Self::Folder(dir) = self {
            remove_unfinished(dir);
            let file = dir.open(&DRAFT.with(SNAPSHOT), |options| {
                options.read(true).write(true).create_new(true).with_mode(0o600)
            })?;
            draft.body = Body::of(file)?;
            draft.append(&[&[VERSION][..], &(head.len() as u64).to_be_bytes(), head].concat())?;
            draft.body.start = std::mem::take(&mut draft.body.size);
        }
        Ok(draft)
    }
}

impl Draft {
    /// Returns the part of the body that has been written.
    pub(crate) fn body(&self) -> &Body {
        &self.body
    }

    /// Returns the free bytes of the disk, unless they are unknown or there is no disk.
    pub(crate) fn free_bytes(&self) -> Option<u64> {
        match &self.store {
            SnapshotStore::Folder(dir) => free_bytes(dir.path()).ok(),
            SnapshotStore::Memory(_) => None,
        }
    }

    /// Adds the next bytes of the body. After a failure, the draft is of no use.
    pub(crate) fn append(&mut self, bytes: &[u8]) -> io::Result<()> {
        match &self.body.medium {
            Medium::Memory(memory) => memory.lock().extend_from_slice(bytes),
            Medium::File(file) => {
                file.write_whole_at(bytes, self.body.start + self.body.size)?;
                self.checksum.update(bytes);
                self.unsynced.0 += bytes.len();
                if self.unsynced.0 >= SYNC_BYTES {
                    sync_content(file)?;
                    std::thread::sleep(rest_after(self.unsynced.1.elapsed()));
                    self.unsynced = (0, Instant::now());
                }
            }
        }
        self.body.size += bytes.len() as u64;
        Ok(())
    }

    /// Replaces the stored snapshot durably, and returns the new body.
    pub(crate) fn finish(mut self) -> io::Result<Body> {
        if let SnapshotStore::Folder(dir) = &self.store {
            dir.check()?;
        }
        let body = self.body.clone();
        if let Medium::File(file) = &body.medium {
            let checksum = std::mem::take(&mut self.checksum).finalize();
            file.write_whole_at(&checksum.to_be_bytes(), body.start + body.size)?;
            sync_file(file)?;
        }
        match &self.store {
            SnapshotStore::Memory(kept) => *kept.lock() = Some((std::mem::take(&mut self.head), body.clone())),
            SnapshotStore::Folder(dir) => {
                dir.rename(&DRAFT.with(SNAPSHOT), SNAPSHOT)?;
                dir.sync()?;
            }
        }
        Ok(body)
    }
}

impl Drop for Draft {
    fn drop(&mut self) {
        if let SnapshotStore::Folder(dir) = &self.store {
            remove_unfinished(dir);
        }
    }
}
