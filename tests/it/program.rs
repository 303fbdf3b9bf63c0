//! Runs the real binary as a command line tool, and other programs, and checks how they end.

use std::process::{Command, Output};

use serde_json::Value;

use crate::server::tested_program;

/// Returns a command for the program under test.
pub(crate) fn nacre() -> Command {
    Command::new(tested_program())
}

/// Runs a command and waits for its end.
pub(crate) fn execute(command: &mut Command) -> Done {
    Done::from(command.output().expect("the program starts"))
}

/// Runs a command that must succeed, and returns its standard output.
#[track_caller]
pub(crate) fn succeed(command: &mut Command) -> String {
    let done = execute(command);
    assert_eq!(done.code, 0, "{command:?}: {}", done.printed());
    done.out
}

/// What a command has printed, and its exit code.
pub(crate) struct Done {
    pub(crate) code: i32,
    pub(crate) out: String,
    pub(crate) err: String,
}

impl From<Output> for Done {
    fn from(output: Output) -> Self {
        let [out, err] = [output.stdout, output.stderr].map(|bytes| String::from_utf8(bytes).expect("UTF-8"));
        Self { code: output.status.code().expect("an exit code"), out, err }
    }
}

impl Done {
    /// Returns the standard output, followed by the error output.
    pub(crate) fn printed(&self) -> String {
        format!("{}{}", self.out, self.err)
    }

    /// Fails unless the command has ended with `code`, and has said all `words`.
    #[track_caller]
    pub(crate) fn is(self, code: i32, words: &[&str]) -> Self {
        let all = self.printed();
        let has_words = words.iter().all(|word| all.contains(word));
        assert!(self.code == code && has_words, "expected {code} and {words:?}, found {} and:\n{all}", self.code);
        self
    }

    /// Fails unless the command has ended with `code`, and has printed only one line, an error with `reason`.
    #[track_caller]
    pub(crate) fn refuses(self, code: i32, reason: &str) {
        let Self { out, err, .. } = self.is(code, &[reason]);
        assert!(out.is_empty() && err.lines().count() == 1, "{out}{err}");
    }

    /// Returns the JSON on the standard output.
    pub(crate) fn json(&self) -> Value {
        serde_json::from_str(&self.out).unwrap_or_else(|error| panic!("{error}: {}", self.printed()))
    }
}
