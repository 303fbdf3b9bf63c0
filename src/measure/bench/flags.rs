//! Defines the flags of `nacre bench`, which measures how fast nacre is on this machine.

use std::path::PathBuf;
use std::time::Duration;

use crate::settings::span::span;

/// Text below the help of this command.
pub(crate) const HELP: &str = "\
Examples:
  nacre bench                                               measure the usual parts, print tables
  nacre bench --html bench.html --json bench.json           also write the results to files
  nacre bench --only persistence                            what does persistence cost on this machine?
  nacre bench --only lightness --baseline ./nacre-old       compare memory and CPU time with another version
  nacre bench --only instructions --baseline ./nacre-old    compare instructions per request, counted by valgrind
  nacre bench --only operations                             time every feature on a small and a large node
  nacre bench --only rates --modes synced,off --rounds 9    compare two durability modes
  nacre bench --only scale --scale 10k,100k,1m              measure restarts, memory and disk
  nacre bench --only service                                measure one service with 10,000 instances
  nacre bench --only config-read,config-scale               measure reads and memory of configurations

The tool starts nodes on free ports of the loopback interface. Their data go below the working directory \
(or below --dir, to measure another disk). At the end the nodes are stopped and their data are removed.

Exit codes:
  0  everything was measured
  1  everything was measured, but something that was acknowledged is missing
  2  the flags are wrong; one line on standard error says what
  3  the measurement failed, for example because a node doesn't start";

/// Maximum number of instances that the flag `--scale` accepts.
const MAX_SCALE: u32 = 5_000_000;
/// Maximum number that the flag `--clients` accepts. Each client needs a local port, and Linux has about 28,000.
const MAX_CLIENTS: u32 = 25_000;

/// A durability mode of the server. It decides what an acknowledged write survives.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, clap::ValueEnum)]
pub(crate) enum Mode {
    /// Acknowledged writes survive a power loss
    Synced,
    /// Acknowledged writes survive a killed process
    Written,
    /// Acknowledged writes survive a clean stop; a crash loses those of the last 100 ms
    Interval,
    /// Nothing is stored, as in Nacos
    Off,
}

impl Mode {
    /// The name that `nacre serve --durability` accepts.
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Synced => "synced",
            Self::Written => "written",
            Self::Interval => "interval",
            Self::Off => "off",
        }
    }
}

/// A part of `nacre bench` that can be run alone.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub(crate) enum Part {
    /// Requests per second, latency and CPU time, compared with a minimal HTTP server
    Rates,
    /// Time to restart after a kill, memory and disk space, for several numbers of instances
    Scale,
    /// Time to register an instance in a service with 10,000 instances, and to list them
    Service,
    /// CPU time to read a configuration, compared with a minimal HTTP server
    ConfigRead,
    /// Time until one listener is notified, compared with the time of the publication
    ConfigNotify,
    /// Time until 5,000 listeners are notified, compared with 5,000 subscribers of a service
    ConfigListeners,
    /// Memory and time to restart with configurations, compared with ten times as many instances (see --scale)
    ConfigScale,
    /// What each durability mode costs compared with `off`, what it buys, and what the journal costs
    Persistence,
    /// Memory and CPU time of an empty node and with gRPC clients at rest; CPU time of requests, compared with minimal
    /// servers
    Lightness,
    /// Instructions for each kind of request, compared with minimal servers; needs valgrind
    Instructions,
    /// CPU time of every route, gRPC request, DNS query, page and command, with 1,000 and with 100,000 instances
    Operations,
}

