//! Removes services and clusters that have been empty for a while.
//!
//! A periodic search finds all empty services and clusters. For each of them, this module counts how many searches in a
//! row have found it empty. After the fifth search, the module `commit` gets a command to remove the service or
//! cluster. Before the removal, `commit` checks again that the service or cluster is really empty.
//!
//! Nacos removes empty services in the same way (`spec/health.md` 4), but it keeps empty clusters as long as their
//! service exists. Clients that invent new cluster names could then fill the memory. So nacre also removes empty
//! clusters, unless they have settings. Unlike Nacos, it keeps a service whose settings somebody has changed, because
//! its application may only be away for a while.

use std::collections::HashMap;
use std::hash::Hash;

use crate::model::command::Command;
use crate::model::{ClusterKey, ClusterSettings, ServiceKey, ServiceSettings};
use crate::registry::{Registry, Service};

/// If this many searches in a row have found a service or cluster empty, and the next search finds it empty too, it is
/// removed.
const ROUNDS: u32 = 4;

/// Searches at regular intervals for services and clusters without instances, so that they can be removed.
pub(crate) struct Sweep {
    next_ms: u64,
    period_ms: u64,
    services: Streaks<ServiceKey>,
    clusters: Streaks<ClusterKey>,
}

/// For each service or cluster without instances, the number of searches in a row that have found it empty.
type Streaks<K> = HashMap<K, u32>;

/// Call this when a search has found the service or cluster `key` without instances. Counts how many searches in a row
/// have found it empty. `before` contains the counts up to the previous search, and the new count is added to `now`.
/// Returns whether the service or cluster has been empty for long enough to be removed.
fn is_due<K: Eq + Hash>(key: K, before: &Streaks<K>, now: &mut Streaks<K>) -> bool {
    let rounds = before.get(&key).copied().unwrap_or(0);
    now.insert(key, rounds + 1);
    rounds >= ROUNDS
}

/// Whether somebody has changed a setting of the service or of one of its clusters.
fn is_configured(service: &Service) -> bool {
    let mut of_clusters = service.clusters().into_iter().filter_map(|cluster| cluster.settings);
    *service.settings() != ServiceSettings::default() || of_clusters.any(|one| *one != ClusterSettings::default())
}

impl Sweep {
    /// Creates a regular search for empty services and clusters. The first search is `delay_ms` after `now_ms`, and the
    /// next ones follow every `period_ms`.
    pub(crate) fn new(now_ms: u64, delay_ms: u64, period_ms: u64) -> Self {
        let (services, clusters) = Default::default();
        Self { next_ms: now_ms + delay_ms, period_ms: period_ms.max(1), services, clusters }
    }

