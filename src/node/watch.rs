//! Notices when the list of members in the file `conf/cluster.conf` has changed.
//!
//! The operating system reports changes in the folder `conf`. Some changes are never reported: on network file systems,
//! when a system limit is exhausted, or when the folder itself is replaced. The file is therefore also read every few
//! seconds. The other modules of the node get a new member list only when the members in the file have changed.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use notify::event::{AccessKind, AccessMode};
use notify::{Event, EventKind, RecommendedWatcher, RecursiveMode, Watcher};
use tokio::sync::{Notify, mpsc};
use tokio::time::timeout;

use super::lookup::MemberList;
use crate::os::files::Identity;
use crate::os::task::{erased, spawn_blocking};
use crate::settings::{self, Member};

/// The file cluster.conf is read at this interval even if no change is reported.
const POLL: Duration = Duration::from_secs(5);
/// An editor may write the file cluster.conf in several steps. So after a change, the node reads the file only when no
/// further change has been reported for this time.
const SETTLE_TIME: Duration = Duration::from_millis(100);
/// If the changes of cluster.conf don't stop, the node reads the file after this time anyway.
const MAX_DELAY: Duration = Duration::from_millis(500);

/// Watches the file cluster.conf in the folder `conf` and sends the member list to the returned receiver whenever the
/// members have changed. `known` is the list that the node has already. The watching ends when the receiver is dropped.
pub(super) fn follow(conf: PathBuf, known: Vec<Member>) -> mpsc::Receiver<MemberList> {
    follow_every(conf, known, POLL)
}

fn follow_every(conf: PathBuf, known: Vec<Member>, poll: Duration) -> mpsc::Receiver<MemberList> {
    let (sender, lists) = mpsc::channel(1);
    let watch = FileWatcher { conf, watching: None, changed: Arc::default(), has_warned: false };
    tokio::spawn(erased(watch.run(Ok(known), sender, poll)));
    lists
}

struct FileWatcher {
    conf: PathBuf,
    /// The folder of cluster.conf, and the watcher that reports changes in it. The folder has its identity here,
    /// because another folder may replace it under the same name.
    watching: Option<(Identity, RecommendedWatcher)>,
    /// Is notified when the operating system has reported a change in the folder of cluster.conf.
    changed: Arc<Notify>,
    has_warned: bool,
}

impl FileWatcher {
    async fn run(mut self, mut last: MemberList, lists: mpsc::Sender<MemberList>, poll: Duration) {
        while !lists.is_closed() {
            let read = spawn_blocking(move || {
                self.keep_watching();
                (settings::read_members(&self.conf.join("cluster.conf")), self)
            });
            let Ok((found, watcher)) = read.await else { return };
            self = watcher;
            let found = found.map(Option::unwrap_or_default).map_err(|error| error.message().to_owned());
            if found != last {
                last.clone_from(&found);
                if lists.send(found).await.is_err() {
                    return;
                }
            }
            if timeout(poll, self.changed.notified()).await.is_ok() {
                let end = Instant::now() + MAX_DELAY;
                while Instant::now() < end && timeout(SETTLE_TIME, self.changed.notified()).await.is_ok() {}
            }
        }
    }

    /// Makes the operating system report changes in the folder of cluster.conf, as soon as this folder exists. If
    /// another folder has replaced it under the same name, the new folder is watched instead.
    fn keep_watching(&mut self) {
        let Some(folder) = Identity::at(&self.conf) else {
            self.watching = None;
            return;
        };
        if self.watching.as_ref().is_some_and(|(watched, _)| *watched == folder) {
            return;
        }
        self.watching = None;
        match self.watcher(&self.conf) {
            Ok(watcher) => self.watching = Some((folder, watcher)),
            Err(error) if !self.has_warned => {
                self.has_warned = true;
                let (conf, every_s) = (self.conf.display(), POLL.as_secs());
                tracing::warn!("{conf} can't be watched, so it is read every {every_s} s instead: {error}");
            }
            Err(_) => {}
        }
    }

    fn watcher(&self, conf: &Path) -> notify::Result<RecommendedWatcher> {
        let changed = self.changed.clone();
        // React to every change in the folder, because cluster.conf may be a symbolic link to another file in it.
        let mut watcher = notify::recommended_watcher(move |event: notify::Result<Event>| {
            if event.is_ok_and(|event| is_change(event.kind)) {
                changed.notify_one();
            }
        })?;
        watcher.watch(conf, RecursiveMode::NonRecursive)?;
        Ok(watcher)
    }
}

