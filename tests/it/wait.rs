//! Waiting for something that happens in another process.

use std::fmt::Debug;
use std::thread;
use std::time::{Duration, Instant};

/// Repeats `probe` until it succeeds, and returns how long that took. After `limit`, the test fails with the last
/// error.
pub(crate) fn wait_until(limit: Duration, what: &str, mut probe: impl FnMut() -> Result<(), String>) -> Duration {
    let began = Instant::now();
    loop {
        match probe() {
            Ok(()) => return began.elapsed(),
            Err(why) => assert!(began.elapsed() < limit, "not within {limit:?}: {what}: {why}"),
        }
        thread::sleep(Duration::from_millis(20));
    }
}

/// Waits until `probe` returns the wanted value.
pub(crate) fn wait_for_value<T, W>(limit: Duration, what: &str, wanted: W, probe: impl Fn() -> T)
where
    T: PartialEq<W> + Debug,
{
    wait_until(limit, what, || {
        let found = probe();
        if found == wanted { Ok(()) } else { Err(format!("{found:?}")) }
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
pub(crate) fn wait_for_part(limit: Duration, part: &str, probe: impl Fn() -> String) {
    wait_until(limit, part, || {
        let text = probe();
        if text.contains(part) { Ok(()) } else { Err(format!("{text:.10000}")) }
    });
}
