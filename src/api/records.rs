//! Keeps what a node knows about its own recent past. The console, the metrics and some answers of the API show it.

pub(crate) mod events;
pub(crate) mod summary;

use std::sync::Arc;

use crate::commit::StoreStats;
use crate::model::restart::Restart;
use crate::telemetry::history::History;
use events::Events;
use summary::Unheard;

/// What the node records for the web console: its last restart, and samples of its counters.
pub(crate) struct Console {
    /// What the node read from its disk when it started, and when it began to serve clients.
    pub restart: Restart,
    /// Counts the changes of services and instances.
    pub events: Arc<Events>,
    /// Samples of the node's counters during the last hour, for the charts.
    pub history: History,
    /// Counters of the store.
    pub store: Arc<StoreStats>,
    pub(crate) unheard: Unheard,
}

impl Console {
    /// Creates the records of a node that has just started.
    pub(crate) fn new(restart: Restart, events: Arc<Events>, store: Arc<StoreStats>) -> Self {
        Self { restart, events, history: History::default(), store, unheard: Unheard::default() }
    }
}
