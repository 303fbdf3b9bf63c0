//! Finds an instance by any spelling of its host (see [`address`](crate::model::address)).
//!
//! The key of an instance has the spelling that its client registered, in memory, on disk and between members. A request
//! takes over that spelling before it becomes a command, so the committer and Raft only ever compare exact keys. If
//! instances exist under several spellings of one address, each is found by its own.
//!
//! Nearly all hosts are registered in their canonical form. Only the others take memory here.

use std::collections::BTreeSet;
use std::sync::Arc;

use parking_lot::RwLock;

use super::Registry;
use crate::model::address::canonical;
use crate::model::parts::State;
use crate::model::{Instance, InstanceKey};

/// The instances that are listed or may return, and whose hosts are not canonical.
/// Each has its canonical key and its spelling.
#[derive(Default)]
pub(super) struct Spellings(RwLock<BTreeSet<(InstanceKey, Arc<str>)>>);

impl Registry {
    /// Notes the row of an instance that is being applied. The unlisted instances must already reflect it.
    pub(super) fn note_spelling(&self, key: &InstanceKey, is_listed: bool) {
        let ip = canonical(&key.ip);
        if *ip == *key.ip {
            return;
        }
        let entry = (InstanceKey { ip: ip.into(), ..key.clone() }, key.ip.clone());
        if is_listed || self.unlisted.get(key).is_some_and(|known| may_return(&known)) {
            self.spellings.0.write().insert(entry);
        } else {
            self.spellings.0.write().remove(&entry);
        }
    }

    /// Returns the keys other than `key` under which the same instance may be known.
    fn other_spellings(&self, key: &InstanceKey) -> Vec<InstanceKey> {
        let ip = canonical(&key.ip);
        let spellings = self.spellings.0.read();
        if spellings.is_empty() && *ip == *key.ip {
            return Vec::new();
        }
        let first = (InstanceKey { ip: ip.into(), ..key.clone() }, Arc::default());
        let known = spellings.range(&first..).take_while(|(canonical, _)| *canonical == first.0).map(|(_, ip)| ip);
        let others = known.chain([&first.0.ip]).filter(|ip| **ip != key.ip);
        others.map(|ip| InstanceKey { ip: ip.clone(), ..key.clone() }).collect()
    }

    /// Returns the key under which a client's instance is registered, or `key` itself for a new instance. An unlisted
    /// instance only counts if it has an override, which the client must find again.
    pub(crate) fn key_for_client(&self, key: InstanceKey) -> InstanceKey {
        let others = self.other_spellings(&key);
        self.choose(key, &others, |known| !known.overridden().is_empty())
    }

    /// Returns `key` with the spelling of the instance that a change or a removal is meant for. That instance may have
    /// expired. It may also be of the other kind, because many requests don't say whether theirs is ephemeral.
    pub(crate) fn key_for_change(&self, key: InstanceKey) -> InstanceKey {
        let of_other_kind = InstanceKey { ephemeral: !key.ephemeral, ..key.clone() };
        let same = self.other_spellings(&key);
        let other = self.other_spellings(&of_other_kind);
        if same.is_empty() && other.is_empty() {
            return key;
        }
        self.choose(key, &[same, vec![of_other_kind], other].concat(), |_| true)
    }

    /// Gives `key` the spelling of the first listed instance among itself and `others`. If there is none, the first
    /// unlisted one that may return and that `counts` decides.
    fn choose(&self, key: InstanceKey, others: &[InstanceKey], counts: fn(&Instance) -> bool) -> InstanceKey {
        if others.is_empty() {
            return key;
        }
        let all = || std::iter::once(&key).chain(others);
        let is_away =
            |key: &&InstanceKey| self.unlisted.get(key).is_some_and(|known| may_return(&known) && counts(&known));
        let found = all().find(|key| self.find(key).is_some()).or_else(|| all().find(is_away));
        InstanceKey { ip: found.unwrap_or(&key).ip.clone(), ..key }
    }
}

/// Whether an unlisted instance is listed again when its client gives a sign of life or registers.
fn may_return(known: &Instance) -> bool {
    !known.removed || known.state() == Some(State::Hidden)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::Row;
    use crate::model::fact::Version;
    use crate::model::fixtures::key_at;

    #[test]
    fn stored_instances_with_one_address_stay_apart() {
        let registry = Registry::default();
        let keys = ["::1", "[::1]", "0::1"].map(key_at);
        for key in &keys {
            registry.apply(Row::Instance(key.clone(), Some(Arc::default())), 1, true);
        }
        for key in keys {
            assert_eq!([&registry.key_for_client(key.clone()), &registry.key_for_change(key.clone())], [&key; 2]);
            registry.apply(Row::Instance(key, None), 1, true);
        }
        assert!(registry.spellings.0.read().is_empty());
    }

    #[test]
    fn an_expired_instance_is_found_but_leaves_a_new_client_its_spelling() {
        let registry = Registry::of_member();
        let expired = Instance { version: Version::default().flipped(), ..Instance::default() };
        registry.apply(Row::Instance(key_at("[::1]"), Some(Arc::new(expired))), 1, true);
        assert_eq!(registry.key_for_change(key_at("::1")), key_at("[::1]"));
        assert_eq!(registry.key_for_client(key_at("::1")), key_at("::1"));
    }
}
