//! Computes the hashes with which two nodes find out whether they hold the same instances. These hashes are called
//! digests. The nodes only compare the digests, so they don't have to send each other the instances.
//!
//! Every instance has a digest, a 64-bit hash of its address, content and version. The digest of a service is the sum
//! of the digests of its instances. The order of the instances doesn't matter for a sum, and a changed instance only
//! costs one subtraction and one addition. The digests of many services can be added up too. So nodes compare large
//! parts of the registry with a few numbers (`spec/replication.md`).
//!
//! All nodes of one release compute the same digests. A node of another release may compute different ones. Then the
//! nodes send each other instances that they already have, which costs time but loses nothing.

use std::hash::{BuildHasher, Hash, Hasher};

use foldhash::quality::FixedState;

use crate::model::lifetime::Registered;
use crate::model::parts::Layers;
use crate::model::{Instance, InstanceKey, Metadata, ServiceKey};

/// Hashes the values that the closure `write` passes to the hasher. The hasher has a fixed seed, so all nodes get the
/// same hash.
fn hash(write: impl FnOnce(&mut <FixedState as BuildHasher>::Hasher)) -> u64 {
    let mut hasher = FixedState::default().build_hasher();
    write(&mut hasher);
    hasher.finish()
}

/// Hashes the key of a service. Nodes send this number instead of the name when they compare their services.
pub(crate) fn of_service(key: &ServiceKey) -> u64 {
    hash(|hasher| key.hash(hasher))
}

/// Combines two hashes of a service into one. `number` is the hash of its key, and `digest` is the sum of the hashes of
/// its instances. To compare many services at once, two nodes compare the sums of these combined hashes.
pub(crate) fn of_pair(number: u64, digest: u64) -> u64 {
    hash(|hasher| (number, digest).hash(hasher))
}

/// Hashes the service and the address of an instance. Peers and the file `presumed-dead` rely on the result.
pub(crate) fn of_key(key: &InstanceKey) -> u64 {
    of_pair(of_service(&key.service), of_address(&key.cluster, &key.ip, key.port, key.ephemeral))
}

/// Hashes a stored position in the Raft log. The result travels in [`Fact::age_ms`](crate::model::fact::Fact::age_ms),
/// so it is larger than any age.
pub(super) fn of_position(position: Option<&str>) -> u64 {
    hash(|hasher| position.hash(hasher)) >> 2 | 1 << 62
}

/// Hashes the address of an instance within its service.
pub(crate) fn of_address(cluster: &str, ip: &str, port: i32, ephemeral: bool) -> u64 {
    hash(|hasher| (cluster, ip, port, ephemeral).hash(hasher))
}

/// Hashes the content of an instance, that is everything that a request can set. The health and the version of the
/// instance are left out.
pub(crate) fn fingerprint(instance: &Instance) -> u64 {
    hash(|hasher| {
        (instance.weight.to_bits(), instance.enabled, instance.is_marked(), instance.removed).hash(hasher);
        (&instance.id, &instance.app).hash(hasher);
        hash_metadata(instance.metadata.as_ref(), hasher);
        if let Some(client) = instance.connected_client() {
            (client.node, client.return_ms, client.is_reachable).hash(hasher);
            if let Some(Registered { weight, enabled, metadata }) = &client.registered {
                (weight.to_bits(), enabled).hash(hasher);
                hash_metadata(metadata.as_ref(), hasher);
            }
        }
        if let Some(layers) = instance.layers() {
            hash_layers(layers, hasher);
        }
    })
}

/// The values of the marks are left out, because the fields of the instance show them.
fn hash_layers(Layers { client: _, first, further, over, is_hidden }: &Layers, hasher: &mut impl Hasher) {
    (over.since, is_hidden).hash(hasher);
    for (field, mark) in &over.marks {
        (field, mark.stamp, mark.registration, mark.value.is_some()).hash(hasher);
    }
    for entry in further.iter().chain([first]) {
        (entry.weight.to_bits(), entry.enabled, entry.healthy, &entry.id, &entry.app).hash(hasher);
        hash_metadata(Some(&entry.metadata), hasher);
    }
}

fn hash_metadata(metadata: Option<&Metadata>, hasher: &mut impl Hasher) {
    metadata.is_some().hash(hasher);
    metadata.into_iter().flat_map(Metadata::iter).for_each(|pair| pair.hash(hasher));
}

/// Returns the digest of an instance, a hash with which two nodes find out whether they have the same data. `address`
/// is the hash of the address of the instance. The digest of a persistent instance only depends on its address and its
/// health, because Raft keeps everything else equal on all nodes.
pub(crate) fn of_instance(address: u64, ephemeral: bool, instance: &Instance) -> u64 {
    with_fingerprint(address, ephemeral, instance, if ephemeral { fingerprint(instance) } else { 0 })
}

/// Like [`of_instance`], for a caller that has the [`fingerprint`] of the instance.
pub(super) fn with_fingerprint(address: u64, ephemeral: bool, instance: &Instance, fingerprint: u64) -> u64 {
    hash(|hasher| {
        (address, instance.healthy).hash(hasher);
        if ephemeral {
            (instance.version, fingerprint).hash(hasher);
        }
    })
}

/// Returns two hashes of an instance. The first is the hash of its address ([`of_address`]). The second shows whether
/// two nodes have the same data about the instance ([`of_instance`]).
pub(crate) fn of_fact(key: &InstanceKey, instance: &Instance) -> (u64, u64) {
    let address = of_address(&key.cluster, &key.ip, key.port, key.ephemeral);
    (address, of_instance(address, key.ephemeral, instance))
}
