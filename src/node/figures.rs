//! Collects all metrics of the node on one page in the text format of Prometheus.
//!
//! Metrics that Nacos also has keep the names from Nacos, including their odd spellings, so that existing dashboards
//! work (`spec/operator-api.md` 8, `spec/ecosystem.md` 5). All other metrics begin with `nacre_`.
//!
//! After a change, renew `src/guide/reference.md` with `RENEW_GUIDE=1 cargo test --lib figures::reference`.

mod nacos;
mod own;
#[cfg(test)]
mod reference;
mod sample;

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

use parking_lot::Mutex;

use crate::api::records::Console;
use crate::api::state::NodeState;
use crate::api::traffic::Traffic;
use crate::cluster::Cluster;
use crate::cluster::members::Members;
use crate::commit::Commit;
use crate::consensus::Consensus;
use crate::error::Result;
use crate::health::counters::HealthCounters;
use crate::model::OnFailure;
use crate::model::clock::AwakeClock;
use crate::net::server::Server;
use crate::push::Push;
use crate::registry::Registry;
use crate::settings::Config;
use crate::telemetry::page::Page;
use crate::telemetry::process::ProcessMeter;
pub(super) use sample::keep_history;

/// All parts of the node that have metrics.
pub(super) struct NodeMetrics {
    pub(super) registry: Arc<Registry>,
    pub(super) commit: Commit,
    pub(super) console: Arc<Console>,
    pub(super) state: Arc<NodeState>,
    pub(super) health: Arc<HealthCounters>,
    pub(super) push: Push,
    pub(super) traffic: Arc<Traffic>,
    pub(super) server: Server,
    /// The server for clients that use gRPC.
    pub(super) grpc_server: Server,
    pub(super) clock: AwakeClock,
    pub(super) process: ProcessMeter,
    pub(super) settings: Settings,
    pub(super) members: Arc<Members>,
    /// `None` when this node runs alone.
    pub(super) cluster: Option<Arc<Cluster>>,
    /// This node's part in the Raft group; `None` when it isn't in one.
    pub(super) group: Option<Consensus>,
    /// Locked while a page with metrics is written. So only one page is written at a time, and many requests at once
    /// can't keep more than one processor busy.
    pub(super) render_lock: Mutex<()>,
}

/// The settings that are shown among the metrics.
pub(super) struct Settings {
    durability: &'static str,
    on_failure: &'static str,
    queue_len: usize,
}

impl Settings {
    pub(super) fn of(config: &Config) -> Self {
        Self {
            durability: config.store.durability.as_str(),
            on_failure: match config.store.on_failure {
                OnFailure::Refuse => "refuse",
                OnFailure::Memory => "memory",
            },
            queue_len: config.commit.queue_len,
        }
    }
}

/// The number of instances by type and health.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
struct InstanceCounts {
    /// Number of healthy and unhealthy ephemeral instances.
    ephemeral: [u64; 2],
    /// Number of healthy and unhealthy persistent instances.
    persistent: [u64; 2],
}

fn count_instances(registry: &Registry) -> InstanceCounts {
    let mut counts = InstanceCounts::default();
    for service in registry.services() {
        service.any(|slot| {
            let kind = if slot.is_ephemeral() { &mut counts.ephemeral } else { &mut counts.persistent };
            let [healthy, unhealthy] = kind;
            *(if slot.with(|known| known.healthy) { healthy } else { unhealthy }) += 1;
            false
        });
    }
    counts
}

impl NodeMetrics {
    /// Returns the page with all metrics.
    pub(super) fn page(&self) -> Result<String> {
        let _one_at_a_time = self.render_lock.lock();
        let mut page = Page::default();
        nacos::show(self, &mut page);
        self.traffic.show(&mut page, self.clock.now_ms());
        own::show(self, &mut page);
        Ok(page.text())
    }

    /// Returns how long subscribers took to acknowledge a push (a message about a changed service): the longest and the
    /// average time in milliseconds. Both cover the last full period of 15 seconds and are -1 when no push was
    /// acknowledged in it.
    fn push_costs_ms(&self) -> (f64, f64) {
        let costs = self.push.costs();
        (costs.max_ms.map_or(-1.0, |ms| ms as f64), costs.avg_ms.unwrap_or(-1.0))
    }
}

fn flag(is_so: bool) -> f64 {
    f64::from(u8::from(is_so))
}

fn load(counter: &std::sync::atomic::AtomicU64) -> u64 {
    counter.load(Relaxed)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::{Instance, InstanceKey, Row, ServiceKey};

    #[test]
    fn instances_are_counted_by_kind_and_health() {
        let registry = Registry::default();
        for (port, ephemeral, healthy) in [(1, true, true), (2, true, true), (3, true, false), (4, false, false)] {
            let service = ServiceKey::new("public", "g@@s");
            let key = InstanceKey { service, cluster: "c".into(), ip: "10.0.0.1".into(), port, ephemeral };
            let instance = Instance { healthy, ..Instance::default() };
            registry.apply(Row::Instance(key, Some(Arc::new(instance))), 0, true);
        }
        assert_eq!(count_instances(&registry), InstanceCounts { ephemeral: [2, 1], persistent: [0, 1] });
    }
}
