//! Waiting for something that happens in another process.

use std::fmt::Debug;
use std::thread;
use std::time::{Duration, Instant};

/// Repeats `probe` until it succeeds, and returns what it has found. After `limit`, the test fails with the last error.
pub(crate) fn wait_for_ok<T>(limit: Duration, what: &str, mut probe: impl FnMut() -> Result<T, String>) -> T {
    let began = Instant::now();
    loop {
        match probe() {
            Ok(found) => return found,
            Err(why) => assert!(began.elapsed() < limit, "not within {limit:?}: {what}: {why}"),
        }
        thread::sleep(Duration::from_millis(20));
    }
}

/// Like [`wait_for_ok`], but returns how long the wait took.
pub(crate) fn wait_until(limit: Duration, what: &str, probe: impl FnMut() -> Result<(), String>) -> Duration {
    let began = Instant::now();
    wait_for_ok(limit, what, probe);
    began.elapsed()
}

/// Turns a condition into the result of a probe. A failed wait shows what was `seen` last.
pub(crate) fn require(is_met: bool, seen: impl Debug) -> Result<(), String> {
    if is_met { Ok(()) } else { Err(format!("{seen:?}")) }
}

/// Waits until `probe` returns true.
pub(crate) fn wait_for_condition(limit: Duration, what: &str, mut probe: impl FnMut() -> bool) {
    wait_until(limit, what, || probe().then_some(()).ok_or_else(String::new));
}

/// Waits until `probe` returns the wanted value.
pub(crate) fn wait_for_value<T, W>(limit: Duration, what: &str, wanted: W, mut probe: impl FnMut() -> T)
where
    T: PartialEq<W> + Debug,
{
    wait_until(limit, what, || {
        let found = probe();
        require(found == wanted, found)
    });
}

/// Waits until `count` returns `least` or more.
pub(crate) fn wait_for_count(limit: Duration, what: &str, least: usize, count: impl Fn() -> usize) {
    wait_until(limit, what, || {
        let found = count();
        if found >= least { Ok(()) } else { Err(format!("{found} of {least}")) }
    });
}

/// Waits until `probe` returns a text that contains `part`.
pub(crate) fn wait_for_part(limit: Duration, part: &str, mut probe: impl FnMut() -> String) {
    wait_until(limit, part, || {
        let text = probe();
        if text.contains(part) { Ok(()) } else { Err(format!("{text:.10000}")) }
    });
}
