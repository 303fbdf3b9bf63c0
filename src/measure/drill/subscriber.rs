//! Simulates a client of Nacos 1.x that subscribes to a few services.
//!
//! The client learns of changes in two ways. The server sends a UDP message about each changed service (a push), and
//! the client regularly requests the instance lists (polling). The module `changes` measures the delay of both ways.
//!
//! Like the Java client, the subscriber sends its UDP port with every request for a list, and acknowledges every push.

use std::io::Read as _;
use std::sync::Arc;
use std::time::Duration;

use flate2::read::GzDecoder;
use serde::Deserialize;
use serde_json::Value;
use tokio::net::UdpSocket;

use super::changes::Changes;
use crate::error::{Error, Result};
use crate::measure::loadgen::client::{Connection, Request, Session};
use crate::measure::loadgen::fleet::{Fleet, RequestKind};
use crate::measure::loadgen::lists::InstanceList;

/// The subscriber waits at most this long before it requests an instance list again.
const MAX_POLL_INTERVAL: Duration = Duration::from_secs(60);
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);
/// Size of the largest UDP datagram.
const DATAGRAM_BYTES: usize = 65_536;
/// Maximum size in bytes that a compressed push may have after decompression. A push is the server's UDP message about
/// a changed service.
const MAX_PUSH_BYTES: u64 = 16 << 20;

/// A simulated client that subscribes to some of the services that `nacre drill` has registered.
pub(super) struct Subscriber {
    session: Arc<Session>,
    fleet: Arc<Fleet>,
    /// The UDP socket that receives the server's messages about changed services.
    socket: UdpSocket,
    changes: Arc<Changes>,
}

/// A push: the UDP message by which the server tells a subscriber about a changed service.
#[derive(Deserialize)]
struct Push {
    /// The new instance list as JSON.
    data: String,
    /// Identifies this UDP message. The subscriber sends the value back as an acknowledgement.
    #[serde(rename = "lastRefTime")]
    last_ref_time: Value,
}

impl Subscriber {
    /// Creates a subscriber. Its socket uses the local IP address from which this machine reaches the server, because
    /// servers only send pushes to the address that asks for lists.
    ///
    /// # Errors
    /// [`Error::Setup`] when the socket can't be opened.
    pub(super) async fn new(session: &Arc<Session>, fleet: &Arc<Fleet>, changes: &Arc<Changes>) -> Result<Arc<Self>> {
        let open = async {
            let server = session.server.address;
            let probe = UdpSocket::bind(if server.is_ipv4() { "0.0.0.0:0" } else { "[::]:0" }).await?;
            probe.connect(server).await?;
            UdpSocket::bind((probe.local_addr()?.ip(), 0)).await
        };
        let socket = open.await.map_err(|error| Error::Setup(format!("no UDP socket for pushes: {error}")))?;
        Ok(Arc::new(Self { session: session.clone(), fleet: fleet.clone(), socket, changes: changes.clone() }))
    }

    /// Receives and acknowledges the server's UDP messages about changed services, until the task is cancelled.
    pub(super) async fn receive_pushes(self: Arc<Self>) {
        let mut datagram = vec![0; DATAGRAM_BYTES];
        loop {
            // While the server is down, the socket returns errors about undelivered acknowledgements. They can be
            // ignored.
            let Ok((length, sender)) = self.socket.recv_from(&mut datagram).await else { continue };
            let Some(push) = parse_push(datagram.get(..length).unwrap_or_default()) else { continue };
            let id = push.last_ref_time.to_string();
            let ack =
                format!("{{\"type\": \"push-ack\", \"lastRefTime\":\"{}\", \"data\":\"\"}}", id.trim_matches('"'));
            let _ = self.socket.send_to(ack.as_bytes(), sender).await;
            let Ok(pushed) = serde_json::from_str::<InstanceList>(&push.data) else { continue };
            if let Some(service) = self.fleet.service_number(&pushed.name) {
                self.changes.pushed(service, &pushed);
            }
        }
    }

    /// Requests the instance list of a service again and again until the task is cancelled. The first request is sent
    /// after `delay`.
    pub(super) async fn poll(self: Arc<Self>, service: u32, delay: Duration) {
        let mut request = Request::default();
        self.fleet.write_request(RequestKind::List, service, &mut request);
        if let Ok(address) = self.socket.local_addr() {
            let subscription = format!("udpPort={}&clientIP={}", address.port(), address.ip());
            request.target = request.target.replace("udpPort=0&clientIP=127.0.0.1", &subscription);
        }
        let mut connection = Connection::new(&self.session, REQUEST_TIMEOUT);
        tokio::time::sleep(delay).await;
        let mut failures = 0;
        loop {
            let answer = connection.send(&request).await.ok().filter(|answer| answer.status == 200);
            let list = answer.and_then(|answer| serde_json::from_slice::<InstanceList>(answer.body).ok());
            if let Some(list) = &list {
                self.changes.polled(service, list);
            }
            tokio::time::sleep(poll_interval(list.as_ref(), &mut failures)).await;
        }
    }
}

