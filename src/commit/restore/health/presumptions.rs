//! Lets a single node remember which instances it presumes dead, however its process ends.
//!
//! The *note* is a file of cells. Each has the hash of such an instance, or zeros, as a little-endian `u64`. The bits of
//! the hash are inverted if an open port may end the presumption.
//! The file has a cell for every instance in advance, and is only overwritten in place. So it works on a full disk, a
//! client's return costs one small write, and an interrupted write leaves each cell either old or new.
//!
//! **The note never hides a client that is back.** A cell is cleared and synced before its instance is listed again, and
//! a note that can't be updated is removed. The note only counts while a flag in the file `tail` is set. Earlier
//! releases clear that flag when they run.

use std::fs::{self, File};
use std::io;
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use foldhash::HashMap;

use super::HealthNotes;
use crate::commit::resolve::Step;
use crate::model::Row;
use crate::model::command::Presumption;
use crate::os::files::AtOffset;
use crate::os::rights::WithMode;
use crate::os::sync::sync_content;
use crate::registry::{Registry, Service, Slot, digest};
use crate::store::Store;
use crate::store::datadir::DataDir;
use crate::store::datadir::layout::PRESUMED_DEAD;

const CELL_BYTES: usize = 8;
/// The file has at least this many cells, which fill one block.
const MIN_CELLS: usize = 512;
/// New presumptions are written, and the file is looked after, at this interval.
const PAUSE: Duration = Duration::from_secs(1);

/// One noted instance. It keeps its cell when it expires, because a crash can undo an expiry that is not synced yet.
pub(super) struct Cell {
    index: usize,
    slot: Weak<Slot>,
}

/// Returns the same as [`digest::of_key`], without building the key.
fn hash_of_slot(service: &Service, slot: &Slot) -> u64 {
    digest::of_pair(service.number(), slot.address())
}

const CAUSES: [Presumption; 2] = [Presumption::Restored, Presumption::Silence];

/// Returns the content of the cell for the instance with this hash.
fn value_of(hash: u64, cause: Presumption) -> u64 {
    match cause {
        Presumption::Restored => hash,
        Presumption::Silence => !hash,
    }
}

/// Returns the hash of the instance that clients may get after this step.
fn offered_by(step: &Step) -> Option<u64> {
    match step {
        Step::Revive(service, slot) | Step::SetHealth { service, slot, healthy: true, .. } => {
            Some(hash_of_slot(service, slot))
        }
        Step::Row { row: Row::Instance(key, Some(instance)), found, .. } if instance.is_listed() => {
            let stays_dead = !instance.healthy && found.slot.as_deref().is_some_and(Slot::is_presumed_dead);
            (!stays_dead).then(|| digest::of_key(key))
        }
        _ => None,
    }
}

/// Opens the file, lets `write` change it, and syncs it.
fn update(dir: &DataDir, may_create: bool, write: impl FnOnce(&File) -> io::Result<()>) -> io::Result<()> {
    let file =
        dir.open(PRESUMED_DEAD, |options| options.write(true).create(may_create).truncate(false).with_mode(0o640))?;
    write(&file)?;
    sync_content(&file)
}

impl HealthNotes {
    /// Reads the note that the last run has left.
    pub(super) fn read_presumptions(&mut self, store: &mut Store) {
        match self.dir.as_ref().filter(|_| store.vouches_for_note()).map(|dir| dir.read(PRESUMED_DEAD)) {
            Some(Ok(bytes)) => {
                let hashes = bytes.as_chunks::<CELL_BYTES>().0.iter().map(|cell| u64::from_le_bytes(*cell));
                let noted = hashes.enumerate().filter(|(_, hash)| *hash != 0);
                self.cells = noted.map(|(index, hash)| (hash, Cell { index, slot: Weak::new() })).collect();
            }
            Some(Err(error)) => {
                tracing::warn!(
                    %error,
                    "{PRESUMED_DEAD} can't be read, so dead instances may be listed until their timeout"
                )
            }
            None => {}
        }
        store.vouch_for_note(!self.cells.is_empty());
    }

    /// Returns why the note presumes an instance dead, if it does.
    pub(super) fn presumption(&self, service: &Service, slot: &Slot) -> Option<Presumption> {
        if self.cells.is_empty() {
            return None;
        }
        let hash = hash_of_slot(service, slot);
        CAUSES.into_iter().find(|cause| self.cells.contains_key(&value_of(hash, *cause)))
    }

