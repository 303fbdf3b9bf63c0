//! Reads the batches of a log directly from sled's files, without opening sled.
//!
//! sled writes a log well but can't read a damaged one. In a test with 160 files that had one small damage each, sled
//! panicked 130 times and silently lost rows the other 30 times (`spec/reliability.md` 0.4). It also overwrites
//! everything that it doesn't understand.
//!
//! So nacre reads the files itself. A batch is stored as one or more *records*, its parts. Each starts with a magic number,
//! names its batch and has a checksum. The reader searches a file for magic numbers, and reads the records in the order of
//! their batches. sled moves its pages around, so the file may contain a record several times; any intact copy is used.
//!
//! The start of a node, `nacre store verify` and the backup of a running node all use this reader. It tolerates that
//! another process writes to the file at the same time.

use std::fmt;
use std::fs::File;
use std::io::{self, ErrorKind};
use std::path::PathBuf;

use memchr::memmem;

use super::record::{self, HEAD_BYTES, Header, MAGIC, MAX_BYTES};
use crate::model::format::{self, Level};
use crate::os::files::{AtOffset, is_bad_block};
use crate::store::StoreError;
use crate::store::datadir::Source;

/// The search for records reads this many bytes at once.
const CHUNK_BYTES: usize = 1 << 20;
/// This many bytes are loaded to read a record, because they usually contain the next records too.
const WINDOW_BYTES: usize = 256 << 10;

/// A range of batches that were stored but can't be read any more.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(in crate::store) struct LostBatches {
    /// Number of the first lost batch; `last` is the number of the last one.
    pub(in crate::store) first: u64,
    pub(in crate::store) last: u64,
    pub(in crate::store) what: String,
}

impl fmt::Display for LostBatches {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { first, last, what } = self;
        if first == last { write!(f, "batch {first}: {what}") } else { write!(f, "batches {first} to {last}: {what}") }
    }
}

/// A callback that receives the number and the bytes of each batch. It returns an error when it can't decode them.
pub(super) type OnBatch<'a> = dyn FnMut(u64, &[u8]) -> Result<(), StoreError> + 'a;

/// The result of reading all batches: where the log ends and which batches are lost.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(in crate::store) struct ReadResult {
    /// Number of the last batch in the log; 0 when the log is empty.
    pub(in crate::store) last: u64,
    pub(in crate::store) lost: Vec<LostBatches>,
}

/// A position in a file at which a record seems to begin. Its checksum is only verified when it is read.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct RecordPosition {
    batch: u64,
    part: u16,
    file: u16,
    at: u64,
}

/// All records found in the files of a log, sorted by batch.
#[derive(Debug)]
pub(in crate::store) struct Reader {
    files: Vec<File>,
    positions: Vec<RecordPosition>,
    window: Window,
    /// The highest format level of the records.
    pub(in crate::store) level: Level,
}

/// The reason why a log can't be read at all.
#[derive(Debug)]
pub(in crate::store) enum ReadError {
    /// Another version of nacre wrote the files. This is the version number of their format.
    Version(u8),
    /// The operating system reported an error for this file.
    Io(PathBuf, io::Error),
}

impl Reader {
    /// Searches `sources` for records. They must be in the order of the log, and a missing file counts as empty.
    ///
    /// After a failed write, the log continues in a new file, where the next batch gets the number of the failed one.
    /// So batches in the old file count only if their numbers are lower than `cut`, the first batch number of the new
    /// file. The caller passes this number, because the new file may not exist yet.
    pub(in crate::store) fn scan(sources: &[Source], cut: u64) -> Result<Self, ReadError> {
        let mut files = Vec::new();
        let mut positions = Vec::new();
        let mut level = format::BASE;
        for (at, source) in sources.iter().enumerate() {
            let next = sources.get(at + 1).map_or(u64::MAX, |next| next.first);
            let end = if source.first < cut { next.min(cut) } else { next };
            let unreadable = |error| ReadError::Io(source.path.clone(), error);
            let file = match File::open(&source.path) {
                Ok(file) => file,
                Err(error) if error.kind() == ErrorKind::NotFound => continue,
                Err(error) => return Err(unreadable(error)),
            };
            let number = u16::try_from(files.len()).unwrap_or(u16::MAX);
            let mut other_version = None;
            search(&file, |position, head| {
                if !format::is_readable(head.version) {
                    other_version = other_version.or_else(|| is_intact(&file, position, head).then_some(head.version));
                } else if (source.first..end).contains(&head.batch) {
                    if head.version > level && is_intact(&file, position, head) {
                        level = head.version;
                    }
                    positions.push(RecordPosition { batch: head.batch, part: head.part, file: number, at: position });
                }
            })
            .map_err(unreadable)?;
            if let Some(version) = other_version {
                return Err(ReadError::Version(version));
            }
            files.push(file);
        }
        positions.sort_unstable();
        Ok(Self { files, positions, window: Window::default(), level })
    }

    /// Returns the highest number of a batch with an intact record, or 0 if there is none.
    pub(in crate::store) fn last(&mut self) -> u64 {
        let Self { files, positions, window, .. } = self;
        let is_intact = |position: &&RecordPosition| {
            let record =
                files.get(usize::from(position.file)).and_then(|file| record::decode(window.at(file, **position)));
            record.is_some_and(|(head, _)| head.batch == position.batch)
        };
        positions.iter().rev().find(is_intact).map_or(0, |position| position.batch)
    }

