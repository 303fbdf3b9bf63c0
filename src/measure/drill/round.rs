//! Runs the rounds of `nacre drill`: starts the simulated clients, then stops and starts the server once per round.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use fastrand::Rng;
use futures_util::stream::{self, StreamExt as _};
use serde::Serialize;
use tokio::sync::Notify;
use tokio::task::JoinSet;

use super::changes::{Change, Changes};
use super::client::{BeatingClient, survey_lists};
use super::events::{Entry, Event, EventLog};
use super::figures::{Figures, Moments};
use super::process::ServerProcess;
use super::subscriber::Subscriber;
use crate::error::{Error, Result};
use crate::measure::drill::flags::DrillFlags;
use crate::measure::loadgen::client::{Connection, GrpcConnection, Request, Session};
use crate::measure::loadgen::fleet::{self, Fleet, RequestKind};
use crate::measure::loadgen::fleet_connection::FleetConnection;
use crate::measure::loadgen::naming_client::{Duty, NamingClient, Notice};
use crate::measure::loadgen::report::Progress;
use crate::os::task::erased;

/// Time between two checks of a condition that `nacre drill` waits for, such as the first answer of the server.
pub(super) const CHECK_INTERVAL: Duration = Duration::from_millis(20);
/// The charts in the report begin this long before each stop of the server.
const LEAD_TIME: Duration = Duration::from_secs(2);
/// Maximum number of clients that register or deregister at the same time.
const PARALLEL_REQUESTS: usize = 32;
/// Maximum number of services that the simulated subscriber watches. After each restart of the server, `nacre drill`
/// registers an instance in each of them and measures when the subscriber learns of it.
const SUBSCRIBED_SERVICES: u32 = 10;
/// The default of `--settle` for clients that use gRPC. After a long downtime, they need up to 5 s to connect and 3 s
/// to register or subscribe again. Then the server pushes the lists.
const GRPC_SETTLE: Duration = Duration::from_secs(10);
/// Before the first restart, `nacre drill` tests whether pushes (UDP messages about changed services) arrive at all.
/// The test waits at most this long for a push.
const PUSH_PATIENCE: Duration = Duration::from_secs(4);

/// The results of one restart of the server.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub(super) struct Round {
    pub(super) figures: Figures,
    /// Whether all instance lists were complete again after the restart, and stayed complete for the time that the flag
    /// `--settle` requires.
    pub(super) settled: bool,
    /// How long the simulated subscriber took to notice new instances. After the restart of the server, `nacre drill`
    /// registers one new instance in each subscribed service.
    pub(super) changes: Vec<Change>,
    /// Milliseconds that a push (a UDP message about a changed service) took while the server still ran normally. With
    /// `None`, no push arrived at all. Then the report doesn't count lost pushes.
    pub(super) push_before_ms: Option<u64>,
    #[serde(skip)]
    pub(super) moments: Moments,
    /// What the simulated clients observed in this round, for the charts in the report. The events begin 2 s before
    /// `nacre drill` stopped the server, so that the charts also show normal operation.
    #[serde(skip)]
    pub(super) entries: Vec<Entry>,
}

impl Round {
    /// Returns how many changes after the restart were never pushed to the subscriber. A push is a UDP message about a
    /// changed service.
    pub(super) fn lost_pushes(&self) -> usize {
        self.changes.iter().filter(|change| change.pushed_ms.is_none()).count()
    }
}

/// A running restart test (`nacre drill`): the server and its simulated clients.
pub(super) struct Drill<'a> {
    flags: &'a DrillFlags,
    session: Arc<Session>,
    fleet: Arc<Fleet>,
    server: &'a mut ServerProcess,
    log: Arc<EventLog>,
    changes: Arc<Changes>,
    /// Signals each restart of the server to the task that reads the instance lists.
    restarted: Arc<Notify>,
    /// The tasks of all simulated clients.
    tasks: JoinSet<()>,
    /// With `--grpc`, this connection registers the additional instances. It stays open, because the server removes the
    /// instances of a closed connection.
    grpc: Option<FleetConnection>,
    progress: &'a Progress,
    push_before_ms: Option<u64>,
}