/// Flags of `nacre bench`.
#[derive(Debug, Clone, Default, PartialEq, clap::Args)]
pub(crate) struct BenchFlags {
    /// How long to send requests in each measurement; the part persistence uses fractions of it
    #[arg(long, value_name = "SPAN", default_value = "2s", value_parser = span, help_heading = "Sizes")]
    pub seconds: Duration,
    /// How many times to measure each type of request; the report shows the median results. At full load, the part
    /// persistence goes on until its ratios are within ±0.05, or for 90 times --seconds and at most three minutes
    #[arg(long, value_name = "N", default_value_t = 5, value_parser = clap::value_parser!(u32).range(1..=100))]
    #[arg(help_heading = "Sizes")]
    pub rounds: u32,
    /// Number of connections
    #[arg(long, value_name = "N", default_value_t = 64, value_parser = clap::value_parser!(u32).range(1..=4_096))]
    #[arg(help_heading = "Sizes")]
    pub connections: u32,
    /// Number of services
    #[arg(long, value_name = "N", default_value_t = 1_000, value_parser = clap::value_parser!(u32).range(1..=100_000))]
    #[arg(help_heading = "Sizes")]
    pub services: u32,
    /// Number of instances in each service
    #[arg(long, value_name = "N", default_value_t = 10, value_parser = clap::value_parser!(u32).range(1..=1_000))]
    #[arg(help_heading = "Sizes")]
    pub instances: u32,
    /// Durability modes to measure
    #[arg(long, value_name = "MODE,...", value_enum, value_delimiter = ',', default_values = ["synced", "written", "interval", "off"])]
    pub modes: Vec<Mode>,
    /// Parts to run
    #[arg(long, value_name = "PART,...", value_enum, value_delimiter = ',', default_values = ["persistence", "rates", "scale", "service"])]
    pub only: Vec<Part>,
    /// Measure restarts of a server with this many instances [default: 10k,100k,1m]
    #[arg(long, value_name = "N,...", value_delimiter = ',', value_parser = scale, help_heading = "Sizes")]
    pub scale: Vec<u32>,
    /// How many times to restart the server for each number of instances in --scale
    #[arg(long, value_name = "N", default_value_t = 3, value_parser = clap::value_parser!(u32).range(1..=100))]
    #[arg(help_heading = "Sizes")]
    pub restarts: u32,
    /// How long the server runs after its last restart or change before its memory use is measured
    #[arg(long, value_name = "SPAN", default_value = "5s", value_parser = span, help_heading = "Sizes")]
    pub rest: Duration,
    /// Directory on the disk to measure [default: .]
    ///
    /// The data are removed at the end.
    #[arg(long, value_name = "DIR")]
    pub dir: Option<PathBuf>,
    /// Measure this nacre binary instead of the one that runs the benchmark
    #[arg(long, value_name = "FILE")]
    pub program: Option<PathBuf>,
    /// Random seed; two runs with the same seed send the same requests
    #[arg(long, value_name = "N", default_value_t = 1, help_heading = "Sizes")]
    pub seed: u64,
    /// Only check that everything works
    #[arg(long)]
    pub quick: bool,
    /// Write all figures as JSON; - is standard output
    #[arg(long, value_name = "FILE")]
    pub json: Option<PathBuf>,
    /// Write an HTML page with charts to this file
    #[arg(long, value_name = "FILE")]
    pub html: Option<PathBuf>,
    /// Run only the minimal HTTP server that nacre is compared with
    #[arg(long, hide = true)]
    pub bare_server: bool,
}

/// The flags of `nacre bench` that only the parts `lightness` and `instructions` have.
#[derive(Debug, Clone, Default, PartialEq, Eq, clap::Args)]
#[command(next_help_heading = "The parts lightness and instructions")]
#[non_exhaustive]
pub(crate) struct LightnessFlags {
    /// Measure a node at rest with this many connected gRPC clients [default: 1k,5k,10k]
    #[arg(long, value_name = "N,...", value_delimiter = ',', value_parser = clients)]
    pub clients: Vec<u32>,
    /// Also measure this nacre binary, such as an earlier release, and show its figures for comparison
    #[arg(long, value_name = "FILE")]
    pub baseline: Option<PathBuf>,
    /// Keep the profile of each count in this directory, for callgrind_annotate
    #[arg(long, value_name = "DIR")]
    pub(crate) profiles: Option<PathBuf>,
    /// The file with which the minimal server answers
    #[arg(long, hide = true, requires = "bare_server")]
    pub(crate) bare_answer: Option<PathBuf>,
    /// Let the minimal server speak gRPC
    #[arg(long, hide = true, requires = "bare_answer")]
    pub(crate) bare_grpc: bool,
}

/// Reads a number of clients such as `500` or `5k`.
fn clients(text: &str) -> Result<u32, String> {
    let number = scale(text).ok().filter(|number| *number <= MAX_CLIENTS);
    number.ok_or_else(|| format!("`{text}` is not a number of clients up to 25k; write 500 or 5k"))
}

/// Reads a number of instances such as `10000`, `10k` or `1m`.
fn scale(text: &str) -> Result<u32, String> {
    let lower = text.to_ascii_lowercase();
    let (digits, unit) = match (lower.strip_suffix('k'), lower.strip_suffix('m')) {
        (Some(digits), _) => (digits, 1_000),
        (_, Some(digits)) => (digits, 1_000_000),
        _ => (lower.as_str(), 1),
    };
    let number = digits.parse::<u32>().ok().and_then(|number| number.checked_mul(unit));
    let number = number.filter(|number| (1..=MAX_SCALE).contains(number) && !digits.starts_with('+'));
    number.ok_or_else(|| format!("`{text}` is not a number of instances up to 5m; write 10000, 10k or 1m"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_of_instances_may_have_units() {
        for (text, number) in [("1", 1), ("10k", 10_000), ("100K", 100_000), ("1m", 1_000_000), ("5000000", 5_000_000)]
        {
            assert_eq!(scale(text), Ok(number), "{text}");
        }
        for text in ["", "0", "k", "-1", "+1", "1.5k", "6m", "99999999999", "10 k", "1kk"] {
            assert!(scale(text).is_err(), "{text}");
        }
    }
}