/// Returns how long to wait before an instance list is requested again. Normally the server's last answer contains this
/// time. While requests fail or lists are empty, the time doubles from 1 s up to a minute.
fn poll_interval(list: Option<&InstanceList>, failures: &mut u32) -> Duration {
    if let Some(list) = list.filter(|list| !list.hosts.is_empty()) {
        *failures = 0;
        return Duration::from_millis(list.cache_millis.clamp(500, 60_000));
    }
    let interval = Duration::from_secs(1 << (*failures).min(6));
    *failures += 1;
    interval.min(MAX_POLL_INTERVAL)
}

/// Parses the server's UDP message about a changed service. The message may be compressed by gzip.
fn parse_push(datagram: &[u8]) -> Option<Push> {
    const GZIP: [u8; 2] = [0x1f, 0x8b];
    if !datagram.starts_with(&GZIP) {
        return serde_json::from_slice(datagram).ok();
    }
    serde_json::from_reader(GzDecoder::new(datagram).take(MAX_PUSH_BYTES)).ok()
}

#[cfg(test)]
mod tests {
    use std::io::Write as _;
    use std::net::IpAddr;

    use super::*;
    use crate::measure::drill::events::EventLog;
    use crate::measure::loadgen::client::fake::FakeServer;

    #[test]
    fn polls_slow_down_while_there_are_no_instances() {
        let list = |hosts: &str| {
            serde_json::from_str::<InstanceList>(&format!(r#"{{"hosts":[{hosts}],"cacheMillis":10000}}"#)).unwrap()
        };
        let (full, empty, mut failures) = (list(r#"{"ip":"10.0.0.1","port":1}"#), list(""), 0);
        let mut seconds = |list: Option<&InstanceList>| poll_interval(list, &mut failures).as_secs();
        assert_eq!([seconds(Some(&full)), seconds(None), seconds(Some(&empty)), seconds(None)], [10, 1, 2, 4]);
        assert_eq!((4..9).map(|_| seconds(None)).collect::<Vec<_>>(), [8, 16, 32, 60, 60]);
        assert_eq!([seconds(Some(&full)), seconds(None)], [10, 1]);
    }

    #[tokio::test]
    async fn a_change_arrives_by_push_and_by_poll_and_pushes_are_acknowledged() {
        let list = r#"{"name":"G@@p-00001","hosts":[{"ip":"10.0.0.9","port":8080}],"cacheMillis":10000}"#;
        let server = FakeServer::start(move |_| FakeServer::ok(list)).await;
        let fleet = Arc::new(Fleet::new(2, 2, "p", ("public", "G"), None));
        let changes = Changes::new(&fleet, &Arc::new(EventLog::new()), 2);
        let subscriber = Subscriber::new(&server.session(), &fleet, &changes).await.unwrap();
        tokio::spawn(Arc::clone(&subscriber).receive_pushes());
        changes.expect(0, IpAddr::from([10, 0, 0, 9]));
        changes.expect(1, IpAddr::from([10, 0, 0, 9]));
        let pusher = UdpSocket::bind("127.0.0.1:0").await.unwrap();
        let push = serde_json::json!({"type": "dom", "data": list, "lastRefTime": 77}).to_string();
        let mut compressed = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::default());
        compressed.write_all(push.as_bytes()).unwrap();
        for datagram in [b"rubbish".as_slice(), b"\x1f\x8brubbish", &compressed.finish().unwrap()] {
            pusher.send_to(datagram, subscriber.socket.local_addr().unwrap()).await.unwrap();
        }
        let mut ack = [0; 200];
        let length = pusher.recv(&mut ack).await.unwrap();
        assert_eq!(&ack[..length], br#"{"type": "push-ack", "lastRefTime":"77", "data":""}"#);
        while changes.arrived()[1].pushed_ms.is_none() {
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
        let poll = tokio::spawn(Arc::clone(&subscriber).poll(0, Duration::ZERO));
        while changes.arrived()[0].polled_ms.is_none() {
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
        poll.abort();
        let changes = changes.arrived();
        assert!(changes[0].pushed_ms.is_none() && changes[1].pushed_ms.is_some() && changes[1].polled_ms.is_none());
    }
}
