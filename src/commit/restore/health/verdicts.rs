//! Lets a node remember which instances it has taken from callers, however its process ends.
//!
//! A member only notes the instances that it presumes dead after a long downtime or a takeover, because members don't
//! send such presumptions to each other. It learns all other health from its peers when it starts.
//!
//! The *note* is the file `presumed-dead`, which consists of cells. A cell is a little-endian `u64`. It is zero, or has the
//! hash of an instance, in which each [`Verdict`] inverts other bits. The file has a cell for every instance in advance,
//! and is only overwritten in place. So it works on a full disk, a change of health costs one small write, and an
//! interrupted write leaves each cell either old or new.
//!
//! The note is written ahead, like the log: a cell is synced before callers see its change. **It never hides a client that
//! is back**, so a note that can't be cleared is removed. It only counts while a flag in the file `tail` is set, which
//! releases that don't know the note clear when they run.

use std::fs::{self, File};
use std::io;
use std::time::{Duration, Instant};

use foldhash::{HashMap, HashSet};

use crate::commit::resolve::{Source, Step};
use crate::model::Row;
use crate::model::command::Presumption;
use crate::os::files::AtOffset;
use crate::os::rights::WithMode;
use crate::os::sync::sync_content;
use crate::registry::{Lookup, Registry, Service, Slot, digest, fitting_capacity};
use crate::store::Store;
use crate::store::datadir::DataDir;
use crate::store::datadir::layout::PRESUMED_DEAD;

const CELL_BYTES: usize = 8;
/// The file has at least this many cells, which fill one block.
const MIN_CELLS: usize = 512;
/// The file is looked after at this interval.
const PAUSE: Duration = Duration::from_secs(1);

/// Why callers don't get an instance, if the log doesn't say so.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Verdict {
    /// A request has made the ephemeral instance unhealthy, which lasts until its next heartbeat.
    Unhealthy,
    /// The node has made it unhealthy, because its client was silent.
    Silent,
    Dead(Presumption),
    /// The instance is persistent, and [its port has closed](Slot::has_closed_port).
    ClosedPort,
}

impl Verdict {
    const ALL: [Self; 5] = [
        Self::Unhealthy,
        Self::Silent,
        Self::Dead(Presumption::Restored),
        Self::Dead(Presumption::Silence),
        Self::ClosedPort,
    ];

    /// Returns the content of the cell for the instance with this hash.
    fn cell(self, hash: u64) -> u64 {
        hash ^ match self {
            Self::Dead(Presumption::Restored) => 0,
            Self::Dead(Presumption::Silence) => u64::MAX,
            Self::Unhealthy => 1,
            Self::Silent => 2,
            Self::ClosedPort => 3,
        }
    }
}

/// Returns the same as [`digest::of_key`], without building the key.
pub(super) fn hash_of(service: &Service, slot: &Slot) -> u64 {
    digest::of_pair(service.number(), slot.address())
}

/// The note as the committer knows it.
pub(super) struct Note {
    dir: DataDir,
    /// The verdicts that this node notes.
    kept: &'static [Verdict],
    /// The position of each cell that is not zero, by its content.
    cells: HashMap<u64, usize>,
    /// The cells of removed instances. They stay until the log is synced, because a crash can undo a removal until then.
    departed: HashSet<u64>,
    /// The empty positions below `end`.
    free: Vec<usize>,
    /// No cell from this position on is in use.
    end: usize,
    /// The number of cells that the file has.
    capacity: usize,
    /// Whether the file may differ from `cells`, so that it has to be written as a whole.
    is_behind: bool,
    looked: Option<Instant>,
}

impl Note {
    /// Reads the note that the last run has left. No instance has claimed its cell yet, so all count as departed.
    pub(super) fn read(dir: DataDir, registry: &Registry, store: &mut Store) -> Self {
        let read = if store.vouches_for_note() { dir.read(PRESUMED_DEAD) } else { Ok(Vec::new()) };
        let bytes = read.unwrap_or_else(|error| {
            tracing::warn!(%error, "{PRESUMED_DEAD} can't be read, so dead instances may be listed until their timeout");
            store.vouch_for_note(false);
            Vec::new()
        });
        let mut cells = HashMap::default();
        let mut is_behind = false;
        for (position, content) in bytes.as_chunks::<CELL_BYTES>().0.iter().enumerate() {
            if *content != [0; CELL_BYTES] {
                is_behind |= cells.insert(u64::from_le_bytes(*content), position).is_some();
            }
        }
        let taken: HashSet<usize> = cells.values().copied().collect();
        let end = taken.iter().max().map_or(0, |last| last + 1);
        let free = (0..end).filter(|position| !taken.contains(position)).collect();
        let departed = cells.keys().copied().collect();
        let kept: &[_] = if registry.is_member() { &[Verdict::Dead(Presumption::Restored)] } else { &Verdict::ALL };
        Self { dir, kept, cells, departed, free, end, capacity: 0, is_behind, looked: None }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.cells.is_empty()
    }

