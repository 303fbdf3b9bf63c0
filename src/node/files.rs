//! Divides the files that this process may open, so that connections never take those of the store or the peers.

use crate::health::checks::IN_FLIGHT;
use crate::os::process::{file_limit, raise_file_limit};
use crate::settings::Config;

/// The node keeps this many files for itself, or a quarter of all if that is less.
const RESERVE: usize = 2_048;
/// The store, the logs and the runtimes need about half of this. The node keeps it unless that is most of all files.
const LEAST_RESERVE: usize = 128;

/// How many files each use may take.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Files {
    /// The connections to the ports for HTTP and gRPC together.
    pub(super) connections: usize,
    /// The health checks that run at the same time.
    pub(super) checks: usize,
    /// The connections to the port for DNS.
    pub(super) dns: usize,
}

impl Files {
    /// Raises the limit of open files as far as `ports` full ports need it, and warns if the system allows too few.
    pub(super) fn obtain(config: &Config, ports: usize) -> Self {
        let configured = ports * config.http.max_connections;
        let wanted = (configured + RESERVE).max(4 * RESERVE) as u64;
        let allowed = raise_file_limit(wanted).unwrap_or_else(|error| {
            tracing::warn!(%error, wanted, "the limit of file descriptors can't be raised");
            file_limit().unwrap_or(wanted)
        });
        let files = Self::divide(allowed.min(wanted) as usize);
        if files.connections < configured {
            tracing::warn!(
                allowed,
                wanted,
                "too few file descriptors for server.tomcat.max-connections (ulimit -n), so this node keeps at most {} \
                 connections open",
                files.connections
            );
        }
        files
    }

    fn divide(allowed: usize) -> Self {
        let reserve = (allowed / 4).clamp(LEAST_RESERVE, RESERVE).min(allowed / 4 * 3);
        Self {
            connections: (allowed - reserve).max(1),
            checks: (reserve / 4).clamp(1, IN_FLIGHT),
            dns: (reserve / 4).max(1),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn connections_leave_files_for_everything_else() {
        for (allowed, connections, checks) in [(64, 16, 12), (256, 128, 32), (1_024, 768, 64), (18_432, 16_384, 512)] {
            assert_eq!(Files::divide(allowed), Files { connections, checks, dns: checks });
        }
    }
}