impl<'a> Drill<'a> {
    /// Starts the server unless it runs already. Then registers all clients and waits until all instance lists are
    /// complete.
    ///
    /// # Errors
    /// [`Error::Input`] when another server uses the address; other errors when the server doesn't start or doesn't
    /// work.
    pub(super) async fn start(
        flags: &'a DrillFlags,
        session: &Arc<Session>,
        server: &'a mut ServerProcess,
        progress: &'a Progress,
    ) -> Result<Self> {
        start_server(flags, session, server, progress).await?;
        let (target, prefix) = (&flags.target, format!("nacre-drill-{}", flags.seed));
        let group = (target.namespace.as_str(), target.group.as_str());
        let fleet = Arc::new(Fleet::new(flags.services, flags.clients, &prefix, group, Some(flags.beat_interval)));
        let log = Arc::new(EventLog::new());
        let changes = Changes::new(&fleet, &log, SUBSCRIBED_SERVICES.min(flags.services));
        let grpc = target.grpc.then(|| FleetConnection::new(session, &fleet));
        let mut drill = Self {
            flags,
            session: Arc::clone(session),
            fleet,
            server,
            log,
            changes,
            restarted: Arc::default(),
            tasks: JoinSet::new(),
            grpc,
            progress,
            push_before_ms: None,
        };
        progress.show("registering all clients");
        if target.grpc {
            drill.start_grpc_clients();
        } else {
            drill.for_each(0..flags.clients, RequestKind::Register).await?;
            drill.start_clients().await?;
        }
        let (session, fleet, log) = (drill.session.clone(), drill.fleet.clone(), drill.log.clone());
        drill.tasks.spawn(erased(survey_lists(session, fleet, log, flags.poll, drill.restarted.clone())));
        drill.warm_up().await?;
        Ok(drill)
    }

    fn client(&self, instance: u32) -> BeatingClient {
        BeatingClient::new(instance, &self.session, &self.fleet, &self.log, self.flags.beat_interval)
    }

    /// Sends one request for each instance. Returns the last error, if any.
    async fn for_each(&mut self, instances: impl Iterator<Item = u32>, kind: RequestKind) -> Result<()> {
        let mut result = Ok(());
        if let Some(connection) = &mut self.grpc {
            for instance in instances {
                if let Err(fault) = connection.send(kind, instance).await {
                    result = Err(Error::Unavailable(fault.to_string()));
                }
            }
            return result;
        }
        let sending = instances.map(|instance| self.client(instance)).map(async |mut client| client.send(kind).await);
        let sent: Vec<_> = stream::iter(sending).buffer_unordered(PARALLEL_REQUESTS).collect().await;
        let fault = sent.into_iter().rev().find_map(Result::err);
        fault.map_or(Ok(()), |fault| Err(Error::Unavailable(format!("a client failed: {fault}"))))
    }

    /// Starts the tasks of all simulated clients of Nacos 1.x. The random seed decides when each of them sends its
    /// heartbeats.
    async fn start_clients(&mut self) -> Result<()> {
        let mut rng = Rng::with_seed(self.flags.seed);
        for instance in 0..self.flags.clients {
            self.tasks.spawn(erased(self.client(instance).run(self.flags.beat_interval.mul_f64(rng.f64()))));
        }
        let subscriber = Subscriber::new(&self.session, &self.fleet, &self.changes).await?;
        for service in self.subscribed_services() {
            self.tasks.spawn(erased(Arc::clone(&subscriber).poll(service, Duration::from_secs(1).mul_f64(rng.f64()))));
        }
        self.tasks.spawn(erased(subscriber.receive_pushes()));
        Ok(())
    }

