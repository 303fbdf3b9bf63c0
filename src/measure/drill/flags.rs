//! Defines the flags of `nacre drill`, which restarts a server and measures what its clients notice.

use std::path::PathBuf;
use std::time::Duration;

use clap::ArgMatches;
use clap::parser::ValueSource;

use crate::measure::loadgen::flags::TargetFlags;
use crate::settings::span::span;

/// Text below the help of this command.
pub(crate) const HELP: &str = "\
Examples:
  nacre drill --server http://127.0.0.1:8848 --start 'nacre serve --home /srv/nacre --port 8848' --html drill.html
  nacre drill --server http://127.0.0.1:8848 --start 'nacre serve --durability off' --clients 500 --rounds 3
  nacre drill --server http://127.0.0.1:8848 --start 'bash nacos/bin/startup.sh -m standalone' --kill TERM --down 2s
  nacre drill --server http://127.0.0.1:8848 --start 'bash nacos/bin/startup.sh -m standalone' --grpc
  nacre drill --server http://127.0.0.1:8848 --start 'nacre serve --home /srv/nacre' --configurations 100
  nacre drill --server http://127.0.0.1:8848 --start 'nacre serve' --pid 4711 --watch --probe http://127.0.0.1:8080/

The drill starts a server, kills it and starts it again. Its clients send heartbeats like the Java client 1.4.2, \
register again when the server doesn't know them any more, and receive pushes. At the end the server is stopped \
(unless --leave-running is given).

With --grpc, the clients behave like the Java client 2.5. They have no heartbeats but keep a connection open. After a \
restart, all of them connect and register again. The drill only counts those whose instance the server had lost.

With --configurations, the clients publish, read and listen to configurations named nacre-drill-SEED-*.yaml instead, \
which are removed at the end. The server must never lose acknowledged content, answer that a configuration doesn't \
exist, or go back to older content.

With --watch, the drill registers nothing and watches your own applications. It shows for each service how long its \
list was short, which instances never came back, and which lost an operator's change. A server that ran before the \
drill is left running, even if the drill is killed.

Reports hide the passwords and keys in --start, --stop and --probe that a name or a URL shows to be one.

Exit codes:
  0  all results are within the limits (--max-missing and the other flags --max-*)
  1  a limit was exceeded, the lists did not become complete again, or a configuration was lost or wrong
  2  the flags are wrong; one line on standard error says what
  3  the drill could not be run, for example because the server doesn't start or there is nothing to watch";

/// Flags of `nacre drill`, a test that restarts a server. The command-line parser has only checked each value by
/// itself. The module `measure::drill` checks whether the values fit together.
#[derive(Debug, Clone, Default, PartialEq, clap::Args)]
pub(crate) struct DrillFlags {
    /// The server to test, and the user to log in as.
    #[command(flatten)]
    pub target: TargetFlags,
    /// Shell command that starts the server
    ///
    /// It may stay in the foreground.
    #[arg(long, value_name = "CMD")]
    pub start: String,
    /// Shell command that stops the server [default: send a signal]
    #[arg(long, value_name = "CMD", conflicts_with = "kill", help_heading = "Restart")]
    pub stop: Option<String>,
    /// Signal that stops the server
    #[arg(long, value_name = "SIGNAL", default_value = "KILL", ignore_case = true,
        value_parser = ["KILL", "TERM", "INT", "QUIT", "HUP", "ABRT"])]
    #[arg(help_heading = "Restart")]
    pub kill: String,
    /// Process id of the server, if it already runs before the test
    #[arg(long, value_name = "PID", value_parser = clap::value_parser!(i32).range(2..), conflicts_with = "pid_file")]
    #[arg(help_heading = "Restart")]
    pub pid: Option<i32>,
    /// File with the process id of the server, if it already runs before the test. The file is read again each time
    /// before the test stops the server
    #[arg(long, value_name = "FILE", help_heading = "Restart")]
    pub pid_file: Option<PathBuf>,
    /// The server already runs before the test; --stop says how to stop it
    #[arg(long, requires = "stop", help_heading = "Restart")]
    pub running: bool,
    /// Leave the server running when the test has ended
    #[arg(long, help_heading = "Restart")]
    pub leave_running: bool,
    /// File for the output of the server [default: a temporary file, which is kept after an error]
    #[arg(long, value_name = "FILE", help_heading = "Restart")]
    pub server_log: Option<PathBuf>,
    /// Number of clients, each with one instance
    #[arg(long, value_name = "N", default_value_t = 100, value_parser = clap::value_parser!(u32).range(1..=5_000))]
    pub clients: u32,
    /// Number of services
    #[arg(long, value_name = "N", default_value_t = 10, value_parser = clap::value_parser!(u32).range(1..=1_000))]
    pub services: u32,
    /// Time between two heartbeats of a client
    #[arg(long, value_name = "SPAN", default_value = "5s", value_parser = span, conflicts_with = "grpc")]
    #[arg(help_heading = "Timing")]
    pub beat_interval: Duration,
    /// Time between two readings of all instance lists
    #[arg(long, value_name = "SPAN", default_value = "250ms", value_parser = span, help_heading = "Timing")]
    pub poll: Duration,
    /// How many times to restart the server
    #[arg(long, value_name = "N", default_value_t = 1, value_parser = clap::value_parser!(u32).range(1..=20))]
    pub rounds: u32,
    /// How long clients send heartbeats before the server is stopped for the first time [default: the beat interval +
    /// 1s]
    #[arg(long, value_name = "SPAN", value_parser = span, help_heading = "Timing")]
    pub warm: Option<Duration>,
    /// How long the server stays down before the test starts it again
    #[arg(long, value_name = "SPAN", default_value = "0s", value_parser = span, help_heading = "Restart")]
    pub down: Duration,
    /// After a restart, the test continues when no instance has been missing from the instance lists for this time
    /// [default: the beat interval + 3s; with --grpc, 10s]
    #[arg(long, value_name = "SPAN", value_parser = span, help_heading = "Timing")]
    pub settle: Option<Duration>,
    /// Time limit for each stop of the server. After each start, the instance lists must be complete within the same
    /// time
    #[arg(long, value_name = "SPAN", default_value = "120s", value_parser = span, help_heading = "Timing")]
    pub patience: Duration,
    /// Fail when more instances than this are missing from the instance lists at the same time
    #[arg(long, value_name = "N", default_value_t = 0, help_heading = "Limits")]
    pub max_missing: u32,
    /// Fail when more clients than this have to register again, because the server has lost their instances
    #[arg(long, value_name = "N", default_value_t = 0, help_heading = "Limits")]
    pub max_reregistrations: u32,
    /// Longest allowed time in milliseconds from a stop of the server until its instance lists contain all instances
    /// again [default: no limit]
    #[arg(long, value_name = "MS", help_heading = "Limits")]
    pub max_gap_ms: Option<u64>,
    /// Fail when more pushes (messages about changed services) than this are lost [default: no limit]
    #[arg(long, value_name = "N", help_heading = "Limits")]
    pub max_lost_pushes: Option<u32>,
    /// Random seed; with the same seed, clients have the same names and send heartbeats at the same times
    #[arg(long, value_name = "N", default_value_t = 1, help_heading = "Timing")]
    pub seed: u64,
    /// Add the results of an earlier test to the chart, for example to compare two servers. FILE is the file that the
    /// earlier test wrote with --json. Repeat the flag to add more files
    #[arg(long, value_name = "FILE", help_heading = "Reports")]
    pub with: Vec<PathBuf>,
    /// Name of the server in the reports
    #[arg(long, value_name = "TEXT", help_heading = "Reports")]
    pub label: Option<String>,
    /// Write an HTML page with charts to this file
    #[arg(long, value_name = "FILE")]
    pub html: Option<PathBuf>,
}

