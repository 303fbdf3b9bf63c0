//! Measures how much the machine delays a thread, and notices when it is too busy for the judge's times to mean anything.

use crate::stage::Stage;

/// A run with a longer stall than this many ms is not judged.
const MAX_SLACK_MS: u64 = 500;
/// The watch wakes up at this interval in ms. A stall may have begun that much before the watch is late.
const STEP_MS: u64 = 20;
/// Work piles up in the nodes if the processors are never free for this many ms.
const BUSY_MS: u64 = 15_000;

/// Returns how many ticks the processors have been idle, or have worked for programs under `nice`.
fn spare_ticks() -> u64 {
    let text = std::fs::read_to_string("/proc/stat").expect("the times of the processors");
    let ticks: Vec<u64> = text.split_whitespace().skip(1).map_while(|word| word.parse().ok()).collect();
    let [_user, nice, _system, idle, iowait, ..] = ticks[..] else { panic!("{text}") };
    nice + idle + iowait
}

/// Watches the machine until the run is over. Returns its longest stall in ms, or why the run is starved.
pub(crate) fn watch(stage: &Stage<'_>) -> Result<u64, String> {
    let mut last_ms = stage.now_ms();
    let mut free_ms = last_ms;
    let mut ticks = spare_ticks();
    let mut slack_ms = 0;
    while stage.wait(STEP_MS) {
        let now_ms = stage.now_ms();
        slack_ms = slack_ms.max(now_ms - last_ms);
        if slack_ms > MAX_SLACK_MS {
            return Err(format!("the machine stalled for {slack_ms} ms"));
        }
        // A hundred ticks are a second of one processor.
        if now_ms / 1_000 > last_ms / 1_000 && spare_ticks() >= ticks + 100 {
            ticks = spare_ticks();
            free_ms = now_ms;
        } else if now_ms - free_ms > BUSY_MS {
            return Err(format!("all processors were busy for {BUSY_MS} ms"));
        }
        last_ms = now_ms;
    }
    Ok(slack_ms)
}
