//! Opens the UDP socket for the datagrams to subscribers and for their acknowledgements. The socket can reach IPv4 and
//! IPv6 addresses.

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

use socket2::{Domain, Protocol, Socket, Type};
use tokio::net::UdpSocket;

/// The size in bytes that this node requests for the send buffer and for the receive buffer. The operating system may
/// grant less.
const BUFFER_BYTES: usize = 4 << 20;

/// A UDP socket on a port that the operating system has chosen.
pub(crate) struct PushSocket {
    socket: UdpSocket,
    /// Whether this is an IPv6 socket. An IPv6 socket needs IPv4 addresses in their mapped form (`::ffff:10.0.0.1`).
    is_v6: bool,
}

impl PushSocket {
    /// Binds a socket to `address`. With `None` it is bound to all local addresses, including IPv6 addresses if the
    /// machine has any. This must run within a tokio runtime.
    pub(crate) fn bind(address: Option<IpAddr>) -> io::Result<Self> {
        match address {
            Some(address) => bind_to(address),
            None => bind_to(Ipv6Addr::UNSPECIFIED.into()).or_else(|_| bind_to(Ipv4Addr::UNSPECIFIED.into())),
        }
    }

    /// Sends a datagram without waiting. The error is `WouldBlock` if the send buffer is full.
    pub(crate) fn try_send(&self, bytes: &[u8], to: SocketAddr) -> io::Result<()> {
        let to = match to.ip() {
            IpAddr::V4(ip) if self.is_v6 => SocketAddr::new(ip.to_ipv6_mapped().into(), to.port()),
            _ => to,
        };
        self.socket.try_send_to(bytes, to).map(|_| ())
    }

    /// Waits until the socket can send again.
    pub(crate) async fn writable(&self) -> io::Result<()> {
        self.socket.writable().await
    }

    /// Waits until a datagram has arrived.
    pub(crate) async fn readable(&self) -> io::Result<()> {
        self.socket.readable().await
    }

    /// Reads the next datagram into `buffer`. Returns its length and the address of the sender. The error is
    /// `WouldBlock` if no datagram has arrived.
    pub(crate) fn try_receive(&self, buffer: &mut [u8]) -> io::Result<(usize, SocketAddr)> {
        let (length, from) = self.socket.try_recv_from(buffer)?;
        Ok((length, SocketAddr::new(from.ip().to_canonical(), from.port())))
    }
}

fn bind_to(address: IpAddr) -> io::Result<PushSocket> {
    let address = SocketAddr::new(address, 0);
    let socket = Socket::new(Domain::for_address(address), Type::DGRAM, Some(Protocol::UDP))?;
    if address.is_ipv6() && address.ip().is_unspecified() {
        socket.set_only_v6(false)?;
    }
    // Many acknowledgements arrive at the same time. Without a larger buffer some of them get lost, and then their
    // datagrams are needlessly sent again.
    let _ = socket.set_recv_buffer_size(BUFFER_BYTES);
    let _ = socket.set_send_buffer_size(BUFFER_BYTES);
    socket.set_nonblocking(true)?;
    socket.bind(&address.into())?;
    let is_v6 = address.is_ipv6();
    Ok(PushSocket { socket: UdpSocket::from_std(socket.into())?, is_v6 })
}
