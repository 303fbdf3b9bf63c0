//! Handles requests to `/v1/ns`, the API of Nacos for services and their instances. Operators and other nodes use it
//! too.
//!
//! There is one module for each part of the API: the module `instance` handles `/v1/ns/instance` and all paths below
//! it. A handler gets a [`Call`](super::call::Call) and checks its parameters in the same order as Nacos. It returns
//! the next [`Step`](super::call::Step), such as an answer or a command that changes the registry. The table in
//! `routes` says which handler belongs to which path.

pub(super) mod argument;
pub(crate) mod catalog;
pub(crate) mod cluster;
pub(crate) mod distro;
pub(crate) mod health;
pub(crate) mod instance;
pub(crate) mod legacy;
pub(crate) mod operator;
pub(super) mod pattern;
pub(crate) mod raft;
pub(crate) mod service;
