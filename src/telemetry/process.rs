//! Reads from the files below `/proc` how much processor time, memory and other resources this process uses.
//!
//! The library procfs refuses a whole file if one line is missing. Here only that figure is lost.

use std::str::FromStr;
use std::time::Instant;

use parking_lot::Mutex;

use crate::os::clock::wall_now;
use crate::os::process::{memory_limit_text, proc_entries, proc_text};

/// Minimum time between two measurements of processor use, in clock ticks. Each processor has 100 ticks per second.
/// After a shorter time, the result would mostly depend on chance.
const MIN_TICKS: u64 = 20;

/// The resources that this process uses, and how busy the processors of the machine are. A value is `None` if Linux
/// doesn't provide it.
#[derive(Debug, Clone, Default, PartialEq)]
pub(crate) struct ProcessUsage {
    /// Share of the machine's processor time that all processes together have used since the last reading, 0 to 1.
    pub system_cpu: Option<f64>,
    /// Share of the machine's processor time that this process has used since the last reading, 0 to 1.
    pub process_cpu: Option<f64>,
    /// Resident memory in bytes.
    pub memory_bytes: Option<u64>,
    /// Resident and swapped memory in bytes.
    pub committed_bytes: Option<u64>,
    /// Memory in bytes that the process may use: the limit of its control group, or all memory of the machine.
    pub max_memory_bytes: Option<u64>,
    /// Number of threads.
    pub threads: Option<u64>,
    /// Number of open file descriptors.
    pub open_files: Option<u64>,
    /// Number of file descriptors that the process may open.
    pub max_files: Option<u64>,
    /// Seconds since this process was started.
    pub uptime_s: f64,
    /// Unix time in seconds at which this process was started.
    pub started_s: f64,
}

/// Measures the resources that this process uses. Processor use is measured between two calls of [`read`](Self::read).
pub(crate) struct ProcessMeter {
    started: Instant,
    started_s: f64,
    cpu: CpuMeter,
}

impl ProcessMeter {
    /// Starts to measure the resources that this process uses. Call this when the process starts, because the uptime is
    /// counted from this call.
    pub(crate) fn start() -> Self {
        let cpu = CpuMeter::new();
        cpu.shares();
        Self { started: Instant::now(), started_s: wall_now().as_secs_f64(), cpu }
    }

    /// Returns the resources that this process uses now. This reads several files, so it must not run on a thread that
    /// answers requests.
    pub(crate) fn read(&self) -> ProcessUsage {
        let cpu = self.cpu.shares();
        let (status, limits) = (proc_text("self/status"), proc_text("self/limits"));
        let memory_bytes = bytes_after(&status, "VmRSS:");
        ProcessUsage {
            system_cpu: cpu.map(|shares| shares.machine),
            process_cpu: cpu.map(|shares| shares.process),
            memory_bytes,
            committed_bytes: memory_bytes.map(|bytes| bytes + bytes_after(&status, "VmSwap:").unwrap_or(0)),
            max_memory_bytes: max_memory(&proc_text("meminfo"), &memory_limit_text()),
            threads: number_after(&status, "Threads:"),
            // Listing the folder opens one more file descriptor, which isn't counted.
            open_files: (proc_entries("self/fd").count() as u64).checked_sub(1),
            max_files: number_after(&limits, "Max open files"),
            uptime_s: self.started.elapsed().as_secs_f64(),
            started_s: self.started_s,
        }
    }
}

/// Measures how busy the processors are between two readings.
pub(super) struct CpuMeter(Mutex<Option<CpuReading>>);

/// The processor time at the last measurement, and how busy the processors were until then.
struct CpuReading {
    ticks: Ticks,
    shares: Option<CpuShares>,
}

/// How busy the processors were between two measurements.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(super) struct CpuShares {
    /// Share of the processor time that all processes of the machine used together, 0 to 1.
    pub(super) machine: f64,
    /// Share of the processor time that this process used, 0 to 1.
    pub(super) process: f64,
}

/// Clock ticks since the machine was started, summed over all processors.
#[derive(Clone, Copy)]
struct Ticks {
    /// Ticks during which a processor was busy.
    busy: u64,
    /// Ticks that this process used.
    process: u64,
    /// All ticks.
    total: u64,
}

impl CpuMeter {
    pub(super) const fn new() -> Self {
        Self(Mutex::new(None))
    }

    /// Returns how busy the processors were since the last call; `None` at the first call. When hardly any time has
    /// passed, returns the last result again.
    pub(super) fn shares(&self) -> Option<CpuShares> {
        self.shares_at(ticks(&proc_text("stat"), &proc_text("self/stat"))?)
    }

