//! Names the reason for each change of the registry. Logs and the console show it.

use super::Command;

/// The reason for a change of the registry. Logs and the console show it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Cause {
    /// An unhealthy instance became healthy because its client sent a heartbeat.
    Beat,
    /// An instance became unhealthy or was removed because its client stopped sending heartbeats.
    Silence,
    /// An active health check (a connection to the instance) changed the health of a persistent instance.
    Check,
    /// A client or an operator set the health of an instance.
    HealthRequest,
    /// A service was removed because it had been empty for a while.
    Empty,
    /// Another node of the cluster sent the change.
    Peer,
    /// A client or an operator sent a request, for example a registration. Requests that only set the health of an
    /// instance have the cause [`Cause::HealthRequest`].
    Request,
    /// An instance was removed because the connection of its client has ended and its port is closed.
    Death,
}

impl From<&Command> for Cause {
    fn from(command: &Command) -> Self {
        match command {
            Command::TurnHealthy(_) | Command::Reopen(_) => Cause::Beat,
            Command::TurnUnhealthy { .. } | Command::Presume { .. } | Command::Expire { .. } => Cause::Silence,
            Command::Bury(..) => Cause::Death,
            Command::CheckedHealth { .. } | Command::CheckedPort(..) => Cause::Check,
            Command::SetHealth(..) => Cause::HealthRequest,
            Command::CleanService(_) => Cause::Empty,
            Command::Merge(_)
            | Command::Forget(_)
            | Command::PeerHealth(..)
            | Command::Install(_)
            | Command::InstallPiece(_) => Cause::Peer,
            _ => Cause::Request,
        }
    }
}

impl Cause {
    /// Returns whether changes with this cause only affect the health of an instance.
    pub(crate) fn is_about_health(self) -> bool {
        matches!(self, Cause::Beat | Cause::Silence | Cause::Check | Cause::HealthRequest)
    }
}
