//! Handles requests to `/v1/core`, by which operators manage the cluster and its members exchange data
//! (`spec/operator-api.md` 5).

pub(crate) mod cluster;
pub(super) mod links;
pub(super) mod loader;
pub(crate) mod ops;
pub(crate) mod raft;
pub(super) mod survey;
pub(crate) mod sync;
pub(super) mod token_keys;
