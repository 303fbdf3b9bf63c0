//! Opens connections to the tested server, with TLS if its URL begins with `https://`.

use std::net::SocketAddr;
use std::sync::Arc;

use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tokio_rustls::rustls::pki_types::ServerName;

use super::Fault;
use crate::client::endpoint::tls::fault_of;
use crate::error::{Error, Result};
use crate::outbound;

/// The name of HTTP/1.1 in a TLS handshake.
pub(super) const HTTP_1: &[u8] = b"http/1.1";
/// The name of HTTP/2 in a TLS handshake.
pub(super) const HTTP_2: &[u8] = b"h2";

/// An open connection, with or without TLS.
pub(super) trait Stream: AsyncRead + AsyncWrite + Send + Sync + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Sync + Unpin> Stream for T {}

/// What a client needs to open connections with TLS to one server.
#[derive(Clone)]
pub(super) struct Tls {
    connector: TlsConnector,
    /// The name that the certificate of the server must have.
    name: ServerName<'static>,
}

impl Tls {
    /// Reads the trusted certificates, for connections to the server with this name or IP address.
    pub(super) fn new(host: &str) -> Result<Self> {
        let name = ServerName::try_from(host.to_owned());
        let name = name.map_err(|_| Error::Input(format!("{host} is no name that a certificate can have")))?;
        Ok(Self { connector: TlsConnector::from(Arc::new(outbound::tls::trusting(&[])?)), name })
    }
}

/// Connects to `address` in order to speak `protocol`, which is [`HTTP_1`] or [`HTTP_2`].
pub(super) async fn connect(address: SocketAddr, tls: Option<&Tls>, protocol: &[u8]) -> Result<Box<dyn Stream>, Fault> {
    let stream = TcpStream::connect(address).await.map_err(|error| Fault::Unreachable(error.kind()))?;
    // Without this option (`TCP_NODELAY`), small requests are delayed. An error can be ignored, because the connection
    // works without the option.
    let _ = stream.set_nodelay(true);
    let Some(Tls { connector, name }) = tls else { return Ok(Box::new(stream)) };
    // The state of a handshake is large. It is in a box, so that the many simulated clients without TLS stay small.
    let handshake = Box::pin(connector.with_alpn(vec![protocol.to_vec()]).connect(name.clone(), stream));
    Ok(Box::new(handshake.await.map_err(|error| fault_of(&error))?))
}
