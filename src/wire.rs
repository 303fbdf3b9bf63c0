//! Translates between the text formats of Nacos and the types of [`crate::model`].
//!
//! Nacos clients, consoles and nodes exchange JSON objects, numbers and lists of key-value pairs, in the way in which
//! Java libraries print and read them. Each module covers one of these formats. Most JSON objects are structs that
//! derive the traits of serde. Two modules serve all the others: [`json`] prints values as Nacos does, and `lenient`
//! accepts the input that Nacos accepts.
//!
//! All functions are pure: they do no I/O, read no clock and keep no state.

pub mod agent;
pub(crate) mod answer;
pub(crate) mod archive;
pub(crate) mod batch;
pub mod beat;
pub(crate) mod bounds;
pub mod catalog;
pub(crate) mod change_set;
pub mod checker;
pub mod checksum;
pub(crate) mod clients;
pub(crate) mod configuration;
pub mod datum;
pub mod distro;
pub(crate) mod dump;
pub mod filter;
pub mod grpc;
pub mod instance;
pub(crate) mod inventory;
pub mod json;
mod lenient;
pub(crate) mod like_2;
pub mod list;
pub mod member;
pub mod metadata;
pub mod namespace;
pub mod number;
pub mod push;
pub mod selector;
pub mod service;
pub mod service_info;
pub(crate) mod source;
pub mod statuses;
pub mod switches;
pub(crate) mod syntax;
pub mod targets;
#[cfg(test)]
mod tests;
pub mod v2;
pub mod wrapped;
