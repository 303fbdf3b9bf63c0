//! The load generator that the tools `nacre load`, `nacre drill` and `nacre bench` share.
//!
//! The tools send HTTP requests to a server, as clients of Nacos 1.x do. `nacre load` and `nacre drill` can also use
//! gRPC, as clients of Nacos 2.x and 3.x do. So they work with nacre and with Nacos, and the results can be compared.
//! The tools don't use the server's own code for HTTP or for the registry.
//!
//! | module | purpose |
//! |---|---|
//! | [`client`] | connections to a registry server |
//! | [`naming_client`] | simulates an application that uses gRPC |
//! | [`fleet`] | the services and instances that a tool registers |
//! | [`fleet_connection`] | sends requests about these services and instances over gRPC |
//! | `configurations` | publishes, reads and listens to configurations, and checks their texts |
//! | [`workload`] | which requests a connection sends, and in which order |
//! | [`generator`] | sends a workload over many connections; its `engine` schedules and times the requests |
//! | `crowd` | starts many clients that stay connected |
//! | [`stats`] | latencies, rates and errors |
//! | [`lists`] | compares the instance lists of a server with the changes that the server acknowledged |
//! | [`report`] | text, JSON and HTML reports |

pub(crate) mod client;
pub(super) mod configurations;
pub(super) mod crowd;
pub(crate) mod flags;
pub(crate) mod fleet;
pub(crate) mod fleet_connection;
pub(crate) mod generator;
pub(crate) mod lists;
pub(crate) mod naming_client;
pub(crate) mod report;
pub(crate) mod stats;
pub(crate) mod workload;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use serde::Serialize;

use self::client::{Connection, Request, Session};
use crate::error::{Error, Result};
use crate::os::process::raise_file_limit;
use crate::os::signals::Stops;
use crate::os::task::erased;

/// Facts about one run of `nacre load` or `nacre drill`. They are part of the JSON report.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub(super) struct RunInfo {
    /// The command that was run, such as `nacre load`.
    pub(super) tool: &'static str,
    /// The version of nacre that ran the command.
    pub(super) version: &'static str,
    /// The URL of the tested server.
    pub(super) server: String,
    /// The version that the server reports; `None` if it reports none.
    pub(super) server_version: Option<String>,
    /// `nacre` if the server is nacre, whose `server_version` is that of the Nacos that it imitates.
    pub(super) server_product: Option<&'static str>,
    /// The local time at which the run began, in the format of RFC 3339, such as `2026-01-31T12:00:00+01:00`.
    pub(super) began: String,
    /// Number of processor cores of this machine.
    pub(super) cores: u32,
}

impl RunInfo {
    /// Collects the facts about a run that begins now. Asks the server for its version.
    ///
    /// # Errors
    /// [`Error::Unavailable`] when the server can't be reached.
    pub(super) async fn new(tool: &'static str, session: &Arc<Session>) -> Result<Self> {
        let mut connection = Connection::new(session, Duration::from_secs(10));
        let (server, mut server_version) = (session.url(), None);
        // Nacos 3.x only knows the second path.
        for path in ["/v1/console/server/state", "/v3/admin/core/state"] {
            let answer = connection.send(&Request::get(path)).await;
            let answer = answer.map_err(|fault| Error::Unavailable(format!("{server} can't be reached: {fault}")))?;
            let state = serde_json::from_slice::<serde_json::Value>(answer.body).unwrap_or_default();
            let version = state.get("version").or_else(|| state.pointer("/data/version"));
            server_version = version.and_then(|version| Some(version.as_str()?.to_owned()));
            if server_version.is_some() {
                break;
            }
        }
        let may_be_nacre = server_version.as_ref().is_some_and(|version| version.starts_with(['1', '2']));
        let server_product = (may_be_nacre && is_nacre(&mut connection).await).then_some("nacre");
        let version = crate::model::release::VERSION;
        Ok(Self { tool, version, server, server_version, server_product, began: now(), cores: cores() })
    }

    /// Returns the URL of the server, followed by `(nacre)` or by the version of another server if that is known:
    /// `http://127.0.0.1:8848/nacos (2.5.1)`.
    pub(super) fn server_name(&self) -> String {
        let name = self.server_product.or(self.server_version.as_deref());
        name.map_or(self.server.clone(), |name| format!("{} ({name})", self.server))
    }
}

/// Returns whether a server that reports a version of Nacos 1 or 2 is nacre.
async fn is_nacre(connection: &mut Connection) -> bool {
    // This route came with Nacos 3. It needs no login and can't be switched off.
    let answer = connection.send(&Request::get("/v3/admin/core/state/liveness")).await;
    answer.is_ok_and(|answer| answer.status == 200 && String::from_utf8_lossy(answer.body).contains(r#""code":0"#))
}

/// Returns the local time in the format of RFC 3339, such as `2026-01-31T12:00:00+01:00`.
pub(super) fn now() -> String {
    jiff::ZonedDateTime::now().strftime("%Y-%m-%dT%H:%M:%S%:z").to_string()
}

/// Returns the number of processor cores that this process may use.
pub(super) fn cores() -> u32 {
    std::thread::available_parallelism().map_or(1, |cores| cores.get() as u32)
}

/// Raises the limit for open files of this process, because each connection needs one. If the limit can't be raised,
/// some connections will fail later, and the report will show that.
pub(super) fn allow_connections(connections: u32) {
    const OTHER_FILES: u64 = 512;
    let _ = raise_file_limit(u64::from(connections) + OTHER_FILES);
}

/// Fails on a system where the `command` can't start and stop servers.
pub(super) fn check_system(command: &str) -> Result<()> {
    if crate::os::process::CONTROLS_PROCESSES {
        return Ok(());
    }
    Err(Error::Setup(format!(
        "nacre {command} doesn't run on Windows, because it needs signals and a shell; use Linux, WSL or macOS"
    )))
}

/// Creates a runtime whose tasks run on this number of threads.
pub(crate) fn runtime(threads: u32) -> Result<tokio::runtime::Runtime> {
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(threads as usize).enable_all().build();
    runtime.map_err(|error| Error::Setup(format!("the tool can't start: {error}")))
}

/// Returns a flag that becomes true at the first SIGINT or SIGTERM. `nacre load` and `nacre bench` then stop sending
/// requests and clean up. A second signal ends the process at once.
pub(super) fn stop_on_signal(runtime: &tokio::runtime::Runtime) -> Arc<AtomicBool> {
    /// The exit code that shells report for a process that SIGINT has ended.
    const INTERRUPTED: i32 = 130;
    let stop = Arc::new(AtomicBool::new(false));
    let flag = Arc::clone(&stop);
    runtime.spawn(erased(async move {
        signal().await;
        flag.store(true, Ordering::Relaxed);
        signal().await;
        std::process::exit(INTERRUPTED);
    }));
    stop
}

/// Waits for SIGINT or SIGTERM.
pub(super) async fn signal() {
    // If the signal handlers can't be installed, wait forever. A signal then simply ends the process.
    let Ok(mut stops) = Stops::listen() else { return std::future::pending().await };
    stops.next().await;
}
