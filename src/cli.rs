//! The commands of the program `nacre`.

pub mod bench;
pub(crate) mod client;
pub mod configs;
pub mod drill;
pub mod journal;
pub mod load;
pub(crate) mod loadgen;
pub mod migrate;
mod reader;
pub(crate) mod serve;
mod span;
pub(crate) mod store;
pub(crate) mod user;
