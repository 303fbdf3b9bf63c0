//! Records the most important counters every 2 seconds for the charts in the console.

use std::sync::Arc;

use tokio::time::{MissedTickBehavior, interval};

use super::NodeMetrics;
use crate::api::App;
use crate::os::clock::wall_now_ms;
use crate::telemetry::history::{EVERY, Point, Sample};

/// Records the values of the most important counters every 2 seconds. The console draws charts from them.
pub(in crate::node) async fn keep_history(app: Arc<App>, metrics: Arc<NodeMetrics>) {
    let mut ticks = interval(EVERY);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        ticks.tick().await;
        let sample = sample(&app);
        app.console.restart.note_unknown_beats(sample.unknown_beats, wall_now_ms());
        app.console.history.grpc.add(app.traffic.grpc_sample(sample.at_ms));
        let open = metrics.grpc_server.stats().open;
        app.console.history.connections.add(Point { at_ms: sample.at_ms, value: open as f64 });
        app.console.history.add(sample);
        // These counters only notice midnight when they are read.
        app.configurations.reads.today();
        app.configurations.publications.today();
    }
}

fn sample(app: &App) -> Sample {
    let (beats, unknown_beats) = app.traffic.beats();
    let pushes = app.push.counters();
    Sample {
        at_ms: app.clock.now_ms(),
        instances: app.registry.instance_count() as u64,
        beats,
        unknown_beats,
        changes: app.console.events.count(),
        pushes: pushes.total,
        lost_pushes: pushes.given_up,
        syncs: app.console.store.syncs.spread(),
    }
}
