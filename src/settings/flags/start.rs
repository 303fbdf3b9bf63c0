//! Defines the flags of `nacre serve` that concern one start, and so are no properties.

use std::path::PathBuf;

use clap::builder::{FalseyValueParser, OsStringValueParser, TypedValueParser};

use super::Flags;
use crate::error::Result;
use crate::model::configuration::Dialect;
use crate::settings::Config;

/// Flags of `nacre serve` that say what this start begins with, and for whom it is.
#[derive(Debug, Clone, Default, clap::Args)]
pub(crate) struct StartFlags {
    #[command(flatten)]
    pub(crate) preload: PreloadFlags,
    /// Run for another program, such as a test. The node takes free ports on 127.0.0.1 unless others are set, prints
    /// them as a line of JSON when it is ready, and ends when its parent process or a pipe on its standard input does.
    /// Lines on that pipe, such as `hang` and `heal`, make it fail on purpose
    #[arg(long, help_heading = "Tests")]
    pub(crate) owned: bool,
    /// Erase the ephemeral instances and the subscriptions, as a restart of Nacos does. All other data stay
    #[arg(long, help_heading = "Tests")]
    pub(crate) forget_instances: bool,
    /// Allow --forget-instances for a member. All members must have been down together, and start with both flags
    #[arg(long, requires = "forget_instances", help_heading = "Tests")]
    pub(crate) peers_forget_too: bool,
    /// Refuse registrations until the owner writes `heal` to the standard input
    #[arg(long, requires = "owned", help_heading = "Tests")]
    pub(crate) hold_registrations: bool,
}

impl StartFlags {
    /// Adds the port and the address of an `--owned` node to `flags`, unless a setting names others.
    pub(crate) fn complete(
        &self,
        flags: Flags,
        environment: impl IntoIterator<Item = (String, String)>,
    ) -> Result<Flags> {
        if !self.owned {
            return Ok(flags);
        }
        let config = Config::load(&flags, environment)?;
        Ok(flags.local_unless_set(&config))
    }
}

impl Flags {
    /// Asks for free ports on the loopback address, unless `config` names others.
    pub(crate) fn local_unless_set(mut self, config: &Config) -> Self {
        let is_unset = |name| !config.is_set(name);
        if is_unset("server.port") {
            self.port = Some("0".into());
        }
        if is_unset("server.address") {
            self.bind = Some("127.0.0.1".into());
        }
        self
    }
}

/// Flags of `nacre serve` that fill an empty node.
#[derive(Debug, Clone, Default, clap::Args)]
pub(crate) struct PreloadFlags {
    /// Fill an empty node with the configurations in a directory, a ZIP file, an SQL dump or a backup. A node that has
    /// data stays as it is
    #[arg(long, value_name = "PATH", env = "NACRE_PRELOAD", value_parser = OsStringValueParser::new().map(PathBuf::from))]
    #[arg(help_heading = "Initial configurations")]
    pub(crate) preload: Option<PathBuf>,
    /// Namespace for --preload, which is created [default: those of the source, or else public]
    #[arg(long, value_name = "ID", env = "NACRE_PRELOAD_NAMESPACE", requires = "preload")]
    #[arg(help_heading = "Initial configurations")]
    pub(crate) preload_namespace: Option<String>,
    /// Group of the loose files of --preload [default: DEFAULT_GROUP, for those that look like configurations]
    #[arg(long, value_name = "NAME", env = "NACRE_PRELOAD_GROUP", requires = "preload")]
    #[arg(help_heading = "Initial configurations")]
    pub(crate) preload_group: Option<String>,
    /// How to read an SQL dump of --preload: `mysql` or `standard` [default: as the dump shows]
    #[arg(long, value_name = "NAME", env = "NACRE_PRELOAD_DIALECT", value_parser = dialect, requires = "preload")]
    #[arg(help_heading = "Initial configurations")]
    pub(crate) preload_dialect: Option<Dialect>,
    /// Let --preload also take files that git ignores, instead of leaving them out
    #[arg(long, env = "NACRE_PRELOAD_IGNORED", value_parser = FalseyValueParser::new())]
    #[arg(help_heading = "Initial configurations")]
    pub(crate) preload_ignored: bool,
}

pub(crate) fn dialect(name: &str) -> Result<Dialect, &'static str> {
    match &*name.to_lowercase() {
        "mysql" | "mariadb" => Ok(Dialect::Mysql),
        "standard" | "postgres" | "postgresql" | "oracle" | "dm" => Ok(Dialect::Standard),
        _ => Err("it must be `mysql`, or `standard` for PostgreSQL, Oracle and DM"),
    }
}
