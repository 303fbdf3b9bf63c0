//! Chooses the exit code of a command, and prints its result or its error.

use std::io::{self, Write as _};
use std::process::ExitCode;

use crate::error::{Error, Result, one_line, without_passwords};
use crate::model::verdict::Verdict;

/// Exit code when a node or a command has failed, or when the [`Verdict`] is bad.
pub(super) const FAILED: u8 = 1;
/// Exit code for wrong flags and a wrong configuration. Starting again without correcting them would fail as well.
pub(super) const MISCONFIGURED: u8 = 2;
/// Exit code of a command that has come to no [`Verdict`], for example because the server can't be reached.
const NO_RESULT: u8 = 3;

/// Returns the exit code for a verdict, and prints the error if there is none.
pub(super) fn code(verdict: Result<Verdict>) -> ExitCode {
    match verdict {
        Ok(Verdict::Good) => ExitCode::SUCCESS,
        Ok(Verdict::Bad) => ExitCode::from(FAILED),
        Err(Error::Input(text)) => fail(MISCONFIGURED, &text),
        Err(error) => fail(NO_RESULT, error.message()),
    }
}

/// Works like [`code`], but every error has the exit code 2, as with diff and grep.
pub(super) fn code_as_grep(verdict: Result<Verdict>) -> ExitCode {
    code(verdict.map_err(|error| Error::Input(error.message().into())))
}

/// Prints the text that `write` produces, and returns the exit code.
pub(super) fn print(write: impl FnOnce(&mut Vec<u8>) -> io::Result<()>) -> ExitCode {
    let mut text = Vec::new();
    let printed = write(&mut text).and_then(|()| io::stdout().lock().write_all(&text));
    // A reader such as `head` closes the pipe when it has seen enough. That is no error.
    let is_closed = printed.as_ref().is_err_and(|error| error.kind() == io::ErrorKind::BrokenPipe);
    if printed.is_ok() || is_closed { ExitCode::SUCCESS } else { ExitCode::from(FAILED) }
}

/// Prints an error as one line on standard error and returns the exit code.
pub(super) fn fail(code: u8, text: &str) -> ExitCode {
    // If standard error can't be written, the exit code alone has to say that something failed.
    let _ = writeln!(io::stderr().lock(), "nacre: {}", one_line(&without_passwords(text)));
    ExitCode::from(code)
}
