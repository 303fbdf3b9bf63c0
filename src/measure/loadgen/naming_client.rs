//! Simulates applications that use the Java client of Nacos 2.5, which talks to the server over gRPC.
//!
//! The client connects and does its *duty* at once: it registers an instance or subscribes to services. Then it keeps
//! the connection open. When the connection is lost, the client connects again as soon as it can. A task that runs
//! every 3 s notices that the duty has to be repeated, and tries until it succeeds (`spec/grpc.md` 11).
//!
//! ```text
//! connect, register ... server is down ... try to connect after 0.1, 0.2, 0.3 ... 5 s ... connect ... register
//!                                                                                              |-----|
//!                                                                                              0 to 3 s
//! ```
//!
//! Every client repeats its registration after a restart, whether or not the server still knows the instance. To tell
//! the difference, the simulated client first asks for the list of the service. Real clients don't do that.

use std::ops::Range;
use std::sync::Arc;
use std::time::{Duration, Instant};

use fastrand::Rng;
use serde_json::json;

use super::client::{GrpcConnection, GrpcFault, GrpcStream, Session};
use super::fleet::{Fleet, RequestKind};
use super::lists::{InstanceList, ListedInstances};
use crate::error::{Error, Result};
use crate::grpc::payload::Payload;

/// Time between two runs of the task that repeats lost registrations and subscriptions, in milliseconds.
const REPEAT_INTERVAL_MS: u64 = 3_000;
/// Time without an answer after which a client checks whether the server is still there.
const HEALTH_CHECK_INTERVAL: Duration = Duration::from_secs(5);
/// Number of times that a client sends a health check before it gives the connection up.
const HEALTH_CHECK_ATTEMPTS: u32 = 4;
/// Number of times that a client sends any other request before it gives up.
const ATTEMPTS: u32 = 3;
/// After each failed attempt to connect, the client waits longer by this time.
const RECONNECT_STEP: Duration = Duration::from_millis(100);
/// The longest time between two attempts to connect, as a multiple of [`RECONNECT_STEP`].
const MAX_RECONNECT_STEPS: u32 = 50;
/// How long [`wait_for_grpc`] waits. Servers open their ports for HTTP and gRPC within a short time.
const START_PATIENCE: Duration = Duration::from_secs(10);

/// What a simulated client does as soon as it is connected.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Duty {
    /// Register the instance with this number.
    Register(u32),
    /// Subscribe to the services with these numbers.
    Subscribe(Range<u32>),
}

/// Something that a simulated client has noticed.
#[derive(Debug)]
pub(crate) enum Notice<'a> {
    /// The connection to the server is open.
    Connected,
    /// The server has answered a request after this time, or the client has stopped waiting for the answer.
    Answered(Duration),
    /// The client has done its duty.
    Done {
        /// Whether the server had lost the instance, although the client had registered it earlier.
        was_forgotten: bool,
    },
    /// All attempts to register or subscribe have failed. The client tries again after a few seconds.
    Failed(&'a GrpcFault),
    /// The server doesn't answer health checks, so the client closes the connection.
    Unhealthy,
    /// The connection has ended.
    Disconnected {
        /// Whether the client had done its duty on this connection.
        was_done: bool,
    },
    /// The server has sent the new list of this service.
    Notified(u32, &'a InstanceList),
}

/// How far a client has got with its duty.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Progress {
    /// The client has never done its duty.
    New,
    /// The client has done its duty on the present connection.
    Done,
    /// The client had done its duty, but then the connection was lost.
    Undone,
}

/// A simulated application. `observe` receives everything that its client notices.
pub(crate) struct NamingClient<O> {
    session: Arc<Session>,
    fleet: Arc<Fleet>,
    duty: Duty,
    created: Instant,
    /// The task that repeats lost registrations runs when the time since `created` plus this number is a multiple of
    /// [`REPEAT_INTERVAL_MS`]. So the clients don't register in step, as if they had been started at different times.
    phase_ms: u64,
    observe: O,
}

