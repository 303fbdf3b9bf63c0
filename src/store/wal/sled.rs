//! Writes a log to disk with the database sled. This is the only file that uses sled.
//!
//! sled has several weaknesses that could lose data (`spec/reliability.md`, sections 0 and 3). The engine works around
//! each of them:
//!
//! - sled's `flush()` doesn't wait for the disk. [`Engine::sync`] therefore calls `fdatasync` on a file handle of its
//!   own.
//! - Nevertheless `flush()` waits until the device has taken the pages, unless the database is *temporary*. So the
//!   engine calls it that, and keeps sled from removing it (see [`open_for_writing`]).
//! - sled's periodic flush syncs the file even if nothing was written. It is off, and a [`Syncer`] takes its place.
//! - After one failed write, sled refuses all further writes. An engine that has failed is dropped, and the log
//!   continues in a new one.
//! - sled moves pages to the end of its file and then reuses the old places, without a sync in between. A power cut
//!   could keep the new content of such a place but lose the moved page. The engine therefore syncs after every
//!   [`MAX_UNSYNCED_BYTES`].
//! - sled overwrites data that it can't understand when it opens a file. The engine therefore always starts with an
//!   empty folder, and older files are read by [`super::reader`].
//! - sled writes a page anew when it splits it, which leaves half of its file outdated. The engine therefore creates
//!   each key with an empty value [`KEYS_AHEAD`] records early. Pages are then split while they are small.
//! - Any call into sled may panic, and dropping the database may also block for ever. Panics are caught, and the drop
//!   runs on a thread of its own.
//! - sled locks its file, and on Windows that keeps everybody from reading it. The engine releases that lock.

mod naps;
mod preallocation;
mod syncer;

use std::any::Any;
use std::cell::Cell;
use std::fs::{DirBuilder, File};
use std::panic::{self, AssertUnwindSafe};
use std::path::{Path, PathBuf};
use std::sync::Once;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc::{self, RecvTimeoutError};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use crate::os::files::{self, is_same_file};
use crate::os::rights::WithMode;
use crate::os::sync::{sync_content, sync_file, sync_folder};
use crate::os::{locks, names};
use crate::store::StoreError;
use crate::store::datadir::explained;
use crate::store::datadir::layout::DB_FILE;
use naps::Naps;
use preallocation::Preallocation;
use syncer::Syncer;

/// Size of sled's page cache in bytes. nacre never reads a page twice, so the cache only has to hold the pages that are
/// being written.
const CACHE_BYTES: u64 = 1 << 20;
/// The file is synced whenever this many bytes have been written to it. sled sometimes moves a page within the file,
/// and overwrites its old place after at least 1 MiB of further writes. By then, a sync has brought the moved page to
/// the disk. So a power cut can't destroy both copies.
const MAX_UNSYNCED_BYTES: usize = 512 << 10;
/// What has been flushed is synced within about this time.
const SYNC_PAUSE: Duration = Duration::from_millis(500);
/// sled splits a page with 17 keys and leaves 9 in it. It only writes that page anew after a tenth change.
const KEYS_AHEAD: u64 = 32;
/// Longest time that sled may take to open a database of format 1, or to read its next value.
const READ_PATIENCE: Duration = Duration::from_secs(120);
/// The names of sled's own threads begin with this text. If such a thread panics, nacre logs that as an error.
const BACKGROUND_THREADS: &str = "sled-io-";

/// An open sled database. After any error, the caller continues in a new one.
#[derive(Debug)]
pub(in crate::store) struct Engine {
    /// The open database. The field is `None` only while the `Engine` is being dropped.
    db: Option<(sled::Db, Syncer)>,
    file: File,
    path: PathBuf,
    /// The key of the next record. Keys only count, because a record itself says where it belongs.
    next_key: Cell<u64>,
    /// The size of the records since the last flush.
    buffered_bytes: Cell<usize>,
    /// Number of bytes that flushes have written since the last sync. For small records, most of them are sled's own.
    unsynced_bytes: Cell<usize>,
    has_failed_sync: Cell<bool>,
    preallocation: Preallocation,
    naps: Naps,
    #[cfg(test)]
    pub(in crate::store) faults: InjectedFaults,
}

