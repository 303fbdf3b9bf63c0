//! Sends requests over a single connection, one after the other.

use std::sync::Arc;
use std::time::Duration;

use tokio::io::{AsyncWriteExt as _, BufReader};

use super::answer::read_answer;
use super::transport::{HTTP_1, Stream};
use super::{Fault, Session};

/// The parts of a request that differ from one request to the next. [`Session`] adds the headers.
#[derive(Debug, Clone, Default)]
pub struct Request {
    /// The HTTP method.
    pub method: &'static str,
    /// The path and the query after the server's context path, such as `/v1/ns/instance/list?serviceName=a`.
    pub target: String,
    /// Form parameters for the request body, or an empty text.
    pub body: String,
}

impl Request {
    /// A GET request for `target`.
    pub fn get(target: impl Into<String>) -> Self {
        Self { method: "GET", target: target.into(), body: String::new() }
    }
}

/// A complete HTTP answer. Its status can also be an error, such as 500.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Answer<'a> {
    /// The HTTP status code.
    pub status: u16,
    /// The decoded body.
    pub body: &'a [u8],
}

/// A TCP connection to the tested server. The first request opens the connection. If the server closes it, or a request
/// fails, the next request opens a new one.
pub struct Connection {
    session: Arc<Session>,
    /// Longest time for one request, including the time to connect.
    timeout: Duration,
    stream: Option<BufReader<Box<dyn Stream>>>,
    request: Vec<u8>,
    head: Vec<u8>,
    body: Vec<u8>,
}

impl Connection {
    /// Prepares a connection without opening it. Every request may take up to `timeout`.
    pub fn new(session: &Arc<Session>, timeout: Duration) -> Self {
        let session = Arc::clone(session);
        Self { session, timeout, stream: None, request: Vec::new(), head: Vec::new(), body: Vec::new() }
    }

    /// Sends a request and reads the answer.
    pub(crate) async fn send(&mut self, request: &Request) -> Result<Answer<'_>, Fault> {
        self.session.write(request, "", &mut self.request);
        let exchanged = tokio::time::timeout(self.timeout, self.exchange()).await;
        self.answer(exchanged.unwrap_or(Err(Fault::Timeout)))
    }

    /// Sends a request that the server may delay for up to `max_wait`, and reads the answer. Each line of the
    /// additional `headers` ends in CRLF. The request is never repeated, so the caller notices every lost connection.
    pub(in crate::measure::loadgen) async fn long_poll(
        &mut self,
        request: &Request,
        headers: &str,
        max_wait: Duration,
    ) -> Result<Answer<'_>, Fault> {
        self.session.write(request, headers, &mut self.request);
        let exchanged = tokio::time::timeout(self.timeout + max_wait, self.try_exchange()).await;
        self.answer(exchanged.unwrap_or(Err(Fault::Timeout)))
    }

    /// Returns the answer that has just been read. After a fault, closes the connection.
    fn answer(&mut self, status: Result<u16, Fault>) -> Result<Answer<'_>, Fault> {
        match status {
            Ok(status) => Ok(Answer { status, body: &self.body }),
            Err(fault) => {
                self.stream = None;
                Err(fault)
            }
        }
    }

    /// Sends the prepared request and returns the status of the answer. If the server has closed the connection while
    /// it was idle, the request is sent once more over a new connection, as other HTTP clients do.
    async fn exchange(&mut self) -> Result<u16, Fault> {
        let was_open = self.stream.is_some();
        match self.try_exchange().await {
            Err(Fault::Closed) if was_open && self.head.is_empty() => self.stream = None,
            result => return result,
        }
        // The first attempt may have reached the server. So the result must not be `Unreachable`, which would mean that
        // the server never received the request.
        let second = self.try_exchange().await;
        second.map_err(|fault| if fault.may_have_arrived() { fault } else { Fault::Closed })
    }

    async fn try_exchange(&mut self) -> Result<u16, Fault> {
        self.head.clear();
        self.body.clear();
        let stream = match &mut self.stream {
            Some(stream) => stream,
            None => {
                let stream = self.session.connect(self.session.server.address.port(), HTTP_1).await?;
                self.stream.insert(BufReader::new(stream))
            }
        };
        stream.write_all(&self.request).await.map_err(|_| Fault::Closed)?;
        stream.flush().await.map_err(|_| Fault::Closed)?;
        let head = read_answer(stream, &mut self.head, &mut self.body).await?;
        // If there are more bytes after the answer, close the connection. Otherwise the next request would take these
        // bytes for its own answer.
        if !head.keep_alive || !stream.buffer().is_empty() {
            self.stream = None;
        }
        Ok(head.status)
    }
}
