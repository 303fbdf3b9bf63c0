//! Keeps the released functions that run a node as the only job of a process. [`Node`](crate::Node) leaves the process
//! to its caller.

use crate::cli::serve::{self, Ending};
use crate::error::Result;
use crate::settings::flags::{PreloadFlags, StartFlags};
use crate::settings::{Config, Flags};

/// Runs a node until the process receives SIGTERM or SIGINT. After a SIGHUP, it reads its configuration with `flags`.
pub fn run(config: Config, flags: Flags) -> Result<()> {
    run_as(config, flags, StartFlags::default())
}

/// Like [`run`], but an empty node is first filled with the configurations that `preload` names.
pub fn run_with(config: Config, flags: Flags, preload: PreloadFlags) -> Result<()> {
    run_as(config, flags, StartFlags { preload, ..StartFlags::default() })
}

/// Like [`run`], but the node starts as `start` says. With `--owned`, the whole process ends when its parent does.
pub fn run_as(config: Config, flags: Flags, start: StartFlags) -> Result<()> {
    serve::run(config, flags, &start, false).map(drop)
}

/// Like [`run_as`], for a caller that can start the process again. Returns true if the node needs that to join a cluster.
pub fn run_as_program(config: Config, flags: Flags, start: StartFlags) -> Result<bool> {
    serve::run(config, flags, &start, true).map(|ending| ending == Ending::Join)
}

/// Returns the filter that decides what is logged.
#[deprecated(note = "use `config.log.filter`")]
pub fn log_directives(config: &Config) -> String {
    config.log.filter.clone()
}
