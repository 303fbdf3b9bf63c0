//! Describes the machine on which `nacre bench` runs: its processor, its memory and the speed of its disk.

use std::fs::{self, File};
use std::io::Write as _;
use std::path::Path;
use std::time::Instant;

use super::server::number_after;
use crate::cli::loadgen::cores;
use crate::cli::loadgen::stats::{Latencies, LatencySummary};
use crate::error::{Error, Result};

/// Describes the machine: the model and the cores of its processor, and its memory.
pub(super) fn description() -> String {
    let processors = fs::read_to_string("/proc/cpuinfo").unwrap_or_default();
    let model = processors.lines().find_map(|line| line.strip_prefix("model name")?.split_once(": "));
    let memory_kib = number_after(&fs::read_to_string("/proc/meminfo").unwrap_or_default(), "MemTotal:");
    let model = model.map_or("an unknown processor", |(_, model)| model);
    format!("{} cores of {model}, {:.1} GiB of memory", cores(), memory_kib / 1_048_576.0)
}

/// Measures `count` times how long fdatasync takes after an append of 4 KiB to a file in `folder`.
pub(super) fn fdatasync_latency(folder: &Path, count: usize) -> Result<LatencySummary> {
    let measure = || {
        let mut file = File::create(folder.join("fdatasync"))?;
        let mut latencies = Latencies::default();
        for _ in 0..count {
            file.write_all(&[7; 4_096])?;
            let start = Instant::now();
            file.sync_data()?;
            latencies.add(start.elapsed());
        }
        Ok::<_, std::io::Error>(latencies.summary())
    };
    measure().map_err(|error| Error::Setup(format!("the disk can't be measured: {error}")))
}

/// Returns the disk space that all files below `folder` use, in bytes. It can differ from the sum of the file lengths,
/// because a file system stores whole blocks.
pub fn disk_bytes(folder: &Path) -> u64 {
    use std::os::unix::fs::MetadataExt as _;
    let size = |entry: fs::DirEntry| {
        // A file that was removed after the folder was listed uses no space.
        let Ok(metadata) = entry.metadata() else { return 0 };
        metadata.blocks() * 512 + if metadata.is_dir() { disk_bytes(&entry.path()) } else { 0 }
    };
    fs::read_dir(folder).into_iter().flatten().flatten().map(size).sum()
}
