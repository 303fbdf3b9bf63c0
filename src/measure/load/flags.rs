//! Defines the flags of `nacre load`, which measures how fast a server answers requests.

use std::time::Duration;

use clap::ArgMatches;
use clap::parser::ValueSource;

use crate::error::{Error, Result};
use crate::measure::loadgen::flags::TargetFlags;
use crate::settings::span::span;

/// Text below the help of this command.
pub(crate) const HELP: &str = "\
Examples:
  nacre load --server http://127.0.0.1:8848
  nacre load --server http://127.0.0.1:8848 --scenario beat-light --connections 64 --duration 30s
  nacre load --server http://127.0.0.1:8848 --scenario register --rate 20000 --json load.json
  nacre load --server http://127.0.0.1:8848 --grpc --services 500 --duration 2m
  nacre load --server http://127.0.0.1:8848 --grpc --scenario churn --services 100 --subscribers 300
  nacre load --server http://127.0.0.1:8848 --scenario config-read --configurations 1000
  nacre load --server http://127.0.0.1:8848 --scenario config-listen --listeners 500 --grpc

The tool registers instances in services named nacre-load-SEED-*, and removes them at the end (unless --keep is given). \
Before that it reads all lists and compares them with the acknowledged requests.

With --grpc, the scenarios register, list and churn are sent over gRPC. A connection holds one instance of a service, \
so --connections must be at least --instances. The last lists that --subscribers receive are compared too.

With --grpc and no scenario it sends no load. Instead, each instance has a client of its own, which registers it and \
stays connected, like an application with the Java client 2.5. The tool measures how long all clients take to register. \
When you restart the server meanwhile, it also measures how long they take to return.

The scenarios config-* publish configurations named nacre-load-SEED-*.yaml, check the content that they read, and remove \
the configurations at the end (unless --keep is given). With --grpc they send the same requests over gRPC.

Exit codes:
  0  the server has everything that was acknowledged
  1  something that was acknowledged is missing or wrong, a listener has missed a change, or nothing was acknowledged
  2  the flags are wrong; one line on standard error says what
  3  the load could not be sent, for example because there is no server";

const DEFAULT_CONFIGURATIONS: u32 = 100;
const DEFAULT_TEXT_BYTES: u32 = 1_024;
const DEFAULT_LISTENERS: u32 = 100;

/// The requests that `nacre load` sends.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, clap::ValueEnum)]
pub(crate) enum Scenario {
    /// Register all instances, again and again
    Register,
    /// Send full heartbeats, which contain all data of a registered instance
    BeatFull,
    /// Send light heartbeats, which only name a registered instance
    BeatLight,
    /// Read the instance lists of random services
    List,
    /// Send what real clients send: each sends a heartbeat every 5 s, reads 3 lists every 10 s and restarts every 10
    /// minutes
    #[default]
    Mixed,
    /// Register and deregister instances in turn
    Churn,
    /// Read random configurations
    ConfigRead,
    /// Publish new content for all configurations, again and again
    ConfigPublish,
    /// Publish new content for one configuration, and measure how soon its listeners learn of it
    ConfigListen,
}

impl Scenario {
    /// The name of the scenario on the command line.
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Register => "register",
            Self::BeatFull => "beat-full",
            Self::BeatLight => "beat-light",
            Self::List => "list",
            Self::Mixed => "mixed",
            Self::Churn => "churn",
            Self::ConfigRead => "config-read",
            Self::ConfigPublish => "config-publish",
            Self::ConfigListen => "config-listen",
        }
    }

    /// Returns whether the requests are about instances, and gRPC has them too. It has no heartbeats.
    fn is_naming_over_grpc(self) -> bool {
        matches!(self, Self::Register | Self::List | Self::Churn)
    }

    /// Returns whether the requests are about configurations. Otherwise they are about instances.
    pub(crate) fn is_about_configurations(self) -> bool {
        matches!(self, Self::ConfigRead | Self::ConfigPublish | Self::ConfigListen)
    }
}

