//! Remembers how far this node has come with the data of its Raft group since its start.

use super::{Consensus, Inner};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Progress {
    /// Its data may be outdated, and its clients wait.
    Waiting,
    /// Its data may be outdated, but its clients have waited long enough.
    ServesAnyway,
    /// It has none of the data that another member has, so its lists of persistent instances would be short.
    LacksData,
    CaughtUp,
}

impl Consensus {
    /// Returns whether this node has caught up with the Raft group since its start. Before that it may have outdated
    /// data and should not serve clients (`spec/persistent.md` 7).
    pub(crate) fn has_caught_up(&self) -> bool {
        self.inner.has_caught_up()
    }

    /// Allows the node to serve clients although it hasn't caught up with the Raft group. They may see outdated data.
    /// Call this when clients have waited long enough. A node without any data of the group still has to wait for them.
    pub(crate) fn serve_anyway(&self) {
        if matches!(self.inner.stop_waiting(Progress::ServesAnyway), Progress::Waiting | Progress::LacksData) {
            tracing::warn!(
                "this node hasn't caught up with its Raft group; clients may see outdated data, or have to wait"
            );
        }
    }
}

impl Inner {
    pub(super) fn has_caught_up(&self) -> bool {
        *self.progress.read() == Progress::CaughtUp
    }

    /// Goes on to `next` if the node is still waiting, and returns the progress before. So a node that serves its clients
    /// doesn't stop that when the first group is founded.
    pub(super) fn stop_waiting(&self, next: Progress) -> Progress {
        let mut progress = self.progress.write();
        let before = *progress;
        if before == Progress::Waiting {
            *progress = next;
        }
        before
    }
}
