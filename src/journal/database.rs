//! Opens the journal's database, and keeps what belongs to neither entries nor lists.
//!
//! The database has a rollback log. With a write-ahead log, SQLite would map a file into memory, and the system ends a
//! process that changes such a page on a full disk that copies on write. Release 0.2.0 has written that form, so it is
//! converted under an exclusive lock, which needs no mapping. The [`Marks`] say how far the database reaches.

mod transactions;

use std::cell::{Cell, RefCell};
use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use foldhash::HashMap;
use rusqlite::types::{Null, ValueRef};
use rusqlite::{Connection, ErrorCode, OpenFlags, OptionalExtension, Params, Result, Row, Statement, params};
use serde::{Deserialize, Serialize};

use super::backlog::{Backlog, Step};
use super::describe::SUMMARIES;
use super::files;
use super::hosts::Hosts;
use super::laps::Laps;
use super::lists::Services;
use super::subjects::Names;
use super::{Memo, alive};
use crate::model::journal::Entry;
use crate::os::files::{AtOffset, Identity};
use crate::os::rights::WithMode;
use crate::store::datadir::DataDir;
use crate::store::datadir::layout::{JOURNAL, JOURNAL_SHM, JOURNAL_WAL};
pub(super) use transactions::is_blocked;

/// Opening the file, beginning a transaction and the last attempt to commit wait this long for other programs.
pub(super) const READER_WAIT: Duration = Duration::from_secs(1);
/// The version of new tables. A file with an unknown one stays untouched.
const VERSION: i64 = 1;
/// The same tables, once they have an incident or a miss. Release 0.2.0 would take these kinds for damage.
pub(super) const VERSION_WITH_MORE_KINDS: i64 = 2;
/// When one database replaces another, it takes over at most this many of the latest entries.
const MOVED_ENTRIES: i64 = 50_000;
/// The numbers of rows that one statement can insert. The largest that fits is used, because starting a statement costs
/// nearly as much as a row.
const ROWS_PER_INSERT: [usize; 3] = [16, 4, 1];
/// SQLite keeps this many pages of 4 KiB in memory, and up to this many changed ones until a commit.
const CACHE_PAGES: i64 = 120;
const SPILL_PAGES: i64 = 2_500;

/// A `subject` is one combination of everything that a page can filter by, so one index serves all filters.
const TABLES: &str = "
    CREATE TABLE subjects (id INTEGER PRIMARY KEY, namespace TEXT NOT NULL, name TEXT NOT NULL, group_name TEXT NOT NULL,
        kind TEXT NOT NULL, user TEXT NOT NULL, UNIQUE (namespace, name, group_name, kind, user));
    CREATE TABLE entries (id INTEGER PRIMARY KEY, time_ms INTEGER NOT NULL, subject INTEGER NOT NULL, action TEXT NOT NULL,
        instance TEXT, detail TEXT NOT NULL, cause TEXT, address TEXT, reference INTEGER, is_routine INTEGER NOT NULL);
    CREATE INDEX entries_by_time ON entries (time_ms);
    CREATE INDEX entries_by_subject ON entries (subject, time_ms);
    CREATE VIEW journal AS SELECT entries.id, time_ms, kind, namespace, group_name, name, action, instance, detail, cause,
        nullif(user, '') AS user, address, reference, is_routine FROM entries CROSS JOIN subjects ON subjects.id = subject;
    CREATE TABLE services (id INTEGER PRIMARY KEY, namespace TEXT NOT NULL, name TEXT NOT NULL, last_ms INTEGER NOT NULL,
        spare INTEGER NOT NULL, UNIQUE (namespace, name));
    CREATE TABLE states (service INTEGER, at_ms INTEGER, number INTEGER, cluster TEXT, ip TEXT, port INTEGER,
        is_ephemeral INTEGER, look TEXT, PRIMARY KEY (service, at_ms, number)) WITHOUT ROWID;
    CREATE TABLE gaps (service INTEGER NOT NULL, from_ms INTEGER NOT NULL, to_ms INTEGER, cause TEXT NOT NULL);
    CREATE INDEX gaps_by_service ON gaps (service, from_ms);
    CREATE TABLE memos (topic TEXT, key TEXT, value TEXT NOT NULL, PRIMARY KEY (topic, key)) WITHOUT ROWID;";

