//! Keeps the Rust paths and items of earlier releases that nacre itself doesn't need.
//!
//! The program calls nothing here. Each item appears at its released path by a hidden `pub use`. A method that needs the
//! insides of its type stays with that type, and so does what tests, benchmarks and fuzzers use to run a part alone.

pub(crate) mod api;
pub(crate) mod codec;
pub(crate) mod commands;
pub mod holders;
pub(crate) mod http;
mod lifetime;
pub(crate) mod node;
mod parts;
mod store;
pub(crate) mod wire;

pub use crate::cli::{configs, journal as recall, migrate};

/// The settings of a node, and the flags of all commands.
pub mod config {
    pub use self::flags::{DataFlags, StoreCommand, StoreFlags};
    pub use crate::settings::*;

    /// The earlier name of [`DataFlags`].
    #[deprecated(note = "use `DataFlags`")]
    pub type Place = DataFlags;

    /// The flags of all commands.
    pub mod flags {
        pub use crate::cli::configs::flags::ConfigsFlags;
        pub use crate::cli::journal::flags::JournalFlags;
        pub use crate::cli::migrate::flags::MigrateFlags;
        pub use crate::cli::notify::NotifyCommand;
        pub use crate::cli::store::{DataFlags, StoreCommand, StoreFlags};
        pub use crate::cli::user::{UserCommand, UserFlags};
        pub use crate::measure::bench::flags::{BenchFlags, LightnessFlags, Mode, Part};
        pub use crate::measure::drill::flags::{ConfigDrillFlags, DrillFlags, WatchFlags};
        pub use crate::measure::load::flags::{ConfigLoadFlags, LoadFlags, Scenario};
        pub use crate::measure::loadgen::flags::TargetFlags;
        pub use crate::settings::flags::{Flags, PreloadFlags, StartFlags};
    }
}

/// The commands that test and measure a server, and their load generator.
pub mod tools {
    pub use crate::measure::loadgen::*;
    pub use crate::measure::{bench, drill, load};
    pub use crate::model::verdict::Verdict;
}

/// Earlier names of the settings for logs.
pub(crate) mod telemetry {
    /// The earlier name of [`LogLimits`](crate::settings::LogLimits).
    #[deprecated(note = "use `config::LogLimits`")]
    pub type Keep = crate::settings::LogLimits;

    /// The earlier name of [`LogFileSettings`](crate::settings::LogFileSettings).
    #[deprecated(note = "use `config::LogFileSettings`, in which the field `keep` is called `limits`")]
    pub type FileSettings = crate::settings::LogFileSettings;
}