/// Tests set these flags to make the next write or sync fail.
#[cfg(test)]
#[derive(Debug, Default)]
pub(in crate::store) struct InjectedFaults {
    pub(in crate::store) write: Cell<bool>,
    pub(in crate::store) sync: Cell<bool>,
}

impl Engine {
    /// Creates an empty database in the new folder `dir` and syncs the folder, so that the files still exist after a
    /// power cut.
    pub(in crate::store) fn create(dir: &Path) -> Result<Self, StoreError> {
        let above = dir.parent().unwrap_or(dir);
        let unable = |error| {
            StoreError::of_io(&error, format!("{} can't be created: {}", dir.display(), explained(&error, above)))
        };
        #[cfg(test)]
        if let Ok(why) = std::fs::read_to_string(dir.with_file_name("refuse-new")) {
            return Err(why.into());
        }
        // The data folder itself may have to stay open to other users.
        DirBuilder::new().with_mode(0o770).create(dir).map_err(unable)?;
        let db = open_for_writing(dir).map_err(unable)??;
        flatten(catch_panic(|| (0..KEYS_AHEAD).try_for_each(|key| db.insert(key.to_be_bytes(), &[]).map(drop))))?;
        let path = dir.join(DB_FILE);
        locks::share_with_readers(&*db.context, &path).map_err(unable)?;
        let file = files::open_to_sync(&path).map_err(unable)?;
        sync_file(&file).and_then(|()| sync_folder(dir)).map_err(unable)?;
        dir.parent().map_or(Ok(()), sync_folder).map_err(unable)?;
        // The system reports lost data once to each handle. With a handle of its own, the syncer hides none from `sync`.
        let second = files::open_to_sync(&path).map_err(unable)?;
        let syncer = Syncer::start(SYNC_PAUSE, move || {
            if let Err(error) = sync_file(&second) {
                tracing::error!(%error, "a sync in the background has failed");
            }
        });
        Ok(Self {
            db: Some((db, syncer.map_err(unable)?)),
            file,
            path,
            next_key: Cell::new(0),
            buffered_bytes: Cell::new(0),
            unsynced_bytes: Cell::new(0),
            has_failed_sync: Cell::new(false),
            preallocation: Preallocation::default(),
            naps: Naps::default(),
            #[cfg(test)]
            faults: InjectedFaults::default(),
        })
    }

    fn db(&self) -> Result<&sled::Db, StoreError> {
        self.db.as_ref().map(|(db, _)| db).ok_or_else(|| "the database is closed".into())
    }

    fn set_unsynced(&self, bytes: usize) {
        self.unsynced_bytes.set(bytes);
        self.db.iter().for_each(|(_, syncer)| syncer.set_needed(bytes > 0));
    }

    /// Adds `records` to sled's buffer one by one. sled could also add them as an atomic batch, but that needs an
    /// additional write, which wakes all of sled's threads. Atomicity isn't needed here, because nacre recognizes
    /// incomplete batches when it reads the file.
    pub(in crate::store) fn insert(&self, records: Vec<Vec<u8>>) -> Result<(), StoreError> {
        #[cfg(test)]
        if self.faults.write.get() {
            return Err("write failed as asked".into());
        }
        let db = self.db()?;
        for record in records {
            let key = self.next_key.replace(self.next_key.get() + 1);
            self.buffered_bytes.update(|bytes| bytes + record.len());
            flatten(catch_panic(|| {
                db.insert((key + KEYS_AHEAD).to_be_bytes(), &[])?;
                db.insert(key.to_be_bytes(), record).map(drop)
            }))?;
            if self.unsynced_bytes.get() + self.buffered_bytes.get() >= MAX_UNSYNCED_BYTES {
                self.flush()?;
                self.sync()?;
            }
        }
        Ok(())
    }