/// Whether an event of this type may mean that a file has new content. The operating system also reports reads, which
/// don't matter.
fn is_change(kind: EventKind) -> bool {
    match kind {
        EventKind::Access(access) => access == AccessKind::Close(AccessMode::Write),
        _ => true,
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    const NEVER: Duration = Duration::from_secs(3_600);
    const LIMIT: Duration = Duration::from_secs(2);

    fn names(list: MemberList) -> String {
        list.map_or_else(|fault| fault, |list| list.iter().map(Member::to_string).collect::<Vec<_>>().join(" "))
    }

    /// Waits for the next member list. Returns `None` after 2 seconds, because a change must have been noticed by then.
    async fn next(lists: &mut mpsc::Receiver<MemberList>) -> Option<String> {
        timeout(LIMIT, lists.recv()).await.ok().map(|list| names(list.expect("somebody who reads")))
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn tells_of_every_way_to_change_the_file_once() {
        let folder = tempfile::tempdir().unwrap();
        let conf = folder.path().join("conf");
        fs::create_dir(&conf).unwrap();
        let file = conf.join("cluster.conf");
        fs::write(&file, "a:1").unwrap();
        let mut lists = follow_every(conf.clone(), Vec::new(), NEVER);
        assert_eq!(next(&mut lists).await.as_deref(), Some("a:1"), "changed between the start and now");
        fs::write(&file, "a:1\nb:2").unwrap();
        assert_eq!(next(&mut lists).await.as_deref(), Some("a:1 b:2"), "written in place");
        fs::write(conf.join("cluster.conf~"), "c:3").unwrap();
        fs::rename(conf.join("cluster.conf~"), &file).unwrap();
        assert_eq!(next(&mut lists).await.as_deref(), Some("c:3"), "renamed");
        fs::write(&file, "c:x").unwrap();
        assert!(
            next(&mut lists).await.is_some_and(|fault| fault.contains("cluster.conf line 1: c:x must be host:port"))
        );
        fs::write(&file, "# another comment\nc:3").unwrap();
        assert_eq!(next(&mut lists).await.as_deref(), Some("c:3"), "right again");
        fs::write(&file, "c:3 # the same").unwrap();
        fs::write(conf.join("other"), "d:4").unwrap();
        assert_eq!(next(&mut lists).await, None, "nothing that matters");
        #[cfg(unix)]
        {
            // Kubernetes mounts the file as a link into a folder that is replaced as a whole.
            fs::create_dir(conf.join("..1")).unwrap();
            fs::write(conf.join("..1/cluster.conf"), "d:4").unwrap();
            std::os::unix::fs::symlink("..1", conf.join("..data")).unwrap();
            std::os::unix::fs::symlink("..data/cluster.conf", conf.join("link")).unwrap();
            fs::rename(conf.join("link"), &file).unwrap();
            assert_eq!(next(&mut lists).await.as_deref(), Some("d:4"), "a link");
            fs::create_dir(conf.join("..2")).unwrap();
            fs::write(conf.join("..2/cluster.conf"), "e:5").unwrap();
            std::os::unix::fs::symlink("..2", conf.join("..next")).unwrap();
            fs::rename(conf.join("..next"), conf.join("..data")).unwrap();
            assert_eq!(next(&mut lists).await.as_deref(), Some("e:5"), "what it links to is replaced");
        }
        fs::remove_file(&file).unwrap();
        assert_eq!(next(&mut lists).await.as_deref(), Some(""), "removed");
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn looks_for_itself_where_the_system_tells_nothing() {
        let folder = tempfile::tempdir().unwrap();
        let conf = folder.path().join("conf");
        let mut lists = follow_every(conf.clone(), Vec::new(), Duration::from_millis(200));
        assert_eq!(next(&mut lists).await, None, "there is no folder");
        fs::create_dir(&conf).unwrap();
        fs::write(conf.join("cluster.conf"), "a:1").unwrap();
        assert_eq!(next(&mut lists).await.as_deref(), Some("a:1"));
        fs::rename(&conf, folder.path().join("old")).unwrap();
        assert_eq!(next(&mut lists).await.as_deref(), Some(""));
        fs::create_dir(&conf).unwrap();
        fs::write(conf.join("cluster.conf"), "b:2").unwrap();
        assert_eq!(next(&mut lists).await.as_deref(), Some("b:2"), "another folder of that name");
    }
}
