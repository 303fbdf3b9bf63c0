//! Describes the members of a cluster, as a node sees them (`spec/members.md` 2 and 3).

use super::format::{self, Level};

/// The name under which a member reports the highest format level that it knows, see [`Extend::others`].
pub(crate) const FORMAT_LEVEL: &str = "nacreFormatLevel";
/// The name under which a member reports its release, such as `0.8.0`.
pub(crate) const RELEASE: &str = "nacreVersion";
/// The name under which a member reports the further addresses that its list has for it.
pub(crate) const ALIASES: &str = "nacreAliases";
/// Why an [outdated](Member::is_outdated) member is refused, and the step to take. It follows the member's name.
pub(crate) const OUTDATED: &str = "runs a nacre before 0.8.0; upgrade the cluster to 0.8.0 first, or \
    stop all members and upgrade them together";
/// The port for Raft messages in Nacos is the HTTP port minus this number.
const RAFT_PORT_OFFSET: i32 = 1_000;

/// The state of a member of the cluster, which says whether the member can be reached.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum State {
    /// The member is starting. Only real Nacos nodes report this state.
    Starting,
    /// The member answers requests.
    Up,
    /// The member has failed to answer lately, but not often enough to count as down.
    Suspicious,
    /// The member can't be reached. It owns no services until it answers again.
    Down,
    /// The member is isolated from the cluster. Only real Nacos nodes report this state.
    Isolation,
}

/// A member of the cluster, as this node sees it.
#[derive(Debug, Clone, PartialEq)]
pub struct Member {
    /// IP address or host name of the member. IPv6 addresses are written in brackets.
    pub ip: String,
    /// Port of the member's HTTP server.
    pub port: u16,
    /// Whether this node can reach the member.
    pub state: State,
    /// Number of requests to the member that have failed since the last successful one.
    pub failures: u32,
    /// Additional information that the member has reported about itself.
    pub extend: Extend,
}

/// Information that a member reports about itself. Each report replaces all previous information.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Extend {
    /// Unix time in ms at which the latest report of the member arrived.
    pub refreshed_ms: Option<u64>,
    /// Port for Raft messages, if the member has reported one. See `Member::raft_port` for the default.
    pub raft_port: Option<String>,
    /// Version of Nacos whose API the member offers. `None` until its first report.
    pub version: Option<String>,
    /// State of the member's Raft groups, as compact JSON.
    pub raft_meta: Option<String>,
    /// Version of the protocol between nacre nodes. `None` for a Nacos node.
    pub nacre: Option<u32>,
    /// Other values that the member has reported, such as `site` or `weight`. Each pair has the name and the value in
    /// compact JSON.
    pub others: Vec<(String, String)>,
}

impl Member {
    /// Creates a member that counts as reachable. `host` may be an IPv6 address with or without brackets.
    pub fn new(host: &str, port: u16) -> Self {
        let bare = host.trim_matches(['[', ']']);
        let ip = if bare.contains(':') { format!("[{bare}]") } else { bare.to_owned() };
        Self { ip, port, state: State::Up, failures: 0, extend: Extend::default() }
    }

    /// Creates the member that has this [`address`](Self::address).
    pub(crate) fn at(address: &str) -> Option<Self> {
        let (host, port) = address.rsplit_once(':')?;
        Some(Self::new(host, port.parse().ok()?))
    }

    /// Returns the address of the HTTP server as `ip:port`. The final dot of a name only matters to DNS.
    pub fn address(&self) -> String {
        format!("{}:{}", self.ip.trim_end_matches('.'), self.port)
    }

    /// Returns the default port for Raft messages, which is the HTTP port minus 1000, as in Nacos. The result can be
    /// negative, because the HTTP port can be smaller than 1000.
    pub(crate) fn raft_port(&self) -> i32 {
        i32::from(self.port) - RAFT_PORT_OFFSET
    }

    /// Returns whether the member has reported that it is a nacre node.
    pub(crate) fn is_nacre(&self) -> bool {
        self.extend.nacre.is_some()
    }

    /// Returns the further addresses that the member has reported, unless it is known by one of them.
    pub(crate) fn aliases(&self) -> Vec<String> {
        let reported = self.extend.others.iter().find(|(name, _)| name == ALIASES);
        let aliases =
            reported.map(|(_, text)| text.trim_matches('"').split(',').map(str::to_owned).collect::<Vec<_>>());
        aliases.filter(|aliases| !aliases.contains(&self.address())).unwrap_or_default()
    }

    /// Returns the highest format level that the member has reported. Without a report of it, this is the lowest level,
    /// so that a Nacos node gets nothing that only nacre knows.
    pub(crate) fn format_level(&self) -> Level {
        let reported = self.extend.others.iter().find(|(name, _)| name == FORMAT_LEVEL);
        reported.and_then(|(_, level)| level.parse().ok()).unwrap_or(format::BASE).max(format::BASE)
    }

    /// Whether the member has reported that it is a nacre node below [`format::FLOOR`].
    pub(crate) fn is_outdated(&self) -> bool {
        self.is_nacre() && self.format_level() < format::FLOOR
    }

    /// Returns whether the member is known to be a real Nacos node. Such nodes don't belong to the Raft group of the
    /// nacre nodes.
    pub(crate) fn is_nacos(&self) -> bool {
        self.extend.version.is_some() && !self.is_nacre()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses() {
        assert_eq!(Member::new("a.example.", 1).address(), "a.example:1");
        assert_eq!(Member::new("10.0.0.1", 8848).address(), "10.0.0.1:8848");
        assert_eq!(Member::new("2001:db8::1", 1).address(), "[2001:db8::1]:1");
        assert_eq!(Member::new("[::1]", 1).address(), "[::1]:1");
        assert_eq!((Member::new("a", 8848).raft_port(), Member::new("a", 1).raft_port()), (7848, -999));
    }
}
