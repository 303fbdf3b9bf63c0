//! Computes the owner of each service, which is the member that handles its writes and heartbeats (`spec/distro.md` 4).
//!
//! Every member sorts the addresses of the healthy members and selects one of them by a hash of the service's name.
//! Members with the same list therefore agree about every owner without exchanging any messages. Nacos nodes use the
//! same algorithm.

use std::sync::Arc;

use super::message::Share;

/// The hash of a service's name is taken modulo this number. It is Java's `Integer.MAX_VALUE`, because Nacos nodes must
/// get the same result.
const MODULUS: i32 = i32::MAX;

/// The healthy members at one moment, as this node sees them. The owner of every service is computed from them.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Ownership {
    /// The addresses of the healthy members, including this node, in alphabetical order.
    healthy: Vec<Arc<str>>,
    /// The address of this node.
    own: Arc<str>,
    /// True if the member list contains no other node.
    alone: bool,
}

/// The member that handles the writes and heartbeats of a service.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Owner<'a> {
    /// This node.
    Here,
    /// The peer with this address.
    Peer(&'a Arc<str>),
}

impl Ownership {
    /// Computes the owners of services from the address of this node and the addresses of its healthy peers. The flag
    /// `alone` says that the cluster has no other members, neither healthy nor unhealthy ones.
    pub(crate) fn new(own: Arc<str>, others: impl IntoIterator<Item = Arc<str>>, alone: bool) -> Self {
        let mut healthy: Vec<Arc<str>> = others.into_iter().chain([own.clone()]).collect();
        healthy.sort_unstable();
        healthy.dedup();
        Self { healthy, own, alone }
    }

    /// Returns the owner of the service `name`, which has the form `group@@service`. The namespace plays no part.
    pub fn owner(&self, name: &str) -> Owner<'_> {
        if self.alone || self.healthy.len() < 2 {
            return Owner::Here;
        }
        let number = hash(name) as usize % self.healthy.len();
        match self.healthy.get(number) {
            Some(address) if *address != self.own => Owner::Peer(address),
            _ => Owner::Here,
        }
    }

    /// Returns true if this node owns a service, which means that it handles the service's writes and heartbeats.
    /// `name` has the form `group@@service`.
    pub fn is_owner(&self, name: &str) -> bool {
        self.owner(name) == Owner::Here
    }

    /// Returns true if the peer at `address` owns a service, which means that it handles the service's writes and
    /// heartbeats. `name` has the form `group@@service`.
    pub(crate) fn is_owned_by(&self, name: &str, address: &str) -> bool {
        matches!(self.owner(name), Owner::Peer(owner) if **owner == *address)
    }

    /// Returns a short description of the services that this node owns. Peers can compute the services from it.
    pub(crate) fn share(&self) -> Share {
        let own = self.healthy.iter().position(|address| *address == self.own).unwrap_or_default();
        let number = |number: usize| u32::try_from(number).unwrap_or(u32::MAX);
        Share { member: number(own), of: number(self.healthy.len()) }
    }

    /// Returns the addresses of the healthy members, including this node, in alphabetical order.
    pub(crate) fn healthy(&self) -> &[Arc<str>] {
        &self.healthy
    }

    /// Returns the address of this node.
    pub(crate) fn own(&self) -> &Arc<str> {
        &self.own
    }

    /// Returns true if the member list contains no other node.
    pub(crate) fn is_alone(&self) -> bool {
        self.alone
    }
}

/// Returns the hash of a service's name, a number from 0 to 2^31 - 2. It is the absolute value of Java's
/// `String.hashCode()` modulo `MODULUS`.
pub fn hash(name: &str) -> u32 {
    let java = name.encode_utf16().fold(0_i32, |hash, unit| hash.wrapping_mul(31).wrapping_add(i32::from(unit)));
    (java % MODULUS).unsigned_abs()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hashes_are_those_of_nacos() {
        for (name, number) in [
            ("DEFAULT_GROUP@@owna-2", 243_471_807),
            ("DEFAULT_GROUP@@ownb-0", 243_470_848),
            ("DEFAULT_GROUP@@ownc-1", 243_469_886),
            ("polygenelubricants", 1),
            ("", 0),
        ] {
            assert_eq!(hash(name), number, "{name}");
        }
    }

    #[test]
    fn the_hash_picks_from_the_sorted_list() {
        let at = |own: &str| {
            let others = ["127.0.0.1:8848", "127.0.0.1:18301", "127.0.0.1:18311"].map(Arc::from);
            Ownership::new(own.into(), others, false)
        };
        let ownership = at("127.0.0.1:18301");
        assert!(ownership.is_owner("DEFAULT_GROUP@@owna-2"));
        assert_eq!(ownership.owner("DEFAULT_GROUP@@ownb-0"), Owner::Peer(&"127.0.0.1:18311".into()));
        assert_eq!(
            ownership.owner("DEFAULT_GROUP@@ownc-1"),
            Owner::Peer(&"127.0.0.1:8848".into()),
            "sorted alphabetically"
        );
        assert!(at("127.0.0.1:8848").is_owner("DEFAULT_GROUP@@ownc-1"));
        assert!(Ownership::new("a".into(), [], true).is_owner("DEFAULT_GROUP@@ownc-1"));
    }
}
