//! Runs all calls of a connection in the task of that connection.
//!
//! hyper would start a task for each call. Each health check would then wake a second thread, and its answer would wake
//! the connection again. Here one turn of one task reads the request, answers it and writes the answer. A client thus
//! gets at most one thread, however many calls it has open.

use std::future::poll_fn;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::sync::atomic::{AtomicU8, Ordering};
use std::task::{Context, Poll, Wake, Waker};

use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use futures_util::task::AtomicWaker;
use hyper::rt::Executor;
use parking_lot::Mutex;

/// After this many rounds of one connection, other tasks get their turn.
const MAX_ROUNDS: usize = 8;
/// Calls that start or wake each other get this many turns in a round, so that one packet takes all their messages.
const CALL_ROUNDS: usize = 3;
/// The bit of [`Alarm::state`] that is set while the task runs.
const RUNNING: u8 = 1;
/// The bit that says that the connection can go on.
const CONNECTION: u8 = 2;
/// The bit that says that a call can go on.
const CALL: u8 = 4;

type Call = Pin<Box<dyn Future<Output = ()> + Send>>;

/// Starts the calls of one connection. They only make progress within [`run`](Self::run).
#[derive(Clone, Default)]
pub(super) struct Calls(Arc<Alarm>);

/// What the parts of a connection's task have to do next.
#[derive(Default)]
struct Alarm {
    state: AtomicU8,
    task: AtomicWaker,
    /// The calls that have not been polled yet.
    new: Mutex<Vec<Call>>,
}

impl Alarm {
    fn ring(&self, part: u8) {
        // A running task looks at the bits before it pauses. Waking it would make the runtime wake another thread.
        if self.state.fetch_or(part, Ordering::AcqRel) & RUNNING == 0 {
            self.task.wake();
        }
    }
}

/// Wakes one part of the task, which is [`CONNECTION`] or [`CALL`].
struct Part(Arc<Alarm>, u8);

impl Wake for Part {
    fn wake(self: Arc<Self>) {
        self.wake_by_ref();
    }

    fn wake_by_ref(self: &Arc<Self>) {
        self.0.ring(self.1);
    }
}

impl<F: Future<Output = ()> + Send + 'static> Executor<F> for Calls {
    fn execute(&self, call: F) {
        self.0.new.lock().push(Box::pin(call));
        self.0.ring(CALL);
    }
}

/// Drops the calls that were never polled. They may refer to their [`Calls`], and would then never be freed.
struct ClearOnDrop<'a>(&'a Alarm);

impl Drop for ClearOnDrop<'_> {
    fn drop(&mut self) {
        let unpolled = std::mem::take(&mut *self.0.new.lock());
        drop(unpolled);
    }
}

impl Calls {
    /// Polls `connection` and the calls that it starts, until `connection` ends. Unfinished calls are then dropped.
    pub(super) async fn run(&self, mut connection: Pin<&mut (impl Future + ?Sized)>) {
        let alarm = &*self.0;
        let _clear = ClearOnDrop(alarm);
        let [of_connection, of_calls] =
            [CONNECTION, CALL].map(|part| Waker::from(Arc::new(Part(self.0.clone(), part))));
        let mut running = pin!(FuturesUnordered::<Call>::new());
        alarm.ring(CONNECTION);
        poll_fn(|cx| {
            alarm.task.register(cx.waker());
            for _ in 0..MAX_ROUNDS {
                let due = alarm.state.swap(RUNNING, Ordering::AcqRel);
                // Calls come first, because a client that never stops sending uses up the task's budget in Tokio. Its
                // calls would then stand still, and keep their turns in queues that all clients share.
                let mut are_due = due & CALL != 0;
                for _ in 0..CALL_ROUNDS {
                    if !are_due {
                        break;
                    }
                    alarm.state.fetch_and(!CALL, Ordering::AcqRel);
                    running.extend(alarm.new.lock().drain(..));
                    while let Poll::Ready(Some(())) = running.poll_next_unpin(&mut Context::from_waker(&of_calls)) {}
                    are_due = alarm.state.load(Ordering::Acquire) & CALL != 0;
                }
                if (due | alarm.state.fetch_and(!CONNECTION, Ordering::AcqRel)) & CONNECTION != 0
                    && connection.as_mut().poll(&mut Context::from_waker(&of_connection)).is_ready()
                {
                    return Poll::Ready(());
                }
                if alarm.state.compare_exchange(RUNNING, 0, Ordering::AcqRel, Ordering::Acquire).is_ok() {
                    return Poll::Pending;
                }
            }
            cx.waker().wake_by_ref();
            Poll::Pending
        })
        .await;
    }
}

#[cfg(test)]
mod tests {
    use std::future::pending;

    use tokio::sync::oneshot;
    use tokio::task::coop::consume_budget;
    use tokio::task::yield_now;

    use super::*;

    #[tokio::test(flavor = "multi_thread")]
    async fn calls_and_their_connection_are_woken_from_any_thread() {
        let calls = Calls::default();
        let connection = async {
            for number in 0..2_000 {
                let ((ask, asked), (answer, answered)) = (oneshot::channel(), oneshot::channel());
                calls.execute(async move { answer.send(asked.await.unwrap()).unwrap() });
                tokio::spawn(async move { ask.send(number) });
                assert_eq!(answered.await, Ok(number));
            }
        };
        calls.run(pin!(connection)).await;
    }

    #[tokio::test]
    async fn a_busy_call_lets_other_tasks_run() {
        let (calls, (end, ended)) = (Calls::default(), oneshot::channel());
        calls.execute(poll_fn(|cx| {
            cx.waker().wake_by_ref();
            Poll::<()>::Pending
        }));
        tokio::spawn(async move { end.send(()) });
        calls.run(pin!(async { assert_eq!(ended.await, Ok(())) })).await;
    }

    #[tokio::test]
    async fn a_busy_connection_lets_its_calls_run() {
        let (calls, (answer, mut answered)) = (Calls::default(), oneshot::channel());
        let connection = async {
            calls.execute(async move {
                consume_budget().await;
                answer.send(()).unwrap();
            });
            for _ in 0..1_000 {
                consume_budget().await;
            }
            assert_eq!(answered.try_recv(), Ok(()));
        };
        calls.run(pin!(connection)).await;
    }

    #[tokio::test]
    async fn the_end_of_a_connection_drops_all_its_calls() {
        let (calls, counted) = (Calls::default(), Arc::new(()));
        let start = || {
            let kept = (Arc::clone(&counted), calls.clone());
            calls.execute(async move {
                let _kept = kept;
                pending::<()>().await;
            });
        };
        let connection = async {
            start();
            yield_now().await;
            start();
        };
        calls.run(pin!(connection)).await;
        assert_eq!(Arc::strong_count(&counted), 1);
    }
}
