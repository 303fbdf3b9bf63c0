//! Describes a run of `nacre drill` in the way that the reports of all its modes share.

use serde::Serialize;

use crate::measure::drill::flags::DrillFlags;
use crate::measure::loadgen::RunInfo;
use crate::measure::loadgen::report::secrets::program_of;

/// Which server a drill has restarted, and how. These are the first fields of each JSON report.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub(super) struct Outline {
    #[serde(flatten)]
    info: RunInfo,
    /// The name of the server in reports.
    pub(super) label: String,
    /// The program that started the server.
    start: String,
    /// The program or the signal that stopped the server.
    stop: String,
    pub(super) poll_ms: u64,
    down_ms: u64,
}

impl Outline {
    pub(super) fn new(info: RunInfo, flags: &DrillFlags) -> Self {
        Self {
            label: flags.label.clone().unwrap_or_else(|| info.server_name()),
            info,
            start: program_of(&flags.start),
            stop: flags.stop.as_deref().map_or_else(|| format!("SIG{}", flags.kill.to_uppercase()), program_of),
            poll_ms: flags.poll.as_millis() as u64,
            down_ms: flags.down.as_millis() as u64,
        }
    }

    /// Returns the facts of a report. The one with this `name` describes the clients of the server.
    pub(super) fn facts(&self, name: &'static str, clients: String) -> Vec<(&'static str, String)> {
        let restart = format!("stopped by `{}`, down for {} ms, started by `{}`", self.stop, self.down_ms, self.start);
        vec![("server", self.info.server_name()), (name, clients), ("restart", restart)]
    }
}

/// Returns the last sentence of a report. `success` says what the server has achieved if it `is_good`.
pub(super) fn verdict(is_good: bool, success: &str) -> String {
    if is_good {
        format!("The server has passed the drill: {success}.")
    } else {
        "The server has failed the drill, for the reasons above.".to_owned()
    }
}
