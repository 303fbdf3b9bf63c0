//! Finds out which connected clients are alive.
//!
//! A client that sends nothing is asked for a sign of life. If it doesn't answer, this node closes the connection. This
//! happens when the client's machine has vanished from the network, because then nobody else closes the connection.
//! The client's [`Rhythm`] says when it is asked. The keeper decides what its silence means for its instances.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::sleep;

use super::Grpc;
use super::client::Client;
use super::payload::Payload;
use crate::api::admit::callers;
use crate::model::fault::Fault;
use crate::model::return_time::{self, MAX_SILENCE_MS, Rhythm};
use crate::wire::grpc::server_request;

/// How often the times of the latest messages are reported.
const TICK: Duration = Duration::from_millis(100);
/// How often this node looks for silent clients, in ms.
const SWEEP_MS: u64 = 1_000;
/// If such a look is this many ms late, the threads that read the connections have stood still.
const STALL_MS: u64 = 2_000;

impl Grpc {
    /// Checks all clients and orphans again and again. This function never returns.
    pub(crate) async fn watch(self: Arc<Self>) {
        self.instances.listen_to_members();
        let mut sweep_ms = self.app.clock.now_ms();
        let (mut reading_since_ms, mut referral) = (sweep_ms, None);
        loop {
            let now_ms = self.app.clock.now_ms();
            if now_ms >= sweep_ms + STALL_MS || self.app.faults.now() == Fault::Hang {
                reading_since_ms = now_ms;
            }
            if now_ms >= sweep_ms {
                sweep_ms = now_ms + SWEEP_MS;
                self.close_silent_connections(now_ms, reading_since_ms);
                self.close_anonymous_subscribers();
                self.close_refused_clients();
                self.follow_decision();
                self.repeat_changes(now_ms);
                referral = self.refer_clients(referral, now_ms);
            }
            self.report_hearings(now_ms);
            sleep(TICK).await;
        }
    }

    /// Records that a message of the client has arrived.
    pub(super) fn hear(&self, client: &Client) {
        client.hear(self.app.clock.now_ms());
        client.listener().inspect(|listener| listener.hear());
        self.app.note_request(&client.conn);
    }

    pub(super) fn all_clients(&self) -> Vec<Arc<Client>> {
        self.clients.lock().values().cloned().collect()
    }

    /// Silence before `reading_since_ms` closes no connection, because the node itself couldn't listen then.
    fn close_silent_connections(&self, now_ms: u64, reading_since_ms: u64) {
        let mut overdue = BTreeMap::new();
        let needs_answer = self.instances.needs_answer();
        for client in self.all_clients() {
            let silent_ms = client.silent_ms(now_ms);
            let rhythm = client.rhythm();
            if silent_ms >= rhythm.overdue_ms() {
                overdue.insert(client.number, now_ms - silent_ms);
            }
            if silent_ms.min(now_ms - reading_since_ms) >= MAX_SILENCE_MS {
                tracing::info!(
                    peer = %client.conn.peer(),
                    silent_ms,
                    "a client sends nothing; its connection is closed"
                );
                client.conn.close();
            } else if silent_ms >= rhythm.silent_ms() || (needs_answer && rhythm == Rhythm::Quick) {
                question(&client);
            }
        }
        self.instances.note_overdue(&overdue, reading_since_ms);
    }

    /// Some libraries only repeat a refused registration on a new connection, so this closes theirs after a `heal`.
    fn close_refused_clients(&self) {
        if self.app.faults.is_refusing() {
            return;
        }
        for connection in self.instances.take_refused() {
            let Some(client) = self.clients.lock().get(&connection).cloned() else { continue };
            if !client.outbox.client().is_some_and(|info| return_time::retries(&info.agent)) {
                client.conn.close();
            }
        }
    }

    /// Closes the connections of the machines that a reload has let in or locked out. Only on a new connection do all
    /// libraries repeat their registrations and subscriptions.
    fn follow_decision(&self) {
        for client in self.all_clients() {
            if client.had_other_verdict(callers::verdict(&self.app, client.conn.origin().caller())) {
                client.conn.close();
            }
        }
    }

    /// Tells the instances of the connections when each was last heard.
    fn report_hearings(&self, now_ms: u64) {
        let client = |connection| self.clients.lock().get(&connection).cloned();
        let heard_ms = |connection| client(connection).map_or(0, |client| now_ms - client.silent_ms(now_ms));
        self.instances
            .tick(now_ms, &heard_ms, |connection| client(connection).iter().for_each(|client| question(client)));
    }
}

impl Client {
    pub(super) fn rhythm(&self) -> Rhythm {
        self.outbox.client().map(|info| Rhythm::of(&info.agent)).unwrap_or_default()
    }
}

/// Asks a client for a sign of life, unless it still owes one.
pub(super) fn question(client: &Client) {
    if client.begin_question() {
        let (id, nothing) = (client.next_request().to_string(), BTreeMap::<&str, &str>::new());
        client.send(Payload::new("ClientDetectionRequest", server_request(&id, "internal", nothing)));
    }
}
