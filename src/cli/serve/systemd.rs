//! Informs the service manager (systemd) about the state of the node through `sd_notify`: when it is ready, what it is
//! doing, and that it isn't stuck. Nothing is sent when the environment variable `NOTIFY_SOCKET` is not set.

use std::sync::Arc;
use std::sync::mpsc::{RecvTimeoutError, SyncSender, sync_channel};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use crate::api::App;
use crate::model::plural::counted;
use crate::os::systemd::{self, Notice};
use crate::store::Progress;

/// While the node reads a large amount of stored data, it asks systemd this often to extend the start timeout. Each
/// request extends it by [`EXTEND_FOR`].
const EXTEND_EVERY: Duration = Duration::from_secs(2);
const EXTEND_FOR: Duration = Duration::from_secs(20);
/// After its start, a node may have to wait for data from other members before it can serve clients. The node checks at
/// this interval whether the wait is over.
const READY_CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// Number of watchdog messages that the node sends in each watchdog interval. One would be enough for systemd. The node
/// sends several, so that a late message does no harm.
const MESSAGES_PER_INTERVAL: u32 = 4;
/// A thread counts as stuck when it has made no progress for one watchdog interval, and for at least this time.
const MIN_PATIENCE: Duration = Duration::from_secs(1);

fn notify(notices: &[Notice<'_>]) {
    if let Err(error) = systemd::notify(notices) {
        tracing::debug!(%error, "the service manager can't be notified");
    }
}

/// Tells systemd that the node has started: the port is open and the stored data are restored.
///
/// A new member of a cluster may still refuse clients until its peers have answered, and `status` says so. systemd must
/// not wait for that. It may start the members one after the other, and then the first one would wait forever for
/// members that are not started yet.
pub(super) fn ready(status: &str) {
    notify(&[Notice::Ready, Notice::Status(status)]);
}

/// Tells systemd that the configuration is being reloaded. Call [`ready`] when that is finished.
pub(super) fn reloading() {
    notify(&[Notice::Reloading]);
}

/// Tells systemd that the node is stopping. Running requests may take up to `drain` to finish. After that, the node
/// needs some more time to close the store.
pub(super) fn stopping(drain: Duration) {
    let status = Notice::Status("finishing requests, closing the store");
    notify(&[Notice::Stopping, Notice::Extend(drain.saturating_add(EXTEND_FOR)), status]);
}

/// Returns one line for the status in systemd: how many services and instances there are, and why the node isn't ready.
pub(super) fn status(app: &App) -> String {
    let (services, instances) = (app.registry.service_count(), app.registry.instance_count());
    let unready = app.unready().map(|reason| format!("; not ready: {reason}")).unwrap_or_default();
    format!("{}, {}{unready}", counted(services, "service"), counted(instances, "instance"))
}

/// Keeps systemd informed while the node reads its stored data. As long as this value exists, the start timeout is
/// extended again and again, and the status shows the progress.
pub(super) struct RestoreNotifier {
    progress: Arc<Mutex<Option<Progress>>>,
    thread: Option<(SyncSender<()>, JoinHandle<()>)>,
}

impl RestoreNotifier {
    pub(super) fn start() -> Self {
        let progress = Arc::new(Mutex::new(None));
        if std::env::var_os("NOTIFY_SOCKET").is_none() {
            return Self { progress, thread: None };
        }
        let seen = progress.clone();
        let (stop, stopped) = sync_channel::<()>(0);
        let run = move || {
            loop {
                let status = seen.lock().map_or_else(|| "starting".to_owned(), |progress| progress_text(&progress));
                notify(&[Notice::Extend(EXTEND_FOR), Notice::Status(&status)]);
                if stopped.recv_timeout(EXTEND_EVERY) != Err(RecvTimeoutError::Timeout) {
                    return;
                }
            }
        };
        // This thread asks systemd again and again for more time to start. If the thread can't be created, the node
        // starts without it. systemd may then end the node if the start takes too long.
        let thread = std::thread::Builder::new().name("notify".into()).spawn(run).ok();
        Self { progress, thread: thread.map(|thread| (stop, thread)) }
    }

    pub(super) fn show(&self, progress: Progress) {
        if self.thread.is_some() {
            *self.progress.lock() = Some(progress);
        }
    }
}

impl Drop for RestoreNotifier {
    fn drop(&mut self) {
        if let Some((stop, thread)) = self.thread.take() {
            drop(stop);
            // If the thread has panicked, the panic was already logged.
            let _ = thread.join();
        }
    }
}

fn progress_text(progress: &Progress) -> String {
    let of = progress.expected_rows.map(|rows| format!(" of {rows}")).unwrap_or_default();
    format!("restoring rows: {}{of} rows", progress.rows)
}

/// Sends watchdog messages to systemd as long as two threads make progress: the committer, which writes to the store,
/// and the thread that checks heartbeats. The messages also show that the Tokio runtime works, because this function
/// runs on it.
///
/// A slow disk can stop the committer for a while, and a restart wouldn't help then. So the messages stop only after a
/// thread has made no progress for a whole watchdog interval. systemd then waits for another interval before it
/// restarts the node.
///
/// If no watchdog is configured, this function only updates the status when the node has become ready.
pub(super) async fn watch(app: Arc<App>) {
    let Some(limit) = systemd::watchdog_interval() else {
        return wait_ready(&app).await;
    };
    let (commit, clock) = (&app.commit, &app.clock);
    let (every, patience) = watchdog_times(limit);
    let mut committer = StallDetector::new(commit.status().turns());
    let mut health = StallDetector::new(clock.now_ms());
    loop {
        let now = Instant::now();
        let parts = [
            ("committer", committer.is_alive(commit.status().turns(), now, patience)),
            ("health thread", health.is_alive(clock.now_ms(), now, patience)),
        ];
        match parts.iter().find(|(_, alive)| !alive) {
            None => notify(&[Notice::Watchdog, Notice::Status(&status(&app))]),
            Some((part, _)) => {
                tracing::error!(part, "this part of the node is stuck, so the watchdog messages stop");
                notify(&[Notice::Status(&format!("the {part} is stuck"))]);
            }
        }
        tokio::time::sleep(every).await;
    }
}

/// Waits until the node is ready and then updates the status in systemd.
async fn wait_ready(app: &App) {
    if app.unready().is_none() {
        return;
    }
    while app.unready().is_some() {
        tokio::time::sleep(READY_CHECK_INTERVAL).await;
    }
    notify(&[Notice::Status(&status(app))]);
}

/// Returns how often to send a watchdog message, and how long a thread may make no progress before it counts as stuck.
/// `limit` is the watchdog interval of systemd.
fn watchdog_times(limit: Duration) -> (Duration, Duration) {
    (limit / MESSAGES_PER_INTERVAL, limit.max(MIN_PATIENCE))
}

/// Detects that a counter has stopped growing.
struct StallDetector {
    last: u64,
    moved: Option<Instant>,
}

impl StallDetector {
    fn new(last: u64) -> Self {
        Self { last, moved: None }
    }

    /// Returns false if `count` has stayed the same for longer than `patience`. `count` is the current value of a
    /// counter that grows while a thread works.
    fn is_alive(&mut self, count: u64, now: Instant, patience: Duration) -> bool {
        if count != self.last || self.moved.is_none() {
            self.last = count;
            self.moved = Some(now);
        }
        self.moved.is_some_and(|moved| now.duration_since(moved) <= patience)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_counter_that_stops_is_seen_and_may_come_back() {
        let (start, patience) = (Instant::now(), Duration::from_secs(2));
        let at = |seconds| start + Duration::from_secs(seconds);
        let mut detector = StallDetector::new(7);
        let looks = [(7, 100, true), (7, 102, true), (7, 103, false), (8, 104, true), (8, 106, true), (8, 107, false)];
        for (count, seconds, alive) in looks {
            assert_eq!(detector.is_alive(count, at(seconds), patience), alive, "{count} at {seconds}");
        }
    }

    /// Simulates a thread that is stuck from `still_ms` to `moves_ms`. The node checks the thread regularly, and each
    /// check happens 3 ms late. Returns the longest time in milliseconds without a watchdog message to systemd.
    fn longest_silence_ms(limit: Duration, still_ms: u64, moves_ms: u64) -> u64 {
        let (start, (every, patience)) = (Instant::now(), watchdog_times(limit));
        let (mut detector, mut at_ms, mut told_ms, mut longest) = (StallDetector::new(0), 0, 0, 0);
        while at_ms < moves_ms + 1_000_000 {
            let turns = if (still_ms..moves_ms).contains(&at_ms) { still_ms } else { at_ms } / 100;
            if detector.is_alive(turns, start + Duration::from_millis(at_ms), patience) {
                longest = longest.max(at_ms - told_ms);
                told_ms = at_ms;
            }
            at_ms += every.as_millis() as u64 + 3;
        }
        longest
    }

    #[test]
    fn a_stall_is_not_taken_for_the_end() {
        let limit = Duration::from_secs(60);
        let limit_ms = limit.as_millis() as u64;
        for still_ms in (0..100_000).step_by(500) {
            let silence_ms = longest_silence_ms(limit, still_ms, still_ms + 85_000);
            assert!(silence_ms < limit_ms, "{silence_ms} ms after {still_ms}");
            assert!(longest_silence_ms(limit, still_ms, still_ms + 200_000) > limit_ms, "it is stuck");
        }
    }
}
