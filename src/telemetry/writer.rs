//! Writes log lines to the log files, on a thread of its own.
//!
//! A thread that logs never waits for the disk. It formats its line and puts it into a queue of limited size. When the
//! queue is full, the line is dropped and counted. A single writer thread takes the lines out of the queue, collects
//! them for each log, and appends them to the files.
//!
//! ```text
//! tracing event ── FileLines ──┐
//!                              ├── queue ── LogWriter ── RollingLog (one per log)
//! access::log ─────────────────┘
//! ```
//!
//! The queue transports plain bytes. The first byte of each message is the index of the log that the line belongs to.

use std::borrow::Cow;
use std::io::{self, Write};
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc::{self, Receiver, RecvTimeoutError, Sender};
use std::time::{Duration, Instant};

use jiff::civil::Date;
use tracing::Metadata;
use tracing_appender::non_blocking::{NonBlocking, NonBlockingBuilder, WorkerGuard};
use tracing_subscriber::fmt::MakeWriter;

use super::category::{self, LOGS};
use super::rolling::RollingLog;
use crate::error::with_remedy;
use crate::settings::LogFileSettings;

/// Maximum number of log lines that wait to be written. Further lines are dropped.
const QUEUED_LINES: usize = 16_384;
/// Maximum time that a stopping process waits until its last log lines are written.
const MAX_STOP: Duration = Duration::from_secs(5);
/// Identifies the access log. All log lines go through one queue to the thread that writes the log files. The first
/// byte of each line says which log it belongs to: this value, or an index in [`LOGS`].
pub(super) const ACCESS: u8 = LOGS.len() as u8;
/// Maximum length of a log line in bytes. A longer line of text is cut off, and a longer JSON object is replaced by a
/// short one. The access log has its own limits.
const MAX_LINE_BYTES: usize = 4 << 10;
/// Maximum size in bytes of the log lines that are collected in memory and then appended to a file together.
const MAX_BATCH_BYTES: u64 = 1 << 20;
/// Pause after lines were written to the files. New lines gather in this time. Without the pause, a busy node would
/// write every line separately.
const GATHER: Duration = Duration::from_millis(20);
/// After a failed write, all lines are dropped for this time. Then the files are tried again.
const RETRY_AFTER: Duration = Duration::from_secs(5);

/// Creates a queue and starts a thread that passes its lines to `writer`. Dropping the guard writes the remaining lines
/// and ends the thread.
pub(super) fn queue(thread_name: &str, writer: impl Write + Send + 'static) -> (NonBlocking, WorkerGuard) {
    NonBlockingBuilder::default().buffered_lines_limit(QUEUED_LINES).thread_name(thread_name).finish(writer)
}

/// The thread that writes the log files.
pub(super) struct FileThread {
    guard: WorkerGuard,
    /// This channel is disconnected as soon as the thread has written its last line.
    finished: Receiver<()>,
}

impl FileThread {
    /// Starts the thread that writes the log files. Returns the thread, the queue to which log lines are sent, and a
    /// function that returns how many lines could not be written so far.
    pub(super) fn start(settings: &LogFileSettings) -> (Self, NonBlocking, impl Fn() -> u64 + Send + 'static) {
        let (finish, finished) = mpsc::channel();
        let writer = LogWriter::new(settings, finish);
        let unwritten = writer.disk.lost.clone();
        let (queue, guard) = queue("logs", writer);
        let dropped = queue.error_counter();
        let lost = move || dropped.dropped_lines() as u64 + unwritten.load(Ordering::Relaxed);
        (Self { guard, finished }, queue, lost)
    }

    /// Writes all log lines that are still waiting, and ends the thread that writes the log files.
    pub(super) fn stop(self) {
        drop(self.guard);
        if self.finished.recv_timeout(MAX_STOP) == Err(RecvTimeoutError::Timeout) {
            tracing::warn!("the disk is too slow to take the last log lines; some may be missing");
        }
    }
}

/// Sends the log lines of `tracing` to the thread that writes the log files. A number in front of each line says which
/// log file the line belongs to. It depends on the module that has logged the line.
pub(super) struct FileLines<W>(pub(super) W);

/// Sends log lines to the thread that writes the log files. The number `log` is put in front of each line, and says
/// which log file the line belongs to.
pub(super) struct MarkedLines<W> {
    log: u8,
    queue: W,
}

