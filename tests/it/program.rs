//! Runs the real binary as a command line tool.

use std::process::{Command, Output};

/// Returns a command for the program that was built with the tests.
pub(crate) fn nacre() -> Command {
    Command::new(env!("CARGO_BIN_EXE_nacre"))
}

/// Returns the standard output of a command, followed by its error output.
pub(crate) fn printed(output: &Output) -> String {
    String::from_utf8([&output.stdout[..], &output.stderr[..]].concat()).expect("UTF-8")
}