    /// Starts the tasks of all simulated clients that use gRPC. They register as soon as they are connected. The random
    /// seed decides when each of them repeats its registration after a restart of the server.
    fn start_grpc_clients(&mut self) {
        let mut rng = Rng::with_seed(self.flags.seed);
        let registrations = (0..self.flags.clients).map(Duty::Register);
        for duty in registrations.chain([Duty::Subscribe(self.subscribed_services())]) {
            let (log, changes) = (Arc::clone(&self.log), Arc::clone(&self.changes));
            let observe = move |notice: Notice<'_>| match notice {
                Notice::Done { was_forgotten: true } => {
                    log.add(Event::Forgotten);
                    log.add(Event::Reregistered);
                }
                Notice::Failed(_) => log.add(Event::RegistrationFailed),
                Notice::Unhealthy => log.add(Event::BeatFailed),
                Notice::Notified(service, list) => changes.pushed(service, list),
                Notice::Answered(_) | Notice::Done { .. } | Notice::Connected | Notice::Disconnected { .. } => {}
            };
            let (session, fleet) = (Arc::clone(&self.session), Arc::clone(&self.fleet));
            self.tasks.spawn(erased(NamingClient::new(session, fleet, duty, &mut rng, observe).run()));
        }
    }

    fn subscribed_services(&self) -> std::ops::Range<u32> {
        0..SUBSCRIBED_SERVICES.min(self.flags.services)
    }

    /// Lets all clients send heartbeats for a while, and finds out whether pushes (messages about changed services)
    /// arrive at this machine.
    async fn warm_up(&mut self) -> Result<()> {
        self.progress.show("waiting until all lists are complete");
        let default = self.flags.beat_interval + Duration::from_secs(1);
        let end = Instant::now() + self.flags.warm.unwrap_or(default).max(LEAD_TIME);
        // After one second, the subscriber has asked for each list once. So the server knows where to send pushes.
        tokio::time::sleep(Duration::from_secs(1)).await;
        self.register_changes(0..1).await;
        let push_end = Instant::now() + PUSH_PATIENCE;
        while self.push_before_ms.is_none() && Instant::now() < push_end {
            tokio::time::sleep(CHECK_INTERVAL).await;
            self.push_before_ms = self.changes.arrived().first().and_then(|change| change.pushed_ms);
        }
        self.deregister_changes(0..1).await;
        tokio::time::sleep(end.saturating_duration_since(Instant::now())).await;
        let patience_end = Instant::now() + self.flags.patience;
        while self.log.complete_for(Duration::ZERO) < LEAD_TIME {
            if Instant::now() >= patience_end {
                return Err(Error::Unavailable("the lists are not complete, even before the first stop".into()));
            }
            tokio::time::sleep(CHECK_INTERVAL).await;
        }
        Ok(())
    }

    /// Returns the numbers that identify the additional instances, one in each of the given services. `nacre drill`
    /// registers them to measure when the simulated subscriber notices them.
    fn extra_instances(&self, services: std::ops::Range<u32>) -> std::ops::Range<u32> {
        let first = self.flags.clients.next_multiple_of(self.flags.services);
        first + services.start..first + services.end
    }

    /// Registers an additional instance in each of the given services. The subscriber measures how long it takes until
    /// it learns of each new instance.
    async fn register_changes(&mut self, services: std::ops::Range<u32>) {
        self.expect_changes(services.clone());
        // Ignore failures here. If a registration fails, the subscriber never receives the change, and the report shows
        // that.
        let _ = self.for_each(self.extra_instances(services), RequestKind::Register).await;
    }

    fn expect_changes(&self, services: std::ops::Range<u32>) {
        for (service, instance) in services.clone().zip(self.extra_instances(services)) {
            self.changes.expect(service, IpAddr::from(fleet::address(instance)));
        }
    }

    async fn deregister_changes(&mut self, services: std::ops::Range<u32>) {
        // Ignore failures here. The server removes these instances anyway after a while, because nobody keeps them
        // alive.
        let _ = self.for_each(self.extra_instances(services), RequestKind::Deregister).await;
    }

    /// Stops the server, starts it again, and measures how long instance lists are incomplete.
    pub(super) async fn round(&mut self, number: u32) -> Result<Round> {
        let name = format!("round {number} of {}", self.flags.rounds);
        self.progress.show(format!("{name}: stopping the server"));
        // After the restart, `nacre drill` registers new instances and measures when the subscriber notices them.
        // Delete the results of the previous round now. Otherwise they would be used again if the server never answers
        // after the restart.
        self.expect_changes(self.subscribed_services());
        let stop = self.log.now();
        self.server.stop(self.flags.patience).await?;
        let gone = self.log.now();
        tokio::time::sleep(self.flags.down).await;
        let start = self.log.now();
        self.server.start()?;
        self.restarted.notify_one();
        self.progress.show(format!("{name}: waiting until all lists stay complete"));
        let settled = self.wait_until_settled(start).await?;
        let (moments, entries) = (Moments { stop, gone, start }, self.log.since(stop.saturating_sub(LEAD_TIME)));
        let changes = self.changes.arrived();
        self.deregister_changes(self.subscribed_services()).await;
        let figures = Figures::new(moments, &entries);
        Ok(Round { figures, settled, changes, push_before_ms: self.push_before_ms, moments, entries })
    }

    /// Waits until the restarted server has listed all instances of the simulated clients for some time without
    /// interruption. The flag `--settle` sets this time. Returns `false` if the wait takes too long.
    ///
    /// As soon as the server answers, this function also registers some new instances. `nacre drill` measures how soon
    /// the simulated subscriber notices them.
    async fn wait_until_settled(&mut self, start: Duration) -> Result<bool> {
        let default =
            if self.flags.target.grpc { GRPC_SETTLE } else { self.flags.beat_interval + Duration::from_secs(3) };
        let settle = self.flags.settle.unwrap_or(default);
        let mut has_changed = false;
        while self.log.now() - start < self.flags.patience + settle {
            if let Some(status) = self.server.failure() {
                return Err(Error::Unavailable(format!("the server has ended: {status}")));
            }
            if !has_changed && self.log.has_served(start) {
                has_changed = true;
                self.register_changes(self.subscribed_services()).await;
            }
            if has_changed && self.log.complete_for(start) >= settle {
                return Ok(true);
            }
            tokio::time::sleep(CHECK_INTERVAL).await;
        }
        Ok(false)
    }

    /// Deregisters all clients and stops the server.
    pub(super) async fn finish(mut self) -> Result<()> {
        self.progress.show("deregistering all clients");
        self.tasks.shutdown().await;
        // Ignore failures here. The clients send no more heartbeats, so the server removes their instances anyway after
        // a while.
        let _ = self.for_each(0..self.flags.clients, RequestKind::Deregister).await;
        self.server.finish(self.flags.patience).await
    }
}

