//! Simulates a server in tests, and answers every request with a prepared text.

use std::sync::Arc;

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpListener;
use tokio::task::JoinHandle;

use super::{Server, Session};

/// A server on a free port of the loopback interface. It stops listening when this value is dropped.
pub(crate) struct FakeServer {
    port: u16,
    task: JoinHandle<()>,
}

impl FakeServer {
    /// Starts a server. The function `answer` receives every request as text and returns the complete HTTP answer. The
    /// server closes the connection after an answer with `Connection: close` or without a length.
    pub(crate) async fn start(answer: impl Fn(&str) -> String + Send + Sync + 'static) -> Self {
        let listener = TcpListener::bind(("127.0.0.1", 0)).await.unwrap();
        let port = listener.local_addr().unwrap().port();
        let answer = Arc::new(answer);
        let task = tokio::spawn(async move {
            loop {
                let (mut stream, _) = listener.accept().await.unwrap();
                stream.set_nodelay(true).unwrap();
                let answer = Arc::clone(&answer);
                tokio::spawn(async move {
                    let mut bytes = vec![0; 64 << 10];
                    while let Ok(read @ 1..) = stream.read(&mut bytes).await {
                        let answer = answer(&String::from_utf8_lossy(&bytes[..read]));
                        let closes = answer.contains("close\r\n")
                            || !(answer.contains("-Length:") || answer.contains("chunked"));
                        // Send the answer in two pieces, because clients must be able to handle that.
                        let (first, second) = answer.as_bytes().split_at(answer.len() / 2);
                        if stream.write_all(first).await.is_err() || stream.write_all(second).await.is_err() || closes {
                            return;
                        }
                    }
                });
            }
        });
        Self { port, task }
    }

    /// The URL of the server with the default context path.
    pub(crate) fn url(&self) -> String {
        format!("http://127.0.0.1:{}/nacos", self.port)
    }

    /// Returns a session that sends requests to this server without a login.
    pub(crate) fn session(&self) -> Arc<Session> {
        Session::anonymous(Server::parse(&self.url(), false).unwrap())
    }

    /// Returns an HTTP answer with status 200 and the given body.
    pub(crate) fn ok(body: &str) -> String {
        format!("HTTP/1.1 200 OK\r\nContent-Length: {}\r\n\r\n{body}", body.len())
    }
}

impl Drop for FakeServer {
    fn drop(&mut self) {
        self.task.abort();
    }
}
