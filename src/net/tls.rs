//! Lets clients and members encrypt their connections (TLS).
//!
//! Clients with and without TLS use the same port, as in Nacos. The first byte of a connection tells them apart: with
//! TLS, it is the number of the message type "handshake". No HTTP request begins with this byte. The library rustls
//! does the rest.
//!
//! Each connection has its own task, so a client with a slow handshake delays no other client. During the handshake,
//! the connection is in the phase `Head`. So the handshake and the head of the first request together have to arrive
//! within the time limit for a head.
//!
//! The port for HTTP offers HTTP/2 only to clients that can't speak HTTP/1, which are those of gRPC. Browsers offer both.
//!
//! Health probes need no TLS even if clients do, so that the same Kubernetes manifest works with and without a
//! certificate. Such a connection is recognized by its first line, and it ends after that one request.

use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::{fmt, io};

use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt, ReadBuf};
use tokio::net::TcpStream;
use tokio_rustls::LazyConfigAcceptor;
use tokio_rustls::rustls::ServerConfig;
use tokio_rustls::rustls::server::Acceptor;
use tokio_rustls::rustls::sign::{CertifiedKey, SingleCertAndKey};
use tokio_rustls::server::TlsStream;

use super::greeting::{ALPN_HTTP2, Greeting};
use super::server::linger;
use crate::cluster::members::Members;
use crate::cluster::tls::MemberTls;
use crate::error::{Error, Result};
use crate::net::conn::{Conn, Order};
use crate::settings::TlsSettings;

/// The first byte of a TLS connection. It is the type of a "handshake" message.
const HANDSHAKE: u8 = 22;
/// The request line of a health probe must be within this many bytes at the beginning of the first packet.
const MAX_PROBE_BYTES: usize = 512;
/// The pieces of a write are joined if they have at most this many bytes together.
const JOINED_BYTES: usize = 1024;
/// The answer to an HTTP request without TLS, if TLS is required.
const HTTP_REFUSAL: &str = "HTTP/1.1 400 Bad Request\r\nContent-Type: text/plain\r\nConnection: close\r\n\r\n\
    This port only accepts https (nacre.tls.required).\n";

/// The answer to an HTTP/1 request at the port for gRPC. It names no number, because a proxy may have others.
const WRONG_PORT: &str = "HTTP/1.1 400 Bad Request\r\nContent-Type: text/plain\r\nConnection: close\r\n\r\n\
    This is nacre's port for gRPC. Use its port for HTTP, which is usually lower by 1000. Give that port to Nacos \
    clients too, because they add 1000 by themselves.\n";

/// The protocol that clients speak inside of an encrypted connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Protocol {
    /// HTTP/1.1.
    Http,
    /// gRPC, which uses HTTP/2.
    Grpc,
}

/// Decides which connections of a server are encrypted.
pub(crate) struct Tls {
    /// The settings for handshakes with clients. `None` if clients can't use TLS.
    acceptor: Option<Arc<ServerConfig>>,
    /// Performs the handshakes with other members.
    member_tls: Option<Arc<MemberTls>>,
    protocol: Protocol,
    /// Whether connections without TLS are refused.
    is_required: bool,
    /// The members of the cluster. They need no TLS even if it is required, unless `member_tls` requires it.
    members: Option<Arc<Members>>,
    /// The paths of the health probes.
    probes: Vec<String>,
}

impl fmt::Debug for Tls {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Tls").field("protocol", &self.protocol).finish_non_exhaustive()
    }
}

impl Tls {
    /// Creates the rules for a server that accepts no TLS.
    pub(crate) fn off() -> Self {
        let (acceptor, member_tls, members, probes) = Default::default();
        Self { acceptor, member_tls, protocol: Protocol::Http, is_required: false, members, probes }
    }

    /// Creates the rules for a server of `protocol`. The other `members` of the cluster need no TLS.
    ///
    /// # Errors
    /// [`Error::Setup`] when rustls refuses the settings.
    pub(crate) fn new(settings: &TlsSettings, protocol: Protocol, members: Option<Arc<Members>>) -> Result<Self> {
        let acceptor = settings.certificate.clone().map(|certificate| acceptor(certificate, protocol)).transpose()?;
        Ok(Self { acceptor, protocol, is_required: settings.is_required, members, ..Self::off() })
    }

