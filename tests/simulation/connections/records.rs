//! Translates between nacre's instances and the few small numbers in which the oracle thinks.

use std::fmt::Write;

use nacre::internals::model::{Instance, InstanceKey, Metadata, ServiceKey};

/// The fields that clients and operators set. The last two are keys of the metadata.
pub(super) const FIELDS: [&str; 5] = ["weight", "enabled", "healthy", "zone", "tag"];
pub(super) const WEIGHT: usize = 0;
pub(super) const ENABLED: usize = 1;
pub(super) const HEALTHY: usize = 2;
pub(super) const KEYS: [usize; 2] = [3, 4];

/// A value for each of the [`FIELDS`]. The value 0 stands for `false` and for a missing key.
pub(super) type Values = [u8; FIELDS.len()];

/// What a node shows at an address.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Shown {
    /// Index into the revisions of the history. Clients send it in their metadata.
    pub(super) revision: usize,
    pub(super) values: Values,
}

impl Shown {
    /// Returns `None` for an instance that no client has sent.
    pub(super) fn of(instance: &Instance) -> Option<Self> {
        let metadata = instance.metadata.as_ref()?;
        let [zone, tag] = KEYS.map(|field| metadata.get(FIELDS[field]).map_or(0, |text| text.parse().unwrap()));
        let values = [instance.weight as u8, instance.enabled.into(), instance.healthy.into(), zone, tag];
        Some(Self { revision: metadata.get("revision")?.parse().unwrap(), values })
    }

    /// Returns the entry that a client sends for one of the protocols on its port.
    pub(super) fn entry(self, protocol: usize) -> Instance {
        let Self { revision, values } = self;
        let keys = KEYS.into_iter().filter(|field| values[*field] > 0).map(|at| (FIELDS[at], values[at].into()));
        Instance {
            weight: values[WEIGHT].into(),
            enabled: values[ENABLED] > 0,
            healthy: values[HEALTHY] > 0,
            metadata: Some(metadata(keys.chain([("revision", revision), ("protocol", protocol)]))),
            ..Instance::default()
        }
    }
}

pub(super) fn metadata(pairs: impl IntoIterator<Item = (&'static str, usize)>) -> Metadata {
    let pairs: Vec<_> = pairs.into_iter().map(|(key, number)| (key, number.to_string())).collect();
    pairs.iter().map(|(key, text)| (*key, text.as_str())).collect()
}

/// Returns the key of the instance at an address. Its port is the number of the address plus 1.
pub(super) fn key(address: usize) -> InstanceKey {
    let (service, port) = (ServiceKey::new("public", "G@@s"), address as i32 + 1);
    InstanceKey { service, cluster: "DEFAULT".into(), ip: "10.0.0.1".into(), port, ephemeral: true }
}

pub(super) fn address(key: &InstanceKey) -> usize {
    key.port as usize - 1
}

/// Whether an instance has ended with its connected client, and was not removed by an operator.
pub(super) fn is_end(instance: &Instance) -> bool {
    instance.removed && instance.connected_client().is_some() && !format!("{instance:?}").contains("is_hidden: true")
}

/// Describes a stored instance for the trace.
pub(super) fn describe(instance: &Instance) -> String {
    let version = instance.version;
    let mut text = match Shown::of(instance) {
        Some(Shown { revision, values }) => format!("revision {revision} {values:?}"),
        None => "a tombstone".to_owned(),
    };
    write!(text, " as version {}.{}", version.stamp.time_us, version.mark).unwrap();
    if let Some(client) = instance.connected_client() {
        write!(text, " of node {}, reachable: {}", client.node, client.is_reachable).unwrap();
    }
    text
}
