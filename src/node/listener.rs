//! Binds and opens the port for clients.
//!
//! The port is bound at the very beginning of the start, so that a second process on the same port fails before it
//! touches any data. Connections are refused until the stored data have been read and the node listens.
//!
//! A killed process keeps its ports and locks until Linux has freed its memory. So a start waits a little for them.

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::{Duration, Instant};

use socket2::{Domain, Socket, Type};
use tokio::net::TcpListener;

use super::dns::DnsSockets;
use super::files::Files;
use crate::api::App;
use crate::error::{Error, Result};
use crate::net::server::{Limits, Server};
use crate::os::network::share_with_closing;
use crate::registry::EXPIRY_GRACE_MS;
use crate::settings::{Config, GrpcPort};

/// Number of connections that may wait until the node accepts them. After a restart, thousands of clients connect at
/// the same time. Linux uses a lower number if `net.core.somaxconn` is lower.
const BACKLOG: i32 = 8192;

/// Clients that use gRPC add this number to the HTTP port.
const GRPC_OFFSET: u16 = 1000;

/// How many times the node tries to find a free port whose port for gRPC is free too.
const MAX_ATTEMPTS: u32 = 100;

/// The ports for temporary use that leave room for the port for gRPC.
const DRAWN_PORTS: RangeInclusive<u16> = 49_152..=u16::MAX - GRPC_OFFSET;

/// How long a start waits for something that another process holds.
const RELEASE_WAIT: Duration = Duration::from_secs(5);
const RELEASE_POLL: Duration = Duration::from_millis(10);

/// How often the node looks whether clients can reach it. This is shorter than the grace after a timeout.
const DEAFNESS_POLL: Duration = Duration::from_millis(EXPIRY_GRACE_MS / 2);

/// The ports of a node. No other process can use them any more, but connections are refused until the node listens on
/// them.
pub(super) struct Sockets {
    /// For clients that use HTTP.
    pub(super) http: Socket,
    /// For clients that use gRPC. `None` if that is switched off, or only uses the port for HTTP.
    pub(super) grpc: Option<Socket>,
    /// For metrics. `None` if they are only served on the port for clients.
    pub(super) metrics: Option<Socket>,
    pub(super) dns: Option<DnsSockets>,
    pub(super) files: Files,
}

impl Sockets {
    pub(super) fn bind(config: &Config) -> Result<Self> {
        let (http, grpc) = bind_pair(config)?;
        let metrics = config.metrics.bind.map(|(address, port)| bind(address, port)).transpose()?;
        let files = Files::obtain(config, 1 + usize::from(config.grpc_port != GrpcPort::Off));
        let dns = if config.dns.is_enabled { Some(DnsSockets::bind(config, files.dns)?) } else { None };
        Ok(Self { http, grpc, metrics, dns, files })
    }
}

/// Returns the limits for clients that use HTTP.
pub(super) fn limits(config: &Config) -> Limits {
    Limits {
        max_connections: config.http.max_connections,
        max_head_bytes: config.http.max_header_bytes,
        head_timeout_ms: config.http.head_timeout_ms,
        body_timeout_ms: config.http.body_timeout_ms,
        idle_timeout_ms: config.http.idle_timeout_ms,
        drain_ms: config.http.drain_ms,
        ..Limits::default()
    }
}

/// Keeps the time in which one of the `servers` accepts nobody from counting against instances. This never returns.
pub(super) async fn excuse_silence(app: Arc<App>, servers: [Server; 2]) {
    loop {
        tokio::time::sleep(DEAFNESS_POLL).await;
        if servers.iter().any(Server::is_deaf) {
            app.registry.hearing().excuse(app.clock.now_ms());
        }
    }
}

/// Repeats `attempt` while its result says that another process holds `what`, for at most [`RELEASE_WAIT`].
pub(super) fn until_released<T>(what: &str, attempt: impl Fn() -> T, is_taken: impl Fn(&T) -> bool) -> T {
    let (end, mut result) = (Instant::now() + RELEASE_WAIT, attempt());
    if is_taken(&result) {
        tracing::info!("waiting up to {RELEASE_WAIT:?} for another process to release {what}");
    }
    while is_taken(&result) && Instant::now() < end {
        std::thread::sleep(RELEASE_POLL);
        result = attempt();
    }
    result
}

