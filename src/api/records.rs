//! Keeps what a node knows about its own recent past. The console, the metrics and some answers of the API show it.

pub mod events;
pub(crate) mod summary;

use std::sync::{Arc, OnceLock, Weak};

use parking_lot::RwLock;
use tokio::sync::Semaphore;

use super::configurations;
use super::current::Rounds;
use super::fitness::Unfit;
use super::room::GivenWay;
use super::survey::MAX_SURVEYS;
use super::survey::clients::Connections;
use crate::commit::StoreStats;
use crate::config::{Config, StoreSettings};
use crate::model::restart::Restart;
use crate::telemetry::history::History;
use events::Events;
use summary::Summaries;

/// What the node records for the web console: its last restart, recent events, and samples of its counters.
pub struct Console {
    /// What the node read from its disk when it started, and when it began to serve clients.
    pub restart: Restart,
    /// The last changes of services and instances.
    pub events: Arc<Events>,
    /// Samples of the node's counters during the last hour, for the charts.
    pub history: History,
    /// Counters of the store.
    pub store: Arc<StoreStats>,
    pub(crate) store_settings: StoreSettings,
    /// The largest number of writes that may wait for the store. The page about the last restart shows it.
    pub(crate) queue_len: usize,
    pub(crate) summaries: Summaries,
    /// What the use cases of configurations share. It is here because a new field of `App` would break its builders.
    pub(crate) configurations: configurations::Shared,
    /// The connected clients. This stays empty on a node without a port for gRPC.
    pub(crate) connections: OnceLock<Weak<dyn Connections>>,
    /// Limits the surveys that ask the other members at the same time.
    pub(super) survey_turns: Arc<Semaphore>,
    /// The latest verdict on this member. `None` while it is fit.
    pub(crate) unfit: RwLock<Option<Unfit>>,
    pub(crate) given_way: GivenWay,
    pub(super) rounds: Arc<Rounds>,
}

impl Console {
    /// Collects the data that the web console shows. The node has just been started with `config`, so there are no
    /// samples for the charts yet.
    pub fn new(restart: Restart, events: Arc<Events>, store: Arc<StoreStats>, config: &Config) -> Self {
        let (store_settings, queue_len) = (config.store.clone(), config.commit.queue_len);
        let (history, summaries) = (History::default(), Summaries::default());
        let (connections, survey_turns) = (OnceLock::new(), Arc::new(Semaphore::new(MAX_SURVEYS)));
        Self {
            restart,
            events,
            history,
            store,
            store_settings,
            queue_len,
            summaries,
            configurations: configurations::Shared::new(config.configurations().unwrap_or_default()),
            connections,
            survey_turns,
            unfit: RwLock::default(),
            given_way: GivenWay::default(),
            rounds: Arc::default(),
        }
    }
}
