//! Exchanges packets with a MySQL server.

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use bytes::BytesMut;
use mysql_common::constants::{Command, StatusFlags};
use mysql_common::io::ParseBuf;
use mysql_common::proto::MySerialize;
use mysql_common::proto::codec::PacketCodec;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::TcpStream;

use super::tls;

/// Maximum size of a packet from the MySQL server, in bytes.
pub(super) const MAX_PACKET: u32 = 1 << 20;
/// The first byte of a packet that reports a success.
pub(super) const OK: u8 = 0;
/// The first byte of a packet that ends the columns or the rows.
pub(super) const END: u8 = 0xfe;
const ERROR: u8 = 0xff;
/// Time limit for closing a connection.
const LEAVE_LIMIT: Duration = Duration::from_millis(500);

/// Why a check has ended early.
#[derive(Debug)]
pub(super) enum Fault {
    /// The server has sent the error with this code.
    Server(u16),
    Io(io::Error),
    Timeout,
    /// The server offers TLS, but the handshake has failed.
    Tls,
    Unreadable,
}

impl From<io::Error> for Fault {
    fn from(error: io::Error) -> Self {
        Self::Io(error)
    }
}

trait Stream: AsyncRead + AsyncWrite + Send + Unpin {}
impl<S: AsyncRead + AsyncWrite + Send + Unpin> Stream for S {}

/// A connection to a server. Dropping it closes the socket.
pub(super) struct Connection {
    stream: Box<dyn Stream>,
    codec: PacketCodec,
    received: BytesMut,
    pub(super) is_encrypted: bool,
}

impl Connection {
    pub(super) async fn open(address: SocketAddr) -> Result<Self, Fault> {
        let (stream, mut codec) = (TcpStream::connect(address).await?, PacketCodec::default());
        stream.set_nodelay(true)?;
        codec.max_allowed_packet = MAX_PACKET as usize;
        Ok(Self { stream: Box::new(stream), codec, received: BytesMut::new(), is_encrypted: false })
    }

    pub(super) async fn encrypt(self, address: SocketAddr) -> Result<Self, Fault> {
        let connector = tls::connector().map_err(|_| Fault::Tls)?;
        let stream = connector.connect(address.ip().into(), self.stream).await.map_err(|_| Fault::Tls)?;
        Ok(Self { stream: Box::new(stream), codec: self.codec, received: BytesMut::new(), is_encrypted: true })
    }

    /// Returns the next packet, unless it is an error.
    pub(super) async fn receive(&mut self) -> Result<Vec<u8>, Fault> {
        let mut packet = Vec::new();
        while !self.codec.decode(&mut self.received, &mut packet).map_err(|_| Fault::Unreadable)? {
            self.received.reserve(4_096);
            if self.stream.read_buf(&mut self.received).await? == 0 {
                return Err(Fault::Unreadable);
            }
        }
        match *packet {
            [ERROR, low, high, ..] => Err(Fault::Server(u16::from_le_bytes([low, high]))),
            _ => Ok(packet),
        }
    }

    pub(super) async fn send(&mut self, mut packet: &[u8]) -> Result<(), Fault> {
        let mut framed = BytesMut::new();
        self.codec.encode(&mut packet, &mut framed).map_err(|_| Fault::Unreadable)?;
        self.stream.write_all(&framed).await?;
        Ok(self.stream.flush().await?)
    }

    pub(super) async fn command(&mut self, command: Command, text: &str) -> Result<(), Fault> {
        self.codec.reset_seq_id();
        self.send(&[&[command as u8], text.as_bytes()].concat()).await
    }

    pub(super) async fn leave(mut self) {
        // The result of the check is already known, so errors don't matter.
        let _ = tokio::time::timeout(LEAVE_LIMIT, self.command(Command::COM_QUIT, "")).await;
    }
}

pub(super) fn encoded(packet: &impl MySerialize) -> Vec<u8> {
    let mut bytes = Vec::new();
    packet.serialize(&mut bytes);
    bytes
}

/// Whether another result follows the one that ends with `packet`.
pub(super) fn announces_more(packet: &[u8]) -> Option<bool> {
    let mut fields = ParseBuf(packet);
    // The status follows either the number of changed rows and the last id, or the number of warnings.
    if fields.checked_eat_u8()? == OK {
        fields.checked_eat_lenenc_int().and(fields.checked_eat_lenenc_int())?;
    } else {
        fields.checked_eat_u16_le()?;
    }
    Some(
        StatusFlags::from_bits_truncate(fields.checked_eat_u16_le()?).contains(StatusFlags::SERVER_MORE_RESULTS_EXISTS),
    )
}
