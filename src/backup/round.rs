//! Writes, verifies and removes the files in the folder for backups.
//!
//! A backup is written under a hidden name, and gets its own after it has been read back. So every file with the name of
//! a backup was whole once, also after a kill.
//!
//! The folder may be mounted object storage, so a file is written once from its beginning, and closed before it is read.
//! No file stays open between two rounds, and nothing is written while the disk of the folder is away.

use std::collections::HashMap;
use std::fs::{self, DirBuilder, File};
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use super::disk::Disk;
use super::schedule::{Round, interval_ms};
use super::series::{Backup, Files, OtherSeries, Series, outdated};
use super::{Export, Options};
use crate::os::files::{Identity, Space, uncache};
use crate::os::mount::{self, Mount};
use crate::os::names;
use crate::os::rights::{WithMode, check_writable};
use crate::os::sync::{if_supported, sync_file, sync_folder};
use crate::store::budget::DiskBudget;
use crate::store::datadir::layout::BACKUP_SERIES;
use crate::store::tools::{HumanBytes, check_importable};

/// The name of an unfinished backup is its own between these two texts.
const UNFINISHED: (&str, &str) = (".", ".unfinished");
/// A backup on the disk of the data is synced after this many bytes. One sync of a large file would hold up the store's.
const SYNC_BYTES: usize = 4 << 20;

/// What the timer remembers from one round to the next.
pub(super) struct Rounds<'a> {
    options: &'a Options,
    budget: &'a DiskBudget,
    series: Series,
    /// Whether this run has begun with a new store.
    is_new: bool,
    /// Whether the data folder lacks the latest state of the series.
    is_unsaved: bool,
    /// The backups of the series at the last look, the oldest first.
    backups: Vec<Backup>,
    /// The file system of the folder at the last look.
    mount: Option<Mount>,
    /// What the data folder has noted about that file system.
    disk: Option<Disk>,
    /// The other series in the folder that have not grown during this run.
    idle: Vec<OtherSeries>,
    /// The number of the latest backup that each other series had when it was first seen, by its id.
    first_seen: HashMap<String, u64>,
}

impl<'a> Rounds<'a> {
    /// Continues the series of the data folder, or begins one. `created_ms` is the date of a store that is new.
    pub(super) fn new(options: &'a Options, budget: &'a DiskBudget, created_ms: Option<u64>) -> Self {
        let series = options.data_dir.as_deref().and_then(Series::load).unwrap_or_else(|| Series::new(created_ms));
        Self {
            options,
            budget,
            series,
            is_new: created_ms.is_some(),
            is_unsaved: false,
            backups: Vec::new(),
            mount: None,
            disk: options.data_dir.as_deref().and_then(Disk::load),
            idle: Vec::new(),
            first_seen: HashMap::new(),
        }
    }

    pub(super) fn latest(&self) -> Option<(u64, u64)> {
        self.backups.last().map(|backup| (backup.date_ms, backup.bytes))
    }

    pub(super) fn kept(&self) -> usize {
        self.backups.len()
    }

    pub(super) fn idle_series(&self) -> &[OtherSeries] {
        &self.idle
    }

    /// Returns the last date at which the latest backup had all data.
    pub(super) fn checked_ms(&self) -> Option<u64> {
        self.series.checked_ms.max(Some(self.backups.last()?.date_ms))
    }

    /// Checks the folder at the start, and returns the ms until the first regular round. The interval goes on across
    /// restarts, so frequent ones neither prevent backups nor rotate them away.
    pub(super) fn begin(&mut self, now_ms: u64) -> Result<u64, String> {
        self.save();
        self.look()?;
        if self.is_on_data_disk() {
            tracing::warn!(folder = %self.options.dir.display(), "nacre.backup.dir is on the same disk as the data, so one failure can take both");
        }
        if self.last_begun().is_none() && !self.is_new {
            return Ok(0);
        }
        let passed_ms = self.series.checked_ms.and_then(|ms| now_ms.checked_sub(ms));
        Ok(passed_ms.map_or(0, |passed_ms| interval_ms(self.options.every_ms).saturating_sub(passed_ms)))
    }

    /// Returns the backup that the series has begun last, unless that has failed or is gone.
    fn last_begun(&self) -> Option<Backup> {
        self.backups.last().copied().filter(|latest| latest.number == self.series.number)
    }

    /// Whether `export` has lasting data that differ from those of the latest backup.
    pub(super) fn lacks_lasting_data(&self, export: &Export) -> bool {
        match self.last_begun() {
            Some(_) => export.lasting_digest() != self.series.lasting_digest,
            None => self.series.number > 0 || export.has_lasting_data(),
        }
    }

