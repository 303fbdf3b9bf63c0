//! The shortest form of a drill, for `nacre bench`: one kill, with clients that send heartbeats.

use std::sync::Arc;
use std::time::Duration;

use super::client::{BeatingClient, survey_lists};
use super::events::EventLog;
use super::figures::{Figures, Moments};
use super::round::CHECK_INTERVAL;
use crate::error::{Error, Result};
use crate::measure::loadgen::client::Session;
use crate::measure::loadgen::fleet::{Fleet, RequestKind};

pub(crate) const CLIENTS: u32 = 100;
/// The registrations are this old at the kill, so that the mode `interval` has stored them.
const AGE: Duration = Duration::from_millis(500);
const PATIENCE: Duration = Duration::from_secs(30);

/// The time from a kill until all lists were complete, and the most instances that they lacked.
#[derive(Debug, Clone, PartialEq, serde::Serialize)]
pub(crate) struct Gap {
    pub(crate) mode: &'static str,
    pub(crate) gap_ms: f64,
    pub(crate) missing: u32,
}

impl Gap {
    /// `restart` kills the server and returns the new one. The heartbeats are spread evenly over their `interval`.
    pub(crate) async fn measure<S>(
        mode: &'static str,
        session: Arc<Session>,
        interval: Duration,
        restart: impl FnOnce() -> Result<S>,
    ) -> Result<Self> {
        let fleet = Arc::new(Fleet::new(10, CLIENTS, "nacre-bench", ("public", "DEFAULT_GROUP"), Some(interval)));
        let (log, mut tasks) = (Arc::new(EventLog::new()), tokio::task::JoinSet::new());
        for instance in 0..CLIENTS {
            let mut client = BeatingClient::new(instance, &session, &fleet, &log, interval);
            client.send(RequestKind::Register).await.map_err(Error::Unavailable)?;
            tasks.spawn(client.run(interval * instance / CLIENTS));
        }
        tokio::time::sleep(AGE).await;
        let stop = log.now();
        let _server = restart()?;
        tasks.spawn(survey_lists(session, fleet, log.clone(), CHECK_INTERVAL, Arc::default()));
        while log.complete_for(stop).is_zero() && log.now() < stop + PATIENCE {
            tokio::time::sleep(CHECK_INTERVAL).await;
        }
        let found = Figures::new(Moments { stop, gone: stop, start: stop }, &log.since(stop));
        let gap_ms = found.gap_ms.ok_or_else(|| Error::Unavailable("the lists stay incomplete after a kill".into()))?;
        Ok(Self { mode, gap_ms: gap_ms as f64, missing: found.max_missing })
    }
}
