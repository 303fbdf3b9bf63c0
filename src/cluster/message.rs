//! Defines the messages with which the members of a cluster exchange ephemeral instances and information about
//! themselves. [`peer`](super::peer) translates these messages to HTTP and back. The module `consensus` defines the
//! messages of Raft.
//!
//! nacre nodes compare their data in up to three steps. They exchange hashes ("digests") instead of the data. Each step
//! only looks at the parts that differed in the step before, so two nodes with equal data exchange nothing but one list
//! of checksums.
//!
//! ```text
//!  Compare: 1,024 checksums, one for each bucket of services -> the buckets that differ (usually none)
//!  Open:    the digest of each service in these buckets      -> the services that differ
//!  Repair:  the digest of each instance in these services    -> the instances that differ or are missing
//! ```

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::model::command::Facts;
use crate::model::member::Member;
use crate::model::{InstanceKey, ServiceKey};
use crate::wire::datum::Datum;

/// To compare their data, nodes divide all services into this number of groups ("buckets"). A service belongs to the
/// bucket `number % BUCKETS`, where `number` is the hash of its name.
pub(crate) const BUCKETS: usize = 1_024;

/// A request to a member of the cluster.
#[derive(Debug, Clone, PartialEq)]
pub enum Request {
    /// Tells the receiver that the sender is alive, and describes the sender (`spec/members.md` 4). Answer:
    /// [`Answer::Known`].
    Report(Member),
    /// Asks the receiver to describe itself: its address, version and state (`core/cluster/self`). Answer:
    /// [`Answer::Member`].
    Own,
    /// Removes the members at these addresses from the cluster (`spec/members.md` 5). Answer: [`Answer::Done`].
    Leave(Vec<String>),
    /// A request that only nacre nodes understand.
    Sync(Sync),
    /// A request in the protocol of Nacos 1.4.
    Nacos(NacosRequest),
}

/// A request with which nacre nodes replicate ephemeral instances (`spec/replication.md` 3).
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub enum Sync {
    /// Sends this node's data about some instances, because they have changed, because their clients have sent a
    /// heartbeat, or because their clients have been silent for a long time. Answer: [`Answer::Facts`] with those
    /// instances for which the receiver has newer data.
    Change(Facts),
    /// Asks whether sender and receiver have the same data. Answer: [`Answer::Differ`], with an empty list if the data
    /// are equal. A receiver that has just started and has no data yet answers [`Answer::Empty`].
    Compare {
        /// Which services are compared: those that one member owns, or all services.
        share: Share,
        /// One checksum for each bucket, which is a group of services. It is the sum of the hashes of these services.
        sums: Vec<u64>,
        /// Instances that are still healthy, although their clients have sent no recent heartbeat to the sender. The
        /// clients of all other healthy instances are alive. `None` means that the sender doesn't know which clients
        /// are alive, or that the list would be too long.
        late: Option<Vec<LateInstance>>,
    },
    /// Compares services one by one, in those buckets (groups of services) whose checksums differ. Answer:
    /// [`Answer::Services`].
    Open {
        /// Which services are compared: those that one member owns, or all services.
        share: Share,
        /// The indexes of the buckets (groups of services) whose checksums differ.
        buckets: Vec<u16>,
        /// Two numbers for each service to compare: the hash of its name, and a hash of its instances.
        services: Vec<(u64, u64)>,
        /// Instances of the compared services that are still healthy, although their clients have sent no recent
        /// heartbeat to the sender. `None` means that the sender doesn't know which clients are alive, or that the list
        /// would be too long.
        late: Option<Vec<LateInstance>>,
    },
    /// Compares single instances. The request covers the services for which sender and receiver have different data.
    /// Each service is sent as the hash of its name, together with a digest (hash) of each of its instances. Answer:
    /// [`Answer::Repaired`].
    Repair(Vec<(u64, Vec<InstanceDigest>)>),
    /// Asks which instances the receiver's open connections hold. Answer: [`Answer::Facts`],
    /// in which only the keys have a meaning.
    Holds {
        /// The instances in question.
        keys: Vec<InstanceKey>,
        /// Whether a client has deregistered them through the sender.
        is_leaving: bool,
    },
    /// Asks for the receiver's copy of an ephemeral instance. Answer: [`Answer::Facts`].
    Copy(InstanceKey),
}

/// The services that one member owns, described by two numbers: the index of the member in the list of healthy members,
/// and the length of this list. From these two numbers, the receiver computes which services are meant. This works even
/// if sender and receiver disagree about which members are healthy.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Share {
    /// Index of one member in the list of healthy members, which is sorted by address. This member owns the selected
    /// services.
    pub member: u32,
    /// Number of healthy members.
    pub(crate) of: u32,
}

impl Share {
    /// Selects all services. These are the numbers of a cluster with only one healthy member, which owns every service.
    pub const ALL: Self = Self { member: 0, of: 1 };
}

