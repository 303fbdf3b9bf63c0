//! Converts a data folder of format 1 to today's layout, and keeps the old files.
//!
//! Both layouts use the same names, so the new files are written elsewhere and then change places with the old ones:
//!
//! ```text
//!  1. write upgrade/new, read it back, rename it to upgrade/ready
//!  2. move the sidecar to upgrade/old                                 <- from here on, the new files count
//!  3. move the other old files to upgrade/old, rename it to format-1
//!  4. move the files in upgrade/ready up, remove upgrade
//! ```
//!
//! After an interruption before step 2, the next start begins again, because the old program may have run in between.
//! After a later one, it does the remaining steps. No old file is ever changed or removed, and `format-1` is a complete
//! data folder for the old program.

use std::fs;
use std::io::{self, ErrorKind, Write};
use std::path::{Path, PathBuf};
use std::time::Instant;

use super::datadir::layout::{self, CURRENT, FORMAT_1, LOCK, RAFT_LOG, SIDECAR, TOKEN_KEY, UPGRADE};
use super::datadir::lock::Lock;
use super::datadir::{DataDir, free_name, replace_file};
use super::format1::raft::{self, OldRaftLog};
use super::format1::{self};
use super::raft_log::RaftLog;
use super::wal::{Wal, WalReport};
use super::{COPY_BATCH_BYTES, Progress, codec};
use crate::error::{Error, Result};
use crate::model::Durability;
use crate::model::Row;
use crate::model::settings::{Setting, SettingKey};
use crate::os::names;
use crate::os::sync::sync_folder;

const NEW: &str = "upgrade/new";
const COPY: &str = "upgrade/copy";
const READY: &str = "upgrade/ready";
const OLD: &str = "upgrade/old";
/// The progress is logged after this many rows.
const ROWS_PER_LINE: u64 = 100_000;

/// Whether the new files in `dir` are complete, but not all of them are in their place yet.
pub(super) fn is_interrupted(dir: &Path) -> bool {
    dir.join(READY).exists() && !dir.join(SIDECAR).exists()
}

/// Converts the data folder `dir` if it has format 1. Returns descriptions of the damage in the old files.
///
/// # Errors
/// [`Error::Setup`] when the folder is in use, the old files can't be read, or the new ones can't be written. Nothing
/// is lost, and the call can be repeated.
pub(crate) fn run(dir: &Path, progress: &dyn Fn(Progress)) -> Result<Vec<String>> {
    super::tools::check_not_interrupted(dir)?;
    if !is_interrupted(dir) && !format1::is_in(dir) {
        warn_if_gone_back(dir);
        return Ok(Vec::new());
    }
    let _lock = Lock::take(dir)?;
    let (started, mut damage) = (Instant::now(), Vec::new());
    if !is_interrupted(dir) && format1::is_in(dir) {
        check_undisturbed(dir)?;
        tracing::info!("{} has format 1; converting it", dir.display());
        // After a failure, give the space back, because the old program may need it.
        damage = prepare(dir, progress).inspect_err(|_| drop(clear(dir)))?;
    }
    let kept = swap(dir).map_err(|error| failed(dir, error))?;
    tracing::warn!(
        time_ms = started.elapsed().as_millis() as u64,
        "the data folder has been converted from format 1. The old files stay in {} until you remove them. To go back, \
         stop all members and start the old program with that folder as its data folder; changes since the upgrade are \
         not in it",
        kept.display()
    );
    Ok(damage)
}

/// Fails if the old program has run after step 2. It has missed its files then, and may have begun an empty store.
fn check_undisturbed(dir: &Path) -> Result<()> {
    let old = dir.join(OLD);
    if !dir.join(READY).exists() || old.exists() && !old.join(SIDECAR).exists() {
        return Ok(());
    }
    let (kept, work) = (if old.exists() { old } else { dir.join(FORMAT_1.with("")) }, dir.join(UPGRADE));
    Err(Error::Setup(format!(
        "the old program was started in the middle of an upgrade and has not found all its files. Move everything in {} back \
         to {}, in place of what has the same name. Then remove {} and start again",
        kept.display(),
        dir.display(),
        work.display()
    )))
}

/// The kept folder has no lock file until a node has run on it.
fn warn_if_gone_back(dir: &Path) {
    if dir.join(FORMAT_1.with("")).join(LOCK).exists() {
        tracing::warn!(
            "a node has run on {} since the upgrade, and this node doesn't have the changes of that time. To go on with \
             those, use that folder as the data folder; otherwise remove it",
            dir.join(FORMAT_1.with("")).display()
        );
    }
}

fn failed(dir: &Path, why: impl std::fmt::Display) -> Error {
    Error::Setup(format!(
        "the data of format 1 in {} can't be converted: {why}. Nothing is lost: remove the cause and start again",
        dir.display()
    ))
}

/// Removes what an unfinished attempt has written.
fn clear(dir: &Path) -> io::Result<()> {
    for name in [READY, NEW, COPY] {
        unless_missing(names::remove_folder(&dir.join(name)))?;
    }
    // If this folder isn't empty, it holds old files, which are never removed.
    if unless_missing(fs::remove_dir(dir.join(OLD))).is_err() {
        names::rename(&dir.join(OLD), &free_name(dir, FORMAT_1.with("").as_str()))?;
    }
    unless_missing(fs::remove_dir(dir.join(UPGRADE)))
}

