//! Finds out which connected clients are alive, and records this for their instances.
//!
//! - As long as a client is connected and sends something from time to time, its instances get a heartbeat every few
//!   seconds.
//! - A client that sends nothing is asked for a sign of life. If it doesn't answer, this node closes the connection.
//!   This happens when the client's machine has vanished from the network, because then nobody else closes the
//!   connection.
//! - After the end of a connection, its instances wait for the return of their client. They are called orphans then
//!   (see [`holders`](super::holders)). But if an orphan accepted connections before and refuses them now, its process
//!   has ended, and it is removed at once.

use std::io::ErrorKind;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use tokio::net::TcpStream;
use tokio::task::{JoinHandle, JoinSet};
use tokio::time::{MissedTickBehavior, interval, timeout};

use super::Grpc;
use super::client::Client;
use super::holders::beat;
use super::payload::Payload;
use crate::model::InstanceKey;
use crate::model::fact::{SAME_BEAT_MS, Version};
use crate::registry::Lookup;
use crate::wire::grpc::server_request;

/// How often this node looks for silent clients.
const TICK: Duration = Duration::from_secs(1);
/// How often this node looks for lists that it has to send to subscribers. Only lists that can't be sent at once have
/// to wait for this.
const NOTIFY_TICK: Duration = Duration::from_millis(50);
/// The instances of a living client get a heartbeat, and orphans are checked, once in this many ticks.
const TICKS_PER_BEAT: u64 = 5;
/// A client that has sent nothing for this many ms is asked for a sign of life. All known clients send something at
/// least every 5 s.
const ASK_AFTER_MS: u64 = 8_000;
/// A client that has sent nothing for this many ms loses its connection.
const CLOSE_AFTER_MS: u64 = 13_000;
/// How long to wait for the answer of an instance when this node tries to connect to it.
const CONNECT_WAIT: Duration = Duration::from_secs(1);
/// How many instances this node tries to connect to at the same time when it checks orphans.
const MAX_ATTEMPTS: usize = 64;

impl Grpc {
    /// Checks all clients and orphans again and again. This function never returns.
    pub async fn watch(self: Arc<Self>) {
        let mut ticks = interval(TICK);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let mut count: u64 = 0;
        let mut checking: Option<JoinHandle<()>> = None;
        loop {
            tokio::select! {
                            _ = ticks.tick() => {
                                count += 1;
                                self.close_silent_connections();
            self.close_anonymous_subscribers();
                                if count.is_multiple_of(TICKS_PER_BEAT) {
                                    self.beat();
                                    // Checking many orphans can take minutes if their network is down. Don't begin again before
                                    // that has ended.
                                    if checking.as_ref().is_none_or(JoinHandle::is_finished) {
                                        let orphans = self.holders.lock().orphans();
                                        checking = Some(tokio::spawn(Arc::clone(&self).check_orphans(orphans)));
                                    }
                                }
                            }
                            // When a process ends, its connection ends too. So check these instances at once.
                            () = self.wake.notified() => {
                                let released = std::mem::take(&mut *self.released.lock());
                                tokio::spawn(Arc::clone(&self).check_orphans(released));
                            }
                        }
        }
    }

    /// Sends new lists to subscribers when they are due. This function never returns.
    pub async fn notify(self: Arc<Self>) {
        let streams = self.app.push.streams();
        loop {
            // When a service has changed, don't wait for the whole tick, because the first change is sent at once.
            let _ = timeout(NOTIFY_TICK, streams.service_changed()).await;
            // An operator can switch all notifications off. They come later then.
            if self.app.registry.settings().switches().push_enabled {
                streams.tick(self.app.clock.now_ms());
            }
        }
    }

    pub(super) fn all_clients(&self) -> Vec<Arc<Client>> {
        self.clients.lock().values().cloned().collect()
    }

    fn close_silent_connections(&self) {
        let now_ms = self.app.clock.now_ms();
        for client in self.all_clients() {
            let silent_ms = client.silent_ms(now_ms);
            if silent_ms >= CLOSE_AFTER_MS {
                tracing::info!(
                    peer = %client.conn.peer(),
                    silent_ms,
                    "a client sends nothing; its connection is closed"
                );
                client.conn.close();
            } else if silent_ms >= ASK_AFTER_MS && client.begin_question() {
                let id = client.next_request().to_string();
                let nothing = std::collections::BTreeMap::<&str, &str>::new();
                client.send(Payload::new("ClientDetectionRequest", server_request(&id, "internal", nothing)));
            }
        }
    }

