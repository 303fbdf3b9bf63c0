//! Finds out the address of a client, which may be behind a proxy.
//!
//! From a trusted proxy, it is the address in a PROXY header, else the last untrusted one in `X-Forwarded-For`, else the
//! one that a gRPC client reports. From anybody else, it is the address of the connection. The [`Caller`], which decides
//! about access, believes less.

use std::fmt;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use ipnet::IpNet;
use parking_lot::{Mutex, RwLock};
use proxy_header::{ParseConfig, ProxyHeader};
use tokio::io::{self, AsyncReadExt};
use tokio::net::TcpStream;

use crate::model::address::{ip_of, is_within};
use crate::os::network::Interfaces;

#[cfg(test)]
mod tests;

/// The name of the HTTP header to which each proxy adds the address that it has got the request from.
pub(crate) const FORWARDED_FOR: &str = "x-forwarded-for";

/// The names of the headers by which proxies mark the requests of other machines.
pub(crate) const MARKS: [&str; 3] = [FORWARDED_FOR, "forwarded", "x-real-ip"];
/// Istio delivers the connections of other machines from these addresses.
const SIDECAR: [IpAddr; 2] =
    [IpAddr::V4(Ipv4Addr::new(127, 0, 0, 6)), IpAddr::V6(Ipv6Addr::new(0, 0, 0, 0, 0, 0, 0, 6))];

/// The machine that has sent a request, as far as that is proven.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Caller {
    /// This machine.
    Local,
    /// The machine with this address. It may still be this one, see [`is_own_address`].
    At(IpAddr),
    /// An unknown machine behind the proxy at this address.
    Behind(IpAddr),
}

impl Caller {
    pub(crate) fn address(self) -> Option<IpAddr> {
        if let Self::At(ip) = self { Some(ip) } else { None }
    }
}

impl fmt::Display for Caller {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Local => f.write_str("this machine"),
            Self::At(ip) => ip.fmt(f),
            Self::Behind(proxy) => write!(f, "a caller behind the proxy {proxy}"),
        }
    }
}

/// Whether a connection from `ip` comes from this machine, which has these `interfaces`.
pub(crate) fn is_own_address(ip: IpAddr, interfaces: impl FnOnce() -> Arc<[IpAddr]>) -> bool {
    let ip = ip.to_canonical();
    !SIDECAR.contains(&ip) && (ip.is_loopback() || interfaces().contains(&ip))
}

/// The proxies that a node trusts.
#[derive(Debug, Default)]
pub(crate) struct Proxies {
    networks: RwLock<Arc<[IpNet]>>,
    /// Whether the log has named a proxy that is not among them.
    has_warned: AtomicBool,
    interfaces: Interfaces,
}

impl Proxies {
    /// Replaces the trusted networks for all connections that are accepted from now on.
    pub(crate) fn set(&self, networks: &[IpNet]) {
        let mut known = self.networks.write();
        if **known != *networks {
            *known = networks.into();
            self.has_warned.store(false, Ordering::Relaxed);
        }
    }
}

/// Where a connection comes from.
#[derive(Debug)]
pub(crate) struct Origin {
    socket: SocketAddr,
    /// Whether `socket` is on another machine.
    is_remote: bool,
    /// The caller of a request that has come through no proxy.
    direct: Caller,
    proxies: Arc<Proxies>,
    /// `None` unless `socket` is a trusted proxy.
    trust: Option<Box<Trust>>,
    /// Whether the latest request has one of the [`MARKS`].
    is_marked: AtomicBool,
}

#[derive(Debug)]
struct Trust {
    networks: Arc<[IpNet]>,
    claims: Mutex<Claims>,
}

/// The addresses that have been named for the client, the most reliable one first.
#[derive(Debug, Default, Clone, Copy)]
struct Claims {
    header: Option<SocketAddr>,
    /// This is that of the latest request, because a proxy may send the requests of many clients over one connection.
    forwarded: Option<Forwarded>,
    reported: Option<IpAddr>,
}

