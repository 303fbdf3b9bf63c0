//! Defines the settings of the Raft group, and translates them for openraft.

use std::path::PathBuf;

use openraft::SnapshotPolicy;

use super::{GROUP, network};
use crate::error::{Error, Result};
use crate::model::Durability;

/// Size in bytes of the parts in which a snapshot is sent.
const CHUNK_BYTES: u64 = 128 * 1024;
/// Maximum number of log entries in one message.
const SENT_ENTRIES: u64 = 256;

/// Settings of the Raft group.
#[derive(Debug, Clone)]
pub(crate) struct Options {
    /// Folder of the Raft log. This is [`FOLDER`](super::FOLDER) inside the data folder.
    pub dir: PathBuf,
    /// Whether a new entry of the Raft log must be synced to disk before it is confirmed. The store with the services
    /// and instances has the same setting.
    pub durability: Durability,
    /// Whether the store was damaged when the node started. Rows that this node had already applied may then be
    /// missing, so they are restored from the latest snapshot.
    pub rows_may_be_missing: bool,
    /// The identity of the cluster from which the node has its stored data, if that is known.
    pub cluster: Option<u64>,
    /// Whether the data are from a backup, or were moved aside for one.
    pub is_restored: bool,
    /// Interval in ms at which the leader sends heartbeats.
    pub heartbeat_ms: u64,
    /// Shortest and longest time in ms without a leader after which a node starts an election. The actual time is
    /// random.
    pub election_ms: (u64, u64),
    /// Time limit in ms for sending one part of a snapshot, and for installing each 64 MiB of it.
    pub snapshot_timeout_ms: u64,
    /// Time limit in ms for a command. It includes the time without a leader.
    pub write_timeout_ms: u64,
    /// After this number of log entries, a new snapshot of the replicated data is made.
    pub snapshot_entries: u64,
    /// When the commands in the Raft log reach this total size in bytes, a new snapshot of the replicated data is made.
    /// A snapshot above this size is never replaced before the later log entries have a third of its size.
    pub snapshot_bytes: usize,
    /// After this time in ms, a new snapshot of the replicated data is made, provided that there are new log entries.
    pub snapshot_interval_ms: u64,
    /// Interval in ms at which the leader compares the voters of the Raft group with the list of cluster members.
    pub membership_check_ms: u64,
}

impl Options {
    /// Creates the default settings for a Raft log in the folder `dir`. With them, a failed leader is replaced within
    /// about two seconds.
    pub(crate) fn new(dir: impl Into<PathBuf>) -> Self {
        Self {
            dir: dir.into(),
            durability: Durability::Synced,
            rows_may_be_missing: false,
            cluster: None,
            is_restored: false,
            heartbeat_ms: 200,
            election_ms: (500, 1_000),
            snapshot_timeout_ms: 30_000,
            write_timeout_ms: 5_000,
            snapshot_entries: 5_000,
            snapshot_bytes: 4 * 1024 * 1024,
            snapshot_interval_ms: 1_800_000,
            membership_check_ms: 500,
        }
    }
}

pub(super) fn raft_config(options: &Options) -> Result<openraft::Config> {
    let config = openraft::Config {
        cluster_name: GROUP.to_owned(),
        heartbeat_interval: options.heartbeat_ms,
        election_timeout_min: options.election_ms.0,
        election_timeout_max: options.election_ms.1,
        install_snapshot_timeout: options.snapshot_timeout_ms.saturating_mul(network::SNAPSHOT_PERIODS.into()),
        max_payload_entries: SENT_ENTRIES,
        // `snapshot::schedule` starts the snapshots.
        snapshot_policy: SnapshotPolicy::Never,
        // If a member lacks more log entries than this, the leader sends it a snapshot instead of the entries. The
        // limit must be greater than the number of entries between two snapshots.
        replication_lag_threshold: options.snapshot_entries * 2,
        snapshot_max_chunk_size: CHUNK_BYTES,
        max_in_snapshot_log_to_keep: options.snapshot_entries / 5,
        // The module `election` allows an election when this node can win it.
        enable_elect: false,
        ..openraft::Config::default()
    };
    config.validate().map_err(|fault| Error::Setup(format!("invalid time settings for Raft: {fault}")))
}
