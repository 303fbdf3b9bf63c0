//! Runs `nacre load --grpc` without a scenario, which connects many clients and keeps them connected.
//!
//! Each client registers one instance, as the Java client 2.5 does. The tool measures how long it takes until all are
//! registered. It does so at the start, and whenever clients have lost their connections, for example because somebody
//! has restarted the server. Each of these periods is called a *return*.
//!
//! With `--subscribers`, more clients subscribe to one of the services, see the module `subscribers`.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use fastrand::Rng;
use parking_lot::Mutex;
use serde::Serialize;
use tokio::task::JoinSet;

use super::subscribers::{self, Notifications};
use super::{DEFAULT_DURATION, Tool};
use crate::error::{Error, Result};
use crate::measure::loadgen::RunInfo;
use crate::measure::loadgen::client::Session;
use crate::measure::loadgen::crowd::gather;
use crate::measure::loadgen::fleet::{Fleet, RequestKind};
use crate::measure::loadgen::fleet_connection::FleetConnection;
use crate::measure::loadgen::lists::Verification;
use crate::measure::loadgen::naming_client::{Duty, NamingClient, Notice, wait_for_grpc};
use crate::measure::loadgen::report::{Report, Section, Table, figure, grouped};
use crate::measure::loadgen::workload::Expected;
use crate::model::verdict::Verdict;

/// Maximum number of clients. Each one needs a local port, and Linux has about 28,000 of them.
pub(super) const MAX_CLIENTS: u32 = 25_000;
/// The tool gives up if no further client has registered for this long.
const PATIENCE: Duration = Duration::from_secs(300);
/// Time between two looks at the progress of the clients.
pub(super) const CHECK_INTERVAL: Duration = Duration::from_millis(20);

/// A period in which clients connect and register. The first one begins when the tool starts its clients, every other
/// one when a client loses its connection. It ends when all clients are registered.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
struct Return {
    #[serde(skip)]
    began: Instant,
    /// The largest number of clients that were not registered at the same time.
    clients: u32,
    /// Milliseconds until the first of these clients was connected. After a restart, this is the time without a server.
    first_connected_ms: Option<u64>,
    /// Milliseconds until all clients were registered. `None` if that didn't happen.
    all_registered_ms: Option<u64>,
    /// The longest time that a client waited for an answer, in milliseconds. Real clients give up after 3,000 ms.
    slowest_answer_ms: u64,
    /// Number of clients whose instance the server had lost.
    forgotten: u32,
}

impl Return {
    fn new(clients: u32) -> Self {
        Self {
            began: Instant::now(),
            clients,
            first_connected_ms: None,
            all_registered_ms: None,
            slowest_answer_ms: 0,
            forgotten: 0,
        }
    }

    /// Returns how long the clients took from the first connection until all were registered.
    fn took_ms(&self) -> Option<u64> {
        Some(self.all_registered_ms?.saturating_sub(self.first_connected_ms?))
    }
}

/// What all clients together have noticed so far.
#[derive(Debug, Clone)]
struct Observations {
    clients: u32,
    /// Number of clients that are connected and registered at the moment.
    registered: u32,
    returns: Vec<Return>,
    /// The last reason why a client could not register.
    fault: Option<String>,
}

impl Observations {
    fn new(clients: u32) -> Self {
        Self { clients, registered: 0, returns: vec![Return::new(clients)], fault: None }
    }

    fn are_all_registered(&self) -> bool {
        self.registered == self.clients
    }

    fn add(&mut self, notice: &Notice<'_>) {
        if matches!(notice, Notice::Disconnected { was_done: true }) {
            if self.are_all_registered() {
                self.returns.push(Return::new(0));
            }
            self.registered -= 1;
        }
        let Some(last) = self.returns.last_mut() else { return };
        let ms = last.began.elapsed().as_millis() as u64;
        match notice {
            Notice::Disconnected { was_done: true } => last.clients = last.clients.max(self.clients - self.registered),
            Notice::Connected => _ = last.first_connected_ms.get_or_insert(ms),
            Notice::Answered(time) => last.slowest_answer_ms = last.slowest_answer_ms.max(time.as_millis() as u64),
            Notice::Done { was_forgotten } => {
                last.forgotten += u32::from(*was_forgotten);
                self.registered += 1;
                if self.registered == self.clients {
                    last.all_registered_ms = Some(ms);
                }
            }
            Notice::Failed(fault) => self.fault = Some(fault.to_string()),
            Notice::Disconnected { .. } | Notice::Unhealthy | Notice::Notified(..) => {}
        }
    }
}

/// Runs the test with the services and instances of `tool`.
pub(super) fn run(mut tool: Tool<'_>, info: RunInfo, stop: &AtomicBool) -> Result<Verdict> {
    tool.runtime.block_on(wait_for_grpc(&tool.session))?;
    let fleet = Arc::clone(&tool.generator.fleet);
    let observations = Arc::new(Mutex::new(Observations::new(fleet.instances)));
    let mut clients = JoinSet::new();
    let watched = tool.runtime.block_on(watch(&tool, &mut clients, &observations, stop));
    tool.generator.expected.fill(Expected::Registered);
    let verification = if watched.is_ok() { tool.verify() } else { Verification::default() };
    tool.runtime.block_on(clients.shutdown());
    let Observations { returns, fault, .. } = observations.lock().clone();
    // Without this, the server would keep the instances for a while, because the clients could connect again.
    let cleaned = tool.runtime.block_on(deregister_all(&tool.session, &fleet));
    let figures = Figures {
        info,
        services: fleet.services,
        clients: fleet.instances,
        returns,
        fault,
        notifications: watched?,
        interrupted: stop.load(Ordering::Relaxed),
        verification,
    };
    let json = tool.flags.target.json.as_deref();
    drop(tool.progress);
    let verdict = figures.report().publish(&figures, json, None)?;
    cleaned?;
    Ok(verdict)
}

