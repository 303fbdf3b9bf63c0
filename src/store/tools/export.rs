//! Writes all rows of a store to a file, as lines of JSON.

use std::fmt;
use std::fs::{self, File};
use std::io::{self, Write};
use std::path::{Path, PathBuf};

use super::format::Export;
use super::reading::{self, PROGRESS_EVERY, Rows, check_sound};
use super::{Job, behind};
use crate::error::{Error, Result};
use crate::model::configuration::{Record, RecordKey};
use crate::model::plural::counted;
use crate::model::{Row, format};
use crate::os::clock::wall_now_ms;
use crate::store::datadir::DataDir;
use crate::store::datadir::layout::TOKEN_KEY;
use crate::store::datadir::replace_file;
use crate::store::token_key;

const MISSING_KEY: &str = "the export lacks the key of the tokens, so a restore locks running clients out";

/// The result of [`export`]: how many rows were written and where.
#[derive(Debug, Clone)]
pub struct Exported {
    rows: u64,
    to: PathBuf,
    left_out: Option<String>,
    /// Why the key of the tokens is not in the export, although there is one.
    missing_key: Option<Error>,
    behind: Option<String>,
}

/// Exports all rows to the file `to`, or to standard output if `to` is `None`. The file appears only when it is
/// complete and synced. Only the current user can read it, because it contains password hashes and the key of the
/// tokens. Nothing in the data folder is changed, and a node may be running on it.
///
/// # Errors
/// - [`Error::Setup`] when there is no store or another version of nacre wrote it.
/// - [`Error::Storage`] when the export can't be written, or when the store is damaged. With `despite_damage` the
///   readable rows of a damaged store are exported.
pub fn export(job: &Job<'_>, to: Option<&Path>, despite_damage: bool) -> Result<Exported> {
    let mut reading = reading::read(job)?;
    if !despite_damage {
        check_sound(&reading.found.damage)?;
    }
    if !reading.found.damage.is_empty() && reading.found.level >= format::CONFIGURATIONS {
        // A node that starts from this export must not tell clients that the lost configurations don't exist.
        reading.rows.apply(Row::Configuration(RecordKey::Doubt, Some(Record::Doubt(wall_now_ms() * 1_000))));
    }
    // A user who may read the rows but not the key still gets a backup.
    let key = key_of(&job.dir);
    let behind = behind::note(&job.dir, &reading);
    let (rows, alive_ms) = (reading.rows.len(), reading.found.checkpoint.map(|checkpoint| checkpoint.alive_ms));
    let export =
        Export::new(reading.rows.0.into_values().collect(), alive_ms, key.clone().unwrap_or_default(), behind.clone())
            .of_store_in(Some(&job.dir));
    let on_row = |done: usize| {
        if done.is_multiple_of(PROGRESS_EVERY) {
            (job.progress)("writing rows", done as u64, Some(rows));
        }
    };
    match to {
        None => export
            .write_counting(&mut io::stdout().lock(), &on_row)
            .map_err(|error| Error::Storage(format!("standard output can't be written: {error}")))?,
        Some(path) => write_file(path, |file| export.write_counting(file, &on_row))?,
    }
    let to = to.map_or_else(|| PathBuf::from("standard output"), Path::to_owned);
    let damage = reading.found.damage;
    let left_out = (!damage.is_empty()).then(|| damage.join("; "));
    Ok(Exported { rows, to, left_out, missing_key: key.err(), behind })
}

/// Returns the generated key for tokens, or `None` if `dir` has none. The folder of a running node may be away or hold
/// another store, and its own key counts then.
pub(super) fn key_of(dir: &Path) -> Result<Option<String>> {
    let folder = DataDir::at(dir);
    let key = match folder.check() {
        Ok(()) => token_key::read(dir),
        Err(_) => folder.read_own(TOKEN_KEY).and_then(|own| own.as_deref().map(token_key::decode).transpose()),
    };
    let key =
        key.map_err(|error| Error::Storage(format!("{} can't be read: {error}", dir.join(TOKEN_KEY).display())))?;
    Ok(key.as_deref().map(token_key::encode))
}

/// Writes `rows` to the file `path` as lines of JSON. People can read this file, and [`import()`](super::import()) can
/// import it again.
///
/// # Errors
/// [`Error::Storage`] when the file can't be written.
pub(crate) fn export_rows(rows: Vec<Row>, path: &Path) -> Result<()> {
    let rows = Rows(rows.into_iter().map(|row| (row.key(), row)).collect());
    write_file(path, |file| Export::new(rows.0.into_values().collect(), None, None, None).write(file))
}

impl Export {
    /// Returns the export of the `rows` that a running node has now, with the key of the tokens in `key_dir`.
    pub(crate) fn of_node(rows: Vec<Row>, is_member: bool, key_dir: Option<&Path>) -> Self {
        // If the disk is failing, a backup without the key is much better than none.
        let key = key_dir.map_or(Ok(None), key_of).inspect_err(|error| tracing::warn!("{MISSING_KEY}: {error}"));
        let behind = is_member.then(|| behind::of_member(rows.iter())).flatten();
        Self::new(rows, Some(wall_now_ms()), key.unwrap_or_default(), behind).of_store_in(key_dir)
    }
}

fn write_file(path: &Path, write: impl FnOnce(&mut dyn Write) -> io::Result<()>) -> Result<()> {
    let written = if fs::metadata(path).is_ok_and(|found| !found.is_file() && !found.is_dir()) {
        // The path is a pipe or a device, which can't be replaced by a new file. Write to it directly.
        File::options().write(true).open(path).and_then(|mut file| write(&mut file))
    } else {
        replace_file(path, |file| write(file))
    };
    written.map_err(|error| Error::Storage(format!("{} can't be written: {error}", path.display())))
}

impl fmt::Display for Exported {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "exported {} to {}", counted(self.rows, "row"), self.to.display())?;
        self.behind.iter().try_for_each(|note| writeln!(f, "{note}"))?;
        if let Some(error) = &self.missing_key {
            writeln!(f, "{MISSING_KEY}: {error}")?;
        }
        self.left_out.iter().try_for_each(|damage| writeln!(f, "damaged rows are not in the export: {damage}"))
    }
}
