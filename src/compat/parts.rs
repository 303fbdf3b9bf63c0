//! Keeps the released functions that start or call one part of a node with defaults for what was added later.

use std::net::IpAddr;
use std::sync::Arc;

use bytes::Bytes;

use crate::cluster::{Cluster, members::Members};
use crate::commit::{ClusterTime, Commit};
use crate::consensus::{Apply, Consensus, Options, Transport};
use crate::error::Result;
use crate::health::checks::{self, Checks, params::SharedParams, reach::Reach};
use crate::health::{self, Health, Inbox, IsOwner, Patience, counters::HealthCounters, expiry};
use crate::model::{ServiceKey, clock::AwakeClock, command::Facts};
use crate::net::server::{Limits, Server};
use crate::net::{budget::Budget, conn::Conn, connections::Connections};
use crate::push::{Push, SubscribeRequest, sender::Sender};
use crate::registry::Registry;

impl Cluster {
    /// Adds the data that the owner of a service has returned with its answer.
    pub async fn merge(&self, facts: Facts) -> Result<()> {
        self.merge_from("", facts).await
    }
}

impl ClusterTime {
    /// Creates the clock of `node`, which is `ahead_ms` ahead of the Unix time `wall_ms`.
    pub fn new(node: u32, wall_ms: u64, ahead_ms: u64) -> Self {
        Self::showing(node, wall_ms.saturating_add(ahead_ms).saturating_mul(1_000))
    }
}

impl Consensus {
    /// Starts this node's part in the Raft group, with a disk budget of its own.
    pub async fn start(
        options: Options,
        apply: Arc<dyn Apply>,
        registry: Arc<Registry>,
        members: Arc<Members>,
        transport: Arc<dyn Transport>,
    ) -> Result<Option<Self>> {
        Self::start_in(Arc::default(), options, apply, registry, members, transport).await
    }

    /// Answers the body of an HTTP request from another member of the Raft group.
    pub async fn handle_message(&self, body: &[u8]) -> Result<Bytes> {
        self.handle_aging(body, || false).await
    }
}

impl Health {
    /// Starts the threads that watch the health of instances, with the default limits.
    pub fn start(
        registry: Arc<Registry>,
        commit: Commit,
        clock: AwakeClock,
        inbox: Inbox,
        options: health::Options,
    ) -> Result<Self> {
        let patience = Patience { away_ms: expiry::AWAY_MS, isolation: None };
        Self::start_within((Reach::default(), checks::IN_FLIGHT), patience, registry, commit, clock, inbox, options)
    }
}

impl Checks {
    /// Starts the thread that checks persistent instances, with the default limits.
    pub fn start(
        commit: Commit,
        clock: AwakeClock,
        inbox: Inbox,
        params: SharedParams,
        counters: Arc<HealthCounters>,
        is_owner: IsOwner,
    ) -> Result<Self> {
        let limits = (Reach::default(), checks::IN_FLIGHT);
        Self::start_within(limits, commit, clock, inbox, params, counters, (is_owner, Box::new(|_| false)))
    }
}

impl Server {
    /// Creates a server that doesn't run yet. [`run`](Self::run) starts it.
    pub fn new(limits: Limits) -> Self {
        let budget = Budget::new(limits.max_body_memory);
        Self::with_connections(limits, Connections::new(budget).into(), None)
    }
}

impl Conn {
    /// Records that `bytes` of memory are free again, because a request was answered.
    pub fn give_back(&self, bytes: usize) {
        if let Some(charge) = &*self.body.lock() {
            charge.resize(|kept| kept.saturating_sub(bytes));
        }
    }
}

impl Push {
    /// Creates or renews a subscription. Returns `false` if the client gets no datagrams.
    pub fn subscribe(&self, service: ServiceKey, request: &SubscribeRequest<'_>) -> bool {
        self.subscribe_with(service, request, None)
    }
}

impl Sender {
    /// Starts the thread that sends the datagrams of `push` from the local address `bind`.
    pub fn start(push: Push, registry: Arc<Registry>, commit: Commit, bind: Option<IpAddr>) -> Result<Self> {
        Self::start_with(push, registry, commit, bind, Box::new(|_, _| true), Arc::default())
    }
}
