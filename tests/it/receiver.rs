//! The receiving side of HTTP/1.1, for the servers that tests simulate.

use std::io::{BufRead, BufReader, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::sync::Arc;
use std::thread;
use std::time::Instant;

use serde_json::Value;

/// After an answer with this header, [`serve`] closes the connection.
pub(crate) const CLOSE: &str = "Connection: close\r\n";

/// A received request.
#[derive(Debug, Clone)]
pub(crate) struct ReceivedRequest {
    pub(crate) at: Instant,
    pub(crate) method: String,
    /// The path and the query.
    pub(crate) target: String,
    /// All that came before the body, exactly as it was sent.
    pub(crate) head: String,
    pub(crate) body: Vec<u8>,
}

impl ReceivedRequest {
    /// Reads the next request. Returns `None` if the connection ends before the request is complete.
    pub(crate) fn read(from: &mut impl BufRead) -> Option<Self> {
        let mut head = String::new();
        while !head.ends_with("\r\n\r\n") {
            if from.read_line(&mut head).ok()? == 0 {
                return None;
            }
        }
        let method = head.split(' ').next()?.to_owned();
        let target = head.split(' ').nth(1)?.to_owned();
        let mut request = Self { at: Instant::now(), method, target, head, body: Vec::new() };
        request.body = vec![0; request.header("Content-Length").unwrap_or("0").parse().ok()?];
        from.read_exact(&mut request.body).ok()?;
        Some(request)
    }

    pub(crate) fn path(&self) -> &str {
        self.target.split('?').next().unwrap_or_default()
    }

    pub(crate) fn header(&self, name: &str) -> Option<&str> {
        let mut headers = self.head.lines().skip(1).filter_map(|line| line.split_once(':'));
        headers.find(|(key, _)| key.eq_ignore_ascii_case(name)).map(|(_, value)| value.trim())
    }

    /// The decoded value of a parameter in the query.
    pub(crate) fn parameter(&self, name: &str) -> Option<String> {
        let query = self.target.split_once('?')?.1;
        form_urlencoded::parse(query.as_bytes()).find(|(key, _)| key == name).map(|(_, value)| value.into_owned())
    }

    pub(crate) fn json(&self) -> Value {
        let text = String::from_utf8_lossy(&self.body);
        serde_json::from_str(&text).unwrap_or_else(|fault| panic!("{} {}: {fault}: {text}", self.method, self.target))
    }
}

/// Starts a server on the loopback interface, which runs until the process ends. The function `answer` returns the
/// whole answer to a request, or `None` to close the connection without one.
pub(crate) fn serve(answer: impl Fn(&ReceivedRequest) -> Option<String> + Send + Sync + 'static) -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
    let address = listener.local_addr().expect("an address");
    let answer = Arc::new(answer);
    thread::spawn(move || {
        for stream in listener.incoming().flatten() {
            let answer = Arc::clone(&answer);
            thread::spawn(move || converse(&stream, &*answer));
        }
    });
    address
}

/// Answers requests until the connection ends.
fn converse(mut stream: &TcpStream, answer: &impl Fn(&ReceivedRequest) -> Option<String>) {
    let mut reader = BufReader::new(stream);
    while let Some(text) = ReceivedRequest::read(&mut reader).and_then(|request| answer(&request)) {
        if stream.write_all(text.as_bytes()).is_err() || text.contains(CLOSE) {
            return;
        }
    }
}

/// Returns an answer as it is sent. Each of the further `headers` ends with a line break.
pub(crate) fn reply(status: u16, headers: &str, body: &str) -> String {
    format!("HTTP/1.1 {status} X\r\n{headers}Content-Length: {}\r\n\r\n{body}", body.len())
}
