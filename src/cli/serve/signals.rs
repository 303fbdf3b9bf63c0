//! Handles Unix signals. SIGTERM and SIGINT stop the node, and a second one of them ends the process at once. SIGHUP
//! reloads the configuration.

use std::time::Duration;

use tokio::runtime::Runtime;
use tokio::signal::unix::{Signal, SignalKind, signal};

use crate::error::{Error, Result};

/// Exit code after a second stop signal. The process then ends at once: running requests are cut off, and the store is
/// left as after a crash.
const EXIT_CODE_FORCED: i32 = 1;
/// Time that the logging threads get to write the last lines before the process ends.
const LOG_FLUSH_TIME: Duration = Duration::from_millis(150);

fn listen(kind: SignalKind) -> Result<Signal> {
    signal(kind).map_err(|e| Error::Setup(format!("the signal handler can't be installed: {e}")))
}

/// Starts to listen for SIGHUP, which would otherwise end the process. The caller can wait for signals later: a signal
/// that arrives earlier isn't lost.
///
/// # Errors
/// [`Error::Setup`] when the operating system refuses the signal handler.
pub(crate) fn hangups(runtime: &Runtime) -> Result<Signal> {
    let _inside = runtime.enter();
    listen(SignalKind::hangup())
}

/// Returns a future that completes at the first SIGTERM or SIGINT. A second signal then ends the process immediately.
/// Must be called within the Tokio runtime.
///
/// # Errors
/// [`Error::Setup`] when the operating system refuses the signal handler.
pub(crate) fn stop_requested() -> Result<impl Future<Output = ()>> {
    let (mut terminate, mut interrupt) = (listen(SignalKind::terminate())?, listen(SignalKind::interrupt())?);
    Ok(async move {
        let name = next_stop_signal(&mut terminate, &mut interrupt).await;
        tracing::info!("{name}: stopping");
        tokio::spawn(async move {
            let name = next_stop_signal(&mut terminate, &mut interrupt).await;
            end_at_once(&format!("{name} again"), EXIT_CODE_FORCED);
        });
    })
}

/// Ends the process without waiting for requests or closing the store.
pub(crate) fn end_at_once(reason: &str, exit_code: i32) {
    tracing::warn!("{reason}: ending at once");
    std::thread::sleep(LOG_FLUSH_TIME);
    std::process::exit(exit_code);
}

async fn next_stop_signal(terminate: &mut Signal, interrupt: &mut Signal) -> &'static str {
    tokio::select! {
        _ = terminate.recv() => "SIGTERM",
        _ = interrupt.recv() => "SIGINT",
    }
}