/// The flags of `nacre drill` that only the drill for configurations has.
#[derive(Debug, Clone, Default, PartialEq, Eq, clap::Args)]
#[non_exhaustive]
pub(crate) struct ConfigDrillFlags {
    /// Test N configurations instead of instances
    ///
    /// Each client listens to one of them, and all are read as often as --poll says. The defaults of --warm and
    /// --settle are then 2s and 3s.
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..=10_000))]
    #[arg(conflicts_with_all = ["services", "beat_interval", "max_missing", "max_reregistrations", "max_lost_pushes", "with"])]
    pub configurations: Option<u32>,
}

/// The flags of `nacre drill` that only the drill with the user's own applications has.
#[derive(Debug, Clone, Default, PartialEq, Eq, clap::Args)]
#[non_exhaustive]
pub(crate) struct WatchFlags {
    /// Watch your own applications, and simulate none
    ///
    /// The drill watches all registered instances, unless --namespace or --group is given. They must not change for the
    /// time --warm before the stop. Its default is then 2s, or 10s if the drill starts the server, and that of --settle
    /// is 30s.
    #[arg(long, conflicts_with_all = ["configurations", "clients", "services", "beat_interval", "grpc", "seed", "with"])]
    #[arg(conflicts_with_all = ["max_reregistrations", "max_lost_pushes"])]
    pub watch: bool,
    /// Call this URL of an application as often as --poll says. A call fails unless it gets a status 2xx within 5s.
    /// Repeat the flag to add more URLs. Those of other machines need --allow-remote
    #[arg(long, value_name = "URL", requires = "watch", help_heading = "With --watch")]
    pub probe: Vec<String>,
    /// Fail when more calls of one --probe than this fail in a round
    #[arg(long, value_name = "N", default_value_t = 0, requires = "probe", help_heading = "With --watch")]
    pub max_failed_calls: u32,
    /// Fail when more instances than this have another weight, enabled state or metadata after a restart
    #[arg(long, value_name = "N", default_value_t = 0, requires = "watch", help_heading = "With --watch")]
    pub max_changed: u32,
    /// The only namespace to watch.
    #[arg(skip)]
    pub only_namespace: Option<String>,
    /// The only group to watch.
    #[arg(skip)]
    pub only_group: Option<String>,
}

impl WatchFlags {
    /// Narrows the drill to `--namespace` and `--group` if the user has given them. Their defaults narrow nothing.
    pub(crate) fn narrow(&mut self, given: &ArgMatches) {
        let value = |flag: &str| {
            given
                .get_one::<String>(flag)
                .filter(|_| given.value_source(flag) == Some(ValueSource::CommandLine))
                .cloned()
        };
        (self.only_namespace, self.only_group) = (value("namespace"), value("group"));
    }
}
