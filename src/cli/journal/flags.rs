//! Defines the flags of `nacre journal`.

use std::path::PathBuf;

/// Text below the help of this command.
pub(crate) const HELP: &str = "\
Examples:
  nacre journal                                              the latest entries of the node in this directory
  nacre journal --server localhost --follow                  those of a running node, and all that follow
  nacre journal --kind configuration --user ann --since -7d  what one user has published
  nacre journal --service orders --at \"2026-12-26 03:12\"     the list of a service as it was then

A time is a date with a time of day, a time of day alone, a span such as -2h or -30m, a Unix time, or `now`. Without \
a zone, it is in that of this machine.

Exit codes:
  0  the entries or the list were printed
  1  the time lies in a gap or before what the journal keeps; one line on standard error says which
  2  the flags are wrong, or the time is in the future
  3  the journal can't be read";

/// Flags of `nacre journal`.
#[derive(Debug, Clone, PartialEq, Eq, clap::Args)]
pub(crate) struct JournalFlags {
    /// URL of the node, such as http://127.0.0.1:8848 [env: NACRE_SERVER]
    ///
    /// Without either, or with --home or --data-dir, the command reads the file in the data directory.
    #[arg(long, value_name = "URL", conflicts_with_all = ["home", "data_dir"])]
    pub(crate) server: Option<String>,
    /// User to log in as [default: NACRE_USERNAME, if the node asks for a login]
    #[arg(long, value_name = "NAME", requires = "password", conflicts_with_all = ["home", "data_dir"], help_heading = "Authentication")]
    pub(crate) username: Option<String>,
    /// Password of the user
    ///
    /// In the environment, other users of this machine can't see it.
    #[arg(long, value_name = "TEXT", env = "NACRE_PASSWORD", hide_env_values = true, help_heading = "Authentication")]
    pub(crate) password: Option<String>,
    /// Home directory [env: NACOS_HOME] [default: .]
    ///
    /// The node may be running or stopped.
    #[arg(long, value_name = "DIR")]
    pub(crate) home: Option<PathBuf>,
    /// Data directory [default: HOME/data]
    #[arg(long, value_name = "DIR")]
    pub(crate) data_dir: Option<PathBuf>,
    /// Only entries in the namespace with this name or id [default: all; with --at: public]
    #[arg(long, value_name = "ID", help_heading = "More filters")]
    pub(crate) namespace: Option<String>,
    /// Only entries in this group [default: all; with --at: DEFAULT_GROUP]
    #[arg(long, value_name = "NAME", help_heading = "More filters")]
    pub(crate) group: Option<String>,
    /// Only entries about this service
    #[arg(long, value_name = "NAME")]
    pub(crate) service: Option<String>,
    /// Only these kinds: instance, service, configuration, namespace, account, switch, node, outage, incident, trouble, miss
    #[arg(long, value_name = "KIND,...", help_heading = "More filters")]
    pub(crate) kind: Option<String>,
    /// Only entries whose service, data id, user or role has this text in its name
    #[arg(long, value_name = "TEXT", help_heading = "More filters")]
    pub(crate) name: Option<String>,
    /// Only what this user has changed
    #[arg(long, value_name = "NAME", help_heading = "More filters")]
    pub(crate) user: Option<String>,
    /// Only entries from this time on
    #[arg(long, value_name = "TIME", allow_hyphen_values = true, alias = "from")]
    pub(crate) since: Option<String>,
    /// Only entries up to this time
    #[arg(long, value_name = "TIME", allow_hyphen_values = true, alias = "to", conflicts_with = "follow")]
    #[arg(help_heading = "More filters")]
    pub(crate) until: Option<String>,
    /// Print the latest N entries [default: 50]
    ///
    /// With --since, the default is all entries.
    #[arg(long, short = 'n', value_name = "N")]
    pub(crate) limit: Option<usize>,
    /// Go on printing new entries
    #[arg(long, short)]
    pub(crate) follow: bool,
    /// Print the list of --service as it was at this time
    #[arg(long, value_name = "TIME", allow_hyphen_values = true, requires = "service")]
    #[arg(conflicts_with_all = ["kind", "name", "user", "since", "until", "limit", "follow"])]
    pub(crate) at: Option<String>,
    /// Print JSON, one entry in each line
    #[arg(long)]
    pub(crate) json: bool,
}
