//! Translates the HTTP APIs of Nacos to the use cases in [`api`](crate::api), and their results to answers.
//!
//! To follow a request, read the modules in this order:
//!
//! 1. [`server`] reads the requests of a connection.
//! 2. [`routes`] is the table of the API. For each method and path it names the handler and the rights that a caller
//!    needs.
//! 3. [`router`] handles what all requests have in common. It reads the body and the parameters ([`params`]), has the
//!    request admitted ([`auth`]), and forwards a request that another node is responsible for (`forward`).
//! 4. The handlers are in [`ns`] (instances and services), [`core`] (the cluster), [`cs`] (configurations), [`console`]
//!    and [`actuator`]. They implement the API of Nacos 1.4. The modules [`v2`] and [`v3`] offer most of the same
//!    operations in the forms of Nacos 2.x and 3.x. A handler gets the request as a [`call::Call`], and returns what to
//!    do next as a [`call::Step`]. For a change, that is to wait for its use case (`change`).
//! 5. [`reply`] turns results and errors into HTTP answers. No other module chooses a status code.
//!
//! The path of a source file resembles the URL path: `http/ns/instance.rs` handles `/v1/ns/instance`.

pub(crate) mod actuator;
mod aim;
mod answered;
pub(crate) mod auth;
mod availability;
pub(crate) mod backup;
pub(crate) mod body;
pub(crate) mod call;
mod callers;
mod change;
mod charset;
pub(crate) mod console;
pub(crate) mod core;
mod cors;
pub(crate) mod cs;
pub(crate) mod discovery;
mod forward;
mod gzip;
pub(crate) mod hold;
mod inventory;
pub(crate) mod journal;
mod like_2;
mod long_line;
mod maintenances;
pub(crate) mod ns;
mod outgoing;
mod paging;
pub(crate) mod params;
pub(crate) mod path;
mod percent;
mod proxied;
pub(crate) mod reply;
pub(crate) mod router;
pub(crate) mod routes;
pub(crate) mod server;
mod sources;
mod spelling;
pub(crate) mod v2;
pub(crate) mod v3;

#[cfg(test)]
pub(crate) mod world;