/// Says how far the journal reaches. Times are dates in Unix ms, unless they say otherwise.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Marks {
    pub(super) transactions: u64,
    pub(super) last_id: i64,
    /// The number of the last row of the table `states`.
    pub(super) last_state: i64,
    /// The journal has all changes before this time. It is 0 until the first transaction.
    pub(super) until_ms: u64,
    /// When this journal was begun. Of the time before, it only has the history of configurations.
    pub(super) begun_ms: u64,
    /// Earlier entries may have been removed.
    pub(super) entries_from_ms: u64,
    /// Earlier lists and routine entries have been removed, or were never there. This is a list time, see `laps`.
    pub(super) lists_from_ms: u64,
    /// The last entry whose list has been given up.
    #[serde(default)]
    pub(super) lists_after_id: i64,
    /// For how many ms nodes have run with this journal.
    #[serde(default)]
    pub(super) run_ms: u64,
    /// No entry has ever had a higher reference.
    #[serde(default = "unknown_reference")]
    pub(super) last_reference: u64,
}

impl Marks {
    /// Identifies this journal and its last transaction, so that what was noted for another one is not believed.
    pub(super) fn state_name(&self) -> String {
        format!("{:020} {:020}", self.lists_from_ms, self.transactions)
    }
}

fn unknown_reference() -> u64 {
    u64::MAX
}

/// An open journal.
pub(crate) struct Database {
    connection: Connection,
    /// The file that this node writes.
    place: Option<Place>,
    pub(super) marks: Marks,
    pub(super) backlog: Backlog,
    pub(super) laps: Laps,
    /// About how many bytes of entries about the node itself were added. The writer resets it while there is room.
    pub(super) own_bytes: u64,
    pub(super) cache: Cache,
}

/// The rows that changes need again and again. They hold until SQLite rolls back, or another program changes the file.
#[derive(Default)]
pub(super) struct Cache {
    /// The ids of subjects, by their joined names.
    pub(super) subjects: HashMap<Vec<u8>, i64>,
    pub(super) services: Services,
    pub(super) copies: Copies,
    /// SQLite's `data_version` when the rows were read.
    version: i64,
    /// Whether a transaction has begun and was not committed.
    is_open: bool,
}

/// What readers with a filter keep of the tables.
#[derive(Default)]
pub(super) struct Copies {
    pub(super) names: RefCell<Names>,
    pub(super) hosts: RefCell<Hosts>,
    /// SQLite's `data_version` when a reader last asked for them.
    version: Cell<i64>,
}

/// Where the file of a journal was opened.
///
/// SQLite opens the rollback log by its path for each transaction, and even a read plays back one that it finds. So the
/// usual connection must rest once that path belongs to another journal.
struct Place {
    dir: PathBuf,
    identity: Option<Identity>,
    /// The file's time of change when SQLite's transaction began.
    changed: Option<(i64, i64)>,
    /// Reads the same file, and never looks for a log. It notices no change, so it is only used after the last one.
    last_reader: Connection,
}

/// What moves from one database to the next.
#[derive(Default)]
pub(super) struct Baggage {
    pub(super) last_id: i64,
    /// The files of the packed database have the entries up to this id.
    pub(super) stored_id: i64,
    /// The next database can't have the entries after this id, even if it has others with the same ids.
    pub(super) new_after: Option<i64>,
    pub(super) entries: Vec<(Entry, bool)>,
    pub(super) memos: Option<Vec<[String; 3]>>,
}