    /// Searches for empty services and clusters if it is time for that. Returns the commands that remove those that
    /// have been empty for long enough.
    pub(crate) fn tick(&mut self, now_ms: u64, registry: &Registry, is_owner: &dyn Fn(&str) -> bool) -> Vec<Command> {
        if now_ms < self.next_ms {
            return Vec::new();
        }
        self.next_ms = now_ms + self.period_ms;
        let services_before = std::mem::take(&mut self.services);
        let clusters_before = std::mem::take(&mut self.clusters);
        let mut due = Vec::new();
        for service in registry.services() {
            let key = service.key();
            if service.is_empty() && !is_configured(&service) {
                // If a service has stored settings, its removal goes through Raft, so only the owner of the service
                // requests it. All other services are removed by each node independently.
                let is_ours = !service.is_stored() || is_owner(&key.name);
                if is_ours && is_due(key.clone(), &services_before, &mut self.services) {
                    due.push(Command::CleanService(key.clone()));
                }
                continue;
            }
            let mut idle = service.idle_clusters();
            idle.retain(|name| {
                let key = ClusterKey { service: key.clone(), name: name.clone() };
                is_due(key, &clusters_before, &mut self.clusters)
            });
            if !idle.is_empty() {
                due.push(Command::CleanClusters(key.clone(), idle));
            }
        }
        due
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;
    use crate::commit::direct;
    use crate::model::fact::Stamp;
    use crate::model::fixtures::{instance_row, key, key_at, service};
    use crate::model::{HealthChecker, Instance, InstanceKey, Row, minimum};

    fn all(_: &str) -> bool {
        true
    }

    fn names(commands: Vec<Command>) -> Vec<String> {
        let name = |command| match command {
            Command::CleanService(key) => key.name.to_string(),
            other => panic!("{other:?}"),
        };
        commands.into_iter().map(name).collect()
    }

    #[test]
    fn empty_services_are_removed_in_the_fifth_round() {
        let registry = Registry::default();
        registry.ensure_service(&service("g@@empty"));
        registry.apply(instance_row(key("g@@used", "1.1.1.1"), Instance::default()), 0, true);
        let mut sweep = Sweep::new(0, 50_000, 30_000);
        assert_eq!(names(sweep.tick(49_999, &registry, &all)), [] as [&str; 0]);
        for round in 0..4 {
            assert_eq!(names(sweep.tick(50_000 + round * 30_000, &registry, &all)), [] as [&str; 0], "round {round}");
        }
        assert_eq!(names(sweep.tick(169_999, &registry, &all)), [] as [&str; 0]);
        assert_eq!(names(sweep.tick(170_000, &registry, &all)), ["g@@empty"]);
    }

    #[test]
    fn only_changed_settings_keep_an_empty_service() {
        let registry = Registry::default();
        let needed = ServiceSettings { metadata: [(minimum::KEY, "1")].into_iter().collect(), ..Default::default() };
        let protected = ServiceSettings { protect_threshold: 0.5, ..Default::default() };
        let unchecked = ClusterSettings { checker: HealthChecker::None, ..Default::default() };
        for (name, of_service, of_cluster) in [
            ("g@@needed", needed, ClusterSettings::default()),
            ("g@@protected", protected, ClusterSettings::default()),
            ("g@@unchecked", ServiceSettings::default(), unchecked),
            ("g@@usual", ServiceSettings::default(), ClusterSettings::default()),
        ] {
            registry.apply(Row::Service(service(name), Some(Arc::new(of_service))), 0, true);
            let cluster = ClusterKey { service: service(name), name: "c".into() };
            registry.apply(Row::Cluster(cluster, Some(Arc::new(of_cluster))), 0, true);
        }
        let mut sweep = Sweep::new(0, 0, 1);
        let due: Vec<_> = (0..5).flat_map(|now_ms| names(sweep.tick(now_ms, &registry, &all))).collect();
        assert_eq!(due, ["g@@usual"]);
    }

    #[test]
    fn an_instance_in_between_restarts_the_count() {
        let registry = Registry::default();
        registry.ensure_service(&service("g@@s"));
        let mut sweep = Sweep::new(0, 0, 1);
        for now in 0..4 {
            assert!(sweep.tick(now, &registry, &all).is_empty());
        }
        registry.apply(instance_row(key_at("1.1.1.1"), Instance::default()), 0, true);
        assert!(sweep.tick(4, &registry, &all).is_empty());
        registry.apply(Row::Instance(key_at("1.1.1.1"), None), 0, true);
        for now in 5..9 {
            assert!(sweep.tick(now, &registry, &all).is_empty());
        }
        assert_eq!(names(sweep.tick(9, &registry, &all)), ["g@@s"]);
    }

    #[test]
    fn stored_services_are_removed_by_their_owner_only() {
        let registry = Registry::default();
        registry.ensure_service(&service("g@@passing"));
        registry.apply(Row::Service(service("g@@stored"), Some(Arc::default())), 0, true);
        let mut sweep = Sweep::new(0, 0, 1);
        for now in 0..10 {
            let due = names(sweep.tick(now, &registry, &|_| false));
            assert!(due.iter().all(|name| name == "g@@passing"), "{due:?}");
        }
        for now in 10..14 {
            sweep.tick(now, &registry, &|name| name == "g@@stored");
        }
        let mut due = names(sweep.tick(14, &registry, &|name| name == "g@@stored"));
        due.sort();
        assert_eq!(due, ["g@@passing", "g@@stored"]);
    }

    /// Searches for empty services and clusters, as many times as `rounds` says. After each search, the commands that
    /// remove them are carried out.
    fn sweep(registry: &Registry, sweep: &mut Sweep, rounds: u64) {
        for _ in 0..rounds {
            for command in sweep.tick(sweep.next_ms, registry, &all) {
                direct::carry_out(registry, command, Stamp { time_us: 1, node: 1 }, 0).outcome.unwrap();
            }
        }
    }

    #[test]
    fn an_empty_cluster_is_removed_although_its_service_stays() {
        let registry = Registry::default();
        let in_cluster = |cluster: &str| InstanceKey { cluster: cluster.into(), ..key_at("1.1.1.1") };
        for cluster in ["used", "left"] {
            registry.apply(Row::Instance(in_cluster(cluster), Some(Arc::default())), 0, true);
        }
        let configured = ClusterKey { service: service("g@@s"), name: "configured".into() };
        registry.apply(Row::Cluster(configured, Some(Arc::default())), 0, true);
        let clusters = || -> Vec<String> {
            let service = registry.find_service(&service("g@@s")).unwrap();
            service.clusters().iter().map(|cluster| cluster.name.to_string()).collect()
        };
        let mut rounds = Sweep::new(0, 0, 1);
        sweep(&registry, &mut rounds, 9);
        registry.apply(Row::Instance(in_cluster("left"), None), 0, true);
        sweep(&registry, &mut rounds, 4);
        assert_eq!(clusters(), ["used", "left", "configured"], "the catalog shows an empty cluster for a while");
        sweep(&registry, &mut rounds, 1);
        assert_eq!(clusters(), ["used", "configured"]);
    }
}