    /// Lets other members use TLS and show their certificates.
    pub(crate) fn with_member_tls(self, member_tls: Option<Arc<MemberTls>>) -> Self {
        Self { member_tls, ..self }
    }

    /// Allows a probe of one of these paths without TLS, even if TLS is required.
    pub(crate) fn with_probes(self, probes: Vec<String>) -> Self {
        Self { probes, ..self }
    }

    /// Performs the handshake of a new connection if its client begins one, and refuses what this port doesn't serve.
    /// Returns the stream and the `greeting` within it, or `None` if the connection has to be closed.
    pub(super) async fn open(&self, stream: TcpStream, greeting: Greeting, conn: &Conn) -> Option<(Stream, Greeting)> {
        let (stream, greeting) = match &self.acceptor {
            None => (Stream::Plain(stream), greeting),
            // The state of a handshake is large. It is in a box, so that it takes no memory after the handshake.
            Some(acceptor) => tokio::select! {
                opened = Box::pin(self.negotiate(acceptor, stream, greeting, conn)) => opened?,
                () = conn.ordered(Order::Cut) => return None,
            },
        };
        if self.protocol == Protocol::Grpc && greeting == Greeting::Other {
            Box::pin(refuse(stream, WRONG_PORT, conn)).await;
            return None;
        }
        Some((stream, greeting))
    }

    async fn negotiate(
        &self,
        acceptor: &Arc<ServerConfig>,
        stream: TcpStream,
        greeting: Greeting,
        conn: &Conn,
    ) -> Option<(Stream, Greeting)> {
        let mut first = [0; MAX_PROBE_BYTES];
        stream.peek(&mut first).await.ok()?;
        if first.starts_with(&[HANDSHAKE]) {
            let log = |error: &io::Error| tracing::debug!(peer = %conn.peer(), %error, "a TLS handshake failed");
            let mut stream = Box::new(self.shake_hands(acceptor, stream, conn).await.inspect_err(log).ok()?);
            let greeting = Greeting::of_encrypted(&mut stream, conn).await;
            return Some((Stream::Encrypted(stream), greeting));
        }
        // Members never use gRPC. Such a connection is that of a client, even if it comes from a member's address.
        if !self.is_required || greeting != Greeting::Http2 && self.is_member_without_tls(conn) {
            return Some((Stream::Plain(stream), greeting));
        }
        if self.is_probe(&first) {
            return Some((Stream::Probe(stream), greeting));
        }
        tracing::debug!(peer = %conn.peer(), "a connection without TLS was refused");
        if greeting != Greeting::Http2 {
            let answer = if self.protocol == Protocol::Http { HTTP_REFUSAL } else { WRONG_PORT };
            refuse(Stream::Plain(stream), answer, conn).await;
        }
        None
    }

    async fn shake_hands(
        &self,
        acceptor: &Arc<ServerConfig>,
        stream: TcpStream,
        conn: &Conn,
    ) -> io::Result<TlsStream<TcpStream>> {
        let start = LazyConfigAcceptor::new(Acceptor::default(), stream).await?;
        match self.member_tls.as_ref().filter(|_| MemberTls::is_wanted(&start)) {
            Some(member_tls) => member_tls.accept(start).await.inspect(|_| conn.certify()),
            None => start.into_stream(Arc::clone(acceptor)).await,
        }
    }

    fn is_probe(&self, first: &[u8]) -> bool {
        let target = ["GET ", "HEAD ", "OPTIONS "].iter().find_map(|method| first.strip_prefix(method.as_bytes()));
        let Some(target) = target else { return false };
        self.probes.iter().any(|path| matches!(target.strip_prefix(path.as_bytes()), Some([b' ' | b'?', ..])))
    }

    fn is_member_without_tls(&self, conn: &Conn) -> bool {
        let members = self.members.as_ref().filter(|_| self.member_tls.as_ref().is_none_or(|tls| !tls.is_required));
        let is_member =
            |members: &Arc<Members>| conn.origin().named().is_none() && members.is_from_member(conn.peer().ip());
        members.is_some_and(is_member)
    }
}

