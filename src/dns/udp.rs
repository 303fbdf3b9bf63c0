//! Answers queries that come as datagrams.
//!
//! An answer leaves from the address that its query went to. On a machine with several addresses, the system might choose
//! another one, and the asker would drop the answer. Other machines only get a limited rate of answers, because a forged
//! sender address would turn the node against a third party.
//!
//! The socket is polled without tokio, which would also wake the thread after each answer that has left. On a node that
//! isn't busy, that costs a third more CPU time.

use std::collections::HashMap;
use std::io::{self, ErrorKind, IoSliceMut};
use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use mio::net::UdpSocket;
use mio::{Events, Interest, Poll, Token, Waker};
use quinn_udp::{BATCH_SIZE, RecvMeta, Transmit, UdpSocketState};
use socket2::Socket;

use super::message::{Carrier, Responder};
use crate::api::admit::callers::is_local;
use crate::api::dns::Outcome;
use crate::net::proxy::Caller;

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
    poll: Poll,
    stop: Arc<Stop>,
}

struct Stop {
    is_wanted: AtomicBool,
    waker: Waker,
}

/// Ends [`Datagrams::serve`] when it is dropped.
pub(super) struct StopOnDrop(Arc<Stop>);

impl Drop for StopOnDrop {
    fn drop(&mut self) {
        self.0.is_wanted.store(true, Ordering::Release);
        let _ = self.0.waker.wake();
    }
}

impl Datagrams {
    /// Takes over a bound socket.
    pub(crate) fn new(socket: Socket) -> io::Result<Self> {
        let _ = socket.set_recv_buffer_size(QUEUE_BYTES);
        let state = UdpSocketState::new((&socket).into())?;
        let mut socket = UdpSocket::from_std(socket.into());
        let poll = Poll::new()?;
        poll.registry().register(&mut socket, Token(0), Interest::READABLE)?;
        let stop = Stop { is_wanted: AtomicBool::new(false), waker: Waker::new(poll.registry(), Token(1))? };
        Ok(Self { socket, state, poll, stop: Arc::new(stop) })
    }

    pub(super) fn stop_on_drop(&self) -> StopOnDrop {
        StopOnDrop(self.stop.clone())
    }

    /// Answers datagrams, and blocks until it is stopped.
    pub(super) fn serve(mut self, responder: &Responder) {
        let app = &responder.app;
        let mut rates = Rates::new(app.dns.settings.read().max_rate);
        let mut space = vec![0; BATCH_SIZE * BUFFER_BYTES];
        let mut buffers: Vec<_> = space.chunks_mut(BUFFER_BYTES).map(IoSliceMut::new).collect();
        let mut arrivals = [RecvMeta::default(); BATCH_SIZE];
        let mut events = Events::with_capacity(2);
        let mut answer = Vec::new();
        while !self.stop.is_wanted.load(Ordering::Acquire) {
            let count = match self.socket.try_io(|| self.state.recv((&self.socket).into(), &mut buffers, &mut arrivals))
            {
                Ok(count) => count,
                Err(error) if error.kind() == ErrorKind::WouldBlock => 0,
                // This only concerns one datagram, such as an earlier answer that Windows could not deliver.
                Err(_) => continue,
            };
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
            // A batch that isn't full has emptied the queue. The wait only fails if a signal interrupts it.
            if count < BATCH_SIZE {
                let _ = self.poll.poll(&mut events, None);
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