/// A healthy instance whose client has sent no heartbeat for [longer than usual](crate::registry::Slot::lateness_ms).
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LateInstance {
    /// Hash of the service's namespace and name.
    pub service: u64,
    /// Hash of the instance's address.
    pub address: u64,
    /// Milliseconds since the client's last heartbeat. `None` if the node that sends this message knows of no heartbeat
    /// since its start.
    pub age_ms: Option<u64>,
}

/// A summary of what a node knows about an instance. If the digests on two nodes are equal, so are the instances.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct InstanceDigest {
    /// Hash of the instance's address.
    pub address: u64,
    /// Hash of the version and the content of the instance.
    pub(crate) digest: u64,
    /// False if the instance was removed or has expired.
    pub listed: bool,
    /// Milliseconds since the client's last heartbeat. `None` if the node that sends this message knows of no heartbeat
    /// since its start.
    pub age_ms: Option<u64>,
}

/// A request in the protocol of Nacos 1.4 (`spec/distro.md`).
#[derive(Debug, Clone, PartialEq)]
pub enum NacosRequest {
    /// Sends the complete lists of instances of some services. Answer: [`Answer::Done`].
    Push(Vec<Datum>),
    /// Sends the checksums of the services that `source` owns (`spec/distro.md` 7). Answer: [`Answer::Done`].
    Checksums {
        /// The address of the sender.
        source: Arc<str>,
        /// Each service with its checksum. The checksum may be missing, because Nacos nodes sometimes send a JSON
        /// `null`.
        sums: Vec<(ServiceKey, Option<Arc<str>>)>,
    },
    /// Asks for the instances of these services. Answer: [`Answer::Lists`] without the services that the receiver
    /// doesn't know.
    Fetch(Vec<ServiceKey>),
    /// Asks for the instances of all services. Answer: [`Answer::Lists`].
    FetchAll,
    /// Sends the checksums of those services in one namespace that the sender owns (`spec/members.md` 6). If a checksum
    /// doesn't match the receiver's own data, the receiver asks for the health of the instances. Answer:
    /// [`Answer::Done`].
    Status {
        /// The address of the sender.
        source: Arc<str>,
        /// The namespace of the services.
        namespace: Arc<str>,
        /// Name and checksum of each service. The name has the form `group@@service`.
        sums: Vec<(Arc<str>, Arc<str>)>,
    },
    /// Asks for the health of the instances of a service. Answer: [`Answer::Health`].
    Statuses(ServiceKey),
}

/// The answer of a member to a [`Request`].
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub enum Answer {
    /// The member has carried out the request.
    Done,
    /// The answer to [`Sync::Compare`]: the indexes of the buckets (groups of services) for which both nodes have
    /// different data.
    Differ(Vec<u16>),
    /// The answer to [`Sync::Open`]: the services for which both nodes have different data. Each number is the hash of
    /// a service's name.
    Services(Vec<u64>),
    /// The answer to [`Sync::Repair`]: the differences between the instances on both nodes.
    Repaired {
        /// Number of services that were compared. The member compares them in the order of the request, and stops early
        /// if its answer would become too large. The sender of the request then has to ask for the others again.
        done: usize,
        /// Instances that the sender of the request doesn't have, or has in another version.
        facts: Facts,
        /// Instances that the sender of the request should send in return, because the answering member lacks them or
        /// has another version. Each entry contains the hash of a service's name, and the hashes of the addresses of
        /// its instances.
        wanted: Vec<(u64, Vec<u64>)>,
    },
    /// The answer to [`Sync::Change`]: the instances for which the answering member has newer data than the sender of
    /// the request.
    Facts(Facts),
    /// The member has no data yet. It has just started, and waits for the data of other members itself.
    Empty,
    /// True if the sender of the request is in the member list of the receiver.
    #[serde(skip)]
    Known(bool),
    /// The state that the answering member reports about itself.
    #[serde(skip)]
    Member(Box<Member>),
    /// Services with all their instances, in the format of Nacos.
    #[serde(skip)]
    Lists(Vec<Datum>),
    /// IP address, port and health of each instance.
    #[serde(skip)]
    Health(Vec<(Box<str>, i32, bool)>),
    /// The member doesn't know the service in the request, or doesn't support the request.
    Unknown,
}

/// The HTTP status with which a node says that it is not of the sender's cluster.
pub(crate) const FOREIGN: u16 = 409;
/// Stands for [`FOREIGN`] in a [`Failure`] if that node has no cluster at all. It is never sent.
pub(crate) const CLUSTERLESS: u16 = 421;

/// Why a request to a member has no usable answer.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Failure {
    /// No process listens at the address, so the request was not sent.
    Refused,
    /// The request timed out, or the connection broke. The member may have carried out the request.
    Broken(String),
    /// The member answered with this HTTP status and error message.
    Status(u16, String),
}

impl std::fmt::Display for Failure {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Failure::Refused => f.write_str("connection refused"),
            Failure::Broken(text) => f.write_str(text),
            Failure::Status(status, text) => write!(f, "answered {status}: {text}"),
        }
    }
}
