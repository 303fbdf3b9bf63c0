//! Tells the backups of one data folder from all other files, and decides which of them are kept.
//!
//! These backups form a *series*, which has a random id. Their names have the date, the id and a number:
//! `nacre-20260921T141320Z-5f0c29ab71d3-000007.jsonl`. Only the numbers order them, because a clock may be wrong.
//!
//! A file in the data folder names the series. A folder that may lack the data of the series begins a new one, and so
//! leaves the old backups alone:
//!
//! | the data folder is | which shows because |
//! |---|---|
//! | new, imported or damaged | the store has removed the file, or there never was one |
//! | a copy | the file has another inode than it says, and the mark beside it another time of change |
//! | a clone or an earlier state of its volume | the series has backups that this folder has not written |
//!
//! Either sign alone would mislead: some file systems number their files anew at each mount, and `chown` changes the time.
//! Windows has no such time, so there a folder whose files were numbered anew counts as a copy.
//!
//! A series also pauses while the folder for backups has none of its files, as before a late mount. Counting on would hide
//! that a clone has written to the real folder. It goes on where it was when its files are back.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io::{self, Write};
use std::path::Path;

use jiff::civil::DateTime;
use jiff::tz::TimeZone;
use serde::{Deserialize, Serialize};

use crate::os::files::{Identity, change_time};
use crate::store::datadir::DataDir;
use crate::store::datadir::layout::{BACKUP_MARK, BACKUP_SERIES};
use crate::store::utc;

/// The last backup of a day is kept until this many other days have followed it. Only days with a backup count, so
/// neither a downtime nor a jump of the clock uses them up.
const DAYS: usize = 30;
const DAY_MS: u64 = 86_400_000;
/// This many interim backups are kept.
const INTERIMS: usize = 5;
/// A data folder remembers this many paused series.
const MAX_PAUSED: usize = 8;

/// The name and the size of each file in the folder for backups.
pub(super) type Files = BTreeMap<String, u64>;

/// What a data folder remembers of its backups.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Series {
    pub(super) id: u64,
    inode: u64,
    mark_changed: Option<(i64, i64)>,
    /// The number of the last backup that was begun, and the digest of its data. The first one has the number 1.
    pub(super) number: u64,
    pub(super) digest: String,
    /// The digest of only those data that no client repeats.
    #[serde(default)]
    pub(super) lasting_digest: String,
    /// The numbers of the interim backups. All others are regular ones.
    #[serde(default)]
    pub(super) interims: BTreeSet<u64>,
    /// The date from which the interval counts, in Unix ms.
    pub(super) checked_ms: Option<u64>,
    /// The earlier series of this data folder whose files were missing, the latest first.
    #[serde(default)]
    paused: Vec<Series>,
}

/// The backups in the folder that belong to one other series.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct OtherSeries {
    pub(crate) id: String,
    pub(crate) files: usize,
    pub(crate) bytes: u64,
    /// The number and the name of its latest backup.
    pub(super) number: u64,
    pub(crate) latest: String,
}

/// One backup of a series.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Backup {
    pub(super) number: u64,
    pub(super) date_ms: u64,
    pub(super) bytes: u64,
    pub(super) is_interim: bool,
}

/// Returns the name of a backup that belongs to no series.
pub(crate) fn name_of_download(date_ms: u64) -> String {
    format!("nacre-{}.jsonl", utc(date_ms))
}

fn name(id: u64, backup: Backup) -> String {
    format!("nacre-{}-{id:012x}-{:06}.jsonl", utc(backup.date_ms), backup.number)
}

/// Returns the series and the backup that have exactly this name. Its size and its kind are unknown.
fn parse(file_name: &str) -> Option<(u64, Backup)> {
    let mut parts = file_name.strip_suffix(".jsonl")?.split('-');
    let date = DateTime::strptime("%Y%m%dT%H%M%SZ", parts.nth(1)?).ok()?;
    let date_ms = u64::try_from(TimeZone::UTC.to_timestamp(date).ok()?.as_millisecond()).ok()?;
    let id = u64::from_str_radix(parts.next()?, 16).ok()?;
    let backup = Backup { number: parts.next()?.parse().ok()?, date_ms, bytes: 0, is_interim: false };
    (name(id, backup) == file_name).then_some((id, backup))
}

/// Like [`parse`], but the file may have got another ending, as by `gzip`.
pub(super) fn parse_stem(file_name: &str) -> Option<(u64, Backup)> {
    parse(&format!("{}.jsonl", file_name.split('.').next()?))
}

pub(super) fn has_series(files: &Files, wanted: u64) -> bool {
    files.keys().any(|name| parse_stem(name).is_some_and(|(id, _)| id == wanted))
}

/// Returns when the empty mark in the data folder was changed. No copy can keep that time, but a remount does.
fn mark_changed(data_dir: &Path) -> Option<(i64, i64)> {
    change_time(&data_dir.join(BACKUP_MARK))
}