impl<'a, W: Write + Clone + 'a> MakeWriter<'a> for FileLines<W> {
    type Writer = MarkedLines<W>;

    fn make_writer(&'a self) -> Self::Writer {
        MarkedLines { log: 0, queue: self.0.clone() }
    }

    fn make_writer_for(&'a self, metadata: &Metadata<'_>) -> Self::Writer {
        MarkedLines { log: category::log_of(metadata.target()) as u8, queue: self.0.clone() }
    }
}

impl<W: Write> Write for MarkedLines<W> {
    /// Sends `line` to the queue. `tracing_subscriber` always passes a complete line.
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        self.queue.write_all(&[&[self.log], &*shortened(line)].concat())?;
        Ok(line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Returns the line itself, or a shorter one if it is too long.
fn shortened(line: &[u8]) -> Cow<'_, [u8]> {
    if line.len() <= MAX_LINE_BYTES {
        return line.into();
    }
    if line.starts_with(b"{") {
        // Half a JSON object can't be parsed, so replace the whole object.
        return format!("{{\"message\":\"a line of {} bytes was left out\"}}\n", line.len()).into_bytes().into();
    }
    let text = String::from_utf8_lossy(line);
    let (kept, _) = text.split_at(text.floor_char_boundary(MAX_LINE_BYTES));
    format!("{kept}...\n\n").into_bytes().into()
}

/// Appends the lines from the queue to the log files. It runs on the thread that writes the log files.
struct LogWriter {
    logs: Vec<WaitingLines>,
    disk: Disk,
    /// The day on which old log files were last deleted; `None` before the first time.
    cleaned: Option<Date>,
    /// Nothing is sent through this channel. It is closed when the `LogWriter` is dropped, after all lines have been
    /// written. [`FileThread::stop`] waits until then.
    _finish: Sender<()>,
}

/// The lines that wait to be appended to one log.
struct WaitingLines {
    log: RollingLog,
    bytes: Vec<u8>,
    count: u64,
}

/// Remembers whether the log files can be written. While they can't, the node continues without them.
#[derive(Default)]
struct Disk {
    dir: PathBuf,
    /// When writing to the log files last failed. The value is `None` again after a successful write.
    failed: Option<Instant>,
    /// Number of lines that were lost because they could not be written.
    lost: Arc<AtomicU64>,
}

impl LogWriter {
    /// Creates the writer. The log files are not created yet, because each file is created with its first line.
    fn new(settings: &LogFileSettings, finish: Sender<()>) -> Self {
        let logs = LOGS.iter().map(|(name, _)| RollingLog::new(&settings.dir, name, settings.limits));
        let access = settings.access.map(|limits| RollingLog::with_day(&settings.dir, "access_log", limits));
        let logs = logs.chain(access).map(|log| WaitingLines { log, bytes: Vec::new(), count: 0 });
        let disk = Disk { dir: settings.dir.clone(), ..Disk::default() };
        Self { logs: logs.collect(), disk, cleaned: None, _finish: finish }
    }
}

impl Write for LogWriter {
    /// Receives a line from the queue. The first byte of `message` is the number of a log, and the rest is the line for
    /// this log. The line is written to the disk later, together with others.
    fn write(&mut self, message: &[u8]) -> io::Result<usize> {
        if let Some((log, line)) = message.split_first()
            && let Some(waiting) = self.logs.get_mut(usize::from(*log))
        {
            let max_bytes = waiting.log.max_file_bytes().min(MAX_BATCH_BYTES);
            if (waiting.bytes.len() + line.len()) as u64 > max_bytes {
                waiting.append(&mut self.disk);
            }
            waiting.bytes.extend_from_slice(line);
            waiting.count += 1;
        }
        Ok(message.len())
    }

