//! Defines the flags of `nacre serve` that concern one start, and so are no properties.

use super::{Flags, PreloadFlags};
use crate::config::{Config, Source};
use crate::error::Result;

/// Flags of `nacre serve` that say what this start begins with, and for whom it is.
#[derive(Debug, Clone, Default, clap::Args)]
pub struct StartFlags {
    #[command(flatten)]
    pub(crate) preload: PreloadFlags,
    /// Run for another program, such as a test. The node takes free ports on 127.0.0.1 unless others are set, prints
    /// them as a line of JSON when it is ready, and ends when its parent process or a pipe on its standard input does
    #[arg(long)]
    pub(crate) owned: bool,
    /// Erase the ephemeral instances and the subscriptions, as a restart of Nacos does. All other data stay. Not for a
    /// member of a cluster
    #[arg(long)]
    pub(crate) forget_instances: bool,
}

impl StartFlags {
    /// Adds the port and the address of an owned node to `flags`, unless a setting names others.
    pub fn complete(&self, mut flags: Flags, environment: impl IntoIterator<Item = (String, String)>) -> Result<Flags> {
        if self.owned {
            let settings = Config::load(&flags, environment)?.settings;
            let is_unset = |name| settings.iter().any(|one| one.key.name == name && one.source == Source::Default);
            if is_unset("server.port") {
                flags.port = Some("0".into());
            }
            if is_unset("server.address") {
                flags.bind = Some("127.0.0.1".into());
            }
        }
        Ok(flags)
    }
}
