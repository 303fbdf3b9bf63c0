//! Starts the many simulated applications that stay connected during a load.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use super::report::Progress;
use crate::error::{Error, Result};

/// At most this many clients connect at the same time, so that the server's queue of new connections doesn't overflow.
const MAX_STARTING: u32 = 200;

/// Starts `count` clients by their numbers, and waits until all of them could do their `duty`, such as `listen`.
/// `look` returns how many have, and their last fault. Fails if no further one succeeds within `patience`.
pub(crate) async fn gather(
    (count, duty): (u32, &str),
    (patience, stop, progress): (Duration, &AtomicBool, &Progress),
    mut start: impl FnMut(u32),
    look: impl Fn() -> (u32, Option<String>),
) -> Result<()> {
    let (mut started, mut ready, mut advanced) = (0, 0, Instant::now());
    while ready < count && !stop.load(Ordering::Relaxed) {
        progress.show(format!("{ready} of {count} clients could {duty}"));
        let allowed = count.min(ready + MAX_STARTING);
        (std::mem::replace(&mut started, allowed)..allowed).for_each(&mut start);
        tokio::time::sleep(Duration::from_millis(5)).await;
        let (now_ready, fault) = look();
        if now_ready > ready {
            (ready, advanced) = (now_ready, Instant::now());
        } else if advanced.elapsed() > patience {
            let why = fault.unwrap_or_else(|| "the server doesn't accept or answer the others".into());
            return Err(Error::Unavailable(format!("only {ready} of {count} clients could {duty}: {why}")));
        }
    }
    Ok(())
}
