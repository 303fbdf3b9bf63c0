//! Reads an export as it was written, after an editor, a mail program or Windows has saved it again.
//!
//! They change the encoding, the line breaks, and the spaces and empty lines around the rows. None of this is data, so it
//! is undone before the import computes the checksum. Every other change still makes the checksum wrong.
//!
//! A file of gzip is unpacked on the way. Other kinds of compression are named, so that nobody takes them for damage.

use std::io::{self, BufRead, BufReader, Cursor, Read};

use flate2::read::MultiGzDecoder;

use super::incoming::MAX_LINE_BYTES;
use crate::model::encoding;

/// Returns a reader of the lines of an export in UTF-8, each with a single `\n` at its end.
pub(super) fn lines<'r>(mut saved: impl Read + 'r) -> io::Result<impl BufRead + 'r> {
    let mut start = Vec::new();
    saved.by_ref().take(encoding::COMPRESSION_BYTES).read_to_end(&mut start)?;
    let plain: Box<dyn Read + 'r> = match encoding::compression(&start) {
        None => Box::new(Cursor::new(start).chain(saved)),
        Some(encoding::GZIP) => Box::new(MultiGzDecoder::new(Cursor::new(start).chain(saved))),
        Some(program) => return Err(encoding::compressed(program)),
    };
    Ok(Lines { text: BufReader::new(encoding::reader(plain)), line: Cursor::default() })
}

struct Lines<R> {
    text: R,
    /// The current line. The next one is only read when this one is used up, so that an error belongs to its line.
    line: Cursor<Vec<u8>>,
}

impl<R: BufRead> Lines<R> {
    /// Returns the next line that isn't blank, or nothing at the end of the text.
    fn next_line(&mut self) -> io::Result<Vec<u8>> {
        loop {
            let mut line = Vec::new();
            self.text.by_ref().take(MAX_LINE_BYTES).read_until(b'\n', &mut line)?;
            let row = line.trim_ascii();
            // A line that is too long or was cut off stays as it is, and the import names that fault.
            if !line.ends_with(b"\n") && (line.is_empty() || !(row.is_empty() || row.ends_with(b"}"))) {
                return Ok(line);
            }
            if !row.is_empty() {
                encoding::text(row)?;
                return Ok([row, b"\n"].concat());
            }
        }
    }
}

impl<R: BufRead> BufRead for Lines<R> {
    fn fill_buf(&mut self) -> io::Result<&[u8]> {
        if self.line.fill_buf()?.is_empty() {
            self.line = Cursor::new(self.next_line()?);
        }
        self.line.fill_buf()
    }

    fn consume(&mut self, amount: usize) {
        self.line.consume(amount);
    }
}

impl<R: BufRead> Read for Lines<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.fill_buf()?;
        self.line.read(buffer)
    }
}
