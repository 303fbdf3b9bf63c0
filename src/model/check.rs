//! Says why the health check of a persistent instance has not succeeded. The modules below read its settings.

pub(crate) mod http;
mod secrets;

use serde::{Deserialize, Serialize};

/// The latest health check of an instance, if it has not succeeded. Only the node that has run it knows it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct FailedCheck {
    /// Unix time in ms at which the check has ended.
    pub(crate) at_ms: u64,
    pub(crate) reason: Reason,
}

/// What has gone wrong in a check. It contains no text of the checked server, which might reveal secrets.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Reason {
    Refused,
    Timeout,
    /// The host is out of reach, the connection broke, or the answer was unreadable.
    Broken,
    /// The host name can't be resolved, or the port is out of range.
    BadAddress,
    BadPath,
    HttpStatus(u16),
    MysqlError(u16),
    MysqlReadOnly,
    /// This machine lacked file descriptors, ports or memory.
    NoResources,
    /// The address is outside of the networks that the node may check, or a host name leads inwards.
    NotAllowed,
    /// The cluster didn't have this address when its MySQL password was given.
    NotBound,
}
