//! Answers the queries of one connection. Each message follows two bytes with its length.
//!
//! All connections share one thread. Those of one address take turns, and together give way after a slice of work. So an
//! address gains nothing over the others by many connections or long pipelines.

use std::collections::HashMap;
use std::io;
use std::net::IpAddr;
use std::sync::{Arc, Weak};

use parking_lot::Mutex;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, BufReader};

use super::message::{Carrier, MAX_DATAGRAM_BYTES, Responder};
use crate::api::dns::Outcome;
use crate::net::conn::{Conn, Phase, Watched};
use crate::net::connections::network_of;
use crate::net::tls::Stream;

/// An address gives way after this many bytes of answers. A query counts for [`QUERY_BYTES`] more.
const SLICE_BYTES: usize = 128 << 10;
const QUERY_BYTES: usize = 1 << 10;

/// The bytes that an address has got since it last gave way. The connection that holds the lock has the turn.
type Turn = tokio::sync::Mutex<usize>;

/// The turns of the addresses that have a connection.
#[derive(Default)]
pub(super) struct Turns(Mutex<HashMap<IpAddr, Weak<Turn>>>);

impl Turns {
    fn of(&self, ip: IpAddr) -> Arc<Turn> {
        let (mut all, network) = (self.0.lock(), network_of(ip));
        all.get(&network).and_then(Weak::upgrade).unwrap_or_else(|| {
            let turn = Arc::default();
            all.retain(|_, other| other.strong_count() > 0);
            all.insert(network, Arc::downgrade(&turn));
            turn
        })
    }
}

/// Serves a connection until it ends, or until the server closes it for one of its limits.
pub(super) async fn converse(responder: Arc<Responder>, turns: Arc<Turns>, stream: Stream, conn: Arc<Conn>) {
    tokio::select! {
        _ = answer_all(&responder, &turns, stream, &conn) => {}
        () = conn.ordered_to_end() => {}
    }
}

async fn answer_all(responder: &Responder, turns: &Turns, stream: Stream, conn: &Arc<Conn>) -> io::Result<()> {
    // Behind a trusted proxy, the asker is the client that the proxy has named.
    let from = conn.origin().caller().address().unwrap_or(conn.peer().ip()).to_canonical();
    let turn = turns.of(from);
    let mut stream = BufReader::with_capacity(MAX_DATAGRAM_BYTES.into(), Watched::new(stream, conn.clone()));
    loop {
        let length = stream.read_u16().await?;
        if length > MAX_DATAGRAM_BYTES {
            responder.app.dns.count(Outcome::Malformed);
            return Ok(());
        }
        conn.enter(Phase::Head);
        let mut query = vec![0; length.into()];
        stream.read_exact(&mut query).await?;
        let mut spent = turn.lock().await;
        if *spent >= SLICE_BYTES {
            *spent = 0;
            tokio::task::yield_now().await;
        }
        let mut answer = Vec::new();
        responder.respond(&query, from, Carrier::Tcp, &mut answer);
        *spent += QUERY_BYTES + answer.len();
        drop(spent);
        if let Ok(length @ 1..) = u16::try_from(answer.len()) {
            answer.splice(..0, length.to_be_bytes());
            conn.begin_answer(&answer);
            stream.write_all(&answer).await?;
            stream.flush().await?;
        }
        conn.enter(Phase::Idle);
    }
}
