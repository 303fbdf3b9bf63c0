//! Declares the settings that each hold the value of one property, such as the limits of the HTTP server. Settings that
//! are computed from several properties are in other modules, such as `auth`.
//!
//! The comments here give the units. `conf/application.properties` describes for users what each property does.

use std::net::IpAddr;

use ipnet::IpNet;

use super::keys::{key, live, settings};
use super::value::{self, boolean, one_of, size, whole};
use crate::model::{Durability, OnFailure};

/// The longest time in ms to which a property can be set: one year.
const MAX_MS: u64 = 365 * 24 * 3_600_000;

settings! {
    /// Properties of the node itself. [`Config`](super::Config) has fields with the same names and explains them.
    pub(super) struct ServerProperties {
        pub(super) port: u16 = key("server.port", "8848"), whole(0, u16::MAX.into());
        pub(super) grpc_port: GrpcPort = key("nacre.grpc.port", ""), grpc_port;
        pub(super) bind: Option<IpAddr> = key("server.address", ""), value::bind;
        pub(super) context_path: String = key(super::CONTEXT_PATH_KEY, "/nacos"), value::context_path;
        pub(super) ip: Option<String> = key("nacos.server.ip", ""), value::optional(value::host);
        /// The node's own address from an older property. It is only used if `nacos.server.ip` is not set.
        pub(super) inetutils_ip: Option<String> = key("nacos.inetutils.ip-address", ""), value::optional(value::host);
        pub(super) function_mode: Option<&'static str> = key("nacos.functionMode", ""), function_mode;
        /// Folder for the data of the node; blank for the default.
        pub(super) data_dir: String = key(super::DATA_DIR_KEY, ""), value::text;
        pub(super) push_allow_client_ip: Vec<IpNet> = live("nacre.push.allow-client-ip", ""), value::networks;
    }
}

settings! {
    /// The hosts of instances that the node may connect to.
    pub(crate) struct CheckSettings {
        /// The allowed networks. An empty list allows all hosts.
        pub(crate) networks: Vec<IpNet> = key("nacre.health.allow-networks", ""), value::networks;
        /// Whether host names are looked up although `networks` is not empty.
        pub(crate) allows_names: bool = key("nacre.health.allow-names", "false"), boolean;
        /// Whether a single node keeps silent instances while it seems to have lost its network.
        pub(crate) detects_isolation: bool = key("nacre.health.detect-isolation", "true"), boolean;
    }
}

settings! {
    /// What stands between the clients and the node.
    pub(crate) struct ProxySettings {
        /// The proxies that may name their clients.
        pub(crate) trusted: Vec<IpNet> = live("nacre.trusted-proxies", ""), value::networks;
    }
}

settings! {
    /// How long a node waits for a gRPC client that may still be alive, in ms.
    pub(crate) struct WaitSettings {
        /// The wait after the end of the connection. `None` if it depends on the kind of client.
        pub(crate) return_ms: Option<u32> = key("nacre.grpc.return-ms", ""), value::optional(whole(0, 3_600_000));
        /// The wait after the loss of the member that had the connection.
        pub(crate) member_lost_ms: u64 = key("nacre.grpc.member-lost-ms", "180000"), whole(15_000, 3_600_000);
        /// How long an override outlasts its expired instance.
        pub(crate) override_ms: u64 = key("nacre.grpc.override-ms", "60000"), whole(0, 86_400_000);
    }
}

settings! {
    /// How much a node keeps of the texts that clients publish.
    pub(crate) struct ConfigurationSettings {
        /// The size of all texts as stored, with their history.
        pub(crate) quota_bytes: usize = key("nacre.configurations.quota-bytes", "256MB"), size("64KB", "64GB");
        pub(crate) history_days: u64 = key("nacos.config.retention.days", "30"), whole(0, 36_500);
    }
}

settings! {
    /// How the HTTP API answers.
    pub(crate) struct ApiSettings {
        pub(crate) v1_like: V1Like = key("nacre.v1.like", "1.4"), one_of(&[("1.4", V1Like::Nacos1), ("2", V1Like::Nacos2)]);
    }
}

/// The version of Nacos like which the routes below `/v1` answer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum V1Like {
    Nacos1,
    Nacos2,
}

settings! {
    /// How the store on disk is written.
    pub(crate) struct StoreSettings {
        /// How safely a change must be stored before the client gets a success.
        pub durability: Durability = key("nacre.store.durability", "synced"), one_of(Durability::WORDS);
        /// Interval in ms at which the store writes to the disk, if the durability is [`Durability::Interval`].
        pub(crate) interval_ms: u64 = key("nacre.store.interval-ms", "100"), whole(1, 60_000);
        /// What happens to changes while nothing can be written to disk.
        pub(crate) on_failure: OnFailure = key("nacre.store.on-failure", "refuse"), one_of(OnFailure::WORDS);
        /// Compaction rewrites the log of the store without outdated rows. A log with fewer bytes than this isn't
        /// compacted, unless it consists of too many files.
        pub compact_min_bytes: u64 = key("nacre.store.compact-min-bytes", "32MB"), size("0", "1024GB");
        /// Compaction rewrites the log of the store without outdated rows. It happens when the log has more than this
        /// many bytes for each byte of current rows.
        pub(crate) compact_factor: u64 = key("nacre.store.compact-factor", "4"), whole(2, 1_000);
    }
}

