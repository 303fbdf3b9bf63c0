//! Imports rows into a store, either from an [`export`](super::export()) or from the persistent data of a Nacos server.

use std::collections::BTreeMap;
use std::fmt;
use std::fs::File;
use std::io::{self, BufRead, Read, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use super::compact::open;
use super::export::{FORMAT, HeaderRead, Trailer, token_key};
use super::kind::Counts;
use super::line::Line;
use super::reading::{self, PROGRESS_EVERY, Rows, check_sound, wall_now_ms};
use super::{Job, merge, nacos, saved};
use crate::error::{Error, Result, one_line};
use crate::model::configuration::RecordKey;
use crate::model::kind::RowKind;
use crate::model::settings::{Setting, SettingKey};
use crate::model::weight::is_weight;
use crate::model::{Row, RowKey};
use crate::store::folder::Folder;
use crate::store::{KEY_FILE, LEDGER_FOLDER, Store, check_size, format1, replace_file};

/// Longest line in bytes that an import accepts. A row has at most 64 KiB, and its JSON can be up to six times as long.
pub(super) const MAX_LINE_BYTES: u64 = 1 << 20;

/// The result of [`import`]: where the rows came from and how many were stored.
#[derive(Debug, Clone)]
pub struct Imported {
    from: PathBuf,
    kinds: Counts,
    /// Number of rows in the store after the import.
    rows: u64,
    /// True when the rows came from the data folder of a Nacos server.
    from_nacos: bool,
    /// True when the folder has another key for tokens than the export.
    kept_own_key: bool,
    /// What a merge has replaced or brought back, one line each.
    changes: Vec<String>,
    /// Why the export may lack changes that its cluster had acknowledged.
    behind: Option<String>,
}

/// Imports all rows from `from` into the data folder of `job`. `from` is either an export or the folder `data/naming`
/// of a Nacos server; `None` stands for an export on standard input.
///
/// The data folder must be empty unless `merge` is set. With `merge`, an imported row replaces the existing row with
/// the same key, and a replaced text stays in the history. If the folder belongs to a member of a cluster, the import
/// must not change any of the data that the members agree on through Raft.
///
/// Every row is checked, and all rows are written as one batch. So either all of them are imported or none.
///
/// # Errors
/// - [`Error::Setup`] when a node is running on the folder, or when it isn't empty and `merge` is not set.
///   Also when the import would change the agreed data of a member.
/// - [`Error::Input`] when `from` contains an invalid row. The text names the line or file.
/// - [`Error::Storage`] when the existing store is damaged or the disk is full.
pub fn import(job: &Job<'_>, from: Option<&Path>, merge: bool) -> Result<Imported> {
    // Opening a folder of format 1 converts it. That waits until the input is checked, so that a refusal changes nothing.
    let opened = if format1::is_in(&job.dir) {
        let old = reading::read(job)?;
        check_target(job, &old.rows, &old.found.damage, merge)?;
        None
    } else {
        let (store, rows, report) = open(job)?;
        check_target(job, &rows, report.damage.as_slice(), merge)?;
        Some((store, rows, report))
    };
    let (mut incoming, header) = read(job, from)?;
    let (mut store, rows, report) = opened.map_or_else(|| open(job), Ok)?;
    let is_empty = rows.0.is_empty();
    let kinds = incoming.counts();
    check_member(job, &rows, &incoming)?;
    let now_us = wall_now_ms().saturating_mul(1_000);
    let changes = if is_empty { Vec::new() } else { merge::prepare(&rows, &mut incoming, now_us) };
    let position = RowKey::Setting(SettingKey::RaftPosition);
    if rows.0.contains_key(&position) {
        // The imported position may belong to another Raft log. Without a valid position, a member takes the agreed
        // data from its own log at its next start.
        let merged = Row::Setting(SettingKey::RaftPosition, Some(Arc::new(Setting::RaftPosition("merged".into()))));
        incoming.0.insert(position, merged);
    }
    let behind = header.as_ref().and_then(|header| header.behind.as_deref()).map(one_line);
    let (alive_ms, key) = header.map_or((None, None), |header| (header.last_alive_ms, header.token_key));
    let kept_own_key = match key {
        Some(key) => !restore_key(&job.dir, &key, is_empty)?,
        None => false,
    };
    let last_alive_ms = report.last_alive_ms.filter(|_| !is_empty).or(alive_ms).unwrap_or_else(wall_now_ms);
    let all = write(job, &mut store, rows, incoming)?;
    store.close(all, last_alive_ms)?;
    let from_nacos = from.is_some_and(Path::is_dir);
    let from = from.map_or_else(|| PathBuf::from("standard input"), Path::to_owned);
    Ok(Imported { from, kinds, rows: all, from_nacos, kept_own_key, changes, behind })
}

/// Reads and checks the rows in `from`, which has the same meaning as for [`import`]. Also returns the first line of an
/// export.
pub(super) fn read(job: &Job<'_>, from: Option<&Path>) -> Result<(Rows, Option<HeaderRead>)> {
    let mut incoming = IncomingRows { rows: Rows::default(), job };
    let header = match from {
        Some(path) if path.is_dir() => {
            nacos::read(path, &mut |row, place| incoming.take(row, place))?;
            None
        }
        Some(path) => {
            let unreadable = |error| Error::Input(format!("{} can't be read: {error}", path.display()));
            Some(read_export(&mut File::open(path).and_then(saved::lines).map_err(unreadable)?, &mut incoming)?)
        }
        None => {
            let unreadable = |error| Error::Input(format!("standard input can't be read: {error}"));
            Some(read_export(&mut saved::lines(io::stdin().lock()).map_err(unreadable)?, &mut incoming)?)
        }
    };
    Ok((incoming.rows, header))
}

/// Reads and checks the rows of an export.
pub(crate) fn rows_of_export(export: impl Read) -> Result<BTreeMap<RowKey, Row>> {
    let job = Job { dir: PathBuf::new(), progress: &|_, _, _| {} };
    let mut incoming = IncomingRows { rows: Rows::default(), job: &job };
    read_export(&mut saved::lines(export).map_err(|error| Error::Input(error.to_string()))?, &mut incoming)?;
    Ok(incoming.rows.0)
}

/// Adds `new` to the `rows` of `store` as one batch. Returns the number of all its rows. If a store had no rows, it has
/// none after an error either, so that the command can be repeated.
fn write(job: &Job<'_>, store: &mut Store, mut rows: Rows, new: Rows) -> Result<u64> {
    let was_empty = rows.0.is_empty();
    store.start_generation(&mut std::iter::empty())?;
    store.append(new.0.values())?;
    rows.0.extend(new.0);
    let all = rows.len();
    // Write all rows once more in small batches. If one batch is damaged later, only few rows are lost.
    let Err(error) = store.rewrite(&mut rows.0.into_values()) else { return Ok(all) };
    if was_empty && Folder::at(&job.dir).clear().is_ok() {
        return Err(error);
    }
    Err(Error::Storage(format!("all rows are stored, but not compacted: {}", error.message())))
}

/// Fails if the folder of `job` has data, or if a node runs on it. This changes nothing.
pub(crate) fn check_vacant(job: &Job<'_>) -> Result<()> {
    let dir = job.dir.display();
    if job.dir.exists() && !job.dir.is_dir() {
        return Err(Error::Setup(format!("{dir} is not a folder")));
    }
    // A folder without a store can't be read, and is vacant. `fill` finds out if there was another reason.
    let content = reading::read(job).ok();
    if content.as_ref().is_some_and(|content| content.is_in_use) {
        return Err(Error::Setup(format!("a node is running on {dir}: stop it, or choose another data folder")));
    }
    let has_rows = content.is_some_and(|content| !content.rows.0.is_empty() || !content.found.damage.is_empty());
    // The Raft log of a member would replace the new rows. Nacos has a folder of the same name.
    if has_rows || job.dir.join(LEDGER_FOLDER).exists() { Err(occupied(job)) } else { Ok(()) }
}

fn occupied(job: &Job<'_>) -> Error {
    Error::Setup(format!("{} has data already: move the folder away, or choose another one", job.dir.display()))
}

/// Writes `rows` into the vacant folder of `job`, all or none. They must have passed [`check_row`].
pub(crate) fn fill(job: &Job<'_>, rows: Vec<Row>) -> Result<()> {
    check_vacant(job)?;
    let (mut store, stored, report) = open(job)?;
    check_sound(report.damage.as_slice())?;
    if !stored.0.is_empty() {
        return Err(occupied(job));
    }
    (job.progress)("writing rows", 0, None);
    let new = Rows(rows.into_iter().map(|row| (row.key(), row)).collect());
    let all = write(job, &mut store, stored, new)?;
    store.close(all, wall_now_ms())
}

/// Stores the `key` of the tokens from an export, unless the folder has data and a key of its own, which its clients
/// rely on. Returns whether the folder has `key` afterwards.
fn restore_key(dir: &Path, key: &str, is_empty: bool) -> Result<bool> {
    if !is_empty && let Some(own) = token_key(dir)? {
        return Ok(own == key);
    }
    let path = dir.join(KEY_FILE);
    let written = replace_file(&path, |file| writeln!(file, "{key}"));
    written.map(|()| true).map_err(|error| Error::Storage(format!("{} can't be written: {error}", path.display())))
}

/// Fails unless a store with these `rows` and this `damage` can take an import.
fn check_target(job: &Job<'_>, rows: &Rows, damage: &[String], merge: bool) -> Result<()> {
    check_sound(damage)?;
    if rows.0.is_empty() || merge {
        return Ok(());
    }
    let dir = job.dir.display();
    Err(Error::Setup(format!("there is a store in {dir} already: import into an empty folder or --merge")))
}

/// Fails if the folder has a Raft log and `incoming` would change agreed rows. The next start would undo that change.
fn check_member(job: &Job<'_>, stored: &Rows, incoming: &Rows) -> Result<()> {
    let is_change = |row: &&Row| RowKind::of(row).is_agreed() && stored.0.get(&row.key()) != Some(*row);
    let changes = incoming.0.values().filter(is_change).count();
    if changes == 0 || !job.dir.join(LEDGER_FOLDER).exists() {
        return Ok(());
    }
    Err(Error::Setup(format!(
        "nothing was imported: {} belongs to a member of a cluster, and all members must agree on {changes} of these \
         rows. Stop all nodes, save the data of the last leader with `nacre store export`, and move all data folders \
         away. On one node, import that export and repeat this command. Then start all nodes",
        job.dir.display()
    )))
}

/// The rows to import. They have been read and checked, but they are not stored yet.
struct IncomingRows<'a, 'j> {
    rows: Rows,
    job: &'a Job<'j>,
}

impl IncomingRows<'_, '_> {
    /// Checks `row` and adds it to the rows that will be imported. `place` names the line or file from which the row
    /// comes.
    fn take(&mut self, row: Row, place: &dyn fmt::Display) -> Result<()> {
        let wrong = |what: &str| Error::Input(format!("{place}: {what}"));
        check_row(&row).map_err(|what| wrong(&what))?;
        if self.rows.0.contains_key(&row.key()) {
            return Err(wrong("this row occurs twice"));
        }
        self.rows.apply(row);
        if self.rows.0.len().is_multiple_of(PROGRESS_EVERY) {
            (self.job.progress)("reading rows to import", self.rows.len(), None);
        }
        Ok(())
    }
}

/// Returns the reason if a store can't take `row`.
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
        Row::Configuration(..) => Ok(()),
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

impl fmt::Display for Imported {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let came: u64 = self.kinds.values().sum();
        writeln!(f, "imported {came} rows from {}; the store now has {} rows", self.from.display(), self.rows)?;
        self.kinds.iter().try_for_each(|(kind, rows)| writeln!(f, "  {rows} {}", kind.name()))?;
        self.changes.iter().chain(&self.behind).try_for_each(|line| writeln!(f, "{line}"))?;
        if self.kept_own_key {
            writeln!(f, "the folder keeps its own key, so tokens of the exported node are not valid here")?;
        }
        if self.from_nacos { f.write_str(nacos::NO_NAMESPACE_NAMES) } else { Ok(()) }
    }
}
