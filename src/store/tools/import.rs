//! Imports rows into a store, either from an [`export`](super::export()) or from the persistent data of a Nacos server.

use std::path::{Path, PathBuf};
use std::{fmt, fs, io};

use super::format::HeaderRead;
use super::incoming::{self, OnRow};
use super::index::Index;
use super::kind::{Counts, count};
use super::merge::Merge;
use super::reading::{self, PROGRESS_EVERY, check_sound, has_raft_log};
use super::{Comparison, Job, drains, nacos};
use crate::error::{Error, Result, one_line};
use crate::model::Row;
use crate::model::kind::RowKind;
use crate::model::plural::counted;
use crate::model::restart::{MAX_DOWNTIME_MS, Restoration, RestoreAction};
use crate::os::clock::wall_now_ms;
use crate::store::datadir::DataDir;
use crate::store::datadir::layout::{LOCK, TOKEN_KEY};
use crate::store::datadir::origin::Origin;
use crate::store::wal::{self, Wal};
use crate::store::{codec, format1, restoration, token_key, upgrade};

/// The result of [`import`]: where the rows came from and how many were stored.
#[derive(Debug, Clone)]
pub struct Imported {
    from: PathBuf,
    kinds: Counts,
    /// Number of rows in the store after the import.
    rows: u64,
    /// True when the rows came from the data folder of a Nacos server.
    from_nacos: bool,
    /// Why the tokens of the exported node are not valid in the folder.
    other_key: Option<&'static str>,
    /// What a merge has replaced or brought back, and what keeps instances from callers, one line each.
    changes: Vec<String>,
    /// Why the export may lack changes that its cluster had acknowledged.
    behind: Option<String>,
    /// Why the node won't say that its data are from a backup.
    unnoted: Option<String>,
}

/// Imports all rows from `from` into the data folder of `job`. `from` is either an export or the folder `data/naming`
/// of a Nacos server; `None` stands for an export on standard input.
///
/// The data folder must be empty unless `merge` is set. With `merge`, an imported row replaces the existing row with
/// the same key, and a replaced text stays in the history. If the folder belongs to a member of a cluster, the import
/// must not change any of the data that the members agree on through Raft. A merge skips the ephemeral instances of an
/// export that is over five minutes older than the store.
///
/// Every row is checked. Either all of them are imported or none, also if the process is killed.
/// `max_downtime_ms` is the node's `nacre.restore.max-downtime-ms`.
///
/// # Errors
/// - [`Error::Setup`] when a node is running on the folder, or when it isn't empty and `merge` is not set.
///   Also when the import would change the agreed data of a member.
/// - [`Error::Input`] when `from` contains an invalid row. The text names the line or file.
/// - [`Error::Storage`] when the existing store is damaged or the disk is full.
pub fn import(job: &Job<'_>, from: Option<&Path>, merge: bool, max_downtime_ms: u64) -> Result<Imported> {
    let imported = if format1::is_in(&job.dir) {
        // Opening such a folder converts it. That waits until the input is checked, so that a refusal changes nothing.
        let old = reading::read(job)?;
        check_sound(&old.found.damage)?;
        check_mergeable(job, old.rows.len(), merge)?;
        let mut rows = Vec::new();
        let header = incoming::read(job, from, &mut |row, backup_ms| {
            rows.push((row, backup_ms));
            Ok(())
        })?;
        Target::open(job, max_downtime_ms)?.add(job, from, |on_row| {
            rows.into_iter().try_for_each(|(row, backup_ms)| on_row(row, backup_ms)).map(|()| header)
        })?
    } else {
        let target = Target::open(job, max_downtime_ms)?;
        check_mergeable(job, target.stored.count(), merge)?;
        target.add(job, from, |on_row| incoming::read(job, from, on_row))?
    };
    let from_nacos = from.is_some_and(Path::is_dir);
    let from = from.map_or_else(|| PathBuf::from("standard input"), Path::to_owned);
    Ok(Imported { from, from_nacos, ..imported })
}

/// Imports the backup in `file` into the empty folder of `job`, with the accounts that a `comparison` has chosen.
pub(super) fn import_compared(job: &Job<'_>, file: &Path, comparison: Comparison) -> Result<Imported> {
    Target::open(job, MAX_DOWNTIME_MS)?.add(job, Some(file), |on_row| {
        let mut on_other_row = |row, ms| if RowKind::of(&row).is_of_accounts() { Ok(()) } else { on_row(row, ms) };
        let header = incoming::read(job, Some(file), &mut on_other_row)?;
        comparison.rows.into_iter().try_for_each(|row| on_row(row, None))?;
        Ok(header.map(|mut header| {
            header.token_key = comparison.token_key.or(header.token_key);
            header.origin.extend(comparison.ids);
            header
        }))
    })
}

/// A locked and sound store that is about to get rows.
struct Target {
    log: Wal,
    stored: Index,
    /// When a node last ran on the stored rows, in Unix ms.
    alive_ms: Option<u64>,
    max_downtime_ms: u64,
    is_new_folder: bool,
}

