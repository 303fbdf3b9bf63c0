//! Receives the requests of the system to stop or to reload. A request that comes before anybody waits is not lost.
//!
//! Both types must be made within a Tokio runtime. From then on, their signals no longer end the process.

use std::io;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, LazyLock};

#[cfg(unix)]
use tokio::signal::unix::{Signal, SignalKind, signal};
#[cfg(windows)]
use tokio::signal::windows;

/// Whether nobody has begun to listen for [`Stops`] yet.
static IS_UNHANDLED: LazyLock<Arc<AtomicBool>> = LazyLock::new(|| Arc::new(AtomicBool::new(true)));

/// Lets SIGTERM and SIGINT end the first process of a container as they end any other, until somebody listens for
/// [`Stops`]. Linux drops the signals for which that process has no handler.
pub(crate) fn end_as_first_process() {
    #[cfg(unix)]
    if std::process::id() == 1 {
        for signal in [signal_hook::consts::SIGTERM, signal_hook::consts::SIGINT] {
            // The exit code is the one that shells report for the signal. Without a handler, the command still works.
            let _ = signal_hook::flag::register_conditional_shutdown(signal, 128 + signal, IS_UNHANDLED.clone());
        }
    }
}

/// The requests to stop: SIGTERM and SIGINT, or Ctrl-C, Ctrl-Break and the closing of the console on Windows. After the
/// last of these, Windows ends the process within five seconds.
pub(crate) struct Stops {
    #[cfg(unix)]
    signals: (Signal, Signal),
    #[cfg(windows)]
    signals: (windows::CtrlC, windows::CtrlBreak, windows::CtrlClose),
}

impl Stops {
    pub(crate) fn listen() -> io::Result<Self> {
        let signals = cfg_select! {
            unix => (signal(SignalKind::terminate())?, signal(SignalKind::interrupt())?),
            windows => (windows::ctrl_c()?, windows::ctrl_break()?, windows::ctrl_close()?),
        };
        IS_UNHANDLED.store(false, Ordering::SeqCst);
        Ok(Self { signals })
    }

    /// Waits for the next request, and returns its name.
    pub(crate) async fn next(&mut self) -> &'static str {
        cfg_select! {
            unix => {
                tokio::select! {
                    _ = self.signals.0.recv() => "SIGTERM",
                    _ = self.signals.1.recv() => "SIGINT",
                }
            }
            windows => {
                tokio::select! {
                    _ = self.signals.0.recv() => "Ctrl-C",
                    _ = self.signals.1.recv() => "Ctrl-Break",
                    _ = self.signals.2.recv() => "the console is closing",
                }
            }
        }
    }
}

/// The requests to read the configuration again: SIGHUP. Windows has none.
pub(crate) struct Hangups {
    #[cfg(unix)]
    signal: Signal,
}

impl Hangups {
    pub(crate) fn listen() -> io::Result<Self> {
        cfg_select! {
            unix => Ok(Self { signal: signal(SignalKind::hangup())? }),
            windows => Ok(Self {}),
        }
    }

    /// Waits for the next request. Returns false if none can come any more.
    pub(crate) async fn next(&mut self) -> bool {
        cfg_select! {
            unix => self.signal.recv().await.is_some(),
            windows => false,
        }
    }
}
