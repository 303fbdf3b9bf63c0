//! Starts and stops a node. This is the only module that knows all parts of the crate.
//!
//! The start follows the flow of the data: restore the stored data into the registry, start the health checks, and
//! compare the data with the other members of the cluster. Only then the node accepts clients, so they never get an
//! incomplete list of instances. The stop happens in the opposite order, and the store is closed last.
//!
//! ```text
//!  start.rs   bind the ports -> restore -> journal -> health -> raft -> replication -> compare with members -> listen
//!  serve.rs   start the tasks -> accept clients
//!  parts.rs   finish the requests -> leave the cluster -> stop health checks and pushes -> close the store
//! ```
//!
//! [`Node`] takes these steps for another program, and `cli::serve` takes them for the program `nacre`. Nothing here
//! handles a signal, installs a logger or ends the process. Each node has a runtime of its own, so a stop ends all of its
//! tasks, including those of libraries, and no caller can starve it.

pub(crate) mod access;
mod accounts;
mod address;
mod address_server;
mod backups;
mod cluster;
mod consensus;
mod dns;
mod downtime;
mod figures;
mod files;
mod grpc;
mod kit;
mod late_list;
mod levels;
mod listener;
mod lookup;
mod new_password;
mod options;
mod parts;
mod preload;
mod reload;
mod restore;
mod serve;
mod start;
mod tls;
mod token_keys;
mod watch;

use std::fmt;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::thread;
use std::time::Duration;

pub(crate) use kit::{Controls, VERBS, Verb};
pub(crate) use new_password::check_user;
pub(crate) use new_password::leave_password;
pub use options::Options;
pub(crate) use parts::Parts;
pub(crate) use reload::Reloader;
pub(crate) use serve::{Addresses, Serving};
use tokio::sync::oneshot;

pub(crate) use crate::consensus::{check_format, go_on_alone};
use crate::error::{Error, Result};
use crate::settings::Config;
use crate::store;
pub(crate) use cluster::check_members;

/// A stop waits this long for work that can't be interrupted. A notification has 10 s for each of its two ways.
pub(crate) const STOP_PATIENCE: Duration = Duration::from_secs(25);

/// A nacre server within your program or test. The [first page](crate) has an example.
///
/// A node runs on threads of its own. So it can be used from any tokio runtime, and also answers while the caller blocks
/// or its clock is paused. Any number of nodes can run in one process, each with its own home folder. They log through
/// the crate `tracing`, handle no signals, and raise the soft limit of open files if they need more.
///
/// Dropping a node stops it like [`stop`](Node::stop), but blocks the thread meanwhile.
#[must_use = "a node stops when it is dropped"]
pub struct Node {
    options: Options,
    addresses: Addresses,
    /// `None` after the stop.
    running: Option<Running>,
}

/// The parts of a [`Node`], and its data folder.
struct Running(Parts, PathBuf);

impl Node {
    /// Starts a node, and returns when it has restored its data and accepts clients. A member of a cluster may refuse
    /// requests until it has met its peers, which `/v1/console/health/readiness` shows.
    ///
    /// # Errors
    /// [`Error::Setup`] if a property is wrong, or a port or the data folder can't be used. Nothing is left running then.
    pub async fn start(options: Options) -> Result<Self> {
        on_thread(move || Self::launch(options)).await
    }

    fn launch(options: Options) -> Result<Self> {
        let (config, start) = options.load()?;
        introduce(&config);
        let mut running = Running(Parts::new()?, config.data_dir.clone());
        let parts = &mut running.0;
        let serving = parts.open(config, &start, Box::new(|_| ())).and_then(|opened| parts.serve(opened));
        match serving.map(|serving| serving.addresses) {
            Ok(addresses) => Ok(Self { options, addresses, running: Some(running) }),
            Err(error) => {
                // The reason for the failed start says more than an error of the stop would.
                let _ = running.stop();
                Err(error)
            }
        }
    }

    /// Returns the address for HTTP, which Nacos clients of all versions take as their server address.
    pub fn address(&self) -> SocketAddr {
        self.addresses.http
    }

    /// Returns the beginning of all URLs of the node, such as `http://127.0.0.1:8848/nacos`.
    pub fn url(&self) -> &str {
        &self.addresses.url
    }

    /// Stops the node, and starts it again with the same options at the same address.
    ///
    /// # Errors
    /// Those of [`stop`](Node::stop) and [`start`](Node::start).
    pub async fn restart(self) -> Result<Self> {
        let options = self.options.clone().port(self.address().port());
        self.stop().await?;
        Self::start(options).await
    }

    /// Finishes the requests in progress and stops the node. Afterwards, its ports and its folder are free.
    ///
    /// # Errors
    /// The last changes could not be stored. The node has stopped all the same.
    pub async fn stop(mut self) -> Result<()> {
        on_thread(move || self.running.take().map_or(Ok(()), Running::stop)).await
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        let Some(running) = self.running.take() else { return };
        // A stop must not happen on a thread of the caller's runtime.
        if let Ok(Err(error)) = thread::spawn(|| running.stop()).join() {
            tracing::error!("{error}");
        }
    }
}

impl fmt::Debug for Node {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Node").field("url", &self.url()).finish_non_exhaustive()
    }
}

impl Running {
    fn stop(self) -> Result<()> {
        let Self(parts, data_dir) = self;
        let stopped = parts.stop(STOP_PATIENCE);
        store::wait_until_closed(&data_dir, STOP_PATIENCE);
        stopped
    }
}

/// Does blocking `work` on a new thread, which owes nothing to the caller's runtime.
async fn on_thread<T: Send + 'static>(work: impl FnOnce() -> Result<T> + Send + 'static) -> Result<T> {
    let (done, result) = oneshot::channel();
    let thread = thread::Builder::new().name("node".into()).spawn(move || drop(done.send(work())));
    thread.map_err(|error| Error::Setup(format!("a thread can't start: {error}")))?;
    result.await.unwrap_or_else(|_| Err(Error::Setup("the node has panicked".into())))
}

/// Logs the first lines of a start: the version, and the settings that are questionable or have no effect.
pub(crate) fn introduce(config: &Config) {
    tracing::info!("this is nacre {}", crate::model::release::description());
    config.warnings.iter().for_each(|text| tracing::warn!(target: "nacre", "{text}"));
    if !config.unused.is_empty() {
        tracing::info!(target: "nacre", "these properties have no effect in nacre: {}", config.unused.join(", "));
    }
}
