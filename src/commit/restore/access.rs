//! Keeps the [`Withdrawals`] of a node up to date, and repeats them at a start that finds damage.

use std::collections::BTreeMap;
use std::path::PathBuf;

use super::Start;
use crate::commit::batch::{Batch, Stored};
use crate::commit::resolve::Step;
use crate::error::Result;
use crate::model::plural::counted;
use crate::model::{Durability, Row};
use crate::registry::Registry;
use crate::store::withdrawals::Withdrawals;

#[derive(Default)]
pub(in crate::commit) struct AccessNotes {
    /// It is `None` without a store.
    dir: Option<PathBuf>,
    withdrawals: Withdrawals,
}

impl AccessNotes {
    /// Notes what a batch withdraws or grants. Call this before it is applied.
    pub(in crate::commit) fn precede(&mut self, batch: &Batch, stored: &Stored, registry: &Registry) {
        // A batch can change one key twice, and the registry has none of its rows yet.
        let mut earlier = BTreeMap::new();
        for step in batch.accepted_steps(stored).filter(|_| self.dir.is_some()) {
            if let Step::Row { row: Row::Setting(key, new), .. } = step {
                let old = earlier.insert(key, new).map_or_else(|| registry.settings().get(key), Clone::clone);
                self.withdrawals.note(key, &old, new);
            }
        }
        if !earlier.is_empty() {
            self.save();
        }
    }

    fn save(&mut self) {
        if let Some(Err(error)) = self.dir.as_ref().map(|dir| self.withdrawals.save(dir)) {
            tracing::warn!(%error, "a withdrawal of access is only in the log, so damage to that could undo it");
        }
    }
}

impl Start<'_> {
    pub(super) fn keep_access_withdrawn(&mut self) -> Result<AccessNotes> {
        let options = &self.options.store;
        if options.durability == Durability::Off {
            return Ok(AccessNotes::default());
        }
        let mut withdrawals = Withdrawals::read(&options.dir);
        let stored = |key: &_| self.registry.settings().get(key);
        if self.report.damage.is_none() {
            withdrawals.follow(stored);
        } else if let Some(repairs) = Some(withdrawals.repairs(stored)).filter(|repairs| !repairs.is_empty()) {
            tracing::warn!(
                "the damage had undone {} of access, which count again",
                counted(repairs.len(), "withdrawal")
            );
            self.store.append_later(&repairs)?;
            repairs.into_iter().for_each(|row| drop(self.registry.apply(row, self.now_ms, false)));
        }
        let mut notes = AccessNotes { dir: Some(options.dir.clone()), withdrawals };
        notes.save();
        Ok(notes)
    }
}
