//! Collects from all members what only each of them knows: its clients, subscribers, listeners and failed checks.
//!
//! None of this is replicated. When somebody wants to see it, the node puts one [`Question`] to all peers at once, and
//! joins their [`Report`]s with its own. The caller has checked that the user may ask the question.
//!
//! ```text
//!  ask (waits for the peers) -> Replies::join (decodes and sorts, on a thread for slow work) -> Survey
//! ```
//!
//! A survey never fails. It names every member whose report is missing, so that nobody takes a part for the whole.

pub(crate) mod clients;
pub(crate) mod machines;
pub(crate) mod report;
pub(crate) mod users;

use std::collections::HashMap;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use tokio::sync::OwnedSemaphorePermit;
use tokio::task::JoinSet;
use tokio::time::timeout;

use super::balance::Load;
use super::clients::Clients;
use super::configurations::listen::Listening;
use super::maintenances::{returns, spread};
use super::{Admitted, App};
use crate::alarms::incidents::Sight;
use crate::alarms::notifications::Progress;
use crate::cluster::peer::{Bounds, Outgoing, Peers};
use crate::model::ServiceKey;
use crate::model::check::FailedCheck;
use crate::model::configuration::Key;
use crate::model::member::State;
use crate::registry::digest;
use crate::wire::json;
use crate::wire::push::Subscriber;
use clients::Connection;
use machines::ByHost;
pub(crate) use report::Question;
use report::Report;

/// The path at which a member answers questions.
pub(crate) const PATH: &str = "/v1/core/cluster/survey";
/// How many surveys may ask the peers at the same time. They share their connections with replication.
pub(super) const MAX_SURVEYS: usize = 8;
/// How long a survey waits for its turn, and then for the reports.
const WAIT: Duration = Duration::from_secs(2);
/// The size limit of one report, which is enough for 100,000 subscribers.
const MAX_REPORT_BYTES: usize = 16 << 20;

/// Why the report of a member is missing.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Gap {
    /// No report has arrived within the limits.
    NoAnswer,
    /// The member doesn't know the question, as a Nacos node doesn't.
    Unsupported,
}

/// The joined reports of all members. Each `Arc<str>` beside a value is the address of the member that it is from.
#[derive(Default)]
pub(crate) struct Survey {
    pub(crate) subscribers: Vec<(Arc<str>, Subscriber)>,
    /// The numbers of the peers' subscribers, by the grouped names of their services.
    subscriber_counts: HashMap<Arc<str>, usize>,
    /// The clients that have registered an instance.
    pub(crate) clients: Vec<(Arc<str>, Connection)>,
    /// These are only the clients of the peers.
    pub(crate) machines: ByHost,
    pub(crate) failed_check: Option<(Arc<str>, FailedCheck)>,
    pub(crate) listeners: Vec<(Arc<str>, Listening)>,
    /// The listeners from before the start of a member that are not back. `None` stands for unknown ones.
    pub(super) awaited_listeners: Vec<(Key, Option<IpAddr>)>,
    pub(super) withdrawals: Vec<(Arc<str>, spread::Progress)>,
    /// Those of this node come first.
    pub(super) returns: Vec<(Arc<str>, returns::Sighting)>,
    pub(super) wanted_clients: Clients,
    /// The number of connections that `wanted_clients` leaves out.
    pub(super) client_count: usize,
    pub(super) sights: Vec<Sight>,
    pub(crate) loads: Vec<(Arc<str>, Load)>,
    pub(crate) gaps: Vec<(Arc<str>, Gap)>,
}

impl Survey {
    /// Returns the number of subscribers of a service, after [`Question::SubscriberCounts`] about its namespace.
    pub(crate) fn subscriber_count(&self, app: &App, key: &ServiceKey) -> usize {
        self.subscriber_counts.get(&key.name).copied().unwrap_or_default().saturating_add(app.push.count_of(key))
    }

    /// Returns the same for all services of that `namespace`, by their [numbers](crate::registry::Service::number).
    pub(crate) fn subscriber_counts(&self, app: &App, namespace: &str) -> foldhash::HashMap<u64, usize> {
        let of_peers = self.subscriber_counts.iter().map(|(name, count)| (ServiceKey::new(namespace, name), *count));
        let mut counts = foldhash::HashMap::<_, usize>::default();
        for (key, count) in of_peers.chain(app.push.counts()) {
            let sum = counts.entry(digest::of_service(&key)).or_default();
            *sum = sum.saturating_add(count);
        }
        counts
    }

    fn add(&mut self, member: &Arc<str>, report: Report) {
        self.subscribers.extend(report.subscribers.into_iter().map(|one| (member.clone(), one)));
        for (service, count) in report.subscriber_counts {
            let sum = self.subscriber_counts.entry(service).or_default();
            *sum = sum.saturating_add(count);
        }
        self.clients.extend(report.clients.into_iter().map(|one| (member.clone(), one)));
        self.listeners.extend(report.listeners.into_iter().map(|one| (member.clone(), one)));
        for (id, client) in report.wanted_clients {
            self.wanted_clients.entry(id).or_default().join(client);
        }
        self.client_count = self.client_count.saturating_add(report.client_count);
        self.awaited_listeners.extend(report.awaited_listeners);
        self.withdrawals.extend(report.withdrawals.into_iter().map(|one| (member.clone(), one)));
        self.returns.extend(report.returns.into_iter().map(|one| (member.clone(), one)));
        self.sights.extend(report.sights);
        self.loads.extend(report.load.map(|load| (member.clone(), load)));
        for (host, users) in report.machines {
            self.machines.entry(host).or_default().extend(users.into_iter().map(|one| (member.clone(), one)));
        }
        if let Some(check) = report.failed_check {
            self.failed_check = Some((member.clone(), check));
        }
    }

