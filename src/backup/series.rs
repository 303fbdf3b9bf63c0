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
//! | a copy | the file has another inode than it says |
//! | a clone or an earlier state of its volume | the series has backups that this folder has not written |

use std::collections::BTreeSet;
use std::fs::File;
use std::io::{self, Write};
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use jiff::civil::DateTime;
use jiff::tz::TimeZone;
use serde::{Deserialize, Serialize};

use crate::store::{SERIES_FILE, replace_file, utc};

/// The last backup of a day is kept until this many other days have followed it. Only days with a backup count, so
/// neither a downtime nor a jump of the clock uses them up.
const DAYS: usize = 30;
const DAY_MS: u64 = 86_400_000;

/// What a data folder remembers of its backups.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Series {
    id: u64,
    inode: u64,
    /// The number of the last backup that was begun, and the digest of its data. The first one has the number 1.
    pub(super) number: u64,
    pub(super) digest: String,
    /// The date from which the interval counts, in Unix ms.
    pub(super) checked_ms: Option<u64>,
}

/// One backup of a series.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Backup {
    pub(super) number: u64,
    pub(super) date_ms: u64,
    pub(super) bytes: u64,
}

/// Returns the name of a backup that belongs to no series.
pub(crate) fn name_of_download(date_ms: u64) -> String {
    format!("nacre-{}.jsonl", utc(date_ms))
}

impl Series {
    pub(super) fn new(checked_ms: Option<u64>) -> Self {
        // The first 48 bits of such a UUID come from the system's source of randomness.
        Self { id: uuid::Uuid::new_v4().as_u64_pair().0 >> 16, checked_ms, ..Self::default() }
    }

    pub(super) fn load(data_dir: &Path) -> Option<Self> {
        let file = File::open(data_dir.join(SERIES_FILE)).ok()?;
        let inode = file.metadata().ok()?.ino();
        serde_json::from_reader(io::BufReader::new(file)).ok().filter(|series: &Self| series.inode == inode)
    }

    pub(super) fn save(&self, data_dir: &Path) -> io::Result<()> {
        replace_file(&data_dir.join(SERIES_FILE), |file| {
            let bound = Self { inode: file.metadata()?.ino(), ..self.clone() };
            file.write_all(&serde_json::to_vec(&bound)?)
        })
    }

    pub(super) fn name(&self, backup: Backup) -> String {
        format!("nacre-{}-{:012x}-{:06}.jsonl", utc(backup.date_ms), self.id, backup.number)
    }

    /// Returns the backup of this series that has exactly this name. Its size is unknown.
    pub(super) fn parse(&self, name: &str) -> Option<Backup> {
        let mut parts = name.strip_suffix(".jsonl")?.split('-');
        let date = DateTime::strptime("%Y%m%dT%H%M%SZ", parts.nth(1)?).ok()?;
        let date_ms = u64::try_from(TimeZone::UTC.to_timestamp(date).ok()?.as_millisecond()).ok()?;
        Some(Backup { number: parts.nth(1)?.parse().ok()?, date_ms, bytes: 0 })
            .filter(|backup| self.name(*backup) == name)
    }

    /// Whether another folder has written one of these ordered `backups`.
    pub(super) fn is_shared(&self, backups: &[Backup]) -> bool {
        backups.last().is_some_and(|last| last.number > self.number)
            || !backups.is_sorted_by(|a, b| a.number < b.number)
    }
}

/// Returns those of the ordered `backups` that are neither among the last `keep` nor the last of a recent day.
pub(super) fn outdated(backups: &[Backup], keep: usize) -> Vec<Backup> {
    let (mut outdated, mut days, mut next_day) = (Vec::new(), BTreeSet::new(), None);
    for (age, backup) in backups.iter().rev().enumerate() {
        let day = backup.date_ms / DAY_MS;
        days.insert(day);
        // After the clock was set back, a date comes twice, and each of the two days has its last backup.
        let ends_day = next_day.replace(day) != Some(day);
        if age >= keep && !(ends_day && days.len() <= DAYS + 1) {
            outdated.push(*backup);
        }
    }
    outdated.reverse();
    outdated
}
