//! Finds out which connected clients are alive, and carries out the tasks of the [`keeper`].
//!
//! A client that sends nothing is asked for a sign of life. If it doesn't answer, this node closes the connection. This
//! happens when the client's machine has vanished from the network, because then nobody else closes the connection.

use std::collections::{BTreeMap, HashSet};
use std::io::ErrorKind;
use std::sync::Arc;
use std::time::Duration;

use tokio::net::TcpStream;
use tokio::sync::Semaphore;
use tokio::time::{sleep, timeout};

use super::Grpc;
use super::client::Client;
use super::keeper::{self, Contacts, Intent, Port, Probe, SILENT_MS, Task};
use super::payload::Payload;
use crate::model::InstanceKey;
use crate::model::command::Command;
use crate::wire::grpc::server_request;

/// How often the keeper is asked for its tasks.
const TICK: Duration = Duration::from_millis(100);
/// How often this node looks for silent clients, in ms.
const SWEEP_MS: u64 = 1_000;
/// If such a look is this many ms late, the threads that read the connections have stood still.
const STALL_MS: u64 = 2_000;
/// How often this node looks for lists that it has to send to subscribers. Only lists that can't be sent at once have
/// to wait for this.
const NOTIFY_TICK: Duration = Duration::from_millis(50);
/// Replaces [`NOTIFY_TICK`] while no list waits. It is shorter than any wait of a list, so it delays none.
const IDLE_NOTIFY_TICK: Duration = Duration::from_millis(400);
/// A client that has sent nothing for this many ms loses its connection.
const CLOSE_AFTER_MS: u64 = 13_000;
/// How long to wait for the answer of an instance when this node tries to connect to it.
const CONNECT_WAIT: Duration = Duration::from_secs(1);
/// How many ports of orphans this node tries at the same time. New instances have as many attempts of their own.
const MAX_ATTEMPTS: usize = 64;
/// The largest number of instances in one question to the other members. The others come again or expire.
const MAX_ASKED: usize = 2_000;

impl Grpc {
    /// Checks all clients and orphans again and again. This function never returns.
    pub async fn watch(self: Arc<Self>) {
        if let Some(cluster) = &self.app.cluster {
            let grpc = Arc::downgrade(&self);
            cluster.on_leave(Box::new(move |keys| {
                if let Some(grpc) = grpc.upgrade() {
                    grpc.keeper.lock().note_leave(keys, grpc.app.clock.now_ms());
                }
            }));
        }
        let attempts = [(); 2].map(|()| Arc::new(Semaphore::new(MAX_ATTEMPTS)));
        let mut sweep_ms = self.app.clock.now_ms();
        let (mut reading_since_ms, mut referral) = (sweep_ms, None);
        loop {
            let now_ms = self.app.clock.now_ms();
            if now_ms >= sweep_ms + STALL_MS {
                reading_since_ms = now_ms;
            }
            if now_ms >= sweep_ms {
                sweep_ms = now_ms + SWEEP_MS;
                self.close_silent_connections(now_ms, reading_since_ms);
                self.close_anonymous_subscribers();
                self.repeat_changes(now_ms);
                referral = self.refer_clients(referral, now_ms);
            }
            self.carry_out_tasks(now_ms, &attempts);
            sleep(TICK).await;
        }
    }

    /// Sends new lists to subscribers when they are due. This function never returns.
    pub async fn notify(self: Arc<Self>) {
        let streams = self.app.push.streams();
        loop {
            // When a service has changed, don't wait for the whole tick, because the first change is sent at once.
            let pause = if streams.is_idle() { IDLE_NOTIFY_TICK } else { NOTIFY_TICK };
            let _ = timeout(pause, streams.service_changed()).await;
            // An operator can switch all notifications off. They come later then.
            if self.app.registry.settings().switches().push_enabled {
                streams.tick(self.app.clock.now_ms());
            }
        }
    }

    pub(super) fn all_clients(&self) -> Vec<Arc<Client>> {
        self.clients.lock().values().cloned().collect()
    }

    /// Silence before `reading_since_ms` closes no connection, because the node itself couldn't listen then.
    fn close_silent_connections(&self, now_ms: u64, reading_since_ms: u64) {
        for client in self.all_clients() {
            let silent_ms = client.silent_ms(now_ms);
            if silent_ms.min(now_ms - reading_since_ms) >= CLOSE_AFTER_MS {
                tracing::info!(
                    peer = %client.conn.peer(),
                    silent_ms,
                    "a client sends nothing; its connection is closed"
                );
                client.conn.close();
            } else if silent_ms >= SILENT_MS {
                question(&client);
            }
        }
    }

