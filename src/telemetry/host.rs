//! Reads from the files below `/proc` how busy the machine is. The operator API and the metrics show these figures
//! (`spec/operator-api.md` 1.1).

use super::process::{CpuMeter, first_number, number_after};
use crate::os::process::proc_text;

/// The load of the machine at one moment.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) struct HostLoad {
    /// Share of the processor time that was used since the last call of [`read`], 0 to 1; `None` at the first call.
    /// The value is 0 on a system without these figures.
    pub cpu: Option<f32>,
    /// Load average of the machine over 1 minute; -1 if unknown.
    pub load: f32,
    /// Share of the machine's memory that is in use, 0 to 1. Caches count as used. The value is 0 if unknown.
    pub memory: f32,
}

/// Measures how busy the processors are between two calls of [`read`].
static CPU: CpuMeter = CpuMeter::new();

/// Reads the current load of the machine.
pub(crate) fn read() -> HostLoad {
    let memory = used_memory(&proc_text("meminfo"));
    HostLoad {
        cpu: CPU.shares().map(|shares| shares.machine as f32).or(memory.is_none().then_some(0.0)),
        load: load_average() as f32,
        memory: memory.unwrap_or(0.0),
    }
}

/// Returns the load average over 1 minute; -1 if unknown.
pub(crate) fn load_average() -> f64 {
    first_number(&proc_text("loadavg")).unwrap_or(-1.0)
}

fn used_memory(meminfo: &str) -> Option<f32> {
    let total: f32 = number_after(meminfo, "MemTotal:").filter(|total| *total > 0.0)?;
    Some(1.0 - number_after::<f32>(meminfo, "MemFree:")? / total)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn used_memory_is_a_share() {
        assert_eq!(used_memory("MemTotal:       1000 kB\nMemFree:         250 kB\n"), Some(0.75));
        assert_eq!(used_memory(""), None);
    }
}
