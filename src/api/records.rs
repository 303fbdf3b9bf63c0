//! Keeps what a node knows about its own recent past. The console, the metrics and some answers of the API show it.

pub mod events;
pub(crate) mod summary;

use std::sync::Arc;

use super::state::NodeState;
use crate::commit::StoreStats;
use crate::model::restart::Restart;
use crate::settings::{AddedSettings, Config};
use crate::telemetry::history::History;
use events::Events;
use summary::Summaries;

/// What the node records for the web console: its last restart, and samples of its counters.
pub struct Console {
    /// What the node read from its disk when it started, and when it began to serve clients.
    pub restart: Restart,
    /// Counts the changes of services and instances.
    pub events: Arc<Events>,
    /// Samples of the node's counters during the last hour, for the charts.
    pub history: History,
    /// Counters of the store.
    pub store: Arc<StoreStats>,
    pub(crate) summaries: Summaries,
    /// This is not the console's. It only travels here to [`App::state`](super::App::state), because no other part of an
    /// `App` that a program builds itself is made from the settings.
    pub(super) for_app: Arc<NodeState>,
}

impl Console {
    /// Collects the data that the web console shows. The node has just been started with `config`, so there are no
    /// samples for the charts yet.
    pub fn new(restart: Restart, events: Arc<Events>, store: Arc<StoreStats>, config: &Config) -> Self {
        let added =
            AddedSettings::of(config).inspect_err(|error| tracing::error!(%error, "some settings are not used"));
        Self::with_state(restart, events, store, NodeState::new(config, added.ok().as_ref()))
    }

    pub(crate) fn with_state(
        restart: Restart,
        events: Arc<Events>,
        store: Arc<StoreStats>,
        state: Arc<NodeState>,
    ) -> Self {
        Self { restart, events, history: History::default(), store, summaries: Summaries::default(), for_app: state }
    }
}
