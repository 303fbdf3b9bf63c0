//! What the benchmarks with real nodes share. Some of it is the code of the tests.

#![allow(dead_code, clippy::expect_used, clippy::indexing_slicing, clippy::print_stderr, reason = "it is for tests")]

#[path = "../../tests/it/abilities.rs"]
pub(crate) mod abilities;
#[path = "../../tests/it/client.rs"]
pub(crate) mod client;
pub(crate) mod loads;
#[path = "../../tests/it/server.rs"]
pub(crate) mod server;
pub(crate) mod servers;
#[path = "../../tests/it/wait.rs"]
pub(crate) mod wait;
