//! Reads the rows of an export or of a Nacos server one by one, and checks that a store can take them.

use std::collections::{BTreeMap, HashSet};
use std::fmt;
use std::fs::File;
use std::io::{self, BufRead, Read};
use std::path::{Path, PathBuf};

use super::format::{FORMAT, HeaderRead, Trailer};
use super::index::{Fingerprint, fingerprint};
use super::line::Line;
use super::reading::{PROGRESS_EVERY, Rows};
use super::{Job, nacos, saved};
use crate::error::{Error, Result};
use crate::model::configuration::RecordKey;
use crate::model::weight::is_weight;
use crate::model::{Row, RowKey};
use crate::store::{check_size, codec};

/// Longest line in bytes that an import accepts. A row has at most 64 KiB, and its JSON can be up to six times as long.
pub(super) const MAX_LINE_BYTES: u64 = 1 << 20;

/// Receives each row that has passed its checks, and when its node last ran according to the export, in Unix ms. Only
/// the end of an export shows whether the rows are the right ones.
pub(super) type OnRow<'a> = dyn FnMut(Row, Option<u64>) -> Result<()> + 'a;

/// Reads and checks the rows in `from`, which has the same meaning as for [`import`](super::import()). Returns the
/// first line of an export.
pub(super) fn read(job: &Job<'_>, from: Option<&Path>, on_row: &mut OnRow<'_>) -> Result<Option<HeaderRead>> {
    let mut incoming = IncomingRows { seen: HashSet::default(), alive_ms: None, on_row, job };
    let header = match from {
        Some(path) if path.is_dir() => {
            nacos::read(path, &mut |row, place| incoming.take(row, place))?;
            None
        }
        Some(path) => {
            let unreadable = |error| unreadable(&path.display(), &error);
            Some(read_export(&mut File::open(path).and_then(saved::lines).map_err(unreadable)?, &mut incoming)?)
        }
        None => {
            let unreadable = |error| unreadable(&"standard input", &error);
            Some(read_export(&mut saved::lines(io::stdin().lock()).map_err(unreadable)?, &mut incoming)?)
        }
    };
    Ok(header)
}

/// Returns [`Error::Refused`] for a file that may well be sound, but whose compression nacre can't undo.
fn unreadable(name: &dyn fmt::Display, error: &io::Error) -> Error {
    let text = format!("{name} can't be read: {error}");
    if error.kind() == io::ErrorKind::Unsupported { Error::Refused(text) } else { Error::Input(text) }
}

/// Fails unless the export in the file `path` would import.
pub(crate) fn check_importable(path: &Path) -> Result<()> {
    read(&Job { dir: PathBuf::new(), progress: &|_, _, _| {} }, Some(path), &mut |_, _| Ok(())).map(drop)
}

/// Reads and checks the rows of an export.
pub(crate) fn rows_of_export(export: impl Read) -> Result<BTreeMap<RowKey, Row>> {
    let job = Job { dir: PathBuf::new(), progress: &|_, _, _| {} };
    let mut rows = Rows::default();
    let on_row = &mut |row, _| {
        rows.apply(row);
        Ok(())
    };
    let mut incoming = IncomingRows { seen: HashSet::default(), alive_ms: None, on_row, job: &job };
    read_export(&mut saved::lines(export).map_err(|error| Error::Input(error.to_string()))?, &mut incoming)?;
    Ok(rows.0)
}

/// A reading that is under way.
struct IncomingRows<'a, 'j> {
    seen: HashSet<Fingerprint, foldhash::fast::FixedState>,
    alive_ms: Option<u64>,
    on_row: &'a mut OnRow<'a>,
    job: &'a Job<'j>,
}

impl IncomingRows<'_, '_> {
    /// Checks `row` and passes it on. `place` names the line or file from which the row comes.
    fn take(&mut self, row: Row, place: &dyn fmt::Display) -> Result<()> {
        let wrong = |what: &str| Error::Input(format!("{place}: {what}"));
        check(&row).map_err(wrong)?;
        codec::check_storable(&row).map_err(|error| wrong(error.message()))?;
        if !self.seen.insert(fingerprint(&row.key())) {
            return Err(wrong("this row occurs twice"));
        }
        if self.seen.len().is_multiple_of(PROGRESS_EVERY) {
            (self.job.progress)("reading rows to import", self.seen.len() as u64, None);
        }
        (self.on_row)(row, self.alive_ms)
    }
}

