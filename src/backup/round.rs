//! Writes, verifies and removes the files in the folder for backups.
//!
//! A backup is written under a hidden name, and gets its own after it has been read back. So every file with the name of
//! a backup was whole once, also after a kill.

use std::fs::{self, DirBuilder, File};
use std::io::{self, Write};
use std::os::unix::fs::{DirBuilderExt, MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use super::series::{Backup, Series, outdated};
use super::{Export, Options};
use crate::store::room::Room;
use crate::store::tools::{Bytes, check_importable};

/// The name of an unfinished backup is its own between these two texts.
const UNFINISHED: (&str, &str) = (".", ".unfinished");
/// A backup is synced after this many bytes. One sync of a large file would hold up those of a store on the same disk.
const SYNC_BYTES: usize = 4 << 20;

/// What the timer remembers from one round to the next.
pub(super) struct Rounds<'a> {
    options: &'a Options,
    room: &'a Room,
    series: Series,
    /// The backups of the series at the last look, the oldest first.
    backups: Vec<Backup>,
}

impl<'a> Rounds<'a> {
    /// Continues the series of the data folder, or begins one. `created_ms` is the date of a store that is new.
    pub(super) fn new(options: &'a Options, room: &'a Room, created_ms: Option<u64>) -> Self {
        let series = options.data_dir.as_deref().and_then(Series::load).unwrap_or_else(|| Series::new(created_ms));
        Self { options, room, series, backups: Vec::new() }
    }

    pub(super) fn latest(&self) -> Option<(u64, u64)> {
        self.backups.last().map(|backup| (backup.date_ms, backup.bytes))
    }

    pub(super) fn kept(&self) -> usize {
        self.backups.len()
    }

    pub(super) fn checked_ms(&self) -> Option<u64> {
        self.series.checked_ms.filter(|_| !self.backups.is_empty())
    }

    /// Checks the folder at the start, and returns the ms until the first round. The interval goes on across restarts,
    /// so frequent ones neither prevent backups nor rotate them away.
    pub(super) fn begin(&mut self, now_ms: u64) -> Result<u64, String> {
        self.save();
        self.look()?;
        if self.is_on_data_disk() {
            tracing::warn!(folder = %self.options.dir.display(), "nacre.backup.dir is on the same disk as the data, so one failure can take both");
        }
        let has_lost_last = self.backups.last().map_or(0, |latest| latest.number) != self.series.number;
        let passed_ms = self.series.checked_ms.filter(|_| !has_lost_last).and_then(|ms| now_ms.checked_sub(ms));
        Ok(passed_ms.map_or(0, |passed_ms| self.options.every_ms.saturating_sub(passed_ms)))
    }

    /// Sees to it that the latest backup has the data of `export`, and then removes the outdated ones.
    pub(super) fn run(&mut self, export: &Export, now_ms: u64) -> Result<(), String> {
        self.look()?;
        let digest = export.digest();
        // An empty backup of a node on the wrong volume would look like the one to restore.
        let has_never_had_data = export.is_empty() && self.series.number == 0;
        if !has_never_had_data && !self.has_sound(&digest) {
            self.add(export, digest, now_ms).map_err(|error| error.to_string())?;
        }
        self.series.checked_ms = Some(now_ms);
        self.save();
        for backup in outdated(&self.backups, self.options.keep) {
            remove(&self.path(backup))?;
            self.backups.retain(|kept| *kept != backup);
        }
        Ok(())
    }

    fn path(&self, backup: Backup) -> PathBuf {
        self.options.dir.join(self.series.name(backup))
    }

    /// Backups go on while the data folder can't be written. The next start may then begin a new series.
    fn save(&self) {
        if let Some(Err(error)) = self.options.data_dir.as_deref().map(|dir| self.series.save(dir)) {
            tracing::warn!(%error, "the data folder can't note which backups are its own");
        }
    }

    /// Creates the folder, finds the backups of the series in it, and removes what an interrupted round has left.
    fn look(&mut self) -> Result<(), String> {
        let (dir, mut unfinished) = (&self.options.dir, Vec::new());
        let unusable = |error: io::Error| format!("the folder can't be used: {error}");
        DirBuilder::new().recursive(true).mode(0o700).create(dir).map_err(unusable)?;
        rustix::fs::access(dir, rustix::fs::Access::WRITE_OK).map_err(|error| unusable(error.into()))?;
        self.backups.clear();
        for entry in fs::read_dir(dir).map_err(unusable)? {
            let entry = entry.map_err(unusable)?;
            let name = entry.file_name().to_string_lossy().into_owned();
            let inner = name.strip_prefix(UNFINISHED.0).and_then(|name| name.strip_suffix(UNFINISHED.1));
            match self.series.parse(inner.unwrap_or(&name)) {
                Some(_) if inner.is_some() => unfinished.push(entry.path()),
                Some(backup) => {
                    self.backups.extend(entry.metadata().map(|file| Backup { bytes: file.len(), ..backup }))
                }
                None => {}
            }
        }
        self.backups.sort_unstable();
        if self.series.is_shared(&self.backups) {
            tracing::warn!("a copy of this data folder has made later backups, so this node begins a new series");
            (self.series, self.backups) = (Series::new(None), Vec::new());
            return Ok(());
        }
        if self.backups.is_empty() && self.series.number > 0 {
            // The real folder may be mounted later. Counting on would hide that a copy has written there.
            self.series = Series::new(None);
        }
        unfinished.iter().try_for_each(|path| remove(path))
    }

