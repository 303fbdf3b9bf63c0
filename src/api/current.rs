//! Finds out whether this member is *current* for a request: whether it has applied all that the cluster had
//! acknowledged before the request arrived.
//!
//! Only the leader can confirm that. It names the last entry of the Raft log that is agreed on, and the member waits
//! until it has applied this entry. A transport asks before it admits a request about agreed data, so users and rights
//! are current too. The result travels with the [`Admitted`](super::Admitted).
//!
//! Requests that arrive together share one *round*. A round runs on a task of its own, so a request that gives up
//! doesn't cancel it for the others. Any round that began after a request had arrived counts for it. So a request isn't
//! tied to a leader that has fallen silent, and a slow answer still helps.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::SeqCst};
use std::time::Duration;

use tokio::sync::watch;
use tokio::time::{Instant, timeout, timeout_at};

use super::App;
use crate::consensus::Consensus;
use crate::error::{Error, Result};
use crate::os::task::erased;

/// How long a request waits, which is enough for an election. Clients wait for 3 s.
const PATIENCE: Duration = Duration::from_secs(2);
/// A request that still waits after this time asks for another round.
const AGAIN: Duration = Duration::from_millis(100);
/// A round waits at most this long for the previous one, because the leader may be far away.
const OVERLAP: Duration = Duration::from_millis(50);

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

/// The questions of this member to the leader. Rounds are numbered from 1, in the order in which they begin to ask.
#[derive(Default)]
pub(crate) struct Rounds {
    last_begun: AtomicU64,
    last_succeeded: watch::Sender<u64>,
    /// Whether a round exists that has not begun yet.
    is_planned: AtomicBool,
    asking: tokio::sync::Mutex<()>,
}

impl Rounds {
    /// Makes sure that a round begins after this call.
    fn plan(self: &Arc<Self>, group: &Consensus) {
        if self.is_planned.swap(true, SeqCst) {
            return;
        }
        let (rounds, group) = (self.clone(), group.clone());
        tokio::spawn(erased(async move {
            let _turn = timeout(OVERLAP, rounds.asking.lock()).await;
            rounds.is_planned.store(false, SeqCst);
            let number = rounds.last_begun.fetch_add(1, SeqCst) + 1;
            if group.catch_up(PATIENCE).await {
                rounds.last_succeeded.send_modify(|last| *last = number.max(*last));
            }
        }));
    }
}

/// Waits briefly until this node is current, and returns what it is then.
pub(crate) async fn standing(app: &App) -> Standing {
    let Some(group) = &app.consensus else { return Standing::Current };
    let (rounds, deadline) = (&app.rounds, Instant::now() + PATIENCE);
    let (too_early, mut succeeded) = (rounds.last_begun.load(SeqCst), rounds.last_succeeded.subscribe());
    while group.may_catch_up() && Instant::now() < deadline {
        rounds.plan(group);
        let until = deadline.min(Instant::now() + AGAIN);
        if let Ok(Ok(_)) = timeout_at(until, succeeded.wait_for(|number| *number > too_early)).await {
            return Standing::Current;
        }
    }
    let is_led_elsewhere = app.cluster.as_ref().is_some_and(|cluster| cluster.peers().links.has_led_peer());
    if is_led(app) || is_led_elsewhere { Standing::Behind } else { Standing::Unsure }
}

/// Whether this member hears a leader that could confirm it. A leader without a majority still sends heartbeats, but its
/// pulse says that it is unled.
pub(super) fn is_led(app: &App) -> bool {
    let Some(group) = app.consensus.as_ref().filter(|group| group.has_leader()) else { return false };
    let link = || app.cluster.as_ref()?.peers().links.get(&group.state()?.leader?);
    link().is_none_or(|link| link.pulse().is_none_or(|pulse| !pulse.is_unled))
}

/// Fails unless this node is current.
pub(super) async fn require(app: &App) -> Result<()> {
    match standing(app).await {
        Standing::Current => Ok(()),
        stale => Err(stale.refusal()),
    }
}

pub(crate) async fn is_current(app: &App) -> bool {
    standing(app).await == Standing::Current
}