    /// Adds the pair that keeps the program of format 1 away. It is no part of the log.
    pub(super) fn insert_marker(&self) -> Result<(), StoreError> {
        let (key, value) = crate::store::format1::later_schema();
        let db = self.db()?;
        flatten(catch_panic(|| db.insert(key, value).map(drop)))
    }

    /// Hands all inserted records to the operating system. They then survive if this process is killed, but not a power
    /// cut.
    pub(in crate::store) fn flush(&self) -> Result<(), StoreError> {
        let db = self.db()?;
        // sled only reports what it hasn't written earlier by itself.
        let written = flatten(catch_panic(|| db.flush()))?.max(self.buffered_bytes.take());
        self.set_unsynced(self.unsynced_bytes.get() + written);
        catch_panic(|| self.naps.after_flush(Instant::now(), db.flush_async()))
    }

    /// Waits until everything that was flushed is on disk. After the first failure every further call fails as well,
    /// because the operating system reports lost data only once.
    pub(in crate::store) fn sync(&self) -> Result<(), StoreError> {
        if self.has_failed_sync.get() {
            return Err("an earlier sync has failed".into());
        }
        #[cfg(test)]
        if self.faults.sync.get() {
            self.has_failed_sync.set(true);
            return Err("sync failed as asked".into());
        }
        self.set_unsynced(0);
        sync_content(&self.file).map_err(|error| {
            self.has_failed_sync.set(true);
            StoreError::because("sync failed", &error)
        })
    }

    /// Appends zeros to the file when needed, so that later syncs are faster (see [`preallocation`]). Call this after
    /// each synced write, with the number of its `rows`.
    pub(in crate::store) fn prepare_for_more(&mut self, rows: u64) {
        if let Err(error) = self.preallocation.extend(&self.file, &self.path, rows) {
            tracing::debug!(%error, "the file of the store can't grow ahead of its records");
        }
    }

    /// Whether the database file still exists at its path. If somebody has removed the folder or mounted another disk
    /// over it, all further writes are lost although the system reports no error.
    pub(in crate::store) fn is_in_place(&self) -> bool {
        is_same_file(&self.file, &self.path)
    }
}

impl Drop for Engine {
    fn drop(&mut self) {
        let Some((db, syncer)) = self.db.take() else { return };
        let name = self.path.display().to_string();
        let close = move || {
            syncer.stop();
            if let Err(panic) = catch_panic(|| drop(db)) {
                tracing::warn!("closing {name} panicked: {panic}");
            }
        };
        // Close the database on a thread of its own, because sled may block for ever. It does no harm if closing fails,
        // because all data have been flushed already. If the thread can't be started, the database is closed right
        // here.
        let thread = thread::Builder::new().name("nacre-store-drop".to_owned()).spawn(close);
        let mut closing = CLOSING.lock();
        closing.retain(|(_, thread)| !thread.is_finished());
        closing.extend(thread.map(|thread| (self.path.clone(), thread)));
    }
}

/// The databases that may still be closing, each with the thread that does it.
static CLOSING: Mutex<Vec<(PathBuf, JoinHandle<()>)>> = Mutex::new(Vec::new());

/// Waits until the databases below `dir` that have been dropped are closed, but no longer than `patience`.
pub(crate) fn wait_until_closed(dir: &Path, patience: Duration) {
    let end = Instant::now() + patience;
    let is_open = |(path, thread): &(PathBuf, JoinHandle<()>)| path.starts_with(dir) && !thread.is_finished();
    while CLOSING.lock().iter().any(is_open) && Instant::now() < end {
        thread::sleep(Duration::from_millis(1));
    }
}

/// Lets sled allocate its unused histograms, which take 21 MiB of zeros. Call this before a log is read: untouched
/// memory is zero already, but what has been freed has to be cleared, and then stays resident.
pub(in crate::store) fn allocate_histograms() {
    // With sled's default features, the profile is empty and nothing is printed.
    drop(sled::Config::new().print_profile_on_drop(true));
}

