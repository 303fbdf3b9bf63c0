//! Notices when the machine is too busy for the judge's times to mean anything.

use crate::stage::Stage;
use crate::timeline::SLACK_MS;

/// Work piles up in the nodes if the processors are never free for this many ms.
const BUSY_MS: u64 = 15_000;

/// Returns how many ticks the processors have been idle, or have worked for programs under `nice`.
fn spare_ticks() -> u64 {
    let text = std::fs::read_to_string("/proc/stat").expect("the times of the processors");
    let ticks: Vec<u64> = text.split_whitespace().skip(1).map_while(|word| word.parse().ok()).collect();
    let [_user, nice, _system, idle, iowait, ..] = ticks[..] else { panic!("{text}") };
    nice + idle + iowait
}

/// Watches the machine until the run is over. Returns why the run is starved, if it is.
pub(crate) fn watch(stage: &Stage<'_>) -> Option<String> {
    let mut last_ms = stage.now_ms();
    let mut free_ms = last_ms;
    let mut ticks = spare_ticks();
    while stage.wait(50) {
        let now_ms = stage.now_ms();
        if now_ms - last_ms > SLACK_MS {
            return Some(format!("the machine stalled for {} ms", now_ms - last_ms));
        }
        // A hundred ticks are a second of one processor.
        if spare_ticks() >= ticks + 100 {
            ticks = spare_ticks();
            free_ms = now_ms;
        } else if now_ms - free_ms > BUSY_MS {
            return Some(format!("all processors were busy for {BUSY_MS} ms"));
        }
        last_ms = now_ms;
    }
    None
}
