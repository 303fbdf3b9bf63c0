//! Measures how little a node needs: its memory and processor time at rest, and its processor time for a request.
//!
//! Each figure has a baseline from the same run, so that it says something on any machine. Requests are compared with
//! a bare server. With `--baseline`, a second nacre program goes through the same measurements, in turns with the first.

mod requests;
mod rest;

use std::path::Path;

use serde::Serialize;

use super::Bench;
use super::server::{Server, command};
use crate::error::Result;
use crate::measure::bench::flags::Mode;
use crate::measure::loadgen::lists::Verification;
use crate::measure::loadgen::report::Section;

/// A nacre program that is measured.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum Program {
    /// The program that the benchmark is about.
    Nacre,
    /// The program that `--baseline` names.
    Baseline,
}

impl Program {
    pub(super) fn all(bench: &Bench) -> &'static [Self] {
        if bench.baseline.is_some() { &[Self::Nacre, Self::Baseline] } else { &[Self::Nacre] }
    }

    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Nacre => "nacre",
            Self::Baseline => "baseline",
        }
    }

    pub(super) fn file(self, bench: &Bench) -> &Path {
        bench.baseline.as_ref().filter(|_| self == Self::Baseline).unwrap_or(&bench.program)
    }

    /// Starts a node of this program. Its data folder has `name` in its name.
    fn start(self, bench: &Bench, name: &str, mode: Mode) -> Result<Server> {
        bench.check_stop()?;
        let folder = bench.folder.path().join(format!("{}-{name}", self.name()));
        Server::nacre(command(self.file(bench)), &folder, mode, 0, true)
    }
}

/// The results of this part.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub(super) struct Lightness {
    /// The file of the baseline, as text.
    pub(super) baseline: Option<String>,
    at_rest: Vec<rest::Row>,
    requests: Vec<requests::Row>,
}

pub(super) fn measure(bench: &Bench, verification: &mut Verification) -> Result<Lightness> {
    Ok(Lightness {
        baseline: bench.baseline.as_ref().map(|path| path.display().to_string()),
        at_rest: rest::measure(bench, verification)?,
        requests: requests::measure(bench, verification)?,
    })
}

impl Lightness {
    pub(super) fn sections(&self) -> [Section; 2] {
        [rest::section(&self.at_rest), requests::section(&self.requests)]
    }
}
