//! Reads HTTP/1.x answers from a connection.

use tokio::io::{AsyncBufRead, AsyncBufReadExt as _, AsyncReadExt as _};

use super::Fault;
pub(super) use crate::client::endpoint::MAX_BODY_BYTES;

/// Maximum size of an answer's head in bytes.
const MAX_HEAD_BYTES: u64 = 64 << 10;
/// Maximum number of headers in an answer.
const MAX_HEADERS: usize = 64;

/// How the client recognizes the end of an answer's body.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Framing {
    /// The body has this number of bytes.
    Length(u64),
    /// The body comes in chunks. Each chunk begins with its size, and the last chunk is empty.
    Chunked,
    /// The body ends when the server closes the connection.
    UntilClose,
}

/// The parts of an answer's head that the client needs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Head {
    /// The HTTP status code.
    pub(super) status: u16,
    /// Whether the server keeps the connection open for another request.
    pub(super) keep_alive: bool,
    framing: Framing,
}

/// Reads one answer. The buffers `head` and `body` must be empty. They receive the raw head and the decoded body.
pub(super) async fn read_answer(
    reader: &mut (impl AsyncBufRead + Unpin),
    head: &mut Vec<u8>,
    body: &mut Vec<u8>,
) -> Result<Head, Fault> {
    read_header_lines(reader, head).await?;
    let parsed = parse_head(head)?;
    match parsed.framing {
        Framing::Length(length) => read_bytes(reader, length, body).await?,
        Framing::Chunked => read_chunks(reader, body).await?,
        Framing::UntilClose => {
            let read = reader.take(MAX_BODY_BYTES + 1).read_to_end(body).await.map_err(|_| Fault::Closed)?;
            if read as u64 > MAX_BODY_BYTES {
                return Err(Fault::TooLarge);
            }
        }
    }
    Ok(parsed)
}

/// Reads header lines into `lines`, up to and including the blank line that ends them.
async fn read_header_lines(reader: &mut (impl AsyncBufRead + Unpin), lines: &mut Vec<u8>) -> Result<(), Fault> {
    let mut limited = reader.take(MAX_HEAD_BYTES);
    loop {
        let start = lines.len();
        limited.read_until(b'\n', lines).await.map_err(|_| Fault::Closed)?;
        match lines.get(start..).unwrap_or_default() {
            b"\r\n" | b"\n" => return Ok(()),
            line if line.ends_with(b"\n") => {}
            _ if limited.limit() == 0 => return Err(Fault::TooLarge),
            _ => return Err(Fault::Closed),
        }
    }
}

/// Appends the next `length` bytes to `body`.
async fn read_bytes(reader: &mut (impl AsyncBufRead + Unpin), length: u64, body: &mut Vec<u8>) -> Result<(), Fault> {
    if length > MAX_BODY_BYTES - body.len() as u64 {
        return Err(Fault::TooLarge);
    }
    let read = reader.take(length).read_to_end(body).await.map_err(|_| Fault::Closed)?;
    if read as u64 == length { Ok(()) } else { Err(Fault::Closed) }
}

/// Reads a chunked body and the optional headers that may follow it.
async fn read_chunks(reader: &mut (impl AsyncBufRead + Unpin), body: &mut Vec<u8>) -> Result<(), Fault> {
    let mut line = Vec::new();
    loop {
        line.clear();
        reader.take(MAX_HEAD_BYTES).read_until(b'\n', &mut line).await.map_err(|_| Fault::Closed)?;
        let size = match httparse::parse_chunk_size(&line) {
            Ok(httparse::Status::Complete((_, size))) => size,
            Ok(httparse::Status::Partial) => return Err(Fault::Closed),
            Err(_) => return Err(Fault::Malformed("a chunk has no valid size")),
        };
        if size == 0 {
            return read_header_lines(reader, &mut line).await;
        }
        read_bytes(reader, size, body).await?;
        let mut end = [0; 2];
        reader.read_exact(&mut end).await.map_err(|_| Fault::Closed)?;
        if end != *b"\r\n" {
            return Err(Fault::Malformed("a chunk is longer than its size"));
        }
    }
}

fn parse_head(bytes: &[u8]) -> Result<Head, Fault> {
    let mut headers = [httparse::EMPTY_HEADER; MAX_HEADERS];
    let mut answer = httparse::Response::new(&mut headers);
    if !answer.parse(bytes).is_ok_and(|parsed| parsed.is_complete()) {
        return Err(Fault::Malformed("this is not an HTTP answer"));
    }
    let header = |name: &str| {
        let found = answer.headers.iter().find(|header| header.name.eq_ignore_ascii_case(name));
        found.map(|header| String::from_utf8_lossy(header.value).trim().to_ascii_lowercase())
    };
    let connection = header("connection").unwrap_or_default();
    // HTTP/1.1 keeps connections open unless the server says otherwise. HTTP/1.0 closes them by default.
    let is_1_1 = answer.version == Some(1);
    let keep_alive = if is_1_1 { !connection.contains("close") } else { connection.contains("keep-alive") };
    let status = answer.code.unwrap_or_default();
    let framing = if matches!(status, 204 | 304) {
        Framing::Length(0)
    } else if let Some(coding) = header("transfer-encoding") {
        if coding != "chunked" {
            return Err(Fault::Malformed("the transfer encoding is unknown"));
        }
        Framing::Chunked
    } else if let Some(length) = header("content-length") {
        Framing::Length(length.parse().map_err(|_| Fault::Malformed("the length is not a number"))?)
    } else {
        Framing::UntilClose
    };
    Ok(Head { status, keep_alive: keep_alive && framing != Framing::UntilClose, framing })
}