/// Whether `error` shows that the file is not what this program has written.
pub(super) fn is_damage(error: &rusqlite::Error) -> bool {
    use ErrorCode::{ConstraintViolation, DatabaseCorrupt, NotADatabase, TypeMismatch, Unknown};
    // Errors without a code are about columns and their values.
    matches!(
        error.sqlite_error_code(),
        None | Some(DatabaseCorrupt | NotADatabase | ConstraintViolation | TypeMismatch | Unknown)
    )
}

/// Whether `error` says that the file has to be left alone for now. `SQLITE_AUTH` stands for a file that belongs to
/// another store or to a later release.
pub(super) fn is_passing(error: &rusqlite::Error) -> bool {
    use ErrorCode::{AuthorizationForStatementDenied, DatabaseBusy, DiskFull, OutOfMemory};
    matches!(error.sqlite_error_code(), Some(AuthorizationForStatementDenied | DatabaseBusy | DiskFull | OutOfMemory))
}

/// Returns the error for a stored value that makes no sense.
pub(super) fn damage(what: &str) -> rusqlite::Error {
    failure(rusqlite::ffi::SQLITE_CORRUPT, format!("{what} is damaged"))
}

fn failure(code: i32, text: String) -> rusqlite::Error {
    rusqlite::Error::SqliteFailure(rusqlite::ffi::Error::new(code), Some(text))
}

/// Reads a column that holds a time or a number.
pub(super) fn unsigned(row: &Row<'_>, column: usize) -> Result<u64> {
    row.get::<_, i64>(column).map(|number| number.max(0) as u64)
}

/// Returns the path of the journal in `dir`, if that folder is still the node's own.
pub(super) fn checked_path(dir: &Path) -> Result<PathBuf> {
    DataDir::at(dir).checked_path(JOURNAL).map_err(|error| failure(rusqlite::ffi::SQLITE_AUTH, error.to_string()))
}

/// Returns a time or a number as SQLite can store it.
pub(super) fn signed(number: u64) -> i64 {
    i64::try_from(number).unwrap_or(i64::MAX)
}

impl Database {
    /// Opens or creates the journal in the data folder `dir`, or one in memory.
    pub(super) fn open(dir: Option<&Path>) -> Result<Self> {
        let connection = match dir {
            Some(dir) => {
                let path = checked_path(dir)?;
                // SQLite gives its other files the rights of this one.
                let created =
                    DataDir::at(dir).open(JOURNAL, |options| options.append(true).create(true).with_mode(0o640));
                drop(created.map_err(|error| failure(rusqlite::ffi::SQLITE_CANTOPEN, error.to_string()))?);
                Connection::open_with_flags(path, OpenFlags::SQLITE_OPEN_READ_WRITE | OpenFlags::SQLITE_OPEN_NO_MUTEX)?
            }
            None => Connection::open_in_memory()?,
        };
        connection.busy_timeout(READER_WAIT)?;
        connection.execute_batch("PRAGMA locking_mode = EXCLUSIVE")?;
        connection.set_prepared_statement_cache_capacity(60);
        let is_new = is_new(&connection)?;
        if is_new {
            connection.execute_batch("PRAGMA auto_vacuum = INCREMENTAL")?;
        }
        connection.execute_batch(&format!(
            "PRAGMA journal_mode = PERSIST; PRAGMA locking_mode = NORMAL; PRAGMA synchronous = NORMAL;
             PRAGMA cache_size = {CACHE_PAGES}; PRAGMA cache_spill = {SPILL_PAGES}; PRAGMA journal_size_limit = 200000;
             PRAGMA temp_store = MEMORY;",
        ))?;
        // Only a kill leaves this file, and it does no harm if it stays.
        dir.inspect(|dir| _ = DataDir::at(dir).remove(JOURNAL_SHM));
        if is_new {
            connection.execute_batch(&format!("BEGIN; {TABLES} PRAGMA user_version = {VERSION}; COMMIT;"))?;
        }
        let mut database = Self::with_marks(connection, dir)?;
        if let Some(dir) = dir {
            let last_reader = connect(dir, true, OpenFlags::SQLITE_OPEN_READ_ONLY)?;
            database.place =
                Some(Place { dir: dir.to_owned(), identity: files::identity(dir), changed: None, last_reader });
            database.close_log();
        }
        Ok(database)
    }