    /// Returns what the note says about the instance with this hash.
    pub(super) fn verdict(&self, hash: u64) -> Option<Verdict> {
        self.kept.iter().copied().find(|verdict| self.cells.contains_key(&verdict.cell(hash)))
    }

    /// Notes the verdict with which an instance has been restored. Call [`save`](Self::save) after the last one.
    pub(super) fn restore(&mut self, hash: u64, verdict: Verdict) {
        self.is_behind |= self.set(hash, Some(verdict)).is_some();
    }

    /// Changes a cell in memory. Returns its position and its content, unless it stays as it is.
    fn set(&mut self, hash: u64, verdict: Option<Verdict>) -> Option<(usize, u64)> {
        let old = self.verdict(hash).map(|old| old.cell(hash));
        let new = verdict.filter(|new| self.kept.contains(new)).map(|new| new.cell(hash));
        old.inspect(|old| _ = self.departed.remove(old));
        if old == new {
            return None;
        }
        let position = old.and_then(|old| self.cells.remove(&old)).or_else(|| self.free.pop()).unwrap_or(self.end);
        self.end = self.end.max(position + 1);
        match new {
            Some(content) => drop(self.cells.insert(content, position)),
            None => self.free.push(position),
        }
        Some((position, new.unwrap_or_default()))
    }

    /// Returns the hash of an instance and its verdict after `step`, if that may be another one. `is_durable` says
    /// whether the row of the step is safe in the log, or with the peers.
    fn follow(&self, step: &Step, is_durable: bool) -> Option<(u64, Option<Verdict>)> {
        match step {
            Step::Conceal(service, slot, last_beat_ms, why) if slot.last_beat_ms() == *last_beat_ms => {
                Some((hash_of(service, slot), Some(Verdict::Dead(*why))))
            }
            Step::SetHealth { service, slot, healthy: true, .. } | Step::NotePort(service, slot, false) => {
                Some((hash_of(service, slot), None))
            }
            Step::SetHealth { service, slot, healthy: false, .. } => {
                let hash = hash_of(service, slot);
                Some((hash, self.verdict(hash).or(Some(Verdict::Silent))))
            }
            Step::NotePort(service, slot, true) => Some((hash_of(service, slot), Some(Verdict::ClosedPort))),
            Step::Revive(service, slot) => {
                let hash = hash_of(service, slot);
                let stays_unhealthy = self.verdict(hash).is_some() && !slot.with(|known| known.healthy);
                Some((hash, if stays_unhealthy { Some(Verdict::Unhealthy) } else { None }))
            }
            Step::Row { row: Row::Instance(key, Some(new)), found, .. } if new.is_listed() => {
                if new.healthy {
                    return if self.is_empty() { None } else { Some((digest::of_key(key), None)) };
                }
                let hash = digest::of_key(key);
                let standing = found.slot.as_ref().and_then(|_| self.verdict(hash));
                let is_unlogged = key.ephemeral && super::is_flag_stale(new);
                Some((hash, standing.or(if is_unlogged { Some(Verdict::Unhealthy) } else { None })))
            }
            // The log lacks this removal by the node itself, so a crash would restore the instance. The verdict hides
            // it until its client returns. An open port is not enough, because another process may have opened it.
            Step::Row { found: Lookup { service: Some(service), slot: Some(slot) }, source, .. }
                if !is_durable && slot.is_ephemeral() && !matches!(source, Source::Request { .. }) =>
            {
                Some((hash_of(service, slot), Some(Verdict::Dead(Presumption::Restored))))
            }
            _ => None,
        }
    }