    fn shares_at(&self, now: Ticks) -> Option<CpuShares> {
        let mut last = self.0.lock();
        let last = last.get_or_insert(CpuReading { ticks: now, shares: None });
        let passed = now.total.saturating_sub(last.ticks.total);
        if passed >= MIN_TICKS || (passed > 0 && last.shares.is_none()) {
            let share = |now: u64, before: u64| (now.saturating_sub(before) as f64 / passed as f64).min(1.0);
            let machine = share(now.busy, last.ticks.busy);
            let process = share(now.process, last.ticks.process);
            *last = CpuReading { ticks: now, shares: Some(CpuShares { machine, process }) };
        }
        last.shares
    }
}

/// Parses the contents of `/proc/stat` (`machine`) and `/proc/self/stat` (`process`).
fn ticks(machine: &str, process: &str) -> Option<Ticks> {
    let times = machine.lines().next()?.split_whitespace().filter_map(|field| field.parse().ok());
    // Take only the first 8 numbers in `/proc/stat`. The 9th and the 10th are the times of virtual machines, which the
    // first two numbers already include.
    let times: Vec<u64> = times.take(8).collect();
    // The fourth and the fifth number in `/proc/stat` are the times during which a processor had no work or waited for
    // a disk.
    let (total, idle) = (times.iter().sum::<u64>(), times.iter().skip(3).take(2).sum());
    // In `/proc/self/stat`, the name of the process is in parentheses and can contain parentheses. The 12th and the
    // 13th field after the last parenthesis are the processor time of the process in user mode and in the kernel.
    let (_, fields) = process.rsplit_once(')')?;
    let mut times = fields.split_whitespace().skip(11).map_while(|field| field.parse::<u64>().ok());
    Some(Ticks { busy: total.checked_sub(idle)?, process: times.next()? + times.next()?, total })
}

pub(super) fn first_number<T: FromStr>(text: &str) -> Option<T> {
    text.split_whitespace().next()?.parse().ok()
}

/// Returns the number that follows after `name`, on the line that starts with `name`.
pub(super) fn number_after<T: FromStr>(text: &str, name: &str) -> Option<T> {
    text.lines().find_map(|line| line.strip_prefix(name)).and_then(first_number)
}

/// Returns the number that follows after `name`, converted from kB to bytes.
fn bytes_after(text: &str, name: &str) -> Option<u64> {
    number_after(text, name).map(|kb: u64| kb * 1_024)
}

fn max_memory(meminfo: &str, control_group: &str) -> Option<u64> {
    bytes_after(meminfo, "MemTotal:").into_iter().chain(first_number(control_group)).min()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn files_of_proc_are_read() {
        let machine = "cpu  100 0 100 700 100 0 0 0 0 0\ncpu0 1 2 3 4\n";
        let process = "7 (a b) c) S 1 7 7 0 -1 4194560 1 2 3 4 55 66 8 9 20 0 5 0 100 1 2\n";
        let Ticks { busy, process, total } = ticks(machine, process).unwrap();
        assert_eq!((busy, process, total), (200, 121, 1_000));
        assert!(ticks(machine, "7 (a) S 1").is_none());
        assert_eq!(bytes_after("VmPeak:\t 9 kB\nVmRSS:\t   12 kB\n", "VmRSS:"), Some(12_288));
        assert_eq!(max_memory("MemTotal:  4 kB\n", "max\n"), Some(4_096));
        assert_eq!(max_memory("MemTotal:  4 kB\n", "2048\n"), Some(2_048));
        assert_eq!(max_memory("", ""), None);
    }

    #[test]
    fn processor_use_is_measured_between_two_readings() {
        let meter = CpuMeter::new();
        let shares = |busy, total, process| meter.shares_at(Ticks { busy, process, total });
        assert_eq!(shares(100, 1_000, 10), None);
        assert_eq!(shares(150, 1_100, 20), Some(CpuShares { machine: 0.5, process: 0.1 }));
        assert_eq!(
            shares(151, 1_101, 21),
            Some(CpuShares { machine: 0.5, process: 0.1 }),
            "too little time has passed"
        );
        assert_eq!(shares(150, 1_300, 20), Some(CpuShares { machine: 0.0, process: 0.0 }));
    }

    #[test]
    fn this_process_has_a_usage() {
        if crate::os::skips_without_linux() {
            return;
        }
        let usage = ProcessMeter::start().read();
        let max_bytes = usage.max_memory_bytes.unwrap();
        assert!((1 << 20..max_bytes).contains(&usage.memory_bytes.unwrap()), "{usage:?}");
        assert!(usage.committed_bytes >= usage.memory_bytes);
        assert!(usage.threads.unwrap() >= 1 && (3..usage.max_files.unwrap()).contains(&usage.open_files.unwrap()));
        assert!(usage.started_s > 1.7e9 && (0.0..60.0).contains(&usage.uptime_s));
    }
}