/// Binds a port without listening yet, so clients are refused until [`listen`] is called. If `address` is `None`, the
/// port is bound on all IPv4 and IPv6 addresses.
///
/// # Errors
/// [`Error::Setup`] when another process keeps using the port or this machine doesn't have the address.
pub(super) fn bind(address: Option<IpAddr>, port: u16) -> Result<Socket> {
    bind_as(address, port, if port == 0 { Choice::Free } else { Choice::Given })
}

/// Binds one port for TCP and for UDP, and returns the sockets in this order.
pub(super) fn bind_with_udp(address: Option<IpAddr>, wanted: u16) -> Result<(Socket, Socket)> {
    if wanted != 0 {
        return Ok((bind(address, wanted)?, bind_as(address, wanted, Choice::Udp)?));
    }
    for _ in 0..MAX_ATTEMPTS {
        let tcp = bind(address, 0)?;
        if let Some(udp) = port(&tcp).and_then(|port| try_bind(address, port, Choice::Udp).ok()) {
            return Ok((tcp, udp));
        }
    }
    Err(Error::Setup("no port was found that is free for TCP and UDP".into()))
}

fn bind_as(address: Option<IpAddr>, port: u16, choice: Choice) -> Result<Socket> {
    let place = address.map_or_else(|| format!("port {port}"), |address| SocketAddr::new(address, port).to_string());
    let is_taken = |tried: &io::Result<_>| tried.as_ref().is_err_and(|error| error.kind() == io::ErrorKind::AddrInUse);
    until_released(&place, || try_bind(address, port, choice), is_taken).map_err(|error| match error.kind() {
        io::ErrorKind::AddrInUse => Error::Setup(format!("{place} is in use by another process")),
        _ => Error::Setup(format!("can't listen on {place}: {error}")),
    })
}

/// Says how a port is bound, which for TCP depends on who has chosen it.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Choice {
    /// The settings name it. Connections of an earlier process may still be closing there.
    Given,
    /// The node has picked it, so no other socket may have it. That includes one of a node that doesn't listen yet.
    Free,
    /// The port is one for UDP. It is never shared, because the other socket would get some of the datagrams.
    Udp,
}

fn try_bind(address: Option<IpAddr>, port: u16, choice: Choice) -> io::Result<Socket> {
    let bind_to = |address| bind_to(address, choice);
    match address {
        Some(address) => bind_to(SocketAddr::new(address, port)),
        None => bind_to(SocketAddr::new(Ipv6Addr::UNSPECIFIED.into(), port)).or_else(|error| match error.kind() {
            io::ErrorKind::AddrInUse | io::ErrorKind::PermissionDenied => Err(error),
            _ => bind_to(SocketAddr::new(Ipv4Addr::UNSPECIFIED.into(), port)),
        }),
    }
}

/// Binds the port for HTTP and the one for gRPC, which usually is the HTTP port plus 1000. If the operating system
/// chooses the HTTP port, this function tries again until the port for gRPC is free too.
///
/// # Errors
/// [`Error::Setup`] when one of the ports can't be used.
pub(super) fn bind_pair(config: &Config) -> Result<(Socket, Option<Socket>)> {
    let http = bind(config.bind, config.port)?;
    let advised = |error| Error::Setup(format!("{error}; nacre.grpc.port sets another port for gRPC, or off"));
    let grpc_port = match config.grpc_port {
        GrpcPort::Off => return Ok((http, None)),
        GrpcPort::Other(same) if Some(same) == port(&http) => return Ok((http, None)),
        GrpcPort::Other(port) => Ok(port),
        GrpcPort::Usual if config.port == 0 => {
            let (http, grpc) = free_pair(http, config.bind).map_err(advised)?;
            return Ok((http, Some(grpc)));
        }
        GrpcPort::Usual => usual_grpc_port(config.port),
    };
    Ok((http, Some(grpc_port.and_then(|port| bind(config.bind, port)).map_err(advised)?)))
}

