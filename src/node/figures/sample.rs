//! Records the most important counters every 2 seconds for the charts in the console.

use std::sync::Arc;

use tokio::time::{MissedTickBehavior, interval};

use super::NodeMetrics;
use crate::os::clock::wall_now_ms;
use crate::telemetry::history::{EVERY, Point, Sample};

/// Records the values of the most important counters every 2 seconds. The console draws charts from them.
pub(in crate::node) async fn keep_history(metrics: Arc<NodeMetrics>) {
    let mut ticks = interval(EVERY);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        ticks.tick().await;
        let sample = metrics.sample();
        metrics.console.restart.note_unknown_beats(sample.unknown_beats, wall_now_ms());
        metrics.console.history.grpc.add(metrics.traffic.grpc_sample(sample.at_ms));
        let open = metrics.grpc_server.stats().open;
        metrics.console.history.connections.add(Point { at_ms: sample.at_ms, value: open as f64 });
        metrics.console.history.add(sample);
        // These counters only notice midnight when they are read.
        metrics.state.configurations.reads.today();
        metrics.state.configurations.publications.today();
    }
}

impl NodeMetrics {
    fn sample(&self) -> Sample {
        let (beats, unknown_beats) = self.traffic.beats();
        let pushes = self.push.counters();
        Sample {
            at_ms: self.clock.now_ms(),
            instances: self.registry.instance_count() as u64,
            beats,
            unknown_beats,
            changes: self.console.events.count(),
            pushes: pushes.total,
            lost_pushes: pushes.given_up,
            syncs: self.console.store.syncs.spread(),
        }
    }
}