    /// Passes all complete batches to `on_batch` in order.
    ///
    /// If a batch from number `begin` to number `end` is missing or unreadable, it is reported as lost. Batches after
    /// `end` weren't certain to survive a crash. So if one of them is missing, that is no damage, and the log ends
    /// there.
    pub(in crate::store) fn read(&mut self, begin: u64, end: u64, on_batch: &mut OnBatch<'_>) -> ReadResult {
        let Self { files, positions, window, .. } = self;
        let mut result = ReadResult { last: begin.saturating_sub(1), lost: Vec::new() };
        let mut bytes = Vec::new();
        for copies in positions.chunk_by(|one, next| one.batch == next.batch) {
            let Some(batch) = copies.first().map(|position| position.batch) else { continue };
            let next = result.last + 1;
            if batch > next {
                if next > end {
                    break;
                }
                result.missing(next, (batch - 1).min(end));
                if batch > end + 1 {
                    break;
                }
            }
            let whole = assemble_batch(files, copies, window, &mut bytes);
            // A crash can leave a batch incomplete, but not whole and wrong.
            let may_be_torn = whole.is_err() && batch > end;
            match whole.and_then(|()| on_batch(batch, &bytes).map_err(|error| error.to_string())) {
                // Earlier batches are only read to recover from damage, so an unreadable one is no further loss.
                Err(_) if batch < begin => continue,
                Err(_) if may_be_torn => break,
                Err(what) => result.lost.push(LostBatches { first: batch, last: batch, what }),
                Ok(()) => {}
            }
            result.last = result.last.max(batch);
        }
        if result.last < end {
            result.missing(result.last + 1, end);
        }
        result
    }
}

impl ReadResult {
    fn missing(&mut self, first: u64, last: u64) {
        self.lost.push(LostBatches { first, last, what: "missing".to_owned() });
        self.last = last;
    }
}

/// Reads a batch into `bytes`, from the first intact one among the `copies` of each of its parts.
fn assemble_batch(
    files: &[File],
    copies: &[RecordPosition],
    window: &mut Window,
    bytes: &mut Vec<u8>,
) -> Result<(), String> {
    bytes.clear();
    let mut rest = copies;
    let mut part = 0;
    loop {
        let (here, after) = rest.split_at(rest.partition_point(|position| position.part <= part));
        let intact = here.iter().find_map(|position| {
            let record = window.at(files.get(usize::from(position.file))?, *position);
            let (head, content) = record::decode(record)?;
            let is_it = (head.batch, head.part) == (position.batch, position.part);
            is_it.then(|| {
                bytes.extend_from_slice(content);
                head.parts
            })
        });
        part += 1;
        match intact {
            None => return Err(format!("part {part} is missing or its checksum does not match")),
            Some(parts) if parts == part => return Ok(()),
            Some(_) => rest = after,
        }
    }
}

/// Calls `on_header` with the position and the header of everything in `file` that looks like a record.
fn search(file: &File, mut on_header: impl FnMut(u64, Header)) -> io::Result<()> {
    let finder = memmem::Finder::new(&MAGIC);
    // Consecutive chunks overlap by almost the length of one header. So even a header at the end of a chunk is
    // completely in one of them.
    let mut chunk = vec![0; CHUNK_BYTES + HEAD_BYTES - 1];
    for start in (0..).step_by(CHUNK_BYTES) {
        let length = read_at(file, &mut chunk, start)?;
        let found = chunk.get(..length).unwrap_or_default();
        for at in finder.find_iter(found).take_while(|at| *at < CHUNK_BYTES) {
            if let Some(header) = found.get(at..).and_then(Header::read) {
                on_header(start + at as u64, header);
            }
        }
        if length < chunk.len() {
            break;
        }
    }
    Ok(())
}

fn is_intact(file: &File, at: u64, head: Header) -> bool {
    let mut bytes = vec![0; head.record_bytes()];
    read_at(file, &mut bytes, at).is_ok() && record::decode(&bytes).is_some()
}

/// Reads until `buffer` is full or the file ends, and returns the number of bytes read. Blocks that the disk can't read
/// are filled with zeros, so that only the records in these blocks are lost.
fn read_at(file: &File, buffer: &mut [u8], at: u64) -> io::Result<usize> {
    const BLOCK_BYTES: usize = 4_096;
    let mut filled = 0;
    while let Some(rest) = buffer.get_mut(filled..).filter(|rest| !rest.is_empty()) {
        match file.read_some_at(rest, at + filled as u64) {
            Ok(0) => break,
            Ok(bytes) => filled += bytes,
            Err(error) if error.kind() == ErrorKind::Interrupted => {}
            // The other blocks may still be readable.
            Err(error) if is_bad_block(&error) => {
                let length = BLOCK_BYTES.min(rest.len());
                rest.iter_mut().take(length).for_each(|byte| *byte = 0);
                filled += length;
            }
            Err(error) => return Err(error),
        }
    }
    Ok(filled)
}

/// A part of a file that is kept in memory, because the next records to read are usually in it too.
#[derive(Debug, Default)]
struct Window {
    file: u16,
    start: u64,
    bytes: Vec<u8>,
}

impl Window {
    /// Returns the bytes from `position` on. They contain the whole record that begins there, unless the file ends
    /// earlier.
    fn at(&mut self, file: &File, position: RecordPosition) -> &[u8] {
        let covers = |window: &Self| {
            let end = window.start + window.bytes.len() as u64;
            window.file == position.file && window.start <= position.at && position.at + MAX_BYTES as u64 <= end
        };
        if !covers(self) {
            self.file = position.file;
            self.start = position.at;
            self.bytes.resize(WINDOW_BYTES, 0);
            // If reading fails, `self.bytes` becomes empty. The caller then treats the record as damaged.
            let length = read_at(file, &mut self.bytes, position.at).unwrap_or_default();
            self.bytes.truncate(length);
        }
        self.bytes.get((position.at - self.start) as usize..).unwrap_or_default()
    }
}