/// Binds the port for gRPC that belongs to `first`, or else a random pair. Asking the system again wouldn't help, because
/// macOS and Windows give out their ports in order, and Windows reserves hundreds in a row.
fn free_pair(first: Socket, address: Option<IpAddr>) -> Result<(Socket, Socket)> {
    let take = |port| try_bind(address, port, Choice::Free).ok();
    let drawn = (1..MAX_ATTEMPTS).filter_map(|_| take(fastrand::u16(DRAWN_PORTS)));
    for http in std::iter::once(first).chain(drawn) {
        if let Some(grpc) = port(&http).and_then(|port| port.checked_add(GRPC_OFFSET)).and_then(take) {
            return Ok((http, grpc));
        }
    }
    Err(Error::Setup(format!("no two free ports were found that are {GRPC_OFFSET} apart")))
}

fn usual_grpc_port(port: u16) -> Result<u16> {
    let too_high = || Error::Setup(format!("the port for gRPC would be {port} + {GRPC_OFFSET}, which is too high"));
    port.checked_add(GRPC_OFFSET).ok_or_else(too_high)
}

fn bind_to(address: SocketAddr, choice: Choice) -> io::Result<Socket> {
    let kind = if choice == Choice::Udp { Type::DGRAM } else { Type::STREAM };
    let socket = Socket::new(Domain::for_address(address), kind, None)?;
    if address.is_ipv6() && address.ip().is_unspecified() {
        socket.set_only_v6(false)?;
    }
    // Sockets that all have this option can share a port until one of them listens. Connections inherit it, and need it
    // so that the next process can bind the port while they are closing.
    if choice == Choice::Given {
        share_with_closing(&socket)?;
    }
    socket.bind(&address.into())?;
    if choice != Choice::Udp {
        share_with_closing(&socket)?;
    }
    Ok(socket)
}

/// Returns the port to which `socket` is bound. If port 0 was requested, this is the port that the operating system has
/// chosen.
pub(super) fn port(socket: &Socket) -> Option<u16> {
    Some(socket.local_addr().ok()?.as_socket()?.port())
}

/// Starts to accept connections. Must be called within the Tokio runtime.
///
/// # Errors
/// [`Error::Setup`] when the operating system refuses to listen.
pub(super) fn listen(socket: Socket) -> Result<TcpListener> {
    let listen = || {
        socket.listen(BACKLOG)?;
        socket.set_nonblocking(true)?;
        TcpListener::from_std(socket.into())
    };
    listen().map_err(|error: io::Error| match error.kind() {
        io::ErrorKind::AddrInUse => Error::Setup("the port is in use by another process".into()),
        _ => Error::Setup(format!("can't listen: {error}")),
    })
}

#[cfg(test)]
mod tests {
    use std::collections::HashSet;

    use super::*;
    use crate::settings::Flags;

    #[test]
    fn a_free_port_without_room_for_grpc_is_replaced() {
        let address = Some(Ipv4Addr::LOCALHOST.into());
        let free = |ports: RangeInclusive<u16>| ports.filter_map(|at| try_bind(address, at, Choice::Free).ok());
        let (blocked, _blocker) = free_pair(free(60_000..=64_000).next().unwrap(), address).unwrap();
        for first in [free(64_536..=65_535).next().unwrap(), blocked] {
            let unfit = port(&first);
            let (http, grpc) = free_pair(first, address).unwrap();
            assert_ne!(port(&http), unfit);
            assert_eq!(port(&http).unwrap() + GRPC_OFFSET, port(&grpc).unwrap());
        }
    }

    /// Linux picks from about 7,000 ports, so several of so many nodes find their second port taken.
    #[test]
    fn nodes_that_choose_their_ports_at_once_share_none() {
        let folder = tempfile::tempdir().unwrap();
        let (home, bind) = (Some(folder.path().into()), Some("127.0.0.1".into()));
        let config = Config::load(&Flags { home, bind, port: Some("0".into()), ..Flags::default() }, []).unwrap();
        for _ in 0..20 {
            let pairs = (0..100).map(|_| bind_pair(&config).unwrap());
            let sockets: Vec<_> = pairs.flat_map(|(http, grpc)| [http, grpc.unwrap()]).collect();
            assert_eq!(sockets.iter().map(port).collect::<HashSet<_>>().len(), sockets.len());
        }
    }
}
