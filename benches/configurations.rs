//! Measures the configuration service, each figure beside a baseline from the same run.
//!
//! ```text
//! cargo bench --bench configurations -- [--program FILE] [--only PART,...] [any other flag of `nacre bench`]
//! ```
//!
//! This program runs the parts of `nacre bench` that are about configurations: `config-read`, `config-notify`,
//! `config-listeners` and `config-scale`. With `--program`, that binary is the server and also sends the requests, so
//! the figures don't depend on how this program was built.
//!
//! `cargo test` runs this program without `--bench`. Then it only checks with few texts that everything works.

use std::process::{Command, ExitCode};

/// The flags that are added unless the user gives them.
const DEFAULTS: [(&str, &str); 3] = [
    ("--only", "config-read,config-notify,config-listeners,config-scale"),
    ("--scale", "100k,1m"),
    ("--dir", env!("CARGO_TARGET_TMPDIR")),
];

fn main() -> std::io::Result<ExitCode> {
    let mut args: Vec<String> = std::env::args().skip(1).collect();
    // Test runners call every test program with `--list`. This one has no tests to list.
    if args.iter().any(|arg| arg == "--list") {
        return Ok(ExitCode::SUCCESS);
    }
    let program = value(&args, "--program").unwrap_or(env!("CARGO_BIN_EXE_nacre")).to_owned();
    if args.iter().any(|arg| arg == "--bench") {
        args.retain(|arg| arg != "--bench");
    } else {
        // The other arguments are meant for a test harness.
        args = ["--quick", "--scale", "200,1000"].map(str::to_owned).into();
    }
    let mut bench = Command::new(program);
    bench.arg("bench").args(&args);
    for (flag, default) in DEFAULTS {
        if value(&args, flag).is_none() {
            bench.args([flag, default]);
        }
    }
    Ok(if bench.status()?.success() { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

/// Returns the value of a flag that is written as `--flag VALUE` or as `--flag=VALUE`.
fn value<'a>(args: &'a [String], flag: &str) -> Option<&'a str> {
    let joined = args.iter().find_map(|arg| arg.strip_prefix(flag)?.strip_prefix('='));
    joined.or_else(|| args.iter().skip_while(|arg| *arg != flag).nth(1).map(String::as_str))
}
