//! Reads the settings of the cluster: where the list of its members comes from, and how the members send their data to
//! each other.

use std::fmt;
use std::path::Path;

use super::keys::{key, live, settings};
use super::members::{self, Member};
use super::sources::{Source, Sources};
use super::value::{self, boolean, one_of, whole};
use crate::error::Result;

/// The property that lists the members of the cluster.
pub(crate) const MEMBERS_KEY: &str = "nacos.member.list";
/// What an operator can do if the settings ask for a cluster, and name no members.
pub(crate) const WAYS_OUT: &str = "name the members in NACOS_SERVERS, or set MODE=standalone";

settings! {
    /// How the members of the cluster send their data to each other, and when a member counts as down (`spec/distro.md`
    /// 13 and `spec/members.md` 3).
    pub(crate) struct ClusterSettings {
        /// Number of requests to another member that may fail in a row. After one more failure, that member counts as
        /// down.
        pub max_failures: u32 = key("nacos.core.member.fail-access-cnt", "3"), whole(0, 1_000);
        /// Time in ms between a change and the message that sends it to the other members. All changes within this time
        /// are sent together.
        pub dispatch_ms: u64 = key("nacos.naming.distro.taskDispatchPeriod", "100"), whole(10, 60_000);
        /// Maximum number of services in one message to a real Nacos server in the same cluster.
        pub batch_keys: usize = key("nacos.naming.distro.batchSyncKeyCount", "1000"), whole(1, 100_000);
        /// Time in ms after which a failed message to a real Nacos server in the same cluster is sent again.
        pub sync_retry_ms: u64 = key("nacos.naming.distro.syncRetryDelay", "1000"), whole(10, 600_000);
        /// Interval in ms at which a node compares its data with the data of the other members.
        pub verify_interval_ms: u64 =
            key("nacos.core.protocol.distro.data.verify_interval_ms", "5000"), whole(100, 3_600_000);
    }
}

settings! {
    /// The properties that decide where the list of members comes from.
    pub(super) struct MemberProperties {
        standalone: bool = key("nacos.standalone", "false"), boolean;
        members: Vec<Member> = live(MEMBERS_KEY, ""), members::list;
        lookup: Option<Lookup> = key("nacos.core.member.lookup.type", ""), lookup;
    }
}

settings! {
    /// An HTTP server that answers with the list of members, in the format of `cluster.conf` (`spec/members.md` 1).
    pub(crate) struct AddressServer {
        /// IP address or host name.
        pub host: String = key("address.server.domain", "jmenv.tbsite.net"), value::host;
        /// TCP port.
        pub port: u16 = key("address.server.port", "8080"), whole(1, u16::MAX.into());
        /// Path and query of the URL for the list of members. The default is `/serverlist` below the context path, such
        /// as `/nacos/serverlist`.
        pub(crate) target: String = key("address.server.url", ""), value::target;
        /// How many times a starting node asks for the list of members before it gives up.
        pub attempts: u64 = key("nacos.core.address-server.retry", "5"), whole(1, 1_000);
    }
}

impl AddressServer {
    /// Returns the host and the port in the form `host:port`.
    pub(crate) fn address(&self) -> String {
        Member { host: self.host.clone(), port: self.port }.to_string()
    }
}

/// Where a running node looks for changes of the list of members.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Lookup {
    /// The file `conf/cluster.conf`.
    File,
    /// An HTTP server that answers with the list of members, see [`AddressServer`].
    AddressServer,
}

impl Lookup {
    const WORDS: &'static [(&'static str, Self)] = &[("file", Self::File), ("address-server", Self::AddressServer)];

    /// Parses `file` or `address-server`, the names of the variants in the configuration.
    pub(crate) fn parse(text: &str) -> Option<Self> {
        one_of(Self::WORDS)(text).ok()
    }
}

/// Parses the property `nacos.core.member.lookup.type`. Nacos takes a word that it doesn't know for none, so its users
/// have `standalone` there, or the list of choices from its template.
fn lookup(text: &str) -> Result<Option<Lookup>, String> {
    match text {
        "" | "standalone" | "[file,address-server]" => Ok(None),
        _ => one_of(Lookup::WORDS)(text).map(Some),
    }
}

