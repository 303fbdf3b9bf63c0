//! Translates between the text formats of Nacos and the types of [`crate::model`].
//!
//! Nacos clients, consoles and nodes exchange JSON objects, numbers and lists of key-value pairs, in the way in which
//! Java libraries print and read them. Each module covers one of these formats. Most JSON objects are structs that
//! derive the traits of serde. Two modules serve all the others: [`json`] prints values as Nacos does, and `lenient`
//! accepts the input that Nacos accepts.
//!
//! All functions are pure: they do no I/O, read no clock and keep no state.

pub(crate) mod agent;
pub(crate) mod answer;
pub(crate) mod archive;
pub(crate) mod batch;
pub(crate) mod beat;
pub(crate) mod bounds;
pub(crate) mod catalog;
pub(crate) mod change_set;
pub(crate) mod checker;
pub(crate) mod checksum;
pub(crate) mod clients;
pub(crate) mod configuration;
pub(crate) mod datum;
pub(crate) mod distro;
pub(crate) mod dns;
pub(crate) mod dump;
pub(crate) mod filter;
pub(crate) mod grpc;
pub(crate) mod instance;
pub(crate) mod inventory;
pub(crate) mod json;
mod lenient;
pub(crate) mod like_2;
pub(crate) mod list;
pub(crate) mod maintenance;
pub(crate) mod member;
pub(crate) mod metadata;
pub(crate) mod namespace;
pub(crate) mod number;
pub(crate) mod push;
pub(crate) mod references;
pub(crate) mod selector;
pub(crate) mod service;
pub(crate) mod service_info;
pub(crate) mod source;
pub(crate) mod statuses;
pub(crate) mod switches;
pub(crate) mod syntax;
pub(crate) mod targets;
#[cfg(test)]
mod tests;
pub(crate) mod v2;
pub(crate) mod values;
pub(crate) mod wrapped;
