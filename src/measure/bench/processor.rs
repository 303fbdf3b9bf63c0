//! Measures the processor time of another process, and what else a load costs it.
//!
//! Linux counts the time of each thread in nanoseconds, but forgets it when the thread ends. The sum for the whole
//! process includes such threads, but is only shown in ticks of 10 ms. A [`Stopwatch`] uses the precise counts, unless
//! the ticks prove that they miss something.

use std::collections::HashMap;
use std::ffi::OsString;
use std::path::PathBuf;

use super::server::{Server, cpu_us, written_bytes};
use crate::error::Result;
use crate::measure::loadgen::stats::{LatencySummary, LoadStats};
use crate::os::process::{proc_entries, proc_text};

/// The difference of two readings in ticks can be too high by this much, because the times in user mode and in the
/// kernel are rounded separately.
const TICKS_ERROR_US: f64 = 20_000.0;

/// One measurement of a server under load. Values that are not available are `NaN`.
pub(super) struct Sample {
    pub(super) requests: f64,
    pub(super) rate: f64,
    pub(super) latency: LatencySummary,
    pub(super) cpu_us: f64,
    pub(super) written_bytes: f64,
}

impl Sample {
    pub(super) fn take(server: &Server, load: impl FnOnce() -> Result<LoadStats>) -> Result<Self> {
        let (stopwatch, written) = (Stopwatch::start(server.id()), written_bytes(server.id()));
        let stats = load()?;
        let (cpu_us, written_bytes, total) = (stopwatch.used_us(), written_bytes(server.id()) - written, stats.total());
        let (rate, latency) = (stats.per_second(total.good), total.latencies.summary());
        Ok(Self { requests: total.good as f64, rate, latency, cpu_us, written_bytes })
    }
}

/// The processor time that a process had used at the beginning of a measurement.
pub(super) struct Stopwatch {
    process: u32,
    threads_ns: HashMap<OsString, u64>,
    ticks_us: f64,
}

impl Stopwatch {
    pub(super) fn start(process: u32) -> Self {
        let read = |thread: PathBuf| {
            let counts = proc_text(thread.join("schedstat"));
            Some((thread.file_name()?.to_owned(), counts.split(' ').next()?.parse().ok()?))
        };
        let threads = proc_entries(&format!("{process}/task"));
        let ticks_us = cpu_us(process).map_or(f64::NAN, |us| us as f64);
        Self { process, threads_ns: threads.filter_map(read).collect(), ticks_us }
    }

    /// Returns the microseconds that the process has used since the start, or `NaN` if the system doesn't tell.
    pub(super) fn used_us(&self) -> f64 {
        self.until(&Self::start(self.process))
    }

    fn until(&self, end: &Self) -> f64 {
        let ticks_us = end.ticks_us - self.ticks_us;
        let used_ns = |(thread, ns): (&OsString, &u64)| ns.saturating_sub(*self.threads_ns.get(thread).unwrap_or(&0));
        let precise_us = end.threads_ns.iter().map(used_ns).sum::<u64>() as f64 / 1e3;
        if end.threads_ns.is_empty() || ticks_us > precise_us + TICKS_ERROR_US { ticks_us } else { precise_us }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn threads_that_begin_or_end_are_counted() {
        let reading = |threads: &[(&str, u64)], ticks_us| Stopwatch {
            process: 0,
            threads_ns: threads.iter().map(|(thread, ns)| (thread.into(), *ns)).collect(),
            ticks_us,
        };
        let start = reading(&[("1", 5_000), ("2", 900_000)], 0.0);
        let used = |threads, ticks_us| start.until(&reading(threads, ticks_us)).to_string();
        assert_eq!(used(&[("1", 7_000), ("3", 1_500)], 10_000.0), "3.5");
        assert_eq!(used(&[("1", 7_000)], 50_000.0), "50000", "the second thread has worked before it ended");
        assert_eq!(used(&[], 10_000.0), "10000");
    }
}
