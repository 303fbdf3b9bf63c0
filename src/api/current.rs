//! Finds out whether this member is *current* for a request: whether it has applied all that the cluster had
//! acknowledged before the request arrived.
//!
//! Only the leader can confirm that. It names the last entry of the Raft log that is agreed on, and the member waits
//! until it has applied this entry. A transport asks before it admits a request about agreed data, so users and rights
//! are current too. The result travels with the [`Admitted`](super::Admitted).
//!
//! Requests that arrive together share one *round*. A round runs on a task of its own, so a request that gives up
//! doesn't cancel it for the others.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout, timeout_at};

use super::App;
use crate::consensus::Consensus;
use crate::error::Error;

/// How long a request waits, which is enough for an election. Clients wait for 3 s.
const PATIENCE: Duration = Duration::from_millis(1_800);
/// The pause after a failed round. A round also waits at most this long for the previous one, because the leader may
/// be far away.
const PAUSE: Duration = Duration::from_millis(50);

/// What a node knows about its agreed data at the arrival of a request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Standing {
    /// It runs alone, or the leader has confirmed that it has everything.
    Current,
    /// It is not current, but the leader or another member could answer.
    Behind,
    /// It knows of no current member, or it hasn't asked. Its answers are *stale*.
    Unsure,
}

impl Standing {
    /// Returns the error for a request that only a current member may answer.
    pub(crate) fn refusal(self) -> Error {
        let why = match self {
            Self::Behind => "it has not caught up with the cluster",
            Self::Current | Self::Unsure => "it can't reach a majority of the members",
        };
        Error::Unavailable(format!("this node can't be sure of its data, because {why}"))
    }
}

/// The questions of this member to the leader.
#[derive(Default)]
pub(crate) struct Rounds {
    /// The round that has not asked yet. Its value becomes true if it succeeds.
    next: Mutex<Option<watch::Receiver<bool>>>,
    asking: tokio::sync::Mutex<()>,
}

impl Rounds {
    /// Returns whether a round that begins after this call succeeds.
    async fn join(self: &Arc<Self>, group: &Consensus) -> bool {
        let begin = || {
            let ((sender, receiver), rounds, group) = (watch::channel(false), self.clone(), group.clone());
            tokio::spawn(async move {
                let _turn = timeout(PAUSE, rounds.asking.lock()).await;
                rounds.next.lock().take();
                sender.send_replace(group.catch_up(PATIENCE).await);
            });
            receiver
        };
        let mut round = self.next.lock().get_or_insert_with(begin).clone();
        round.wait_for(|has_succeeded| *has_succeeded).await.is_ok()
    }
}

/// Waits briefly until this node is current, and returns what it is then.
pub(crate) async fn standing(app: &App) -> Standing {
    let Some(group) = &app.consensus else { return Standing::Current };
    let deadline = Instant::now() + PATIENCE;
    while group.may_catch_up() && Instant::now() < deadline {
        if timeout_at(deadline, app.console.rounds.join(group)).await == Ok(true) {
            return Standing::Current;
        }
        sleep(PAUSE).await;
    }
    let is_led_elsewhere = app.cluster.as_ref().is_some_and(|cluster| cluster.peers().links.has_led_peer());
    if group.has_leader() || is_led_elsewhere { Standing::Behind } else { Standing::Unsure }
}

pub(crate) async fn is_current(app: &App) -> bool {
    standing(app).await == Standing::Current
}
