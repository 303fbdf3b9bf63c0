//! Compares the [guard](crate::model::guard) of a command with the data. No other code evaluates an [`Expect`].

use crate::model::configuration::Key;
use crate::model::guard::{Expect, checksum, is_placeholder};
use crate::registry::{Configurations, Registry};

/// An outcome names at most this many expectations.
const MAX_UNMET: usize = 100;

/// Returns the first of `expects` that are not met.
pub(super) fn unmet(registry: &Registry, expects: &[Expect]) -> Vec<Expect> {
    expects.iter().filter(|expect| !is_met(registry, expect)).take(MAX_UNMET).cloned().collect()
}

fn is_met(registry: &Registry, expect: &Expect) -> bool {
    let table = registry.configurations();
    match expect {
        Expect::Version(key, version) => table.version(key) == *version,
        Expect::Current(key, version) => table.current(key).map_or(0, |current| current.version()) == *version,
        Expect::Traits(key, traits) => table.traits(key) == *traits,
        Expect::Md5(key, variant, md5) => has_md5(table, key, variant.as_deref(), md5),
        Expect::Value(key, version) => table.version_of_value(key) == *version,
        Expect::Previous(key, version) => table.previous(key).map_or(0, |previous| previous.version) == *version,
        Expect::Uses(key, version) => table.version_of_uses(key) == *version,
        Expect::Service(key) => registry.is_stored(key),
        Expect::NoPersistent(key) => registry.find_service(key).is_none_or(|service| !service.has_persistent()),
        Expect::Cluster(key, settings) => *registry.cluster_settings(key) == **settings,
        Expect::Hosts(key, sum) => checksum(registry.persistent_hosts(key).iter().map(String::as_str)) == *sum,
        Expect::Instance(key, exists) => (!key.ephemeral && registry.find(key).is_some()) == *exists,
        Expect::Maintenance(key) => registry.maintenances().get(key).is_some(),
        Expect::Spare(service, others) => super::maintenance::has_spare(registry.maintenances(), service, others),
        Expect::Password(user, hash) => {
            registry.settings().user(user).map(|user| user.password_hash).as_ref() == hash.as_ref().map(|hash| &hash.0)
        }
        Expect::Role(role) => registry.settings().is_granted(role),
    }
}

fn has_md5(table: &Configurations, key: &Key, variant: Option<&str>, md5: &str) -> bool {
    match table.text(key, variant) {
        Some(text) => text.content.text.md5.is(md5),
        None => is_placeholder(md5) || table.current(key).is_some_and(|current| current.content.text.md5.is(md5)),
    }
}
