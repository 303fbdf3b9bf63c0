//! Defines what a command can expect of the agreed data.
//!
//! A use case often reads data before it makes its command, and another change can come between the two. So it wraps the
//! command in [`Command::If`](super::command::Command::If), together with an [`Expect`] for each thing that it has read.
//! This list is the command's *guard*. The committer compares it with the data just before it carries the command out. In
//! a cluster, every member does so at the same place of the Raft log.
//!
//! An expectation is only about agreed data, and never about health or ephemeral instances, so all members come to the
//! same result. It is stored in the Raft log. So after a release, a variant keeps its place and its meaning, and that
//! includes how the registry calculates its number.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::account::PasswordHash;
use super::configuration::Key;
use super::configuration::value::ValueKey;
use super::maintenance::{Endpoint, MaintenanceKey};
use super::{ClusterKey, ClusterSettings, InstanceKey, ServiceKey};

/// One statement about the agreed data.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Expect {
    /// The current text and the variants of a key have this `Configurations::version`.
    Version(Key, u64),
    /// The current text of a key has this `Configuration::version`, which is 0 for a missing one.
    Current(Key, u64),
    /// A key has these `Configurations::traits`, which an ordinary publication doesn't change.
    Traits(Key, u64),
    /// The variant with this name, or without a name the current text, has this MD5. A missing variant counts as the
    /// current text, which its readers have. If there is no such text, only a placeholder is met.
    Md5(Key, Option<Box<str>>, String),
    /// A value has this version, which is 0 for a missing one.
    Value(ValueKey, u64),
    /// All that a new text of a value is checked against has this `Configurations::version_of_uses`.
    Uses(ValueKey, u64),
    /// A service is stored, so it doesn't only exist through ephemeral instances.
    Service(ServiceKey),
    /// A service has no persistent instance.
    NoPersistent(ServiceKey),
    /// A cluster of a service has these settings. One that isn't stored has the default ones.
    Cluster(ClusterKey, Box<ClusterSettings>),
    /// The persistent instances of a cluster have hosts with this `checksum`.
    Hosts(ClusterKey, u32),
    /// A persistent instance exists (`true`), or it doesn't.
    Instance(InstanceKey, bool),
    /// A maintenance exists.
    Maintenance(MaintenanceKey),
    /// At least one of these addresses of a service is under no maintenance.
    Spare(ServiceKey, Vec<Endpoint>),
    /// A user has this stored hash, or with `None` doesn't exist.
    Password(Arc<str>, Option<PasswordHash>),
    /// At least one user has this role.
    Role(Arc<str>),
    /// The previous text of a value has this version, which is 0 for a missing one.
    Previous(ValueKey, u64),
}

/// Whether `md5` is not that of a text which its sender has read. Dubbo and the console create a key with a placeholder,
/// such as `0`, 32 zeros or the MD5 of the empty text.
pub(crate) fn is_placeholder(md5: &str) -> bool {
    let is_md5 = md5.len() == 32 && md5.bytes().all(|digit| digit.is_ascii_hexdigit());
    !is_md5
        || md5.bytes().all(|digit| digit == b'0')
        || super::configuration::Text::of(b"").md5.is(&md5.to_ascii_lowercase())
}

/// Returns a checksum of `words` in their order, which is the same in every release.
pub(crate) fn checksum<'w>(words: impl IntoIterator<Item = &'w str>) -> u32 {
    let mut hasher = crc32fast::Hasher::new();
    for word in words {
        hasher.update(word.as_bytes());
        hasher.update(&[0]);
    }
    hasher.finalize()
}