/// Opens a temporary database in the empty folder `dir`.
///
/// When sled closes such a database, it removes the folder at the path that it was given. So it gets a path that leads
/// to `dir` through a subfolder, which only exists during this call. After opening, sled only uses its open file.
///
/// Where such a path still leads to `dir` afterwards, as on Windows, the settings of the database are never dropped,
/// because that is when sled removes the folder. This costs some hundred bytes for each generation.
fn open_for_writing(dir: &Path) -> std::io::Result<Result<sled::Db, StoreError>> {
    // A later database can have the same folder while this one is still being closed.
    static OPENED: AtomicU64 = AtomicU64::new(0);
    let passage = dir.join(format!("opening-{}", OPENED.fetch_add(1, Ordering::Relaxed)));
    DirBuilder::new().create(&passage)?;
    let config =
        sled::Config::new().path(passage.join("..")).temporary(true).cache_capacity(CACHE_BYTES).flush_every_ms(None);
    let db = flatten(catch_panic(|| config.open()));
    let removed = std::fs::remove_dir(&passage);
    if names::RESOLVES_DOTS_AS_TEXT || removed.is_err() {
        std::mem::forget(config);
    }
    removed.map(|()| db)
}

/// Passes all keys and values of the sled database in `dir` to `on_pair`, ordered by key, until it returns an error.
/// sled changes the files that it opens, so `dir` must be a copy. It may also hang on damaged files, so it runs on a
/// thread of its own, which is left behind when it delivers nothing for [`READ_PATIENCE`].
pub(in crate::store) fn read_pairs(
    dir: &Path,
    mut on_pair: impl FnMut(&[u8], &[u8]) -> Result<(), StoreError>,
) -> Result<(), StoreError> {
    let config = sled::Config::new().path(dir).cache_capacity(CACHE_BYTES).flush_every_ms(None);
    let (sender, pairs) = mpsc::sync_channel(64);
    let read = move || {
        flatten(catch_panic(move || {
            let db = config.open()?;
            for pair in db.iter() {
                if sender.send(pair?).is_err() {
                    break;
                }
            }
            Ok(())
        }))
    };
    let reading = thread::Builder::new().name("nacre-store-read".to_owned()).spawn(read);
    let reading = reading.map_err(|error| error.to_string())?;
    loop {
        match pairs.recv_timeout(READ_PATIENCE) {
            Ok((key, value)) => on_pair(&key, &value)?,
            Err(RecvTimeoutError::Timeout) => return Err(format!("the engine hangs for {READ_PATIENCE:?}").into()),
            Err(RecvTimeoutError::Disconnected) => return reading.join().map_err(|panic| message(panic.as_ref()))?,
        }
    }
}

fn flatten<T>(result: Result<sled::Result<T>, StoreError>) -> Result<T, StoreError> {
    match result {
        Ok(result) => result.map_err(|error| match &error {
            sled::Error::Io(cause) => StoreError::of_io(cause, error.to_string()),
            _ => error.to_string().into(),
        }),
        Err(panic) => Err(format!("the engine panicked: {panic}").into()),
    }
}

thread_local! {
    /// True while [`catch_panic`] runs on this thread. The panic hook then prints no message, because the panic will be
    /// handled as an error.
    static IS_CAUGHT: Cell<bool> = const { Cell::new(false) };
}

/// Runs `work` and turns a panic into an error with the panic's message.
fn catch_panic<T>(work: impl FnOnce() -> T) -> Result<T, StoreError> {
    install_panic_hook();
    let before = IS_CAUGHT.replace(true);
    let result = panic::catch_unwind(AssertUnwindSafe(work));
    IS_CAUGHT.set(before);
    result.map_err(|payload| message(payload.as_ref()).into())
}

