//! Parses the URL of a server, and names the ways in which a request fails. Both HTTP clients of the commands use this.

pub(crate) mod tls;

use std::fmt;
use std::io::ErrorKind;
use std::net::{SocketAddr, ToSocketAddrs as _};

use hyper::Uri;

use crate::error::{Error, Result};

/// The prefix of all request paths of a Nacos server. It is used when the URL of the server has no path, as in Nacos
/// clients.
pub(crate) const DEFAULT_CONTEXT: &str = "/nacos";
const DEFAULT_PORT: u16 = 8848;
/// The default port with `https://`. Such a URL without a port usually names a proxy in front of the server.
const DEFAULT_TLS_PORT: u16 = 443;
/// The size of the largest answer in bytes.
pub(crate) const MAX_BODY_BYTES: u64 = 64 << 20;

/// The server that a URL names.
pub(crate) struct Endpoint {
    pub(crate) uses_tls: bool,
    /// The host as it stands in the URL.
    pub(crate) host: String,
    pub(crate) port: u16,
    /// The first address of the host. Those of IPv4 come first, because many servers only listen there.
    pub(crate) address: SocketAddr,
    pub(crate) other_addresses: Vec<SocketAddr>,
    /// The path without a final slash, if the URL has one.
    pub(crate) context: Option<String>,
}

impl Endpoint {
    /// Parses and resolves the value of a `flag`. Everything except the host can be left out.
    pub(crate) fn parse(flag: &str, text: &str, allow_remote: bool) -> Result<Self> {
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
        let mut addresses: Vec<SocketAddr> = addresses.collect();
        if !allow_remote && !addresses.iter().all(|address| address.ip().to_canonical().is_loopback()) {
            return Err(invalid("is not on this machine; use --allow-remote if this is intended"));
        }
        addresses.sort_by_key(SocketAddr::is_ipv6);
        let (address, others) = addresses.split_first().ok_or_else(|| invalid("the host has no address"))?;
        let context = Some(url.path().trim_end_matches('/').to_owned()).filter(|path| !path.is_empty());
        Ok(Self { uses_tls, host: host.to_owned(), port, address: *address, other_addresses: others.to_vec(), context })
    }
}

/// The reason why a request got no answer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Fault {
    /// The TCP connection could not be opened.
    Unreachable(ErrorKind),
    /// The server closed the connection before the answer was complete.
    Closed,
    /// The answer did not arrive in time. The server may still carry out the request.
    Timeout,
    /// The server sent something that is not a valid HTTP answer.
    Malformed(&'static str),
    /// The answer exceeds the size limits of this client.
    TooLarge,
    /// The TLS handshake has failed for this reason.
    Tls(&'static str),
}

impl Fault {
    /// Returns whether the server may have received the request. If so, it may have carried it out.
    pub(crate) fn may_have_arrived(self) -> bool {
        !matches!(self, Self::Unreachable(_) | Self::Tls(_))
    }
}

impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Unreachable(kind) => write!(f, "{kind}"),
            Self::Closed => f.write_str("connection closed"),
            Self::Timeout => f.write_str("timeout"),
            Self::Malformed(what) => write!(f, "malformed answer: {what}"),
            Self::TooLarge => f.write_str("answer too large"),
            Self::Tls(why) => f.write_str(why),
        }
    }
}

/// Encodes `text` so that it can be a value in a URL query or a form.
pub(crate) fn encoded(text: &str) -> String {
    form_urlencoded::byte_serialize(text.as_bytes()).collect()
}
