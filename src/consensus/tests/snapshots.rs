//! Tests snapshots that consist of many pieces, and what remains when their installation is interrupted.

use openraft::raft::InstallSnapshotRequest;
use openraft::storage::{RaftLogStorage, RaftStateMachine};
use openraft::{CommittedLeaderId, RaftSnapshotBuilder, Vote};
use tokio::io::AsyncReadExt;

use super::disk::Direct;
use super::*;
use crate::consensus::snapshot::{Meta, Taken};
use crate::consensus::state_machine::Applying;
use crate::consensus::types::{Config, Fault, Position};
use crate::model::fixtures::role_row;
use crate::model::{ClusterKey, ClusterSettings, HealthChecker, Row};
use crate::store::codec;

/// Carries out a number of commands, and then behaves like a node that has stopped.
struct Mortal(Arc<dyn Apply>, AtomicU64);

impl Apply for Mortal {
    fn run(&self, command: Command) -> Applying {
        self.0.run(command)
    }

    fn run_agreed(&self, command: Command, position: Arc<str>) -> Pin<Box<dyn Future<Output = Applying> + Send>> {
        if self.1.fetch_sub(1, Ordering::Relaxed) > 0 {
            return self.0.run_agreed(command, position);
        }
        let stopped: Applying = Box::pin(async { Err(Error::Unavailable("stopped".into())) });
        Box::pin(std::future::ready(stopped))
    }
}

fn node_with(raft_log: RaftLog) -> Base {
    let direct = Direct::default();
    storage::base(direct.registry.clone(), direct, raft_log)
}

fn node() -> Base {
    node_with(RaftLog::open(Path::new(""), Durability::Off, 0).unwrap())
}

/// Creates a node whose snapshots are real files in the returned folder.
fn node_on_disk() -> (tempfile::TempDir, Base) {
    let home = tempfile::tempdir().unwrap();
    let dir = home.path().join("raft");
    let raft_log = RaftLog::open(&dir, Durability::Written, 0).unwrap();
    (home, Base { dir, ..node_with(raft_log) })
}

async fn machine(base: &Base) -> StateMachine {
    StateMachine::open(base, Arc::default(), false, false).await.unwrap()
}

/// Returns rows of 10 KB each.
fn rows(numbers: std::ops::Range<u64>) -> Vec<Row> {
    numbers.map(|number| role_row(&format!("{number:010000}"), number)).collect()
}

fn position(index: u64) -> Position {
    Position::new(CommittedLeaderId::new(1, 1), index)
}

/// Returns a piece of the snapshot that ends at `index` in the log.
fn piece(index: u64, offset: usize, data: &[u8], done: bool) -> InstallSnapshotRequest<Config> {
    let meta = Meta { last_log_id: Some(position(index)), snapshot_id: index.to_string(), ..Meta::default() };
    InstallSnapshotRequest { vote: Vote::default(), meta, offset: offset as u64, data: data.to_vec(), done }
}

async fn take(base: &Base, piece: InstallSnapshotRequest<Config>) -> Taken {
    base.raft_log.snapshots().take(piece, PATIENCE).await
}

async fn install_in(base: &Base, machine: &mut StateMachine, index: u64, bytes: &[u8]) -> Result<(), Fault> {
    // A leader starts again when an answer is lost.
    take(base, piece(index, 0, &bytes[..3], false)).await;
    for (number, data) in bytes.chunks(100_000).enumerate() {
        assert!(matches!(take(base, piece(index, number * 100_000, data, false)).await, Taken::Written));
    }
    let last = piece(index, bytes.len(), &[], true);
    let Taken::Whole(stream) = take(base, last.clone()).await else { panic!("the snapshot is not whole") };
    machine.install_snapshot(&last.meta, stream).await
}

async fn install(base: &Base, index: u64, bytes: &[u8]) -> Result<(), Fault> {
    install_in(base, &mut machine(base).await, index, bytes).await
}

fn has_draft(base: &Base) -> bool {
    base.dir.join("snapshot.new").exists()
}

#[tokio::test(start_paused = true)]
async fn an_arriving_snapshot_takes_turns_with_other_copies() {
    let (_home, base) = node_on_disk();
    let (budget, first) = (base.raft_log.budget(), || piece(1, 0, b"abc", false));
    let turn = budget.turn().await;
    assert!(matches!(take(&base, first()).await, Taken::NotNow) && !has_draft(&base));
    drop(turn);
    assert!(matches!(take(&base, first()).await, Taken::Written) && has_draft(&base));
    assert!(budget.try_turn_for_snapshot().is_none());
    assert!(matches!(take(&base, piece(2, 3, b"d", false)).await, Taken::NotNow));
    install(&base, 2, &codec::pack(&rows(0..3)).unwrap()).await.unwrap();
    assert!(budget.try_turn_for_snapshot().is_some() && !has_draft(&base));
}