    fn carry_out_tasks(self: &Arc<Self>, now_ms: u64, [for_orphans, for_new]: &[Arc<Semaphore>; 2]) {
        let cluster = self.app.cluster.as_ref();
        let contacts = cluster.map(|all| Contacts { peers: all.contacts(), is_one_machine: all.is_on_one_machine() });
        let contacts = contacts.unwrap_or_default();
        let client = |connection| self.clients.lock().get(&connection).cloned();
        let heard_ms = |connection| client(connection).map_or(0, |client| now_ms - client.silent_ms(now_ms));
        let (mut asked, mut must_search) = (Vec::new(), false);
        let mut keeper = self.keeper.lock();
        for task in keeper.tick(now_ms, &contacts, &heard_ms) {
            match task {
                Task::Run(command) => self.post(*command),
                Task::Report(key) => cluster.iter().for_each(|all| all.note_beat(&key.service.name, || key.clone())),
                Task::Question(connection) => client(connection).iter().for_each(|client| question(client)),
                Task::Probe(probe) => {
                    let attempts = if probe.orphan.is_some() { for_orphans } else { for_new };
                    tokio::spawn(Arc::clone(self).probe(probe, Arc::clone(attempts)));
                }
                Task::Ask(key, intent) => asked.push((key, intent)),
                Task::Search => must_search = true,
            }
        }
        drop(keeper);
        if !asked.is_empty() {
            asked.truncate(MAX_ASKED);
            tokio::spawn(Arc::clone(self).ask(asked));
        }
        if must_search {
            let grpc = Arc::clone(self);
            tokio::task::spawn_blocking(move || {
                let orphans = keeper::search(&grpc.app.registry, &contacts);
                grpc.keeper.lock().adopt(orphans, now_ms);
            });
        }
    }

    fn post(&self, command: Command) {
        if let Command::Bury(key, _) = &command
            && self.app.registry.find(key).is_some()
        {
            let (service, ip, port) = (&*key.service.name, &*key.ip, key.port);
            tracing::info!(service, ip, port, "an instance was removed, because its process has ended");
        }
        if self.app.commit.post(command).is_err() {
            tracing::debug!("the commit queue is full; the instance of a connected client is looked at again later");
        }
    }

    async fn probe(self: Arc<Self>, probe: Probe, attempts: Arc<Semaphore>) {
        let _attempt = attempts.acquire().await;
        let port = match timeout(CONNECT_WAIT, TcpStream::connect(probe.address)).await {
            Ok(Ok(_)) => Port::Open,
            Ok(Err(error)) if error.kind() == ErrorKind::ConnectionRefused => Port::Refused,
            Ok(Err(_)) | Err(_) => Port::Unknown,
        };
        self.keeper.lock().probed(probe, port, self.app.clock.now_ms());
    }

    async fn ask(self: Arc<Self>, asked: Vec<(InstanceKey, Intent)>) {
        for is_leaving in [false, true] {
            let of_kind: Vec<_> = asked.iter().filter(|(_, intent)| intent.is_leaving() == is_leaving).collect();
            let keys: Vec<_> = of_kind.iter().map(|(key, _)| key.clone()).collect();
            let held = self.held_elsewhere(&keys, is_leaving).await;
            let mut keeper = self.keeper.lock();
            for (key, intent) in of_kind {
                if let Some(command) = keeper.answered(key.clone(), *intent, held.contains(key)) {
                    self.post(command);
                }
            }
        }
    }

    /// Returns those of `keys` that a connection to another member holds.
    pub(super) async fn held_elsewhere(&self, keys: &[InstanceKey], is_leaving: bool) -> HashSet<InstanceKey> {
        match &self.app.cluster {
            Some(cluster) if !keys.is_empty() => cluster.held_elsewhere(keys, is_leaving).await,
            Some(_) | None => HashSet::new(),
        }
    }
}

/// Asks a client for a sign of life, unless it still owes one.
fn question(client: &Client) {
    if client.begin_question() {
        let (id, nothing) = (client.next_request().to_string(), BTreeMap::<&str, &str>::new());
        client.send(Payload::new("ClientDetectionRequest", server_request(&id, "internal", nothing)));
    }
}