    /// Writes the cells that `steps` change. Call this before the steps are applied, and after their rows have been
    /// appended to the log. `is_stored` says whether the log has taken them.
    pub(super) fn precede<'s>(
        &mut self,
        steps: impl Iterator<Item = &'s Step>,
        is_stored: bool,
        registry: &Registry,
        store: &mut Store,
    ) {
        // If a crash undoes a removal on a member, its peers bring the removal back.
        let is_durable = (is_stored && store.is_synced()) || registry.is_member();
        let mut changed = Vec::new();
        let mut replaces_any = false;
        for step in steps {
            if let Some((hash, verdict)) = self.follow(step, is_durable) {
                replaces_any |= self.verdict(hash).is_some_and(|old| Some(old) != verdict);
                changed.extend(self.set(hash, verdict));
            }
            if let Step::Row { row: Row::Instance(key, new), .. } = step
                && !self.is_empty()
                && new.as_ref().is_none_or(|new| !new.is_listed())
            {
                let hash = digest::of_key(key);
                self.departed.extend(self.verdict(hash).map(|verdict| verdict.cell(hash)));
            }
        }
        if changed.is_empty() {
            return;
        }
        if store.vouches_for_note() {
            self.write_cells(&changed, replaces_any, store);
        } else if !std::mem::replace(&mut self.is_behind, true) {
            self.save(registry, store);
        }
    }

    /// Overwrites some cells. If that fails, and the file may then hide a client that is back, it no longer counts.
    fn write_cells(&mut self, changed: &[(usize, u64)], replaces_any: bool, store: &mut Store) {
        let write = |file: &File| {
            let mut cells = changed.iter();
            cells.try_for_each(|(position, cell)| {
                file.write_whole_at(&cell.to_le_bytes(), (position * CELL_BYTES) as u64)
            })
        };
        let Err(error) = self.update(false, write) else { return };
        self.is_behind = true;
        if replaces_any {
            // Either of these two steps is enough, and a failing disk may allow only one.
            store.vouch_for_note(false);
            let removed = self.dir.remove(PRESUMED_DEAD).and_then(|()| self.dir.sync());
            tracing::warn!(%error, ?removed, "{PRESUMED_DEAD} can't be updated, so it doesn't count until it is written anew");
        }
    }

    /// Opens the file, lets `write` change it, and syncs it.
    fn update(&self, may_create: bool, write: impl FnOnce(&File) -> io::Result<()>) -> io::Result<()> {
        let file = self
            .dir
            .open(PRESUMED_DEAD, |options| options.write(true).create(may_create).truncate(false).with_mode(0o640))?;
        write(&file)?;
        sync_content(&file)
    }

    /// Does what is due: frees the cells of removed instances, repeats a failed write, and lets the file grow.
    pub(super) fn look_after(&mut self, registry: &Registry, store: &mut Store, now: Instant) {
        if self.looked.is_some_and(|looked| now < looked + PAUSE) {
            return;
        }
        if self.is_behind || self.capacity < self.needed(registry) {
            self.looked = Some(now);
            self.save(registry, store);
        }
        if !self.departed.is_empty() && store.is_synced() {
            self.looked = Some(now);
            let departed = std::mem::take(&mut self.departed);
            let cleared: Vec<_> = departed.iter().filter_map(|cell| Some((self.cells.remove(cell)?, 0))).collect();
            self.free.extend(cleared.iter().map(|(position, _)| position));
            self.cells.shrink_to(fitting_capacity(self.cells.len(), self.cells.capacity()));
            if store.vouches_for_note() {
                self.write_cells(&cleared, true, store);
            }
        }
    }

    /// Returns how many cells the file must have, so that no verdict needs further space.
    fn needed(&self, registry: &Registry) -> usize {
        self.end.max(registry.instance_count() + self.departed.len()).max(MIN_CELLS).next_power_of_two()
    }

    /// Writes the whole file if it is behind, short or missing. After a failure, the next look tries again.
    pub(super) fn save(&mut self, registry: &Registry, store: &mut Store) {
        let length = fs::metadata(self.dir.path().join(PRESUMED_DEAD)).map_or(0, |file| file.len());
        self.capacity = length as usize / CELL_BYTES;
        let needed = self.needed(registry);
        if !self.is_behind && self.capacity >= needed {
            return;
        }
        let mut content = vec![[0; CELL_BYTES]; needed.max(self.capacity)];
        for (cell, position) in &self.cells {
            if let Some(bytes) = content.get_mut(*position) {
                *bytes = cell.to_le_bytes();
            }
        }
        match self.update(true, |file| file.write_whole_at(content.as_flattened(), 0)).and_then(|()| self.dir.sync()) {
            Ok(()) => {
                self.capacity = content.len();
                self.is_behind = false;
                store.vouch_for_note(store.vouches_for_note() || !self.is_empty());
            }
            Err(error) if self.is_empty() => tracing::debug!(%error, "{PRESUMED_DEAD} can't grow in advance"),
            Err(error) => tracing::warn!(
                %error,
                "{PRESUMED_DEAD} can't be written, so a restart may list dead instances until their timeout"
            ),
        }
    }
}