#[tokio::test(start_paused = true)]
async fn an_abandoned_snapshot_frees_its_file_and_its_turn() {
    let (_home, base) = node_on_disk();
    base.raft_log.snapshots().take(piece(1, 0, b"abc", false), Duration::ZERO).await;
    until("a free turn", || base.raft_log.budget().try_turn_for_snapshot().is_some()).await;
    assert!(!has_draft(&base) && matches!(take(&base, piece(1, 3, b"d", false)).await, Taken::NotNow));
}

#[tokio::test(start_paused = true)]
async fn a_restart_completes_an_installation_that_ended_after_any_piece() {
    // There are three pieces of rows, one of removals, and the position.
    for commands in 0..5 {
        let mut base = node();
        install(&base, 1, &codec::pack(&rows(0..10)).unwrap()).await.unwrap();
        let immortal = base.apply.clone();
        base.apply = Arc::new(Mortal(immortal.clone(), commands.into()));
        install(&base, 2, &codec::pack(&rows(5..35)).unwrap()).await.unwrap_err();
        assert_eq!(state_machine::has_position(&base.registry), commands == 0);
        base.apply = immortal;
        assert_eq!(machine(&base).await.applied_state().await.unwrap().0, Some(position(2)));
        assert!(base.registry.agreed_rows() == rows(5..35), "after {commands} commands");
    }
}

#[tokio::test(start_paused = true)]
async fn a_slow_snapshot_does_not_replace_a_later_one() {
    let base = node();
    let (mut first, bytes) = (machine(&base).await, codec::pack(&rows(0..30)).unwrap());
    let mut builder = first.get_snapshot_builder().await;
    install_in(&base, &mut first, 2, &bytes).await.unwrap();
    builder.build_snapshot().await.unwrap();
    let mut kept = machine(&base).await.get_current_snapshot().await.unwrap().unwrap();
    let mut sent = Vec::new();
    kept.snapshot.read_to_end(&mut sent).await.unwrap();
    assert!(sent == bytes);
}

#[tokio::test(start_paused = true)]
async fn a_damaged_snapshot_is_not_kept() {
    let (_home, base) = node_on_disk();
    let mut bytes = codec::pack(&rows(0..30)).unwrap();
    bytes[250_000] ^= 1;
    assert!(matches!(take(&base, piece(2, 0, &bytes, true)).await, Taken::NotNow));
    assert!(!has_draft(&base) && base.raft_log.snapshots().latest().is_none());
}

#[tokio::test(start_paused = true)]
async fn the_log_stays_if_a_received_snapshot_is_not_stored() {
    let base = node();
    let mut log = Log::open(base.raft_log.clone(), &base.raft_log.content().await.unwrap()).unwrap();
    take(&base, piece(2, 0, &codec::pack(&rows(0..30)).unwrap(), true)).await;
    log.purge(position(2)).await.unwrap_err();
    assert!(log.last().is_none() && base.registry.agreed_rows().is_empty());
}

#[tokio::test(start_paused = true)]
async fn a_node_that_joins_takes_the_health_of_the_snapshot() {
    let base = node();
    let rows = |healthy| unchecked_instance(healthy).to_vec();
    base.apply.run(Command::Install(rows(true))).await.unwrap();
    install(&base, 1, &codec::pack(&rows(false)).unwrap()).await.unwrap();
    assert!(!base.registry.find(&key(1, false)).unwrap().instance().healthy);
}

/// Returns a persistent instance whose cluster has no health checks, with the settings that it needs.
fn unchecked_instance(healthy: bool) -> [Row; 3] {
    let cluster = ClusterKey { service: service(), name: "DEFAULT".into() };
    let unchecked = ClusterSettings { checker: HealthChecker::None, ..ClusterSettings::default() };
    let instance = Row::Instance(key(1, false), Some(Arc::new(Instance { healthy, ..Instance::default() })));
    [Row::Service(service(), Some(Arc::default())), Row::Cluster(cluster, Some(Arc::new(unchecked))), instance]
}

#[tokio::test(start_paused = true)]
async fn only_a_later_snapshot_sets_the_health_of_an_instance_without_checks() {
    let base = node();
    for (index, healthy, expected) in [(1, true, true), (2, false, false), (2, true, false)] {
        let rows = unchecked_instance(healthy);
        install(&base, index, &codec::pack(&rows).unwrap()).await.unwrap();
        assert_eq!(base.registry.find(&key(1, false)).unwrap().instance().healthy, expected);
    }
}
