//! Parses the address of the server that `nacre load`, `nacre drill` or `nacre bench` tests.

use std::net::SocketAddr;

use crate::client::endpoint::{DEFAULT_CONTEXT, Endpoint};
use crate::error::{Error, Result};

/// The port for gRPC is this much higher than the one for HTTP.
const GRPC_OFFSET: u16 = 1_000;

/// The address and the context path of the server to test.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Server {
    /// The IP address and port to connect to.
    pub address: SocketAddr,
    /// Host and port for the `Host` header.
    pub host: String,
    /// The prefix of all request paths, such as `/nacos`. It has no slash at its end.
    pub context: String,
    /// Whether the tool uses gRPC, as clients of Nacos 2.x and 3.x do. Otherwise it uses HTTP.
    pub uses_grpc: bool,
    /// The port to which clients of Nacos 2.x and 3.x connect.
    pub grpc_port: u16,
}

impl Server {
    /// Parses the address of a server, such as `http://127.0.0.1:8848/nacos`. Everything except the host can be left
    /// out. For `https://`, use `Session::from_flags`.
    ///
    /// # Errors
    /// [`Error::Input`] for an invalid address, and for a server on another machine unless `allow_remote` is set.
    /// [`Error::Unavailable`] when the host name can't be resolved.
    pub fn parse(text: &str, allow_remote: bool) -> Result<Self> {
        match Self::parse_flag("--server", text, allow_remote)? {
            (server, false) => Ok(server),
            (_, true) => Err(Error::Input(format!("--server {text}: https:// needs Session::from_flags"))),
        }
    }

    /// Parses the value of a `flag` like [`Server::parse`], and also returns whether it asks for TLS.
    pub(super) fn parse_flag(flag: &str, text: &str, allow_remote: bool) -> Result<(Self, bool)> {
        let Endpoint { uses_tls, host, port, address, context, .. } = Endpoint::parse(flag, text, allow_remote)?;
        let context = context.unwrap_or_else(|| DEFAULT_CONTEXT.to_owned());
        let grpc_port = port.saturating_add(GRPC_OFFSET);
        Ok((Self { address, host: format!("{host}:{port}"), context, uses_grpc: false, grpc_port }, uses_tls))
    }

    /// Returns the host as it stands in a URL, without the port.
    pub(super) fn name(&self) -> &str {
        self.host.rsplit_once(':').map_or(&self.host, |(name, _)| name)
    }
}