    /// Sees to it that the latest backup has the data of `export`, and then removes the outdated ones. An interim round
    /// only cares for the lasting data.
    pub(super) fn run(&mut self, round: Round, export: &Export, now_ms: u64) -> Result<(), String> {
        self.look()?;
        if round == Round::Interim && !self.lacks_lasting_data(export) {
            return self.remove_outdated();
        }
        let digest = export.digest();
        // The first backup of a series stands for its first interval.
        let is_interim = round == Round::Interim && self.backups.iter().any(|backup| !backup.is_interim);
        // An empty backup of a node on the wrong volume would look like the one to restore.
        let has_never_had_data = export.is_empty() && self.series.number == 0;
        if self.has_sound(&digest) {
            // A series of 0.7.0 lacks this digest.
            self.series.lasting_digest = export.lasting_digest();
        } else if !has_never_had_data {
            self.make_room()?;
            self.add(export, digest, is_interim, now_ms).map_err(|error| error.to_string())?;
        }
        if !is_interim {
            self.keep_latest_as_regular(now_ms);
        }
        self.remove_outdated()
    }

    fn keep_latest_as_regular(&mut self, now_ms: u64) {
        if let Some(latest) = self.backups.last_mut() {
            latest.is_interim = false;
            self.series.interims.remove(&latest.number);
        }
        self.series.checked_ms = Some(now_ms);
        self.save();
    }

    /// Removes the backups beyond the settings before a write, which may need their room. There are only such backups
    /// after a change of the settings, or an interruption. They go if the later ones that stay are sound.
    fn make_room(&mut self) -> Result<(), String> {
        let outdated = outdated(&self.backups, self.options.keep);
        let Some(oldest) = outdated.first() else { return Ok(()) };
        let later = self.backups.iter().filter(|backup| *backup > oldest && !outdated.contains(backup));
        let damaged = later.copied().collect::<Vec<_>>().into_iter().any(|backup| !self.check(backup));
        // Without the damaged backup, an earlier one is within the settings, and has to be verified too.
        if damaged { self.make_room() } else { self.remove_outdated() }
    }

    fn remove_outdated(&mut self) -> Result<(), String> {
        self.remove_all(&outdated(&self.backups, self.options.keep))
    }

    fn remove_all(&mut self, backups: &[Backup]) -> Result<(), String> {
        for backup in backups {
            remove(&self.path(*backup))?;
            self.backups.retain(|kept| kept != backup);
        }
        Ok(())
    }

    fn path(&self, backup: Backup) -> PathBuf {
        self.options.dir.join(self.series.name(backup))
    }

    /// Backups go on while the data folder can't be written. The next start may then begin a new series.
    fn save(&mut self) {
        if let Err(error) = self.try_to_save() {
            tracing::warn!(%error, "the data folder can't note which backups are its own");
        }
    }

    fn try_to_save(&mut self) -> io::Result<()> {
        let saved = self.options.data_dir.as_deref().map_or(Ok(()), |dir| self.series.save(dir));
        self.is_unsaved = saved.is_err();
        saved
    }

    /// Notes the series again if the data folder was written anew, or could not be written.
    pub(super) fn keep_saved(&mut self) {
        if self.is_unsaved || self.options.data_dir.as_ref().is_some_and(|dir| !dir.join(BACKUP_SERIES).exists()) {
            // The store reports why its folder can't be written.
            let _ = self.try_to_save();
        }
    }

    /// Creates the folder, finds the backups of the series in it, and removes what an interrupted round has left.
    fn look(&mut self) -> Result<(), String> {
        let (dir, unusable) = (&self.options.dir, |error: io::Error| format!("the folder can't be used: {error}"));
        let mount = Mount::of(dir);
        let files = list(dir).map_err(unusable)?;
        if mount != Mount::of(dir) || self.is_away(&mount, &files) {
            return Err(mount::away(dir));
        }
        // Until this run has seen the folder, only the note of an earlier run shows that its disk is away.
        if self.mount.is_none() && self.disk.as_ref().is_some_and(|disk| disk.is_missing(dir, &mount, &files)) {
            return Err(mount::away(dir) + ". If it is gone for good, set nacre.backup.dir to another path");
        }
        self.mount = Some(mount.clone());
        DirBuilder::new().recursive(true).with_mode(0o700).create(dir).map_err(unusable)?;
        check_writable(dir).map_err(unusable)?;
        for name in files.keys() {
            let inner = name.strip_prefix(UNFINISHED.0).and_then(|name| name.strip_suffix(UNFINISHED.1));
            if inner.is_some_and(|inner| self.series.parse(inner).is_some()) {
                remove(&dir.join(name))?;
            }
        }
        self.series.follow(&files);
        let own = files.iter().filter_map(|(name, bytes)| Some(Backup { bytes: *bytes, ..self.series.parse(name)? }));
        self.backups = own.collect();
        self.backups.sort_unstable();
        if self.series.is_shared(&self.backups) {
            tracing::warn!("a copy of this data folder has made later backups, so this node begins a new series");
            self.series.give_up();
            self.backups.clear();
        }
        self.note_others(&files);
        self.note_disk(&mount);
        Ok(())
    }

