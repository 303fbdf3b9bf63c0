//! Brings new connections to a server, from its own port or from another server.
//!
//! The server for HTTP hands a connection that speaks gRPC over to the server for gRPC. From then on, it counts against
//! the limits of that one, and ends with it, as if it had come through the other port.

use std::io;

use tokio::net::{TcpListener, TcpStream};
use tokio::sync::mpsc;

use super::connections::Connections;
use super::proxy::Origin;
use super::tls::Stream;

/// The connections that another server has opened and hands over.
pub(crate) struct Handover(pub(super) mpsc::Receiver<(Stream, Origin)>);

/// The ways by which connections come to a server.
pub(crate) struct Entrances {
    pub(crate) listener: Option<TcpListener>,
    pub(crate) handover: Option<Handover>,
}

/// A connection that has come through one of the [`Entrances`].
pub(super) enum Arrival {
    Accepted(TcpStream),
    HandedOver(Stream),
}

impl Entrances {
    pub(super) async fn next(&mut self, connections: &Connections) -> io::Result<(Arrival, Origin)> {
        let accepted = async { Some(self.listener.as_ref()?.accept().await) };
        let handed_over = async { self.handover.as_mut()?.0.recv().await };
        tokio::select! {
            Some(accepted) = accepted => accepted.map(|(stream, peer)| {
                // If this option can't be set, answers are sent a little later, but nothing else goes wrong.
                let _ = stream.set_nodelay(true);
                let origin = Origin::new(peer, &connections.proxies).of(&stream);
                (Arrival::Accepted(stream), origin)
            }),
            Some((stream, origin)) = handed_over => Ok((Arrival::HandedOver(stream), origin)),
            else => std::future::pending().await,
        }
    }
}
