//! Threads that keep a cluster busy, or watch it, while a test does something else.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::{self, JoinHandle};

/// Running threads, each of which ends with a `T`. They are stopped when this value is dropped.
pub(crate) struct Workers<T> {
    stop: Arc<AtomicBool>,
    threads: Vec<JoinHandle<T>>,
}

impl<T: Send + 'static> Workers<T> {
    /// Starts a thread for each of the `inputs`. The function `work` must return soon after its flag is set.
    pub(crate) fn start<I: Send + 'static>(
        inputs: impl IntoIterator<Item = I>,
        work: impl Fn(I, &AtomicBool) -> T + Copy + Send + 'static,
    ) -> Self {
        let mut workers = Self { stop: Arc::default(), threads: Vec::new() };
        for input in inputs {
            let stop = Arc::clone(&workers.stop);
            workers.threads.push(thread::spawn(move || work(input, &stop)));
        }
        workers
    }

    /// Stops the threads and returns their results. If one of them has panicked, this panics too.
    pub(crate) fn stop(mut self) -> Vec<T> {
        self.stop.store(true, Ordering::Relaxed);
        self.threads.drain(..).map(|thread| thread.join().expect("a worker does not panic")).collect()
    }
}

impl<T> Drop for Workers<T> {
    fn drop(&mut self) {
        self.stop.store(true, Ordering::Relaxed);
        for thread in self.threads.drain(..) {
            // A test that has not called `stop` has already failed.
            let _ = thread.join();
        }
    }
}