/// Flags of `nacre load`. The command-line parser has only checked each value by itself. The module `measure::load`
/// checks whether the values fit together.
#[derive(Debug, Clone, Default, PartialEq, clap::Args)]
pub(crate) struct LoadFlags {
    /// The server to test, and the user to log in as.
    #[command(flatten)]
    pub target: TargetFlags,
    /// Requests to send
    #[arg(long, value_enum, default_value_t)]
    pub scenario: Scenario,
    /// Number of services
    #[arg(long, value_name = "N", default_value_t = 1_000, value_parser = clap::value_parser!(u32).range(1..=1_000_000))]
    pub services: u32,
    /// Instances in each service
    ///
    /// With --grpc and no scenario, each of them has its own client.
    #[arg(long, value_name = "N", default_value_t = 10, value_parser = clap::value_parser!(u32).range(1..=100_000))]
    pub instances: u32,
    /// Number of clients that subscribe to the first service, to measure how soon they learn of a change. In a
    /// scenario, they are spread over all services and must end with the right lists
    #[arg(long, value_name = "N", default_value_t = 0, requires = "grpc", help_heading = "Measurement")]
    pub subscribers: u32,
    /// Number of connections
    #[arg(long, value_name = "N", default_value_t = 64, value_parser = clap::value_parser!(u32).range(1..=4_096))]
    pub connections: u32,
    /// Number of threads that send requests [default: half of the cores]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..=64), help_heading = "Measurement")]
    pub threads: Option<u32>,
    /// Requests per second [default: as many as possible]
    ///
    /// They are sent however slow the answers are, and the latency of a late request counts from the time when it was
    /// due. Without this flag, each connection sends its next request as soon as it has an answer.
    #[arg(long, value_name = "N")]
    pub rate: Option<f64>,
    /// How long to measure [default: 10s]
    ///
    /// With --count, there is no default. With --grpc and no scenario, the clients stay connected for this time after
    /// all have registered.
    #[arg(long, value_name = "SPAN", value_parser = span, conflicts_with = "count")]
    pub duration: Option<Duration>,
    /// Number of requests to measure; in the scenario config-listen, number of publications
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..=10_000_000_000))]
    #[arg(help_heading = "Measurement")]
    pub count: Option<u64>,
    /// How long to send requests before the measurement begins
    #[arg(long, value_name = "SPAN", default_value = "1s", value_parser = span, help_heading = "Measurement")]
    pub warm_up: Duration,
    /// Longest time to wait for an answer
    #[arg(long, value_name = "SPAN", default_value = "10s", value_parser = span, help_heading = "Measurement")]
    pub timeout: Duration,
    /// After the measurement, the instance lists must contain all acknowledged changes within this time.
    /// The same limit holds until published content can be read, and until all listeners have it
    #[arg(long, value_name = "SPAN", default_value = "5s", value_parser = span, help_heading = "Measurement")]
    pub verify_wait: Duration,
    /// Random seed; two runs with the same seed send the same requests
    #[arg(long, value_name = "N", default_value_t = 1, help_heading = "Measurement")]
    pub seed: u64,
    /// Don't deregister the instances at the end; the server removes them after a day. Configurations stay for
    /// good
    #[arg(long, help_heading = "Measurement")]
    pub keep: bool,
}

impl LoadFlags {
    /// Returns whether a scenario for instances is sent over gRPC.
    pub(crate) fn sends_grpc_load(&self) -> bool {
        self.target.grpc && self.scenario.is_naming_over_grpc()
    }

    /// Checks that the command line has no flag that would have no effect. The parser can't do this, because it depends
    /// on the scenario. `given` is the parsed command line of `nacre load`.
    ///
    /// # Errors
    /// [`Error::Input`] names the first such flag.
    pub(crate) fn check_given(given: &ArgMatches) -> Result<()> {
        let refuse = |flags: &[&str], reason: &str| {
            let is_given = |flag: &&&str| given.value_source(&flag.replace('-', "_")) == Some(ValueSource::CommandLine);
            match flags.iter().find(is_given) {
                Some(flag) => Err(Error::Input(format!("--{flag} can't be used with {reason}"))),
                None => Ok(()),
            }
        };
        let scenario = given.get_one::<Scenario>("scenario").copied().unwrap_or_default();
        let reason = format!("the scenario {}", scenario.name());
        if scenario == Scenario::ConfigListen {
            refuse(&["configurations", "connections", "rate", "warm-up"], &reason)?;
        } else {
            refuse(&["listeners", "read-delay"], &reason)?;
        }
        if scenario.is_about_configurations() {
            return refuse(&["services", "instances", "subscribers"], &reason);
        }
        refuse(&["configurations", "text-bytes"], &reason)?;
        if given.get_flag("grpc") {
            refuse(&["keep"], "--grpc, because instances end with their connections")?;
            if !scenario.is_naming_over_grpc() {
                let flags = ["scenario", "connections", "rate", "count", "warm-up", "timeout"];
                refuse(&flags, "--grpc, except in the scenarios register, list, churn and config-*")?;
            }
        }
        Ok(())
    }
}

/// The flags of `nacre load` that only the scenarios for configurations have.
#[derive(Debug, Clone, PartialEq, Eq, clap::Args)]
#[command(next_help_heading = "Scenarios for configurations")]
#[non_exhaustive]
pub(crate) struct ConfigLoadFlags {
    /// Number of configurations
    #[arg(long, value_name = "N", default_value_t = DEFAULT_CONFIGURATIONS)]
    #[arg(value_parser = clap::value_parser!(u32).range(1..=1_000_000))]
    pub configurations: u32,
    /// Size of each configuration in bytes
    #[arg(long, value_name = "N", default_value_t = DEFAULT_TEXT_BYTES)]
    #[arg(value_parser = clap::value_parser!(u32).range(64..=8 << 20))]
    pub text_bytes: u32,
    /// Number of clients that listen in the scenario config-listen, each over its own connection
    #[arg(long, value_name = "N", default_value_t = DEFAULT_LISTENERS)]
    #[arg(value_parser = clap::value_parser!(u32).range(1..=25_000))]
    pub listeners: u32,
    /// How long a notified listener waits before it reads the content. Real clients don't wait, so the reads of the
    /// first listeners delay the notifications of the last ones
    #[arg(long, value_name = "SPAN", default_value = "0s", value_parser = span)]
    pub read_delay: Duration,
}

impl Default for ConfigLoadFlags {
    fn default() -> Self {
        Self {
            configurations: DEFAULT_CONFIGURATIONS,
            text_bytes: DEFAULT_TEXT_BYTES,
            listeners: DEFAULT_LISTENERS,
            read_delay: Duration::ZERO,
        }
    }
}
