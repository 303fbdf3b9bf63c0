//! Decides which generations in a folder are the log, and whether `CURRENT`, the tail and the generations fit together.
//!
//! The log is the generation that `CURRENT` names, and all later ones. A compacted log has no removals that would undo an
//! older generation, so those are *leftovers*. No kill makes the files contradict each other, but a copy can:
//!
//! | the folder has | as after | finding |
//! |---|---|---|
//! | a generation before `CURRENT` | a compaction, or a second copy to the same place | a leftover |
//! | an unlisted generation among the listed ones | such a copy after a restore | a leftover |
//! | an unlisted generation with batches after the tail's | the same, or an outdated tail | damage |
//! | a listed generation without its file, or with another first batch | an incomplete copy | damage |
//! | a `CURRENT` that is ahead of the tail | a copy during a compaction | damage |
//!
//! The tail of a release up to 0.5.0 has no list. Its last batch and its number of rows still show the worst cases.

use super::reader::{LostBatches, Reader};
use crate::error::Result;
use crate::store::StoreError;
use crate::store::datadir::layout;
use crate::store::datadir::tail::{Checkpoint, GenerationList, Tail, TailState};
use crate::store::datadir::{Current, DataDir, Source};

/// What the names and the small files in a folder say about its log.
pub(super) struct Extent {
    pub(super) tail: TailState,
    pub(super) current: Current,
    /// The list in the tail, if it counts and can be read.
    pub(super) listed: Option<GenerationList>,
    /// The first batch of the log.
    pub(super) begin: u64,
    /// All generations in the folder.
    found: Vec<Source>,
}

impl Extent {
    pub(super) fn of(folder: &DataDir) -> Result<Self> {
        // A running node writes a batch first and its number to the tail afterwards. So the tail is read first, and every
        // batch that it mentions is complete by then.
        let tail = Tail::read(&folder.tail());
        let listed = tail.valid().filter(|end| end.has_list).and_then(|_| Tail::read_list(&folder.tail()));
        let current = folder.current();
        let found = folder.sources()?;
        let begin = match (current, &listed) {
            (Current::Names(first), _) => first,
            (_, Some(listed)) => listed.begin,
            (_, None) => found.first().map_or(1, |oldest| oldest.first),
        };
        Ok(Self { tail, current, listed, begin, found })
    }

    pub(super) fn checkpoint(&self) -> Checkpoint {
        self.tail.valid().unwrap_or_default()
    }

    fn is_unlisted(&self, source: &Source) -> bool {
        self.listed.as_ref().is_some_and(|listed| source.first >= listed.begin && !listed.has(source.first))
    }

    /// Returns the files of the log. With `from` below its beginning, those of older generations come first.
    pub(super) fn sources(&self, from: u64) -> Vec<Source> {
        let is_foreign = |source: &Source| self.is_unlisted(source) && source.first <= self.checkpoint().batch;
        self.found.iter().filter(|source| source.first >= from && !is_foreign(source)).cloned().collect()
    }

    /// Returns the last batch that must be readable, or `None` without a tail.
    pub(super) fn end(&self) -> Option<u64> {
        let tail = self.tail.valid()?;
        // The tail may lag behind the batches of the newest generation, so the loss of its file has to count by itself.
        let newest = match &self.listed {
            Some(listed) => listed.checksums.keys().next_back().copied(),
            None => (self.begin > 1 && tail.rows > 0 && tail.complete_ms == tail.alive_ms).then_some(self.begin),
        };
        let is_gone = |first: &u64| !self.found.iter().any(|source| source.first == *first && source.path.exists());
        Some(newest.filter(is_gone).unwrap_or_default().max(tail.batch))
    }

    /// Returns the beginning of the log as far as the tail knows. It is below `begin` if `CURRENT` is ahead of the tail.
    fn known_begin(&self) -> u64 {
        let of_tail = self.listed.as_ref().map(|listed| listed.begin).or(self.tail.valid().map(|end| end.batch + 1));
        of_tail.map_or(self.begin, |known| known.min(self.begin))
    }

    /// Returns the batches of a compaction whose end the tail doesn't know. The log ends with `last`.
    pub(super) fn unconfirmed(&self, last: u64) -> Option<LostBatches> {
        let what = "perhaps incomplete, because the tail is older than CURRENT".to_owned();
        (self.known_begin() < self.begin).then(|| LostBatches { first: self.begin, last: last.max(self.begin), what })
    }

    /// Returns the list with which the log goes on, before any batch is read. It keeps what shows damage.
    pub(super) fn list(&self) -> GenerationList {
        let mut list = self.listed.clone().unwrap_or_default().beginning_at(self.known_begin());
        for source in self.sources(self.begin) {
            list.checksums.entry(source.first).or_default();
        }
        list
    }

    /// Fails if this is the first batch of a listed generation, but not the one that was listed.
    pub(super) fn check_origin(&self, batch: u64, bytes: &[u8]) -> Result<(), StoreError> {
        let checksum = self.listed.as_ref().and_then(|listed| listed.checksums.get(&batch));
        if checksum.is_some_and(|checksum| *checksum != crc32fast::hash(bytes)) {
            return Err(format!("{} is from another store", layout::generation(batch)).into());
        }
        Ok(())
    }

    /// Describes the damage that shows without reading the log.
    pub(super) fn damage(&self) -> Vec<String> {
        let mut damage = Vec::new();
        if !matches!(self.current, Current::Names(_)) {
            let what = if self.current == Current::Missing { "missing" } else { "unreadable" };
            damage.push(format!("CURRENT is {what}, so missing batches at the beginning can't be noticed"));
        }
        if self.tail.valid().is_none() {
            let what = if self.tail == TailState::Missing { "missing" } else { "unreadable" };
            damage.push(format!("the tail is {what}, so missing batches at the end can't be noticed"));
        } else if self.checkpoint().has_list && self.listed.is_none() {
            damage.push("the tail's list of generations is unreadable, so foreign ones can't be noticed".to_owned());
        }
        let has_batches =
            |source: &Source| Reader::scan(std::slice::from_ref(source), 0).is_ok_and(|mut reader| reader.last() > 0);
        // The tail knows of the generation at its cut. An import fills that one before it can be listed.
        let is_unknown = |source: &Source| self.is_unlisted(source) && source.first != self.checkpoint().cut;
        if let Some(later) = self.sources(self.begin).iter().find(|source| is_unknown(source) && has_batches(source)) {
            let name = layout::generation(later.first);
            damage.push(format!("{name} is newer than the tail, or left from another store"));
        }
        damage
    }
}
