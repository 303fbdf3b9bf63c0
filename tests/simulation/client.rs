//! Simulated clients. Each of them registers one instance and sends beats for it. It uses one node until that node
//! fails.

use nacre::internals::model::{Instance, InstanceKey, Metadata, ServiceKey};

/// The interval between two beats, in milliseconds.
pub(crate) const BEAT_MS: u64 = 5_000;
/// How long a client waits after all nodes have failed, in milliseconds.
pub(crate) const PAUSE_MS: u64 = 1_000;
/// How long a client waits for an answer, in milliseconds.
pub(crate) const PATIENCE_MS: u64 = 3_000;

/// What a client wants.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Goal {
    Up,
    /// The client deregisters its instance.
    Out,
    /// The process of the client was killed.
    Dead,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Op {
    Register(u32),
    Beat,
    Deregister,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Reply {
    Done,
    /// The node doesn't know the instance (code 20404). The client then registers again.
    NotFound,
    /// The node has no data yet and refuses the request.
    Unavailable,
}

pub(crate) struct Client {
    pub(crate) key: InstanceKey,
    pub(crate) server: usize,
    pub(crate) goal: Goal,
    /// The version of the instance that the client wants. The metadata of the instance contain this number.
    pub(crate) version: u32,
    /// The last version that a node acknowledged, or `None` while the client believes that it isn't registered.
    pub(crate) acked: Option<u32>,
    /// When that version was acknowledged.
    pub(crate) acked_ms: u64,
    /// Whether the last change may be lost, because the node that acknowledged it lost its disk before it could
    /// replicate the change.
    pub(crate) unsure: bool,
    /// When the instance was registered for the first time.
    pub(crate) since_ms: u64,
    /// When a node last acknowledged a beat or a registration.
    pub(crate) heard_ms: u64,
    /// The request that the client is waiting for.
    pub(crate) ask: Option<u64>,
    /// Number of requests that failed since the last answer.
    pub(crate) attempts: usize,
    /// Number of times the client had to register again.
    pub(crate) again: u32,
    /// When the client died, or when its deregistration was acknowledged.
    pub(crate) ended_ms: u64,
    /// Whether the instance was registered on all nodes before the first fault.
    pub(crate) settled: bool,
    /// For each node, when it last handled a request of this client, or 0.
    pub(crate) heard_on: Vec<u64>,
    /// For each node, whether it listed the instance at the last check.
    pub(crate) listed_on: Vec<bool>,
    /// For each node, since when the instance is missing although it should be listed.
    pub(crate) missing_on: Vec<Option<u64>>,
    /// For each node, whether it has removed the instance after the client left.
    pub(crate) gone_on: Vec<bool>,
}

impl Client {
    pub(crate) fn new(number: usize, services: usize, server: usize, nodes: usize) -> Self {
        let service = ServiceKey::new("public", &format!("DEFAULT_GROUP@@orders-{}", number % services));
        let ip = format!("10.1.0.{number}");
        let key =
            InstanceKey { service, cluster: "DEFAULT".into(), ip: ip.as_str().into(), port: 8080, ephemeral: true };
        Self {
            key,
            server,
            goal: Goal::Up,
            version: 0,
            acked: None,
            acked_ms: 0,
            unsure: false,
            since_ms: 0,
            heard_ms: 0,
            ask: None,
            attempts: 0,
            again: 0,
            ended_ms: 0,
            settled: false,
            heard_on: vec![0; nodes],
            listed_on: vec![false; nodes],
            missing_on: vec![None; nodes],
            gone_on: vec![false; nodes],
        }
    }

    pub(crate) fn is_live(&self) -> bool {
        self.goal == Goal::Up && self.acked.is_some()
    }

    /// The next request of the client, or `None` when it wants nothing any more.
    pub(crate) fn next(&self) -> Option<Op> {
        match self.goal {
            Goal::Dead => None,
            Goal::Out => (self.ended_ms == 0).then_some(Op::Deregister),
            Goal::Up if self.acked == Some(self.version) => Some(Op::Beat),
            Goal::Up => Some(Op::Register(self.version)),
        }
    }
}

pub(crate) fn instance(version: u32) -> Instance {
    let metadata = Metadata::from_iter([("v", version.to_string().as_str())]);
    Instance { metadata: Some(metadata), ..Instance::default() }
}

pub(crate) fn version_of(instance: &Instance) -> u32 {
    instance.metadata.as_ref().and_then(|metadata| metadata.get("v")).unwrap().parse().unwrap()
}
