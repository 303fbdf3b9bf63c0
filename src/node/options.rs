//! Defines the settings of a [`Node`](super::Node).

use std::path::PathBuf;

use crate::error::Result;
use crate::model::Durability;
use crate::settings::flags::StartFlags;
use crate::settings::{Config, Flags};

/// The settings of a [`Node`](super::Node).
///
/// The node also reads the files in the folder `conf` of its home, if there are any, and these options win over them.
/// It reads no properties from environment variables. Unless something else is set, it takes free ports on 127.0.0.1.
///
/// ```
/// use nacre::{Durability, Options};
///
/// let options = Options::new("registry")
///     .port(8848)
///     .durability(Durability::Written)
///     .property("server.address", "0.0.0.0");
/// ```
#[derive(Clone)]
#[must_use]
pub struct Options {
    home: PathBuf,
    /// Names and values. Of two values for one property, the later one counts.
    properties: Vec<(String, String)>,
    forget_instances: bool,
}

impl Options {
    /// Begins the options for a node whose files are in the folder `home`. The node creates it if it has to.
    pub fn new(home: impl Into<PathBuf>) -> Self {
        Self { home: home.into(), properties: Vec::new(), forget_instances: false }
    }

    /// Sets the port for HTTP, or 0 for any free one. The port for gRPC is higher by 1000.
    pub fn port(self, port: u16) -> Self {
        self.property("server.port", port)
    }

    /// Sets how safe an acknowledged change is. The default is [`Durability::Synced`].
    pub fn durability(self, durability: Durability) -> Self {
        self.property("nacre.store.durability", durability.as_str())
    }

    /// Sets any property of the [reference](crate::guide::reference). An unknown name or a wrong value fails the start.
    /// The properties of the logs have no effect, because a node leaves the logger to your program.
    pub fn property(mut self, name: &str, value: impl ToString) -> Self {
        self.properties.push((name.to_owned(), value.to_string()));
        self
    }

    /// Lets a single node erase its ephemeral instances and subscriptions whenever it starts, as Nacos does. All other
    /// data stay.
    pub fn forget_instances(self, forgets: bool) -> Self {
        Self { forget_instances: forgets, ..self }
    }

    /// Reads the configuration that these options describe.
    pub(super) fn load(&self) -> Result<(Config, StartFlags)> {
        let flags = Flags { home: Some(self.home.clone()), ..Flags::default() };
        let load = |flags: &Flags| Config::load_with(flags, &self.properties, []);
        let config = load(&flags.clone().local_unless_set(&load(&flags)?))?;
        Ok((config, StartFlags { forget_instances: self.forget_instances, ..StartFlags::default() }))
    }
}

impl std::fmt::Debug for Options {
    /// Leaves out the values of the properties, because some are secrets.
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let names: Vec<_> = self.properties.iter().map(|(name, _)| name).collect();
        f.debug_struct("Options").field("home", &self.home).field("properties", &names).finish_non_exhaustive()
    }
}
