//! Tests of the Raft group and its storage.
//!
//! All tests with running nodes use the [`World`] of the module `simulation`, so they run in virtual time. Their disks are
//! fakes, unless the files are what a test is about.

mod disk;
mod entries;
mod founding;
mod group;
mod guards;
mod joining;
mod kinds;
mod levels;
mod lists;
mod partition;
mod simulation;
mod snapshots;
mod storage;
mod stories;

use std::path::{Path, PathBuf};
use std::pin::Pin;
use std::thread::JoinHandle;

use super::*;
use crate::cluster::message::Failure;
use crate::commit::{self, Commit};
use crate::model::Durability;
use crate::model::clock::AwakeClock;
use crate::model::command::Outcome;
use crate::model::member::Member;
use crate::model::{Instance, InstanceKey, ServiceKey};
use crate::store::Options as StoreOptions;
use simulation::World;

/// Maximum time that any step of a test may take.
const PATIENCE: Duration = Duration::from_secs(20);

/// The nodes of the usual cluster.
const ALL: [usize; 3] = [1, 2, 3];

/// The number of a real Nacos node. A node that only has this peer is in a cluster, but alone in its Raft group.
const NACOS: usize = 99;

fn address(number: usize) -> String {
    format!("10.0.0.{number}:8848")
}

fn member(number: usize) -> Member {
    let mut member = Member::new(&format!("10.0.0.{number}"), 8848);
    if number == NACOS {
        member.extend.version = Some("1.4.8".into());
    } else {
        member.extend.nacre = Some(1);
    }
    member
}

/// Starts a committer with a registry and a store in `dir`.
fn start_store(dir: &Path, durability: Durability) -> (Arc<Registry>, Commit, JoinHandle<Result<()>>) {
    let registry = Arc::new(Registry::default());
    let store_options = StoreOptions { durability, ..StoreOptions::new(dir) };
    let (options, clock) = (commit::Options::new(store_options), AwakeClock::starting_at(1_000));
    let started = commit::start(registry.clone(), clock, options, Vec::new(), &|_| {}).unwrap();
    assert!(started.restored.damage.is_none());
    (registry, started.commit, started.thread)
}

/// Returns the ports of all persistent instances of the test service.
fn ports(registry: &Registry) -> Vec<i32> {
    let service = registry.find_service(&service());
    let slots = service.map(|service| service.view().slots).unwrap_or_default();
    slots.iter().filter(|slot| !slot.is_ephemeral()).map(|slot| slot.port()).collect()
}

fn service() -> ServiceKey {
    ServiceKey::new("public", "DEFAULT_GROUP@@orders")
}

fn key(port: i32, ephemeral: bool) -> InstanceKey {
    InstanceKey { service: service(), cluster: "DEFAULT".into(), ip: "10.1.1.1".into(), port, ephemeral }
}

/// Returns `nodes` without `node`.
fn without(nodes: &[usize], node: usize) -> Vec<usize> {
    nodes.iter().copied().filter(|other| *other != node).collect()
}

fn register(port: i32) -> Command {
    Command::Register(key(port, false), Instance::default())
}

/// Waits until `is_true` returns true. The test fails if that takes too long.
async fn until(what: &str, mut is_true: impl FnMut() -> bool) {
    let since = Instant::now();
    while !is_true() {
        assert!(since.elapsed() < PATIENCE, "waited in vain: {what}");
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
}

struct Dirs(tempfile::TempDir);

impl Dirs {
    fn new() -> Self {
        Self(tempfile::tempdir().unwrap())
    }

    fn of(&self, number: usize) -> PathBuf {
        self.0.path().join(number.to_string())
    }
}
