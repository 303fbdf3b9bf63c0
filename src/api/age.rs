//! Refuses the changes that have waited through a pause of this member, see [`Vigil`](crate::model::age::Vigil).
//!
//! A single node refuses nothing, because its clients can't have gone elsewhere.

use std::future::poll_fn;
use std::pin::Pin;
use std::task::Poll;
use std::time::Duration;

use super::{Admitted, App};
use crate::cluster::pauses::LOOK;
use crate::error::{Error, Result};
use crate::model::age::BACKLOG_MS;

const PAUSED: &str = "this member was paused while the request waited";

/// Begins to notice pauses.
pub(crate) fn start(app: &App) -> Result<()> {
    app.cluster.as_ref().map_or(Ok(()), |cluster| cluster.watch_pauses())
}

/// Treats a hang like a pause that ends now. Returns how long it takes until new requests count as fresh.
pub(crate) fn resume(app: &App) -> Duration {
    if app.cluster.is_none() {
        return Duration::ZERO;
    }
    app.commit.lookout.expect_backlog(Duration::from_millis(BACKLOG_MS));
    Duration::from_millis(BACKLOG_MS + 1)
}

/// Whether the request may have waited through a pause.
pub(crate) fn is_old(app: &App, admitted: &Admitted) -> bool {
    admitted.read_at().is_some_and(|read| app.commit.lookout.is_old(read))
}

/// Fails if the request is old. The refusal comes so late that a client which still waits succeeds with its next try.
pub(super) async fn check(app: &App, admitted: &Admitted) -> Result<()> {
    if !is_old(app, admitted) {
        return Ok(());
    }
    Box::pin(tokio::time::sleep(Duration::from_millis(BACKLOG_MS) + LOOK)).await;
    while app.commit.lookout.has_backlog() {
        Box::pin(tokio::time::sleep(LOOK)).await;
    }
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