    fn note_disk(&mut self, mount: &Mount) {
        let Some(data_dir) = &self.options.data_dir else { return };
        let disk = Disk::of(&self.options.dir, mount, self.series.id, data_dir);
        // If the data folder can't be written, the next round tries again.
        if disk != self.disk && Disk::save(disk.as_ref(), data_dir).is_ok() {
            self.disk = disk;
        }
    }

    /// Whether the folder is on another file system than at the last look, and the node's own are not among its `files`.
    fn is_away(&self, mount: &Mount, files: &Files) -> bool {
        let Some(before) = self.mount.as_ref().filter(|before| *before != mount) else { return false };
        // A disk that is mounted late is the right one if it has an earlier series, or if nothing has been written yet.
        // But the bare mount point may have such a series too, from a run that began without its disk.
        let is_late = mount.is_within(before) && (self.backups.is_empty() || self.series.has_paused_among(files));
        !is_late && !self.series.is_among(files)
    }

    /// Names each other series once. Nothing rotates it unless another node continues it.
    fn note_others(&mut self, files: &Files) {
        self.idle = self.series.others(files);
        let known = std::mem::take(&mut self.first_seen);
        for OtherSeries { id, files, bytes, number, latest } in &self.idle {
            if !known.contains_key(id) {
                tracing::warn!(
                    series = id,
                    files,
                    bytes,
                    latest,
                    "this node doesn't continue these backups; unless another node does, they stay until you remove them"
                );
            }
            self.first_seen.insert(id.clone(), *known.get(id).unwrap_or(number));
        }
        self.idle.retain(|other| self.first_seen.get(&other.id).is_some_and(|number| other.number <= *number));
    }

    /// Whether the latest backup has the data with this digest, and would still import.
    fn has_sound(&mut self, digest: &str) -> bool {
        self.last_begun().is_some_and(|latest| self.series.digest == digest && self.check(latest))
    }

    /// Whether a backup would still import. If it has been damaged, it is renamed, so that it takes the place of no sound
    /// one.
    fn check(&mut self, backup: Backup) -> bool {
        let path = self.path(backup);
        let Err(why) = verify(&path) else { return true };
        let is_renamed = names::rename(&path, &path.with_extension("damaged")).is_ok();
        tracing::warn!(file = %path.display(), is_renamed, "a backup is damaged, and no longer counts: {why}");
        self.backups.retain(|kept| *kept != backup);
        false
    }

    fn add(&mut self, export: &Export, digest: String, is_interim: bool, date_ms: u64) -> io::Result<()> {
        let (began, bytes) = (Instant::now(), export.size()?);
        self.find_room(bytes, is_interim)?;
        // The number is noted first, so that the next start knows the file as its own.
        let backup = Backup { number: self.series.number + 1, date_ms, bytes, is_interim };
        self.series.number = backup.number;
        self.series.digest = digest;
        self.series.lasting_digest = export.lasting_digest();
        let interims = self.backups.iter().chain([&backup]).filter(|backup| backup.is_interim);
        self.series.interims = interims.map(|backup| backup.number).collect();
        self.save();
        let draft = self.options.dir.join([UNFINISHED.0, &self.series.name(backup), UNFINISHED.1].concat());
        let (file, path) = (self.create(&draft)?, self.path(backup));
        let written = self.fill(file, export).and_then(|()| verify(&draft)).and_then(|()| names::rename(&draft, &path));
        // If the draft can't be removed now, the next round does that.
        written.inspect_err(|_| drop(fs::remove_file(&draft)))?;
        sync_folder(&self.options.dir)?;
        self.backups.push(backup);
        let time_ms = began.elapsed().as_millis() as u64;
        tracing::info!(file = %path.display(), bytes, time_ms, is_interim, "a backup has been written and verified");
        Ok(())
    }

