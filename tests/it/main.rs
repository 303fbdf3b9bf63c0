//! Tests of the real binary over real sockets. They are one program, so that it is linked only once.

#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::indexing_slicing,
    clippy::print_stdout,
    clippy::print_stderr,
    reason = "all of it is test code; clippy.toml only knows functions marked as tests"
)]

mod abilities;
mod address_server;
mod admin;
mod auth;
mod by_address;
mod change_sets;
mod charsets;
mod checks;
mod client;
mod clock;
mod cluster;
mod cluster_conf;
mod compare;
mod configs;
mod conformance;
mod damage;
mod disk_full;
mod dns;
mod effects;
mod embedded;
mod every_day;
mod files;
mod folders;
mod fuzz;
mod grpc;
mod journal;
mod kill;
mod large_node;
mod like_2;
mod limits;
mod logs;
mod machine;
mod maintenances;
mod members;
mod metrics;
mod migrate;
mod mounts;
mod newer_naming;
mod owned;
mod pairs;
mod parsers;
mod paused;
mod population;
mod presumed;
mod program;
mod proxies;
mod push;
mod receiver;
mod released;
mod replay;
mod requests;
mod restart;
mod room;
mod second;
mod server;
mod services;
mod signals;
mod store_tools;
mod switches;
mod sync;
mod systemd;
mod tls;
mod tools;
mod two_faults;
mod upgrade;
mod version;
mod wait;
