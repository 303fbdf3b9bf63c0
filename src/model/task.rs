//! Keeps the program small, however many kinds of background tasks it has.
//!
//! tokio compiles all of its code for a task four times for each type of future, which adds about 15 kB to the program.
//! Tasks that are [`erased`] share one type, and so one copy. A task that each request starts is better left as it is.

use std::pin::Pin;

/// Hides the type of a future before it is spawned, at the cost of one allocation.
pub(crate) fn erased<T>(task: impl Future<Output = T> + Send + 'static) -> Pin<Box<dyn Future<Output = T> + Send>> {
    Box::pin(task)
}
