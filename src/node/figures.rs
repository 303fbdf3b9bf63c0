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

use crate::api::App;
use crate::error::Result;
use crate::health::counters::HealthCounters;
use crate::net::server::Server;
use crate::registry::{Counts, Registry};
use crate::telemetry::page::Page;
use crate::telemetry::process::ProcessMeter;
pub(super) use sample::keep_history;

/// The parts of the node that have metrics, and that the [`App`] doesn't know.
pub(super) struct NodeMetrics {
    pub(super) health: Arc<HealthCounters>,
    pub(super) server: Server,
    /// The server for clients that use gRPC.
    pub(super) grpc_server: Server,
    pub(super) process: ProcessMeter,
    /// Locked while a page with metrics is written. So only one page is written at a time, and many requests at once
    /// can't keep more than one processor busy.
    pub(super) render_lock: Mutex<()>,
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
    let all: Counts = registry.namespaces().iter().map(|namespace| namespace.counts()).sum();
    let by_health = |healthy: usize, all: usize| [healthy as u64, (all - healthy) as u64];
    InstanceCounts {
        ephemeral: by_health(all.healthy - all.healthy_persistent, all.instances - all.persistent),
        persistent: by_health(all.healthy_persistent, all.persistent),
    }
}

impl NodeMetrics {
    /// Returns the page with all metrics.
    pub(super) fn page(&self, app: &App) -> Result<String> {
        let _one_at_a_time = self.render_lock.lock();
        let mut page = Page::default();
        nacos::show(app, self, &mut page);
        app.traffic.show(&mut page, app.clock.now_ms());
        own::show(app, self, &mut page);
        Ok(page.text())
    }
}

/// Returns how long subscribers took to acknowledge a push (a message about a changed service): the longest and the
/// average time in milliseconds. Both cover the last full period of 15 seconds and are -1 when no push was acknowledged
/// in it.
fn push_costs_ms(app: &App) -> (f64, f64) {
    let costs = app.push.costs();
    (costs.max_ms.map_or(-1.0, |ms| ms as f64), costs.avg_ms.unwrap_or(-1.0))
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
