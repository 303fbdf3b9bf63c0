//! Holds all that a node has started, and stops it.

use std::thread;
use std::time::Duration;

use tokio::runtime::{Builder, Handle, Runtime};
use tokio::sync::oneshot;
use tokio::task::JoinHandle;

use super::dns::DnsServer;
use crate::backup;
use crate::cluster::driver::Driver;
use crate::commit::{self, Commit};
use crate::consensus::Consensus;
use crate::error::{Error, Result};
use crate::health::Health;
use crate::journal::Journal;
use crate::push::sender::Sender;

/// The threads and the runtime of a node. Each part is put here as soon as it runs, so [`Parts::stop`] also cleans up
/// after a start that has failed. The methods block, and must not be called within a runtime.
pub(crate) struct Parts {
    pub(super) runtime: Runtime,
    pub(super) committer: Option<(Commit, thread::JoinHandle<Result<()>>)>,
    pub(super) journal: Option<Journal>,
    pub(super) health: Option<Health>,
    pub(super) group: Option<Consensus>,
    pub(super) driver: Option<Driver>,
    pub(super) sender: Option<Sender>,
    pub(super) backups: Option<backup::Running>,
    pub(super) dns: Option<DnsServer>,
    /// The task that accepts clients. It ends after the sender is dropped.
    pub(super) ports: Option<(oneshot::Sender<()>, JoinHandle<()>)>,
}

impl Parts {
    /// Starts the runtime, and nothing else.
    pub(crate) fn new() -> Result<Self> {
        let mut builder = Builder::new_multi_thread();
        let runtime = builder.enable_all().thread_name("http").on_thread_start(commit::take_outcomes_together).build();
        Ok(Self {
            runtime: runtime.map_err(|error| Error::Setup(format!("the runtime can't start: {error}")))?,
            committer: None,
            journal: None,
            health: None,
            group: None,
            driver: None,
            sender: None,
            backups: None,
            dns: None,
            ports: None,
        })
    }

    pub(crate) fn runtime(&self) -> &Handle {
        self.runtime.handle()
    }

    /// Accepts no more clients, and waits for the requests in progress.
    pub(crate) fn close_ports(&mut self) {
        let Some((close, accepting)) = self.ports.take() else { return };
        drop(close);
        if self.runtime.block_on(accepting).is_err() {
            tracing::error!("the server for HTTP has panicked");
        }
    }

    /// Stops all parts. Work that can't be interrupted, such as the sending of a notification, is left behind after
    /// `patience`. The error says that the last changes could not be stored.
    pub(crate) fn stop(mut self, patience: Duration) -> Result<()> {
        self.close_ports();
        if let Some(dns) = self.dns {
            dns.stop();
        }
        if let Some(driver) = self.driver {
            driver.stop();
        }
        if let Some(group) = self.group {
            self.runtime.block_on(group.stop());
        }
        if let Some(health) = self.health {
            health.stop();
        }
        if let Some(sender) = self.sender {
            sender.stop();
        }
        if let Some(backups) = self.backups {
            backups.stop();
        }
        let closed = self.committer.map_or(Ok(()), |(commit, thread)| {
            commit.stop();
            thread.join().unwrap_or_else(|_| Err(Error::Setup("the committer panicked".into())))
        });
        if let Some(journal) = self.journal {
            journal.stop();
        }
        // The runtime comes last, because the program handles a second stop signal in it.
        self.runtime.shutdown_timeout(patience);
        closed
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;
    use crate::node::Options;

    #[test]
    fn a_stopped_node_frees_its_memory() {
        for members in ["", "127.0.0.1:1,127.0.0.1:2"] {
            let home = tempfile::tempdir().unwrap();
            let (config, start) = Options::new(home.path()).property("nacos.member.list", members).load().unwrap();
            let mut parts = Parts::new().unwrap();
            let opened = parts.open(config, &start, Box::new(|_| ())).unwrap();
            let registry = Arc::downgrade(&parts.serve(opened).unwrap().app.registry);
            parts.stop(Duration::from_secs(30)).unwrap();
            assert_eq!(registry.strong_count(), 0, "{members}");
        }
    }
}