#[derive(Debug, Clone, Copy)]
struct Forwarded {
    client: IpAddr,
    /// The last of the listed proxies on the way back to the client that has no loopback address.
    proxy: Option<IpAddr>,
}

impl Origin {
    pub(crate) fn new(socket: SocketAddr, proxies: &Arc<Proxies>) -> Self {
        let networks = Arc::clone(&proxies.networks.read());
        let trust = is_within(&networks, socket.ip()).then(|| Box::new(Trust { networks, claims: Mutex::default() }));
        let ip = socket.ip().to_canonical();
        let direct = if SIDECAR.contains(&ip) { Caller::At(ip) } else { Caller::Local };
        Self {
            socket,
            is_remote: false,
            direct,
            proxies: Arc::clone(proxies),
            trust,
            is_marked: AtomicBool::new(false),
        }
    }

    /// Finds out whether `stream` comes from another machine. A program that connects to its own machine does so from
    /// the very address that it connects to.
    pub(super) fn of(self, stream: &TcpStream) -> Self {
        let ip = self.socket.ip().to_canonical();
        let is_remote = !ip.is_loopback() && stream.local_addr().is_ok_and(|own| own.ip().to_canonical() != ip);
        if is_remote { self.of_other_machine() } else { self }
    }

    fn of_other_machine(self) -> Self {
        Self { is_remote: true, direct: Caller::At(self.socket.ip().to_canonical()), ..self }
    }

    /// Whether the client, or the proxy in front of it, is on another machine.
    #[inline]
    pub(crate) fn is_remote(&self) -> bool {
        let is_other = |ip: IpAddr| !ip.is_loopback() && ip != self.socket.ip().to_canonical();
        self.is_remote || self.named().is_some_and(|client| is_other(client.ip().to_canonical()))
    }

    /// Returns a copy for the server that takes the connection over, before its first request.
    pub(super) fn handed_over(&self) -> Self {
        let copy = |trust: &Trust| Trust { networks: trust.networks.clone(), claims: Mutex::new(*trust.claims.lock()) };
        let (trust, proxies) = (self.trust.as_deref().map(copy).map(Box::new), Arc::clone(&self.proxies));
        Self { proxies, trust, is_marked: AtomicBool::new(false), ..*self }
    }

    /// Returns the address of the client.
    #[inline]
    pub(crate) fn client(&self) -> SocketAddr {
        self.named().unwrap_or(self.socket)
    }

    /// Returns the address of the client if a trusted proxy has named one.
    #[inline]
    pub(crate) fn named(&self) -> Option<SocketAddr> {
        let Claims { header, forwarded, reported } = *self.trust.as_ref()?.claims.lock();
        header.or_else(|| Some(SocketAddr::new(forwarded.map(|named| named.client).or(reported)?, self.socket.port())))
    }

    /// Returns the machine that has sent the latest request. What a gRPC client reports for itself doesn't count, and a
    /// proxy that names a loopback address means its own machine.
    #[inline]
    pub(crate) fn caller(&self) -> Caller {
        if self.trust.is_none() && !self.is_marked.load(Ordering::Relaxed) {
            self.direct
        } else {
            self.proxied_caller()
        }
    }

    fn proxied_caller(&self) -> Caller {
        let claims = self.trust.as_ref().map(|trust| *trust.claims.lock()).unwrap_or_default();
        let of_header = claims.header.map(|client| Forwarded { client: client.ip().to_canonical(), proxy: None });
        match of_header.or(claims.forwarded) {
            Some(Forwarded { client, proxy }) if client.is_loopback() && !SIDECAR.contains(&client) => {
                proxy.map_or(self.direct, Caller::At)
            }
            Some(Forwarded { client, .. }) => Caller::At(client),
            None if self.is_marked.load(Ordering::Relaxed) => Caller::Behind(self.socket.ip().to_canonical()),
            None => self.direct,
        }
    }

