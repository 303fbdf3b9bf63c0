//! Lets work go on when its caller stops waiting, without the cost of a task for a caller that does wait.

use std::future::poll_fn;
use std::pin::Pin;
use std::task::Poll;

use tokio::runtime::Handle;

/// Work that moves to a task of its own if it is dropped unfinished.
struct Unfinished<F: Future<Output: Send> + Send + 'static>(Option<Pin<Box<F>>>);

impl<F: Future<Output: Send> + Send + 'static> Drop for Unfinished<F> {
    fn drop(&mut self) {
        // Without a runtime, the node is stopping.
        if let Some(work) = self.0.take()
            && let Ok(runtime) = Handle::try_current()
        {
            runtime.spawn(work);
        }
    }
}

/// Runs `work` to its end, even if the returned future is dropped.
pub(super) fn to_the_end<F: Future<Output: Send> + Send + 'static>(work: F) -> impl Future<Output = F::Output> {
    let mut unfinished = Unfinished(Some(Box::pin(work)));
    poll_fn(move |cx| {
        // The work is taken out first, so that it doesn't go on after a panic.
        let Some(mut work) = unfinished.0.take() else { return Poll::Pending };
        let polled = work.as_mut().poll(cx);
        unfinished.0 = polled.is_pending().then_some(work);
        polled
    })
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;
    use tokio::sync::oneshot;

    use super::*;

    #[tokio::test]
    async fn work_ends_whether_its_caller_waits_or_not() {
        assert_eq!(to_the_end(async { 7 }).now_or_never(), Some(7));
        for polls in 0..3 {
            let ((ask, asked), (answer, answered)) = (oneshot::channel(), oneshot::channel());
            let mut work = Box::pin(to_the_end(async move { answer.send(asked.await.unwrap()) }));
            (0..polls).for_each(|_| assert!(work.as_mut().now_or_never().is_none()));
            drop(work);
            ask.send(polls).unwrap();
            assert_eq!(answered.await, Ok(polls));
        }
    }
}
