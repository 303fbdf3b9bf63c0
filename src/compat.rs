//! Keeps the Rust paths and items of earlier releases that nacre itself doesn't need.
//!
//! Nothing imports this module. Each item appears at its released path by a hidden `pub use`.

pub mod holders;
pub(crate) mod http;
pub(crate) mod node;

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
        pub use crate::cli::bench::flags::{BenchFlags, LightnessFlags, Mode, Part};
        pub use crate::cli::configs::flags::ConfigsFlags;
        pub use crate::cli::drill::flags::{ConfigDrillFlags, DrillFlags, WatchFlags};
        pub use crate::cli::journal::flags::JournalFlags;
        pub use crate::cli::load::flags::{ConfigLoadFlags, LoadFlags, Scenario};
        pub use crate::cli::loadgen::flags::TargetFlags;
        pub use crate::cli::migrate::flags::MigrateFlags;
        pub use crate::cli::notify::NotifyCommand;
        pub use crate::cli::store::{DataFlags, StoreCommand, StoreFlags};
        pub use crate::cli::user::{UserCommand, UserFlags};
        pub use crate::settings::flags::{Flags, PreloadFlags, StartFlags};
    }
}

/// The commands that test and measure a server, and their load generator.
pub mod tools {
    pub use crate::cli::exit::Verdict;
    pub use crate::cli::loadgen::*;
    pub use crate::cli::{bench, drill, load};
}
