//! Finds out what became of a log entry that the leader itself can't store or apply.
//!
//! openraft answers a write when the leader has applied it, which never happens while the leader's disk hangs. If the
//! entry has reached the leader's log, the followers apply it, so the leader asks them for the outcomes. Otherwise the
//! entry has never left the leader. It is then void as soon as a later leader has committed an entry of its own, and its
//! commands can be sent again without taking effect twice.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;

use super::Inner;
use super::entry::{CommandList, CommandOutcome};
use super::message::{Request, Response};
use super::types::{Metrics, Position};

/// Number of log entries whose outcomes a node remembers.
const KEPT: usize = 256;

/// The position of an applied log entry, and one outcome for each of its commands.
pub(super) type EntryOutcomes = (Position, Vec<CommandOutcome>);

/// The outcomes of the entries that this node has applied last. Clones share them.
#[derive(Clone, Default)]
pub(super) struct Outcomes(Arc<Mutex<VecDeque<EntryOutcomes>>>);

impl Outcomes {
    pub(super) fn remember(&self, position: Position, outcomes: &[CommandOutcome]) {
        let mut kept = self.0.lock();
        kept.truncate(KEPT - 1);
        kept.push_front((position, outcomes.to_vec()));
    }

    pub(super) fn at(&self, index: u64) -> Option<EntryOutcomes> {
        self.0.lock().iter().find(|(position, _)| position.index == index).cloned()
    }

    pub(super) fn forget(&self) {
        self.0.lock().clear();
    }
}

/// What became of the commands that the leader wanted to append.
pub(super) enum Fate {
    Applied(EntryOutcomes),
    /// The commands will never take effect, so they can be sent again.
    Void,
    /// The commands may or may not take effect. The text says why.
    Unknown(String),
}

impl Inner {
    /// Waits until the fate of `commands` is certain, without the help of this node's disk. `metrics` and `last`, the
    /// end of the log, are from just before the commands were given to openraft.
    pub(super) async fn trace(&self, commands: &CommandList, metrics: &Metrics, last: Option<Position>) -> Fate {
        loop {
            tokio::time::sleep(Duration::from_millis(self.options.heartbeat_ms)).await;
            let running = self.running.read().await;
            // This is read before the log, because the entry could otherwise be stored and sent between the two reads.
            let is_replaced = running.committed_elsewhere().is_some_and(|at| at.leader_id > metrics.vote.leader_id);
            if is_replaced && running.log.last() == last {
                return Fate::Void;
            }
            let found = running.log.find(commands, last).filter(|at| at.leader_id == metrics.vote.leader_id);
            let Some(own) = found else { continue };
            let limit = Duration::from_millis(self.options.election_ms.0);
            let mut answers = running.network.ask_voters(metrics, || Request::Outcomes(own.index), limit);
            drop(running);
            while let Some(answer) = answers.join_next().await {
                let Ok(Ok(Response::Outcomes(Some((position, outcomes))))) = answer else { continue };
                if position != own {
                    return Fate::Void;
                }
                // A member that was restarted in the middle of the entry knows only some of the outcomes.
                if outcomes.len() == commands.0.len() {
                    return Fate::Applied((position, outcomes));
                }
            }
        }
    }
}