    /// Fails if the file has gone, or if another store or another journal has taken its place.
    pub(super) fn check_place(&self) -> Result<()> {
        let Some(Place { dir, identity, .. }) = &self.place else { return Ok(()) };
        checked_path(dir)?;
        if files::identity(dir) == *identity {
            return Ok(());
        }
        Err(failure(rusqlite::ffi::SQLITE_AUTH, "another file has taken its place".into()))
    }

    /// Returns the connection for the next statement.
    pub(super) fn connection(&self) -> Result<&Connection> {
        if self.connection.is_autocommit() {
            self.check_place()?;
        }
        Ok(&self.connection)
    }

    /// Returns the readers' copies. They are empty if another program has changed the file.
    pub(super) fn copies(&self) -> Result<&Copies> {
        let Copies { names, hosts, version } = &self.cache.copies;
        let now = self.first("PRAGMA data_version", [], |row| row.get(0))?.unwrap_or_default();
        if version.replace(now) != now {
            drop((names.take(), hosts.take()));
        }
        Ok(&self.cache.copies)
    }

    /// Opens the journal in the data folder `dir` for reading. Its node may be running or not.
    pub(crate) fn open_to_read(dir: &Path) -> Result<Self> {
        // SQLite would create a write-ahead log that is missing, and fail if the folder takes no file.
        // Byte 18 of the header is 2 if the database uses such a log.
        let mut version = [0];
        let has_wal_form =
            fs::File::open(dir.join(JOURNAL)).and_then(|file| file.read_all_at(&mut version, 18)).is_ok()
                && version == [2];
        let is_closed = has_wal_form && !has_wal(dir);
        let open = |access| {
            let connection = connect(dir, is_closed, access)?;
            connection.execute_batch("BEGIN")?;
            is_new(&connection)?;
            Self::with_marks(connection, Some(dir))
        };
        match open(OpenFlags::SQLITE_OPEN_READ_ONLY) {
            // The node was killed in the middle of a transaction, which has to be rolled back.
            Err(error) if error.sqlite_error_code() == Some(ErrorCode::ReadOnly) => {
                open(OpenFlags::SQLITE_OPEN_READ_WRITE)
            }
            opened => opened,
        }
    }

    /// Opens a journal that this node can't write, unless that would map a file.
    pub(super) fn open_to_pack(dir: &Path) -> Option<Self> {
        (!has_wal(dir) && checked_path(dir).is_ok()).then(|| Self::open_to_read(dir).ok())?
    }

    fn with_marks(connection: Connection, dir: Option<&Path>) -> Result<Self> {
        let (marks, backlog, laps, cache) = Default::default();
        let mut database = Self { connection, marks, backlog, laps, place: None, own_bytes: 0, cache };
        if let Some(json) = database.memo("journal", "laps")? {
            database.laps = serde_json::from_str(&json).map_err(|_| damage("the laps of the journal"))?;
        }
        if let Some(json) = database.memo("journal", "marks")? {
            database.marks = serde_json::from_str(&json).map_err(|_| damage("the head of the journal"))?;
        }
        database.backlog = dir.map(|dir| Backlog::read(dir, database.marks)).unwrap_or_default();
        database.marks = database.backlog.stored;
        if let Some(until_ms) = dir.and_then(|dir| alive::read(dir, &database.marks)) {
            database.marks.until_ms = database.marks.until_ms.max(until_ms);
        }
        Ok(database)
    }

    /// Runs a statement, and returns the number of rows that it has changed.
    pub(super) fn run(&self, sql: &str, values: impl Params) -> Result<usize> {
        self.connection()?.prepare_cached(sql)?.execute(values)
    }

