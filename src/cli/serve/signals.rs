//! Handles signals. A request to stop, such as SIGTERM, stops the node, and a second one ends the process at once.
//! SIGHUP reloads the configuration.

use std::sync::Arc;
use std::time::Duration;

use tokio::runtime::Handle;

use super::systemd;
use crate::api::App;
use crate::error::{Error, Result};
use crate::node::Reloader;
use crate::os::signals::{Hangups, Stops};
use crate::os::task::erased;
use crate::settings::{self, Config, Diff, Flags};

/// Exit code after a second stop signal. The process then ends at once: running requests are cut off, and the store is
/// left as after a crash.
const EXIT_CODE_FORCED: i32 = 1;
/// Time that the logging threads get to write the last lines before the process ends.
const LOG_FLUSH_TIME: Duration = Duration::from_millis(150);

fn refused(error: std::io::Error) -> Error {
    Error::Setup(format!("the signal handler can't be installed: {error}"))
}

/// Starts to listen for SIGHUP, which would otherwise end the process. The caller can wait for signals later: a signal
/// that arrives earlier isn't lost.
///
/// # Errors
/// [`Error::Setup`] when the operating system refuses the signal handler.
pub(super) fn hangups(runtime: &Handle) -> Result<Hangups> {
    let _inside = runtime.enter();
    Hangups::listen().map_err(refused)
}

/// Returns a future that completes at the first request to stop. A second one then ends the process immediately.
///
/// # Errors
/// [`Error::Setup`] when the operating system refuses the signal handler.
pub(super) fn stop_requested(runtime: &Handle) -> Result<impl Future<Output = ()> + use<>> {
    let _inside = runtime.enter();
    let mut stops = Stops::listen().map_err(refused)?;
    Ok(async move {
        let name = stops.next().await;
        tracing::info!("{name}: stopping");
        tokio::spawn(erased(async move {
            let name = stops.next().await;
            end_at_once(&format!("{name} again"), EXIT_CODE_FORCED);
        }));
    })
}

/// Ends the process without waiting for requests or closing the store.
pub(super) fn end_at_once(reason: &str, exit_code: i32) {
    tracing::warn!("{reason}: ending at once");
    std::thread::sleep(LOG_FLUSH_TIME);
    std::process::exit(exit_code);
}

/// Lets the node read its configuration again at each SIGHUP.
pub(super) async fn reload(mut hangups: Hangups, flags: Flags, node: Reloader, app: Arc<App>) {
    while hangups.next().await {
        systemd::reloading();
        let flags = flags.clone();
        match node.reload(move || Config::load(&flags, settings::environment())).await {
            Ok(found) => log_changes(&found),
            Err(error) => tracing::error!("SIGHUP: the configuration is unchanged: {error}"),
        }
        systemd::ready(&systemd::status(&app));
    }
}

fn log_changes(found: &Diff) {
    if found.is_empty() {
        tracing::info!("SIGHUP: the configuration was read again and has not changed");
    }
    if !found.live.is_empty() {
        let changed = found.live.join(",");
        tracing::info!(changed, "SIGHUP: the changed settings are now in effect");
    }
    if !found.at_start.is_empty() {
        let changed = found.at_start.join(",");
        tracing::warn!(changed, "SIGHUP: these settings take effect at the next start");
    }
}