/// Starts the server unless it runs already, waits until it answers, and logs in.
pub(super) async fn start_server(
    flags: &DrillFlags,
    session: &Arc<Session>,
    server: &mut ServerProcess,
    progress: &Progress,
) -> Result<()> {
    server.start_unless_running(&session.url(), progress)?;
    wait_for_answer(session, server, flags.patience).await?;
    session.log_in().await
}

/// Waits until the server answers requests.
async fn wait_for_answer(session: &Arc<Session>, server: &mut ServerProcess, patience: Duration) -> Result<()> {
    let mut connection = Connection::new(session, Duration::from_secs(5));
    let began = Instant::now();
    loop {
        let Err(fault) = try_server(session, &mut connection).await else { return Ok(()) };
        if let Some(status) = server.failure() {
            return Err(Error::Unavailable(format!("the server has ended before it answered: {status}")));
        }
        if began.elapsed() >= patience {
            return Err(Error::Unavailable(format!("the server does not answer: {fault}")));
        }
        tokio::time::sleep(CHECK_INTERVAL).await;
    }
}

/// Tries whether the server answers requests. Returns an error with the reason if it doesn't.
async fn try_server(session: &Arc<Session>, connection: &mut Connection) -> std::result::Result<(), String> {
    // Nacos answers this request with an empty list if there is no such service.
    let request = Request::get("/v1/ns/instance/list?serviceName=nacre-drill");
    let status = connection.send(&request).await.map_err(|fault| fault.to_string())?.status;
    if session.server.uses_grpc {
        // Nacos 3.x may refuse the HTTP request, so its status doesn't matter. Any answer shows that a login is
        // possible.
        let opened = GrpcConnection::open(session).await;
        return opened.map(drop).map_err(|fault| format!("port {}: {fault}", session.server.grpc_port));
    }
    // Status 401 and 403 are good enough, because the login follows later.
    if matches!(status, 200 | 401 | 403) { Ok(()) } else { Err(format!("status {status}")) }
}
