//! Sends requests to the nacre or Nacos server that a tool tests, usually over HTTP.
//!
//! A [`Session`] knows the address of the server and holds the login token. Any number of [`Connection`]s share one
//! session. Each connection sends one [`Request`] at a time and keeps its TCP connection open between requests.
//!
//! A [`GrpcConnection`] sends requests over gRPC instead, as clients of Nacos 2.x and 3.x do.
//!
//! The HTTP client is written by hand to save processor time. The load generator usually shares the cores of one
//! machine with the server that it measures. So the additional work of a general HTTP client would make the server look
//! slower than it is.

mod answer;
mod connection;
mod grpc;
mod server;
mod session;
mod transport;

pub(crate) use connection::Answer;
pub use connection::{Connection, Request};
pub(crate) use grpc::{GrpcConnection, GrpcFault, GrpcStream};
pub use server::Server;
pub use session::Session;

pub(crate) use crate::client::endpoint::{Fault, encoded};

#[cfg(test)]
pub(crate) mod fake;
#[cfg(test)]
pub(crate) mod fake_grpc;
#[cfg(test)]
mod tests;