fn unless_missing(result: io::Result<()>) -> io::Result<()> {
    result.or_else(|error| if error.kind() == ErrorKind::NotFound { Ok(()) } else { Err(error) })
}

/// Carries out step 1.
fn prepare(dir: &Path, progress: &dyn Fn(Progress)) -> Result<Vec<String>> {
    clear(dir).and_then(|()| fs::create_dir_all(dir.join(COPY))).map_err(|error| failed(dir, error))?;
    let raft_log = raft::read(dir, &dir.join(COPY))?;
    let damage = write_store(dir, raft_log.as_ref(), progress)?;
    if let Some(raft_log) = raft_log {
        write_raft_log(&dir.join(NEW).join(RAFT_LOG), raft_log).map_err(|why| failed(dir, why))?;
    }
    let finish = || {
        names::remove_folder(&dir.join(COPY))?;
        // The data folder has its own lock, which this process holds.
        fs::remove_file(dir.join(NEW).join(LOCK))?;
        fs::create_dir(dir.join(OLD))?;
        move_durably(&dir.join(NEW), &dir.join(READY))
    };
    finish().map_err(|error| failed(dir, error))?;
    Ok(damage)
}

/// Copies the old rows to a new log as they are read, so the memory doesn't grow with their number.
fn write_store(dir: &Path, raft_log: Option<&OldRaftLog>, progress: &dyn Fn(Progress)) -> Result<Vec<String>> {
    let (mut log, _) = Wal::open(&dir.join(NEW), |_| Ok(WalReport::default()))?;
    log.begin_generation().map_err(|why| failed(dir, why))?;
    let expected_rows = format1::sidecar(dir).map(|(_, checkpoint)| checkpoint.rows);
    let (mut batch, mut rows, mut position) = (Vec::new(), 0, None);
    let found = format1::read(dir, &dir.join(COPY), &mut |row| {
        if let Row::Setting(SettingKey::RaftPosition, value) = row {
            position = value;
            return Ok(());
        }
        codec::push(&mut batch, &row).map_err(|error| error.to_string())?;
        rows += 1;
        if rows % ROWS_PER_LINE == 0 {
            tracing::info!(rows, expected_rows, "converting the data of format 1");
        }
        if batch.len() >= COPY_BATCH_BYTES {
            log.append([batch.as_slice()])?;
            batch.clear();
            progress(Progress { rows, expected_rows });
        }
        Ok(())
    })?;
    // A damaged store gets no position, so that Raft restores its rows from the snapshot and the log.
    if let Some(Setting::RaftPosition(text)) = position.as_deref()
        && raft_log.is_some_and(|raft_log| raft_log.has_position(text))
        && found.damage.is_empty()
    {
        codec::push(&mut batch, &Row::Setting(SettingKey::RaftPosition, position))?;
    }
    let written = log.append([batch.as_slice()]).and_then(|()| log.sync());
    written.and_then(|()| log.written_generation().verify()).map_err(|why| failed(dir, why))?;
    log.note_alive(expected_rows.unwrap_or(rows), rows, found.checkpoint.unwrap_or_default().alive_ms, true);
    log.sync_tail();
    Ok(found.damage)
}

fn write_raft_log(dir: &Path, old: OldRaftLog) -> Result<(), String> {
    let mut raft_log = RaftLog::open(dir, Durability::Synced, 0).map_err(|error| error.to_string())?;
    raft_log.write(old.content).map_err(|error| error.to_string())?;
    // This reads the entries back from the disk.
    raft_log.rewrite().map_err(|error| error.to_string())?;
    old.snapshot.map_or(Ok(()), |snapshot| raft_log.save_snapshot(snapshot).map_err(|error| error.to_string()))
}

/// Carries out those of the steps 2 to 4 that are left. Returns the folder with the old files.
fn swap(dir: &Path) -> io::Result<PathBuf> {
    let (old, mut kept) = (dir.join(OLD), dir.join(FORMAT_1.with("")));
    if old.exists() {
        let generations = DataDir::at(dir).generations().map_err(io::Error::other)?;
        let names = [SIDECAR.as_str(), CURRENT.as_str(), "protocol"].map(str::to_owned);
        for name in names.into_iter().chain(generations.into_iter().map(|first| layout::generation(first).to_string()))
        {
            unless_missing(move_durably(&dir.join(&name), &old.join(&name)))?;
        }
        // Both formats use the same file for the key of the tokens, so the kept folder gets a copy.
        let key = fs::read(dir.join(TOKEN_KEY));
        unless_missing(key.and_then(|key| replace_file(&old.join(TOKEN_KEY), |file| file.write_all(&key))))?;
        kept = free_name(dir, FORMAT_1.with("").as_str());
        move_durably(&old, &kept)?;
    }
    for entry in fs::read_dir(dir.join(READY))?.collect::<io::Result<Vec<_>>>()? {
        move_durably(&entry.path(), &dir.join(entry.file_name()))?;
    }
    clear(dir).and_then(|()| sync_folder(dir))?;
    Ok(kept)
}

/// Renames a file or folder and waits for the disk, so that the steps keep their order after a power cut.
fn move_durably(from: &Path, to: &Path) -> io::Result<()> {
    #[cfg(test)]
    tests::count_move()?;
    names::rename(from, to)?;
    [to, from].into_iter().filter_map(Path::parent).try_for_each(sync_folder)
}

#[cfg(test)]
mod tests;
