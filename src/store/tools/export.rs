//! Writes all rows of a store as lines of JSON.
//!
//! The first line is a header, and each following line contains one row, ordered by key. The last line has the number
//! of rows and a checksum, so that an import notices when the file was cut off or edited.

use std::fmt;
use std::fs::{self, File};
use std::io::{self, BufWriter, Write};
use std::path::{Path, PathBuf};

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use super::kind::Counts;
use super::line::Line;
use super::reading::{self, PROGRESS_EVERY, Rows, check_sound};
use super::{Job, behind};
use crate::error::{Error, Result};
use crate::model::configuration::{Record, RecordKey};
use crate::model::{Row, format};
use crate::store::{KEY_FILE, replace_file};

/// Version of the export format.
pub(super) const FORMAT: u32 = 1;

/// The first line of an export.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Header<'a> {
    nacre: &'static str,
    format: u32,
    version: &'static str,
    time: String,
    last_alive_ms: Option<u64>,
    rows: u64,
    kinds: &'a Counts,
    /// The content of the file with the generated key for tokens.
    #[serde(skip_serializing_if = "Option::is_none")]
    token_key: Option<&'a str>,
    /// Why the export may lack changes that a cluster has acknowledged.
    #[serde(skip_serializing_if = "Option::is_none")]
    behind: Option<&'a str>,
}

/// The fields that an import reads from the first line of an export. The other fields in that line are only for people.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct HeaderRead {
    pub(super) nacre: String,
    pub(super) format: u32,
    pub(super) last_alive_ms: Option<u64>,
    pub(super) rows: u64,
    pub(super) token_key: Option<String>,
    pub(super) behind: Option<String>,
}

/// The last line of an export.
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Trailer {
    pub(super) nacre: String,
    pub(super) rows: u64,
    /// CRC-32 of all lines before this one, as eight hexadecimal digits.
    pub(super) crc32: String,
}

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
        reading.rows.apply(Row::Configuration(RecordKey::Doubt, Some(Record::Doubt(reading::wall_now_ms() * 1_000))));
    }
    // A user who may read the rows but not the key still gets a backup.
    let key = token_key(&job.dir);
    let behind = behind::note(&job.dir, &reading);
    let export = Export {
        rows: &reading.rows,
        last_alive_ms: reading.found.checkpoint.map(|checkpoint| checkpoint.alive_ms),
        token_key: key.clone().unwrap_or_default(),
        behind: behind.as_deref(),
        job,
    };
    let rows = match to {
        None => export
            .write(&mut io::stdout().lock())
            .map_err(|error| Error::Storage(format!("standard output can't be written: {error}")))?,
        Some(path) => export.write_file(path)?,
    };
    let to = to.map_or_else(|| PathBuf::from("standard output"), Path::to_owned);
    let damage = reading.found.damage;
    let left_out = (!damage.is_empty()).then(|| damage.join("; "));
    Ok(Exported { rows, to, left_out, missing_key: key.err(), behind })
}

/// Returns the content of the file with the generated key for tokens, or `None` if `dir` has no such file.
pub(super) fn token_key(dir: &Path) -> Result<Option<String>> {
    let path = dir.join(KEY_FILE);
    match fs::read_to_string(&path) {
        Ok(text) => Ok(Some(text.trim().to_owned())),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(Error::Storage(format!("{} can't be read: {error}", path.display()))),
    }
}

/// Writes `rows` to the file `path` as lines of JSON. People can read this file, and [`import()`](super::import()) can
/// import it again.
///
/// # Errors
/// [`Error::Storage`] when the file can't be written.
pub fn export_rows(rows: Vec<Row>, path: &Path) -> Result<()> {
    let rows = Rows(rows.into_iter().map(|row| (row.key(), row)).collect());
    let job = Job { dir: PathBuf::new(), progress: &|_, _, _| {} };
    Export { rows: &rows, last_alive_ms: None, token_key: None, behind: None, job: &job }.write_file(path).map(drop)
}

/// The data of an export that is about to be written.
struct Export<'a, 'j> {
    rows: &'a Rows,
    last_alive_ms: Option<u64>,
    token_key: Option<String>,
    behind: Option<&'a str>,
    job: &'a Job<'j>,
}

impl Export<'_, '_> {
    fn write_file(&self, path: &Path) -> Result<u64> {
        let written = if fs::metadata(path).is_ok_and(|found| !found.is_file() && !found.is_dir()) {
            // The path is a pipe or a device, which can't be replaced by a new file. Write to it directly.
            File::options().write(true).open(path).and_then(|mut file| self.write(&mut file))
        } else {
            replace_file(path, |file| self.write(file))
        };
        written.map_err(|error| Error::Storage(format!("{} can't be written: {error}", path.display())))
    }

    fn write(&self, to: &mut dyn Write) -> io::Result<u64> {
        let mut out = ChecksumWriter { to: BufWriter::new(to), crc: crc32fast::Hasher::new(), line: Vec::new() };
        let rows = self.rows.len();
        out.line(&Header {
            nacre: "export",
            format: FORMAT,
            version: crate::model::release::VERSION,
            time: Timestamp::now().to_string(),
            last_alive_ms: self.last_alive_ms,
            rows,
            kinds: &self.rows.counts(),
            token_key: self.token_key.as_deref(),
            behind: self.behind,
        })?;
        for (done, row) in self.rows.0.values().enumerate() {
            let line = Line::of(row).ok_or_else(|| io::Error::other("a row can't be exported"))?;
            out.line(&line)?;
            if done.is_multiple_of(PROGRESS_EVERY) {
                (self.job.progress)("writing rows", done as u64, Some(rows));
            }
        }
        let crc32 = format!("{:08x}", out.crc.clone().finalize());
        out.line(&Trailer { nacre: "end".to_owned(), rows, crc32 })?;
        out.to.flush()?;
        Ok(rows)
    }
}

/// Writes lines of JSON and calculates the checksum of all lines written so far.
struct ChecksumWriter<W: Write> {
    to: BufWriter<W>,
    crc: crc32fast::Hasher,
    line: Vec<u8>,
}

impl<W: Write> ChecksumWriter<W> {
    fn line(&mut self, content: &impl Serialize) -> io::Result<()> {
        self.line.clear();
        serde_json::to_writer(&mut self.line, content)?;
        self.line.push(b'\n');
        self.crc.update(&self.line);
        self.to.write_all(&self.line)
    }
}

impl fmt::Display for Exported {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "exported {} rows to {}", self.rows, self.to.display())?;
        self.behind.iter().try_for_each(|note| writeln!(f, "{note}"))?;
        if let Some(error) = &self.missing_key {
            writeln!(f, "the export lacks the key of the tokens, so a restore locks running clients out: {error}")?;
        }
        self.left_out.iter().try_for_each(|damage| writeln!(f, "damaged rows are not in the export: {damage}"))
    }
}
