//! Tells from the first bytes of a connection what it speaks. The bytes stay where they are, for whoever serves it.

use std::time::Duration;

use tokio::io::{AsyncBufReadExt as _, Interest};
use tokio::net::TcpStream;
use tokio::time::sleep;
use tokio_rustls::server::TlsStream;

use super::conn::Conn;

/// The name of HTTP/2 in a TLS handshake.
pub(super) const ALPN_HTTP2: &[u8] = b"h2";
/// The first bytes of the preface of HTTP/2. This method is reserved, so no request of HTTP/1 has it.
const PREFACE: &[u8] = b"PRI ";
/// The first bytes of a PROXY header of version 1 and of version 2, and those of HTTP/2.
const SIGNATURES: [(&[u8], Greeting); 3] =
    [(b"PROXY ", Greeting::Proxy), (b"\r\n\r\n\0", Greeting::Proxy), (PREFACE, Greeting::Http2)];
/// The pause between two looks at a connection that has only sent a part of a signature.
const PEEK_PAUSE: Duration = Duration::from_millis(20);

/// What a connection begins with.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Greeting {
    Proxy,
    /// HTTP/2, which a node only speaks for gRPC.
    Http2,
    /// Anything else, such as HTTP/1 or a TLS handshake.
    Other,
    /// The connection has ended, or has to end, before it has sent anything.
    Silence,
}

impl Greeting {
    /// Waits for the first bytes of a connection.
    pub(super) async fn of_plain(stream: &TcpStream, conn: &Conn) -> Self {
        tokio::select! {
            biased;
            greeting = peek(stream) => greeting,
            () = conn.ordered_to_end() => Self::Silence,
        }
    }

    /// Goes by the protocol that the handshake has chosen. Some clients and tunnels name none, so their bytes decide.
    pub(super) async fn of_encrypted(stream: &mut TlsStream<TcpStream>, conn: &Conn) -> Self {
        if stream.get_ref().1.alpn_protocol() == Some(ALPN_HTTP2) {
            return Self::Http2;
        }
        tokio::select! {
            biased;
            first = stream.fill_buf() => match first {
                Ok([]) | Err(_) => Self::Silence,
                Ok(first) if first.starts_with(PREFACE) => Self::Http2,
                Ok(_) => Self::Other,
            },
            () = conn.ordered_to_end() => Self::Silence,
        }
    }
}

async fn peek(stream: &TcpStream) -> Greeting {
    let mut space = [0; 8];
    loop {
        let Ok(length @ 1..) = stream.peek(&mut space).await else { return Greeting::Silence };
        let first = space.get(..length).unwrap_or_default();
        if let Some((_, greeting)) = SIGNATURES.iter().find(|(signature, _)| first.starts_with(signature)) {
            return *greeting;
        }
        let has_ended =
            || async { stream.ready(Interest::READABLE).await.map_or(true, |ready| ready.is_read_closed()) };
        if !SIGNATURES.iter().any(|(signature, _)| signature.starts_with(first)) || has_ended().await {
            return Greeting::Other;
        }
        sleep(PEEK_PAUSE).await;
    }
}