    /// Appends the collected lines to their log files. `tracing_appender` calls this function when no more lines are in
    /// the queue.
    fn flush(&mut self) -> io::Result<()> {
        let today = jiff::ZonedDateTime::now().date();
        if self.cleaned.replace(today) != Some(today) {
            let logs = &self.logs;
            self.disk.attempt(|| logs.iter().try_for_each(|waiting| waiting.log.delete_old_files(today)));
        }
        self.logs.iter_mut().for_each(|waiting| waiting.append(&mut self.disk));
        std::thread::sleep(GATHER);
        Ok(())
    }
}

impl WaitingLines {
    fn append(&mut self, disk: &mut Disk) {
        if self.bytes.is_empty() {
            return;
        }
        let today = jiff::ZonedDateTime::now().date();
        if !disk.attempt(|| self.log.append(&self.bytes, today)) {
            disk.lost.fetch_add(self.count, Ordering::Relaxed);
        }
        self.bytes.clear();
        self.count = 0;
    }
}

impl Disk {
    /// Runs `write`, which changes log files, and returns whether it succeeded. Does nothing if a write failed a few
    /// seconds ago. When several writes in a row fail, only the first failure is logged.
    fn attempt(&mut self, write: impl FnOnce() -> io::Result<()>) -> bool {
        if self.failed.is_some_and(|failed| failed.elapsed() < RETRY_AFTER) {
            return false;
        }
        let result = write();
        let before = std::mem::replace(&mut self.failed, result.is_err().then(Instant::now));
        match &result {
            Err(error) if before.is_none() => {
                // A folder with another name, such as /var/log, may hold the files of other programs.
                let is_own = ["logs", "nacre", "nacos"].iter().any(|name| self.dir.ends_with(name));
                let error = if is_own { with_remedy(error, &self.dir) } else { error.to_string() };
                tracing::error!(%error, "the log files can't be written; the node continues without them");
            }
            Ok(()) if before.is_some() => tracing::info!("the log files can be written again"),
            _ => {}
        }
        result.is_ok()
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;
    use crate::settings::LogLimits;

    const LIMITS: LogLimits = LogLimits { file_bytes: 1 << 20, days: None, total_bytes: 1 << 30 };

    #[test]
    fn long_lines_are_cut_between_characters() {
        assert_eq!(shortened(&[b'a'; MAX_LINE_BYTES]).len(), MAX_LINE_BYTES);
        let mut line = "é".repeat(MAX_LINE_BYTES).into_bytes();
        line.extend_from_slice(b"\n\n");
        let text = String::from_utf8(shortened(&line).into_owned()).unwrap();
        assert!(text.ends_with("é...\n\n") && text.len() <= MAX_LINE_BYTES + 5, "{}", text.len());
        line.splice(0..0, *b"{");
        let object: serde_json::Value = serde_json::from_slice(&shortened(&line)).unwrap();
        assert!(object["message"].as_str().unwrap().contains("left out"));
    }

    #[test]
    fn each_line_is_appended_to_the_file_of_its_log() {
        let home = tempfile::tempdir().unwrap();
        let settings = LogFileSettings { dir: home.path().join("logs"), limits: LIMITS, access: Some(LIMITS) };
        let mut writer = LogWriter::new(&settings, mpsc::channel().0);
        for message in [&[0, b'a', b'\n'], &[ACCESS, b'b', b'\n'], &[0, b'c', b'\n'], &[ACCESS + 1, b'd', b'\n']] {
            writer.write_all(message).unwrap();
        }
        assert!(!settings.dir.exists(), "nothing is written before the queue is empty");
        writer.flush().unwrap();
        let read = |name: &str| fs::read_to_string(settings.dir.join(name)).unwrap();
        assert_eq!(read("nacos.log"), "a\nc\n");
        assert_eq!(read(&format!("access_log.{}.log", jiff::ZonedDateTime::now().date())), "b\n");
        assert_eq!(fs::read_dir(&settings.dir).unwrap().count(), 2);
    }

    #[test]
    fn lines_that_cannot_be_written_are_counted() {
        let home = tempfile::tempdir().unwrap();
        let dir = home.path().join("file");
        fs::write(&dir, "").unwrap();
        let settings = LogFileSettings { dir: dir.clone(), limits: LIMITS, access: None };
        let mut writer = LogWriter::new(&settings, mpsc::channel().0);
        let lost = writer.disk.lost.clone();
        for line in [b"\0a\n\n", b"\0b\n\n", b"\0c\n\n"] {
            writer.write_all(line).unwrap();
        }
        writer.flush().unwrap();
        assert_eq!(lost.load(Ordering::Relaxed), 3);
        fs::remove_file(&dir).unwrap();
        writer.disk.failed = Instant::now().checked_sub(RETRY_AFTER);
        writer.write_all(b"\0d\n\n").unwrap();
        writer.flush().unwrap();
        assert_eq!((lost.load(Ordering::Relaxed), writer.disk.failed), (3, None));
        assert_eq!(fs::read_to_string(dir.join("nacos.log")).unwrap(), "d\n\n");
    }
}