    /// Whether the latest backup has the data with this digest, and would still import. If it has been damaged, it is
    /// renamed, so that it takes the place of no sound one.
    fn has_sound(&mut self, digest: &str) -> bool {
        let latest =
            self.backups.last().filter(|latest| latest.number == self.series.number && self.series.digest == digest);
        let Some(path) = latest.map(|latest| self.path(*latest)) else { return false };
        let Err(why) = verify(&path) else { return true };
        let is_renamed = fs::rename(&path, path.with_extension("damaged")).is_ok();
        tracing::warn!(file = %path.display(), is_renamed, "the latest backup is written again: {why}");
        self.backups.pop();
        false
    }

    fn add(&mut self, export: &Export, digest: String, date_ms: u64) -> io::Result<()> {
        let (began, bytes) = (Instant::now(), export.size()?);
        self.check_room(bytes)?;
        // The number is noted first, so that the next start knows the file as its own.
        (self.series.number, self.series.digest) = (self.series.number + 1, digest);
        self.save();
        let backup = Backup { number: self.series.number, date_ms, bytes };
        let draft = self.options.dir.join([UNFINISHED.0, &self.series.name(backup), UNFINISHED.1].concat());
        let (file, path) = (File::options().write(true).create_new(true).mode(0o600).open(&draft)?, self.path(backup));
        let written = export.write(&mut Paced { file: &file, unsynced: 0 }).and_then(|()| {
            file.sync_all()?;
            verify(&draft)?;
            fs::rename(&draft, &path)
        });
        // If the draft can't be removed now, the next round does that.
        written.inspect_err(|_| drop(fs::remove_file(&draft)))?;
        match File::open(&self.options.dir)?.sync_all() {
            // Some network file systems can't sync a folder.
            Err(error) if matches!(error.kind(), io::ErrorKind::InvalidInput | io::ErrorKind::Unsupported) => {}
            synced => synced?,
        }
        self.backups.push(backup);
        let time_ms = began.elapsed().as_millis() as u64;
        tracing::info!(file = %path.display(), bytes, time_ms, "a backup has been written and verified");
        Ok(())
    }

    /// Fails if a backup of this size would fill its disk, or take room that the store needs.
    fn check_room(&self, bytes: u64) -> io::Result<()> {
        // Some file systems don't know their size. The write then shows whether it fits.
        let Some(disk) = rustix::fs::statvfs(&self.options.dir).ok().filter(|disk| disk.f_blocks > 0) else {
            return Ok(());
        };
        let free = disk.f_bavail.saturating_mul(disk.f_frsize);
        while self.room.awaits_first_survey() {
            std::thread::sleep(Duration::from_millis(10));
        }
        let taken = self.backups.iter().map(|backup| backup.bytes).sum();
        let (left, what) = match self.room.survey().filter(|_| self.is_on_data_disk()) {
            Some(survey) => (survey.left_for_backups(free, taken), "the disk of the data can spare"),
            None => (free, "its disk has"),
        };
        if bytes <= left {
            return Ok(());
        }
        Err(io::Error::other(format!(
            "no space left: it needs {}, but {what} {}; remove old backups, or give them a larger disk",
            Bytes(bytes),
            Bytes(left)
        )))
    }

    fn is_on_data_disk(&self) -> bool {
        let facts = |dir: &Path| {
            let disk = rustix::fs::statvfs(dir).ok()?;
            Some((fs::metadata(dir).ok()?.dev(), (disk.f_blocks, disk.f_bavail, disk.f_ffree)))
        };
        // Subvolumes and the layers of a container count as devices of their own, but share their space.
        let both = self.options.data_dir.as_deref().and_then(facts).zip(facts(&self.options.dir));
        both.is_some_and(|(data, own)| data.0 == own.0 || data.1 == own.1)
    }
}

/// A file that is synced while it is written.
struct Paced<'a> {
    file: &'a File,
    unsynced: usize,
}

impl Write for Paced<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if self.unsynced >= SYNC_BYTES {
            self.flush()?;
        }
        self.file.write(bytes).inspect(|written| self.unsynced += written)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.unsynced = 0;
        self.file.sync_data()
    }
}

/// Reads a backup from its disk as an import would.
fn verify(path: &Path) -> io::Result<()> {
    // Without this advice, the system would answer from its cache.
    #[cfg(target_os = "linux")]
    let _ = rustix::fs::fadvise(File::open(path)?, 0, None, rustix::fs::Advice::DontNeed);
    check_importable(path).map_err(|error| io::Error::other(format!("the file would not import: {}", error.message())))
}

fn remove(path: &Path) -> Result<(), String> {
    match fs::remove_file(path) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => {
            Err(format!("{} can't be removed: {error}", path.display()))
        }
        _ => Ok(()),
    }
}
