//! Carries out commands in tests that simulate the nodes of a cluster. The simulated nodes have no disk and no threads.
//! Rows that a real node would write to disk are returned to the caller.

use super::batch::{Batch, Stored};
use super::feed::Recorder;
use super::status::Status;
use super::{Request, restore};
use crate::error::Result;
use crate::model::Row;
use crate::model::command::{Command, Outcome};
use crate::model::fact::Stamp;
use crate::registry::{Change, Registry};

/// What a command has done on a simulated node.
pub struct Done {
    /// The rows that have to be stored. A simulated node has no disk, so the test keeps these rows.
    pub rows: Vec<Row>,
    /// The changes that have to be reported to the health checks, to subscribers and to other nodes.
    pub changes: Vec<Change>,
    /// The answer for the sender of the command.
    pub outcome: Result<Outcome>,
}

/// Carries out `command` as soon as it has got its `stamp`, when the `AwakeClock` shows `now_ms`.
pub fn carry_out(registry: &Registry, command: Command, stamp: Stamp, now_ms: u64) -> Done {
    carry_out_at(registry, command, stamp, stamp, now_ms)
}

/// Carries out a command that may have waited. `cluster_time` is what the node's cluster clock shows by now.
pub fn carry_out_at(registry: &Registry, command: Command, stamp: Stamp, cluster_time: Stamp, now_ms: u64) -> Done {
    run(registry, Request::new(command, stamp), cluster_time, now_ms, None)
}

/// Carries out `command` as an entry of the Raft log.
pub fn carry_out_agreed(registry: &Registry, command: Command, now_ms: u64) -> Done {
    let request = Request { agreed: Some("null".into()), ..Request::new(command, Stamp::default()) };
    run(registry, request, Stamp::default(), now_ms, None)
}

/// Carries out `command` while all clocks show `now_ms`, and tells the `feed`.
#[cfg(test)]
pub(crate) fn carry_out_into(feed: &super::feed::Feed, registry: &Registry, command: Command, now_ms: u64) -> Done {
    let stamp = Stamp { time_us: now_ms * 1_000, node: 1 };
    run(registry, Request::new(command, stamp), stamp, now_ms, Some(feed.recorder_at(now_ms)))
}

fn run(
    registry: &Registry,
    request: Request,
    cluster_time: Stamp,
    now_ms: u64,
    recorder: Option<Recorder<'_>>,
) -> Done {
    let mut batch = Batch::default();
    batch.add(request, registry, cluster_time, now_ms);
    let outcome = batch.last_outcome();
    let rows = batch.rows().cloned().collect();
    let changes = batch.apply(registry, now_ms, &Stored::Yes, &Status::default(), recorder).changes;
    Done { rows, changes, outcome }
}

/// Fills an empty registry with stored rows, as at a start. Returns the time of their latest stamp in µs.
pub fn restore(registry: &Registry, rows: impl IntoIterator<Item = Row>, now_ms: u64) -> u64 {
    let last_us = restore::apply_rows(registry, &Vec::from_iter(rows), now_ms);
    registry.begin(now_ms);
    last_us
}