async fn refuse(mut stream: Stream, answer: &str, conn: &Conn) {
    let written = tokio::select! {
        written = stream.write_all(answer.as_bytes()) => written,
        () = conn.ordered(Order::Cut) => return,
    };
    if written.is_ok() {
        linger(stream, conn).await;
    }
}

fn acceptor(certificate: Arc<CertifiedKey>, protocol: Protocol) -> Result<Arc<ServerConfig>> {
    let config = ServerConfig::builder_with_provider(Arc::new(TlsSettings::provider()))
        .with_safe_default_protocol_versions()
        .map_err(|error| Error::Setup(format!("TLS can't be used: {error}")))?;
    let mut config = config.with_no_client_auth().with_cert_resolver(Arc::new(SingleCertAndKey::from(certificate)));
    // The first of these that the client offers is chosen.
    config.alpn_protocols = match protocol {
        Protocol::Http => vec![b"http/1.1".to_vec(), ALPN_HTTP2.to_vec()],
        Protocol::Grpc => vec![ALPN_HTTP2.to_vec(), b"http/1.1".to_vec()],
    };
    Ok(Arc::new(config))
}

/// The connection of a client, with or without TLS. Reading and writing deals with decrypted data.
#[derive(Debug)]
pub(crate) enum Stream {
    /// A connection without TLS.
    Plain(TcpStream),
    /// A connection with TLS, after the handshake.
    Encrypted(Box<TlsStream<TcpStream>>),
    /// A connection without TLS although TLS is required. Its first request is a health probe, and no further request
    /// may be served.
    Probe(TcpStream),
}

impl AsyncRead for Stream {
    fn poll_read(self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        match self.get_mut() {
            Self::Plain(stream) | Self::Probe(stream) => Pin::new(stream).poll_read(cx, buf),
            Self::Encrypted(stream) => Pin::new(stream).poll_read(cx, buf),
        }
    }
}

/// Copies all `pieces` to `space` and returns them as one. Returns `None` if they don't fit.
fn join<'a>(pieces: &[io::IoSlice<'_>], space: &'a mut [u8]) -> Option<&'a [u8]> {
    let joined = space.get_mut(..pieces.iter().map(|piece| piece.len()).sum())?;
    let mut free = &mut *joined;
    for piece in pieces {
        free.split_off_mut(..piece.len())?.copy_from_slice(piece);
    }
    Some(joined)
}

impl AsyncWrite for Stream {
    fn poll_write(self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        match self.get_mut() {
            Self::Plain(stream) | Self::Probe(stream) => Pin::new(stream).poll_write(cx, buf),
            Self::Encrypted(stream) => Pin::new(stream).poll_write(cx, buf),
        }
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bufs: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        match self.get_mut() {
            // For sockets, Linux has a shorter path for `send` than for `writev`.
            Self::Plain(stream) | Self::Probe(stream) => match join(bufs, &mut [0; JOINED_BYTES]) {
                Some(bytes) => Pin::new(stream).poll_write(cx, bytes),
                None => Pin::new(stream).poll_write_vectored(cx, bufs),
            },
            Self::Encrypted(stream) => Pin::new(stream).poll_write_vectored(cx, bufs),
        }
    }

    fn is_write_vectored(&self) -> bool {
        match self {
            Self::Plain(stream) | Self::Probe(stream) => stream.is_write_vectored(),
            Self::Encrypted(stream) => stream.is_write_vectored(),
        }
    }

    fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        match self.get_mut() {
            Self::Plain(stream) | Self::Probe(stream) => Pin::new(stream).poll_flush(cx),
            Self::Encrypted(stream) => Pin::new(stream).poll_flush(cx),
        }
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        match self.get_mut() {
            Self::Plain(stream) | Self::Probe(stream) => Pin::new(stream).poll_shutdown(cx),
            Self::Encrypted(stream) => Pin::new(stream).poll_shutdown(cx),
        }
    }
}
