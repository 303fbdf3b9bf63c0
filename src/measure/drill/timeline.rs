//! Records how many instances were missing in a server's instance lists during a restart, moment by moment.
//!
//! `nacre drill --json FILE` writes the timelines of its restarts to a file. `nacre drill --with FILE` reads them
//! again, and draws them in one chart with its own. So several servers can be compared.

use std::path::Path;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::events::surveys;
use super::round::Round;
use crate::error::{Error, Result};
use crate::measure::loadgen::report::chart::Lane;
use crate::measure::loadgen::report::grouped;

/// One restart of a server, as seen by clients that read its instance lists again and again.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(super) struct Timeline {
    /// The name of the server. If `nacre drill` has restarted the server several times, the name also contains the
    /// number of the restart, such as `nacre, round 2`.
    name: String,
    /// The number of instances that are registered. The server's instance lists should contain all of them.
    instances: u32,
    /// The largest number of instances that were missing at the same time.
    max_missing: u32,
    /// Milliseconds from the stop of the server until its instance lists contained all instances again, and went on to
    /// do so. `None` if that never happened.
    gap_ms: Option<u64>,
    periods: Vec<Period>,
}

/// A period during which the number of missing instances didn't change.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
struct Period {
    /// Begin of the period, in seconds after the stop of the server. The number is negative for a time before the stop.
    from_s: f64,
    /// End of the period, in seconds after the stop of the server.
    to_s: f64,
    /// The number of instances that were missing in the server's instance lists, or `None` if the server returned no
    /// lists.
    missing: Option<u32>,
}

/// The part of a file from `nacre drill --json` that `nacre drill --with` needs.
#[derive(Deserialize)]
struct Drill {
    timelines: Vec<Timeline>,
}

impl Timeline {
    pub(super) fn new(name: String, instances: u32, round: &Round) -> Self {
        let seconds = |at: Duration| at.as_secs_f64() - round.moments.stop.as_secs_f64();
        let end = round.entries.last().map_or(0.0, |(at, _)| seconds(*at));
        let mut periods: Vec<Period> = Vec::new();
        for (at, survey) in surveys(&round.entries) {
            let missing = (survey.served > 0).then_some(survey.missing);
            if let Some(last) = periods.last_mut() {
                last.to_s = seconds(at);
                if last.missing == missing {
                    continue;
                }
            }
            periods.push(Period { from_s: seconds(at), to_s: end, missing });
        }
        if let Some(last) = periods.last_mut() {
            last.to_s = end;
        }
        let figures = &round.figures;
        Self { name, instances, max_missing: figures.max_missing, gap_ms: figures.gap_ms, periods }
    }

    /// Reads the timelines from a file that `nacre drill --json` has written.
    ///
    /// # Errors
    /// [`Error::Input`] when the file can't be read or has another content.
    pub(super) fn read(path: &Path) -> Result<Vec<Self>> {
        let fault = |error: &dyn std::fmt::Display| Error::Input(format!("--with {}: {error}", path.display()));
        let bytes = std::fs::File::open(path).and_then(|file| crate::model::encoding::read(file, u64::MAX));
        let bytes = bytes.map_err(|error| fault(&error))?;
        let drill: Drill = serde_json::from_slice(&bytes).map_err(|error| fault(&error))?;
        Ok(drill.timelines)
    }

    /// Returns the seconds from the stop of the server until its instance lists contained all instances again. If that
    /// never happened, returns the end of the timeline.
    pub(super) fn end_s(&self) -> f64 {
        let end = self.periods.last().map_or(0.0, |period| period.to_s);
        self.gap_ms.map_or(end, |ms| ms as f64 / 1e3)
    }

    /// Returns the timeline in the form in which a chart draws it.
    pub(super) fn lane(&self) -> Lane {
        let share = |missing: u32| 1.0 - f64::from(missing) / f64::from(self.instances.max(1));
        let periods = self.periods.iter().map(|period| (period.from_s, period.to_s, period.missing.map(share)));
        Lane { name: self.name.clone(), verdict: self.verdict(), periods: periods.collect() }
    }

    fn verdict(&self) -> String {
        if self.periods.last().is_none_or(|last| last.missing.is_none()) {
            return "the server returned no more lists".to_owned();
        }
        let missing = match self.max_missing {
            0 => "no instance was missing".to_owned(),
            missing => {
                format!("{} of {} instances were missing", grouped(missing.into()), grouped(self.instances.into()))
            }
        };
        match self.gap_ms {
            Some(ms @ ..1_000) => format!("{missing}, and the lists were back after {ms} ms"),
            Some(ms) => format!("{missing}, and the lists were back after {:.1} s", ms as f64 / 1e3),
            None => format!("{missing}, and the lists never became complete again"),
        }
    }
}
