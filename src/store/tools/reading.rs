//! Reads all rows of a store for the tools, without changing anything.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;

use super::Job;
use super::kind::{Counts, count};
use crate::error::{Error, Result};
use crate::model::settings::{Setting, SettingKey};
use crate::model::{Row, RowKey};
use crate::store::datadir::lock::Lock;
use crate::store::datadir::{DataDir, layout};
use crate::store::wal::{self, WalReport};
use crate::store::withdrawals::Withdrawals;
use crate::store::{codec, format1, name_risk, upgrade};

/// Whether a node has run with this data folder.
pub(crate) fn has_store(dir: &Path) -> bool {
    dir.join(layout::CURRENT.as_str()).exists()
}

/// Whether the node of this data folder has been a member of a cluster.
pub(crate) fn has_raft_log(dir: &Path) -> bool {
    dir.join(layout::RAFT_LOG).exists()
}

/// Fails if a node runs on this data folder. This changes nothing.
pub(crate) fn check_stopped(dir: &Path) -> Result<()> {
    if Lock::is_taken(dir) {
        return Err(Error::Setup(format!("a node is running on {}: stop it first", dir.display())));
    }
    Ok(())
}

/// A running node may move data within a file while a command such as `nacre store verify` reads the file. The command
/// can then miss data that are there. So it reads the data of a running node up to this many times before it reports
/// damage.
pub(super) const TRIES: u32 = 5;
/// Commands such as `nacre store export` report their progress each time they have handled this many rows.
pub(super) const PROGRESS_EVERY: usize = 1_000;

/// The valid rows of a store by key. A later row replaces an earlier one with the same key.
#[derive(Debug, Clone, Default)]
pub(super) struct Rows(pub(super) BTreeMap<RowKey, Row>);

impl Rows {
    pub(super) fn apply(&mut self, row: Row) {
        if row.is_removal() {
            self.0.remove(&row.key());
        } else {
            self.0.insert(row.key(), row);
        }
    }

    pub(super) fn setting(&self, key: &SettingKey) -> Option<Arc<Setting>> {
        let Row::Setting(_, setting) = self.0.get(&RowKey::Setting(key.clone()))? else { return None };
        setting.clone()
    }

    pub(super) fn len(&self) -> u64 {
        self.0.len() as u64
    }

    pub(super) fn counts(&self) -> Counts {
        let mut counts = Counts::new();
        self.0.values().for_each(|row| count(&mut counts, row));
        counts
    }
}

/// Everything that was read from a store.
#[derive(Debug)]
pub(super) struct StoreContent {
    pub(super) rows: Rows,
    pub(super) found: WalReport,
    /// True while a node is running on the data folder.
    pub(super) is_in_use: bool,
}

/// Reads the store in the data folder of `job`. Damage is no error: `found` describes it, and the readable rows are
/// returned.
///
/// # Errors
/// [`Error::Setup`] when there is no store or another version of nacre wrote it.
pub(super) fn read(job: &Job<'_>) -> Result<StoreContent> {
    read_where(job, |_| true)
}

/// Like [`read`], but only the rows that are `wanted` are kept in memory.
pub(super) fn read_where(job: &Job<'_>, wanted: fn(&Row) -> bool) -> Result<StoreContent> {
    let (folder, dir) = (DataDir::at(&job.dir), job.dir.display());
    if !job.dir.is_dir() {
        return Err(Error::Setup(format!("{dir} is not a folder")));
    }
    super::check_not_interrupted(&job.dir)?;
    if upgrade::is_interrupted(&job.dir) {
        return Err(Error::Setup(format!(
            "the upgrade of {dir} is not finished; the next start of the node finishes it"
        )));
    }
    let is_in_use = Lock::is_taken(&job.dir);
    let mut left = if is_in_use { TRIES } else { 1 };
    loop {
        left -= 1;
        let (mut rows, mut batch, mut read_rows) = (Rows::default(), Vec::new(), 0);
        let expected = wal::last_checkpoint(&job.dir).map(|checkpoint| checkpoint.rows);
        let mut take = |row| {
            if wanted(&row) {
                rows.apply(row);
            }
            read_rows += 1;
            if read_rows % PROGRESS_EVERY == 0 {
                (job.progress)("reading rows", read_rows as u64, expected);
            }
            Ok(())
        };
        let mut found = if format1::is_in(&job.dir) {
            match format1::read(&job.dir, &tempfile::env::temp_dir(), &mut take) {
                // The running node may have changed its files while they were copied.
                Err(_) if left > 0 => continue,
                found => found?,
            }
        } else {
            wal::read(&folder, &mut |_, bytes| {
                batch.clear();
                codec::read(bytes, &mut batch)?;
                batch.drain(..).try_for_each(&mut take)
            })?
        };
        if found.created {
            return Err(Error::Setup(format!("there is no store in {dir}")));
        }
        if left == 0 || found.damage.is_empty() {
            name_risk(&mut found.damage);
            if !found.damage.is_empty() {
                Withdrawals::read(&job.dir)
                    .repairs(|key| rows.setting(key))
                    .into_iter()
                    .for_each(|row| rows.apply(row));
            }
            return Ok(StoreContent { rows, found, is_in_use });
        }
    }
}

/// Returns all valid rows of the store of `job`.
pub(crate) fn stored_rows(job: &Job<'_>) -> Result<Vec<Row>> {
    Ok(read(job)?.rows.0.into_values().collect())
}

/// Whether the store in `dir` has a user with this name.
pub(crate) fn has_user(dir: &Path, name: &str) -> Result<bool> {
    Ok(settings(dir)?.iter().any(|(key, _)| matches!(key, SettingKey::User(user) if **user == *name)))
}

/// Returns the stored settings, such as users and roles.
pub(crate) fn settings(dir: &Path) -> Result<Vec<(SettingKey, Arc<Setting>)>> {
    // The caller may run in the container of a large node, and share its memory limit.
    let job = Job { dir: dir.to_owned(), progress: &|_, _, _| {} };
    let rows = read_where(&job, |row| matches!(row, Row::Setting(..)))?.rows.0.into_values();
    Ok(rows.filter_map(|row| if let Row::Setting(key, setting) = row { Some((key, setting?)) } else { None }).collect())
}

/// Fails when the store has any `damage`.
pub(super) fn check_sound(damage: &[String]) -> Result<()> {
    if damage.is_empty() {
        return Ok(());
    }
    let what_to_do = "run `nacre store verify` for details; a start of the node restores the undamaged rows";
    Err(Error::Storage(format!("the store is damaged: {} ({what_to_do})", damage.join("; "))))
}
