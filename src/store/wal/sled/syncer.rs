//! Syncs a file in the background, if it has writes that nobody else has synced.
//!
//! This bounds what a power cut takes of the writes that don't wait for the disk. A file at rest is left alone, because
//! even a sync without data makes the device flush its cache.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{self, RecvTimeoutError, Sender};
use std::thread::{self, JoinHandle};
use std::time::Duration;

/// The thread that syncs one file.
#[derive(Debug)]
pub(super) struct Syncer {
    is_needed: Arc<AtomicBool>,
    /// The thread ends when this is dropped.
    running: Sender<()>,
    thread: JoinHandle<()>,
}

impl Syncer {
    /// Starts a thread that calls `sync` after each `pause` and at its own end, if that is needed.
    pub(super) fn start(pause: Duration, sync: impl Fn() + Send + 'static) -> io::Result<Self> {
        let (running, stopped) = mpsc::channel();
        let is_needed = Arc::new(AtomicBool::new(false));
        let is_due = Arc::clone(&is_needed);
        let thread = thread::Builder::new().name("nacre-store-sync".to_owned()).spawn(move || {
            let mut is_running = true;
            while is_running {
                is_running = stopped.recv_timeout(pause) == Err(RecvTimeoutError::Timeout);
                if is_due.swap(false, Ordering::AcqRel) {
                    sync();
                }
            }
        })?;
        Ok(Self { is_needed, running, thread })
    }

    pub(super) fn set_needed(&self, is_needed: bool) {
        self.is_needed.store(is_needed, Ordering::Release);
    }

    /// Waits for the end of the thread, which closes its file.
    pub(super) fn stop(self) {
        drop(self.running);
        // The panic hook has reported a panic already.
        let _ = self.thread.join();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_write_gets_one_sync_and_rest_gets_none() {
        let (sender, syncs) = mpsc::channel();
        let syncer = Syncer::start(Duration::from_millis(1), move || sender.send(()).unwrap()).unwrap();
        for _ in 0..2 {
            assert_eq!(syncs.recv_timeout(Duration::from_millis(30)), Err(RecvTimeoutError::Timeout));
            syncer.set_needed(true);
            syncs.recv_timeout(Duration::from_secs(30)).unwrap();
        }
        syncer.stop();
        assert_eq!(syncs.try_recv(), Err(mpsc::TryRecvError::Disconnected));
    }
}
