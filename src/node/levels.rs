//! Remembers across restarts which members have joined the Raft group, and which format level each has reported.
//!
//! Without this, a node that starts while a member is down would assume the lowest level for that member, and
//! would stop using the higher ones until it is back. The file is only a hint: a report replaces it, and it may be lost.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use crate::cluster::members::Members;
use crate::model::format::Level;
use crate::os::task::spawn_blocking;
use crate::store::datadir::DataDir;
use crate::store::datadir::layout::MEMBER_LEVELS;

const PAUSE: Duration = Duration::from_secs(1);

/// Gives `members` the levels that they had before the start, and returns the task that keeps the file up to date.
/// That file is a JSON object with a level for each address.
pub(super) fn restore(data_dir: PathBuf, members: Arc<Members>) -> impl Future<Output = ()> {
    let dir = DataDir::at(&data_dir);
    let read = dir.read(MEMBER_LEVELS).ok().and_then(|bytes| serde_json::from_slice(&bytes).ok());
    let mut stored: BTreeMap<String, Level> = read.unwrap_or_default();
    members.assume_levels(&stored);
    async move {
        loop {
            tokio::time::sleep(PAUSE).await;
            let levels = members.joined_levels();
            if levels == stored {
                continue;
            }
            let dir = dir.clone();
            let copy = levels.clone();
            let write = move || dir.replace(MEMBER_LEVELS, |file| Ok(serde_json::to_writer(file, &copy)?));
            match spawn_blocking(write).await {
                Ok(Ok(())) => stored = levels,
                failed => tracing::debug!(?failed, "the format levels of the members can't be stored now"),
            }
        }
    }
}
