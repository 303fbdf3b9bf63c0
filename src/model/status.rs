//! Defines the status of a node, which decides what requests the node accepts (`spec/operator-api.md` 3).

use serde::{Deserialize, Serialize};

/// Status of a node. It decides whether the node accepts all requests, only reads, only writes or nothing.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum ServerStatus {
    /// The node accepts all requests.
    Up,
    /// The node refuses all requests.
    Down,
    /// The node has not finished its start and refuses all requests.
    Starting,
    /// An operator has paused the node. It refuses all requests.
    Paused,
    /// The node refuses GET requests and accepts all others.
    WriteOnly,
    /// The node only accepts GET requests.
    ReadOnly,
}

impl ServerStatus {
    const NAMES: [(&'static str, Self); 6] = [
        ("UP", Self::Up),
        ("DOWN", Self::Down),
        ("STARTING", Self::Starting),
        ("PAUSED", Self::Paused),
        ("WRITE_ONLY", Self::WriteOnly),
        ("READ_ONLY", Self::ReadOnly),
    ];

    /// Returns the node status with this name, such as `READ_ONLY`. The name must be in upper case.
    pub(crate) fn parse(name: &str) -> Option<Self> {
        Self::NAMES.iter().find(|(known, _)| *known == name).map(|(_, status)| *status)
    }

    /// Returns the name of this status in the Nacos API, for example `READ_ONLY`.
    pub(crate) fn name(self) -> &'static str {
        Self::NAMES.iter().find(|(_, status)| *status == self).map_or("", |(name, _)| name)
    }

    /// Returns whether a node with this status accepts a request. `reads` is true for GET requests.
    pub(crate) fn allows(self, reads: bool) -> bool {
        match self {
            Self::Up => true,
            Self::ReadOnly => reads,
            Self::WriteOnly => !reads,
            Self::Down | Self::Starting | Self::Paused => false,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_status_accepts_the_right_requests() {
        let table = [
            ("UP", true, true),
            ("DOWN", false, false),
            ("STARTING", false, false),
            ("PAUSED", false, false),
            ("WRITE_ONLY", false, true),
            ("READ_ONLY", true, false),
        ];
        for (name, reads, writes) in table {
            let status = ServerStatus::parse(name).unwrap();
            assert_eq!((status.name(), status.allows(true), status.allows(false)), (name, reads, writes));
        }
        assert_eq!(["up", "", "null", "BROKEN"].map(ServerStatus::parse), [None; 4]);
    }
}
