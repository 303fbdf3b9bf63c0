//! Carries out `nacre notify`, which tries the notifications of a node.

use std::io::Write as _;
use std::path::PathBuf;
use std::process::ExitCode;

use super::exit::{FAILED, MISCONFIGURED, fail, print};
use crate::error::Error;
use crate::settings::Config;
use crate::webhook;

/// Flags of `nacre notify`.
#[derive(Debug, Clone, PartialEq, Eq, clap::Subcommand)]
pub(crate) enum NotifyCommand {
    /// Send a test message to the receiver in nacre.notify.url, and say what it has answered
    Test {
        /// Home directory [env: NACOS_HOME] [default: .]
        #[arg(long, value_name = "DIR")]
        home: Option<PathBuf>,
    },
}

/// Runs `nacre notify test`.
pub(super) fn test(home: Option<PathBuf>) -> ExitCode {
    match Config::of_home(home).and_then(|config| webhook::send_test(&config)) {
        Ok(line) => print(|out| writeln!(out, "{line}")),
        Err(Error::Unavailable(reason)) => fail(FAILED, &reason),
        Err(error) => fail(MISCONFIGURED, error.message()),
    }
}
