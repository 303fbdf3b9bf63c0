//! Answers queries that come as datagrams.
//!
//! An answer leaves from the address that its query went to. On a machine with several addresses, the system might choose
//! another one, and the asker would drop the answer. Other machines only get a limited rate of answers, because a forged
//! sender address would turn the node against a third party.

use std::collections::HashMap;
use std::io::{self, IoSliceMut};
use std::net::IpAddr;

use quinn_udp::{RecvMeta, Transmit, UdpSocketState};
use socket2::Socket;
use tokio::io::Interest;
use tokio::net::UdpSocket;
use tokio::task::coop::consume_budget;

use super::message::{Carrier, Responder};
use crate::api::admit::callers::is_local;
use crate::api::dns::Outcome;
use crate::net::proxy::Caller;

/// One system call takes up to this many datagrams.
const BATCH: usize = 8;
/// The system may join datagrams of one sender, up to this size.
const BUFFER_BYTES: usize = 64 << 10;
/// The node asks for a queue of this size, so that a burst of queries isn't lost. The system may grant less.
const QUEUE_BYTES: usize = 1 << 20;
/// If more senders than this appear within a second, the counting begins anew.
const MAX_SENDERS: usize = 1 << 16;

/// The port for UDP.
pub(crate) struct Datagrams {
    socket: UdpSocket,
    state: UdpSocketState,
}

impl Datagrams {
    /// Takes over a bound socket. This must run within the runtime that will serve it.
    pub(crate) fn new(socket: Socket) -> io::Result<Self> {
        let _ = socket.set_recv_buffer_size(QUEUE_BYTES);
        let state = UdpSocketState::new((&socket).into())?;
        Ok(Self { socket: UdpSocket::from_std(socket.into())?, state })
    }

    /// Answers datagrams, and never returns.
    pub(super) async fn serve(self, responder: &Responder) {
        let app = &responder.app;
        let mut rates = Rates::new(app.dns.settings.read().max_rate);
        let mut space = vec![0; BATCH * BUFFER_BYTES];
        let mut buffers: Vec<_> = space.chunks_mut(BUFFER_BYTES).map(IoSliceMut::new).collect();
        let mut arrivals = [RecvMeta::default(); BATCH];
        let mut answer = Vec::new();
        loop {
            // The connections share this thread.
            consume_budget().await;
            let receive = || self.state.recv((&self.socket).into(), &mut buffers, &mut arrivals);
            // An error concerns one datagram, such as an earlier answer that Windows could not deliver.
            let count = self.socket.async_io(Interest::READABLE, receive).await.unwrap_or(0);
            for (arrival, buffer) in arrivals.iter().zip(&buffers).take(count) {
                let from = arrival.addr.ip().to_canonical();
                for query in buffer.get(..arrival.len).unwrap_or_default().chunks(arrival.stride.max(1)) {
                    if rates.is_exceeded(from, app.clock.now_ms()) && !is_local(app, Caller::At(from)) {
                        app.dns.count(Outcome::Limited);
                        continue;
                    }
                    responder.respond(query, from, Carrier::Udp, &mut answer);
                    self.send(&answer, arrival);
                }
            }
        }
    }

    /// An answer that can't be sent at once is dropped, and the asker repeats its query.
    fn send(&self, contents: &[u8], arrival: &RecvMeta) {
        if !contents.is_empty() {
            let transmit =
                Transmit { destination: arrival.addr, src_ip: arrival.dst_ip, contents, ecn: None, segment_size: None };
            let _ = self.state.try_send((&self.socket).into(), &transmit);
        }
    }
}

/// Counts the queries of each sender in the current second.
struct Rates {
    /// 0 allows any number.
    limit: u32,
    second: u64,
    counts: HashMap<IpAddr, u32, foldhash::fast::RandomState>,
}

impl Rates {
    fn new(limit: u32) -> Self {
        Self { limit, second: 0, counts: HashMap::default() }
    }

    /// Counts a query, and returns whether its sender is beyond the limit.
    fn is_exceeded(&mut self, from: IpAddr, now_ms: u64) -> bool {
        let second = now_ms / 1_000;
        if second != self.second || self.counts.len() >= MAX_SENDERS {
            self.second = second;
            self.counts = HashMap::default();
        }
        let count = self.counts.entry(from).or_default();
        *count = count.saturating_add(1);
        self.limit > 0 && *count > self.limit
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_sender_has_its_own_rate_in_each_second() {
        let mut rates = Rates::new(2);
        let queries = [(1, 0), (1, 1), (1, 2), (2, 3), (1, 999), (1, 1_000)];
        let exceeded = queries.map(|(host, now_ms)| rates.is_exceeded([10, 0, 0, host].into(), now_ms));
        assert_eq!(exceeded, [false, false, true, false, true, false]);
        assert!(!Rates::new(0).is_exceeded([10, 0, 0, 1].into(), 0));
    }
}
