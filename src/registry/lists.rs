//! Keeps the lists of instances that clients have asked for, until the service changes. The checksums of the service
//! are kept in the same way.
//!
//! Clients ask for the same list again and again while nothing changes. So a service keeps the JSON of the last few
//! lists that were built. A few are enough, because all Java clients, for example, send the same parameters. When a
//! request has other parameters, a new list is built and replaces the oldest one. So the kept lists take a bounded
//! amount of memory, whatever parameters clients send.
//!
//! This saves processor time:
//!
//! | answer to a request | 10 instances | 1,000 instances |
//! |---|---|---|
//! | kept list | 10 µs | 40 µs |
//! | newly built list | 15 µs | 385 µs |

use std::sync::Arc;

use bytes::Bytes;

use crate::model::dns::Records;
use crate::model::{ClusterSettings, Instance, ServiceSettings};
use crate::registry::{DatedList, Slot};

/// Maximum number of lists of instances that each service keeps in memory, so that they needn't be built again for
/// every request.
const MAX_KEPT: usize = 4;
/// A list of instances is only kept for later requests if the parameter `clusters` has at most this many bytes. The
/// list repeats the parameter, so a long one would take memory even for a service without instances.
const MAX_KEPT_CLUSTERS: usize = 1024;

/// The form of a list of instances. Different clients expect different forms.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ListForm {
    /// The form for most clients of the HTTP API of Nacos 1.x. The names of services don't contain the group.
    PlainNames,
    /// The form for newer Java clients of the same API. The names of services contain the group (`group@@name`).
    GroupedNames,
    /// The form for clients that use gRPC.
    Grpc,
    /// The form for the HTTP API of Nacos 2.x. It is like `Grpc`, but the name of the service contains the group.
    V2,
    /// The form for the HTTP API of Nacos 3.x. It only contains the instances.
    V3,
}

impl ListForm {
    /// Returns the form for a client of the HTTP API of Nacos 1.x. `grouped_names` says whether the client expects the
    /// names of services with their groups.
    pub(crate) fn of_http(grouped_names: bool) -> Self {
        if grouped_names { ListForm::GroupedNames } else { ListForm::PlainNames }
    }
}

/// The parameters of a request that decide what a list of instances looks like.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ListKey<'a> {
    /// The form that the client expects.
    pub form: ListForm,
    /// Whether unhealthy instances are left out.
    pub healthy_only: bool,
    /// How long the client may use the list of instances before it asks for a new one, in ms.
    pub cache_ms: u64,
    /// The names of the wanted clusters, separated by commas. Empty for all clusters.
    pub clusters: &'a str,
}

/// A list of instances that was built for an earlier request, with the parameters of that request.
struct KeptList {
    form: ListForm,
    healthy_only: bool,
    cache_ms: u64,
    clusters: Box<str>,
    list: DatedList,
}

impl KeptList {
    fn key(&self) -> ListKey<'_> {
        let Self { form, healthy_only, cache_ms, ref clusters, .. } = *self;
        ListKey { form, healthy_only, cache_ms, clusters }
    }
}

/// Results that were computed from the data of a service, such as lists of instances. Every change of the service
/// clears these results, and they are computed again when they are needed.
#[derive(Default)]
pub(super) struct Lists {
    /// The lists of instances that were built for earlier requests, the oldest one first.
    kept: Vec<KeptList>,
    /// The earliest value of the JSON field `lastRefTime` for this state of the service, in Unix ms. It is later than
    /// that of all earlier states. The value is 0 until the first list is built.
    pub(super) ref_ms: u64,
    /// The checksum that the Nacos API shows for a service. `None` until it is asked for.
    pub(super) checksum: Option<Arc<str>>,
    /// The checksum that Nacos nodes use to compare the ephemeral instances of a service. `None` until it is needed.
    pub(super) list_checksum: Option<Arc<str>>,
    /// The answers to queries by DNS. `None` until somebody asks.
    pub(super) records: Option<Arc<Records>>,
}

impl Lists {
    /// Returns the list of instances if one was built for an earlier request with the same parameters.
    pub(super) fn get(&self, key: &ListKey<'_>) -> Option<&DatedList> {
        self.kept.iter().find(|kept| kept.key() == *key).map(|kept| &kept.list)
    }

    /// Keeps a list of instances for later requests with the same parameters. If there are already [`MAX_KEPT`] lists,
    /// the oldest one is dropped. A list is not kept if the request's parameter `clusters` is very long.
    pub(super) fn keep(&mut self, key: &ListKey<'_>, bytes: Bytes) {
        let ListKey { form, healthy_only, cache_ms, clusters } = *key;
        if clusters.len() > MAX_KEPT_CLUSTERS || self.get(key).is_some() {
            return;
        }
        if self.kept.len() == MAX_KEPT {
            self.kept.remove(0);
        }
        self.kept.push(KeptList {
            form,
            healthy_only,
            cache_ms,
            clusters: clusters.into(),
            list: DatedList::new(bytes),
        });
    }
}

/// The settings, clusters and instances of a service. Lists of instances are built from them.
pub struct ServiceView {
    /// The settings of the service.
    pub settings: Arc<ServiceSettings>,
    /// The names and settings of all clusters, in the order in which they were created.
    pub clusters: Vec<(Arc<str>, Arc<ClusterSettings>)>,
    /// All instances that the service had when this view was created, in order of cluster, IP address and port. If a
    /// persistent and an ephemeral instance have the same address, the persistent one comes first.
    pub slots: Vec<Arc<Slot>>,
    pub(super) version: u64,
}

impl ServiceView {
    /// All instances as they are shown now, in order of cluster, IP address and port. Each [`Slot`] holds the time
    /// of the last heartbeat.
    pub(crate) fn instances(&self) -> Vec<(Arc<Slot>, Arc<Instance>)> {
        self.slots.iter().map(|slot| (slot.clone(), slot.shown())).collect()
    }

    /// Returns the same instances, but without those that are presumed dead.
    pub(crate) fn instances_for_clients(&self) -> Vec<(Arc<Slot>, Arc<Instance>)> {
        self.slots.iter().filter_map(|slot| Some((slot.clone(), slot.for_clients()?))).collect()
    }
}