    /// Takes the cell of the instance with this hash, whatever its cause.
    fn take_cell(&mut self, hash: u64) -> Option<Cell> {
        CAUSES.into_iter().find_map(|cause| self.cells.remove(&value_of(hash, cause)))
    }

    /// Clears the cells of the instances that `steps` bring back. Call this before the steps are applied.
    pub(in crate::commit) fn precede<'s>(&mut self, steps: impl Iterator<Item = &'s Step>, store: &mut Store) {
        let mut cleared = Vec::new();
        for step in steps {
            self.is_behind |= matches!(step, Step::Conceal(..));
            if !self.cells.is_empty() {
                cleared.extend(offered_by(step).and_then(|hash| self.take_cell(hash)));
            }
        }
        if cleared.is_empty() || !store.vouches_for_note() {
            return;
        }
        let Some(dir) = &self.dir else { return };
        let clear = |file: &File| {
            cleared.iter().try_for_each(|cell| file.write_whole_at(&[0; CELL_BYTES], (cell.index * CELL_BYTES) as u64))
        };
        if let Err(error) = update(dir, false, clear) {
            // Either of these two steps is enough, and a failing disk may allow only one.
            store.vouch_for_note(false);
            let removed = dir.remove(PRESUMED_DEAD).and_then(|()| dir.sync());
            tracing::warn!(
                %error,
                ?removed,
                "{PRESUMED_DEAD} can't be updated, so it doesn't count until it is written anew"
            );
            self.is_behind = true;
        }
    }

    /// Does what is due: adds new presumptions, lets the file grow with the registry, and ends an obsolete note.
    pub(in crate::commit) fn look_after(&mut self, registry: &Registry, store: &mut Store, now: Instant) {
        self.look_after_machines(registry, now);
        if self.looked.is_none_or(|looked| now >= looked + PAUSE) {
            self.looked = Some(now);
            if self.is_behind || self.capacity < registry.instance_count() {
                self.save_presumptions(registry, store);
            }
            let mut slots = self.cells.values().filter_map(|cell| cell.slot.upgrade());
            self.is_obsolete = slots.all(|slot| slot.is_gone() || !slot.is_presumed_dead());
        }
        if self.is_obsolete && store.is_synced() {
            self.cells = HashMap::default();
            store.vouch_for_note(false);
        }
    }

    /// Gives a cell to each instance that is presumed dead now.
    fn gather(&mut self, registry: &Registry) {
        self.is_obsolete = false;
        let taken: foldhash::HashSet<_> = self.cells.values().map(|cell| cell.index).collect();
        let mut free = (0..).filter(|index| !taken.contains(index));
        for service in registry.services() {
            for slot in service.slots() {
                let Some(cause) = slot.presumption() else { continue };
                if slot.for_clients().is_none() {
                    let hash = hash_of_slot(&service, &slot);
                    let index = self.take_cell(hash).map_or_else(|| free.next().unwrap_or_default(), |cell| cell.index);
                    self.cells.insert(value_of(hash, cause), Cell { index, slot: Arc::downgrade(&slot) });
                }
            }
        }
    }

    /// Writes the whole file, unless it is long enough and nothing is noted. After a failure, the next look tries again.
    pub(in crate::commit) fn save_presumptions(&mut self, registry: &Registry, store: &mut Store) {
        let Some(dir) = &self.dir.clone() else { return };
        if std::mem::take(&mut self.is_behind) {
            self.gather(registry);
        }
        self.capacity = fs::metadata(dir.path().join(PRESUMED_DEAD)).map_or(0, |file| file.len() as usize / CELL_BYTES);
        let used = self.cells.values().map(|cell| cell.index + 1).max().unwrap_or_default();
        let needed = used.max(registry.instance_count()).max(MIN_CELLS).next_power_of_two();
        if used == 0 && self.capacity >= needed {
            return;
        }
        let mut content = vec![[0; CELL_BYTES]; needed.max(self.capacity)];
        for (value, cell) in &self.cells {
            if let Some(bytes) = content.get_mut(cell.index) {
                *bytes = value.to_le_bytes();
            }
        }
        match update(dir, true, |file| file.write_whole_at(content.as_flattened(), 0)).and_then(|()| dir.sync()) {
            Ok(()) => {
                self.capacity = content.len();
                store.vouch_for_note(used > 0);
            }
            Err(error) if used == 0 => tracing::debug!(%error, "{PRESUMED_DEAD} can't grow in advance"),
            Err(error) => {
                tracing::warn!(
                    %error,
                    "{PRESUMED_DEAD} can't be written, so a restart may list dead instances until their timeout"
                );
                self.is_behind = true;
            }
        }
    }
}
