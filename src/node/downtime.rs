//! Judges a downtime that was unknown at the start.
//!
//! A board without a battery starts with a clock that shows a time before the last stop. The node then restores its
//! instances as after a short downtime. Once the clock has been set, or the other members have overruled it, the date of
//! the start is the present date less the time that the node has run. If that makes the downtime a long one, the restored
//! instances from which no member has heard are presumed dead, as they would have been at the start.

use std::sync::Arc;
use std::time::{Duration, Instant};

use tokio::time::sleep;

use crate::api::App;
use crate::commit::date_ms;
use crate::model::Instance;
use crate::model::command::{Command, Presumption};
use crate::registry::{Service, Slot};

/// The pause between two looks at the clock, and after the committer has refused a command.
const PAUSE: Duration = Duration::from_millis(250);

/// Waits until the clock is set, and judges the downtime.
pub(super) async fn judge(app: Arc<App>, max_downtime_ms: u64) {
    let (restart, began) = (&app.console.restart, Instant::now());
    let Some(alive_ms) = restart.report.last_alive_ms.filter(|_| restart.report.is_downtime_unknown()) else { return };
    tracing::warn!("the clock shows a time before the last stop, so the downtime is unknown until the clock is set");
    let downtime_ms = loop {
        let run_ms = restart.report.time_ms + began.elapsed().as_millis() as u64;
        if let Some(unseen_ms) = date_ms().checked_sub(alive_ms.saturating_add(run_ms)) {
            break app.commit.last_ending.downtime_ms(unseen_ms, max_downtime_ms);
        }
        sleep(PAUSE).await;
    };
    let mut unhealthy_until_beat = 0;
    if downtime_ms > max_downtime_ms {
        for service in app.registry.services() {
            for slot in service.slots() {
                unhealthy_until_beat += u64::from(presume_dead(&app, &service, &slot).await);
            }
        }
    }
    restart.correct(downtime_ms, unhealthy_until_beat);
    tracing::info!(downtime_ms, unhealthy_until_beat, "the clock has been set, so the downtime is known");
}

/// Presumes an instance dead if it needs signs of life and has none. Returns whether it was healthy until then.
async fn presume_dead(app: &App, service: &Service, slot: &Slot) -> bool {
    let is_unheard = slot.is_ephemeral() && !slot.with(Instance::is_marked) && service.heard_ms(slot) == 0;
    if !is_unheard {
        return false;
    }
    let was_healthy = slot.with(|known| known.healthy);
    let presume = Command::Presume { key: slot.key(service.key()), last_beat_ms: 0, cause: Presumption::Restored };
    // This only fails while the queue is full, or the node stops.
    while app.commit.run(presume.clone()).await.is_err() {
        sleep(PAUSE).await;
    }
    was_healthy && slot.is_presumed_dead()
}
