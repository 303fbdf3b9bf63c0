//! Refuses the changes that have waited through a pause of this member, see [`Vigil`].
//!
//! A single node refuses nothing, because its clients can't have gone elsewhere.

use std::future::poll_fn;
use std::pin::Pin;
use std::sync::Arc;
use std::task::Poll;
use std::time::{Duration, Instant};

use super::{Admitted, App};
use crate::error::{Error, Result};
use crate::model::age::{BACKLOG_MS, Vigil};

const LOOK: Duration = Duration::from_millis(100);
const PAUSED: &str = "this member was paused while the request waited";

/// A [`Vigil`] with its clock.
pub(super) struct Lookout {
    began: Instant,
    vigil: Vigil,
}

impl Lookout {
    fn ms(&self, at: Instant) -> u64 {
        at.saturating_duration_since(self.began).as_millis() as u64
    }
}

/// Begins to notice pauses. That takes a thread of its own, so that no amount of work looks like one.
pub(crate) fn start(app: &App) -> Result<()> {
    if !app.is_member() {
        return Ok(());
    }
    let new = || Arc::new(Lookout { began: Instant::now(), vigil: Vigil::default() });
    let lookout = Arc::downgrade(app.state().lookout.get_or_init(new));
    let run = move || {
        while let Some(lookout) = lookout.upgrade() {
            lookout.vigil.look(lookout.ms(Instant::now()));
            std::thread::sleep(LOOK);
        }
    };
    let thread = std::thread::Builder::new().name("pauses".into()).spawn(run);
    thread.map(drop).map_err(|error| Error::Setup(format!("can't start the thread that notices pauses: {error}")))
}

/// Treats a hang like a pause that ends now. Returns how long it takes until new requests count as fresh.
pub(crate) fn resume(app: &App) -> Duration {
    let Some(lookout) = app.state().lookout.get() else { return Duration::ZERO };
    lookout.vigil.resume(lookout.ms(Instant::now()));
    Duration::from_millis(BACKLOG_MS + 1)
}

/// Whether the request may have waited through a pause.
pub(crate) fn is_old(app: &App, admitted: &Admitted) -> bool {
    let (Some(lookout), Some(read)) = (app.state().lookout.get(), admitted.read_at()) else { return false };
    lookout.ms(read) < lookout.vigil.fresh_from_ms(lookout.ms(Instant::now()))
}

/// Fails if the request is old. The refusal comes so late that a client which still waits succeeds with its next try.
pub(super) async fn check(app: &App, admitted: &Admitted) -> Result<()> {
    if !is_old(app, admitted) {
        return Ok(());
    }
    Box::pin(tokio::time::sleep(Duration::from_millis(BACKLOG_MS) + LOOK)).await;
    Err(Error::Unavailable(format!("{PAUSED}, so nothing was changed; send it again")))
}

/// Gives up a `proposal` as soon as its request is old. It would otherwise be repeated at the next leader.
pub(super) async fn until_old<T>(
    app: &App,
    admitted: &Admitted,
    mut proposal: Pin<Box<impl Future<Output = Result<T>>>>,
) -> Result<T> {
    poll_fn(|cx| {
        if is_old(app, admitted) {
            return Poll::Ready(Err(Error::Undecided(format!("{PAUSED}; the change may have taken effect"))));
        }
        proposal.as_mut().poll(cx)
    })
    .await
}