/// Returns the reason if a store can't take the new `row`.
pub(crate) fn check_row(row: &Row) -> Result<(), String> {
    check(row)?;
    check_size(row).map_err(|error| error.message().to_owned())
}

/// Checks the values for which the Rust types allow too much, such as a negative weight.
fn check(row: &Row) -> Result<(), &'static str> {
    match row {
        Row::Instance(_, Some(instance)) if !is_weight(instance.weight) => Err("a weight must be from 0 to 10000"),
        Row::Service(_, Some(settings)) if !settings.protect_threshold.is_finite() => {
            Err("protectThreshold must be a number")
        }
        Row::Setting(key, Some(setting)) if !setting.fits(key) => Err("the setting doesn't match its key"),
        Row::Configuration(key, Some(record)) if !record.fits(key) => Err("the record doesn't match its key"),
        Row::Configuration(
            RecordKey::Current(key) | RecordKey::Beta(key) | RecordKey::Variant(key, _) | RecordKey::History(key, _),
            _,
        ) if !key.is_valid() => Err("this is no name of a configuration"),
        Row::Configuration(..) | Row::Maintenance(..) => Ok(()),
        Row::Instance(..) | Row::Service(..) | Row::Cluster(..) | Row::Setting(..) | Row::Subscription(..) => Ok(()),
    }
}

/// Reads the rows of an export into `incoming`. Returns its first line.
fn read_export(from: &mut dyn BufRead, incoming: &mut IncomingRows<'_, '_>) -> Result<HeaderRead> {
    let (mut line, mut number, mut crc) = (Vec::new(), 1_u64, crc32fast::Hasher::new());
    let wrong = |number: u64, what: &dyn fmt::Display| Error::Input(format!("line {number}: {what}"));
    read_line(from, &mut line).map_err(|error| wrong(1, &error))?;
    let header: Option<HeaderRead> = serde_json::from_slice(&line).ok();
    let header = header.filter(|header| header.nacre == "export");
    let header = header.ok_or_else(|| wrong(1, &"this is not the first line of an export"))?;
    if header.format != FORMAT {
        let text = format!("the export has format {}, but this version of nacre reads format {FORMAT}", header.format);
        return Err(wrong(1, &text));
    }
    crc.update(&line);
    incoming.alive_ms = header.last_alive_ms;
    for row in 0..header.rows {
        number += 1;
        read_line(from, &mut line).map_err(|error| wrong(number, &error))?;
        if serde_json::from_slice::<Trailer>(&line).is_ok() {
            let text = format!("the export ends here with {row} rows, but its first line says {}", header.rows);
            return Err(wrong(number, &text));
        }
        let row: Line<'_> = serde_json::from_slice(&line).map_err(|error| wrong(number, &short(&error)))?;
        incoming.take(row.into_row(), &format_args!("line {number}"))?;
        crc.update(&line);
    }
    number += 1;
    read_line(from, &mut line).map_err(|error| wrong(number, &error))?;
    let trailer: Trailer =
        serde_json::from_slice(&line).map_err(|_| wrong(number, &"this should be the last line of the export"))?;
    let sum = format!("{:08x}", crc.finalize());
    if trailer.nacre != "end" || trailer.rows != header.rows || trailer.crc32 != sum {
        let text =
            format!("the checksum is wrong, so the export is damaged or was edited (its rows have the checksum {sum})");
        return Err(wrong(number, &text));
    }
    let rest = from.fill_buf().map_err(|error| wrong(number, &error))?;
    if !rest.is_empty() {
        return Err(wrong(number + 1, &"there is more text after the last line"));
    }
    Ok(header)
}

/// Returns the text of `error` without its position. serde_json counts lines from the beginning of the row and would
/// always report line 1.
fn short(error: &serde_json::Error) -> String {
    let text = error.to_string();
    text.rsplit_once(" at line ").map_or(text.clone(), |(text, _)| text.to_owned())
}

fn read_line(from: &mut dyn BufRead, line: &mut Vec<u8>) -> io::Result<()> {
    line.clear();
    from.take(MAX_LINE_BYTES).read_until(b'\n', line)?;
    match line.last() {
        Some(b'\n') => Ok(()),
        _ if line.len() as u64 >= MAX_LINE_BYTES => {
            Err(io::Error::other("the line is longer than any line of an export"))
        }
        _ => Err(io::Error::other("the export ends before its last line")),
    }
}
