//! Answers the queries of one connection. Each message follows two bytes with its length.

use std::io;
use std::sync::Arc;

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, BufReader};

use super::message::{Carrier, MAX_DATAGRAM_BYTES, Responder};
use crate::api::dns::Outcome;
use crate::net::conn::{Conn, Phase};
use crate::net::tls::Stream;

/// Serves a connection until it ends, or until the server closes it for one of its limits.
pub(super) async fn converse(responder: Arc<Responder>, stream: Stream, conn: Arc<Conn>) {
    tokio::select! {
        _ = answer_all(&responder, stream, &conn) => {}
        () = conn.ordered_to_end() => {}
    }
}

async fn answer_all(responder: &Responder, stream: Stream, conn: &Conn) -> io::Result<()> {
    // Behind a trusted proxy, the asker is the client that the proxy has named.
    let from = conn.origin().caller().address().unwrap_or(conn.peer().ip()).to_canonical();
    let mut stream = BufReader::with_capacity(MAX_DATAGRAM_BYTES.into(), stream);
    loop {
        let length = stream.read_u16().await?;
        if length > MAX_DATAGRAM_BYTES {
            responder.app.dns.count(Outcome::Malformed);
            return Ok(());
        }
        conn.enter(Phase::Head);
        let mut query = vec![0; length.into()];
        stream.read_exact(&mut query).await?;
        let mut answer = Vec::new();
        responder.respond(&query, from, Carrier::Tcp, &mut answer);
        if let Ok(length @ 1..) = u16::try_from(answer.len()) {
            conn.enter(Phase::Writing);
            answer.splice(..0, length.to_be_bytes());
            stream.write_all(&answer).await?;
        }
        conn.enter(Phase::Idle);
        // Reading from the buffer never yields, so a long pipeline of queries would hold up the other connections.
        tokio::task::coop::consume_budget().await;
    }
}