async fn deregister_all(session: &Arc<Session>, fleet: &Arc<Fleet>) -> Result<()> {
    let mut connection = FleetConnection::new(session, fleet);
    for instance in 0..fleet.instances {
        let sent = connection.send(RequestKind::Deregister, instance).await;
        sent.map_err(|fault| Error::Unavailable(format!("the instances could not be deregistered: {fault}")))?;
    }
    Ok(())
}

/// Starts the clients and waits until all of them are registered. Then starts the subscribers, and lets all run for the
/// time that the user has chosen.
///
/// # Errors
/// [`Error::Unavailable`] when some clients can't register at all.
async fn watch(
    tool: &Tool<'_>,
    running: &mut JoinSet<()>,
    observations: &Arc<Mutex<Observations>>,
    stop: &AtomicBool,
) -> Result<Option<Notifications>> {
    let (mut rng, session, fleet) = (Rng::with_seed(tool.flags.seed), &tool.session, &tool.generator.fleet);
    let start = |number| {
        let (to, duty) = (Arc::clone(observations), Duty::Register(number));
        let observe = move |notice: Notice<'_>| to.lock().add(&notice);
        running.spawn(NamingClient::new(session.clone(), fleet.clone(), duty, &mut rng, observe).run());
    };
    let look = || {
        let seen = observations.lock();
        (seen.registered, seen.fault.clone())
    };
    gather((fleet.instances, "register"), (PATIENCE, stop, &tool.progress), start, look).await?;
    let (end, count) = (Instant::now() + tool.flags.duration.unwrap_or(DEFAULT_DURATION), tool.flags.subscribers);
    let goes_on = || !stop.load(Ordering::Relaxed) && Instant::now() < end;
    if count > 0 && !stop.load(Ordering::Relaxed) {
        return Ok(Some(subscribers::measure(count, (session, fleet), &mut rng, &tool.progress, |_| goes_on()).await));
    }
    while goes_on() {
        tool.progress.show(format!("{} of {} clients are registered", look().0, fleet.instances));
        tokio::time::sleep(CHECK_INTERVAL).await;
    }
    Ok(None)
}

/// The results of `nacre load --grpc`, as they are written to the JSON report.
#[derive(Debug, Clone, PartialEq, Serialize)]
struct Figures {
    #[serde(flatten)]
    info: RunInfo,
    services: u32,
    clients: u32,
    returns: Vec<Return>,
    /// The last reason why a client could not register.
    fault: Option<String>,
    /// `None` without subscribers.
    notifications: Option<Notifications>,
    interrupted: bool,
    verification: Verification,
}

impl Figures {
    fn report(&self) -> Report {
        let ms = |time: Option<u64>| figure(time.map_or(f64::NAN, |ms| ms as f64), 0);
        let mut table = Table::new(&[
            "period",
            "clients",
            "first connected, ms",
            "then all registered, ms",
            "slowest answer, ms",
            "lost by the server",
        ]);
        for (index, found) in self.returns.iter().enumerate() {
            let name = if index == 0 { "start".into() } else { format!("return {index}") };
            let (clients, forgotten) = (grouped(found.clients.into()), grouped(found.forgotten.into()));
            let times = [found.first_connected_ms, found.took_ms(), Some(found.slowest_answer_ms)].map(ms);
            let [connected, registered, answer] = times;
            table.row(vec![name, clients, connected, registered, answer, forgotten]);
        }
        let mut remarks = Vec::new();
        if self.returns.last().is_some_and(|last| last.all_registered_ms.is_none()) {
            remarks.push("At the end, some clients were not registered.".to_owned());
        }
        remarks.extend(self.fault.as_ref().map(|fault| format!("A client could not register: {fault}")));
        remarks.extend(self.verification.sentences());
        let is_good = |found: &Return| found.all_registered_ms.is_some() && found.forgotten == 0;
        let interrupted = if self.interrupted { ", interrupted" } else { "" };
        let heading = format!("How long the clients took{interrupted}");
        let mut sections = vec![Section { heading, charts: Vec::new(), table, notes: &[] }];
        sections.extend(self.notifications.as_ref().map(Notifications::section));
        let missed = self.notifications.as_ref().map_or(0, |notifications| notifications.missed);
        Report {
            title: format!("Clients connected by gRPC to {}", self.info.server_name()),
            overview: Default::default(),
            facts: vec![("clients", format!("{} in {} services", grouped(self.clients.into()), self.services))],
            sections,
            is_good: self.verification.is_good() && self.returns.iter().all(is_good) && missed == 0,
            remarks,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lost_connections_begin_a_return() {
        let mut seen = Observations::new(2);
        let done = |was_forgotten| Notice::Done { was_forgotten };
        for notice in [Notice::Connected, Notice::Connected, done(false), done(false)] {
            seen.add(&notice);
        }
        assert!(seen.are_all_registered() && seen.returns.len() == 1 && seen.returns[0].took_ms().is_some());
        let lost = Notice::Disconnected { was_done: true };
        // The second client loses its connection twice, but had not registered in between.
        for notice in [&lost, &lost, &Notice::Connected, &Notice::Disconnected { was_done: false }, &Notice::Connected]
        {
            seen.add(notice);
        }
        seen.add(&done(true));
        assert_eq!((seen.registered, seen.returns.len(), seen.returns[1].took_ms()), (1, 2, None));
        seen.add(&done(false));
        let found = &seen.returns[1];
        assert!((found.clients, found.forgotten) == (2, 1) && found.took_ms().is_some(), "{found:?}");
    }
}
