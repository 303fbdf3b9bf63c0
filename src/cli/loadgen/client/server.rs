//! Parses the address of the server that `nacre load`, `nacre drill` or `nacre bench` tests.

use std::net::{SocketAddr, ToSocketAddrs as _};

use hyper::Uri;

use crate::error::{Error, Result};

/// The prefix of all request paths of a Nacos server. It is used when the URL of the server has no path, as in Nacos
/// clients.
const DEFAULT_CONTEXT: &str = "/nacos";
const DEFAULT_PORT: u16 = 8848;
/// The default port with `https://`. Such a URL without a port usually names a proxy in front of the server.
const DEFAULT_TLS_PORT: u16 = 443;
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
    /// out. For `https://`, use [`Session::from_flags`](super::Session::from_flags).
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
        // The text is not repeated if it may contain a password or a token.
        let shown = if text.contains(['@', '?']) { flag.to_owned() } else { format!("{flag} {text}") };
        let invalid = |why: &str| Error::Input(format!("{shown}: {why}"));
        let url = if text.contains("://") { text.to_owned() } else { format!("http://{text}") };
        let url: Uri = url.parse().map_err(|_| invalid("must be http://HOST:PORT/CONTEXT"))?;
        let (uses_tls, default_port) = match url.scheme_str() {
            Some("http") => (false, DEFAULT_PORT),
            Some("https") => (true, DEFAULT_TLS_PORT),
            _ => return Err(invalid("must begin with http:// or https://")),
        };
        let has_login = url.authority().is_some_and(|authority| authority.as_str().contains('@'));
        if url.query().is_some() || has_login {
            return Err(invalid("must be http://HOST:PORT/CONTEXT; use --username for the login"));
        }
        let (host, port) = (url.host().unwrap_or_default(), url.port_u16().unwrap_or(default_port));
        let addresses = (host.trim_matches(['[', ']']), port).to_socket_addrs();
        let addresses = addresses.map_err(|error| Error::Unavailable(format!("{shown}: {error}")))?;
        let addresses: Vec<SocketAddr> = addresses.collect();
        // Prefer an IPv4 address. A host name may also have an IPv6 address although the server doesn't listen there.
        let preferred = addresses.iter().find(|address| address.is_ipv4()).or(addresses.first());
        let address = *preferred.ok_or_else(|| invalid("the host has no address"))?;
        if !allow_remote && !addresses.iter().all(|address| address.ip().to_canonical().is_loopback()) {
            return Err(invalid("is not on this machine; use --allow-remote if this is intended"));
        }
        let path = url.path().trim_end_matches('/');
        let context = if path.is_empty() { DEFAULT_CONTEXT } else { path }.to_owned();
        let grpc_port = port.saturating_add(GRPC_OFFSET);
        Ok((Self { address, host: format!("{host}:{port}"), context, uses_grpc: false, grpc_port }, uses_tls))
    }

    /// Returns the host as it stands in a URL, without the port.
    pub(super) fn name(&self) -> &str {
        self.host.rsplit_once(':').map_or(&self.host, |(name, _)| name)
    }

    /// Returns the URL of the server, such as `http://127.0.0.1:8848/nacos`.
    pub fn url(&self) -> String {
        format!("http://{}{}", self.host, self.context)
    }
}