/// Where the list of cluster members was found when the configuration was read.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum NamedBy {
    /// The node runs alone, because `nacos.standalone` is true.
    Nobody,
    /// The list is the value of the flag `--member` or of the property `nacos.member.list`.
    Property(Source),
    /// The file `conf/cluster.conf`.
    File,
    /// An HTTP server that answers with the list of members.
    AddressServer,
}

impl NamedBy {
    /// Returns where a running node looks for changes of the list of members. `None` means that the list is fixed,
    /// because `nacos.standalone` is true or because the flag `--member` names the members.
    ///
    /// If the property `nacos.member.list` names the members, the node watches the file `conf/cluster.conf`. As soon as
    /// this file names members, the node uses the file and ignores the property.
    pub(crate) fn lookup(&self) -> Option<Lookup> {
        match self {
            Self::Nobody | Self::Property(Source::Flag(_)) => None,
            Self::Property(_) | Self::File => Some(Lookup::File),
            Self::AddressServer => Some(Lookup::AddressServer),
        }
    }
}

impl fmt::Display for NamedBy {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Nobody => f.write_str("nobody"),
            Self::Property(source) => source.fmt(f),
            Self::File => f.write_str("conf/cluster.conf"),
            Self::AddressServer => f.write_str("the address server"),
        }
    }
}

/// Returns the members of the cluster and where their list was found. The flag `--member` wins over the file
/// `conf/cluster.conf`, and this file wins over the property `nacos.member.list`.
///
/// If the configuration says that an address server (an HTTP server) names the members, all three are ignored. The
/// returned list is empty then, because the node asks that server later.
pub(super) fn members(sources: &mut Sources, home: &Path) -> Result<(Vec<Member>, NamedBy)> {
    let MemberProperties { standalone, members: listed, lookup } = MemberProperties::read(sources)?;
    let (source, path) = (sources.source(MEMBERS_KEY).clone(), home.join("conf").join("cluster.conf"));
    let without_list = match lookup {
        _ if standalone => Some((NamedBy::Nobody, "nacos.standalone is true")),
        Some(Lookup::AddressServer) => Some((NamedBy::AddressServer, "the address server names the members")),
        _ => None,
    };
    if let Some((named_by, reason)) = without_list {
        if !listed.is_empty() || path.exists() {
            sources.warnings.push(format!("{reason}, so the members in the configuration are ignored"));
        }
        return Ok((Vec::new(), named_by));
    }
    if matches!(source, Source::Flag(_)) {
        return Ok((listed, NamedBy::Property(source)));
    }
    let in_file = members::read_file(&path)?.unwrap_or_default();
    if in_file.is_empty() && !listed.is_empty() {
        return Ok((listed, NamedBy::Property(source)));
    }
    if !listed.is_empty() && listed != in_file {
        let text = format!("{MEMBERS_KEY} (from {source}) is ignored, because {} names the members", path.display());
        sources.warnings.push(text);
    }
    Ok((in_file, NamedBy::File))
}

/// Says which variable of Nacos' image asks for a cluster, if one does. The Helm chart of Nacos sets no `MODE` for one, but
/// the number of replicas and the name of a Service, in which a plugin of that image looks for the members.
pub(super) fn expected_by(sources: &Sources) -> Option<&'static str> {
    let is_set = |name| sources.variable(name).is_some();
    let replicas = sources.variable("NACOS_REPLICAS").and_then(|text| text.trim().parse::<u32>().ok());
    let has_service = is_set("SERVICE_NAME") && (is_set("DOMAIN_NAME") || is_set("POD_NAMESPACE"));
    match (replicas, sources.variable("MODE")) {
        (Some(1), _) => None,
        (Some(2..), _) => Some("NACOS_REPLICAS asks for a cluster"),
        (_, Some(mode)) if mode.trim().eq_ignore_ascii_case("cluster") => Some("MODE=cluster asks for a cluster"),
        (_, None) if has_service => Some("SERVICE_NAME asks for a cluster"),
        _ => None,
    }
}