    fn create(&self, draft: &Path) -> io::Result<File> {
        // Measuring a large backup takes seconds, so the last look may be outdated.
        if self.mount != Some(Mount::of(&self.options.dir)) {
            return Err(io::Error::other(mount::away(&self.options.dir)));
        }
        File::options().write(true).create_new(true).with_mode(0o600).open(draft)
    }

    /// Writes and closes a backup.
    fn fill(&self, file: File, export: &Export) -> io::Result<()> {
        // On object storage, each sync may upload the whole file again, or end it.
        let sync_bytes = if self.is_on_data_disk() { SYNC_BYTES } else { usize::MAX };
        export.write(&mut Paced { file: &file, unsynced: 0, sync_bytes })?;
        if_supported(sync_file(&file))
    }

    /// Fails if a backup of this size doesn't fit. Interim backups never stand in its way: each leaves room for one more
    /// backup, and gives up its own room when a later one is sound.
    fn find_room(&mut self, bytes: u64, is_interim: bool) -> io::Result<()> {
        let mut interims: Vec<Backup> = self.backups.iter().copied().filter(|backup| backup.is_interim).collect();
        if is_interim {
            let explain = |error| io::Error::other(format!("an interim backup leaves room for a regular one; {error}"));
            self.check_room(2 * bytes, &interims).map_err(explain)?;
        }
        if let Some(latest) = self.backups.last().copied() {
            interims.retain(|interim| *interim != latest);
            let mut oldest = (0..=interims.len()).filter_map(|count| interims.get(..count));
            let in_the_way = oldest.find(|some| self.check_room(bytes, some).is_ok()).unwrap_or_default();
            if !in_the_way.is_empty() && self.check(latest) {
                self.remove_all(in_the_way).map_err(io::Error::other)?;
            }
        }
        self.check_room(bytes, &[])
    }

    /// Fails if these `bytes` would fill the disk or take room that the store needs, even `without` some backups.
    fn check_room(&self, bytes: u64, without: &[Backup]) -> io::Result<()> {
        // Some file systems don't know their size. The write then shows whether it fits.
        let Some(disk) = Space::of(&self.options.dir).ok().filter(|disk| disk.total_bytes > 0) else {
            return Ok(());
        };
        let size = |backups: &[Backup]| backups.iter().map(|backup| backup.bytes).sum::<u64>();
        let free = disk.free_bytes + size(without);
        while self.budget.awaits_first_survey() {
            std::thread::sleep(Duration::from_millis(10));
        }
        let taken = size(&self.backups) - size(without);
        let (left, what) = match self.budget.survey().filter(|_| self.is_on_data_disk()) {
            Some(survey) => (survey.left_for_backups(free, taken), "the disk of the data can spare"),
            None => (free, "its disk has"),
        };
        if bytes <= left {
            return Ok(());
        }
        let idle = match self.idle.iter().max_by_key(|other| other.bytes) {
            Some(other) => {
                format!(" (the series {} takes {}, and is not continued)", other.id, HumanBytes(other.bytes))
            }
            None => String::new(),
        };
        Err(io::Error::other(format!(
            "no space left: it needs {}, but {what} {}; lower nacre.backup.keep, remove old backups{idle}, or give them a \
             larger disk",
            HumanBytes(bytes),
            HumanBytes(left)
        )))
    }

    fn is_on_data_disk(&self) -> bool {
        let facts = |dir: &Path| Some((Identity::at(dir)?.device, Space::of(dir).ok()?));
        // Subvolumes and the layers of a container count as devices of their own, but share their space.
        let both = self.options.data_dir.as_deref().and_then(facts).zip(facts(&self.options.dir));
        both.is_some_and(|(data, own)| data.0 == own.0 || data.1 == own.1)
    }
}

/// A file that is synced while it is written.
struct Paced<'a> {
    file: &'a File,
    unsynced: usize,
    sync_bytes: usize,
}

impl Write for Paced<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if self.unsynced >= self.sync_bytes {
            self.unsynced = 0;
            if_supported(sync_file(self.file))?;
        }
        self.file.write(bytes).inspect(|written| self.unsynced += written)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Returns the files in `dir`. A folder that doesn't exist has none.
pub(super) fn list(dir: &Path) -> io::Result<Files> {
    let entries = match fs::read_dir(dir) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Files::new()),
        entries => entries?,
    };
    let mut files = Files::new();
    for entry in entries {
        let entry = entry?;
        // Another member may just have removed the file.
        files.extend(entry.metadata().map(|file| (entry.file_name().to_string_lossy().into_owned(), file.len())));
    }
    Ok(files)
}

/// Reads a backup from its disk as an import would.
fn verify(path: &Path) -> io::Result<()> {
    uncache(path)?;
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
