//! Defines the form in which a start passes stored rows on. Nearly all rows are instances, and most texts of their keys
//! are only needed to find a service. So these keys borrow their texts, which saves four allocations for each.

use std::sync::Arc;

use serde::Deserialize;

use super::{Instance, InstanceKey, Row, ServiceKey};

/// A [`Row`] that has been read from the store.
pub(crate) enum StoredRow<'t> {
    Instance(KeyRef<'t>, Arc<Instance>, Option<Origin>),
    Other(Row),
}

/// Numbers the instances that were decoded in full. One that is a copy with another version has the same number.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) struct Origin(pub(crate) u64);

/// An [`InstanceKey`] with borrowed texts. Its fields have the order in which they are stored.
#[derive(Clone, Copy, Deserialize)]
pub(crate) struct KeyRef<'t> {
    pub(crate) namespace: &'t str,
    pub(crate) name: &'t str,
    pub(crate) cluster: &'t str,
    pub(crate) ip: &'t str,
    pub(crate) port: i32,
    pub(crate) ephemeral: bool,
}

impl<'t> From<&'t InstanceKey> for KeyRef<'t> {
    fn from(InstanceKey { service, cluster, ip, port, ephemeral }: &'t InstanceKey) -> Self {
        Self { namespace: &service.namespace, name: &service.name, cluster, ip, port: *port, ephemeral: *ephemeral }
    }
}

impl<'t> From<&'t Row> for StoredRow<'t> {
    fn from(row: &'t Row) -> Self {
        if let Row::Instance(key, Some(instance)) = row {
            return Self::Instance(key.into(), instance.clone(), None);
        }
        Self::Other(row.clone())
    }
}

impl From<StoredRow<'_>> for Row {
    fn from(row: StoredRow<'_>) -> Self {
        match row {
            StoredRow::Instance(KeyRef { namespace, name, cluster, ip, port, ephemeral }, instance, _) => {
                let service = ServiceKey::new(namespace, name);
                let key = InstanceKey { service, cluster: cluster.into(), ip: ip.into(), port, ephemeral };
                Row::Instance(key, Some(instance))
            }
            StoredRow::Other(row) => row,
        }
    }
}