impl Target {
    fn open(job: &Job<'_>, max_downtime_ms: u64) -> Result<Self> {
        let is_new_folder = !job.dir.exists();
        check_sound(&upgrade::run(&job.dir, &|at| (job.progress)("reading rows", at.rows, at.expected_rows))?)?;
        let (mut stored, mut read_rows) = (Index::default(), 0_usize);
        let mut on_batch = |_, bytes: &[u8]| {
            for row in codec::split(bytes) {
                stored.apply(&row?.decode()?)?;
                read_rows += 1;
                if read_rows.is_multiple_of(PROGRESS_EVERY) {
                    (job.progress)("reading rows", read_rows as u64, None);
                }
            }
            Ok(())
        };
        let (log, found) = Wal::open(&job.dir, |folder| wal::read(folder, &mut on_batch))?;
        check_sound(&found.damage)?;
        let alive_ms =
            found.checkpoint.map(|checkpoint| checkpoint.alive_ms).filter(|ms| *ms > 0 && stored.count() > 0);
        Ok(Self { log, stored, alive_ms, max_downtime_ms, is_new_folder })
    }

    /// Stores the rows that `read` passes on, all or none. The result doesn't say where they came from.
    fn add(
        mut self,
        job: &Job<'_>,
        from: Option<&Path>,
        read: impl FnOnce(&mut OnRow<'_>) -> Result<Option<HeaderRead>>,
    ) -> Result<Imported> {
        let added = self.write(job, from, read);
        if added.is_err() && self.is_new_folder {
            // A folder without rows does no harm if it stays. Windows may not remove it while the lock is open.
            let unlocked = fs::remove_file(job.dir.join(LOCK));
            drop(self);
            let _ = unlocked.and_then(|()| fs::remove_dir(&job.dir));
        }
        added
    }

    fn write(
        &mut self,
        job: &Job<'_>,
        from: Option<&Path>,
        read: impl FnOnce(&mut OnRow<'_>) -> Result<Option<HeaderRead>>,
    ) -> Result<Imported> {
        let failed = |why| Error::Storage(format!("nothing was imported into {}: {why}", job.dir.display()));
        let (stored, mut draft) = (&self.stored, self.log.begin_draft().map_err(failed)?);
        let (mut rows, mut kinds, mut agreed_changes) = (stored.count(), Counts::new(), 0);
        let mut merge = (rows > 0).then(|| Merge::new(stored, self.alive_ms, self.max_downtime_ms));
        let mut drains = Vec::new();
        let mut push = |row: Row| {
            drains.extend(drains::describe(&row));
            rows += u64::from(!stored.has(&row.key()));
            draft.push(&row).map_err(failed)
        };
        let header = read(&mut |row, backup_ms| {
            if merge.as_mut().is_some_and(|merge| merge.skips(&row, backup_ms)) {
                return Ok(());
            }
            count(&mut kinds, &row);
            agreed_changes += u64::from(RowKind::of(&row).is_agreed() && !stored.has_same(&row));
            if merge.as_mut().is_none_or(|merge| merge.lets_pass(&row)) { push(row) } else { Ok(()) }
        })?;
        check_member(job, agreed_changes)?;
        let (rest, mut changes) =
            merge.map(|merge| merge.finish(wall_now_ms().saturating_mul(1_000))).unwrap_or_default();
        rest.into_iter().try_for_each(push)?;
        changes.append(&mut drains);

        let behind = header.as_ref().and_then(|header| header.behind.as_deref()).map(one_line);
        let action = if stored.count() > 0 { RestoreAction::Merged } else { RestoreAction::Restored };
        let restoration = header.as_ref().map(|header| describe(action, from, header));
        let origin = origin_after(&job.dir, stored.count() > 0, header.as_ref());
        let (alive_ms, key) = header.map_or((None, None), |header| (header.last_alive_ms, header.token_key));
        let alive_ms = self.alive_ms.or(alive_ms).unwrap_or_else(wall_now_ms);
        let mut other_key = None;
        let prepare = || {
            if let Some(key) = key {
                let unusable = |error| format!("{} can't be used: {error}", job.dir.join(TOKEN_KEY).display());
                other_key = restore_key(&job.dir, &key, stored.count() == 0).map_err(unusable)?;
            }
            (job.progress)("finishing", 0, None);
            Ok(())
        };
        (job.progress)("reading the rows back", 0, None);
        self.log.adopt(draft, rows, alive_ms, prepare).map_err(failed)?;
        let noted = restoration.map(|restoration| restoration::write(&job.dir, &restoration, Some(alive_ms)));
        let unnoted = origin.write(&job.dir).and(noted.transpose()).err().map(|error| error.to_string());
        Ok(Imported { from: PathBuf::new(), kinds, rows, from_nacos: false, other_key, changes, behind, unnoted })
    }
}

/// Returns the origin of the data in `dir` after an import. They no longer count as empty.
fn origin_after(dir: &Path, is_merge: bool, header: Option<&HeaderRead>) -> Origin {
    let before = Origin::read(dir).filter(|_| is_merge).map(|before| Origin { empty_since_ms: None, ..before });
    before.unwrap_or_else(|| Origin::with_data(header.map(|header| header.origin.clone()).unwrap_or_default()))
}

/// Leaves out the folder of the file, because every user may read the status of a node.
fn describe(action: RestoreAction, from: Option<&Path>, header: &HeaderRead) -> Restoration {
    let file = from.and_then(Path::file_name).map(|name| one_line(&name.to_string_lossy()));
    Restoration { backup_ms: header.date_ms(), file, ..Restoration::new(action, wall_now_ms()) }
}

/// Fails if the folder of `job` has data, or if a node runs on it. This changes nothing.
pub(crate) fn check_vacant(job: &Job<'_>) -> Result<()> {
    let dir = job.dir.display();
    if job.dir.exists() && !job.dir.is_dir() {
        return Err(Error::Setup(format!("{dir} is not a folder")));
    }
    // A folder without a store can't be read, and is vacant. `fill` finds out if there was another reason.
    let content = reading::read(job).ok();
    if content.as_ref().is_some_and(|content| content.is_in_use) {
        return Err(Error::Setup(format!("a node is running on {dir}: stop it, or choose another data folder")));
    }
    let has_rows = content.is_some_and(|content| !content.rows.0.is_empty() || !content.found.damage.is_empty());
    // The Raft log of a member would replace the new rows. Nacos has a folder of the same name.
    if has_rows || has_raft_log(&job.dir) { Err(occupied(job)) } else { Ok(()) }
}

fn occupied(job: &Job<'_>) -> Error {
    Error::Setup(format!("{} has data already: move the folder away, or choose another one", job.dir.display()))
}

/// Writes `rows` into the vacant folder of `job`, all or none. They must have passed [`incoming::check_row`].
pub(crate) fn fill(job: &Job<'_>, rows: Vec<Row>) -> Result<()> {
    check_vacant(job)?;
    let target = Target::open(job, MAX_DOWNTIME_MS)?;
    if target.stored.count() > 0 {
        return Err(occupied(job));
    }
    (job.progress)("writing rows", 0, None);
    target.add(job, None, |on_row| rows.into_iter().try_for_each(|row| on_row(row, None)).map(|()| None)).map(drop)
}

/// Stores the `key` of the tokens from an export, unless the folder has data and a key of its own, which its clients
/// rely on. Returns the reason if the folder doesn't have `key` afterwards.
fn restore_key(dir: &Path, key: &str, is_empty: bool) -> io::Result<Option<&'static str>> {
    // Releases up to 0.5.0 export a damaged key too, with which no node would start.
    let Ok(key) = token_key::decode(key.as_bytes()) else { return Ok(Some("the key in the backup is damaged")) };
    if !is_empty && let Some(own) = token_key::read(dir)? {
        return Ok((own != key).then_some("the folder keeps its own key"));
    }
    token_key::write(&DataDir::at(dir), &key).map(|()| None)
}

/// Fails unless a store with this many `rows` can take an import.
fn check_mergeable(job: &Job<'_>, rows: u64, merge: bool) -> Result<()> {
    if rows == 0 || merge {
        return Ok(());
    }
    let dir = job.dir.display();
    Err(Error::Setup(format!(
        "there is a store in {dir} already: replace it with `nacre store restore`, or add to it with --merge"
    )))
}

/// Fails if the folder has a Raft log and there are `changes` of agreed rows. The next start would undo them.
fn check_member(job: &Job<'_>, changes: u64) -> Result<()> {
    if changes == 0 || !has_raft_log(&job.dir) {
        return Ok(());
    }
    Err(Error::Setup(format!(
        "nothing was imported: {} belongs to a member of a cluster, and all members must agree on {changes} of these \
         rows. Stop all nodes, save the data of the last leader with `nacre store export`, and run `nacre store \
         restore --empty` on each. On one node, import that export and repeat this command. Then start all nodes",
        job.dir.display()
    )))
}

impl Imported {
    /// Writes what the user may have to act on.
    pub(super) fn write_remarks(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.changes.iter().try_for_each(|line| writeln!(f, "{line}"))?;
        if let Some(why) = self.other_key {
            writeln!(f, "{why}, so tokens of the exported node are not valid here")?;
        }
        self.unnoted.iter().try_for_each(|why| writeln!(f, "the node won't say that its data are from a backup: {why}"))
    }
}

impl fmt::Display for Imported {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let came: u64 = self.kinds.values().sum();
        writeln!(
            f,
            "imported {} from {}; the store now has {}",
            counted(came, "row"),
            self.from.display(),
            counted(self.rows, "row")
        )?;
        self.kinds.iter().try_for_each(|(kind, rows)| writeln!(f, "  {rows} {}", kind.name_for(*rows)))?;
        self.write_remarks(f)?;
        self.behind.iter().try_for_each(|line| writeln!(f, "{line}"))?;
        if self.from_nacos { f.write_str(nacos::NO_NAMESPACE_NAMES) } else { Ok(()) }
    }
}
