//! Publishes, reads and listens to configurations for `nacre load`, `nacre drill` and `nacre bench`.
//!
//! A tool numbers its configurations from 0, and such a number is called a *key*. Each publication of a key has the
//! next *version*, counted from 1. A text begins with its key, its version and a checksum, so a client can tell from
//! the text alone whether it is intact and how old it is.
//!
//! | module | purpose |
//! |---|---|
//! | `catalog` | the names and texts of the configurations, and which versions the server has acknowledged |
//! | `client` | sends requests over HTTP or gRPC |
//! | `generator` | sends requests over many connections, and verifies the texts of the server |
//! | `listener` | simulates an application that listens to a configuration |
//! | `notifications` | measures how soon many listeners learn of a publication |
//!
//! Nacos acknowledges a publication before its readers get the new text. So an old text right after a publication is
//! no fault. It is one if the text stays old, or if a client gets an older text than it had before.

mod catalog;
mod client;
mod generator;
mod listener;
pub(crate) mod notifications;

pub(crate) use catalog::{Catalog, Reading, Wrong};
pub(crate) use client::ConfigClient;
pub(crate) use generator::{ConfigGenerator, ConfigRequest, ConfigStats, TextVerification};
pub(crate) use listener::{Listener, Notice};

#[cfg(test)]
mod tests;
