//! Sends messages to systemd. Nothing is sent unless it has started this process and set `NOTIFY_SOCKET`.

use std::io;
use std::time::Duration;

/// One part of a message.
#[cfg_attr(windows, expect(dead_code, reason = "Windows has no systemd"))]
pub(crate) enum Notice<'a> {
    Ready,
    Reloading,
    Stopping,
    /// The process is not stuck.
    Watchdog,
    Status(&'a str),
    /// Asks to extend the current timeout by this time.
    Extend(Duration),
}

#[cfg(unix)]
pub(crate) fn notify(notices: &[Notice<'_>]) -> io::Result<()> {
    use sd_notify::NotifyState;
    let mut states = Vec::new();
    for notice in notices {
        match notice {
            Notice::Ready => states.push(NotifyState::Ready),
            Notice::Reloading => {
                states.push(NotifyState::Reloading);
                states.extend(NotifyState::monotonic_usec_now());
            }
            Notice::Stopping => states.push(NotifyState::Stopping),
            Notice::Watchdog => states.push(NotifyState::Watchdog),
            Notice::Status(text) => states.push(NotifyState::Status(text)),
            Notice::Extend(time) => {
                states.push(NotifyState::ExtendTimeoutUsec(u32::try_from(time.as_micros()).unwrap_or(u32::MAX)));
            }
        }
    }
    sd_notify::notify(&states)
}

#[cfg(windows)]
pub(crate) fn notify(_: &[Notice<'_>]) -> io::Result<()> {
    Ok(())
}

/// Returns the time within which systemd expects each [`Notice::Watchdog`], if it does.
pub(crate) fn watchdog_interval() -> Option<Duration> {
    cfg_select! {
        unix => sd_notify::watchdog_enabled().filter(|limit| !limit.is_zero()),
        windows => None,
    }
}
