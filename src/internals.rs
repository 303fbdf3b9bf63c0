//! Re-exports what nacre's own tests, benchmarks and fuzzers import, because they are crates of their own.
//!
//! None of it is promised to other programs. Each module here has the name of the module that its items come from.
//! Add an item by its name, and remove it together with its last user.

/// The use cases of instances, as the simulations call them.
pub mod api {
    pub use crate::api::instances::keeper::{
        Contacts, Intent, Keeper, Pending, Port, Probe, Task, by_address, is_known_reachable, search,
    };
    pub use crate::api::instances::{Dialect, Request, Verb, record_beat};
}

/// Tokens, and the rights that routes need.
pub mod auth {
    pub use crate::auth::access::{
        ADMIN, Access, Action, EACH_SERVICE, LOGGED_IN, OPEN, OWN, PEER, PEER_OR_ADMIN, PUSH_STATE, READ,
        READ_ACCOUNTS, READ_ALL, READ_DOM, READ_GROUP, READ_NAMESPACE, WRITE, WRITE_ACCOUNTS, WRITE_DOM,
        WRITE_SWITCHES,
    };
    pub use crate::auth::token::Tokens;
}

/// Distro without its threads and its network.
pub mod cluster {
    pub use crate::cluster::core::{Action, Core, Settings};
    pub use crate::cluster::members::Members;
    pub use crate::cluster::message::{Answer, Failure, Request, Share, Sync};
    pub use crate::cluster::ownership::{Owner, hash};
}

/// The write path.
pub mod commit {
    pub use crate::commit::{Commit, Listener, Options, Started, start};

    /// The write path without a disk or a thread.
    pub mod direct {
        pub use crate::commit::direct::{Done, carry_out, carry_out_agreed, carry_out_at, restore};
    }
}

/// The place of the Raft log.
pub mod consensus {
    pub use crate::consensus::FOLDER;
}

/// The result of everything that can fail.
pub mod error {
    pub use crate::error::Result;
}

/// The messages of gRPC.
pub mod grpc {
    pub use crate::grpc::decode::names_a_service;
    pub use crate::grpc::payload::Payload;
}

/// The timers of heartbeats.
pub mod health {
    pub use crate::health::expiry::{Expirations, Expiry};
    pub use crate::model::clock::TICK_MS;
}

/// The table of routes, and the parser of parameters.
pub mod http {
    pub use crate::console::routes::ROUTES;
    pub use crate::http::params::Params;
    pub use crate::http::routes::Route;
}

/// The load generator, and what measures a process.
pub mod measure {
    pub use crate::measure::bench::machine::disk_bytes;
    pub use crate::measure::bench::server::{command, cpu_us};
    pub use crate::measure::loadgen::client::{Connection, Request, Server, Session};
    pub use crate::measure::loadgen::generator::Until;
    pub use crate::measure::loadgen::generator::engine::{Calls, Engine, Failure, Pace, Work};
    pub use crate::measure::loadgen::stats::{Latencies, LatencySummary, LoadStatsOf, median};
}

/// The shared data types.
pub mod model {
    pub use crate::model::age::Vigil;
    pub use crate::model::clock::{AWAKE_START_MS, AwakeClock, ClusterClock, Now};
    pub use crate::model::command::{Address, Cause, Command, Facts, MetadataChange, Outcome, Patch, Scope};
    pub use crate::model::fact::{Fact, Stamp, Version};
    pub use crate::model::guard::Expect;
    pub use crate::model::lifetime::{ConnectedClient, Lifetime};
    pub use crate::model::member::{Extend, Member};
    pub use crate::model::settings::SettingKey;
    pub use crate::model::subscription::SubscriptionKey;
    pub use crate::model::{
        ClusterKey, ClusterSettings, HealthChecker, ID_GENERATOR_KEY, Instance, InstanceKey, Metadata, Row, Selector,
        ServiceKey, ServiceSettings,
    };
}

/// The lists that subscribers get.
pub mod push {
    pub use crate::push::list::{dated, unknown_service_info};
}

/// The state in memory.
pub mod registry {
    pub use crate::registry::{Change, ListForm, ListKey, Lookup, PulseResult, Registry, RowCursor, Service, Slot};
}

/// The settings of a node.
pub mod settings {
    pub use crate::settings::{Config, Flags, TlsSettings, keys, read_password};
}

/// The state on disk.
pub mod store {
    pub use crate::store::codec::{pack, unpack};
    pub use crate::store::tools::{Job, export, import, verify};
    pub use crate::store::{COMPACT_MIN_BYTES, Options, RestoreReport, Store};
}

/// The parsers of Nacos' text formats.
pub mod wire {
    pub use crate::wire::beat::parse as parse_beat;
    pub use crate::wire::checker::parse as parse_checker;
    pub use crate::wire::datum::parse as parse_datum;
    pub use crate::wire::distro::parse_checksums;
    pub use crate::wire::dump::dump_has_texts;
    pub use crate::wire::filter::parse as parse_filter;
    pub use crate::wire::metadata::parse as parse_metadata;
    pub use crate::wire::selector::parse as parse_selector;
    pub use crate::wire::statuses::parse as parse_statuses;
    pub use crate::wire::switches::parse as parse_switches;
}

#[cfg(test)]
mod tests;
