//! Checks whether the data that a node has stored on disk or in a backup are intact, and lists the damaged parts.

use std::fmt;
use std::fs;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use serde::Serialize;

use super::texts::TextCheck;
use super::{Job, Summary, reading, summarize};
use crate::error::{Error, Result, one_line};
use crate::model::plural::counted;
use crate::os::rights::Account;
use crate::store::datadir::layout::{LOCK, RAFT_LOG, TOKEN_KEY};
use crate::store::wal::reader::LostBatches;
use crate::store::{format1, raft_log, token_key};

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
    /// The damaged or missing batches, as at most [`MAX_PLACES`] ranges of their numbers.
    places: Vec<Place>,
    /// True if `places` is incomplete, because it would be too long otherwise.
    more: bool,
    /// Why a backup may lack changes that its cluster had acknowledged.
    #[serde(skip_serializing_if = "Option::is_none")]
    behind: Option<String>,
    /// Names a file that only the node's own user could check.
    #[serde(skip_serializing_if = "Option::is_none")]
    unchecked: Option<String>,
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

/// Performs all checks of a normal start: no batch is missing, every checksum is right, every row can be decoded, the
/// files of the log belong together, and the Raft log and the token key can be read. Nothing is changed, and a node may
/// be running on the data folder. Damage is reported in the result and not as an error.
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
    let (mut found, mut texts) = (reading.found, TextCheck::default());
    reading.rows.0.values().for_each(|row| texts.take(row));
    found.damage.extend(texts.broken().take(MAX_PLACES));
    found.damage.extend(raft_damage(&job.dir, reading.is_in_use)?);
    let locks = [job.dir.join(LOCK), job.dir.join(RAFT_LOG).join(LOCK)].into_iter().filter(|lock| lock.is_dir());
    found.damage.extend(locks.map(|lock| format!("{} is a folder, so no node starts: remove it", lock.display())));
    let mut unchecked = None;
    match token_key::read(&job.dir) {
        Ok(_) => {}
        Err(error) if error.kind() == ErrorKind::PermissionDenied && !is_user_of_node(&job.dir) => {
            unchecked = Some(format!("{TOKEN_KEY} was not checked, because this user may not read it"));
        }
        Err(error) => {
            found.damage.push(format!("{TOKEN_KEY} is unusable, so a node that needs it won't start: {error}"))
        }
    }
    Ok(Verdict {
        dir: job.dir.clone(),
        sound: found.damage.is_empty(),
        rows: reading.rows.len(),
        damage: found.damage,
        places: found.lost.iter().take(MAX_PLACES).map(Place::from).collect(),
        more: found.lost.len() > MAX_PLACES,
        behind: None,
        unchecked,
    })
}

/// Describes the damage of the Raft log in the data folder `dir`, if it has one.
fn raft_damage(dir: &Path, is_in_use: bool) -> Result<Option<String>> {
    if format1::is_in(dir) {
        // The conversion needs the whole Raft log. A running node may change it during one copy.
        let read = || format1::raft::read(dir, &tempfile::env::temp_dir());
        return read().or_else(|_| read()).map(|_| None);
    }
    let mut damage = Vec::new();
    for _ in 0..if is_in_use { reading::TRIES } else { 1 } {
        damage = raft_log::damage(&dir.join(RAFT_LOG))?;
        if damage.is_empty() {
            return Ok(None);
        }
    }
    Ok(Some(format!("the Raft log is damaged: {}", damage.join("; "))))
}

/// Whether this process has the user that has last run a node in `dir`, as far as that is known.
fn is_user_of_node(dir: &Path) -> bool {
    let of_node = fs::metadata(dir.join(LOCK)).ok().and_then(|lock| Account::of_file(&lock));
    of_node.zip(Account::of_process()).is_none_or(|(of_node, own)| of_node.user == own.user)
}

fn verify_backup(job: &Job<'_>) -> Result<Verdict> {
    let file = Some(&*job.dir).filter(|path| path.as_os_str() != "-");
    let (rows, damage, behind) = match summarize(job, file) {
        Ok(Summary { kinds, broken, behind, .. }) => {
            (kinds.values().sum(), broken.into_iter().take(MAX_PLACES).collect(), behind)
        }
        Err(error @ Error::Refused(_)) => return Err(error),
        // An import takes all rows or none.
        Err(error) => (0, vec![one_line(error.message())], None),
    };
    let behind = behind.as_deref().map(one_line);
    Ok(Verdict {
        dir: job.dir.clone(),
        sound: damage.is_empty(),
        rows,
        damage,
        places: Vec::new(),
        more: false,
        behind,
        unchecked: None,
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
        self.damage.iter().chain(&self.behind).chain(&self.unchecked).try_for_each(|line| writeln!(f, "  {line}"))
    }
}