impl<O: Fn(Notice<'_>) + Send + Sync> NamingClient<O> {
    /// Creates a client without connecting it.
    pub(crate) fn new(session: Arc<Session>, fleet: Arc<Fleet>, duty: Duty, rng: &mut Rng, observe: O) -> Self {
        let phase_ms = rng.u64(0..REPEAT_INTERVAL_MS);
        Self { session, fleet, duty, created: Instant::now(), phase_ms, observe }
    }

    /// Runs the client until its task is cancelled.
    pub(crate) async fn run(self) {
        let mut progress = Progress::New;
        loop {
            let (connection, stream) = self.connect().await;
            (self.observe)(Notice::Connected);
            tokio::select! {
                () = self.receive(stream) => {}
                () = self.work(&connection, &mut progress) => {}
            }
            let was_done = progress == Progress::Done;
            if was_done {
                progress = Progress::Undone;
            }
            (self.observe)(Notice::Disconnected { was_done });
        }
    }

    async fn connect(&self) -> (GrpcConnection, GrpcStream) {
        let mut steps = 1;
        loop {
            if let Ok(opened) = GrpcConnection::open(&self.session).await {
                return opened;
            }
            tokio::time::sleep(RECONNECT_STEP * steps).await;
            steps = (steps + 1).min(MAX_RECONNECT_STEPS);
        }
    }

    /// Answers the requests of the server until the connection ends.
    async fn receive(&self, mut stream: GrpcStream) {
        while let Ok(message) = stream.receive().await {
            let Some(list) = InstanceList::from_grpc(message.json()) else { continue };
            if let Some(service) = self.fleet.service_number(&list.name) {
                (self.observe)(Notice::Notified(service, &list));
            }
        }
    }

    /// Does the duty of this client and checks the health of the connection. Returns when the connection is unusable.
    async fn work(&self, connection: &GrpcConnection, progress: &mut Progress) {
        // An application that has just started registers at once.
        let mut is_due = *progress == Progress::New;
        loop {
            if is_due {
                match self.do_duty(connection, *progress).await {
                    Ok(was_forgotten) => {
                        *progress = Progress::Done;
                        (self.observe)(Notice::Done { was_forgotten });
                    }
                    Err(fault) => {
                        (self.observe)(Notice::Failed(&fault));
                        if fault.ends_connection() {
                            return;
                        }
                    }
                }
            }
            is_due = tokio::select! {
                () = self.until_repetition(), if *progress != Progress::Done => true,
                () = tokio::time::sleep(HEALTH_CHECK_INTERVAL) => false,
            };
            if !is_due && !is_healthy(connection).await {
                return (self.observe)(Notice::Unhealthy);
            }
        }
    }

    /// Waits until the task runs that repeats lost registrations and subscriptions.
    async fn until_repetition(&self) {
        let passed_ms = (self.created.elapsed().as_millis() as u64 + self.phase_ms) % REPEAT_INTERVAL_MS;
        tokio::time::sleep(Duration::from_millis(REPEAT_INTERVAL_MS - passed_ms)).await;
    }

    /// Registers or subscribes. Returns whether the server had lost the instance.
    async fn do_duty(&self, connection: &GrpcConnection, progress: Progress) -> std::result::Result<bool, GrpcFault> {
        match &self.duty {
            Duty::Register(instance) => {
                let was_forgotten = progress == Progress::Undone && !self.is_listed(connection, *instance).await?;
                self.send(connection, self.fleet.grpc_payload(RequestKind::Register, *instance)).await?;
                Ok(was_forgotten)
            }
            Duty::Subscribe(services) => {
                for service in services.clone() {
                    let request = self.fleet.grpc_service_request(service, json!({"subscribe": true, "clusters": ""}));
                    self.send(connection, Payload::new("SubscribeServiceRequest", request.to_string().into_bytes()))
                        .await?;
                }
                Ok(false)
            }
        }
    }

    /// Returns whether the server lists an instance.
    async fn is_listed(&self, connection: &GrpcConnection, instance: u32) -> std::result::Result<bool, GrpcFault> {
        let service = instance % self.fleet.services.max(1);
        let query = self.fleet.grpc_payload(RequestKind::List, service);
        let list = InstanceList::from_grpc(&self.send(connection, query).await?);
        let list = list.ok_or_else(|| GrpcFault::NoAnswer("the answer is not a list".into()))?;
        Ok(ListedInstances::new(&self.fleet, service, &list).numbers.binary_search(&instance).is_ok())
    }

    /// Sends a request until it succeeds, at most [`ATTEMPTS`] times. Returns the content of the answer, or the last
    /// error.
    async fn send(&self, connection: &GrpcConnection, request: Payload) -> std::result::Result<Vec<u8>, GrpcFault> {
        let mut attempt = 1;
        loop {
            let sent = Instant::now();
            let answer = connection.send_payload(request.clone()).await;
            (self.observe)(Notice::Answered(sent.elapsed()));
            match answer {
                Ok(answer) => return Ok(answer.json().to_vec()),
                Err(fault) if attempt == ATTEMPTS || fault.ends_connection() => return Err(fault),
                Err(_) => attempt += 1,
            }
        }
    }
}

async fn is_healthy(connection: &GrpcConnection) -> bool {
    for _ in 0..HEALTH_CHECK_ATTEMPTS {
        if connection.send("HealthCheckRequest", &json!({})).await.is_ok() {
            return true;
        }
    }
    false
}

