//! Logs the numbers of services and instances every five minutes, in the same format as Nacos does in the file
//! `naming-performance.log`.

use std::time::Duration;

use tokio::time::{Instant, MissedTickBehavior, interval_at};

use super::category::PERFORMANCE;

const FIRST_AFTER: Duration = Duration::from_secs(30);
const EVERY: Duration = Duration::from_secs(300);

/// The numbers that are logged every five minutes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Numbers {
    /// Number of services in all namespaces.
    pub services: usize,
    /// Number of ephemeral and persistent instances.
    pub instances: usize,
    /// The longest time in ms that a subscriber took to acknowledge a push, which is a message about a changed service.
    /// It covers the last full period of 15 s and is -1 if there was no acknowledgement.
    pub max_push_ms: i64,
    /// The average time in ms that subscribers took to acknowledge a push, which is a message about a changed service.
    /// It covers the last full period of 15 s and is -1 if there was no acknowledgement.
    pub avg_push_ms: i64,
}

/// Calls `read` every five minutes and logs the result, until the task is aborted.
pub(crate) async fn run(read: impl Fn() -> Numbers) {
    let mut ticks = interval_at(Instant::now() + FIRST_AFTER, EVERY);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        ticks.tick().await;
        tracing::info!(target: PERFORMANCE, "{}", line(&read()));
    }
}

fn line(numbers: &Numbers) -> String {
    let Numbers { services, instances, max_push_ms, avg_push_ms } = numbers;
    format!("PERFORMANCE:|{services}|{instances}|{max_push_ms}|{avg_push_ms}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_line_has_the_format_of_nacos() {
        let numbers = Numbers { services: 3, instances: 40, max_push_ms: 12, avg_push_ms: -1 };
        assert_eq!(line(&numbers), "PERFORMANCE:|3|40|12|-1");
    }
}
