//! Finds the backup to restore among the files of a folder.
//!
//! The latest backup of a folder may be that of a node which has started on an empty disk. So dates only count within one
//! series, and no series is chosen on a guess. Only the series of one cluster can be compared, by their Raft entries.

use std::collections::BTreeMap;
use std::fs::File;
use std::path::{Path, PathBuf};

use super::round::list;
use super::series::{self, Files};
use crate::error::{Error, Result};
use crate::store::tools::{Job, Summary, summarize};

/// A backup that would import.
#[derive(Debug, Clone)]
pub(crate) struct Candidate {
    pub(crate) file: PathBuf,
    /// When it was made, in Unix ms.
    pub(crate) date_ms: Option<u64>,
    pub(crate) summary: Summary,
}

/// What a folder has to restore.
#[derive(Debug, Default)]
pub(crate) struct Found {
    /// The latest sound backup of each series that has one, the oldest first.
    pub(crate) candidates: Vec<Candidate>,
    /// The later backups that are damaged, each with the reason.
    pub(crate) damaged: Vec<(PathBuf, String)>,
    /// The number of series, with those that have no sound backup.
    pub(crate) series: usize,
}

/// The files of one series with the dates in their names, the latest first.
type Listed = Vec<(PathBuf, Option<u64>)>;

/// Looks for backups that were made until `until_ms`. The `source` is a folder, or one backup.
///
/// # Errors
/// A file that can't be read is an error, because it may well be the right one.
pub(crate) fn search(job: &Job<'_>, source: &Path, until_ms: u64) -> Result<Found> {
    let all = if source.is_dir() {
        let unreadable = |error| Error::Setup(format!("{} can't be read: {error}", source.display()));
        group(source, &list(source).map_err(unreadable)?)
    } else {
        vec![vec![(source.to_owned(), None)]]
    };
    let mut found = Found::default();
    // A name has whole seconds, and so has every date that people see.
    let is_in_time = |date_ms: Option<u64>| date_ms.is_none_or(|ms| ms / 1_000 <= until_ms / 1_000);
    for listed in all {
        let seen = found.damaged.len() + found.candidates.len();
        for (file, named_ms) in listed.into_iter().filter(|(_, named_ms)| is_in_time(*named_ms)) {
            File::open(&file).map_err(|error| Error::Setup(format!("{} can't be read: {error}", file.display())))?;
            match summarize(job, Some(&file)) {
                Ok(summary) if is_in_time(named_ms.or(summary.date_ms)) => {
                    found.candidates.push(Candidate { file, date_ms: named_ms.or(summary.date_ms), summary });
                    break;
                }
                Ok(_) => {}
                Err(Error::Input(why)) => found.damaged.push((file, why)),
                Err(error) => return Err(error),
            }
        }
        found.series += usize::from(found.damaged.len() + found.candidates.len() > seen);
    }
    found.candidates.sort_by_key(|candidate| candidate.date_ms);
    Ok(found)
}

/// Returns the latest sound backup in `dir` that has data, and was made before `time_ms`.
pub(crate) fn find_older_data(dir: &Path, time_ms: u64) -> Option<PathBuf> {
    let found = search(&Job { dir: PathBuf::new(), progress: &|_, _, _| {} }, dir, time_ms).ok()?;
    let counts = |summary: &Summary| summary.has_data && summary.date_ms.is_some_and(|ms| ms < time_ms);
    Some(found.candidates.into_iter().rfind(|candidate| counts(&candidate.summary))?.file)
}

/// Sorts the `files` in `dir` into their series. In a folder without one, each export stands for a series of its own,
/// because nothing says which node it is from.
fn group(dir: &Path, files: &Files) -> Vec<Listed> {
    let mut all = BTreeMap::<u64, Vec<_>>::new();
    for name in files.keys() {
        if let Some((id, backup)) = series::parse_stem(name) {
            all.entry(id).or_default().push((backup, name));
        }
    }
    if all.is_empty() {
        let exports = files.keys().filter(|name| name.contains(".jsonl") && !name.starts_with('.'));
        return exports.map(|name| vec![(dir.join(name), None)]).collect();
    }
    let listed = all.into_values().map(|mut backups| {
        backups.sort_by_key(|(backup, _)| std::cmp::Reverse(*backup));
        backups.into_iter().map(|(backup, name)| (dir.join(name), Some(backup.date_ms))).collect()
    });
    listed.collect()
}

impl Found {
    /// Returns the backup to restore, unless that would be a guess.
    pub(crate) fn choice(&self) -> Option<&Candidate> {
        let entry = |candidate: &&Candidate| candidate.summary.position.as_ref().map(|position| position.entry());
        // The candidates are ordered by date, so the latest backup wins a tie.
        let best = self.candidates.iter().max_by_key(entry)?;
        let is_of_same_cluster = |other: &Candidate| {
            let both = best.summary.position.as_ref().zip(other.summary.position.as_ref());
            both.is_some_and(|(best, other)| best.shares_a_member_with(other))
        };
        if self.series == 1 || self.candidates.iter().all(is_of_same_cluster) { Some(best) } else { None }
    }
}
