//! The `tracing` targets of the modules whose target is not their path. Operators filter by them, so they never change.

pub(super) const BUDGET: &str = "nacre::store::room";
pub(super) const CHECKPOINTS: &str = "nacre::store::log::checkpoints";
pub(super) const COMPACTION: &str = "nacre::store::compaction";
pub(super) const DATADIR: &str = "nacre::store::folder";
pub(super) const DRAFT: &str = "nacre::store::log::draft";
pub(super) const PENDING: &str = "nacre::store::pending";
pub(super) const RAFT_LOG: &str = "nacre::store::ledger";
pub(super) const SLED: &str = "nacre::store::engine";
pub(super) const SNAPSHOT: &str = "nacre::store::ledger::snapshot";
pub(super) const WAL: &str = "nacre::store::log";
