//! Keeps a node without a Raft log from giving up persistent data that its group would lack.
//!
//! Joining a group replaces all agreed data. So a node first compares the *fingerprints* of its own with those of the
//! group, and a founder those of all members with its own. While any would be lost, there is an *objection*, which only
//! an operator can end. A member that has merely lost its log has its data from that same cluster, and needs no comparison.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use sha2::{Digest as _, Sha256};
use tokio::time::Instant;

use super::group::Lineage;
use super::message::{GroupStatus, Request, Response};
use super::progress::Progress;
use super::{Consensus, Inner};
use crate::model::configuration::Record;
use crate::model::settings::Setting;
use crate::model::{Durability, Instance, Row};
use crate::store::codec::encode;

/// The step that lets a node take the data of the others.
pub(super) const EMPTY: &str = "`nacre store restore --empty`";
/// The time limit for the fingerprints of a large store, and the pause before an objection is checked again.
const COMPARE_LIMIT: Duration = Duration::from_secs(10);
const COMPARE_PAUSE: Duration = Duration::from_secs(3);

/// Why this node is in no group, and when it has found that.
pub(super) type Objection = (String, Instant);

/// Whether a row has something that a person or an application has given, and would miss.
fn is_own(row: &Row) -> bool {
    match row {
        Row::Instance(..) | Row::Maintenance(..) => true,
        Row::Service(_, settings) => settings.as_deref().is_some_and(|settings| *settings != Default::default()),
        Row::Cluster(_, settings) => settings.as_deref().is_some_and(|settings| *settings != Default::default()),
        Row::Setting(..) => !row.is_of_first_admin(),
        Row::Configuration(_, record) => {
            matches!(record, Some(Record::Current(_) | Record::Beta(_) | Record::Variant(_) | Record::Value(_)))
        }
        Row::Subscription(..) => false,
    }
}

/// Hashes a row without its dates, its place in an order and its health, so that two preloads of one source are equal.
fn fingerprint(row: &Row) -> u64 {
    let content = match row {
        Row::Instance(_, Some(instance)) => encode(&Instance { healthy: true, ..Instance::clone(instance) }),
        Row::Setting(_, Some(setting)) => match &**setting {
            Setting::Namespace(namespace) => encode(&namespace.name),
            Setting::User(user) => encode(&user.password_hash),
            Setting::Role(_) | Setting::Permission(_) => Ok(Vec::new()),
            other => encode(other),
        },
        Row::Configuration(_, Some(Record::Value(value))) => encode(&value.body),
        Row::Configuration(_, Some(record)) => encode(&record.content()),
        other => encode(other),
    };
    // Encoding can't fail, because the store has done it before.
    let digest =
        Sha256::new_with_prefix(encode(&row.key()).unwrap_or_default()).chain_update(content.unwrap_or_default());
    digest.finalize().first_chunk().copied().map_or(0, u64::from_be_bytes)
}

impl Consensus {
    /// Whether this node stays out of a group, so that no data are lost.
    pub(crate) fn has_objection(&self) -> bool {
        self.inner.objection.lock().is_some()
    }
}

impl Inner {
    /// Counts those of the agreed `rows` that this node must not give up.
    pub(super) fn count_own(&self, rows: &[Row]) -> u64 {
        if self.options.durability == Durability::Off {
            0
        } else {
            rows.iter().filter(|row| is_own(row)).count() as u64
        }
    }

    pub(super) async fn fingerprints(&self) -> Option<BTreeSet<u64>> {
        let registry = Arc::clone(&self.base.registry);
        let hash_all = move || registry.agreed_rows().iter().filter(|row| is_own(row)).map(fingerprint).collect();
        self.base.raft_log.snapshots().run(hash_all).await.ok()
    }

    /// Returns the fingerprints of the node at `address`. One of release 0.8.0 doesn't tell them.
    async fn fingerprints_at(&self, address: &str) -> Option<BTreeSet<u64>> {
        let network = self.running.read().await.network.clone();
        if *address == *network.own {
            return self.fingerprints().await;
        }
        let answer = network.ask_anybody(address, None, Request::Fingerprints, COMPARE_LIMIT).await;
        if let Ok(Response::Fingerprints(all)) = answer { Some(all) } else { None }
    }

    /// Returns those `givers` that have data which the `keeper` lacks, or may lack.
    async fn losers<'a>(&self, keeper: &str, givers: Vec<&'a str>) -> Vec<&'a str> {
        let kept = if givers.is_empty() { None } else { self.fingerprints_at(keeper).await };
        let Some(kept) = kept else { return givers };
        let mut losers = Vec::new();
        for giver in givers {
            if !self.fingerprints_at(giver).await.is_some_and(|own| own.is_subset(&kept)) {
                losers.push(giver);
            }
        }
        losers
    }

    /// Whether this node, which has no log, may join the group `lineage`. A founder has compared the data of its voters.
    pub(super) async fn may_join(
        &self,
        own: &GroupStatus,
        lineage: &Lineage,
        others: &BTreeMap<String, GroupStatus>,
    ) -> bool {
        let members = others.iter().filter(|(_, other)| other.lineage == *lineage);
        let Some((keeper, latest)) = members.max_by_key(|(_, other)| other.last) else { return false };
        let is_free = !own.has_own_rows()
            || latest.voters.contains(&own.id)
            || self.options.cluster == lineage.0.first().copied();
        let objection = async {
            (!self.losers(keeper, vec![&own.address]).await.is_empty()).then(|| {
                format!(
                    "this node has persistent data that its cluster lacks, so it doesn't join. To take the cluster's data, \
                     stop this node and run {EMPTY} here. To keep its own, stop all other members and run that there"
                )
            })
        };
        if is_free {
            *self.objection.lock() = None;
        } else if self.objects(objection).await {
            // Its clients would get other data than those of the other members.
            *self.progress.write() = Progress::LacksData;
            return false;
        }
        true
    }

    /// Whether a group may begin with the data of `founder`. Every member finds that out, so that each can say why not.
    pub(super) async fn may_found(&self, founder: &str, all: &BTreeMap<String, GroupStatus>) -> bool {
        let givers = all.iter().filter(|(address, one)| *address != founder && one.has_own_rows());
        let objection = async {
            let losers = self.losers(founder, givers.map(|(address, _)| address.as_str()).collect()).await;
            (!losers.is_empty()).then(|| {
                format!(
                    "the cluster doesn't begin, because the persistent data of {founder} differ from those of {}. Choose \
                     whose data stay, stop the others of these, and run {EMPTY} there",
                    losers.join(", ")
                )
            })
        };
        !self.objects(objection).await
    }

    /// Notes the objection that `find` returns, and says whether there is one. A recent one stands without a new search.
    async fn objects(&self, find: impl Future<Output = Option<String>>) -> bool {
        let before = self.objection.lock().clone();
        if before.as_ref().is_some_and(|(_, found)| found.elapsed() < COMPARE_PAUSE) {
            return true;
        }
        let found = find.await;
        if let Some(text) = found.as_ref().filter(|text| before.is_none_or(|(earlier, _)| earlier != **text)) {
            tracing::error!("{text}");
        }
        let mut objection = self.objection.lock();
        *objection = found.map(|text| (text, Instant::now()));
        objection.is_some()
    }
}
