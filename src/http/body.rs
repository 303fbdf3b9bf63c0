//! Reads request bodies into memory, up to a limit.

use std::fmt;

use bytes::Bytes;
use http_body_util::BodyExt;
use hyper::body::{Body, Incoming};

use crate::net::budget::append;
use crate::net::conn::Conn;

/// The reason why a request body could not be read.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum BodyError {
    /// The body is longer than the limit, or its `Content-Length` announces that it will be. The answer has status 413.
    TooLarge {
        /// The limit in bytes.
        limit_bytes: usize,
    },
    /// The body ended too early or is malformed. The answer has status 400. The text describes the problem.
    Broken(String),
}

impl fmt::Display for BodyError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            BodyError::TooLarge { limit_bytes } => write!(f, "request body is larger than {limit_bytes} bytes"),
            BodyError::Broken(fault) => write!(f, "request body could not be read: {fault}"),
        }
    }
}

impl std::error::Error for BodyError {}

/// Reads the whole `body` into memory. A short body usually arrives in one piece and is not copied. Memory is only
/// taken for bytes that have arrived, even if the `Content-Length` announces more.
/// [`Limits::max_body_memory`](crate::net::server::Limits) bounds the memory for the bodies of all connections together.
///
/// # Errors
/// If the `Content-Length` is above `limit_bytes`, this fails before it reads anything. After an error the rest of the
/// body is still unread, so the server closes the connection after its answer.
pub(crate) async fn read(body: Incoming, limit_bytes: usize, conn: &Conn) -> Result<Bytes, BodyError> {
    let whole = collect(body, limit_bytes, conn).await?;
    conn.body_read();
    Ok(whole)
}

async fn collect<B>(mut body: B, limit_bytes: usize, conn: &Conn) -> Result<Bytes, BodyError>
where
    B: Body<Data = Bytes> + Unpin,
    B::Error: fmt::Display,
{
    let too_large = BodyError::TooLarge { limit_bytes };
    if body.size_hint().lower() > limit_bytes as u64 {
        return Err(too_large);
    }
    let mut joined = Vec::new();
    while !body.is_end_stream() {
        let Some(frame) = body.frame().await else { break };
        let frame = frame.map_err(|fault| BodyError::Broken(fault.to_string()))?;
        let Ok(data) = frame.into_data() else { continue };
        if data.len() > limit_bytes - joined.len() {
            return Err(too_large);
        }
        if joined.is_empty() && body.is_end_stream() {
            return Ok(data);
        }
        let to_come = body.size_hint().upper().and_then(|bytes| usize::try_from(bytes).ok());
        let max_bytes = to_come.map_or(limit_bytes, |to_come| joined.len() + data.len() + to_come);
        conn.keep_body(append(&mut joined, &data, max_bytes));
    }
    Ok(if joined.is_empty() { Bytes::new() } else { joined.into() })
}