settings! {
    /// How the node restores its data when it starts again.
    pub(crate) struct RestoreSettings {
        /// Longest downtime in ms after which restored instances are healthy at first. After a longer downtime, they
        /// are left out of the lists of clients until their first heartbeat.
        pub(crate) max_downtime_ms: u64 = key("nacre.restore.max-downtime-ms", "300000"), whole(0, MAX_MS);
        /// Longest time in ms that a starting node waits for another member to send its data.
        pub(crate) peer_wait_ms: u64 = key("nacre.restore.peer-wait-ms", "1000"), whole(0, 600_000);
    }
}

settings! {
    /// Whether the node removes instances whose heartbeats have stopped, and when it removes services without instances
    /// (`spec/health.md` 1.2 and 4).
    pub(crate) struct NamingSettings {
        /// Whether instances that send no more heartbeats are removed. Otherwise they only become unhealthy.
        pub(crate) expire_instance: bool = key("nacos.naming.expireInstance", "true"), boolean;
        /// Whether empty services are removed.
        pub(crate) empty_service_clean: bool = key("nacos.naming.empty-service.auto-clean", "true"), boolean;
        /// Time in ms from the start of the node to the first search for empty services.
        pub(crate) clean_initial_delay_ms: u64 =
            key("nacos.naming.empty-service.clean.initial-delay-ms", "50000"), whole(0, MAX_MS);
        /// Time between two searches for empty services, in ms.
        pub(crate) clean_period_ms: u64 = key("nacos.naming.empty-service.clean.period-time-ms", "30000"), whole(10, MAX_MS);
    }
}

settings! {
    /// Limits of the HTTP server.
    pub(crate) struct HttpLimits {
        /// Maximum size of a request line with its headers, in bytes. Clients send up to 20 kB of metadata in the
        /// query, so a limit below 32 KiB is not allowed.
        pub(crate) max_header_bytes: usize = live("server.max-http-header-size", "128KB"), size("32KB", "16MB");
        /// Maximum size of the body of a client's request, in bytes.
        pub(crate) max_body_bytes: usize = live("nacre.http.max-body-bytes", "8MB"), size("64KB", "1GB");
        /// Maximum size of the body of a request from another member of the cluster, in bytes. The limit also holds
        /// after decompression. It is larger than the limit for clients, because Nacos servers send the lists of up to
        /// 1,000 services in one body.
        pub(crate) max_peer_body_bytes: usize = live("nacre.cluster.max-body-bytes", "64MB"), size("8MB", "128MB");
        /// Maximum time in ms until the request line and all headers of a request have arrived.
        pub(crate) head_timeout_ms: u64 = live("nacre.http.head-timeout-ms", "10000"), whole(100, 3_600_000);
        /// Maximum time in ms until the body of a request has arrived.
        pub(crate) body_timeout_ms: u64 = live("nacre.http.body-timeout-ms", "30000"), whole(100, 3_600_000);
        /// An idle connection is closed after this time, in ms.
        pub(crate) idle_timeout_ms: u64 = live("nacre.http.idle-timeout-ms", "75000"), whole(100, 3_600_000);
        /// Maximum time in ms that a stopping node waits for requests in progress.
        pub(crate) drain_ms: u64 = live("nacre.shutdown.drain-ms", "5000"), whole(0, 600_000);
        /// Largest number of open connections.
        pub(crate) max_connections: usize = key("server.tomcat.max-connections", "8192"), whole(1, 1_000_000);
        /// Websites whose pages may call the API from a browser, such as `https://console.example:8443`, or `*` for
        /// all.
        pub(crate) cors_allow_origins: Vec<String> = live("nacre.cors.allow-origins", ""), value::origins;
    }
}

settings! {
    /// Settings of Raft, the protocol that keeps persistent data equal on all members of the cluster.
    #[derive(Copy)]
    pub(crate) struct RaftSettings {
        /// If the other members haven't heard from the leader for this time in ms, they elect a new one.
        pub(crate) election_timeout_ms: u64 =
            key("nacos.core.protocol.raft.data.election_timeout_ms", "1000"), whole(200, 60_000);
        /// Time in seconds between two snapshots of the data that Raft replicates.
        pub(crate) snapshot_interval_s: u64 =
            key("nacos.core.protocol.raft.data.snapshot_interval_secs", "1800"), whole(1, 604_800);
    }
}

settings! {
    /// Limits for changes that wait to be written to disk.
    pub(crate) struct CommitLimits {
        /// Largest number of changes that wait to be written to disk. Further changes are refused.
        pub(crate) queue_len: usize = key("nacre.commit.queue-len", "16384"), whole(1, 1 << 20);
        /// Largest number of rows that are written to disk together.
        pub batch_rows: usize = key("nacre.commit.batch-rows", "4096"), whole(1, 1 << 16);
    }
}

/// The TCP port for clients that use gRPC.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum GrpcPort {
    /// The port that these clients expect: the HTTP port plus 1000.
    Usual,
    /// This port. Clients have to be configured for it.
    Other(u16),
    /// There is no such port, so only clients that use HTTP can connect.
    Off,
}

/// Parses the property `nacre.grpc.port`.
fn grpc_port(text: &str) -> Result<GrpcPort, String> {
    match text {
        "" => Ok(GrpcPort::Usual),
        "off" => Ok(GrpcPort::Off),
        text => match text.parse() {
            Ok(port) if port > 0 => Ok(GrpcPort::Other(port)),
            _ => Err("blank, off or a number from 1 to 65535".to_owned()),
        },
    }
}

/// Parses the property `nacos.functionMode`. The node only shows it, and always serves both parts.
fn function_mode(text: &str) -> Result<Option<&'static str>, String> {
    match text {
        "" | "all" | "microservice" => Ok(None),
        "naming" => Ok(Some("naming")),
        "config" => Ok(Some("config")),
        _ => Err("blank, naming or config".to_owned()),
    }
}
