//! Spells the names of the headers in answers as Nacos does, because the Java clients up to 1.4.1 compare them exactly.
//!
//! hyper writes names in lower case. Its own title case makes a read a sixth dearer, and knows no `Content-MD5`. So
//! [`Spelled`] changes the case of the names in the head on its way out. It never changes a length.
//!
//! hyper must be set to vectored writes. It then offers the unsent heads as the first slice, and only takes the next
//! answer when the previous body is sent.

use std::io::{self, IoSlice};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use memchr::memchr;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use crate::net::conn::Conn;

/// A head and the pieces of its body take at most this many slices. Further ones would go with the next write.
const SLICES: usize = 4;

/// A stream that spells the head of each answer.
pub(super) struct Spelled<S> {
    stream: S,
    conn: Arc<Conn>,
    /// The unsent bytes of the heads, in their right spelling.
    heads: Vec<u8>,
}

impl<S> Spelled<S> {
    pub(super) fn new(stream: S, conn: Arc<Conn>) -> Self {
        Self { stream, conn, heads: Vec::new() }
    }

    pub(super) fn into_inner(self) -> S {
        self.stream
    }
}

/// Spells the name at the start of each line. A status line stays as it is.
fn spell(mut rest: &mut [u8]) {
    while rest.len() > "\r\n".len() {
        let length = spell_usual_line(rest).unwrap_or_else(|| {
            let name = spell_usual_name(rest).unwrap_or_else(|| spell_name(rest));
            rest.get(name..).and_then(|value| memchr(b'\n', value)).map_or(rest.len(), |end| name + end + 1)
        });
        rest = rest.get_mut(length..).unwrap_or_default();
    }
}

/// Replaces the start of `line` if it is `written`, and returns its length. That costs a tenth of looking at each byte.
#[inline(always)]
fn replace<const N: usize>(line: &mut [u8], written: &[u8; N], spelled: &[u8; N]) -> Option<usize> {
    *line.first_chunk_mut().filter(|start| *start == written)? = *spelled;
    Some(N)
}

/// Spells a whole line that most answers have, and returns its length.
#[inline]
fn spell_usual_line(line: &mut [u8]) -> Option<usize> {
    const JSON: [&[u8; 32]; 2] = [b"content-type: application/json\r\n", b"Content-Type: application/json\r\n"];
    const POLICY: [&[u8; 44]; 2] =
        [b"content-security-policy: script-src 'self'\r\n", b"Content-Security-Policy: script-src 'self'\r\n"];
    // The ninth byte tells the three lines apart. The first arm skips the status line of a successful answer.
    match line.get(8)? {
        b' ' => line
            .first_chunk::<17>()
            .filter(|status| status.starts_with(b"HTTP") && status.ends_with(b"OK\r\n"))
            .map(|status| status.len()),
        b't' => replace(line, JSON[0], JSON[1]),
        b's' => replace(line, POLICY[0], POLICY[1]),
        _ => None,
    }
}

/// Spells a name that every answer or every text has, and returns its length.
#[inline]
fn spell_usual_name(line: &mut [u8]) -> Option<usize> {
    replace(line, b"content-length:", b"Content-Length:")
        .or_else(|| replace(line, b"date:", b"Date:"))
        .or_else(|| replace(line, b"content-type:", b"Content-Type:"))
        .or_else(|| replace(line, b"content-security-policy:", b"Content-Security-Policy:"))
        .or_else(|| replace(line, b"content-md5:", b"Content-MD5:"))
        .or_else(|| replace(line, b"x-content-type-options:", b"X-Content-Type-Options:"))
        .or_else(|| replace(line, b"cache-control:", b"Cache-Control:"))
        .or_else(|| replace(line, b"pragma:", b"Pragma:"))
        .or_else(|| replace(line, b"expires:", b"Expires:"))
        .or_else(|| replace(line, b"config-type:", b"Config-Type:"))
        .or_else(|| replace(line, b"last-modified:", b"Last-Modified:"))
}

/// Spells any name, and returns its length.
fn spell_name(line: &mut [u8]) -> usize {
    let length = capitalize(line);
    if let Some(name) = line.get_mut(..length).filter(|name| *name == b"Isbeta") {
        name.copy_from_slice(b"isBeta");
    }
    length
}