/// Waits until the server accepts connections over gRPC.
///
/// # Errors
/// [`Error::Unavailable`] when it doesn't do so within a few seconds.
pub(crate) async fn wait_for_grpc(session: &Arc<Session>) -> Result<()> {
    let began = Instant::now();
    loop {
        match GrpcConnection::open(session).await {
            Ok(_) => return Ok(()),
            Err(_) if began.elapsed() < START_PATIENCE => tokio::time::sleep(RECONNECT_STEP).await,
            Err(fault) => {
                let port = session.server.grpc_port;
                return Err(Error::Unavailable(format!("port {port} can't be reached over gRPC: {fault}")));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicUsize, Ordering};

    use parking_lot::Mutex;

    use super::*;
    use crate::measure::loadgen::client::fake_grpc::FakeGrpcServer;

    fn fleet() -> Arc<Fleet> {
        Arc::new(Fleet::new(2, 4, "p", ("public", "G"), None))
    }

    #[tokio::test]
    async fn a_client_finds_out_whether_the_server_has_lost_its_instance() {
        let (requests, queries) = (Arc::new(Mutex::new(Vec::new())), AtomicUsize::new(0));
        let seen = Arc::clone(&requests);
        let server = FakeGrpcServer::start(Vec::new(), move |kind, content| {
            assert_eq!((&content["serviceName"], &content["groupName"]), (&json!("p-00001"), &json!("G")));
            seen.lock().push(kind.to_owned());
            let hosts = match queries.load(Ordering::Relaxed) {
                0 => json!([{"ip": "10.0.0.1", "port": 8080}]),
                _ => json!([{"ip": "10.0.0.3", "port": 8080}]),
            };
            match kind {
                "ServiceQueryRequest" => {
                    queries.fetch_add(1, Ordering::Relaxed);
                    json!({"resultCode": 200, "serviceInfo": {"name": "p-00001", "hosts": hosts}})
                }
                _ if queries.load(Ordering::Relaxed) > 2 => {
                    json!({"resultCode": 500, "errorCode": 500, "message": "no"})
                }
                _ => json!({"resultCode": 200}),
            }
        })
        .await;
        let session = server.session();
        let mut rng = Rng::with_seed(1);
        let client = NamingClient::new(Arc::clone(&session), fleet(), Duty::Register(3), &mut rng, |_: Notice<'_>| {});
        let (connection, _stream) = GrpcConnection::open(&session).await.unwrap();
        for (progress, was_forgotten) in [(Progress::New, false), (Progress::Undone, true), (Progress::Undone, false)] {
            assert_eq!(client.do_duty(&connection, progress).await, Ok(was_forgotten));
        }
        let refused = GrpcFault::Refused { code: 500, message: "no".into() };
        assert_eq!(client.do_duty(&connection, Progress::Undone).await, Err(refused));
        let (query, register) = ("ServiceQueryRequest", "InstanceRequest");
        assert_eq!(*requests.lock(), [register, query, register, query, register, query, register, register, register]);
    }

    #[tokio::test]
    async fn a_client_answers_the_server_and_notices_pushed_lists() {
        let list = json!({"name": "p-00001", "hosts": [{"ip": "10.0.0.1", "port": 8080}]});
        let pushes = vec![
            ("ClientDetectionRequest", json!({"requestId": "7"})),
            ("NotifySubscriberRequest", json!({"requestId": "8", "serviceInfo": list})),
        ];
        let server = FakeGrpcServer::start(pushes, |_, _| json!({"resultCode": 200})).await;
        let (notices, mut noticed) = tokio::sync::mpsc::unbounded_channel();
        let observe = move |notice: Notice<'_>| match notice {
            Notice::Answered(_) => {}
            notice => notices.send(format!("{notice:?}")).unwrap(),
        };
        let client =
            NamingClient::new(server.session(), fleet(), Duty::Subscribe(0..2), &mut Rng::with_seed(1), observe);
        let running = tokio::spawn(client.run());
        let mut seen = Vec::new();
        while seen.len() < 3 {
            seen.push(noticed.recv().await.unwrap());
        }
        seen.sort();
        assert!(
            seen[0] == "Connected" && seen[1].starts_with("Done") && seen[2].starts_with("Notified(1, "),
            "{seen:?}"
        );
        while server.heard().len() < 3 {
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
        running.abort();
        let answers: Vec<_> =
            server.heard().into_iter().map(|(kind, content)| (kind, content["requestId"].clone())).collect();
        let expected = [
            ("ConnectionSetupRequest", json!(null)),
            ("ClientDetectionResponse", json!("7")),
            ("NotifySubscriberResponse", json!("8")),
        ];
        assert_eq!(answers, expected.map(|(kind, id)| (kind.to_owned(), id)));
    }
}
