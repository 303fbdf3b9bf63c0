//! Defines the flags of `nacre serve`, the command that runs a node.

mod start;

use std::path::PathBuf;

pub(crate) use start::dialect;
pub(crate) use start::{PreloadFlags, StartFlags};

/// Flags of `nacre serve`. Most of them set a property of the configuration. Their values are kept as text, and
/// [`Config::load`](super::Config::load) checks them in the same way as values from the configuration file. So a wrong
/// value causes the same error message, wherever it was set.
#[derive(Debug, Clone, Default, PartialEq, Eq, clap::Args)]
pub struct Flags {
    /// Home directory [env: NACOS_HOME] [default: .]
    ///
    /// It contains conf/, data/ and logs/.
    #[arg(long, value_name = "DIR")]
    pub home: Option<PathBuf>,
    /// Port for HTTP [default: 8848]
    ///
    /// The port for gRPC is higher by 1000. With 0, the node takes any free port.
    #[arg(long, value_name = "N")]
    pub port: Option<String>,
    /// IP address to listen on [default: all addresses]
    #[arg(long, value_name = "ADDR")]
    pub bind: Option<String>,
    /// IP address or name by which other nodes know this one [default: the address of --bind, or of a network
    /// interface]
    #[arg(long, value_name = "ADDR", help_heading = "Cluster")]
    pub ip: Option<String>,
    /// Data directory [default: HOME/data]
    #[arg(long, value_name = "DIR")]
    pub data_dir: Option<String>,
    /// synced (default), written, interval or off
    ///
    /// With synced, an acknowledged write survives a power loss, and with written, a killed process. With interval, a
    /// crash loses the writes of the last 100 ms. With off, nothing is stored, as in Nacos.
    #[arg(long, value_name = "MODE")]
    pub durability: Option<String>,
    /// A member of the cluster; repeat the flag for each member, including this node [default: the members in
    /// conf/cluster.conf]
    #[arg(long = "member", value_name = "HOST:PORT", help_heading = "Cluster")]
    pub members: Vec<String>,
    /// Switch authentication on
    ///
    /// The first start creates the user `nacos` and prints its password.
    #[arg(long)]
    pub auth: bool,
    /// Answer DNS queries for services, on port 5353
    ///
    /// The service orders is then called orders.nacos. DNS has no login, so with authentication it needs
    /// nacre.dns.namespaces.
    #[arg(long)]
    pub dns: bool,
    /// Serve metrics on this address and port too, without a login [default: none]
    #[arg(long, value_name = "HOST:PORT", help_heading = "Logs and metrics")]
    pub metrics_bind: Option<String>,
    /// Check the settings, print them, and exit
    ///
    /// Each property is printed with its value and its origin. The exit code is 2 if one is wrong.
    #[arg(long)]
    pub check_config: bool,
    /// Log lines from this level on: off, error, warn, info, debug or trace [default: RUST_LOG, or info]
    #[arg(long, value_name = "LEVEL", help_heading = "Logs and metrics")]
    pub log_level: Option<String>,
    /// Format of log lines: text or json [default: text]
    #[arg(long, value_name = "FORMAT", help_heading = "Logs and metrics")]
    pub log_format: Option<String>,
}

impl Flags {
    /// Returns the properties that are set by flags. Each item contains the flag, the name of the property, and the
    /// value.
    pub(super) fn properties(&self) -> impl Iterator<Item = (&'static str, &'static str, String)> {
        let members = (!self.members.is_empty()).then(|| self.members.join(","));
        let all = [
            ("--port", "server.port", self.port.clone()),
            ("--bind", "server.address", self.bind.clone()),
            ("--ip", "nacos.server.ip", self.ip.clone()),
            ("--data-dir", super::DATA_DIR_KEY, self.data_dir.clone()),
            ("--durability", "nacre.store.durability", self.durability.clone()),
            ("--member", super::MEMBERS_KEY, members),
            ("--auth", "nacos.core.auth.enabled", self.auth.then(|| "true".to_owned())),
            ("--dns", super::dns::ENABLED_KEY, self.dns.then(|| "true".to_owned())),
            ("--metrics-bind", "nacre.metrics.bind", self.metrics_bind.clone()),
            ("--log-level", "nacre.log.level", self.log_level.clone()),
            ("--log-format", "nacre.log.format", self.log_format.clone()),
        ];
        all.into_iter().filter_map(|(flag, name, text)| Some((flag, name, text?)))
    }
}