    /// Adds rows to a table. `values` has all `columns` of the first row, then those of the second, and so on.
    pub(super) fn insert_rows(&self, table: &str, columns: usize, mut values: &[ValueRef<'_>]) -> Result<()> {
        for rows in ROWS_PER_INSERT {
            if values.len() < rows * columns {
                continue;
            }
            let row = format!("({}?),", "?,".repeat(columns - 1));
            // Without `OR FAIL`, SQLite would copy each page in order to undo this one statement after an error. But
            // every error undoes the whole transaction anyway.
            let sql = format!("INSERT OR FAIL INTO {table} VALUES {}", row.repeat(rows).trim_end_matches(','));
            let mut insert = self.connection()?.prepare_cached(&sql)?;
            let mut bound: &[ValueRef<'_>] = &[];
            while let Some((first, rest)) = values.split_at_checked(rows * columns) {
                for (index, value) in first.iter().enumerate() {
                    // SQLite keeps the values of the previous execution, and half of the columns seldom change.
                    if bound.get(index) != Some(value) {
                        bind(&mut insert, index + 1, *value)?;
                    }
                }
                insert.raw_execute()?;
                bound = first;
                values = rest;
            }
        }
        Ok(())
    }

    pub(super) fn first<T>(
        &self,
        sql: &str,
        values: impl Params,
        read: impl FnOnce(&Row<'_>) -> Result<T>,
    ) -> Result<Option<T>> {
        self.connection()?.prepare_cached(sql)?.query_row(values, read).optional()
    }

    pub(super) fn all<T>(
        &self,
        sql: &str,
        values: impl Params,
        read: impl FnMut(&Row<'_>) -> Result<T>,
    ) -> Result<Vec<T>> {
        self.connection()?.prepare_cached(sql)?.query_map(values, read)?.collect()
    }

    /// Returns the time up to which the journal is complete, in Unix ms.
    pub(crate) fn until_ms(&self) -> u64 {
        self.marks.until_ms
    }

    pub(crate) fn memo(&self, topic: &str, key: &str) -> Result<Option<String>> {
        self.first("SELECT value FROM memos WHERE topic = ? AND key = ?", [topic, key], |row| row.get(0))
    }

    /// Returns the keys and values of the memos about `topic`.
    pub(crate) fn memos(&self, topic: &str) -> Result<Vec<(String, String)>> {
        self.all("SELECT key, value FROM memos WHERE topic = ?", [topic], |row| Ok((row.get(0)?, row.get(1)?)))
    }

    pub(super) fn keep_memo(&mut self, Memo { topic, key, value }: &Memo) -> Result<()> {
        self.take_steps(&mut vec![Step::Memo { topic: (*topic).to_owned(), key: key.clone(), value: value.clone() }])
    }

    pub(super) fn keep(&self, topic: &str, key: &str, value: Option<&str>) -> Result<()> {
        match value {
            Some(value) => self.run("INSERT OR REPLACE INTO memos VALUES (?, ?, ?)", params![topic, key, value]),
            None => self.run("DELETE FROM memos WHERE topic = ? AND key = ?", [topic, key]),
        }
        .map(drop)
    }

    /// Returns the bytes that hold data, and those of the whole file.
    pub(super) fn size(&self) -> Result<(u64, u64)> {
        let number = |pragma| self.first(pragma, [], |row| unsigned(row, 0)).map(Option::unwrap_or_default);
        let (page, all, free) =
            (number("PRAGMA page_size")?, number("PRAGMA page_count")?, number("PRAGMA freelist_count")?);
        Ok((page * all.saturating_sub(free), page * all))
    }

    /// Packs what can still be read. The entries after `after_id` go along, because some may wait for their notification.
    pub(super) fn pack(&mut self, after_id: i64) -> Baggage {
        if self.check_place().is_err()
            && let Some(place) = self.place.take()
        {
            self.connection = place.last_reader;
        }
        let memo = |row: &Row<'_>| Ok([row.get(0)?, row.get(1)?, row.get(2)?]);
        let mut memos: Option<Vec<[String; 3]>> =
            self.all("SELECT topic, key, value FROM memos WHERE topic != 'journal'", [], memo).ok();
        let after_id = after_id.max(self.marks.last_id - MOVED_ENTRIES);
        let mut entries = self.entries_after(after_id, MOVED_ENTRIES).unwrap_or_default();
        // An error may have rolled the backlog back.
        let read_id = entries.last().map_or(after_id, |(entry, _)| entry.id);
        for step in &self.backlog.steps {
            match (step, &mut memos) {
                (Step::Entry(entry, is_routine), _) if entry.id > read_id => entries.push((entry.clone(), *is_routine)),
                (Step::Memo { topic, key, value }, Some(memos)) if topic != "journal" => {
                    memos.retain(|[of_topic, of_key, _]| (of_topic, of_key) != (topic, key));
                    memos.extend(value.clone().map(|value| [topic.clone(), key.clone(), value]));
                }
                (Step::Entry(..) | Step::Memo { .. } | Step::Instance(_), _) => {}
            }
        }
        Baggage { last_id: self.marks.last_id, stored_id: self.backlog.stored.last_id, new_after: None, entries, memos }
    }

    /// Takes over what another database has packed.
    pub(super) fn unpack(&mut self, baggage: &Baggage) -> Result<()> {
        let last_id = self.marks.last_id;
        for (entry, is_routine) in &baggage.entries {
            if entry.id > baggage.new_after.unwrap_or(last_id).min(last_id) {
                self.marks.last_id = self.marks.last_id.max(entry.id - 1);
                self.add(entry, *is_routine)?;
            }
        }
        self.marks.last_id = self.marks.last_id.max(baggage.last_id);
        if let Some(memos) = &baggage.memos {
            // A stand-in that began with nothing has never seen the memos of other modules, so those stay.
            let is_stranger = baggage.new_after == Some(0);
            self.run(
                "DELETE FROM memos WHERE topic = ? OR NOT (? OR topic = 'journal')",
                params![SUMMARIES, is_stranger],
            )?;
            memos.iter().try_for_each(|memo| {
                self.run("INSERT OR IGNORE INTO memos VALUES (?, ?, ?)", memo.each_ref()).map(drop)
            })?;
        }
        Ok(())
    }
}

fn connect(dir: &Path, is_immutable: bool, access: OpenFlags) -> Result<Connection> {
    let path = fs::canonicalize(dir.join(JOURNAL));
    let path = path.map_err(|error| failure(rusqlite::ffi::SQLITE_CANTOPEN, error.to_string()))?;
    let path =
        percent_encoding::percent_encode(path.as_os_str().as_encoded_bytes(), percent_encoding::NON_ALPHANUMERIC);
    let uri = format!("file:{path}?immutable={}", u8::from(is_immutable));
    Connection::open_with_flags(uri, access | OpenFlags::SQLITE_OPEN_URI)
}

fn has_wal(dir: &Path) -> bool {
    fs::metadata(dir.join(JOURNAL_WAL)).is_ok_and(|log| log.len() > 0)
}

/// Whether the tables have yet to be made. Fails for those of a later release.
fn is_new(connection: &Connection) -> Result<bool> {
    match connection.query_row("PRAGMA user_version", [], |row| row.get(0))? {
        0 => Ok(true),
        VERSION | VERSION_WITH_MORE_KINDS => Ok(false),
        ..0 => Err(damage("the version of the journal")),
        _ => Err(failure(rusqlite::ffi::SQLITE_AUTH, "a later release of nacre has written it".into())),
    }
}

/// Binds a value in a way that all accepted versions of rusqlite have.
fn bind(statement: &mut Statement<'_>, number: usize, value: ValueRef<'_>) -> Result<()> {
    match value {
        ValueRef::Null => statement.raw_bind_parameter(number, Null),
        ValueRef::Integer(integer) => statement.raw_bind_parameter(number, integer),
        ValueRef::Real(real) => statement.raw_bind_parameter(number, real),
        ValueRef::Text(_) => statement.raw_bind_parameter(number, value.as_str()?),
        ValueRef::Blob(bytes) => statement.raw_bind_parameter(number, bytes),
    }
}