impl Series {
    pub(super) fn new(checked_ms: Option<u64>) -> Self {
        // The first 48 bits of such a UUID come from the system's source of randomness.
        Self { id: uuid::Uuid::new_v4().as_u64_pair().0 >> 16, checked_ms, ..Self::default() }
    }

    pub(super) fn load(data_dir: &Path) -> Option<Self> {
        let file = File::open(data_dir.join(BACKUP_SERIES)).ok()?;
        let inode = Identity::of(&file).ok()?.number;
        let series: Self = serde_json::from_reader(io::BufReader::new(file)).ok()?;
        let has_same_mark = series.mark_changed.is_some() && series.mark_changed == mark_changed(data_dir);
        (series.inode == inode || has_same_mark).then_some(series)
    }

    pub(super) fn save(&self, data_dir: &Path) -> io::Result<()> {
        if mark_changed(data_dir).is_none() {
            DataDir::at(data_dir).replace(BACKUP_MARK, |_| Ok(()))?;
        }
        DataDir::at(data_dir).replace(BACKUP_SERIES, |file| {
            let bound =
                Self { inode: Identity::of(file)?.number, mark_changed: mark_changed(data_dir), ..self.clone() };
            file.write_all(&serde_json::to_vec(&bound)?)
        })
    }

    pub(super) fn name(&self, backup: Backup) -> String {
        name(self.id, backup)
    }

    /// Returns the backup of this series that has exactly this name. Its size is unknown.
    pub(super) fn parse(&self, name: &str) -> Option<Backup> {
        let (_, backup) = parse(name).filter(|(id, _)| *id == self.id)?;
        Some(Backup { is_interim: self.interims.contains(&backup.number), ..backup })
    }

    /// Whether one of the `files` is a backup of this series, with any ending.
    pub(super) fn is_among(&self, files: &Files) -> bool {
        has_series(files, self.id)
    }

    pub(super) fn has_paused_among(&self, files: &Files) -> bool {
        self.paused.iter().any(|paused| paused.is_among(files))
    }

    /// Goes on with the series of this data folder that is among the `files`, or with a new one.
    pub(super) fn follow(&mut self, files: &Files) {
        let resumed = self.paused.iter().position(|paused| paused.is_among(files));
        if self.is_among(files) || (resumed.is_none() && self.number == 0) {
            return;
        }
        let mut paused = std::mem::take(&mut self.paused);
        let next = resumed.map_or_else(|| Self::new(None), |at| paused.remove(at));
        let last = std::mem::replace(self, next);
        // A series whose first write has failed must not displace one that has files.
        let last = Some(last).filter(|last| last.number > 0 && last.checked_ms.is_some());
        self.paused = last.into_iter().chain(paused).take(MAX_PAUSED).collect();
    }

    /// Leaves this series to another data folder for good, and begins a new one.
    pub(super) fn give_up(&mut self) {
        *self = Self { paused: std::mem::take(&mut self.paused), ..Self::new(None) };
    }

    /// Returns the other series among the `files`.
    pub(super) fn others(&self, files: &Files) -> Vec<OtherSeries> {
        let mut others = BTreeMap::<u64, OtherSeries>::new();
        for (name, bytes) in files {
            let Some((id, backup)) = parse(name).filter(|(id, _)| *id != self.id) else { continue };
            let other =
                others.entry(id).or_insert_with(|| OtherSeries { id: format!("{id:012x}"), ..OtherSeries::default() });
            other.files += 1;
            other.bytes += bytes;
            if backup.number >= other.number {
                (other.number, other.latest) = (backup.number, name.clone());
            }
        }
        others.into_values().collect()
    }

    /// Whether another folder has written one of these ordered `backups`.
    pub(super) fn is_shared(&self, backups: &[Backup]) -> bool {
        backups.last().is_some_and(|last| last.number > self.number)
            || !backups.is_sorted_by(|a, b| a.number < b.number)
    }
}

/// Returns those of the ordered `backups` that are not kept. A regular one stays if it is among the last `keep` regular
/// ones or the last of a recent day, and an interim one if it is among the last [`INTERIMS`] of its kind.
pub(super) fn outdated(backups: &[Backup], keep: usize) -> Vec<Backup> {
    let (interims, regular): (Vec<Backup>, Vec<Backup>) = backups.iter().rev().partition(|backup| backup.is_interim);
    let mut outdated: Vec<Backup> = interims.into_iter().skip(INTERIMS).collect();
    let (mut days, mut next_day) = (BTreeSet::new(), None);
    for (age, backup) in regular.into_iter().enumerate() {
        let day = backup.date_ms / DAY_MS;
        days.insert(day);
        // After the clock was set back, a date comes twice, and each of the two days has its last backup.
        let ends_day = next_day.replace(day) != Some(day);
        if age >= keep && !(ends_day && days.len() <= DAYS + 1) {
            outdated.push(backup);
        }
    }
    outdated.sort_unstable();
    outdated
}