fn message(payload: &(dyn Any + Send)) -> String {
    let text = payload.downcast_ref::<&str>().copied().or_else(|| payload.downcast_ref::<String>().map(String::as_str));
    text.unwrap_or("unknown panic").lines().next().unwrap_or_default().to_owned()
}

/// Installs a panic hook on the first call. The hook prints nothing for panics that [`catch_panic`] catches, and it
/// logs panics of sled's own threads as errors.
fn install_panic_hook() {
    static ONCE: Once = Once::new();
    ONCE.call_once(|| {
        let before = panic::take_hook();
        panic::set_hook(Box::new(move |info| {
            if IS_CAUGHT.try_with(Cell::get).unwrap_or(false) {
                return;
            }
            let thread = thread::current();
            let name = thread.name().unwrap_or_default();
            if name.starts_with(BACKGROUND_THREADS) {
                tracing::error!(thread = name, "a thread of the store's engine panicked: {}", message(info.payload()));
                return;
            }
            before(info);
        }));
    });
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_bytes_of_sled_itself_count_for_the_next_sync() {
        let dir = tempfile::tempdir().unwrap();
        let engine = Engine::create(&dir.path().join("store")).unwrap();
        engine.faults.sync.set(true);
        while engine.insert(vec![vec![1; 40]]).and_then(|()| engine.flush()).is_ok() {}
        let length = engine.file.metadata().unwrap().len() as usize;
        assert!(engine.has_failed_sync.get() && length < MAX_UNSYNCED_BYTES * 5 / 4, "{length} bytes");
    }

    #[test]
    fn a_full_disk_is_known_by_its_kind_and_not_by_its_words() {
        use std::io::{Error, ErrorKind};
        for (cause, is_full) in [
            (Error::from_raw_os_error(if cfg!(windows) { 112 } else { 28 }), true),
            (Error::new(ErrorKind::StorageFull, "磁盘空间不足。"), true),
            (Error::new(ErrorKind::QuotaExceeded, "Kontingent überschritten"), true),
            (Error::new(ErrorKind::PermissionDenied, "/srv/no space left/db"), false),
        ] {
            // sled reports the failure of one of its threads as a clone.
            let error = sled::Error::Io(cause);
            for error in [error.clone(), error] {
                let told = flatten::<()>(Ok(Err(error))).unwrap_err().with_advice();
                assert_eq!(told.contains("--scratch"), is_full, "{told}");
            }
        }
    }

    /// Windows refuses to read a locked file, and compactions, imports and backups read that of an open engine.
    #[test]
    fn an_open_engine_leaves_its_file_unlocked() {
        let dir = tempfile::tempdir().unwrap();
        let engine = Engine::create(&dir.path().join("store")).unwrap();
        File::open(&engine.path).unwrap().try_lock().unwrap();
    }

    #[test]
    fn a_closed_engine_leaves_its_records() {
        let dir = tempfile::tempdir().unwrap();
        let engine = Engine::create(&dir.path().join("store")).unwrap();
        engine.insert(vec![b"some value".to_vec()]).and_then(|()| engine.flush()).unwrap();
        let path = engine.path.clone();
        drop(engine);
        wait_until_closed(dir.path(), READ_PATIENCE);
        assert!(memchr::memmem::find(&std::fs::read(path).unwrap(), b"some value").is_some());
    }

    #[test]
    #[cfg(unix)]
    fn closing_a_database_removes_neither_its_files_nor_a_later_database_in_its_place() {
        let dir = tempfile::tempdir().unwrap();
        let at = dir.path().join("store");
        let open = || {
            std::fs::create_dir(&at).unwrap();
            open_for_writing(&at).unwrap().unwrap()
        };
        let first = open();
        std::fs::remove_dir_all(&at).unwrap();
        let second = open();
        second.insert("key", "some value").unwrap();
        second.flush().unwrap();
        drop((first, second));
        assert!(memchr::memmem::find(&std::fs::read(at.join(DB_FILE)).unwrap(), b"some value").is_some());
    }
}