    /// Puts the lists into an order that is the same on every member, so that they can be read page by page.
    fn sort(&mut self) {
        fn order((member, one): &(Arc<str>, Subscriber)) -> impl Ord {
            (&one.service, &one.ip, one.port, &one.agent, &one.app, member)
        }
        self.subscribers.sort_by(|a, b| order(a).cmp(&order(b)));
        // A client of Nacos 1.x asks the members in turn, and so is subscribed on several of them.
        self.subscribers.dedup_by(|a, b| a.1 == b.1 && a.0 != b.0);
        self.clients.sort_by(|a, b| (a.1.order(), &a.0).cmp(&(b.1.order(), &b.0)));
        self.listeners.sort_by(|(_, a), (_, b)| (&a.key, a.address, &a.app).cmp(&(&b.key, b.address, &b.app)));
        self.loads.sort_by(|a, b| a.0.cmp(&b.0));
        self.gaps.sort_by(|a, b| a.0.cmp(&b.0));
    }
}

/// The reports of the peers before they are decoded.
pub(crate) struct Replies {
    question: Question,
    bodies: Vec<(Arc<str>, Result<Bytes, Gap>)>,
    /// The turn lasts while the reports take memory.
    _turn: Option<OwnedSemaphorePermit>,
}

/// Puts `question` to all peers. It doesn't wait for those that are known not to answer.
pub(crate) async fn ask(app: &App, _: &Admitted, question: Question) -> Replies {
    ask_peers(app, question).await
}

/// Like [`ask`], for a question of the node itself.
pub(super) async fn ask_peers(app: &App, question: Question) -> Replies {
    let Some(cluster) = &app.cluster else { return Replies { question, bodies: Vec::new(), _turn: None } };
    let turn = timeout(WAIT, app.survey_turns.clone().acquire_owned()).await.ok().and_then(Result::ok);
    let body = Bytes::from(json::to_vec(&question));
    let mut calls = JoinSet::new();
    // Every start asks about outages, and a Nacos node shouldn't get requests for a route that it lacks all the time.
    let is_for_all = !matches!(question, Question::Outages(_));
    for member in app.members.others().into_iter().filter(|member| is_for_all || member.is_nacre()) {
        let (peers, body, address) = (cluster.peers().clone(), body.clone(), member.address());
        let is_asked = turn.is_some() && member.state != State::Down;
        calls.spawn(async move {
            let reply = if is_asked { ask_peer(&peers, &address, body).await } else { Err(Gap::NoAnswer) };
            (Arc::from(address), reply)
        });
    }
    Replies { question, bodies: calls.join_all().await, _turn: turn }
}

/// Puts `question` to this node alone.
pub(crate) fn ask_here(_: &Admitted, question: Question) -> Replies {
    Replies { question, bodies: Vec::new(), _turn: None }
}

async fn ask_peer(peers: &Peers, address: &str, body: Bytes) -> Result<Bytes, Gap> {
    let bounds = Bounds { connect: WAIT, total: WAIT, max_answer_bytes: MAX_REPORT_BYTES };
    let request = Outgoing::post([peers.context(), PATH].concat(), "application/json", body, bounds);
    match peers.send(address, request).await {
        Ok(answer) if answer.is_good() => Ok(answer.body),
        Ok(answer) if answer.is_not_there() || answer.is_bad_request() => Err(Gap::Unsupported),
        Ok(_) | Err(_) => Err(Gap::NoAnswer),
    }
}

impl Replies {
    /// Returns what each peer has answered to [`Question::Deliveries`].
    pub(super) fn deliveries(self) -> Vec<(Arc<str>, Vec<Progress>)> {
        let report = |body: Bytes| serde_json::from_slice::<Report>(&body).ok();
        self.bodies.into_iter().filter_map(|(member, body)| Some((member, report(body.ok()?)?.deliveries))).collect()
    }

    /// Joins the reports of the peers with that of this node. This may take many milliseconds.
    pub(crate) fn join(self, app: &App) -> Survey {
        let mut survey = Survey::default();
        // A page only needs this node's part for its rows, so it asks for that later.
        if !matches!(self.question, Question::Machines(_) | Question::SubscriberCounts { .. }) {
            survey.add(&app.members.own().address().into(), self.question.answer(app));
        }
        for (member, body) in self.bodies {
            match body.and_then(|body| serde_json::from_slice(&body).map_err(|_| Gap::Unsupported)) {
                Ok(report) => survey.add(&member, report),
                Err(gap) => survey.gaps.push((member, gap)),
            }
        }
        survey.sort();
        survey
    }
}
