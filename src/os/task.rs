//! Keeps the program small, however many kinds of background tasks it has.
//!
//! tokio compiles all of its code for a task four times for each type of future, which adds about 15 kB to the program.
//! Tasks that are [`erased`] share one type, and so one copy. A task that each request starts is better left as it is.

use std::any::Any;
use std::pin::Pin;

use futures_util::TryFutureExt;
use tokio::task::JoinError;

/// Hides the type of a future before it is spawned, at the cost of one allocation.
pub(crate) fn erased<T>(task: impl Future<Output = T> + Send + 'static) -> Pin<Box<dyn Future<Output = T> + Send>> {
    Box::pin(task)
}

/// Like [`tokio::task::spawn_blocking`], with one type of task for all callers. The work starts at once, and goes on if the
/// future is dropped.
pub(crate) fn spawn_blocking<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> impl Future<Output = Result<T, JoinError>> {
    let work: Box<dyn FnOnce() -> Box<dyn Any + Send> + Send> = Box::new(|| Box::new(work()));
    tokio::task::spawn_blocking(work).map_ok(unboxed)
}

fn unboxed<T: 'static>(result: Box<dyn Any + Send>) -> T {
    *result.downcast().unwrap_or_else(|_| unreachable!("the work has returned this type"))
}
