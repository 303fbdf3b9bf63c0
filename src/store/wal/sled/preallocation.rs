//! Lets the file of a log grow ahead of its records, by preallocating zeros that sled overwrites later.
//!
//! If a write makes a file longer, its sync has to store the new length and the new blocks too. That takes about twice
//! as long as the sync of a write into existing blocks, and on ext4 four times the bytes. Reserving blocks with
//! `fallocate` doesn't help, because the file system still has to note that they are written.
//!
//! The zeros are appended with `O_APPEND`, so they never replace anything, whatever sled's threads write meanwhile. The
//! reader skips them like all bytes that are no record. A system without that guarantee gets no preallocation.

use std::fs::File;
use std::io::{self, Write};
use std::path::Path;

use crate::os::files::APPENDS_ATOMICALLY;

/// The largest size of a preallocation in bytes.
const LONGEST_BYTES: u64 = 256 << 10;
/// A preallocation is at most as long as the file divided by this number, or as [`SMALL_BYTES`] if that is more.
const FILE_DIVISOR: u64 = 16;
const SMALL_BYTES: u64 = 32 << 10;
/// No preallocation is shorter than this, because writing it would cost more than it saves.
const SHORTEST_BYTES: u64 = 8 << 10;
/// Each stored row allows this many bytes of zeros, whatever its size. Without this limit, the zeros would double the
/// bytes that are written for large rows.
const BYTES_PER_ROW: u64 = 512;
/// The zeros are written page by page. After one large write, Linux would handle the whole preallocation in each sync.
const PAGE: [u8; 4_096] = [0; 4_096];

#[derive(Debug, Default)]
pub(super) struct Preallocation {
    /// The length that the file had with the latest preallocation.
    end: u64,
    /// The most bytes that the next preallocation may have: [`BYTES_PER_ROW`] for each row since the latest one.
    credit: u64,
}

impl Preallocation {
    /// Notes that `rows` further rows have been stored in `file`, whose path is `path`. Appends a new preallocation if
    /// sled has written past the end of the previous one.
    pub(super) fn extend(&mut self, file: &File, path: &Path, rows: u64) -> io::Result<()> {
        self.credit = self.credit.saturating_add(rows * BYTES_PER_ROW);
        if self.credit < SHORTEST_BYTES || !APPENDS_ATOMICALLY {
            return Ok(());
        }
        let length = file.metadata()?.len();
        let pages = self.credit.min((length / FILE_DIVISOR).clamp(SMALL_BYTES, LONGEST_BYTES)) / PAGE.len() as u64;
        let bytes = pages * PAGE.len() as u64;
        if length <= self.end {
            return Ok(());
        }
        self.end = length + bytes;
        self.credit = 0;
        let mut appending = File::options().append(true).open(path)?;
        (0..pages).try_for_each(|_| appending.write_all(&PAGE))
    }
}

#[cfg(test)]
#[cfg(unix)]
mod tests {
    use std::os::unix::fs::FileExt;

    use super::*;

    /// Writes 4 MiB in rows of `row_bytes`. Returns how many of the rows made the file longer, and the bytes of all
    /// preallocations.
    fn write_rows(row_bytes: u64) -> (u64, u64) {
        let file = tempfile::NamedTempFile::new().unwrap();
        let length = || file.as_file().metadata().unwrap().len();
        let mut preallocation = Preallocation::default();
        let mut growing = 0;
        let mut zeros = 0;
        let rows = (4 << 20) / row_bytes;
        for end in (1..=rows).map(|count| count * row_bytes) {
            growing += u64::from(end > length());
            file.as_file().write_all_at(&vec![7; row_bytes as usize], end - row_bytes).unwrap();
            let before = length();
            preallocation.extend(file.as_file(), file.path(), 1).unwrap();
            zeros += length() - before;
            assert!(
                length() - end <= (end / FILE_DIVISOR).clamp(SMALL_BYTES, LONGEST_BYTES),
                "{} bytes for {end}",
                length()
            );
        }
        let content = std::fs::read(file.path()).unwrap();
        assert_eq!(content.iter().take_while(|byte| **byte == 7).count() as u64, rows * row_bytes);
        (growing, zeros)
    }

    #[test]
    fn small_rows_seldom_make_a_file_longer() {
        let before_first_preallocation = SHORTEST_BYTES / BYTES_PER_ROW;
        let (growing, _) = write_rows(256);
        assert!(growing < before_first_preallocation + 60, "{growing} rows");
    }

    #[test]
    fn large_rows_get_few_zeros() {
        let (_, zeros) = write_rows(16 << 10);
        assert!(zeros <= (4 << 20) / 32, "{zeros} bytes");
    }
}
