//! Simulates an application that listens to one configuration.
//!
//! ```text
//! send the MD5 of the own text ── it fits ──> wait for a notification
//!      ^          │ it differs                       │
//!      │          v                                  │
//!      └── read the text <───────────────────────────┘
//! ```
//!
//! Like a real client, the listener only tells its application of a text whose MD5 differs from that of the last one.
//! This is called an *event*. While requests fail, the listener keeps its text and tries again.

use std::time::{Duration, Instant};

use super::client::md5;
use super::{ConfigClient, Reading};
use crate::measure::loadgen::generator::engine::Failure;

/// After each failure in a row, the listener waits longer by this time.
const RETRY_STEP: Duration = Duration::from_millis(100);
/// The longest time between two attempts.
const MAX_RETRY_PAUSE: Duration = Duration::from_secs(2);
/// Pause after a notification that has brought no new text. For a moment after a publication, Nacos may report a change
/// again and again.
const NEEDLESS_PAUSE: Duration = Duration::from_millis(10);

/// Something that a listener has noticed.
#[derive(Debug)]
pub(crate) enum Notice {
    /// The server has confirmed that the listener has the current text, in answer to a request from this time.
    Confirmed(Instant),
    /// The application gets another text, or learns that its text is gone.
    Event {
        reading: Reading,
        /// When the listener learned that the text had changed.
        notified: Instant,
    },
    /// The server has reported a change, but then returned the text that the listener already had.
    Needless,
    /// A request has failed, or the connection has ended.
    Failed(Failure),
}

/// A simulated application. `observe` receives everything that its client notices.
pub(crate) struct Listener<O> {
    client: ConfigClient,
    key: u32,
    /// The MD5 of the text that the application has. It is empty if there is none.
    md5: String,
    /// Time from a notification until the listener reads the text.
    read_delay: Duration,
    observe: O,
}

impl<O: FnMut(Notice)> Listener<O> {
    /// Creates a listener that has no text yet, without connecting it.
    pub(crate) fn new(client: ConfigClient, key: u32, read_delay: Duration, observe: O) -> Self {
        Self { client, key, md5: String::new(), read_delay, observe }
    }

    /// Runs the listener until its task is cancelled.
    pub(crate) async fn run(mut self) {
        let mut pause = Duration::ZERO;
        loop {
            if let Err(failure) = self.follow_one_change(&mut pause).await {
                (self.observe)(Notice::Failed(failure));
                pause = (pause + RETRY_STEP).min(MAX_RETRY_PAUSE);
                tokio::time::sleep(pause).await;
            }
        }
    }

    /// Waits for a change and reads the text. Resets `pause` as soon as the server works.
    async fn follow_one_change(&mut self, pause: &mut Duration) -> Result<(), Failure> {
        let asked = Instant::now();
        let notified = if self.client.differs(self.key, &self.md5).await? {
            Instant::now()
        } else {
            *pause = Duration::ZERO;
            (self.observe)(Notice::Confirmed(asked));
            let Some(notified) = self.client.notified(self.key, &self.md5).await? else { return Ok(()) };
            if !self.read_delay.is_zero() {
                tokio::time::sleep(self.read_delay).await;
            }
            notified
        };
        let (reading, md5) = self.client.read_with(self.key, md5).await?;
        if md5 == self.md5 {
            (self.observe)(Notice::Needless);
            tokio::time::sleep(NEEDLESS_PAUSE).await;
        } else {
            self.md5 = md5;
            (self.observe)(Notice::Event { reading, notified });
        }
        Ok(())
    }
}
