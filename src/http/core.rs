//! Handles requests to `/v1/core`, by which operators manage the cluster and its members exchange data
//! (`spec/operator-api.md` 5).

pub mod cluster;
pub(super) mod links;
pub(super) mod loader;
pub mod ops;
pub mod raft;
pub(super) mod survey;
pub mod sync;
pub(super) mod token_keys;