    /// Records a heartbeat for the instances of all clients that have sent something lately.
    fn beat(&self) {
        let now_ms = self.app.clock.now_ms();
        for client in self.all_clients() {
            if client.silent_ms(now_ms) >= ASK_AFTER_MS {
                continue;
            }
            let keys = self.holders.lock().of(client.number);
            keys.into_iter().for_each(|key| self.beat_instance(key, now_ms));
        }
    }

    fn beat_instance(&self, key: InstanceKey, now_ms: u64) {
        if let Some(cluster) = &self.app.cluster {
            cluster.note_beat(&key.service.name, || key.clone());
        }
        let member = self.app.cluster.as_ref().map(|_| self.app.commit.time().node());
        let Some(command) = beat(&self.app.registry, key.clone(), now_ms, member) else { return };
        // The client may have deregistered the instance a moment ago. Then `command` must not register it again. While
        // `holders` is locked, no client can deregister an instance.
        let holders = self.holders.lock();
        if holders.has_connection(&key) && self.app.commit.post(command).is_err() {
            tracing::debug!("the commit queue is full; the next heartbeat tries again");
        }
    }

    /// Checks the orphans `keys`, and removes those whose processes have ended.
    async fn check_orphans(self: Arc<Self>, keys: Vec<InstanceKey>) {
        let mut attempts = JoinSet::new();
        for key in keys {
            let Lookup { service: Some(service), slot: Some(slot) } = self.app.registry.look_up(&key) else {
                self.holders.lock().forget_orphan(&key);
                continue;
            };
            let Some(since_ms) = self.holders.lock().orphan_since_ms(&key) else { continue };
            let client = slot.with(|known| known.connected_client().map(|client| (client.node, client.is_reachable)));
            let (node, is_reachable) = client.unwrap_or_default();
            // The client may be connected to another node: either it has registered the instance there, or that node
            // has reported a sign of life since this connection ended. Then only the other node may remove the
            // instance, because a client that stays connected never registers it again.
            let is_of_other = self.app.cluster.is_some() && node != self.app.commit.time().node();
            if is_of_other || service.heard_ms(&slot) >= since_ms + SAME_BEAT_MS {
                self.holders.lock().forget_orphan(&key);
                continue;
            }
            let Some(address) = address(&key).filter(|_| is_reachable) else { continue };
            if attempts.len() >= MAX_ATTEMPTS {
                attempts.join_next().await;
            }
            let (grpc, version) = (Arc::clone(&self), slot.with(|known| known.version));
            attempts.spawn(async move {
                let refused = |error: std::io::Error| error.kind() == ErrorKind::ConnectionRefused;
                if let Ok(Err(error)) = timeout(CONNECT_WAIT, TcpStream::connect(address)).await
                    && refused(error)
                {
                    grpc.remove_dead(&key, version).await;
                }
            });
        }
        attempts.join_all().await;
    }

    /// Removes an instance whose process has ended, unless its client has returned in the meantime.
    async fn remove_dead(&self, key: &InstanceKey, version: Version) {
        let removal = {
            // Add the command to the queue while `holders` is locked. If the client returns after this moment, its
            // registration is carried out after the removal, so the instance exists again.
            let mut holders = self.holders.lock();
            let Some((command, stamp)) = holders.remove_dead(key, version) else { return };
            self.app.commit.enqueue(command, stamp)
        };
        let removed = match removal {
            Ok(outcome) => outcome.await,
            Err(error) => Err(error),
        };
        let (service, ip, port) = (&*key.service.name, &*key.ip, key.port);
        match removed {
            Ok(_) => tracing::info!(service, ip, port, "an instance was removed, because its process has ended"),
            Err(error) => {
                tracing::warn!(
                    service,
                    ip,
                    port,
                    %error,
                    "an instance can't be removed yet, although its process has ended"
                );
                self.holders.lock().add_orphan(key.clone(), self.app.clock.now_ms());
            }
        }
    }
}

/// Returns the address of an instance. Returns `None` if the instance has a host name instead of an IP address, or no
/// valid port.
pub(super) fn address(key: &InstanceKey) -> Option<SocketAddr> {
    let port = u16::try_from(key.port).ok().filter(|port| *port > 0)?;
    Some(SocketAddr::new(key.ip.parse::<IpAddr>().ok()?.to_canonical(), port))
}
