//! Describes the machine on which `nacre bench` runs: its processor, its memory and the speed of its disk.

use std::fs::File;
use std::io::Write as _;
use std::path::Path;
use std::time::Instant;

use walkdir::WalkDir;

use super::server::number_after;
use crate::error::{Error, Result};
use crate::measure::loadgen::cores;
use crate::measure::loadgen::stats::{Latencies, LatencySummary};
use crate::os::files::taken_bytes;
use crate::os::process::proc_text;
use crate::os::sync::sync_content;

/// Describes the machine: the model and the cores of its processor, and its memory.
pub(super) fn description() -> String {
    let processors = proc_text("cpuinfo");
    let model = processors.lines().find_map(|line| line.strip_prefix("model name")?.split_once(": "));
    let memory_kib = number_after(&proc_text("meminfo"), "MemTotal:");
    let model = model.map_or("an unknown processor", |(_, model)| model);
    let memory = format!(", {:.1} GiB of memory", memory_kib / 1_048_576.0);
    format!("{} cores of {model}{}", cores(), if memory_kib.is_nan() { "" } else { &memory })
}

/// Measures `count` times how long fdatasync takes after an append of 4 KiB to a file in `folder`.
pub(super) fn fdatasync_latency(folder: &Path, count: usize) -> Result<LatencySummary> {
    let measure = || {
        let mut file = File::create(folder.join("fdatasync"))?;
        let mut latencies = Latencies::default();
        for _ in 0..count {
            file.write_all(&[7; 4_096])?;
            let start = Instant::now();
            sync_content(&file)?;
            latencies.add(start.elapsed());
        }
        Ok::<_, std::io::Error>(latencies.summary())
    };
    measure().map_err(|error| Error::Setup(format!("the disk can't be measured: {error}")))
}

/// Returns the disk space that all files below `folder` use, in bytes. It can differ from the sum of the file lengths,
/// because a file system stores whole blocks.
pub fn disk_bytes(folder: &Path) -> u64 {
    let all = WalkDir::new(folder).min_depth(1).into_iter().filter_map(|entry| entry.ok()?.metadata().ok());
    all.map(|found| taken_bytes(&found)).sum()
}
