//! Checks whether the data that a node has stored on disk or in a backup are intact, and lists the damaged parts.

use std::fmt;
use std::path::PathBuf;

use serde::Serialize;

use super::texts::TextCheck;
use super::{Job, incoming, reading};
use crate::error::{Error, Result, one_line};
use crate::model::plural::counted;
use crate::store::format1;
use crate::store::wal::reader::LostBatches;

/// The command `nacre store verify` lists at most this many damaged places in the stored data.
const MAX_PLACES: usize = 100;

/// The result of [`verify`], which checks the stored data of a node for damage. It can be printed as text or serialized
/// as JSON.
#[derive(Debug, Clone, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Verdict {
    dir: PathBuf,
    sound: bool,
    /// Number of rows that a start of the node would restore.
    rows: u64,
    /// Descriptions of all damaged or missing data. A starting node logs the same descriptions.
    damage: Vec<String>,
    /// The damaged or missing batches (groups of rows), as ranges of their numbers. This list has at most
    /// [`MAX_PLACES`] ranges.
    places: Vec<Place>,
    /// True if `places` is incomplete, because it would be too long otherwise.
    more: bool,
    /// Why a backup may lack changes that its cluster had acknowledged.
    #[serde(skip_serializing_if = "Option::is_none")]
    behind: Option<String>,
}

#[derive(Debug, Clone, Serialize)]
#[serde(rename_all = "camelCase")]
struct Place {
    first_batch: u64,
    last_batch: u64,
    what: String,
}

impl From<&LostBatches> for Place {
    fn from(LostBatches { first, last, what }: &LostBatches) -> Self {
        Self { first_batch: *first, last_batch: *last, what: what.clone() }
    }
}

impl Verdict {
    /// Whether all stored data are intact.
    pub fn is_sound(&self) -> bool {
        self.sound
    }
}

/// Performs all checks of a normal start: no batch is missing, every checksum is right, every row can be decoded, and
/// the files `CURRENT` and `tail` are valid. Nothing is changed, and a node may be running on the data folder. Damage
/// is reported in the result and not as an error.
///
/// If the path in `job` is a file, or `-` for standard input, this performs the checks of an import on that backup.
///
/// # Errors
/// [`Error::Setup`] when there is no store or another version of nacre wrote it, and [`Error::Refused`] for a backup that
/// has to be unpacked first.
pub fn verify(job: &Job<'_>) -> Result<Verdict> {
    if job.dir.as_os_str() == "-" || job.dir.exists() && !job.dir.is_dir() {
        return verify_backup(job);
    }
    let reading = reading::read(job)?;
    if format1::is_in(&job.dir) {
        // The conversion also needs the Raft log. A running node may change it during one copy.
        let read = || format1::raft::read(&job.dir, &tempfile::env::temp_dir());
        read().or_else(|_| read())?;
    }
    let (mut found, mut texts) = (reading.found, TextCheck::default());
    reading.rows.0.values().for_each(|row| texts.take(row));
    found.damage.extend(texts.broken().take(MAX_PLACES));
    Ok(Verdict {
        dir: job.dir.clone(),
        sound: found.damage.is_empty(),
        rows: reading.rows.len(),
        damage: found.damage,
        places: found.lost.iter().take(MAX_PLACES).map(Place::from).collect(),
        more: found.lost.len() > MAX_PLACES,
        behind: None,
    })
}

fn verify_backup(job: &Job<'_>) -> Result<Verdict> {
    let file = Some(&*job.dir).filter(|path| path.as_os_str() != "-");
    let (mut rows, mut texts) = (0, TextCheck::default());
    let read = incoming::read(job, file, &mut |row| {
        rows += 1;
        texts.take(&row);
        Ok(())
    });
    let (rows, damage, header) = match read {
        Ok(header) => (rows, texts.broken().take(MAX_PLACES).collect(), header),
        Err(error @ Error::Refused(_)) => return Err(error),
        // An import takes all rows or none.
        Err(error) => (0, vec![one_line(error.message())], None),
    };
    let behind = header.and_then(|header| header.behind).as_deref().map(one_line);
    Ok(Verdict {
        dir: job.dir.clone(),
        sound: damage.is_empty(),
        rows,
        damage,
        places: Vec::new(),
        more: false,
        behind,
    })
}

impl fmt::Display for Verdict {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (dir, rows) = (self.dir.display(), self.rows);
        if self.sound {
            writeln!(f, "{dir}: sound, {}", counted(rows, "row"))?;
        } else {
            writeln!(f, "{dir}: damaged, {} can be restored", counted(rows, "row"))?;
        }
        self.damage.iter().chain(&self.behind).try_for_each(|line| writeln!(f, "  {line}"))
    }
}