/// Begins each word of the name at the start of `line` with a capital. Returns the length of the name.
fn capitalize(line: &mut [u8]) -> usize {
    let (length, mut bytes) = (line.len(), line.iter_mut());
    while let Some(first) = bytes.next().filter(|first| **first != b'\r') {
        first.make_ascii_uppercase();
        // Most bytes are letters, which the first comparison settles.
        if bytes.find(|byte| **byte < b'a' && matches!(**byte, b'-' | b':' | b' ')).is_none_or(|end| *end != b'-') {
            break;
        }
    }
    (length - bytes.len()).saturating_sub(1)
}

impl<S: AsyncRead + Unpin> AsyncRead for Spelled<S> {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_read(cx, buf)
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for Spelled<S> {
    fn poll_write(self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        self.poll_write_vectored(cx, &[IoSlice::new(buf)])
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bufs: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let Self { stream, conn, heads } = self.get_mut();
        let (first, known) = (bufs.first().map_or(&[][..], |first| first), heads.len());
        if let Some(new) = first.get(known..).filter(|new| !new.is_empty() && conn.take_new_answer()) {
            heads.extend_from_slice(new);
            if new.starts_with(b"HTTP/1.") && new.ends_with(b"\r\n\r\n") {
                spell(heads.get_mut(known..).unwrap_or_default());
            }
        }
        if heads.is_empty() {
            return Pin::new(stream).poll_write_vectored(cx, bufs);
        }
        // hyper may have added a head of its own, such as `100 Continue`. It goes with the next write.
        let count = if first.len() == heads.len() { bufs.len().min(SLICES) } else { 1 };
        let mut slices = [IoSlice::new(heads); SLICES];
        slices.iter_mut().zip(bufs).skip(1).for_each(|(place, slice)| *place = *slice);
        let written = ready!(Pin::new(stream).poll_write_vectored(cx, slices.get(..count).unwrap_or_default()))?;
        heads.drain(..written.min(heads.len()));
        Poll::Ready(Ok(written))
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(cx)
    }
}

#[cfg(test)]
mod tests {
    use std::convert::Infallible;

    use bytes::Bytes;
    use http_body_util::Full;
    use hyper::server::conn::http1;
    use hyper::{Request, Response, service::service_fn};
    use hyper_util::rt::TokioIo;
    use tokio::io::{AsyncReadExt, duplex};

    use super::*;

    #[test]
    fn the_answer_after_an_interim_one_is_spelled_too() {
        let mut heads = *b"HTTP/1.1 100 Continue\r\n\r\nHTTP/1.1 200 OK\r\ncontent-type: a\r\n\r\n";
        spell(&mut heads);
        assert_eq!(heads, *b"HTTP/1.1 100 Continue\r\n\r\nHTTP/1.1 200 OK\r\nContent-Type: a\r\n\r\n");
    }

    #[tokio::test]
    async fn only_names_change_however_the_writes_are_cut() {
        const BODY: &str = "HTTP/1.1 200 OK\r\nlooks-like: a-head\r\n\r\n";
        let head = "HTTP/1.1 200 OK\r\nContent-MD5: a-b\r\nisBeta: c: d\r\nX-2-A_b: e\r\nContent-Length: 39\r\n\r\n";
        let requests = ["GET", "HEAD", "HEAD", "GET", "GET"].map(|method| format!("{method} / HTTP/1.1\r\n\r\n"));
        for room in 1..300 {
            let (conn, (sent, mut received)) = (Conn::for_test(), duplex(room));
            let stream = tokio::io::join(io::Cursor::new(requests.concat()), sent);
            let stream = TokioIo::new(Spelled::new(stream, conn.clone()));
            let service = service_fn(move |_: Request<_>| {
                let headers = [("content-md5", "a-b"), ("isbeta", "c: d"), ("x-2-a_b", "e")];
                let answer = headers.iter().fold(Response::builder(), |all, (name, value)| all.header(*name, *value));
                let conn = conn.clone();
                async move {
                    conn.begin_answer(&[]);
                    Ok::<_, Infallible>(answer.body(Full::new(Bytes::from(BODY))).unwrap())
                }
            });
            let mut protocol = http1::Builder::new();
            tokio::spawn(
                protocol.writev(true).half_close(true).auto_date_header(false).serve_connection(stream, service),
            );
            let mut text = String::new();
            received.read_to_string(&mut text).await.unwrap();
            assert_eq!(text, [head, BODY, head, head, head, BODY, head, BODY].concat(), "with room for {room} bytes");
        }
    }
}