    /// Records that a request has arrived, which has headers of these `names`. `lines` returns the values of its headers
    /// [`FORWARDED_FOR`].
    #[inline]
    pub(crate) fn note_request<'a, L: DoubleEndedIterator<Item = &'a [u8]>>(
        &self,
        mut names: impl Iterator<Item = &'a str>,
        lines: impl FnOnce() -> L,
    ) {
        let is_marked = names.any(|name| MARKS.contains(&name));
        self.is_marked.store(is_marked, Ordering::Relaxed);
        if let Some(trust) = &self.trust {
            trust.claims.lock().forwarded = last_untrusted(&trust.networks, lines());
        } else if is_marked && lines().next().is_some() {
            self.warn("it sends X-Forwarded-For");
        }
    }

    /// Records the address that a gRPC client reports for itself. Only the first one counts.
    pub(crate) fn note_reported(&self, reported: IpAddr) {
        let from = self.socket.ip().to_canonical();
        // A client on this machine connects from the loopback address, and reports that of a network interface.
        let is_local =
            || from.is_loopback() && !reported.is_loopback() && self.proxies.interfaces.addresses().contains(&reported);
        if let Some(trust) = &self.trust {
            trust.claims.lock().reported.get_or_insert(reported);
        } else if reported != from && !self.proxies.has_warned.load(Ordering::Relaxed) && !is_local() {
            self.warn(&format!("its client reports the address {reported}"));
        }
    }

    /// Takes the PROXY header from the beginning of a new connection, if a trusted proxy sends one. Call this after
    /// its greeting.
    pub(super) async fn take_header(&self, stream: &mut TcpStream) -> io::Result<()> {
        let Some(trust) = &self.trust else {
            self.warn("it sends a PROXY header, so its connections fail");
            return Ok(());
        };
        let source = read_header(stream).await.inspect_err(|error| {
            tracing::warn!(proxy = %self.socket, %error, "a PROXY header can't be read; the connection is closed");
        });
        trust.claims.lock().header = source?;
        Ok(())
    }

    #[cold]
    fn warn(&self, sign: &str) {
        if !self.proxies.has_warned.swap(true, Ordering::Relaxed) {
            let from = self.socket.ip().to_canonical();
            tracing::warn!(
                "{from} seems to be a proxy, because {sign}; if it is yours, add it to nacre.trusted-proxies, or all of \
                 its clients count as one"
            );
        }
    }
}

/// Reads a PROXY header and no byte more. Returns `None` for a connection of the proxy itself, such as a health check.
async fn read_header(stream: &mut TcpStream) -> io::Result<Option<SocketAddr>> {
    let (mut header, mut space) = (Vec::new(), [0; 512]);
    loop {
        let (taken, arrived) = (header.len(), stream.peek(&mut space).await?);
        header.extend(space.iter().take(arrived));
        let (source, length) = match ProxyHeader::parse(&header, ParseConfig::default()) {
            Ok((whole, length)) => (Some(whole.proxied_address().map(|both| both.source)), length),
            Err(proxy_header::Error::BufferTooShort) if arrived > 0 => (None, header.len()),
            Err(error) => return Err(io::Error::new(io::ErrorKind::InvalidData, error)),
        };
        stream.read_exact(space.get_mut(..length - taken).unwrap_or_default()).await?;
        if let Some(source) = source {
            return Ok(source);
        }
    }
}

/// Follows the addresses from the last one, which the nearest proxy has added, up to the first that is no trusted proxy.
/// What stands before that, or before a text that is no address, may be invented.
fn last_untrusted<'a>(trusted: &[IpNet], lines: impl DoubleEndedIterator<Item = &'a [u8]>) -> Option<Forwarded> {
    let mut named: Option<Forwarded> = None;
    for entry in lines.rev().flat_map(|line| line.rsplit(|byte| *byte == b',')) {
        let text = str::from_utf8(entry.trim_ascii()).unwrap_or_default();
        let with_port = || text.parse().ok().map(|address: SocketAddr| address.ip().to_canonical());
        let Some(ip) = ip_of(text).or_else(with_port) else { break };
        let proxy =
            named.and_then(|before| if before.client.is_loopback() { before.proxy } else { Some(before.client) });
        named = Some(Forwarded { client: ip, proxy });
        if !is_within(trusted, ip) {
            break;
        }
    }
    named
}
