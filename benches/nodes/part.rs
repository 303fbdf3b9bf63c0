//! Runs one part of `nacre bench` for a benchmark that does nothing else.

use std::process::{Command, ExitCode};

/// Runs the part `name` with the binary that cargo has just built, and with the flags of the user.
pub(crate) fn run(name: &str) -> ExitCode {
    let mut bench = Command::new(env!("CARGO_BIN_EXE_nacre"));
    bench.args(["bench", "--only", name, "--dir", env!("CARGO_TARGET_TMPDIR")]);
    // Leave out `--bench`, which cargo adds to the arguments of the user.
    bench.args(std::env::args().skip(1).filter(|argument| argument != "--bench"));
    if bench.status().is_ok_and(|status| status.success()) { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}
